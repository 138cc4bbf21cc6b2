#!/usr/bin/env bash
# openraft 0.10.0-alpha.37: `add_learner` also changes the voters if the cluster is in a joint configuration, and it keeps
# the removed voters although their removal had `retain = false`.
#
# Expected: adding a learner changes no voters, or it completes the removal as it was requested.
# Actual: its log entry ends the joint configuration and turns the removed voters into learners. If the leader is among
#   them, it stays the leader although it has no vote, unless only one voter remains.
#   The same change with `retain = false` removes it, and it steps down.
# Impact: a node that was removed keeps receiving the log, and can lead the cluster for as long as it runs.
# Workaround: complete the pending change with `change_membership` before calling `add_learner`.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash, cargo and crates.io.
set -euo pipefail

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
unset CARGO_TARGET_DIR
mkdir src
cat >Cargo.toml <<'TOML'
[package]
name = "demo"
version = "0.0.0"
edition = "2024"

[dependencies]
openraft = { version = "=0.10.0-alpha.37", default-features = false, features = ["tokio-rt"] }
openraft-memstore = "=0.10.0-alpha.37"
openraft-rt = "=0.10.0-alpha.37"
openraft-rt-tokio = "=0.10.0-alpha.37"
tokio = { version = "1", features = ["macros", "rt", "test-util", "time"] }

[profile.dev]
debug = false

[workspace]
TOML

cat >src/main.rs <<'RUST'
use std::collections::{BTreeMap, BTreeSet};
use std::io::Cursor;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::errors::{RPCError, ReplicationClosed, StreamingError};
use openraft::network::{RPCOption, RaftNetworkFactory, v2::RaftNetworkV2};
use openraft::raft::*;
use openraft::rt::WatchReceiver;
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{ChangeMembers, Config};
use openraft_memstore::{MemStateMachine, TypeConfig as C, new_mem_store};
use tokio::time::{sleep, timeout};

type Node = Raft<C, Arc<MemStateMachine>>;

/// The network of all nodes, or a connection to the node with the given ID.
#[derive(Clone, Default)]
struct Network(Arc<Mutex<BTreeMap<u64, Node>>>, u64);

impl Network {
    async fn node(&self, id: u64) -> Node {
        sleep(Duration::from_millis(10)).await;
        self.0.lock().unwrap()[&id].clone()
    }
}

impl RaftNetworkFactory<C> for Network {
    type Network = Self;
    async fn new_client(&mut self, to: u64, _: &()) -> Self {
        Self(self.0.clone(), to)
    }
}

impl RaftNetworkV2<C> for Network {
    type SnapshotData = Cursor<Vec<u8>>;
    async fn append_entries(&mut self, request: AppendEntriesRequest<C>, _: RPCOption)
        -> Result<AppendEntriesResponse<C>, RPCError<C>> {
        Ok(self.node(self.1).await.append_entries(request).await.unwrap())
    }
    async fn vote(&mut self, request: VoteRequest<C>, _: RPCOption) -> Result<VoteResponse<C>, RPCError<C>> {
        Ok(self.node(self.1).await.vote(request).await.unwrap())
    }
    async fn full_snapshot(&mut self, _: VoteOf<C>, _: SnapshotOf<C, Self::SnapshotData>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static, _: RPCOption)
        -> Result<SnapshotResponse<C>, StreamingError<C>> {
        unreachable!("the log is too short for a snapshot")
    }
}

/// Interrupts the replacement of voter 1 by voters 2 and 3, and then adds learner 4.
async fn run(calls_add_learner: bool) -> String {
    let network = Network::default();
    for id in [1, 2, 3, 4] {
        let (log, state_machine) = new_mem_store();
        let node = Raft::new(id, Arc::new(Config::default()), network.clone(), log, state_machine).await.unwrap();
        network.0.lock().unwrap().insert(id, node);
    }
    let leader = network.node(1).await;
    leader.initialize(BTreeSet::from([1])).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    leader.add_learner(2, (), true).await.unwrap();
    leader.add_learner(3, (), true).await.unwrap();
    let removal = leader.change_membership(BTreeSet::from([2, 3]), false);
    timeout(Duration::from_millis(1), removal).await.unwrap_err();
    sleep(Duration::from_secs(1)).await;

    if calls_add_learner {
        leader.add_learner(4, (), true).await.unwrap();
    } else {
        leader.change_membership(ChangeMembers::AddNodes([(4, ())].into()), false).await.unwrap();
    }
    sleep(Duration::from_secs(60)).await;
    let metrics = network.node(2).await.metrics().borrow_watched().clone();
    let members = metrics.membership_config.membership();
    let learners = Vec::from_iter(members.learner_ids());
    format!("voters {:?}, learners {learners:?}, node 1 leads: {}", members.get_joint_config(), metrics.current_leader == Some(1))
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() {
    println!("AddNodes:    {}", run(false).await);
    println!("add_learner: {}", run(true).await);
}
RUST

output=$(cargo run --quiet)
echo "$output"
expected='AddNodes:    voters [{2, 3}], learners [4], node 1 leads: false
add_learner: voters [{2, 3}], learners [1, 4], node 1 leads: true'
if [ "$output" != "$expected" ]; then
    echo 'openraft no longer behaves as described at the top of this script.' >&2
    exit 1
fi
