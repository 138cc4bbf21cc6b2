//! The receiving end of a KDS stream, used in both the global-to-zone and zone-to-global
//! directions.
//!
//! The receiver takes responses as [`ReceiverEvent`]s and emits subscriptions, transactions to
//! store, and ACKs once those are stored (kds §1.6, §6.4). With a Torii peer, a transaction ends at
//! a `torii.Progress` response. With a foreign (non-Torii) peer, it ends when no more responses are
//! buffered.
//!
//! The first response of each type on a stream is a full snapshot, less what a resuming receiver
//! already has ([`crate::digest`]). A resource that cannot be decoded is rejected without affecting
//! the others. The receiver does no I/O and does not validate resource contents.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::{KindName, Resource};

use crate::digest::{Comparison, Fingerprints, Offer};
use crate::fencing::{FenceError, FenceState, GlobalFence, PendingApproval};
use crate::key::WireKey;
use crate::version::{Checkpoint, ResourceVersion};

mod batch;
mod state_machine;
#[cfg(test)]
mod tests;

pub use state_machine::Receiver;

/// The configuration of a receiver, fixed when the stream opens.
#[derive(Clone, Debug)]
pub struct ReceiverConfig {
    /// The types to subscribe to, in order. If the last is [`crate::PROGRESS`], the peer's
    /// checkpoints delimit transactions.
    pub types: Vec<KindName>,
    /// Keys of the stored resources that came from this peer, by type.
    pub stored_keys: BTreeMap<KindName, BTreeSet<WireKey>>,
    /// Decides whether to accept updates from this peer.
    pub fence: GlobalFence,
}

/// The result of decoding one resource in a response.
#[derive(Clone, Debug, PartialEq)]
pub enum ReceivedItem {
    /// A decoded resource.
    Valid(WireKey, Box<Resource>),
    /// A resource that could not be decoded.
    Invalid {
        /// The resource's key, or `None` if that could not be decoded either.
        key: Option<WireKey>,
        /// Why decoding failed.
        reason: String,
    },
}

/// A decoded response.
#[derive(Clone, Debug, PartialEq)]
pub struct ReceivedResponse {
    /// The resource type.
    pub type_name: KindName,
    /// The nonce to acknowledge.
    pub nonce: String,
    /// The checkpoint, if the peer sends checkpoints.
    pub checkpoint: Option<Checkpoint>,
    /// Added or updated resources.
    pub items: Vec<ReceivedItem>,
    /// The sender's version of each item.
    pub versions: Vec<ResourceVersion>,
    /// Keys of removed resources.
    pub removed: Vec<WireKey>,
    /// Only from a peer that compares digests.
    pub comparison: Option<Comparison>,
}

/// An input to the receiver.
#[derive(Clone, Debug)]
pub enum ReceiverEvent {
    /// The stream was opened.
    Start,
    /// A response arrived.
    Response(ReceivedResponse),
    /// No more responses are buffered.
    Idle,
    /// The transaction of the latest [`ReceiverAction::Commit`] is durable.
    Committed,
    /// That transaction could not be stored. Contains the cause.
    Failed(String),
    /// An operator approved the pending initial sync.
    Accepted,
    /// Requests the rejected resources again (kds §10.2 P8).
    Retry,
    /// Like `Retry`, but also requests these resources, which were decoded earlier but could not be
    /// stored until now.
    RetryKeys(BTreeSet<(KindName, WireKey)>),
}

/// A request before conversion to Kuma's message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceiverRequest {
    /// The resource type.
    pub type_name: KindName,
    /// Nonce of the response being acknowledged, or empty for a subscription.
    pub nonce: String,
    /// Names to subscribe to, or `*` for all.
    pub subscribe: Vec<String>,
    /// Names to unsubscribe from.
    pub unsubscribe: Vec<String>,
    /// If set, the request is a NACK with this message.
    pub error: Option<String>,
    /// Set in the subscriptions of a receiver that resumes.
    pub offer: Option<Offer>,
}

/// The changes to one type within a transaction.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TypeChange {
    /// Whether this came from the first response of a stream, which has every resource that is not
    /// stored as the peer has it. `removals` already lists those that the peer does not have.
    pub full: bool,
    /// New or changed resources.
    pub upserts: BTreeMap<WireKey, Resource>,
    /// Keys to remove. Each was previously received from this peer.
    pub removals: BTreeSet<WireKey>,
    /// The fingerprints of `upserts`, if the receiver has a seed.
    pub fingerprints: Fingerprints,
    /// All resources of the type after this change, if the peer's digest has just confirmed them.
    /// [`crate::digest::StoreCheck`] compares them with the store.
    pub verified: Option<Fingerprints>,
}

impl TypeChange {
    /// Returns whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.upserts.is_empty() && self.removals.is_empty()
    }
}

/// Changes to store atomically. Upserts that match the stored resource need no write.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Transaction {
    /// Changes by type.
    pub types: BTreeMap<KindName, TypeChange>,
    /// The checkpoint that this transaction reaches. `None` for a foreign peer or while approval is
    /// pending.
    pub checkpoint: Option<Checkpoint>,
    /// The fence state, which must be stored atomically with the changes.
    pub fence_state: FenceState,
    /// Resources that could not be decoded, for status reporting.
    pub rejected: Vec<InvalidResource>,
}

impl Transaction {
    /// Plants a bug for tests: drops a removal of a stream's first responses, if there is one and
    /// `is_enabled` then returns true.
    pub fn skip_removal_if(&mut self, is_enabled: impl FnOnce() -> bool) {
        let mut changes = self.types.values_mut();
        let found = changes.find(|change| change.full && !change.removals.is_empty());
        if let Some(change) = found
            && is_enabled()
        {
            change.removals.pop_first();
        }
    }
}

/// A resource that could not be decoded.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("{type_name} {}: {reason}", key.as_ref().map_or_else(|| "(unknown name)".to_owned(), ToString::to_string))]
pub struct InvalidResource {
    /// The resource type.
    pub type_name: KindName,
    /// The resource's key, if it could be decoded.
    pub key: Option<WireKey>,
    /// Why decoding failed.
    pub reason: String,
}

/// An action for the caller to perform.
#[derive(Clone, Debug, PartialEq)]
pub enum ReceiverAction {
    /// Send this request to the peer.
    Send(ReceiverRequest),
    /// Store this transaction, then report [`ReceiverEvent::Committed`] or
    /// [`ReceiverEvent::Failed`].
    Commit(Transaction),
    /// Report that the initial sync needs operator approval.
    NeedsApproval(PendingApproval),
    /// Close the stream.
    Close(ReceiverError),
}

/// An error that closes the stream.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReceiverError {
    /// The fence rejected the peer.
    #[error(transparent)]
    Fenced(#[from] FenceError),
    /// A transaction could not be stored.
    #[error("failed to store resources from the peer: {0}")]
    Store(String),
    /// The resources received of this type are not those that the peer has. A new stream repairs
    /// them.
    #[error("digest mismatch: the {0} resources that were received differ from the peer's")]
    DigestMismatch(KindName),
    /// The peer violated the protocol.
    #[error("protocol error: the peer sent {0}")]
    Protocol(&'static str),
}
