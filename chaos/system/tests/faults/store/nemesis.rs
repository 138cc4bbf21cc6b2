//! Injects faults into the global nodes, one at a time. Clients must complete writes during and
//! after each fault.

use std::time::Duration;

use torii_local::{LocalDeployment, Server, wait_until};
use torii_store::metrics::DISK_FULL;
use torii_system_tests::disk::SmallDisk;
use torii_testing::ConnectionFault as Network;

use super::clients::Clients;
use crate::DEADLINE;
use crate::links::{Link, Links};
use crate::run::Run;

/// Number of log entries between snapshots. `FAILPOINT_SETTINGS` configures the nodes with the same
/// value.
const SNAPSHOT_EVERY: usize = 50;
pub(super) const FAILPOINT_SETTINGS: &str =
    "snapshot-every=return(50);wal-segment-frames=return(10)";
/// Number of writes that show that the cluster makes progress.
const PROGRESS_WRITES: usize = 8;

/// A fault that affects one node.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// The node sends itself SIGKILL at a store failpoint.
    KillAt(&'static str),
    /// SIGKILL at an arbitrary point.
    Kill,
    /// SIGKILL. As soon as the node is ready again, the leader's outbound links are cut, so a
    /// quorum needs the restarted node.
    KillThenCutLeader,
    /// SIGSTOP for longer than an election.
    Freeze,
    /// Affects the node's connections to and from its peers.
    Bidirectional(Network),
    /// Affects only the node's outbound connections.
    Outbound(Network),
    /// Affects only the node's inbound connections.
    Inbound(Network),
    /// Fills the node's disk and then frees it.
    FullDisk,
}

/// The faults of one round.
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
    Fault::Bidirectional(Network::Cut),
    Fault::Bidirectional(Network::Stall),
    Fault::Bidirectional(Network::Reset),
    Fault::Bidirectional(Network::CutAfter(20_000)),
    Fault::Bidirectional(Network::Delay(Duration::from_millis(30))),
    Fault::Outbound(Network::Cut),
    Fault::Inbound(Network::Cut),
    Fault::Inbound(Network::StallResponses),
    Fault::Inbound(Network::Slow(4_000)),
    Fault::FullDisk,
];

/// Fault injector.
pub(super) struct Nemesis<'a> {
    pub(super) deployment: &'a LocalDeployment,
    pub(super) links: &'a Links,
    pub(super) clients: &'a Clients,
    pub(super) run: &'a mut Run,
}

impl Nemesis<'_> {
    /// Injects a fault. Returns once it is healed and the node is ready again.
    pub(super) async fn inject(&mut self, fault: Fault) {
        let node = self.run.random_below(self.deployment.globals().len());
        let server = &self.deployment.globals()[node];
        self.clients.rotate_keys();
        self.run.record(&fault, server.name());
        match fault {
            Fault::KillAt(failpoint) => self.kill_at(failpoint, node).await,
            Fault::Kill => {
                server.kill9().await;
                self.clients.wait_for_writes(PROGRESS_WRITES).await;
            }
            Fault::KillThenCutLeader => {
                server.kill9().await;
                self.clients.wait_for_writes(PROGRESS_WRITES).await;
                let leader = self.deployment.leader().await.unwrap();
                self.start(node).await;
                self.deployment.wait_global_ready(node).await.unwrap();
                self.inject_network_fault(Network::Cut, |from, _| from == leader)
                    .await;
            }
            Fault::Freeze => {
                server.freeze(true).await;
                self.clients.wait_for_writes(PROGRESS_WRITES).await;
                server.freeze(false).await;
            }
            Fault::Bidirectional(network) => {
                let involves_node = |from, to| from == node || to == node;
                self.inject_network_fault(network, involves_node).await;
            }
            Fault::Outbound(network) => {
                self.inject_network_fault(network, |from, _| from == node)
                    .await
            }
            Fault::Inbound(network) => self.inject_network_fault(network, |_, to| to == node).await,
            Fault::FullDisk => self.inject_full_disk(node).await,
        }
        self.start(node).await;
        self.deployment.wait_global_ready(node).await.unwrap();
        self.clients.wait_for_writes(PROGRESS_WRITES).await;
    }

    /// Starts a node unless it is running.
    async fn start(&self, node: usize) {
        let server = &self.deployment.globals()[node];
        if !server.is_running().await {
            self.clients.record_restart(node);
            server.start().await.unwrap();
        }
    }

    async fn kill_at(&mut self, failpoint: &str, node: usize) {
        let server = &self.deployment.globals()[node];
        server.kill9().await;
        let passes = match failpoint {
            "before-log-sync" | "after-log-sync" | "before-apply" => self.run.random_below(60),
            _ => 0,
        };
        if failpoint == "snapshot-install" {
            // The node receives a snapshot only if its peers have purged the entries that it needs.
            self.clients.wait_for_writes(4 * SNAPSHOT_EVERY).await;
        }
        let settings = format!("{FAILPOINT_SETTINGS};{failpoint}={passes}*off->return");
        self.links.set_failpoints(self.deployment, node, &settings);
        self.start(node).await;
        let exit = wait_for_exit(server, failpoint).await;
        assert!(exit.contains("signal: 9"), "{exit}");
        self.links
            .set_failpoints(self.deployment, node, FAILPOINT_SETTINGS);
        self.clients.wait_for_writes(PROGRESS_WRITES).await;
    }

    async fn inject_network_fault(&self, fault: Network, predicate: impl Fn(usize, usize) -> bool) {
        self.links.set(fault, |link| match link {
            Link::Peer { from, to } => predicate(from, to),
            _ => false,
        });
        self.clients.wait_for_writes(PROGRESS_WRITES).await;
        self.links.heal();
    }

    async fn inject_full_disk(&self, node: usize) {
        let server = &self.deployment.globals()[node];
        let data_dir = self.deployment.layout().data_dir(server.name());
        server.stop().await;
        let disk = SmallDisk::from_dir(&data_dir);
        server.set_flag("--data-dir", &disk.path().display().to_string());
        self.start(node).await;
        self.deployment.wait_global_ready(node).await.unwrap();
        self.clients.wait_for_writes(PROGRESS_WRITES).await;
        disk.fill();
        let metrics = format!(
            "http://{}:5680/metrics",
            self.deployment.layout().node_address(node)
        );
        wait_until("node reports a full disk", DEADLINE, || async {
            let response = self.deployment.probe().get(&metrics, None).await?;
            let full = response
                .body
                .lines()
                .any(|line| line.starts_with(DISK_FULL) && line.ends_with(" 1"));
            full.then_some(()).ok_or(response.body)
        })
        .await
        .unwrap();
        self.clients.wait_for_writes(PROGRESS_WRITES).await;
        server.check().await.unwrap();
        disk.free();
        self.start(node).await;
        self.deployment.wait_global_ready(node).await.unwrap();
        self.clients.wait_for_writes(PROGRESS_WRITES).await;
        server.stop().await;
        disk.copy_back(&data_dir);
        server.set_flag("--data-dir", &data_dir.display().to_string());
    }
}

/// Waits until a process exits by itself and returns a description of its exit status.
async fn wait_for_exit(server: &Server, failpoint: &str) -> String {
    let description = format!("{} exits at failpoint {failpoint}", server.name());
    wait_until(&description, DEADLINE, || async {
        match server.check().await {
            Ok(()) => Err("still running".to_owned()),
            Err(exit) => Ok(exit.to_string()),
        }
    })
    .await
    .unwrap()
}
