//! Tests what control planes do and report when a disk is full or a global node hangs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use torii_api_types::status::{NodeDisk, Status};
use torii_local::{LocalDeployment, route_with_header, wait_until};
use torii_system_tests::disk::SmallDisk;

use crate::{DEADLINE, with_envoy};

const NODES: [&str; 3] = ["global-1", "global-2", "global-3"];
/// Below the 35 s after which HTTP/2 pings end a connection, and far above the 4 s of heartbeats.
const BEFORE_PING_TIMEOUT: Duration = Duration::from_secs(25);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root"]
async fn full_disks_and_hung_node_are_reported_and_changes_reach_gateway() {
    let dir = tempfile::tempdir().unwrap();
    let mount = |name| (name, SmallDisk::mount(dir.path().join("data").join(name)));
    let disks: BTreeMap<&str, SmallDisk> = NODES.into_iter().chain(["east"]).map(mount).collect();
    let mut options = with_envoy().zones(&["east"]);
    options.dir = Some(dir.path().to_owned());
    let deployment = LocalDeployment::start(options).await.unwrap();
    let route = route_with_header("x-change", "before");
    deployment.apply_and_wait(&route).await.unwrap();
    wait_until_served(&deployment, "before").await;

    // These disks are so small that they start with a warning.
    wait_until_healthy(&deployment).await;
    let status = deployment.torii(&["status"], "").await.unwrap();
    assert_eq!(status.matches("disk space is low").count(), 4, "{status}");

    zone_with_full_disk_keeps_serving(&deployment, &disks["east"]).await;
    leader_with_full_disk_hands_over(&deployment, &disks).await;
    zone_leaves_hung_node(&deployment).await;
    deployment.stop().await;
}

async fn zone_with_full_disk_keeps_serving(deployment: &LocalDeployment, disk: &SmallDisk) {
    let is_reported = async || {
        wait_for_status(deployment, "the zone's disk is reported", |status| {
            has_error(status, "east: cannot write because its disk is full")
        })
        .await;
        let check = deployment.torii(&["status", "--check"], "").await;
        assert!(check.is_err(), "`status --check` must fail");
    };
    // No write has to fail first.
    disk.fill();
    is_reported().await;
    let route = route_with_header("x-change", "after");
    deployment.apply(&route).await.unwrap();
    is_reported().await;
    wait_until_served(deployment, "before").await;

    disk.free();
    wait_until_served(deployment, "after").await;
    wait_until_healthy(deployment).await;
}

/// The leader is also the node that the zone syncs from.
async fn leader_with_full_disk_hands_over(
    deployment: &LocalDeployment,
    disks: &BTreeMap<&str, SmallDisk>,
) {
    let full = node_of_zone(deployment).await;
    let name = NODES[full];
    let transfer = ["global", "members", "transfer-leader", name];
    deployment.torii(&transfer, "").await.unwrap();
    disks[name].fill();
    let route = route_with_header("x-change", "without the leader");
    deployment.apply(&route).await.unwrap();
    wait_until_served(deployment, "without the leader").await;

    let error = format!("node {name}: cannot write because its disk is full");
    for node in 0..NODES.len() {
        let address = format!("https://{}:5682", deployment.layout().node_address(node));
        let status = ["status", "--address", &address];
        wait_until("each node names the full disk", DEADLINE, || async {
            let status = deployment.torii(&status, "").await.unwrap();
            let is_reported = status.contains(&error) && status.contains("no more nodes may fail");
            is_reported.then_some(()).ok_or(status)
        })
        .await
        .unwrap();
    }
    let check = deployment.torii(&["status", "--check"], "").await;
    assert!(check.is_err(), "`status --check` must fail");
    let members = deployment.client().unwrap().members().await.unwrap();
    let member = &members.members[full];
    assert!(member.reachable && !member.leader, "{member:?}");
    assert!(member.lag > Some(0), "{member:?}");
    let ready = format!(
        "http://{}:5680/ready",
        deployment.layout().node_address(full)
    );
    let ready = deployment.probe().get(&ready, None).await.unwrap();
    assert_eq!(ready.status, 503, "{}", ready.body);
    let refused = deployment.torii(&transfer, "").await.unwrap_err();
    assert!(refused.to_string().contains("disk is full"), "{refused}");
    let status = deployment.status().await.unwrap();
    let reported = status.nodes.iter().find(|node| node.name == name);
    assert_eq!(reported.unwrap().disk, NodeDisk::Full);

    disks[name].free();
    wait_until_healthy(deployment).await;
    assert_ne!(deployment.leader().await.unwrap(), full);
}

async fn zone_leaves_hung_node(deployment: &LocalDeployment) {
    let hung = node_of_zone(deployment).await;
    let zone = deployment.zone_client("east").unwrap();
    let connected_to = async || zone.status().await.unwrap().zones.remove(0).node;
    let address = connected_to().await;
    deployment.globals()[hung].freeze(true).await;
    let started = Instant::now();
    wait_until("the zone moves", BEFORE_PING_TIMEOUT, || async {
        let now = connected_to().await;
        let has_moved = !now.is_empty() && now != address;
        has_moved.then_some(()).ok_or(now)
    })
    .await
    .unwrap();
    println!("the zone moved after {:?}", started.elapsed());
    deployment.globals()[hung].freeze(false).await;
}

/// Returns the index of the node that the zone syncs from.
async fn node_of_zone(deployment: &LocalDeployment) -> usize {
    let zone = deployment.status().await.unwrap().zones.remove(0);
    NODES.iter().position(|name| *name == zone.node).unwrap()
}

fn has_error(status: &Status, text: &str) -> bool {
    let mut errors = status.problems.iter().filter(|problem| problem.is_error());
    errors.any(|problem| problem.to_string().contains(text))
}

async fn wait_for_status(
    deployment: &LocalDeployment,
    description: &str,
    condition: impl Fn(&Status) -> bool,
) {
    wait_until(description, DEADLINE, || async {
        let status = deployment
            .status()
            .await
            .map_err(|error| error.to_string())?;
        let holds = condition(&status);
        holds.then_some(()).ok_or_else(|| format!("{status:?}"))
    })
    .await
    .unwrap();
}

async fn wait_until_healthy(deployment: &LocalDeployment) {
    wait_for_status(deployment, "one node may fail", |status| {
        let tolerance = status.raft.as_ref().and_then(|raft| raft.failure_tolerance);
        tolerance == Some(1) && !has_error(status, "")
    })
    .await;
}

/// Waits until the gateway sets the `x-change` response header to `value`.
async fn wait_until_served(deployment: &LocalDeployment, value: &str) {
    wait_until("gateway serves the change", DEADLINE, || async {
        let response = deployment.request("east", "/").await?;
        let actual = response.header("x-change").to_owned();
        (actual == value).then_some(()).ok_or(actual)
    })
    .await
    .unwrap();
}
