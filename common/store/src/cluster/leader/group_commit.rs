//! Group commit at the leader: commands that arrive while an entry of the log is under way share the next one.
//!
//! Each command keeps its own answer. An entry's cost, from its encoding to its place in every log, is shared.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::cluster::leader::{Proposed, propose, uncommitted};
use crate::config::StoreConfig;
use crate::env::DiskReserve;
use crate::raft::types::{Raft, Sealed};
use crate::supervisor::StoreSupervisor;

/// Bytes of commands in one entry; a single larger command travels alone. Below what a leader's log takes early.
const BYTES: usize = 96 << 10;
/// Entries under way, at most. A second one starts only when it is full.
const UNDER_WAY: usize = 16;
/// Commands that wait for a place in an entry. Who comes later waits for a place here.
const WAITING: usize = 1024;

/// A command and where its answer goes.
struct Waiting {
    command: Sealed,
    answer: oneshot::Sender<Proposed>,
}

/// The way to the log. A clone is another handle; its task ends with the last one.
#[derive(Clone, Debug)]
pub(crate) struct ProposalBatcher {
    waiting: mpsc::Sender<Waiting>,
}

impl ProposalBatcher {
    /// Starts the task. An entry that is under way for longer than the configured patience has an unknown outcome.
    pub(crate) fn start(
        raft: Raft,
        reserve: DiskReserve,
        config: &StoreConfig,
        lifelong: &StoreSupervisor,
    ) -> Self {
        let patience = config.patience;
        let (this, task) = Self::over(config.entry_commands, move |commands| {
            let (raft, reserve) = (raft.clone(), reserve.clone());
            async move { propose(&raft, &reserve, commands, patience).await }
        });
        lifelong.spawn("store-gather", task);
        this
    }

    /// Over anything that takes a group of commands and has an outcome for each; and the task that does it.
    fn over<F>(
        most: usize,
        propose: impl Fn(Vec<Sealed>) -> F + Send + 'static,
    ) -> (Self, impl Future<Output = ()> + Send + 'static)
    where
        F: Future<Output = Vec<Proposed>> + Send + 'static,
    {
        let (waiting, queue) = mpsc::channel(WAITING);
        (Self { waiting }, run(queue, Group::new(most), propose))
    }

    /// Proposes a command if this node leads.
    pub(crate) async fn propose(&self, command: Sealed, patience: Duration) -> Proposed {
        let (answer, answered) = oneshot::channel();
        let proposed = async {
            match self.waiting.send(Waiting { command, answer }).await {
                Ok(()) => answered.await.unwrap_or_else(|_| {
                    Proposed::Unknown("the store stopped while it was written".into())
                }),
                Err(_) => Proposed::Stopped("its runtime has ended".into()),
            }
        };
        let proposed = timeout(patience, proposed).await;
        proposed.unwrap_or_else(|_| uncommitted(patience))
    }
}

/// Commands that become one entry.
struct Group {
    /// Commands that it takes, at most.
    most: usize,
    commands: Vec<Sealed>,
    answers: Vec<oneshot::Sender<Proposed>>,
    bytes: usize,
    /// The first command that had no room.
    next: Option<Waiting>,
}

impl Group {
    fn new(most: usize) -> Self {
        Self {
            most,
            commands: Vec::new(),
            answers: Vec::new(),
            bytes: 0,
            next: None,
        }
    }

    fn add(&mut self, waiting: Waiting) {
        if waiting.answer.is_closed() {
            // Nobody waits any more, and who did was told that the outcome is unknown.
            return;
        }
        let bytes = self.bytes + waiting.command.bytes().len();
        if bytes > BYTES && !self.commands.is_empty() {
            self.next = Some(waiting);
            return;
        }
        self.bytes = bytes;
        self.commands.push(waiting.command);
        self.answers.push(waiting.answer);
    }

    fn is_full(&self) -> bool {
        self.commands.len() >= self.most || self.bytes >= BYTES || self.next.is_some()
    }

    /// Commands and answers, in order. What had no room begins the next group.
    fn take(&mut self) -> (Vec<Sealed>, Vec<oneshot::Sender<Proposed>>) {
        let mut taken = std::mem::replace(self, Self::new(self.most));
        if let Some(next) = taken.next.take() {
            self.add(next);
        }
        (taken.commands, taken.answers)
    }
}

async fn run<F>(
    mut queue: mpsc::Receiver<Waiting>,
    mut group: Group,
    propose: impl Fn(Vec<Sealed>) -> F,
) where
    F: Future<Output = Vec<Proposed>> + Send + 'static,
{
    let mut under_way = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            Some(_) = under_way.join_next() => {}
            waiting = queue.recv(), if !group.is_full() => match waiting {
                Some(waiting) => group.add(waiting),
                None => return,
            },
        }
        if under_way.is_empty() {
            // Whoever is about to ask, because it was answered together with others, comes along.
            tokio::task::yield_now().await;
        }
        loop {
            while !group.is_full()
                && let Ok(waiting) = queue.try_recv()
            {
                group.add(waiting);
            }
            let may_go = under_way.is_empty() || group.is_full() && under_way.len() < UNDER_WAY;
            if !may_go || group.commands.is_empty() {
                break;
            }
            let (commands, answers) = group.take();
            let proposed = propose(commands);
            under_way.spawn(async move {
                for (answer, proposed) in answers.into_iter().zip(proposed.await) {
                    // Whoever waited may have gone.
                    let _ = answer.send(proposed);
                }
            });
        }
    }
}

#[cfg(test)]
mod tests;
