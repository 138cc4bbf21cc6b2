//! openraft's state machine: the state in memory, rebuilt at start from the snapshot and the log after it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::storage::RaftStateMachine;
use openraft::{EntryPayload, ErrorSubject, ErrorVerb, OptionalSend, RaftSnapshotBuilder};
use tokio::sync::watch;
use tokio::time::sleep;
use torii_resource::Revision;

use crate::disk::encryption::StoreKeys;
use crate::env::blocking;
use crate::error::Error;
use crate::metrics;
use crate::raft::compaction::{CompactionDue, LogSizeTracker};
use crate::raft::flush_progress::FlushProgress;
use crate::raft::snapshot::{Saved, SnapshotFile, SnapshotStore};
use crate::raft::types::{
    Entry, LogId, LogReply, Snapshot, SnapshotMeta, StorageError, StoredMembership, Types,
    storage_error,
};
use crate::sim::failpoint;
use crate::state::apply::{AppliedCommand, Effect, apply};
use crate::state::command::{Committed, LogCommand};
use crate::state::{State, View};
use crate::watch::{Batch, RetainedBatches, WatchHub};

/// Between two attempts to write a snapshot to a full disk.
const ROOM: Duration = Duration::from_secs(1);

/// News for watchers from the entries that are applied together.
#[derive(Default)]
struct News {
    /// Whether the batches do not continue what watchers know.
    replaced: bool,
    batches: Vec<Arc<Batch>>,
    /// Forget what was before this revision.
    compact: Revision,
}

/// Applies committed entries and publishes what they lead to.
#[derive(Debug)]
pub(crate) struct StateMachine {
    /// Changed in place; what was published shares with it what has not changed since.
    state: State,
    last_applied: Option<LogId>,
    membership: StoredMembership,
    folder: Arc<SnapshotStore>,
    feed: WatchHub,
    /// Has to know who votes, which a snapshot may change.
    durable: FlushProgress,
    /// Index of the last applied entry, plus one; 0 = none.
    applied: watch::Sender<u64>,
    keys: StoreKeys,
    length: LogSizeTracker,
    /// See [`StoreEnv::simulated`](crate::ground::Ground::simulated).
    simulated: bool,
}

impl StateMachine {
    /// Starts from a snapshot, or from nothing.
    pub(crate) fn new(
        folder: Arc<SnapshotStore>,
        loaded: Option<(SnapshotMeta, Saved)>,
        feed: WatchHub,
        durable: FlushProgress,
        keys: StoreKeys,
        simulated: bool,
    ) -> Self {
        let mut machine = Self {
            state: State::default(),
            last_applied: None,
            membership: StoredMembership::default(),
            folder,
            feed,
            durable,
            applied: watch::Sender::new(0),
            keys,
            length: LogSizeTracker::default(),
            simulated,
        };
        if let Some((meta, saved)) = loaded {
            machine.replace(&meta, saved);
        }
        machine
    }

    /// Follows the number of applied entries.
    pub(crate) fn applied(&self) -> watch::Receiver<u64> {
        self.applied.subscribe()
    }

    /// Follows the snapshots and purges that are due to keep the log short; see [`LogSizeTracker`].
    pub(crate) fn due(&self) -> watch::Receiver<CompactionDue> {
        self.length.due()
    }

    fn replace(&mut self, meta: &SnapshotMeta, saved: Saved) {
        self.state = saved.state;
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.feed.replace(self.view(), saved.history);
        self.announce();
    }

    fn run(&mut self, command: &LogCommand, news: &mut News) -> Result<Committed, Error> {
        let AppliedCommand { effect, committed } = apply(&mut self.state, command)?;
        #[cfg(feature = "mutants")]
        crate::sim::mutants::differently(&mut self.state);
        match effect {
            Effect::None => {}
            Effect::Batch(batch) => news.batches.push(Arc::new(*batch)),
            Effect::Compact(before, batch) => {
                news.compact = news.compact.max(before);
                news.batches.extend(batch.map(|batch| Arc::new(*batch)));
            }
            Effect::Replaced => {
                *news = News {
                    replaced: true,
                    ..News::default()
                }
            }
        }
        Ok(committed)
    }

    fn view(&self) -> View {
        View::new(self.state.clone())
    }

    fn announce(&self) {
        metrics::applied(self.state.revision);
        self.applied
            .send_replace(self.last_applied.map_or(0, |id| id.index + 1));
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<LogReply>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        failpoint::reach("before-apply");
        let mut replies = Vec::new();
        let mut news = News::default();
        for entry in entries {
            let mut answers = Vec::new();
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Membership(membership) => {
                    self.membership = StoredMembership::new(Some(entry.log_id), membership);
                }
                EntryPayload::Normal(payload) => {
                    self.length.add(entry.log_id.index, payload.size());
                    for command in payload.commands() {
                        // Another build could read it, or a node with all keys: to skip it would make this node differ.
                        // It must stop instead.
                        let command = command.open(&self.keys).map_err(|error| {
                            let subject = ErrorSubject::Apply(entry.log_id);
                            storage_error(subject, ErrorVerb::Read, &error)
                        })?;
                        answers.push(self.run(&command, &mut news));
                    }
                }
            }
            self.last_applied = Some(entry.log_id);
            replies.push(LogReply(answers));
        }
        if news.replaced {
            let history = RetainedBatches {
                recent: news.batches,
                ..RetainedBatches::default()
            };
            self.feed.replace(self.view(), history);
        } else {
            self.feed.publish(self.view(), news.batches);
        }
        if news.compact > Revision::ZERO {
            self.feed.compact(news.compact);
        }
        self.announce();
        Ok(replies)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.length
            .restart(self.last_applied.map_or(0, |id| id.index));
        let last = self
            .last_applied
            .map_or_else(|| "none".to_owned(), |id| id.to_string());
        SnapshotBuilder {
            state: self.state.clone(),
            history: self.feed.history(),
            meta: SnapshotMeta {
                last_log_id: self.last_applied,
                last_membership: self.membership.clone(),
                snapshot_id: last,
            },
            folder: Arc::clone(&self.folder),
            applied: self.applied(),
            simulated: self.simulated,
        }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<SnapshotFile>, StorageError> {
        let file = self.folder.receive();
        file.map(Box::new)
            .map_err(|error| snapshot_error(ErrorVerb::Write, &error))
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Box<SnapshotFile>,
    ) -> Result<(), StorageError> {
        let mut snapshot = snapshot;
        let failed = |error: &dyn std::fmt::Display| snapshot_error(ErrorVerb::Write, error);
        snapshot.settle().await.map_err(|error| failed(&error))?;
        let (folder, announced) = (Arc::clone(&self.folder), meta.clone());
        let saved = blocking(self.simulated, move || {
            folder.install(&announced, &snapshot)
        })
        .await
        .map_err(|error| failed(&error))?
        .map_err(|error| failed(&error))?;
        failpoint::reach("snapshot-install");
        // Without this a node that is the only voter now could call its entries durable too early.
        let voters = meta.last_membership.membership().get_joint_config();
        self.durable.vote_by(voters);
        self.replace(meta, saved);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, StorageError> {
        let current = self
            .folder
            .current()
            .map_err(|error| snapshot_error(ErrorVerb::Read, &error))?;
        Ok(current.map(|(meta, file)| Snapshot {
            meta,
            snapshot: Box::new(file),
        }))
    }
}

/// Writes one immutable view as a snapshot, beside everything else.
#[derive(Debug)]
pub(crate) struct SnapshotBuilder {
    state: State,
    history: RetainedBatches,
    meta: SnapshotMeta,
    folder: Arc<SnapshotStore>,
    /// Closed when the state machine is gone.
    applied: watch::Receiver<u64>,
    simulated: bool,
}

impl SnapshotBuilder {
    /// Waits for room when the disk is full: a snapshot holds nothing that the log does not have, so a node need not end
    /// for one.
    async fn save(&self, saved: Saved) -> io::Result<()> {
        let saved = Arc::new(saved);
        loop {
            let (folder, meta) = (Arc::clone(&self.folder), self.meta.clone());
            let saved = Arc::clone(&saved);
            let tried = blocking(self.simulated, move || folder.save(&meta, &saved)).await?;
            match tried {
                Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                    tracing::warn!(%error, "no snapshot until there is room on the disk");
                    sleep(ROOM).await;
                    if self.applied.has_changed().is_err() {
                        return Err(error);
                    }
                }
                tried => return tried,
            }
        }
    }
}

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    async fn build_snapshot(&mut self) -> Result<Snapshot, StorageError> {
        let failed = |error: &dyn std::fmt::Display| snapshot_error(ErrorVerb::Write, error);
        let saved = Saved {
            state: self.state.clone(),
            history: std::mem::take(&mut self.history),
        };
        self.save(saved).await.map_err(|error| failed(&error))?;
        let current = self.folder.current().map_err(|error| failed(&error))?;
        let (meta, file) = current.ok_or_else(|| failed(&"it vanished"))?;
        Ok(Snapshot {
            meta,
            snapshot: Box::new(file),
        })
    }
}

fn snapshot_error(verb: ErrorVerb, error: &dyn std::fmt::Display) -> StorageError {
    storage_error(ErrorSubject::Snapshot(None), verb, error)
}
