//! Runs several nodes in one process, each on its own runtime, connected over loopback without TLS.
#![allow(clippy::unwrap_used, clippy::panic, reason = "test helpers")]

use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::runtime::Runtime;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use torii_core::ResourceKey;
use torii_store::{
    Change, Committed, Error, KeyPrecondition, Member, Op, OpenError, PeerTransport, Proposal,
    Store, StoreConfig, StoreKeys,
};
use torii_testing::eventually;

pub(crate) fn key(name: &str) -> ResourceKey {
    ResourceKey::new("MeshGateway", "default", name)
}

pub(crate) fn put(name: &str, spec: impl Into<Bytes>) -> Proposal {
    put_if(name, spec, KeyPrecondition::Any)
}

pub(crate) fn put_if(name: &str, spec: impl Into<Bytes>, expect: KeyPrecondition) -> Proposal {
    let change = Change {
        key: key(name),
        expect,
        op: Op::Put {
            labels: [("kuma.io/origin".to_owned(), "global".to_owned())].into(),
            spec: spec.into(),
            created: None,
        },
    };
    Proposal {
        changes: vec![change],
        ..Proposal::default()
    }
}

/// Retries a write until it is acknowledged. The proposal must be safe to repeat.
///
/// On a busy host a leader can lose leadership between two heartbeats, which leaves the outcome
/// unknown.
pub(crate) async fn write_with_retry(store: &Store, proposal: Proposal) -> Committed {
    eventually("a write", async || {
        match store.propose(proposal.clone()).await {
            Ok(committed) => Some(committed),
            Err(Error::Unknown(_) | Error::Retry { .. }) => None,
            Err(error) => panic!("{error}"),
        }
    })
    .await
}

/// A running node: its store and the runtime of all its tasks.
pub(crate) struct RunningNode {
    pub(crate) store: Store,
    runtime: Runtime,
}

pub(crate) struct Cluster {
    pub(crate) members: Vec<Member>,
    pub(crate) nodes: Vec<Option<RunningNode>>,
    dir: tempfile::TempDir,
    adjust: fn(&mut StoreConfig),
}

impl Cluster {
    /// Starts `count` nodes. `adjust` modifies the configuration of each.
    pub(crate) async fn start(count: usize, adjust: fn(&mut StoreConfig)) -> Self {
        let members = free_members(1, count);
        let mut cluster = Self {
            members,
            nodes: (0..count).map(|_| None).collect(),
            dir: tempfile::tempdir().unwrap(),
            adjust,
        };
        for node in 0..count {
            cluster.start_node(node).await;
        }
        cluster
    }

    /// Starts one more node, which is not a member of the cluster yet.
    pub(crate) async fn start_extra_node(&mut self) -> Member {
        let next = self.members.len();
        self.members.extend(free_members(next + 1, 1));
        self.nodes.push(None);
        self.start_node(next).await;
        self.members[next].clone()
    }

    pub(crate) fn config(&self, node: usize) -> StoreConfig {
        let member = &self.members[node];
        let mut config = StoreConfig::replicated(
            member,
            self.members.clone(),
            self.dir.path().join(&member.name),
            StoreKeys::from_secret([7; 32]),
        );
        (self.adjust)(&mut config);
        config
    }

    pub(crate) fn data_dir(&self, node: usize) -> std::path::PathBuf {
        self.config(node).data_dir
    }

    /// Starts a node from its data directory.
    pub(crate) async fn start_node(&mut self, node: usize) {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .unwrap();
        let config = self.config(node);
        let address: SocketAddr = config.address.parse().unwrap();
        let store = runtime.spawn(open_when_free(config)).await.unwrap();
        let service = store.peer_service();
        // A crashed node's runtime closes its listener in the background.
        let listener = eventually("a free port", async || TcpListener::bind(address).ok()).await;
        listener.set_nonblocking(true).unwrap();
        runtime
            .spawn(async move {
                let listener = tokio::net::TcpListener::from_std(listener).unwrap();
                let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
                tokio::spawn(
                    Server::builder()
                        .add_service(service)
                        .serve_with_incoming(incoming),
                );
            })
            .await
            .unwrap();
        self.nodes[node] = Some(RunningNode { store, runtime });
    }

    pub(crate) fn store(&self, node: usize) -> Store {
        self.nodes[node].as_ref().unwrap().store.clone()
    }

    pub(crate) fn stores(&self) -> Vec<Store> {
        self.nodes
            .iter()
            .flatten()
            .map(|running| running.store.clone())
            .collect()
    }

    /// Stops a node abruptly, without shutting down its store.
    pub(crate) fn crash(&mut self, node: usize) {
        let running = self.nodes[node].take().unwrap();
        running.runtime.shutdown_background();
    }

    /// Shuts a node down gracefully.
    pub(crate) async fn stop(&mut self, node: usize) {
        let running = self.nodes[node].take().unwrap();
        running.store.shutdown().await;
        running.runtime.shutdown_background();
    }

    /// Waits until all running nodes agree on a running leader, and returns it.
    pub(crate) async fn leader(&self) -> usize {
        eventually("a leader", async || {
            let running: Vec<usize> = (0..self.nodes.len())
                .filter(|&node| self.nodes[node].is_some())
                .collect();
            let reported_leaders: Vec<Option<u64>> = running
                .iter()
                .map(|&node| self.store(node).members().borrow().leader)
                .collect();
            let leader = reported_leaders.first().copied().flatten()?;
            let agreed = reported_leaders.iter().all(|other| *other == Some(leader));
            running
                .into_iter()
                .find(|&node| agreed && self.members[node].id == leader)
        })
        .await
    }

    /// Returns a running node that is not the leader.
    pub(crate) async fn follower(&self) -> usize {
        let leader = self.leader().await;
        (0..self.nodes.len())
            .find(|&node| node != leader && self.nodes[node].is_some())
            .unwrap()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for running in self.nodes.drain(..).flatten() {
            running.runtime.shutdown_background();
        }
    }
}

/// Opens a store, retrying while a stopping store still holds the directory lock.
pub(crate) async fn open_when_free(config: StoreConfig) -> Store {
    // The future of `eventually` is not `Send` here, and this one is spawned.
    let start = Instant::now();
    loop {
        match Store::open(config.clone(), Some(PeerTransport::plaintext())).await {
            Ok(store) => return store,
            Err(OpenError::Io { .. }) if start.elapsed() < Duration::from_secs(60) => {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            Err(error) => panic!("{error}"),
        }
    }
}

pub(crate) async fn open_single(
    dir: &Path,
    adjust: impl FnOnce(&mut StoreConfig),
) -> Result<Store, OpenError> {
    let mut config = StoreConfig::single("alone", dir);
    adjust(&mut config);
    Store::open(config, None).await
}

/// Copies a directory recursively.
pub(crate) fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_dir(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// Creates members with free loopback ports.
fn free_members(first: usize, count: usize) -> Vec<Member> {
    // Keep all listeners open until the end, so that no two nodes get the same port.
    let listeners: Vec<TcpListener> = (0..count)
        .map(|_| TcpListener::bind("127.0.0.1:0").unwrap())
        .collect();
    let members = (first..).zip(&listeners).map(|(number, listener)| {
        let address = listener.local_addr().unwrap().to_string();
        Member::new(&format!("global-{number}"), &address)
    });
    members.collect()
}
