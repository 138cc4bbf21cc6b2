//! Three nodes of the global, each in a network of its own, and packets that never arrive: no connection ends by that, as
//! it would at a proxy.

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
/// Writes that show that the others go on, and that all do.
const SOME: usize = 8;
const MANY: usize = 50;

/// Packets between the leader and the others that get lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lost {
    All,
    FromLeader,
    ToLeader,
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_packets_get_lost_is_replaced_and_shows_nothing_old() {
    torii_auth::tls::install_provider();
    let network = match Network::lay(NODES) {
        Ok(network) => network,
        Err(error) => {
            torii_testing::skip("iptables", error);
            return;
        }
    };
    let mut run = Run::begin().await;
    let nodes = Nodes::start(network).await;
    while let Some(round) = run.next_round() {
        let clients = Clients::start(nodes.rest(), round, run.below(usize::MAX));
        clients.progress(MANY).await;
        for lost in run.shuffled(&[Lost::All, Lost::FromLeader, Lost::ToLeader]) {
            clients.next_season();
            let leader = nodes.leader().await;
            run.note(&lost, &name(leader));
            nodes.lose(lost, leader);
            clients.progress(SOME).await;
            clients.replaced(leader).await;
            nodes.network.heal();
            nodes.ready().await;
            clients.progress(MANY).await;
        }
        clients.judge().await;
    }
    run.end();
}

/// The nodes, started as an operator does. In the order of their end.
struct Nodes {
    processes: Vec<Process>,
    network: Network,
    folder: TempDir,
}

struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn name(node: usize) -> String {
    format!("global-{}", node + 1)
}

impl Nodes {
    async fn start(network: Network) -> Self {
        let mut nodes = Self {
            processes: Vec::new(),
            network,
            folder: tempfile::tempdir().unwrap(),
        };
        let mut init = nodes.torii(&[]);
        init.args(["global", "init", "--out"])
            .arg(nodes.path("global"));
        for node in 0..NODES {
            let address = nodes.network.node_address(node);
            init.arg("--node").arg(format!("{}={address}", name(node)));
        }
        let output = init.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        for node in 0..NODES {
            let process = nodes.run(node);
            nodes.processes.push(process);
        }
        nodes.ready().await;
        nodes
    }

    fn run(&self, node: usize) -> Process {
        let log = File::create(self.path(&format!("{}.log", name(node)))).unwrap();
        let parent = std::process::id().to_string();
        let namespace = self.network.namespace(node);
        // So it ends with this process, however that ends.
        let mut command = self.torii(&["exec-bound", &parent, "ip", "netns", "exec", &namespace]);
        command.arg(binary()).args(["global", "run", "--dir"]);
        command.arg(self.path("global").join(name(node)));
        let address = self.network.node_address(node).to_string();
        command.args(["--address", &address, "--diagnostics-address", &address]);
        command.arg("--data-dir").arg(self.path(&name(node)));
        command
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log);
        Process(command.spawn().unwrap())
    }

    /// A command with nothing of this process's environment but where programs are.
    fn torii(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(binary());
        command.args(arguments).env_clear();
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.env("TORII_CONFIG", self.context());
        command
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn context(&self) -> PathBuf {
        self.path("context.yaml")
    }

    fn rest(&self) -> Rest {
        let addresses = (0..NODES).map(|node| self.network.node_address(node));
        Rest::at(self.context(), addresses)
    }

    async fn ready(&self) {
        let probe = HttpProbe::new();
        for node in 0..NODES {
            let url = format!("http://{}:5680/ready", self.network.node_address(node));
            wait_until(&format!("{} is ready", name(node)), DEADLINE, || async {
                let answer = probe.get(&url, None).await?;
                let ready = answer.status.is_success();
                ready.then_some(()).ok_or(answer.body)
            })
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
        wait_until("there is a leader", DEADLINE, || async {
            let status = client.status().await.map_err(|error| error.to_string())?;
            let leader = status.nodes.iter().find(|node| node.leader);
            let leader = leader.ok_or("no node says that it leads")?;
            let number = (0..NODES).find(|node| name(*node) == leader.name);
            number.ok_or_else(|| leader.name.clone())
        })
        .await
        .unwrap()
    }

    fn lose(&self, lost: Lost, leader: usize) {
        for other in (0..NODES).filter(|other| *other != leader) {
            if lost != Lost::ToLeader {
                self.network.cut(leader, other);
            }
            if lost != Lost::FromLeader {
                self.network.cut(other, leader);
            }
        }
    }
}
