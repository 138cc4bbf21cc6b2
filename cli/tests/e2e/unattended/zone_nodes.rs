//! A gateway in a zone of three nodes.

use std::fs;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use torii_local::{LocalDeployment, Server, route_with_header, wait_until};

use super::{record, start, wait_for_log, wait_for_output};
use crate::{DEADLINE, wait_for_change_header};

/// Adds the nodes `b` and `c` to zone `east`, and connects its gateway to `c` alone.
async fn grow(deployment: &LocalDeployment) -> Vec<Server> {
    let layout = deployment.layout();
    let first = &deployment.zone("east").unwrap().control_plane;
    first.set_variable("TORII_ZONE_RAFT", Some("true"));
    first.restart().await.unwrap();
    deployment.wait_zone_ready("east").await.unwrap();
    let gateway = deployment.gateway("east").unwrap();
    let client = deployment.zone_client("east").unwrap();
    let mut nodes = Vec::new();
    for (name, host) in [("b", 31), ("c", 32)] {
        let address = Ipv4Addr::new(127, 0, layout.net, host);
        let member = format!("{name}={address}");
        let token = deployment
            .torii_in("east", &["zone", "members", "add", &member], "")
            .await
            .unwrap();
        let token_file = layout.file(&format!("{name}.token"));
        fs::write(&token_file, token).unwrap();
        let node = first.copy(name);
        node.set_flag("--address", &address.to_string());
        node.set_flag("--data-dir", layout.data_dir(name).to_str().unwrap());
        node.set_flag("--join", &layout.zone_address(0).to_string());
        node.set_flag("--join-token-file", token_file.to_str().unwrap());
        // It must get the zone's token from the cluster.
        node.set_flag("--token-file", layout.file("missing").to_str().unwrap());
        node.set_variable("TORII_CONFIG", layout.file("nodes.yaml").to_str());
        node.start().await.unwrap();
        wait_until("the node is a voter", DEADLINE, || async {
            let list = client.members().await.map_err(|error| error.to_string())?;
            let is_voter = list
                .members
                .iter()
                .any(|node| node.name == name && node.voter);
            is_voter.then_some(()).ok_or_else(|| format!("{list:?}"))
        })
        .await
        .unwrap();
        gateway.set_flag("--cp-address", &format!("https://{address}:5678"));
        nodes.push(node);
    }
    gateway.restart().await.unwrap();
    change_route(deployment, "grown").await;
    nodes
}

async fn change_route(deployment: &LocalDeployment, value: &str) {
    deployment
        .apply(&route_with_header("x-change", value))
        .await
        .unwrap();
    wait_for_change_header(deployment, "the gateway has the change", value).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn gateway_is_served_after_failover_and_without_quorum() {
    let deployment = start().await;
    let nodes = grow(&deployment).await;
    let first = &deployment.zone("east").unwrap().control_plane;
    first.freeze(true).await;
    change_route(&deployment, "failover").await;
    wait_for_output(
        &deployment,
        &["status"],
        "node east of zone east is unreachable",
    )
    .await;
    let status = deployment.torii(&["status"], "").await.unwrap();
    assert!(!status.contains("duplicate zone name"), "{status}");

    first.kill9().await;
    nodes[0].kill9().await;
    wait_for_log(&deployment, "c", "no quorum; serving", 0).await;
    wait_until("the last node serves the gateway", DEADLINE, || async {
        let status = deployment
            .torii_in("c", &["status"], "")
            .await
            .map_err(|error| error.to_string())?;
        (status.contains("no quorum") && status.contains("acknowledged"))
            .then_some(())
            .ok_or(status)
    })
    .await
    .unwrap();

    first.start().await.unwrap();
    change_route(&deployment, "recovered").await;
    nodes[1].check().await.unwrap();
    nodes[1].stop().await;
    deployment.stop().await;
}

/// Rotates the CA of zone `east`, and returns the new bundle.
async fn rotate_ca(deployment: &LocalDeployment) -> String {
    let zone_ca = async |flag| deployment.torii_in("east", &["zone", "ca", flag], "").await;
    let before = zone_ca("--bundle").await.unwrap();
    zone_ca("--rotate").await.unwrap();
    let after = zone_ca("--bundle").await.unwrap();
    assert!(after.matches("BEGIN").count() == 1 && !before.contains(&after));
    after
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn gateway_follows_rotations_of_zone_ca_without_new_file() {
    let deployment = start().await;
    let layout = deployment.layout();
    let first = &deployment.zone("east").unwrap().control_plane;
    let gateway = deployment.gateway("east").unwrap();
    let initial = layout.file("initial-ca.crt");
    fs::copy(layout.zone_ca("east"), &initial).unwrap();
    gateway.set_flag("--ca-cert-file", initial.to_str().unwrap());

    gateway.stop().await;
    let rotate = ["zone", "ca", "--rotate", "--timeout", "2s"];
    let blocked = deployment.torii_in("east", &rotate, "").await.unwrap_err();
    let expected = "proxy default/gateway-east is not connected";
    assert!(blocked.to_string().contains(expected), "{blocked}");
    gateway.start().await.unwrap();
    let resumed = ["zone", "ca", "--rotate"];
    deployment.torii_in("east", &resumed, "").await.unwrap();

    // This restarts the zone and the gateway, and the new nodes must get the second CA.
    let nodes = grow(&deployment).await;
    let bundle = rotate_ca(&deployment).await;
    first.kill9().await;
    gateway.restart().await.unwrap();
    change_route(&deployment, "rotated").await;
    // Nobody has used this context during the rotation.
    let status = deployment.torii_in("c", &["zone", "ca"], "").await.unwrap();
    assert!(status.contains("complete"), "{status}");
    wait_until("every node has only the new CA", DEADLINE, || async {
        let read = |node| fs::read_to_string(layout.zone_ca(node)).unwrap();
        let files = ["b", "c"].map(read);
        let is_current = files.iter().all(|file| file.trim() == bundle.trim());
        is_current.then_some(()).ok_or_else(|| files.concat())
    })
    .await
    .unwrap();

    // The first node cannot take the zone's name with an empty directory, even while the others are down.
    for node in &nodes {
        node.stop().await;
    }
    fs::remove_dir_all(layout.data_dir("east")).unwrap();
    first.start().await.unwrap();
    wait_for_output(&deployment, &["status"], "lacks the data of zone east").await;
    deployment.stop().await;
}

/// Returns the median time from the start of a write to the global control plane until Envoy serves it.
async fn propagation(deployment: &LocalDeployment) -> Duration {
    let client = deployment.client().unwrap();
    let mut times = Vec::new();
    for change in 0..101 {
        let value = format!("change-{change}");
        let started = Instant::now();
        client
            .apply(route_with_header("x-change", &value), |_, field| {
                field.to_owned()
            })
            .await
            .unwrap();
        // The interval of `wait_until` is longer than what is measured.
        while deployment
            .request("east", "/")
            .await
            .unwrap()
            .header("x-change")
            != value
        {
            assert!(started.elapsed() < DEADLINE, "{value} did not arrive");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        times.push(started.elapsed());
        // Changes in quick succession are batched, which would hide the cost of replication.
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    times.sort_unstable();
    times[times.len() / 2]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `make test-unattended`"]
async fn measure_propagation_ratio() {
    let deployment = start().await;
    let single = propagation(&deployment).await;
    let nodes = grow(&deployment).await;
    let replicated = propagation(&deployment).await;
    record(
        "zone_ha_propagation_ratio",
        replicated.div_duration_f64(single),
    );
    for node in nodes {
        node.stop().await;
    }
    deployment.stop().await;
}
