//! Finalizes an upgrade, and starts nodes that are too old for their cluster or their data.

use std::fs;

use torii_local::{LocalDeployment, Server, route_with_header, wait_until};

use super::assert_contains;
use crate::{DEADLINE, without_envoy};

const FAILPOINTS: &str = "FAILPOINTS";
/// Makes a node support only cluster version 1, like an earlier release.
const EARLIER_RELEASE: &str = "cluster-version-1=return";

/// Runs `torii global finalize-upgrade` until its output or error contains `expected`. A node that
/// has just restarted may not be reachable yet.
async fn finalize(local: &LocalDeployment, expected: &str) {
    wait_until(expected, DEADLINE, || async {
        let output = local
            .torii(&["global", "finalize-upgrade"], "")
            .await
            .unwrap_or_else(|error| error.to_string());
        output.contains(expected).then_some(()).ok_or(output)
    })
    .await
    .unwrap();
}

async fn upgrade_node(local: &LocalDeployment, index: usize) {
    let node = local.global(index).unwrap();
    node.set_variable(FAILPOINTS, None);
    node.restart().await.unwrap();
    local.wait_global_ready(index).await.unwrap();
}

async fn assert_refuses_to_run(server: &Server, expected: &str) {
    server.restart().await.unwrap();
    let error = wait_until("the process exits", DEADLINE, || async {
        let exited = server.check().await.err();
        exited.ok_or_else(|| "still running".to_owned())
    });
    error.await.unwrap();
    assert_contains(&fs::read_to_string(server.log()).unwrap(), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn version_is_raised_only_when_all_nodes_support_it_and_then_excludes_older_nodes() {
    let mut options = without_envoy().zones(&[]);
    options.global_environment = vec![(FAILPOINTS.into(), EARLIER_RELEASE.into())];
    let mut local = LocalDeployment::start(options).await.unwrap();
    for index in [0, 1] {
        upgrade_node(&local, index).await;
    }
    finalize(&local, "version 5 is not supported by global-3").await;
    local.global(2).unwrap().stop().await;
    finalize(&local, "failed to read the version of node global-3").await;
    upgrade_node(&local, 2).await;
    wait_until("the status suggests finalizing", DEADLINE, || async {
        let status = local
            .torii(&["status"], "")
            .await
            .map_err(|error| error.to_string())?;
        let is_pending =
            status.contains("cluster version 1") && status.contains("finalize-upgrade");
        is_pending.then_some(()).ok_or(status)
    })
    .await
    .unwrap();
    let start = ["apply", "-f", "-", "--rollout"];
    let route = route_with_header("x-change", "staged");
    let refusal = local.torii(&start, &route).await.unwrap_err();
    assert_contains(&refusal.to_string(), "finalize-upgrade");
    finalize(&local, "the cluster is at version 5").await;
    local.torii(&start, &route).await.unwrap();
    let audit = local.torii(&["audit"], "").await.unwrap();
    assert_contains(&audit, "ClusterVersion 5");

    // A member that is rolled back too late keeps its data.
    let member = local.global(2).unwrap();
    member.set_variable(FAILPOINTS, Some(EARLIER_RELEASE));
    assert_refuses_to_run(member, "node global-3 is too old").await;
    upgrade_node(&local, 2).await;
    let data = local.layout().data_dir("global-3");
    assert!(!data.join("store.damaged-1").exists());

    let index = local.add_stopped_node();
    let joining = local.global(index).unwrap();
    joining.set_variable(FAILPOINTS, Some(EARLIER_RELEASE));
    local.start_joining(index).await.unwrap_err();
    let log = fs::read_to_string(local.layout().log("global-4")).unwrap();
    assert_contains(&log, "node global-4 is too old");
    assert_eq!(local.status().await.unwrap().nodes.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_newer_version_is_refused_and_left_in_place() {
    let mut options = without_envoy().zones(&["east"]);
    options.apps = false;
    let local = LocalDeployment::start(options).await.unwrap();
    let zone = &local.zone("east").unwrap().control_plane;
    for server in [local.global(2).unwrap(), zone] {
        server.stop().await;
        let data = local.layout().data_dir(server.name());
        let snapshot = data.join("store/snapshots/current.snapshot");
        let contents = "TORIISN9 with unknown contents";
        fs::write(&snapshot, contents).unwrap();
        assert_refuses_to_run(server, "written by a newer version of Torii").await;
        assert_eq!(fs::read_to_string(&snapshot).unwrap(), contents);
        assert!(!data.join("store.damaged-1").exists());
    }
}
