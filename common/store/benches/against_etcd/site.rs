//! A cluster of one of the two systems: a process a node, each with a loopback address and a folder of its own.

use std::error::Error;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::api::{Answer, Client};
use torii_testing::proc_stats::{cpu_seconds, resident_mib};

/// Time limit for a cluster to get into a state before the benchmark gives up.
const PATIENCE: Duration = Duration::from_secs(120);

/// System that the nodes belong to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum System {
    /// Torii: this benchmark's own program, as a node ([`crate::node`]).
    Torii,
    /// The program at this path.
    Etcd(PathBuf),
}

impl System {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Torii => "torii",
            Self::Etcd(_) => "etcd",
        }
    }

    /// Third number of the loopback addresses: both systems can run side by side.
    fn network(&self) -> u8 {
        match self {
            Self::Torii => 34,
            Self::Etcd(_) => 35,
        }
    }
}

/// The processes of a cluster. They end with it.
#[derive(Debug)]
pub(crate) struct Site {
    pub(crate) system: System,
    folder: PathBuf,
    nodes: Vec<Option<Child>>,
    voters: usize,
}

impl Site {
    /// Whether all nodes that were started still run: a port may have been taken.
    fn check(&mut self) -> Result<(), Box<dyn Error>> {
        for (node, child) in self.nodes.iter_mut().enumerate() {
            let Some(child) = child else { continue };
            if let Some(status) = child.try_wait()? {
                let log = self.folder.join(format!("{node}.log"));
                let log = fs::read_to_string(log)?;
                return Err(format!("{} has ended ({status}): {log}", name(node)).into());
            }
        }
        Ok(())
    }

    /// The last that each node said: their folder goes with the benchmark.
    fn said(&self) -> String {
        let logs = (0..self.nodes.len()).map(|node| {
            let log = fs::read_to_string(self.folder.join(format!("{node}.log")));
            let log = log.unwrap_or_default();
            let last: Vec<&str> = log.lines().rev().take(5).collect();
            let last: String = last
                .iter()
                .rev()
                .map(|line| format!("\n  {line}"))
                .collect();
            format!("\n{}:{last}", name(node))
        });
        logs.collect()
    }

    /// Starts a new cluster of three in a folder, and waits until it has a leader.
    pub(crate) async fn start(system: System, folder: &Path) -> Result<Self, Box<dyn Error>> {
        let folder = folder.join(system.name());
        fs::create_dir_all(&folder)?;
        let mut site = Self {
            system,
            folder,
            nodes: vec![None, None, None],
            voters: 3,
        };
        for node in 0..site.voters {
            site.run(node)?;
        }
        site.leader().await?;
        site.check()?;
        Ok(site)
    }

    /// Starts a node with what is in its folder. One beyond the voters waits until it is added.
    pub(crate) fn run(&mut self, node: usize) -> Result<(), Box<dyn Error>> {
        let mut command = match &self.system {
            System::Torii => self.torii(node)?,
            System::Etcd(program) => self.etcd(program, node),
        };
        let log = File::create(self.folder.join(format!("{node}.log")))?;
        command.stdin(Stdio::null());
        command.stdout(log.try_clone()?).stderr(log);
        if self.nodes.len() <= node {
            self.nodes.resize_with(node + 1, || None);
        }
        self.nodes[node] = Some(command.spawn()?);
        Ok(())
    }

    fn torii(&self, node: usize) -> Result<Command, Box<dyn Error>> {
        let mut command = Command::new(std::env::current_exe()?);
        let members = (0..self.voters).chain((node >= self.voters).then_some(node));
        command
            .args(["node", &name(node)])
            .arg(self.data(node))
            .args([self.door(node), (node >= self.voters).to_string()])
            .args(members.flat_map(|member| [name(member), self.peer(member)]));
        Ok(command)
    }

    fn etcd(&self, program: &Path, node: usize) -> Command {
        let peer = |node| format!("http://{}", self.peer(node));
        let door = format!("http://{}", self.door(node));
        let members = (0..self.voters).map(|node| format!("{}={}", name(node), peer(node)));
        let members = members.collect::<Vec<_>>().join(",");
        let mut command = Command::new(program);
        command
            .args(["--name", &name(node), "--log-level", "error", "--data-dir"])
            .arg(self.data(node))
            .args(["--listen-peer-urls", &peer(node)])
            .args(["--initial-advertise-peer-urls", &peer(node)])
            .args(["--listen-client-urls", &door])
            .args(["--advertise-client-urls", &door])
            .args(["--initial-cluster", &members]);
        command
    }

    pub(crate) fn data(&self, node: usize) -> PathBuf {
        self.folder.join(name(node))
    }

    /// Address at which a node answers clients.
    pub(crate) fn door(&self, node: usize) -> String {
        format!("127.0.{}.{}:2379", self.system.network(), node + 1)
    }

    /// Address at which a node answers its peers.
    pub(crate) fn peer(&self, node: usize) -> String {
        format!("127.0.{}.{}:2380", self.system.network(), node + 1)
    }

    pub(crate) fn client(&self, node: usize) -> Result<Client, tonic::transport::Error> {
        Client::new(&self.door(node))
    }

    /// Ends a node at once (SIGKILL).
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

    /// The node that leads, once all running nodes agree on one.
    pub(crate) async fn leader(&self) -> Result<usize, Box<dyn Error>> {
        let start = Instant::now();
        while start.elapsed() < PATIENCE {
            if let Some(leader) = self.agreed().await? {
                return Ok(leader);
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Err(format!("{} found no leader.{}", self.system.name(), self.said()).into())
    }

    async fn agreed(&self) -> Result<Option<usize>, Box<dyn Error>> {
        let (mut leader, mut said) = (None, Vec::new());
        for (node, _) in self.running().filter(|(node, _)| *node < self.voters) {
            let Ok(Answer {
                header: Some(header),
                leader: leads,
                ..
            }) = self.client(node)?.status().await
            else {
                return Ok(None);
            };
            said.push(leads);
            if leads == header.member {
                leader = Some(node);
            }
        }
        said.dedup();
        Ok(leader.filter(|_| said.len() == 1))
    }

    /// Any running voter that does not lead.
    pub(crate) async fn follower(&self) -> Result<usize, Box<dyn Error>> {
        let leader = self.leader().await?;
        let mut running = self.running().filter(|(node, _)| *node < self.voters);
        let follower = running.find(|(node, _)| *node != leader);
        Ok(follower.ok_or("only one node runs")?.0)
    }

    /// The revision that a node has; 0 while it does not answer.
    pub(crate) async fn revision(&self, node: usize) -> Result<i64, Box<dyn Error>> {
        let status = self.client(node)?.status().await;
        let header = status.ok().and_then(|status| status.header);
        Ok(header.map_or(0, |header| header.revision))
    }

    /// Waits until a node has a revision.
    pub(crate) async fn reached(&self, node: usize, revision: i64) -> Result<(), Box<dyn Error>> {
        let start = Instant::now();
        while self.revision(node).await? < revision {
            if start.elapsed() > PATIENCE {
                let node = name(node);
                return Err(
                    format!("{node} does not get to revision {revision}.{}", self.said()).into(),
                );
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(())
    }

    /// CPU time that the running nodes have used so far, in seconds.
    pub(crate) fn cpu(&self) -> Result<f64, Box<dyn Error>> {
        self.running().map(|(_, id)| cpu_seconds(id)).sum()
    }

    /// Resident memory of the node that has most.
    pub(crate) fn memory(&self) -> Result<f64, Box<dyn Error>> {
        let mut most: f64 = 0.0;
        for (_, id) in self.running() {
            most = most.max(resident_mib(id)?);
        }
        Ok(most)
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for mut child in self.nodes.drain(..).flatten() {
            // It may have ended by itself; nobody can do more here.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Name of a node: the same for both systems.
pub(crate) fn name(node: usize) -> String {
    format!("node-{node}")
}
