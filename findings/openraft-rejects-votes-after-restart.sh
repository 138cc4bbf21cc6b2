#!/usr/bin/env bash
# openraft 0.9.25: a node that has just restarted rejects a candidate with a much higher term,
# because its stored vote names the previous leader.
#
# Expected: a restarted node has had no contact with a leader, so it votes by term and log, which is
#   the only state that Raft persists.
# Actual: the stored committed vote counts as leader contact at startup. For the maximum election
#   timeout, the node rejects all other candidates and does not adopt the higher term. The call
#   succeeds, and only the response shows the rejection. The same request is granted after the
#   timeout.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash, cargo and crates.io.
set -euo pipefail

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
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
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{InstallSnapshotError, RPCError, RaftError, Unreachable};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::*;
use openraft::storage::Adaptor;
use openraft::{Config, Raft, RaftStorage, Vote};
use openraft_memstore::{MemStore, TypeConfig};

/// A network in which every peer is unreachable.
struct NoNetwork;
type RpcError<E> = RPCError<u64, (), RaftError<u64, E>>;

fn unreachable_error<E: std::error::Error>() -> RpcError<E> {
    RPCError::Unreachable(Unreachable::new(&std::io::Error::other("unreachable")))
}

impl RaftNetworkFactory<TypeConfig> for NoNetwork {
    type Network = NoNetwork;
    async fn new_client(&mut self, _: u64, _: &()) -> NoNetwork {
        NoNetwork
    }
}

impl RaftNetwork<TypeConfig> for NoNetwork {
    async fn append_entries(&mut self, _: AppendEntriesRequest<TypeConfig>, _: RPCOption)
        -> Result<AppendEntriesResponse<u64>, RPCError<u64, (), RaftError<u64>>> {
        Err(unreachable_error())
    }
    async fn install_snapshot(&mut self, _: InstallSnapshotRequest<TypeConfig>, _: RPCOption)
        -> Result<InstallSnapshotResponse<u64>, RpcError<InstallSnapshotError>> {
        Err(unreachable_error())
    }
    async fn vote(&mut self, _: VoteRequest<u64>, _: RPCOption)
        -> Result<VoteResponse<u64>, RPCError<u64, (), RaftError<u64>>> {
        Err(unreachable_error())
    }
}

#[tokio::main]
async fn main() {
    // The stored state of a node that followed node 2 in term 3.
    let mut store = MemStore::new_async().await;
    store.save_vote(&Vote::new_committed(3, 2)).await.unwrap();
    let (log, state_machine) = Adaptor::new(store);
    let config = Config {
        enable_elect: false,
        heartbeat_interval: 300,
        election_timeout_min: 1000,
        election_timeout_max: 2000,
        ..Config::default()
    };
    let raft = Raft::new(1, Arc::new(config.validate().unwrap()), NoNetwork, log, state_machine);
    let raft = raft.await.unwrap();
    for delay_ms in [0, 2500] {
        tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        let candidate = VoteRequest::new(Vote::new(9, 3), None);
        let response = raft.vote(candidate).await.unwrap();
        println!("{} {}", response.vote_granted, response.vote.leader_id.term);
    }
}
RUST

output=$(cargo run --quiet | tr '\n' ' ')
echo "vote granted and term, at startup and after the timeout: $output"
if [ "$output" != 'false 3 true 9 ' ]; then
    echo 'openraft no longer behaves as described at the top of this script.' >&2
    exit 1
fi
