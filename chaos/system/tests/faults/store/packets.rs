//! Packet loss between three global nodes in separate network namespaces. Unlike a cut at a fault
//! proxy, dropping packets does not close connections.

use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;
use torii_client::RestClient;
use torii_client::context::{ConnectionFlags, ControlPlaneTarget};
use torii_local::{HttpProbe, wait_until};

use super::clients::Clients;
use super::network::Network;
use crate::rest::Rest;
use crate::run::Run;
use crate::{DEADLINE, binary};

const NODES: usize = 3;
/// Numbers of writes that show progress during a partition, and with all nodes connected.
const WRITES_DURING_FAULT: usize = 8;
const WRITES_WHEN_HEALTHY: usize = 50;

/// Direction in which packets between the leader and its peers are dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PacketLoss {
    All,
    FromLeader,
    ToLeader,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iptables"]
async fn partitioned_leader_is_replaced_and_serves_no_stale_reads() {
    torii_auth::tls::install_provider();
    let network = Network::create(NODES).unwrap();
    let mut run = Run::begin().await;
    let nodes = Nodes::start(network).await;
    while let Some(round) = run.next_round() {
        let clients = Clients::start(nodes.rest(), round, run.random_below(usize::MAX));
        clients.wait_for_writes(WRITES_WHEN_HEALTHY).await;
        for loss in run.shuffled(&[
            PacketLoss::All,
            PacketLoss::FromLeader,
            PacketLoss::ToLeader,
        ]) {
            clients.rotate_keys();
            let leader = nodes.leader().await;
            run.record(&loss, &node_name(leader));
            nodes.drop_packets(loss, leader);
            clients.wait_for_writes(WRITES_DURING_FAULT).await;
            clients.assert_deposed(leader).await;
            nodes.network.heal();
            nodes.wait_until_ready().await;
            clients.wait_for_writes(WRITES_WHEN_HEALTHY).await;
        }
        clients.verify().await;
    }
    run.finish();
}

/// Nodes that are started the way an operator would. The fields are in drop order.
struct Nodes {
    processes: Vec<Process>,
    network: Network,
    dir: TempDir,
}

struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn node_name(node: usize) -> String {
    format!("global-{}", node + 1)
}

impl Nodes {
    async fn start(network: Network) -> Self {
        let mut nodes = Self {
            processes: Vec::new(),
            network,
            dir: tempfile::tempdir().unwrap(),
        };
        let mut init = nodes.torii(&[]);
        init.args(["global", "init", "--out"])
            .arg(nodes.path("global"));
        for node in 0..NODES {
            let address = nodes.network.node_address(node);
            init.arg("--node")
                .arg(format!("{}={address}", node_name(node)));
        }
        let output = init.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        for node in 0..NODES {
            let process = nodes.spawn_node(node);
            nodes.processes.push(process);
        }
        nodes.wait_until_ready().await;
        nodes
    }

    fn spawn_node(&self, node: usize) -> Process {
        let log = File::create(self.path(&format!("{}.log", node_name(node)))).unwrap();
        let parent = std::process::id().to_string();
        let namespace = self.network.namespace(node);
        // The wrapper ensures that the node exits with this process, even if this process is
        // killed.
        let mut command = self.torii(&["exec-child", &parent, "ip", "netns", "exec", &namespace]);
        command.arg(binary()).args(["global", "run", "--dir"]);
        command.arg(self.path("global").join(node_name(node)));
        let address = self.network.node_address(node).to_string();
        command.args(["--address", &address, "--diagnostics-address", &address]);
        command.arg("--data-dir").arg(self.path(&node_name(node)));
        command
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log);
        Process(command.spawn().unwrap())
    }

    /// Returns a `torii` command that inherits only `PATH` from this process's environment.
    fn torii(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(binary());
        command.args(arguments).env_clear();
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.env("TORII_CONFIG", self.context());
        command
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn context(&self) -> PathBuf {
        self.path("context.yaml")
    }

    fn rest(&self) -> Rest {
        let addresses = (0..NODES).map(|node| self.network.node_address(node));
        Rest::new(self.context(), addresses)
    }

    async fn wait_until_ready(&self) {
        let probe = HttpProbe::new();
        for node in 0..NODES {
            let url = format!("http://{}:5680/ready", self.network.node_address(node));
            wait_until(
                &format!("{} is ready", node_name(node)),
                DEADLINE,
                || async {
                    let response = probe.get(&url, None).await?;
                    let ready = response.status.is_success();
                    ready.then_some(()).ok_or(response.body)
                },
            )
            .await
            .unwrap();
        }
    }

    async fn leader(&self) -> usize {
        let target = ControlPlaneTarget::resolve(&ConnectionFlags {
            config_file: Some(self.context()),
            ..ConnectionFlags::default()
        });
        let client = RestClient::new(&target.unwrap()).unwrap();
        wait_until("a leader is elected", DEADLINE, || async {
            let status = client.status().await.map_err(|error| error.to_string())?;
            let leader = status.nodes.iter().find(|node| node.leader);
            let leader = leader.ok_or("no node reports being the leader")?;
            let number = (0..NODES).find(|node| node_name(*node) == leader.name);
            number.ok_or_else(|| leader.name.clone())
        })
        .await
        .unwrap()
    }

    fn drop_packets(&self, loss: PacketLoss, leader: usize) {
        for other in (0..NODES).filter(|other| *other != leader) {
            if loss != PacketLoss::ToLeader {
                self.network.cut(leader, other);
            }
            if loss != PacketLoss::FromLeader {
                self.network.cut(other, leader);
            }
        }
    }
}
