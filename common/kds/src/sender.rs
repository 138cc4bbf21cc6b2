//! The sending end of a KDS stream, used in both the global-to-zone and zone-to-global directions.
//!
//! The sender takes requests and store changes as [`SenderEvent`]s and emits [`SenderAction`]s. It
//! follows these rules (kds §1.6, §4.10, §10.2):
//!
//! - It sends nothing before the first [`SenderEvent::Loaded`], and never uses a state older than
//!   one it already used.
//! - It responds to every subscription, even with an empty snapshot, unless its state of that type
//!   may be incomplete ([`FullSnapshot::complete`]).
//! - It sends full snapshots of a type until the peer has acknowledged one on this stream.
//!   The first one omits what a resuming peer already has ([`crate::digest`]).
//! - It splits a snapshot that exceeds the message limit, if the peer supports that
//!   ([`InitialSyncMode`]).
//! - At most one response per type is unacknowledged. Changes made in the meantime are coalesced
//!   into one delta.
//! - It sends a removal only for a key that was sent on this stream or that the peer requested.
//! - It sends Mesh upserts first and Mesh removals last.
//! - For a Torii peer, [`crate::PROGRESS`] carries the checkpoint up to which all changes have been
//!   sent.
//!
//! The sender treats resources as opaque and has no clock. The driver enforces timeouts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use torii_resource::KindName;

use crate::digest::{Comparison, DigestSeed, Offer};
use crate::key::WireKey;
use crate::scope::{Changes, SyncEntry};
use crate::version::Checkpoint;

mod entry_set;
mod state_machine;
#[cfg(test)]
mod tests;
mod type_state;

pub use entry_set::{EntrySet, HiddenEntries};
pub use state_machine::{MAX_TYPES, Sender};

/// Message size limits, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageLimits {
    /// Deltas larger than this are split.
    pub max_delta_bytes: usize,
    /// The peer's message size limit. Responses use at most 90% of it.
    pub max_message_bytes: usize,
}

impl Default for MessageLimits {
    /// Returns 1 MiB per delta and 10 MiB per message (kds §1.1).
    fn default() -> Self {
        Self {
            max_delta_bytes: 1 << 20,
            max_message_bytes: 10 << 20,
        }
    }
}

impl MessageLimits {
    /// Returns the maximum size of a response, in bytes.
    pub fn max_response_bytes(self) -> usize {
        self.max_message_bytes / 10 * 9
    }
}

/// How to send a snapshot that is too large for one message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum InitialSyncMode {
    /// Do not send it. The peer treats the first response as the full snapshot and would remove the
    /// rest (kds §1.6).
    #[default]
    SingleMessage,
    /// Split it into chunks that the peer reassembles ([`crate::CHUNK_NONCE_SUFFIX`]). Requires a
    /// Torii peer.
    Chunked,
    /// Send a partial snapshot followed by deltas. Safe for a foreign peer that has no resources
    /// yet, and so none to remove.
    Deltas,
}

/// The configuration of a sender, fixed when the stream opens.
#[derive(Clone, Debug, Default)]
pub struct SenderConfig {
    /// Whether the peer is Torii. If so, responses carry checkpoints and `torii.Progress` is
    /// served.
    pub torii: bool,
    /// Whether other types wait until the first Mesh response is acknowledged. Used for foreign
    /// zones. Ignored for a Torii peer, which applies everything up to a checkpoint atomically.
    pub mesh_first: bool,
    /// The checkpoint that the peer already has. The sender never responds from an older state
    /// (kds §10.2 P1).
    pub min_checkpoint: Option<Checkpoint>,
    /// Message size limits.
    pub limits: MessageLimits,
    /// How to send a snapshot that is too large for one message.
    pub initial_sync: InitialSyncMode,
    /// Set if the peer compares digests. It can then resume, if it also accepts chunks.
    pub digests: Option<DigestConfig>,
}

/// How a sender computes and sends digests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DigestConfig {
    /// The peer's seed.
    pub seed: DigestSeed,
    /// Average time between [`SenderEvent::Verify`] events, which the driver creates.
    pub interval: Duration,
}

/// The entries of all types at a checkpoint. A missing type has no entries.
#[derive(Clone, Debug)]
pub struct FullSnapshot {
    /// The checkpoint at which the snapshot was taken.
    pub checkpoint: Checkpoint,
    /// Entries by type.
    pub types: BTreeMap<KindName, EntrySet>,
    /// The types whose entries are known to be complete, or `None` for all types. An empty snapshot
    /// of any other type is not sent, because the peer would remove resources that it received from
    /// elsewhere.
    pub complete: Option<Arc<BTreeSet<KindName>>>,
}

/// The changes for this peer from one committed batch, including resources that entered or left its
/// scope.
#[derive(Clone, Debug)]
pub struct PeerChanges {
    /// The batch's checkpoint.
    pub checkpoint: Checkpoint,
    /// Changes by type. Can be empty.
    pub types: BTreeMap<KindName, Changes>,
    /// The result of the changes, for the types where other streams share it. The sender adopts
    /// these sets. It applies the changes of other types to its own set, which then becomes a copy.
    pub shared: BTreeMap<KindName, EntrySet>,
}

/// An input to the sender.
#[derive(Clone, Debug)]
pub enum SenderEvent {
    /// The full state. The first one starts the sync. A later one, sent after the watch stream
    /// lagged, replaces the state.
    Loaded(FullSnapshot),
    /// A batch from the store's watch stream.
    Changed(PeerChanges),
    /// The peer subscribed to a type, with a request that has no nonce.
    Subscribe {
        /// The resource type.
        type_name: KindName,
    },
    /// Like `Subscribe`, from a peer that already has resources of the type.
    Resume {
        /// The resource type.
        type_name: KindName,
        /// What the peer has.
        offer: Offer,
    },
    /// Send the digest of each type, as soon as the peer is up to date with it.
    Verify,
    /// The peer stored a response.
    Ack {
        /// The resource type.
        type_name: KindName,
        /// Nonce of the response.
        nonce: String,
    },
    /// The peer rejected all or part of a response.
    Nack {
        /// The resource type.
        type_name: KindName,
        /// Nonce of the response.
        nonce: String,
        /// The peer's error detail.
        message: String,
    },
    /// The peer requested keys again by subscribing and unsubscribing them in one request
    /// (kds §1.6). Also acts as an ACK.
    Resend {
        /// The resource type.
        type_name: KindName,
        /// Nonce of the latest response.
        nonce: String,
        /// The keys to send again.
        keys: Vec<WireKey>,
    },
    /// The backoff has elapsed, so resend the rejected resources of this type (kds §10.2 P8).
    Retry {
        /// The resource type.
        type_name: KindName,
    },
    /// The wait for Mesh timed out, so send the other types anyway
    /// ([`Sender::is_waiting_for_mesh`], kds §10.2 P6).
    MeshWaitTimeout,
}

/// A response before conversion to Kuma's message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SenderResponse {
    /// The resource type.
    pub type_name: KindName,
    /// A nonce that is unique on the stream.
    pub nonce: String,
    /// New and changed entries, or all entries if `full` is set.
    pub entries: Vec<Arc<SyncEntry>>,
    /// Removed keys.
    pub removed: Vec<WireKey>,
    /// Set for Torii peers: the checkpoint of the state that the response was built from. For
    /// `torii.Progress`, the checkpoint up to which all changes have been sent.
    pub checkpoint: Option<Checkpoint>,
    /// Whether `entries` is a full snapshot or a chunk of one, rather than a delta.
    pub full: bool,
    /// Only for a peer that compares digests.
    pub comparison: Option<Comparison>,
}

/// An action for the caller to perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SenderAction {
    /// Send this response to the peer.
    Send(SenderResponse),
    /// The peer stored a response. For `torii.Progress`, it has durably stored everything up to the
    /// checkpoint.
    Acknowledged {
        /// The resource type.
        type_name: KindName,
        /// The response's checkpoint.
        checkpoint: Checkpoint,
        /// Whether the peer has accepted everything sent for this type, so that no rejected
        /// resources await a retry.
        all_accepted: bool,
    },
    /// Record that the peer rejected a response.
    Rejected(RejectedResponse),
    /// Report that a response exceeds the size limit. The type is not sent until it shrinks. Other
    /// types are unaffected.
    TooLarge(ResponseTooLarge),
    /// The initial sync is over ([`Sender::is_synced`]). The driver reports this once.
    Synced,
    /// A foreign peer has replied to all changes up to this checkpoint ([`Sender::answered_checkpoint`]),
    /// of the types that it has subscribed to. The driver reports each result once.
    Answered(Checkpoint, Vec<KindName>),
}

/// A NACKed response, for status and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedResponse {
    /// The resource type.
    pub type_name: KindName,
    /// The peer's error detail.
    pub message: String,
    /// The keys in the response. At least one of them caused the NACK.
    pub keys: Vec<WireKey>,
}

/// A response that exceeds 90% of the peer's message limit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "failed to send {type_name}: {resources} resources need {bytes} bytes in one message, more than 90% of the peer's limit of {limit}; remove or shrink some resources, or raise the peer's limit (KUMA_MULTIZONE_ZONE_KDS_MAX_MSG_SIZE on a Kuma zone)"
)]
pub struct ResponseTooLarge {
    /// The resource type.
    pub type_name: KindName,
    /// Number of resources in the response.
    pub resources: usize,
    /// Required message size in bytes.
    pub bytes: usize,
    /// The peer's message limit in bytes.
    pub limit: usize,
}

/// A fatal sender error. Close the stream with `UNAVAILABLE` and this message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SenderError {
    /// The state is older than what the peer has or what this stream already used.
    #[error(
        "this node is at {current}, but the peer already has {required}; retry later or connect to another node"
    )]
    Stale {
        /// The checkpoint of the state.
        current: Checkpoint,
        /// The minimum acceptable checkpoint.
        required: Checkpoint,
    },
    /// The state's cluster ID changed.
    #[error("cluster ID changed from {from} to {to}")]
    OtherCluster {
        /// The previous cluster ID.
        from: String,
        /// The new cluster ID.
        to: String,
    },
    /// A change arrived before the initial snapshot.
    #[error("received a change at {0} before the initial snapshot")]
    NotLoaded(Checkpoint),
    /// The peer subscribed to too many types. Contains the limit.
    #[error("peer subscribed to more than {0} types")]
    TooManyTypes(usize),
}
