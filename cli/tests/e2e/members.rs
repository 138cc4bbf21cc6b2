//! Cluster membership: joining, removal, leadership transfer, lost or corrupt data, and rolling
//! restarts.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use torii_cluster::members::api_types::MemberInfo;
use torii_local::{LocalDeployment, wait_until};

use crate::leader::route_document;
use crate::{DEADLINE, without_envoy};

/// Logged by a node that exits because it was removed.
pub(crate) const REMOVED_MESSAGE: &str = "is not a member of this cluster";

/// Waits until the cluster consists of exactly these voters, all reachable and caught up.
pub(crate) async fn wait_for_members(
    deployment: &LocalDeployment,
    names: &[&str],
) -> Vec<MemberInfo> {
    let description = format!("the members are {names:?}");
    wait_until(&description, DEADLINE, || async {
        let client = deployment.client().map_err(|error| error.to_string())?;
        let list = client.members().await.map_err(|error| error.to_string())?;
        let found: Vec<&str> = list.members.iter().map(|node| node.name.as_str()).collect();
        let is_healthy = |node: &MemberInfo| node.voter && node.reachable && node.lag == Some(0);
        if found == names && list.members.iter().all(is_healthy) {
            Ok(list.members)
        } else {
            Err(format!("{:?}", list.members))
        }
    })
    .await
    .unwrap()
}

/// Waits until status names this node as the leader. A follower learns of a transfer late.
pub(crate) async fn wait_for_leader(deployment: &LocalDeployment, node: usize) {
    wait_until("status names the new leader", DEADLINE, || async {
        let leader = deployment.leader().await.unwrap();
        (leader == node)
            .then_some(())
            .ok_or_else(|| format!("node {leader} is the leader"))
    })
    .await
    .unwrap();
}

async fn members_error(deployment: &LocalDeployment, arguments: &[&str]) -> String {
    let arguments = [&["global", "members"], arguments].concat();
    let result = deployment.torii(&arguments, "").await;
    result.expect_err("the command should fail").to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_grows_to_three_replaces_lost_node_and_removes_leader() {
    let options = without_envoy().nodes(1).zones(&[]);
    let mut deployment = LocalDeployment::start(options).await.unwrap();
    deployment
        .apply(&route_document("before", 1))
        .await
        .unwrap();
    // Two concurrent joins must not undo each other's membership change.
    deployment.join_two().await.unwrap();
    let node_names = ["global-1", "global-2", "global-3"];
    wait_for_members(&deployment, &node_names).await;
    for (index, value) in [(1, 1), (2, 2)] {
        // The new node forwards the write to the leader, which must recognize it as a member.
        let node = format!("https://{}:5682", deployment.layout().node_address(index));
        let apply = ["apply", "--address", &node, "-f", "-"];
        deployment
            .torii(&apply, &route_document("through", value))
            .await
            .unwrap();
    }
    let nodes = deployment.status().await.unwrap().nodes;
    assert_eq!(nodes.iter().filter(|node| node.voter).count(), 3);

    let transfer = ["global", "members", "transfer-leader", "global-3"];
    deployment.torii(&transfer, "").await.unwrap();
    wait_for_leader(&deployment, 2).await;
    let duplicate_error = members_error(&deployment, &["add", "global-2=127.0.0.99"]).await;
    assert!(
        duplicate_error.contains("is already running at"),
        "{duplicate_error}"
    );

    let killed = deployment.global(1).unwrap();
    killed.kill9().await;
    let quorum_error = members_error(&deployment, &["remove", "global-1"]).await;
    assert!(
        quorum_error.contains("quorum") && quorum_error.contains("global-2"),
        "{quorum_error}"
    );
    let rotate = deployment.torii(&["global", "keys", "--rotate"], "").await;
    let error = rotate.unwrap_err().to_string();
    assert!(error.contains("global-2 is not responding"), "{error}");
    wait_until("status reports the unreachable voter", DEADLINE, || async {
        let status = deployment
            .status()
            .await
            .map_err(|error| error.to_string())?;
        let problem = status.problems.iter().filter(|problem| {
            problem.title() == "node global-2"
                && problem.reason.contains("is not receiving log entries")
        });
        (problem.count() == 1)
            .then_some(())
            .ok_or_else(|| format!("{:?}", status.problems))
    })
    .await
    .unwrap();
    std::fs::remove_dir_all(deployment.layout().data_dir("global-2")).unwrap();
    deployment.start_joining(1).await.unwrap();
    wait_for_members(&deployment, &node_names).await;

    let remove = ["global", "members", "remove", "global-3"];
    deployment.torii(&remove, "").await.unwrap();
    wait_for_members(&deployment, &node_names[..2]).await;
    // The node writes its own audit record after it has joined.
    wait_until(
        "the audit log has all membership changes",
        DEADLINE,
        || async {
            let audit = deployment.torii(&["audit"], "").await.unwrap();
            let expected = [
                " of node global-2 ",
                "GlobalNode global-2 created",
                "GlobalNode global-3 deleted",
            ];
            let has_all = expected.iter().all(|expected| audit.contains(expected));
            has_all.then_some(()).ok_or(audit)
        },
    )
    .await
    .unwrap();
    let removed = deployment.global(2).unwrap();
    wait_until("the removed node exits", DEADLINE, || async {
        let exit_error = removed.check().await.err().map(|error| error.to_string());
        exit_error.ok_or_else(|| "still running".to_owned())
    })
    .await
    .unwrap();
    assert!(read_log(removed.log()).contains(REMOVED_MESSAGE));
    deployment.apply(&route_document("after", 1)).await.unwrap();
    // The node now starts from its own directory and has all earlier writes.
    deployment.global(1).unwrap().restart().await.unwrap();
    deployment.wait_global_ready(1).await.unwrap();
    for name in ["before", "after"] {
        let get = ["get", "meshgatewayroute", name];
        deployment.torii(&get, "").await.unwrap();
    }
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_recovers_from_corrupt_or_stale_data_unless_removed() {
    let deployment = LocalDeployment::start(without_envoy().zones(&[]))
        .await
        .unwrap();
    let node_names = ["global-1", "global-2", "global-3"];
    wait_for_members(&deployment, &node_names).await;
    let corrupt_index = (deployment.leader().await.unwrap() + 1) % 3;
    let node = deployment.global(corrupt_index).unwrap();
    node.stop().await;
    let dir = deployment.layout().data_dir(node.name());
    let backup = dir.with_extension("backup");
    copy_dir(&dir, &backup);
    let store = dir.join("store");
    for file in ["log/db", "log/journal"] {
        let file = store.join(file);
        let bytes = std::fs::read(&file).unwrap();
        let bytes: Vec<u8> = bytes.iter().map(|byte| byte ^ 0x55).collect();
        std::fs::write(&file, bytes).unwrap();
    }
    deployment
        .apply(&route_document("meanwhile", 1))
        .await
        .unwrap();
    node.start().await.unwrap();
    deployment.wait_global_ready(corrupt_index).await.unwrap();
    wait_for_members(&deployment, &node_names).await;
    assert!(store.with_extension("damaged-1").join("log/db").exists());
    // The node keeps its new ID across a restart.
    node.restart().await.unwrap();
    deployment.wait_global_ready(corrupt_index).await.unwrap();
    wait_for_members(&deployment, &node_names).await;
    assert!(!store.with_extension("damaged-2").exists());

    // Restore a stale copy of the store. The first start fails the rollback check, and the next one
    // rejoins with an empty store.
    node.stop().await;
    let stale = store.with_extension("copy");
    copy_dir(&store, &stale);
    node.start().await.unwrap();
    deployment.wait_global_ready(corrupt_index).await.unwrap();
    deployment.apply(&route_document("later", 1)).await.unwrap();
    wait_for_members(&deployment, &node_names).await;
    node.stop().await;
    std::fs::remove_dir_all(&store).unwrap();
    std::fs::rename(&stale, &store).unwrap();
    node.start().await.unwrap();
    wait_until(
        "the node exits because its data is stale",
        DEADLINE,
        || async {
            let exit_error = node.check().await.err().map(|error| error.to_string());
            exit_error.ok_or_else(|| "still running".to_owned())
        },
    )
    .await
    .unwrap();
    assert!(store.with_extension("damaged-2").exists());
    node.start().await.unwrap();
    deployment.wait_global_ready(corrupt_index).await.unwrap();
    wait_for_members(&deployment, &node_names).await;
    let next_quarantine = store.with_extension("damaged-3");
    assert!(
        !next_quarantine.exists(),
        "nothing else should be quarantined"
    );

    // Restore the entire original directory, which has no record that the node's ID has changed
    // since.
    node.stop().await;
    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::rename(&backup, &dir).unwrap();
    node.start().await.unwrap();
    deployment.wait_global_ready(corrupt_index).await.unwrap();
    wait_for_members(&deployment, &node_names).await;

    // The removed node's local data still lists it as a member and names the leader.
    let rejections = || read_log(node.log()).matches(REMOVED_MESSAGE).count();
    deployment
        .torii(&["global", "members", "remove", node.name()], "")
        .await
        .unwrap();
    for attempt in 1..=2 {
        wait_until("the removed node exits", DEADLINE, || async {
            match node.check().await {
                Err(_) if rejections() >= attempt => Ok(()),
                state => Err(format!("{state:?}")),
            }
        })
        .await
        .unwrap();
        if attempt == 1 {
            node.start().await.unwrap();
        }
    }
    deployment.stop().await;
}

/// Copies a directory recursively.
pub(crate) fn copy_dir(from: &Path, to: &Path) {
    let copied = std::process::Command::new("cp")
        .arg("-r")
        .args([from, to])
        .status();
    assert!(copied.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn rolling_restart_fails_no_writes() {
    let deployment = Arc::new(
        LocalDeployment::start(without_envoy().zones(&[]))
            .await
            .unwrap(),
    );
    let stop = Arc::new(AtomicBool::new(false));
    let written = Arc::new(AtomicU64::new(0));
    let writers: Vec<_> = (0..2)
        .map(|writer| {
            let deployment = Arc::clone(&deployment);
            let stop = Arc::clone(&stop);
            let written = Arc::clone(&written);
            tokio::spawn(async move {
                let client = deployment.client().unwrap();
                let name = format!("w{writer}");
                for value in 1.. {
                    if stop.load(Ordering::Relaxed) {
                        break;
                    }
                    let document = route_document(&name, value);
                    client.apply(document, |_, _| name.clone()).await.unwrap();
                    written.fetch_add(1, Ordering::Relaxed);
                }
            })
        })
        .collect();
    for node in 0..3 {
        let before = written.load(Ordering::Relaxed);
        deployment.global(node).unwrap().restart().await.unwrap();
        deployment.wait_global_ready(node).await.unwrap();
        // Shutdown must not wait for idle peer connections.
        let node_log = read_log(deployment.global(node).unwrap().log());
        assert!(!node_log.contains("drain timed out"), "{node_log}");
        wait_until("writes make progress", DEADLINE, || async {
            let current = written.load(Ordering::Relaxed);
            (current > before)
                .then_some(())
                .ok_or_else(|| current.to_string())
        })
        .await
        .unwrap();
    }
    stop.store(true, Ordering::Relaxed);
    for writer in writers {
        writer.await.unwrap();
    }
    Arc::into_inner(deployment).unwrap().stop().await;
}

pub(crate) fn read_log(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}
