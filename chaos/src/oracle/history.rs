//! The record of what clients asked and were told, in the order in which it happened to them: of the simulation, or of
//! real time.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use torii_resource::Revision;

/// Operation that a client asks for on one key. Every value is written once, by one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientOp {
    /// Write, whatever is there.
    Put(String),
    /// Write if the key holds that (`None`: if it is absent).
    Swap {
        /// Value that the key must hold.
        expected: Option<String>,
        /// Value that it holds then.
        value: String,
    },
    /// Remove, whatever is there.
    Delete,
    /// Read, linearizable.
    Read,
}

/// Answer to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientResult {
    /// Success of a write.
    Done,
    /// The key holds this. Of a removal: it held nothing.
    Value(Option<String>),
    /// The condition did not hold.
    Conflict,
    /// Nothing was done.
    Nothing,
    /// Nobody knows.
    Unknown,
}

/// Operation on one key, with its answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The key.
    pub key: String,
    /// The question.
    pub action: ClientOp,
    /// Moment of the question, in events.
    pub start: u64,
    /// Moment of the answer; `None`: the outcome is not known.
    pub end: Option<u64>,
    /// The answer.
    pub seen: ClientResult,
}

/// An acknowledged write, with the revision that the store gave it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledged {
    /// Moment of the question.
    pub start: u64,
    /// Moment of the answer.
    pub end: u64,
    /// Revision of the write.
    pub revision: Revision,
    /// Keys that it changed, with their values then; `None`: deleted.
    pub changes: Vec<(String, Option<String>)>,
}

/// A linearizable read of the whole store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadAt {
    /// Moment of the question.
    pub start: u64,
    /// Moment of the answer.
    pub end: u64,
    /// The revision that it showed.
    pub revision: Revision,
}

/// Record of everything that clients did.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Operations, a key each.
    pub operations: Vec<Operation>,
    /// Acknowledged writes.
    pub acknowledged: Vec<Acknowledged>,
    /// Reads of the whole store.
    pub reads: Vec<ReadAt>,
    clock: u64,
}

/// Writes a [`History`]. A clone is another handle.
#[derive(Clone, Debug, Default)]
pub struct Recorder(Arc<Mutex<History>>);

/// Some questions that were asked together.
#[derive(Debug)]
pub struct InFlightOps {
    start: u64,
    numbers: Vec<usize>,
}

impl Recorder {
    /// Notes that these questions are asked now, as one.
    pub fn ask(&self, questions: impl IntoIterator<Item = (String, ClientOp)>) -> InFlightOps {
        let mut history = self.history();
        let start = history.tick();
        let first = history.operations.len();
        let operations = questions.into_iter().map(|(key, action)| Operation {
            key,
            action,
            start,
            end: None,
            seen: ClientResult::Unknown,
        });
        history.operations.extend(operations);
        let numbers = (first..history.operations.len()).collect();
        InFlightOps { start, numbers }
    }

    /// Notes the answers, one a question.
    pub fn tell(&self, asked: &InFlightOps, seen: impl IntoIterator<Item = ClientResult>) {
        let mut history = self.history();
        let end = history.tick();
        for (number, seen) in asked.numbers.iter().zip(seen) {
            if let Some(operation) = history.operations.get_mut(*number) {
                operation.end = (seen != ClientResult::Unknown).then_some(end);
                operation.seen = seen;
            }
        }
    }

    /// Notes that a write was acknowledged.
    pub fn acknowledge(
        &self,
        asked: &InFlightOps,
        revision: Revision,
        changes: Vec<(String, Option<String>)>,
    ) {
        let mut history = self.history();
        let end = history.clock;
        history.acknowledged.push(Acknowledged {
            start: asked.start,
            end,
            revision,
            changes,
        });
    }

    /// Notes which revision a read showed.
    pub fn read(&self, asked: &InFlightOps, revision: Revision) {
        let mut history = self.history();
        let end = history.clock;
        history.reads.push(ReadAt {
            start: asked.start,
            end,
            revision,
        });
    }

    /// Everything so far.
    pub fn history(&self) -> MutexGuard<'_, History> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl History {
    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }
}
