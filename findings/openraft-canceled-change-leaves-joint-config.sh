#!/usr/bin/env bash
# openraft 0.9.25: if the caller cancels a membership change, for example on a timeout, the change
# is left half done. The cluster stays in the joint configuration, which needs a quorum of both the
# old and the new voters, until another change is requested.
#
# Expected: the leader completes a change that it has appended to its log, as it does for any other
#   write whose caller has gone.
# Actual: a change from {1} to {1, 2} takes two log entries. The caller's future writes the second
#   entry, not the leader. If the future is dropped while the first entry is in flight, the change
#   never completes and no error is reported. The same call completes without a timeout.
# Impact: members that should have been removed still count toward the quorum, so shutting them down
#   can make the cluster unavailable.
# Workaround: run `change_membership` in a separate task that is never canceled, and have each new
#   leader check for an unfinished change.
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
edition = "2021"

[dependencies]
openraft = "=0.9.25"
openraft-memstore = "0.9"
tokio = { version = "1", features = ["full"] }

[workspace]
TOML

cat >src/main.rs <<'RUST'
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::error::{InstallSnapshotError, RPCError, RaftError, RemoteError};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::*;
use openraft::storage::Adaptor;
use openraft::{Config, Raft};
use openraft_memstore::{MemStore, TypeConfig};
use tokio::time::{sleep, timeout};

const LATENCY: Duration = Duration::from_millis(300);

type RpcError<E> = RPCError<u64, (), RaftError<u64, E>>;

/// All nodes, in one process.
#[derive(Clone, Default)]
struct Nodes(Arc<Mutex<BTreeMap<u64, Raft<TypeConfig>>>>);

/// A connection to one node, with simulated latency.
struct Connection(Nodes, u64);

impl Connection {
    async fn node(&self) -> Raft<TypeConfig> {
        sleep(LATENCY).await;
        self.0 .0.lock().unwrap()[&self.1].clone()
    }
}

impl RaftNetworkFactory<TypeConfig> for Nodes {
    type Network = Connection;
    async fn new_client(&mut self, to: u64, _: &()) -> Connection {
        Connection(self.clone(), to)
    }
}

impl RaftNetwork<TypeConfig> for Connection {
    async fn append_entries(&mut self, request: AppendEntriesRequest<TypeConfig>, _: RPCOption)
        -> Result<AppendEntriesResponse<u64>, RPCError<u64, (), RaftError<u64>>> {
        let response = self.node().await.append_entries(request).await;
        response.map_err(|error| RemoteError::new(self.1, error).into())
    }
    async fn install_snapshot(&mut self, request: InstallSnapshotRequest<TypeConfig>, _: RPCOption)
        -> Result<InstallSnapshotResponse<u64>, RpcError<InstallSnapshotError>> {
        let response = self.node().await.install_snapshot(request).await;
        response.map_err(|error| RemoteError::new(self.1, error).into())
    }
    async fn vote(&mut self, request: VoteRequest<u64>, _: RPCOption)
        -> Result<VoteResponse<u64>, RPCError<u64, (), RaftError<u64>>> {
        let response = self.node().await.vote(request).await;
        response.map_err(|error| RemoteError::new(self.1, error).into())
    }
}

/// Returns the voter sets 5 s after a membership change that is canceled after `call_timeout`.
async fn members_after(call_timeout: Duration) -> Vec<BTreeSet<u64>> {
    let nodes = Nodes::default();
    let config = Config {
        heartbeat_interval: 1000,
        election_timeout_min: 5000,
        election_timeout_max: 10000,
        ..Config::default()
    };
    let config = Arc::new(config.validate().unwrap());
    for id in [1, 2] {
        let (log, state_machine) = Adaptor::new(MemStore::new_async().await);
        let node = Raft::new(id, config.clone(), nodes.clone(), log, state_machine).await.unwrap();
        nodes.0.lock().unwrap().insert(id, node);
    }
    let leader = nodes.0.lock().unwrap()[&1].clone();
    leader.initialize(BTreeSet::from([1])).await.unwrap();
    leader.wait(None).current_leader(1, "single-node cluster").await.unwrap();
    leader.add_learner(2, (), true).await.unwrap();

    let change = leader.change_membership(BTreeSet::from([1, 2]), false);
    let _ = timeout(call_timeout, change).await;
    sleep(Duration::from_secs(5)).await;
    let metrics = leader.metrics().borrow().clone();
    metrics.membership_config.membership().get_joint_config().clone()
}

#[tokio::main]
async fn main() {
    println!("completed: {:?}", members_after(Duration::from_secs(30)).await);
    println!("canceled:  {:?}", members_after(LATENCY / 3).await);
}
RUST

output=$(cargo run --quiet)
echo "$output"
if [ "$output" != $'completed: [{1, 2}]\ncanceled:  [{1}, {1, 2}]' ]; then
    echo 'openraft no longer behaves as described at the top of this script.' >&2
    exit 1
fi
