//! The nodes of the global come and go: joining, leaving, leadership, lost and damaged data, restarts one by one.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use torii_global::members::api_types::MemberInfo;
use torii_local::{Playground, wait_until};

use crate::leader::document;
use crate::{DEADLINE, without_envoy};

/// Words of a node that ends because it was removed.
const NO_MEMBER: &str = "is not a member of this cluster";

/// Waits until the global has these voters and no other nodes, and all have everything.
pub(crate) async fn members(site: &Playground, names: &[&str]) -> Vec<MemberInfo> {
    let what = format!("the members are {names:?}");
    wait_until(&what, DEADLINE, || async {
        let client = site.client().map_err(|error| error.to_string())?;
        let list = client.members().await.map_err(|error| error.to_string())?;
        let found: Vec<&str> = list.members.iter().map(|node| node.name.as_str()).collect();
        let whole = |node: &MemberInfo| node.voter && node.reachable && node.behind == Some(0);
        if found == names && list.members.iter().all(whole) {
            Ok(list.members)
        } else {
            Err(format!("{:?}", list.members))
        }
    })
    .await
    .unwrap()
}

async fn refused(site: &Playground, arguments: &[&str]) -> String {
    let arguments = [&["global", "members"], arguments].concat();
    let refused = site.torii(&arguments, "").await;
    refused.expect_err("it must be refused").to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_global_of_one_grows_to_three_replaces_a_lost_disk_and_lets_its_leader_go() {
    let options = without_envoy().nodes(1).zones(&[]);
    let mut site = Playground::start(options).await.unwrap();
    site.apply(&document("before", 1)).await.unwrap();
    // Neither may undo that the other is taken in.
    site.join_two().await.unwrap();
    let all = ["global-1", "global-2", "global-3"];
    members(&site, &all).await;
    for (index, value) in [(1, 1), (2, 2)] {
        // It has to ask the leader, which has to know it.
        let node = format!("https://{}:5682", site.layout().node_address(index));
        let apply = ["apply", "--address", &node, "-f", "-"];
        site.torii(&apply, &document("through", value))
            .await
            .unwrap();
    }
    let told = site.status().await.unwrap().nodes;
    assert_eq!(told.iter().filter(|node| node.voter).count(), 3);

    let transfer = ["global", "members", "transfer", "global-3"];
    site.torii(&transfer, "").await.unwrap();
    assert_eq!(site.leader().await.unwrap(), 2);
    let living = refused(&site, &["add", "global-2=127.0.0.99"]).await;
    assert!(living.contains("answers"), "{living}");

    let lost = site.global(1).unwrap();
    lost.kill9().await;
    let quorum = refused(&site, &["remove", "global-1"]).await;
    assert!(
        quorum.contains("quorum") && quorum.contains("global-2"),
        "{quorum}"
    );
    let rotate = site.torii(&["global", "keys", "--rotate"], "").await;
    let missing = rotate.unwrap_err().to_string();
    assert!(missing.contains("global-2 does not answer"), "{missing}");
    wait_until("status tells of the missing voter", DEADLINE, || async {
        let status = site.status().await.map_err(|error| error.to_string())?;
        let told = status.problems.iter();
        let told = told.filter(|told| {
            told.resource == "node global-2" && told.reason.contains("gets no entries")
        });
        (told.count() == 1)
            .then_some(())
            .ok_or_else(|| format!("{:?}", status.problems))
    })
    .await
    .unwrap();
    std::fs::remove_dir_all(site.layout().data_dir("global-2")).unwrap();
    site.invite(1).await.unwrap();
    members(&site, &all).await;

    let remove = ["global", "members", "remove", "global-3"];
    site.torii(&remove, "").await.unwrap();
    members(&site, &all[..2]).await;
    // The node itself says when it has come.
    wait_until("the audit has it all", DEADLINE, || async {
        let audit = site.torii(&["audit"], "").await.unwrap();
        let noted = [
            "Invitation global-2 created",
            "GlobalNode global-2 created",
            "GlobalNode global-3 deleted",
        ];
        let all = noted.iter().all(|noted| audit.contains(noted));
        all.then_some(()).ok_or(audit)
    })
    .await
    .unwrap();
    let gone = site.global(2).unwrap();
    wait_until("the removed node ends by itself", DEADLINE, || async {
        let ended = gone.check().await.err().map(|error| error.to_string());
        ended.ok_or_else(|| "it runs".to_owned())
    })
    .await
    .unwrap();
    assert!(log(gone.log()).contains(NO_MEMBER));
    site.apply(&document("after", 1)).await.unwrap();
    // It starts from its own folder now, and has all that was ever written.
    site.global(1).unwrap().restart().await.unwrap();
    site.global_ready(1).await.unwrap();
    for name in ["before", "after"] {
        let get = ["get", "meshgatewayroute", name];
        site.torii(&get, "").await.unwrap();
    }
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_damaged_or_outdated_data_comes_back_by_itself_unless_it_was_removed() {
    let site = Playground::start(without_envoy().zones(&[])).await.unwrap();
    let all = ["global-1", "global-2", "global-3"];
    members(&site, &all).await;
    let damaged = (site.leader().await.unwrap() + 1) % 3;
    let node = site.global(damaged).unwrap();
    node.stop().await;
    let folder = site.layout().data_dir(node.name());
    let backup = folder.with_extension("backup");
    copy(&folder, &backup);
    let store = folder.join("store");
    for file in ["log/db", "log/journal"] {
        let file = store.join(file);
        let bytes = std::fs::read(&file).unwrap();
        let bytes: Vec<u8> = bytes.iter().map(|byte| byte ^ 0x55).collect();
        std::fs::write(&file, bytes).unwrap();
    }
    site.apply(&document("meanwhile", 1)).await.unwrap();
    node.start().await.unwrap();
    site.global_ready(damaged).await.unwrap();
    members(&site, &all).await;
    assert!(store.with_extension("damaged-1").join("log/db").exists());
    // It keeps its new self.
    node.restart().await.unwrap();
    site.global_ready(damaged).await.unwrap();
    members(&site, &all).await;
    assert!(!store.with_extension("damaged-2").exists());

    // A copy of its data, put back after the cluster has gone on: that start is refused, the next one begins anew.
    node.stop().await;
    let older = store.with_extension("copy");
    copy(&store, &older);
    node.start().await.unwrap();
    site.global_ready(damaged).await.unwrap();
    site.apply(&document("later", 1)).await.unwrap();
    members(&site, &all).await;
    node.stop().await;
    std::fs::remove_dir_all(&store).unwrap();
    std::fs::rename(&older, &store).unwrap();
    node.start().await.unwrap();
    wait_until("the old copy is refused", DEADLINE, || async {
        let ended = node.check().await.err().map(|error| error.to_string());
        ended.ok_or_else(|| "it runs".to_owned())
    })
    .await
    .unwrap();
    assert!(store.with_extension("damaged-2").exists());
    node.start().await.unwrap();
    site.global_ready(damaged).await.unwrap();
    members(&site, &all).await;
    let more = store.with_extension("damaged-3");
    assert!(!more.exists(), "there was nothing to set aside");

    // The whole folder, as it was before any of this: nothing in it tells that the node has lost its number since.
    node.stop().await;
    std::fs::remove_dir_all(&folder).unwrap();
    std::fs::rename(&backup, &folder).unwrap();
    node.start().await.unwrap();
    site.global_ready(damaged).await.unwrap();
    members(&site, &all).await;

    // Its own data say that it is a member, and who leads.
    let refusals = || log(node.log()).matches(NO_MEMBER).count();
    site.torii(&["global", "members", "remove", node.name()], "")
        .await
        .unwrap();
    for times in 1..=2 {
        wait_until("the removed node ends", DEADLINE, || async {
            match node.check().await {
                Err(_) if refusals() >= times => Ok(()),
                state => Err(format!("{state:?}")),
            }
        })
        .await
        .unwrap();
        if times == 1 {
            node.start().await.unwrap();
        }
    }
    site.stop().await;
}

/// Copies a folder.
pub(crate) fn copy(from: &Path, to: &Path) {
    let copied = std::process::Command::new("cp")
        .arg("-r")
        .args([from, to])
        .status();
    assert!(copied.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn restarting_the_nodes_one_by_one_fails_no_write() {
    let site = Arc::new(Playground::start(without_envoy().zones(&[])).await.unwrap());
    let (stop, written) = (
        Arc::new(AtomicBool::new(false)),
        Arc::new(AtomicU64::new(0)),
    );
    let writers: Vec<_> = (0..2)
        .map(|writer| {
            let (site, stop, written) =
                (Arc::clone(&site), Arc::clone(&stop), Arc::clone(&written));
            tokio::spawn(async move {
                let (client, name) = (site.client().unwrap(), format!("w{writer}"));
                for value in 1.. {
                    if stop.load(Ordering::Relaxed) {
                        break;
                    }
                    let document = document(&name, value);
                    client.apply(document, |_, _| name.clone()).await.unwrap();
                    written.fetch_add(1, Ordering::Relaxed);
                }
            })
        })
        .collect();
    for node in 0..3 {
        let before = written.load(Ordering::Relaxed);
        site.global(node).unwrap().restart().await.unwrap();
        site.global_ready(node).await.unwrap();
        // It did not wait for others that had nothing more to ask.
        let said = log(site.global(node).unwrap().log());
        assert!(!said.contains("cutting off connections"), "{said}");
        wait_until("writes go on", DEADLINE, || async {
            let now = written.load(Ordering::Relaxed);
            (now > before).then_some(()).ok_or_else(|| now.to_string())
        })
        .await
        .unwrap();
    }
    stop.store(true, Ordering::Relaxed);
    for writer in writers {
        writer.await.unwrap();
    }
    Arc::into_inner(site).unwrap().stop().await;
}

pub(crate) fn log(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}
