//! Records client requests and responses in the order in which the clients observed them, in
//! simulated or real time.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use torii_core::Revision;

/// A client operation on one key. Each value is written only once, by one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientOp {
    /// Unconditional write.
    Put(String),
    /// Compare-and-swap.
    Swap {
        /// Value that the key must have. `None` means that the key must be absent.
        expected: Option<String>,
        /// New value.
        value: String,
    },
    /// Unconditional delete.
    Delete,
    /// Linearizable read.
    Read,
}

/// Result of an operation, as seen by the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientResult {
    /// The write succeeded.
    Done,
    /// The key has this value. For a delete, the key was already absent.
    Value(Option<String>),
    /// The precondition failed.
    Conflict,
    /// The operation failed and had no effect.
    NoEffect,
    /// The outcome is unknown.
    Unknown,
}

/// An operation on one key and its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// Name of the key.
    pub key: String,
    /// Requested operation.
    pub action: ClientOp,
    /// Logical time of the request.
    pub start: u64,
    /// Logical time of the response. `None` if the outcome is unknown.
    pub end: Option<u64>,
    /// Result seen by the client.
    pub result: ClientResult,
}

/// An acknowledged write and the revision that the store assigned to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcknowledgedWrite {
    /// Logical time of the request.
    pub start: u64,
    /// Logical time of the response.
    pub end: u64,
    /// Revision of the write.
    pub revision: Revision,
    /// Changed keys with their new values. `None` means deleted.
    pub changes: Vec<(String, Option<String>)>,
}

/// A linearizable read of the whole store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreRead {
    /// Logical time of the request.
    pub start: u64,
    /// Logical time of the response.
    pub end: u64,
    /// Revision that the read returned.
    pub revision: Revision,
}

/// Record of all client operations.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Single-key operations.
    pub operations: Vec<Operation>,
    /// Acknowledged writes.
    pub acknowledged: Vec<AcknowledgedWrite>,
    /// Reads of the whole store.
    pub reads: Vec<StoreRead>,
    clock: u64,
}

/// Records a [`History`]. Clones share the same history.
#[derive(Clone, Debug, Default)]
pub struct Recorder(Arc<Mutex<History>>);

/// Operations that were sent in one request.
#[derive(Debug)]
pub struct InFlightOps {
    start: u64,
    indexes: Vec<usize>,
}

impl Recorder {
    /// Records the start of a request that contains these operations.
    pub fn invoke(&self, ops: impl IntoIterator<Item = (String, ClientOp)>) -> InFlightOps {
        let mut history = self.history();
        let start = history.tick();
        let first = history.operations.len();
        let operations = ops.into_iter().map(|(key, action)| Operation {
            key,
            action,
            start,
            end: None,
            result: ClientResult::Unknown,
        });
        history.operations.extend(operations);
        let indexes = (first..history.operations.len()).collect();
        InFlightOps { start, indexes }
    }

    /// Records the results of a request, one per operation.
    pub fn complete(
        &self,
        in_flight: &InFlightOps,
        results: impl IntoIterator<Item = ClientResult>,
    ) {
        let mut history = self.history();
        let end = history.tick();
        for (index, result) in in_flight.indexes.iter().zip(results) {
            if let Some(operation) = history.operations.get_mut(*index) {
                operation.end = (result != ClientResult::Unknown).then_some(end);
                operation.result = result;
            }
        }
    }

    /// Records that a write was acknowledged.
    pub fn acknowledge(
        &self,
        in_flight: &InFlightOps,
        revision: Revision,
        changes: Vec<(String, Option<String>)>,
    ) {
        let mut history = self.history();
        let end = history.clock;
        history.acknowledged.push(AcknowledgedWrite {
            start: in_flight.start,
            end,
            revision,
            changes,
        });
    }

    /// Records the revision that a read returned.
    pub fn record_read(&self, in_flight: &InFlightOps, revision: Revision) {
        let mut history = self.history();
        let end = history.clock;
        history.reads.push(StoreRead {
            start: in_flight.start,
            end,
            revision,
        });
    }

    /// Locks and returns the history recorded so far.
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
