//! Drops the KDS connection at arbitrary byte offsets and checks that the zone never deletes a
//! resource that still exists.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::Stdio;

use torii_local::{LocalDeployment, wait_until};
use torii_resource::registry;
use torii_testing::{ConnectionFault, FaultProxy};

use crate::{DEADLINE, binary, without_envoy};

const ROUTE_COUNT: usize = 40;
const DISCONNECT_COUNT: u64 = 16;

fn route(index: usize, version: u64) -> String {
    format!(
        "type: MeshGatewayRoute\nmesh: default\nname: r-{index}\nselectors:\n- match:\n    kuma.io/service: x\n    version: v{version}\nconf:\n  \
         tcp:\n    rules:\n    - backends:\n      - destination:\n          kuma.io/service: y\n"
    )
}

fn all_routes(version: u64) -> String {
    (0..ROUTE_COUNT)
        .map(|index| route(index, version))
        .collect::<Vec<_>>()
        .join("---\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn kds_disconnect_never_deletes_existing_resources() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&[]))
        .await
        .unwrap();
    deployment.apply(&all_routes(0)).await.unwrap();
    let node = deployment.layout().node_address(0);
    // Use the node's IP address so that its certificate is valid for the proxy.
    let listen = SocketAddr::from((node, 15685));
    let proxy = FaultProxy::start(listen, SocketAddr::from((node, 5685)))
        .await
        .unwrap();

    let dir = tempfile::tempdir().unwrap();
    let token = deployment
        .torii(&["generate", "zone-token", "--zone", "cut"], "")
        .await
        .unwrap();
    let token_file = dir.path().join("token");
    std::fs::write(&token_file, token).unwrap();
    let data = dir.path().join("data");
    let context = data.join("context.yaml");
    let mut zone = tokio::process::Command::new(binary())
        .args(["zone", "run", "--name", "cut", "--address"])
        .arg(deployment.layout().zone_address(0).to_string())
        .args([
            "--global-address",
            &format!("grpcs://{listen}"),
            "--global-ca-file",
        ])
        .arg(deployment.layout().global_ca())
        .arg("--token-file")
        .arg(&token_file)
        .arg("--data-dir")
        .arg(&data)
        .arg("--context-file")
        .arg(&context)
        .stdin(Stdio::null())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let expected: BTreeSet<String> = (0..ROUTE_COUNT).map(|index| format!("r-{index}")).collect();
    wait_until("the zone has all routes", DEADLINE, || async {
        check_routes(&context, &expected, 0).await
    })
    .await
    .unwrap();

    for round in 1..=DISCONNECT_COUNT {
        // Drop the current connection, then drop the next one during the handshake or the initial
        // sync.
        proxy.set(ConnectionFault::Cut);
        wait_for_new_connection(&proxy, proxy.accepted()).await;
        proxy.set(ConnectionFault::CutAfter(round * round * 1_237 % 11_987));
        deployment.apply(&all_routes(round)).await.unwrap();
        wait_for_new_connection(&proxy, proxy.accepted() + 1).await;
        let present = route_names(&context).await.unwrap();
        let missing: Vec<_> = expected.difference(&present).collect();
        assert!(
            missing.is_empty(),
            "after disconnect {round} the zone is missing {missing:?}"
        );
        proxy.set(ConnectionFault::None);
        wait_until(
            "the zone catches up with the global control plane",
            DEADLINE,
            || async { check_routes(&context, &expected, round).await },
        )
        .await
        .unwrap();
    }
    assert!(
        proxy.accepted() > DISCONNECT_COUNT,
        "only {} connections were accepted, so the faults had no effect",
        proxy.accepted()
    );
    zone.kill().await.unwrap();
    deployment.stop().await;
}

/// Waits until the proxy has accepted more than `connections` connections.
async fn wait_for_new_connection(proxy: &FaultProxy, connections: u64) {
    wait_until("the zone reconnects", DEADLINE, || async {
        (proxy.accepted() > connections)
            .then_some(())
            .ok_or_else(String::new)
    })
    .await
    .unwrap();
}

async fn list_routes(context: &std::path::Path) -> Result<Vec<serde_json::Value>, String> {
    let kind = &registry::by_name("MeshGatewayRoute").unwrap().descriptor;
    let flags = torii_client::context::ConnectionFlags {
        config_file: Some(context.to_owned()),
        ..torii_client::context::ConnectionFlags::default()
    };
    let target = torii_client::context::ControlPlaneTarget::resolve(&flags)
        .map_err(|error| error.to_string())?;
    let client = torii_client::RestClient::new(&target).map_err(|error| error.to_string())?;
    client
        .list(kind, None)
        .await
        .map_err(|error| error.to_string())
}

async fn route_names(context: &std::path::Path) -> Result<BTreeSet<String>, String> {
    let items = list_routes(context).await?;
    Ok(items
        .iter()
        .filter_map(|item| item["name"].as_str().map(str::to_owned))
        .collect())
}

async fn check_routes(
    context: &std::path::Path,
    expected: &BTreeSet<String>,
    version: u64,
) -> Result<(), String> {
    let items = list_routes(context).await?;
    let version_tag = format!("v{version}");
    let current: BTreeSet<String> = items
        .iter()
        .filter(|item| item["selectors"][0]["match"]["version"] == version_tag.as_str())
        .filter_map(|item| item["name"].as_str().map(str::to_owned))
        .collect();
    (current == *expected).then_some(()).ok_or_else(|| {
        format!(
            "{} of {} routes are at {version_tag}",
            current.len(),
            expected.len()
        )
    })
}
