//! openraft state machine. The state is held in memory and rebuilt at startup from the snapshot and
//! the subsequent log.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, TryStreamExt as _};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use tokio::sync::watch;
use tokio::time::sleep;
use torii_core::Revision;

use crate::disk::encryption::StoreKeys;
use crate::env::run_blocking;
use crate::error::Error;
use crate::metrics;
use crate::raft::compaction::{CompactionDue, LogSizeTracker};
use crate::raft::snapshot::{SnapshotContents, SnapshotFile, SnapshotStore};
use crate::raft::types::{LogId, LogReply, Snapshot, SnapshotMeta, StoredMembership, Types};
use crate::sim::failpoint;
use crate::state::apply::{AppliedCommand, Effect, apply};
use crate::state::command::{Committed, LogCommand};
use crate::state::{State, View};
use crate::watch::{Batch, RetainedBatches, WatchHub};

/// Delay between attempts to write a snapshot to a full disk.
const DISK_FULL_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Watch updates accumulated from one batch of applied entries.
#[derive(Default)]
struct WatchUpdates {
    /// Whether the state was replaced, so that `batches` do not continue the watchers' history.
    replaced: bool,
    batches: Vec<Arc<Batch>>,
    /// Discard history before this revision.
    compact_before: Revision,
}

/// Applies committed entries and publishes the resulting state.
#[derive(Debug)]
pub(crate) struct StateMachine {
    /// Modified in place. Published views share its unchanged parts.
    state: State,
    last_applied: Option<LogId>,
    membership: StoredMembership,
    snapshots: Arc<SnapshotStore>,
    watch_hub: WatchHub,
    /// Index of the last applied entry plus one, or 0 if there is none.
    applied: watch::Sender<u64>,
    keys: StoreKeys,
    log_size: LogSizeTracker,
    /// See `StoreEnv::is_simulated`.
    simulated: bool,
}

impl StateMachine {
    /// Creates a state machine from a loaded snapshot, or an empty one.
    pub(crate) fn new(
        snapshots: Arc<SnapshotStore>,
        loaded: Option<(SnapshotMeta, SnapshotContents)>,
        watch_hub: WatchHub,
        keys: StoreKeys,
        simulated: bool,
    ) -> Self {
        let mut state_machine = Self {
            state: State::default(),
            last_applied: None,
            membership: StoredMembership::default(),
            snapshots,
            watch_hub,
            applied: watch::Sender::new(0),
            keys,
            log_size: LogSizeTracker::default(),
            simulated,
        };
        if let Some((meta, data)) = loaded {
            state_machine.replace(&meta, data);
        }
        state_machine
    }

    /// Subscribes to the number of applied entries.
    pub(crate) fn subscribe_applied(&self) -> watch::Receiver<u64> {
        self.applied.subscribe()
    }

    /// Subscribes to compaction requests. See [`LogSizeTracker`].
    pub(crate) fn subscribe_compaction(&self) -> watch::Receiver<CompactionDue> {
        self.log_size.subscribe()
    }

    fn replace(&mut self, meta: &SnapshotMeta, data: SnapshotContents) {
        self.state = data.state;
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.watch_hub.replace(self.view(), data.history);
        self.publish_applied();
    }

    fn apply_command(
        &mut self,
        command: &LogCommand,
        updates: &mut WatchUpdates,
    ) -> Result<Committed, Error> {
        let AppliedCommand { effect, committed } = apply(&mut self.state, command)?;
        #[cfg(feature = "mutants")]
        crate::sim::mutants::maybe_diverge(&mut self.state);
        match effect {
            Effect::None => {}
            Effect::Batch(batch) => updates.batches.push(Arc::new(*batch)),
            Effect::Compact(before, batch) => {
                updates.compact_before = updates.compact_before.max(before);
                updates.batches.push(Arc::new(*batch));
            }
            Effect::Replaced => {
                *updates = WatchUpdates {
                    replaced: true,
                    ..WatchUpdates::default()
                }
            }
        }
        Ok(committed)
    }

    fn view(&self) -> View {
        View::new(self.state.clone())
    }

    fn publish_applied(&self) {
        metrics::set_applied_revision(self.state.revision);
        self.applied
            .send_replace(self.last_applied.map_or(0, |id| id.index + 1));
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        failpoint::kill_if_enabled("before-apply");
        let mut replies = Vec::new();
        let mut updates = WatchUpdates::default();
        while let Some((entry, responder)) = entries.try_next().await? {
            let mut results = Vec::new();
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Membership(membership) => {
                    self.membership = StoredMembership::new(Some(entry.log_id), membership);
                }
                EntryPayload::Normal(payload) => {
                    self.log_size.add(entry.log_id.index, payload.size());
                    for command in payload.commands() {
                        // Another build, or a node with all keys, could read this command. Skipping
                        // it would make this node diverge, so the node must stop.
                        let command = command.decrypt(&self.keys).map_err(|error| {
                            io::Error::other(format!("entry {}: {error}", entry.log_id))
                        })?;
                        results.push(self.apply_command(&command, &mut updates));
                    }
                }
            }
            self.last_applied = Some(entry.log_id);
            replies.extend(responder.map(|responder| (responder, LogReply(results))));
        }
        if updates.replaced {
            let history = RetainedBatches {
                recent: updates.batches,
                ..RetainedBatches::default()
            };
            self.watch_hub.replace(self.view(), history);
        } else {
            self.watch_hub.publish(self.view(), updates.batches);
        }
        if updates.compact_before > Revision::ZERO {
            self.watch_hub.compact(updates.compact_before);
        }
        self.publish_applied();
        for (responder, reply) in replies {
            responder.send(reply);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.log_size
            .on_snapshot(self.last_applied.map_or(0, |id| id.index));
        SnapshotBuilder {
            state: self.state.clone(),
            history: self.watch_hub.history(),
            meta: SnapshotMeta {
                last_log_id: self.last_applied,
                last_membership: self.membership.clone(),
            },
            snapshots: Arc::clone(&self.snapshots),
            applied: self.subscribe_applied(),
            simulated: self.simulated,
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        mut snapshot: SnapshotFile,
    ) -> io::Result<()> {
        snapshot.flush_writes().await?;
        let snapshots = Arc::clone(&self.snapshots);
        let expected = meta.clone();
        let data = run_blocking(self.simulated, move || {
            snapshots.install(&expected, &snapshot)
        })
        .await??;
        failpoint::kill_if_enabled("snapshot-install");
        self.replace(meta, data);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let current = self.snapshots.current()?;
        Ok(current.map(|(meta, file)| Snapshot {
            meta,
            snapshot: file,
        }))
    }
}

/// Writes an immutable view as a snapshot in the background.
#[derive(Debug)]
pub(crate) struct SnapshotBuilder {
    state: State,
    history: RetainedBatches,
    meta: SnapshotMeta,
    snapshots: Arc<SnapshotStore>,
    /// Closed when the state machine is dropped.
    applied: watch::Receiver<u64>,
    simulated: bool,
}

impl SnapshotBuilder {
    /// Saves the snapshot, retrying while the disk is full. The log still has all the data, so a
    /// full disk need not stop the node.
    async fn save(&self, data: SnapshotContents) -> io::Result<()> {
        let data = Arc::new(data);
        loop {
            let snapshots = Arc::clone(&self.snapshots);
            let meta = self.meta.clone();
            let data = Arc::clone(&data);
            let result = run_blocking(self.simulated, move || snapshots.save(&meta, &data)).await?;
            match result {
                Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                    tracing::warn!(%error, "disk is full; delaying snapshot");
                    sleep(DISK_FULL_RETRY_DELAY).await;
                    if self.applied.has_changed().is_err() {
                        return Err(error);
                    }
                }
                result => return result,
            }
        }
    }
}

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let data = SnapshotContents {
            state: self.state.clone(),
            history: std::mem::take(&mut self.history),
        };
        self.save(data).await?;
        let current = self.snapshots.current()?;
        let (meta, file) = current
            .ok_or_else(|| io::Error::other("the snapshot that was just saved is missing"))?;
        Ok(Snapshot {
            meta,
            snapshot: file,
        })
    }
}
