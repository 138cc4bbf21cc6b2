//! Runs three global nodes with a delay on the peer port, as if they were in different regions.

use std::net::SocketAddr;
use std::time::Duration;

use torii_api_types::status::Status;
use torii_cluster::ClusterKind;
use torii_local::{LocalDeployment, wait_until};
use torii_testing::delay_relay::DelayRelay;

use crate::{DEADLINE, without_envoy};

const PEER_PORT: u16 = ClusterKind::Global.peer_port();

/// Restarts the nodes so that they reach each other only through relays.
async fn separate(
    deployment: &LocalDeployment,
    round_trip: Duration,
    flags: &[(&str, &str)],
) -> Vec<DelayRelay> {
    let mut relays = Vec::new();
    let mut redirects = Vec::new();
    for node in 0..deployment.globals().len() {
        let address = deployment.layout().node_address(node);
        let target = SocketAddr::from((address, PEER_PORT));
        let relay = DelayRelay::start((address, 0).into(), target, round_trip)
            .await
            .unwrap();
        redirects.push(format!("{target}=return({})", relay.address));
        relays.push(relay);
    }
    for node in deployment.globals() {
        node.kill9().await;
    }
    for node in deployment.globals() {
        node.set_variable("FAILPOINTS", Some(&redirects.join(";")));
        for (flag, value) in flags {
            node.set_flag(flag, value);
        }
        node.start().await.unwrap();
    }
    relays
}

async fn wait_for_status(
    deployment: &LocalDeployment,
    description: &str,
    condition: impl Fn(&Status) -> bool + Sync,
) {
    wait_until(description, DEADLINE, || async {
        let status = deployment
            .status()
            .await
            .map_err(|error| error.to_string())?;
        condition(&status)
            .then_some(())
            .ok_or_else(|| format!("{:?} {:?}", status.raft, status.problems))
    })
    .await
    .unwrap();
}

async fn wait_for_output(
    deployment: &LocalDeployment,
    arguments: &[&str],
    input: &str,
    text: &str,
) {
    wait_until(&arguments.join(" "), DEADLINE, || async {
        let output = deployment
            .torii(arguments, input)
            .await
            .map_err(|error| error.to_string())?;
        output.contains(text).then_some(()).ok_or(output)
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_300_ms_apart_serve_writes_and_reads_with_default_settings() {
    let deployment = LocalDeployment::start(without_envoy().zones(&[]))
        .await
        .unwrap();
    let _relays = separate(&deployment, Duration::from_millis(300), &[]).await;
    let mesh = "type: Mesh\nname: distant\n";
    wait_for_output(&deployment, &["apply", "-f", "-"], mesh, "distant").await;
    wait_for_output(&deployment, &["get", "meshes"], "", "distant").await;
    wait_for_status(&deployment, "status is healthy", |status| {
        let raft = status.raft.clone().unwrap_or_default();
        let distant = raft.round_trip_ms.values().filter(|millis| **millis >= 300);
        distant.count() == 2 && raft.elections > 0 && status.problems.is_empty()
    })
    .await;
    wait_for_output(&deployment, &["global", "members"], "", " ms").await;
    deployment.stop().await;
}

/// Entries are still replicated, so the cluster keeps its leader, but no heartbeat returns in time.
#[tokio::test(flavor = "multi_thread")]
async fn status_reports_a_network_that_is_too_slow_for_the_settings() {
    let deployment = LocalDeployment::start(without_envoy().zones(&[]))
        .await
        .unwrap();
    let flags = [("--heartbeat-interval", "100ms")];
    let _relays = separate(&deployment, Duration::from_millis(120), &flags).await;
    for text in ["set --heartbeat-interval", "reads are unavailable"] {
        wait_for_status(&deployment, text, |status| {
            status
                .problems
                .iter()
                .any(|problem| problem.reason.contains(text))
        })
        .await;
    }
    deployment.stop().await;
}
