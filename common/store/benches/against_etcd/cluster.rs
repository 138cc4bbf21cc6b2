//! A Torii or etcd cluster with one process per node. Each node has its own loopback address and
//! data directory.

use std::error::Error;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::api::{Client, UnaryResponse};
use torii_testing::delay_relay::DelayRelay;
use torii_testing::proc_stats::{cpu_seconds, resident_mib};

/// Time limit for a cluster to reach an expected state.
const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
/// Port on which a node behind a relay listens for its peers.
const RELAYED_PORT: u16 = 2381;

/// The system under test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum System {
    /// This benchmark binary, running as a node ([`crate::node`]).
    Torii,
    /// The etcd binary at this path.
    Etcd(PathBuf),
}

impl System {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Torii => "torii",
            Self::Etcd(_) => "etcd",
        }
    }

    /// Returns the third octet of the loopback addresses. It differs per system so that both can
    /// run at the same time.
    fn subnet(&self) -> u8 {
        match self {
            Self::Torii => 34,
            Self::Etcd(_) => 35,
        }
    }
}

/// The processes of a cluster. They are killed on drop.
#[derive(Debug)]
pub(crate) struct BenchCluster {
    pub(crate) system: System,
    dir: PathBuf,
    nodes: Vec<Option<Child>>,
    voters: usize,
    /// If not empty, each node's peers reach it through one of these.
    relays: Vec<DelayRelay>,
}

impl BenchCluster {
    /// Fails if a started node has exited, for example because its port was in use.
    fn check_running(&mut self) -> Result<(), Box<dyn Error>> {
        for (node, child) in self.nodes.iter_mut().enumerate() {
            let Some(child) = child else { continue };
            if let Some(status) = child.try_wait()? {
                let log = self.dir.join(format!("{node}.log"));
                let log = fs::read_to_string(log)?;
                return Err(format!("{} exited ({status}): {log}", node_name(node)).into());
            }
        }
        Ok(())
    }

    /// Returns the last log lines of each node for error messages, because the directory is deleted
    /// on exit.
    fn log_tails(&self) -> String {
        let logs = (0..self.nodes.len()).map(|node| {
            let log = fs::read_to_string(self.dir.join(format!("{node}.log"))).unwrap_or_default();
            let last: Vec<&str> = log.lines().rev().take(5).collect();
            let last: String = last
                .iter()
                .rev()
                .map(|line| format!("\n  {line}"))
                .collect();
            format!("\n{}:{last}", node_name(node))
        });
        logs.collect()
    }

    /// Starts a new three-node cluster in `dir` and waits for a leader.
    pub(crate) async fn start(system: System, dir: &Path) -> Result<Self, Box<dyn Error>> {
        Self::start_with_delay(system, dir, None).await
    }

    /// Like [`BenchCluster::start`], with this round-trip time between the nodes.
    pub(crate) async fn start_with_delay(
        system: System,
        dir: &Path,
        round_trip: Option<Duration>,
    ) -> Result<Self, Box<dyn Error>> {
        let dir = dir.join(system.name());
        fs::create_dir_all(&dir)?;
        let mut cluster = Self {
            system,
            dir,
            nodes: vec![None, None, None],
            voters: 3,
            relays: Vec::new(),
        };
        for node in 0..cluster.voters {
            if let Some(round_trip) = round_trip {
                let listen = cluster.peer_address(node).parse()?;
                let target = cluster.address(node, RELAYED_PORT).parse()?;
                let relay = DelayRelay::start(listen, target, round_trip).await?;
                cluster.relays.push(relay);
            }
            cluster.start_node(node)?;
        }
        cluster.leader().await?;
        cluster.check_running()?;
        Ok(cluster)
    }

    /// Starts a node from its data directory. A node beyond the initial voters waits to be added.
    pub(crate) fn start_node(&mut self, node: usize) -> Result<(), Box<dyn Error>> {
        let mut command = match &self.system {
            System::Torii => self.torii_command(node)?,
            System::Etcd(binary) => self.etcd_command(binary, node),
        };
        let log = File::create(self.dir.join(format!("{node}.log")))?;
        command.stdin(Stdio::null());
        command.stdout(log.try_clone()?).stderr(log);
        if self.nodes.len() <= node {
            self.nodes.resize_with(node + 1, || None);
        }
        self.nodes[node] = Some(command.spawn()?);
        Ok(())
    }

    fn torii_command(&self, node: usize) -> Result<Command, Box<dyn Error>> {
        let mut command = Command::new(std::env::current_exe()?);
        let members = (0..self.voters).chain((node >= self.voters).then_some(node));
        command
            .args(["node", &node_name(node)])
            .arg(self.data_dir(node))
            .args([
                self.client_address(node),
                self.peer_listen_address(node),
                (node >= self.voters).to_string(),
            ])
            .args(members.flat_map(|member| [node_name(member), self.peer_address(member)]));
        Ok(command)
    }

    fn etcd_command(&self, binary: &Path, node: usize) -> Command {
        let peer = |node| format!("http://{}", self.peer_address(node));
        let client_url = format!("http://{}", self.client_address(node));
        let members = (0..self.voters)
            .map(|node| format!("{}={}", node_name(node), peer(node)))
            .collect::<Vec<_>>()
            .join(",");
        let mut command = Command::new(binary);
        command
            .args([
                "--name",
                &node_name(node),
                "--log-level",
                "error",
                "--data-dir",
            ])
            .arg(self.data_dir(node))
            .args([
                "--listen-peer-urls",
                &format!("http://{}", self.peer_listen_address(node)),
            ])
            .args(["--initial-advertise-peer-urls", &peer(node)])
            .args(["--listen-client-urls", &client_url])
            .args(["--advertise-client-urls", &client_url])
            .args(["--initial-cluster", &members]);
        command
    }

    pub(crate) fn data_dir(&self, node: usize) -> PathBuf {
        self.dir.join(node_name(node))
    }

    /// Returns the address on which a node serves clients.
    pub(crate) fn client_address(&self, node: usize) -> String {
        self.address(node, 2379)
    }

    /// Returns the address at which a node's peers reach it.
    pub(crate) fn peer_address(&self, node: usize) -> String {
        self.address(node, 2380)
    }

    fn peer_listen_address(&self, node: usize) -> String {
        if node < self.relays.len() {
            self.address(node, RELAYED_PORT)
        } else {
            self.peer_address(node)
        }
    }

    fn address(&self, node: usize, port: u16) -> String {
        format!("127.0.{}.{}:{port}", self.system.subnet(), node + 1)
    }

    /// Returns the leader's term.
    pub(crate) async fn term(&self) -> Result<u64, Box<dyn Error>> {
        let leader = self.leader().await?;
        Ok(self.client(leader)?.status().await?.term)
    }

    pub(crate) fn client(&self, node: usize) -> Result<Client, tonic::transport::Error> {
        Client::new(&self.client_address(node))
    }

    /// Kills a node with SIGKILL.
    pub(crate) fn kill(&mut self, node: usize) -> Result<(), Box<dyn Error>> {
        if let Some(mut child) = self.nodes[node].take() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    fn running(&self) -> impl Iterator<Item = (usize, u32)> {
        let nodes = self.nodes.iter().enumerate();
        nodes.filter_map(|(node, child)| Some((node, child.as_ref()?.id())))
    }

    /// Waits until all running voters agree on a leader, and returns it.
    pub(crate) async fn leader(&self) -> Result<usize, Box<dyn Error>> {
        let start = Instant::now();
        while start.elapsed() < WAIT_TIMEOUT {
            if let Some(leader) = self.agreed_leader().await? {
                return Ok(leader);
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Err(format!(
            "timed out waiting for {} to elect a leader{}",
            self.system.name(),
            self.log_tails()
        )
        .into())
    }

    async fn agreed_leader(&self) -> Result<Option<usize>, Box<dyn Error>> {
        let mut leader = None;
        let mut reported = Vec::new();
        for (node, _) in self.running().filter(|(node, _)| *node < self.voters) {
            let Ok(UnaryResponse {
                header: Some(header),
                leader: leader_id,
                ..
            }) = self.client(node)?.status().await
            else {
                return Ok(None);
            };
            reported.push(leader_id);
            if leader_id == header.member {
                leader = Some(node);
            }
        }
        reported.dedup();
        Ok(if reported.len() == 1 { leader } else { None })
    }

    /// Returns a running voter that is not the leader.
    pub(crate) async fn follower(&self) -> Result<usize, Box<dyn Error>> {
        let leader = self.leader().await?;
        let mut running = self.running().filter(|(node, _)| *node < self.voters);
        let follower = running.find(|(node, _)| *node != leader);
        Ok(follower.ok_or("only one node is running")?.0)
    }

    /// Returns a node's revision, or 0 if it does not respond.
    pub(crate) async fn revision(&self, node: usize) -> Result<i64, Box<dyn Error>> {
        let status = self.client(node)?.status().await;
        let header = status.ok().and_then(|status| status.header);
        Ok(header.map_or(0, |header| header.revision))
    }

    /// Waits until a node reaches `revision`.
    pub(crate) async fn wait_for_revision(
        &self,
        node: usize,
        revision: i64,
    ) -> Result<(), Box<dyn Error>> {
        let start = Instant::now();
        while self.revision(node).await? < revision {
            if start.elapsed() > WAIT_TIMEOUT {
                let node = node_name(node);
                return Err(format!(
                    "timed out waiting for {node} to reach revision {revision}{}",
                    self.log_tails()
                )
                .into());
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(())
    }

    /// Returns the total CPU time of the running nodes, in seconds.
    pub(crate) fn total_cpu_seconds(&self) -> Result<f64, Box<dyn Error>> {
        self.running().map(|(_, id)| cpu_seconds(id)).sum()
    }

    /// Returns the largest resident memory of any node, in MiB.
    pub(crate) fn max_resident_mib(&self) -> Result<f64, Box<dyn Error>> {
        let mut max: f64 = 0.0;
        for (_, id) in self.running() {
            max = max.max(resident_mib(id)?);
        }
        Ok(max)
    }
}

impl Drop for BenchCluster {
    fn drop(&mut self) {
        for mut child in self.nodes.drain(..).flatten() {
            // The process may already have exited, and errors cannot be handled here.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Returns the name of a node. Both systems use the same names.
pub(crate) fn node_name(node: usize) -> String {
    format!("node-{node}")
}
