//! Group commit on the leader: commands that arrive shortly after a log entry share the next entry.
//!
//! Each command gets its own result, but the cost of encoding, replicating and storing the entry is
//! shared.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use crate::cluster::leader::{ProposeResult, commit_timed_out, propose};
use crate::config::StoreConfig;
use crate::disk::monitor::DiskMonitor;
use crate::raft::types::{EncryptedCommand, Raft};
use crate::supervisor::StoreSupervisor;

/// Maximum size of the commands in one entry. A single larger command gets its own entry.
const MAX_ENTRY_BYTES: usize = 96 << 10;
/// How long after one entry the next may start if it is not full and the first is still in flight.
/// Waiting for the commit instead would add up to a round trip to each write.
const ENTRY_INTERVAL: Duration = Duration::from_millis(1);
/// Maximum number of entries in flight.
const MAX_IN_FLIGHT: usize = 512;
/// Capacity of the command queue. Further callers wait for space.
const QUEUE_CAPACITY: usize = 1024;

/// A command and the channel for its result.
struct QueuedCommand {
    command: EncryptedCommand,
    reply: oneshot::Sender<ProposeResult>,
}

/// Batches proposals into log entries. Clones share one task, which exits when the last clone is
/// dropped.
#[derive(Clone, Debug)]
pub(crate) struct ProposalBatcher {
    sender: mpsc::Sender<QueuedCommand>,
}

impl ProposalBatcher {
    /// Starts the batching task. An entry that stays in flight beyond the request timeout has an
    /// unknown outcome.
    pub(crate) fn start(
        raft: Raft,
        disk: DiskMonitor,
        config: &StoreConfig,
        supervisor: &StoreSupervisor,
    ) -> Self {
        let time_limit = config.request_timeout;
        let (batcher, task) = Self::with_proposer(config.max_commands_per_entry, move |commands| {
            let raft = raft.clone();
            let disk = disk.clone();
            async move { propose(&raft, &disk, commands, time_limit).await }
        });
        supervisor.spawn("store-group-commit", task);
        batcher
    }

    /// Creates a batcher and its task around `propose`, which must return one result per command.
    fn with_proposer<F>(
        max_commands: usize,
        propose: impl Fn(Vec<EncryptedCommand>) -> F + Send + 'static,
    ) -> (Self, impl Future<Output = ()> + Send + 'static)
    where
        F: Future<Output = Vec<ProposeResult>> + Send + 'static,
    {
        let (sender, queue) = mpsc::channel(QUEUE_CAPACITY);
        (
            Self { sender },
            run(queue, Group::new(max_commands), propose),
        )
    }

    /// Proposes a command if this node is the leader.
    pub(crate) async fn propose(
        &self,
        command: EncryptedCommand,
        time_limit: Duration,
    ) -> ProposeResult {
        let (reply, reply_rx) = oneshot::channel();
        let proposed = async {
            match self.sender.send(QueuedCommand { command, reply }).await {
                Ok(()) => reply_rx.await.unwrap_or_else(|_| {
                    ProposeResult::Unknown("the store stopped during the write".into())
                }),
                Err(_) => ProposeResult::Stopped("its runtime has shut down".into()),
            }
        };
        let proposed = timeout(time_limit, proposed).await;
        proposed.unwrap_or_else(|_| commit_timed_out(time_limit))
    }
}

/// Commands that will form one entry.
struct Group {
    /// Maximum number of commands.
    max_commands: usize,
    commands: Vec<EncryptedCommand>,
    replies: Vec<oneshot::Sender<ProposeResult>>,
    bytes: usize,
    /// First command that did not fit.
    overflow: Option<QueuedCommand>,
}

impl Group {
    fn new(max_commands: usize) -> Self {
        Self {
            max_commands,
            commands: Vec::new(),
            replies: Vec::new(),
            bytes: 0,
            overflow: None,
        }
    }

    fn add(&mut self, queued: QueuedCommand) {
        if queued.reply.is_closed() {
            // The caller is gone and already treats the outcome as unknown, so the proposal can be
            // dropped.
            return;
        }
        let bytes = self.bytes + queued.command.bytes().len();
        if bytes > MAX_ENTRY_BYTES && !self.commands.is_empty() {
            self.overflow = Some(queued);
            return;
        }
        self.bytes = bytes;
        self.commands.push(queued.command);
        self.replies.push(queued.reply);
    }

    fn is_full(&self) -> bool {
        self.commands.len() >= self.max_commands
            || self.bytes >= MAX_ENTRY_BYTES
            || self.overflow.is_some()
    }

    /// Takes the commands and their reply channels, in order. An overflowing command starts the
    /// next group.
    fn take(&mut self) -> (Vec<EncryptedCommand>, Vec<oneshot::Sender<ProposeResult>>) {
        let mut group = std::mem::replace(self, Self::new(self.max_commands));
        if let Some(overflow) = group.overflow.take() {
            self.add(overflow);
        }
        (group.commands, group.replies)
    }
}

async fn run<F>(
    mut queue: mpsc::Receiver<QueuedCommand>,
    mut group: Group,
    propose: impl Fn(Vec<EncryptedCommand>) -> F,
) where
    F: Future<Output = Vec<ProposeResult>> + Send + 'static,
{
    let mut in_flight = JoinSet::new();
    let mut next_start = Instant::now();
    loop {
        let is_waiting = !group.commands.is_empty() && in_flight.len() < MAX_IN_FLIGHT;
        tokio::select! {
            biased;
            Some(_) = in_flight.join_next() => {}
            queued = queue.recv(), if !group.is_full() => match queued {
                Some(queued) => group.add(queued),
                None => return,
            },
            () = sleep_until(next_start), if is_waiting => {}
        }
        if in_flight.is_empty() {
            // Yield once, so that clients answered by the previous batch can add their next
            // proposal to this one.
            tokio::task::yield_now().await;
        }
        loop {
            while !group.is_full()
                && let Ok(queued) = queue.try_recv()
            {
                group.add(queued);
            }
            let now = Instant::now();
            let is_due = in_flight.is_empty() || group.is_full() || now >= next_start;
            let can_start = is_due && in_flight.len() < MAX_IN_FLIGHT;
            if !can_start || group.commands.is_empty() {
                break;
            }
            next_start = now + ENTRY_INTERVAL;
            let (commands, replies) = group.take();
            let proposed = propose(commands);
            in_flight.spawn(async move {
                for (reply, proposed) in replies.into_iter().zip(proposed.await) {
                    // The caller may have gone away.
                    let _ = reply.send(proposed);
                }
            });
        }
    }
}

#[cfg(test)]
mod tests;
