#!/usr/bin/env bash
# openraft 0.10.2: one heartbeat that never gets a response stops all later heartbeats to that follower, unless the
# transport has a timeout of its own.
#
# Expected: openraft drops a call after `RPCOption::hard_ttl`, as 0.10.0-alpha.37 did, and sends the next heartbeat.
# Actual: it logs one warning and keeps waiting for the call. The follower hears nothing more until there is an entry to
#   replicate. Code that was written for the alpha compiles without a warning about this.
# Impact: in a simulation with 1 % packet loss, 8 of 9 clusters lost their leader within a minute.
# Workaround: apply `hard_ttl` in the transport. Votes and leadership transfers need that too.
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
openraft = { version = "=0.10.2", default-features = false, features = ["tokio-rt"] }
futures = "0.3"
tokio = { version = "1", features = ["macros", "rt", "test-util", "time"] }

[profile.dev]
debug = false

[workspace]
TOML

cat >src/store.rs <<'RUST'
//! A log in memory that is never truncated, and a state machine without data.

use std::io::{Cursor, Result};
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex};

use futures::{Stream, TryStreamExt};
use openraft::storage::*;
use openraft::type_config::alias::*;

openraft::declare_raft_types!(pub C: D = u8, R = (), NodeId = u64, Node = ());

type Data = Cursor<Vec<u8>>;

#[derive(Clone, Default)]
pub struct Store(Arc<Mutex<(Option<VoteOf<C>>, Vec<EntryOf<C>>)>>);

impl RaftLogReader<C> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(&mut self, range: R) -> Result<Vec<EntryOf<C>>> {
        Ok(self.0.lock().unwrap().1.iter().filter(|entry| range.contains(&entry.log_id.index)).cloned().collect())
    }
    async fn read_vote(&mut self) -> Result<Option<VoteOf<C>>> { Ok(self.0.lock().unwrap().0) }
}

impl RaftLogStorage<C> for Store {
    type LogReader = Self;
    async fn get_log_state(&mut self) -> Result<LogState<C>> { Ok(LogState::default()) }
    async fn get_log_reader(&mut self) -> Self { self.clone() }
    async fn save_vote(&mut self, vote: &VoteOf<C>) -> Result<()> {
        self.0.lock().unwrap().0 = Some(*vote);
        Ok(())
    }
    async fn append<I: IntoIterator<Item = EntryOf<C>> + Send>(&mut self, entries: I, flushed: IOFlushed<C>) -> Result<()> {
        self.0.lock().unwrap().1.extend(entries);
        flushed.io_completed(Ok(()));
        Ok(())
    }
    async fn truncate_after(&mut self, _: Option<LogIdOf<C>>) -> Result<()> { unreachable!() }
    async fn purge(&mut self, _: LogIdOf<C>) -> Result<()> { unreachable!() }
}

impl RaftStateMachine<C> for Store {
    type SnapshotData = Data;
    type SnapshotBuilder = Self;
    async fn applied_state(&mut self) -> Result<(Option<LogIdOf<C>>, StoredMembershipOf<C>)> { Ok(Default::default()) }
    async fn apply<S: Stream<Item = Result<EntryResponder<C>>> + Unpin + Send>(&mut self, mut entries: S) -> Result<()> {
        while let Some((_, responder)) = entries.try_next().await? {
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }
    async fn get_snapshot_builder(&mut self) -> Self { self.clone() }
    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<C>, _: Data) -> Result<()> { unreachable!() }
    async fn get_current_snapshot(&mut self) -> Result<Option<SnapshotOf<C, Data>>> { Ok(None) }
}

impl RaftSnapshotBuilder<C> for Store {
    type SnapshotData = Data;
    async fn build_snapshot(&mut self) -> Result<SnapshotOf<C, Data>> { unreachable!() }
}
RUST

cat >src/main.rs <<'RUST'
use std::collections::BTreeSet;
use std::io::Cursor;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::Config;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, v2::RaftNetworkV2};
use openraft::raft::*;
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use tokio::time::{sleep, timeout};

mod store;
use store::{C, Store};

/// The link from the leader to its learner.
#[derive(Default)]
struct Link {
    learner: OnceLock<Raft<C, Store>>,
    has_timeout: bool,
    loses_next: AtomicBool,
    delivered: AtomicU32,
}

#[derive(Clone)]
struct Network(Arc<Link>);

impl RaftNetworkFactory<C> for Network {
    type Network = Self;
    async fn new_client(&mut self, _: u64, _: &()) -> Self {
        self.clone()
    }
}

impl RaftNetworkV2<C> for Network {
    type SnapshotData = Cursor<Vec<u8>>;
    async fn append_entries(&mut self, request: AppendEntriesRequest<C>, option: RPCOption)
        -> Result<AppendResult<C>, RPCError<C>> {
        if self.0.loses_next.swap(false, SeqCst) {
            let limit = if self.0.has_timeout { option.hard_ttl() } else { Duration::from_secs(3600) };
            let elapsed = timeout(limit, std::future::pending::<()>()).await.unwrap_err();
            return Err(RPCError::Unreachable(Unreachable::new(&elapsed)));
        }
        self.0.delivered.fetch_add(1, SeqCst);
        Ok(self.0.learner.get().unwrap().append_entries(request).await.unwrap())
    }
    async fn vote(&mut self, _: VoteRequest<C>, _: RPCOption) -> Result<VoteResponse<C>, RPCError<C>> {
        unreachable!("there is only one voter")
    }
    async fn full_snapshot(&mut self, _: VoteOf<C>, _: SnapshotOf<C, Self::SnapshotData>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static, _: RPCOption)
        -> Result<SnapshotResponse<C>, StreamingError<C>> {
        unreachable!("the log is too short for a snapshot")
    }
}

/// Returns whether any heartbeat arrives in the minute after one was lost.
async fn heartbeats_continue(has_timeout: bool) -> bool {
    let link = Arc::new(Link { has_timeout, ..Link::default() });
    let start = async |id| {
        let store = Store::default();
        Raft::new(id, Arc::new(Config::default()), Network(link.clone()), store.clone(), store).await.unwrap()
    };
    let leader = start(1).await;
    assert!(link.learner.set(start(2).await).is_ok());
    leader.initialize(BTreeSet::from([1])).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    leader.add_learner(2, (), true).await.unwrap();
    sleep(Duration::from_secs(1)).await;

    link.delivered.store(0, SeqCst);
    link.loses_next.store(true, SeqCst);
    sleep(Duration::from_secs(60)).await;
    link.delivered.load(SeqCst) > 0
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() {
    println!("heartbeats continue with a timeout in the transport: {}", heartbeats_continue(true).await);
    println!("heartbeats continue without one: {}", heartbeats_continue(false).await);
}
RUST

output=$(cargo run --quiet)
echo "$output"
expected='heartbeats continue with a timeout in the transport: true
heartbeats continue without one: false'
if [ "$output" != "$expected" ]; then
    echo 'openraft no longer behaves as described at the top of this script.' >&2
    exit 1
fi
