//! Duplicate proxy and zone names, as caused by copying a systemd unit to a second host.
//!
//! The first process keeps running, the second is rejected, and `torii status` reports both
//! addresses.

use std::net::Ipv4Addr;
use std::process::Stdio;

use tokio::process::{Child, Command};
use torii_local::{LocalDeployment, route_with_header, wait_until};

use crate::{DEADLINE, binary, wait_for_change_header, with_envoy};

fn spawn_torii(arguments: &[&str]) -> Child {
    let mut command = Command::new(binary());
    command.args(arguments).stdin(Stdio::null());
    command.stdout(Stdio::null()).stderr(Stdio::null());
    command.kill_on_drop(true).spawn().unwrap()
}

/// Waits until a line of the global `torii status` contains all `fragments`.
async fn wait_for_status_line(deployment: &LocalDeployment, fragments: &[&str]) {
    wait_until(
        &format!("status contains {fragments:?}"),
        DEADLINE,
        || async {
            let status = deployment
                .torii(&["status"], "")
                .await
                .map_err(|error| error.to_string())?;
            let matches = |line: &str| fragments.iter().all(|fragment| line.contains(fragment));
            status.lines().any(matches).then_some(()).ok_or(status)
        },
    )
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn duplicate_zone_and_gateway_are_rejected_and_originals_keep_serving() {
    let options = with_envoy();
    let envoy = options.envoy.clone().unwrap();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let layout = deployment.layout();
    let original = layout.zone_address(0);
    let [a, b, c, last] = original.octets();
    let original = original.to_string();
    let duplicate = Ipv4Addr::new(a, b, c, last + 100);
    let duplicate = duplicate.to_string();
    let file = |name: &str| layout.file(name).display().to_string();
    let change = async |value: &str| {
        deployment
            .apply_and_wait(&route_with_header("x-change", value))
            .await
            .unwrap();
        wait_for_change_header(&deployment, "the change is served", value).await;
    };

    let dataplane = std::fs::read_to_string(file("gateway-east.yaml")).unwrap();
    assert!(dataplane.contains(&original));
    std::fs::write(file("copy.yaml"), dataplane.replace(&original, &duplicate)).unwrap();
    let gateway = |dataplane: &str| {
        spawn_torii(&[
            "dp",
            "run",
            "--dns-enabled=false",
            "--cp-address",
            &format!("https://{original}:5678"),
            "--ca-cert-file",
            &layout.zone_ca("east").display().to_string(),
            "--dataplane-file",
            &file(dataplane),
            "--dataplane-token-file",
            &file("gateway-east.token"),
            "--envoy",
            &envoy.display().to_string(),
            "--work-dir",
            &file(&format!("second-{dataplane}")),
        ])
    };
    let mut copied = gateway("copy.yaml");
    wait_for_status_line(&deployment, &["gateway-east", &original, &duplicate]).await;
    change("duplicate gateway").await;
    copied.kill().await.unwrap();
    // Start the same Dataplane on the same host, where both processes would listen on the same
    // ports.
    let mut same_host = gateway("gateway-east.yaml");
    let first = format!(
        "process {} on",
        deployment.gateway("east").unwrap().id().await.unwrap()
    );
    let second = format!("process {} on", same_host.id().unwrap());
    wait_for_status_line(&deployment, &["gateway-east", &first, &second]).await;
    change("duplicate process").await;
    same_host.kill().await.unwrap();

    let mut zone = spawn_torii(&[
        "zone",
        "run",
        "--name",
        "east",
        "--address",
        &duplicate,
        "--global-address",
        &format!("grpcs://{}:5685", layout.node_address(0)),
        "--global-ca-file",
        &layout.global_ca().display().to_string(),
        "--token-file",
        &file("east.token"),
        "--data-dir",
        &file("copied-zone"),
        "--context-file",
        &file("copied-context.yaml"),
    ]);
    wait_for_status_line(&deployment, &["zone east", &original, &duplicate]).await;
    change("duplicate zone").await;
    zone.kill().await.unwrap();
    deployment.stop().await;
}
