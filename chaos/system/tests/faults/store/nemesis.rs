//! Faults of the global's nodes, one thing at a time. Clients get writes through during each, and after it.

use std::time::Duration;

use torii_chaos::ConnectionFault as Network;
use torii_local::{Playground, Server, wait_until};
use torii_store::metrics::DISK_FULL;

use super::clients::Clients;
use crate::DEADLINE;
use crate::disk::SmallDisk;
use crate::links::{Link, Links};
use crate::run::Run;

/// Log entries between two snapshots, and the settings that say so to a node.
const SNAPSHOT_EVERY: usize = 50;
pub(super) const SETTINGS: &str = "snapshot-every=return(50)";
/// Writes that show that the others go on.
const SOME: usize = 8;

/// Fault of one node.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// SIGKILL by the node itself, at a fail point of the store.
    KillAt(&'static str),
    /// SIGKILL at any time.
    Kill,
    /// SIGKILL, and as soon as the node is ready again the leader can ask nobody any more: a majority needs the node.
    KillThenCutLeader,
    /// SIGSTOP for longer than an election takes.
    Freeze,
    /// Fault of its connections to and from the others.
    Around(Network),
    /// Only what it asks others.
    Outwards(Network),
    /// Only what others ask it.
    Inwards(Network),
    /// Full disk, which then has room again.
    FullDisk,
}

/// Faults of one round.
pub(super) const FAULTS: [Fault; 20] = [
    Fault::KillAt("before-log-sync"),
    Fault::KillAt("after-log-sync"),
    Fault::KillAt("before-apply"),
    Fault::KillAt("snapshot-write"),
    Fault::KillAt("snapshot-rename"),
    Fault::KillAt("snapshot-install"),
    Fault::KillAt("purge"),
    Fault::Kill,
    Fault::KillThenCutLeader,
    Fault::Freeze,
    Fault::Around(Network::Cut),
    Fault::Around(Network::Stall),
    Fault::Around(Network::Reset),
    Fault::Around(Network::CutAfter(20_000)),
    Fault::Around(Network::Delay(Duration::from_millis(30))),
    Fault::Outwards(Network::Cut),
    Fault::Inwards(Network::Cut),
    Fault::Inwards(Network::StallAnswers),
    Fault::Inwards(Network::Slow(4_000)),
    Fault::FullDisk,
];

/// Does it.
pub(super) struct Nemesis<'a> {
    pub(super) site: &'a Playground,
    pub(super) links: &'a Links,
    pub(super) clients: &'a Clients,
    pub(super) run: &'a mut Run,
}

impl Nemesis<'_> {
    /// Injects a fault, and returns when it is over and the node is ready again.
    pub(super) async fn inject(&mut self, fault: Fault) {
        let node = self.run.below(self.site.globals().len());
        let server = &self.site.globals()[node];
        self.clients.next_season();
        self.run.note(&fault, server.name());
        match fault {
            Fault::KillAt(place) => self.kill_at(place, node).await,
            Fault::Kill => {
                server.kill9().await;
                self.clients.progress(SOME).await;
            }
            Fault::KillThenCutLeader => {
                server.kill9().await;
                self.clients.progress(SOME).await;
                let leader = self.site.leader().await.unwrap();
                self.start(node).await;
                self.site.global_ready(node).await.unwrap();
                self.network(Network::Cut, |from, _| from == leader).await;
            }
            Fault::Freeze => {
                server.freeze(true).await;
                self.clients.progress(SOME).await;
                server.freeze(false).await;
            }
            Fault::Around(network) => {
                let around = |from, to| from == node || to == node;
                self.network(network, around).await;
            }
            Fault::Outwards(network) => self.network(network, |from, _| from == node).await,
            Fault::Inwards(network) => self.network(network, |_, to| to == node).await,
            Fault::FullDisk => self.full_disk(node).await,
        }
        self.start(node).await;
        self.site.global_ready(node).await.unwrap();
        self.clients.progress(SOME).await;
    }

    /// Starts a node unless it runs.
    async fn start(&self, node: usize) {
        let server = &self.site.globals()[node];
        if !server.is_running().await {
            self.clients.next_life(node);
            server.start().await.unwrap();
        }
    }

    async fn kill_at(&mut self, place: &str, node: usize) {
        let server = &self.site.globals()[node];
        server.kill9().await;
        let passes = match place {
            "before-log-sync" | "after-log-sync" | "before-apply" => self.run.below(60),
            _ => 0,
        };
        if place == "snapshot-install" {
            // It gets a snapshot only when the others' logs begin after its own end.
            self.clients.progress(4 * SNAPSHOT_EVERY).await;
        }
        let armed = format!("{SETTINGS};{place}={passes}*off->return");
        self.links.arm(self.site, node, &armed);
        self.start(node).await;
        let ended = ended(server, place).await;
        assert!(ended.contains("signal: 9"), "{ended}");
        self.links.arm(self.site, node, SETTINGS);
        self.clients.progress(SOME).await;
    }

    async fn network(&self, fault: Network, chosen: impl Fn(usize, usize) -> bool) {
        self.links.set(fault, |link| match link {
            Link::Peer { from, to } => chosen(from, to),
            _ => false,
        });
        self.clients.progress(SOME).await;
        self.links.heal();
    }

    async fn full_disk(&self, node: usize) {
        let server = &self.site.globals()[node];
        let own = self.site.layout().data_dir(server.name());
        server.stop().await;
        let Some(disk) = SmallDisk::with(&own) else {
            println!("        not injected: a file system cannot be mounted here");
            return;
        };
        server.set_flag("--data-dir", &disk.path().display().to_string());
        self.start(node).await;
        self.site.global_ready(node).await.unwrap();
        self.clients.progress(SOME).await;
        disk.fill();
        let metrics = format!(
            "http://{}:5680/metrics",
            self.site.layout().node_address(node)
        );
        wait_until("the node says that its disk is full", DEADLINE, || async {
            let answer = self.site.probe().get(&metrics, None).await?;
            let mut lines = answer.body.lines();
            let full = lines.any(|line| line.starts_with(DISK_FULL) && line.ends_with(" 1"));
            full.then_some(()).ok_or(answer.body)
        })
        .await
        .unwrap();
        // A leader refuses writes until there is room; without a follower the others go on.
        if self.site.leader().await.unwrap() != node {
            self.clients.progress(SOME).await;
        }
        server.check().await.unwrap();
        disk.free();
        self.start(node).await;
        self.site.global_ready(node).await.unwrap();
        self.clients.progress(SOME).await;
        server.stop().await;
        disk.give_back(&own);
        server.set_flag("--data-dir", &own.display().to_string());
    }
}

/// Waits until a process has ended by itself; says how.
async fn ended(server: &Server, place: &str) -> String {
    let what = format!("{} ends at {place}", server.name());
    wait_until(&what, DEADLINE, || async {
        match server.check().await {
            Ok(()) => Err("it runs".to_owned()),
            Err(ended) => Ok(ended.to_string()),
        }
    })
    .await
    .unwrap()
}
