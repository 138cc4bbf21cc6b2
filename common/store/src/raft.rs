//! Adapters between openraft and the store's log, state machine and network.

pub(crate) mod compaction;
pub(crate) mod log;
pub(crate) mod network;
pub(crate) mod quorum;
pub(crate) mod runtime;
pub(crate) mod snapshot;
pub(crate) mod state_machine;
pub(crate) mod stored;
pub(crate) mod types;

#[cfg(test)]
mod tests;
