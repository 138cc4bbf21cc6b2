//! Write proposals, their results, and the commands stored in the Raft log.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
pub use torii_core::Outcome;
use torii_core::{CompactMap, Resource, ResourceKey, Revision, Stamp};

use crate::error::Error;
use crate::state::digest::Digest;
use crate::version::ClusterVersion;

/// Precondition on the current state of a key. If it fails, the whole proposal is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyPrecondition {
    /// No condition.
    Any,
    /// The key must not exist.
    Absent,
    /// The key must exist and must have been last modified at this revision.
    Modified(Revision),
}

/// Operation on a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Creates or replaces the labels and spec. A no-op if the content is identical.
    Put {
        /// All labels.
        labels: CompactMap,
        /// Encoded spec.
        spec: Bytes,
        /// Creation stamp from the origin of a synced resource. If `None`, the store assigns one.
        created: Option<Stamp>,
    },
    /// Deletes the key. A no-op if it does not exist.
    Delete,
}

/// Change to one key within a proposal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// Key to change. May appear only once in a proposal.
    pub key: ResourceKey,
    /// Precondition for the change.
    pub expect: KeyPrecondition,
    /// Operation to apply.
    pub op: Op,
}

/// A batch of changes that is committed atomically as one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// Resource changes.
    pub changes: Vec<Change>,
    /// Small named values that are updated atomically with the resources, such as a zone's KDS
    /// checkpoint. `None` deletes the key. A proposal with only metadata does not create a
    /// revision.
    pub metadata: BTreeMap<String, Option<Bytes>>,
    /// Actor recorded in the audit log. Empty for the control plane itself.
    pub by: String,
    /// A precondition on whole kinds. A store below [`ClusterVersion::V5`] does not check it.
    #[serde(skip)]
    pub unchanged: Option<UnchangedKinds>,
}

/// Requires that no resource of some kinds was created, changed or deleted after a revision. Otherwise the
/// proposal fails with [`Error::Conflict`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnchangedKinds {
    /// The names of the kinds.
    pub kinds: BTreeSet<String>,
    /// The revision of the view that the proposal was planned on.
    pub since: Revision,
}

/// Result of a committed proposal, which is durable on a quorum and applied on the responding node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Committed {
    /// Revision of the batch, or the current revision if nothing changed.
    pub revision: Revision,
    /// One outcome per change, in proposal order.
    pub outcomes: Vec<Outcome>,
}

/// Maximum size of an encoded command, in bytes.
pub const MAX_COMMAND_BYTES: usize = 8 << 20;

/// A command in the Raft log: a task plus all nondeterministic inputs that its effect depends on.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LogCommand {
    /// Wall-clock time on the proposing node.
    pub(crate) time: Timestamp,
    /// ID of the proposing node.
    pub(crate) node: u64,
    /// Operation that every node applies.
    pub(crate) task: Task,
    /// If this key has already been used, the command is not applied again.
    pub(crate) idempotency_key: Option<IdempotencyKey>,
}

/// Operation carried by a [`LogCommand`]. Variants are encoded by position, so add new ones last.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Task {
    /// Changes resources and metadata.
    Propose(Proposal),
    /// One step of a restore, which is split into steps that fit in log entries.
    Restore(RestoreStep),
    /// Never written. It keeps the positions of the later variants.
    Reserved,
    /// Records an admin operation in the audit log.
    Audit(AdminOperation),
    /// Discards history before a revision and records this in the audit log.
    AuditedCompact(Revision, AdminOperation),
    /// Raises the cluster version.
    RaiseClusterVersion {
        version: ClusterVersion,
        /// Actor recorded in the audit log. If `None`, no revision is created.
        by: Option<String>,
    },
    /// Discards the staged parts of the restore with this ID.
    DiscardRestore(u64),
    /// Like [`Self::Propose`], with the proposal's precondition on kinds.
    ProposeIfUnchanged(Proposal, UnchangedKinds),
}

impl Task {
    /// Returns the task that commits a proposal in a cluster of this version.
    pub(crate) fn propose(mut proposal: Proposal, version: ClusterVersion) -> Self {
        match proposal.unchanged.take() {
            Some(unchanged) if version >= ClusterVersion::V5 => {
                Self::ProposeIfUnchanged(proposal, unchanged)
            }
            _ => Self::Propose(proposal),
        }
    }

    /// Returns the cluster version from which this task may be written to the log.
    pub(crate) fn required_version(&self) -> ClusterVersion {
        match self {
            Self::Propose(_)
            | Self::Restore(RestoreStep::Stage { .. } | RestoreStep::Install { .. })
            | Self::Reserved
            | Self::Audit(_)
            | Self::AuditedCompact(..)
            // Its proposer checks the members instead.
            | Self::RaiseClusterVersion { .. } => ClusterVersion::V1,
            Self::DiscardRestore(_) => ClusterVersion::V2,
            Self::ProposeIfUnchanged(..) => ClusterVersion::V5,
        }
    }
}

/// Audited operation on the store itself rather than on a resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdminOperation {
    /// Actor that performed the operation.
    pub by: String,
    /// Target of the operation, such as `StoreKey 00ff…`. Has the form of a resource key, but its
    /// kind is not a resource kind.
    pub target: ResourceKey,
    /// What happened to the target.
    pub outcome: Outcome,
}

impl AdminOperation {
    /// Creates an operation on a cluster-scoped target.
    pub fn new(by: impl Into<String>, kind: &str, name: &str, outcome: Outcome) -> Self {
        Self {
            by: by.into(),
            target: ResourceKey::new(kind, "", name),
            outcome,
        }
    }
}

/// A step of a restore.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum RestoreStep {
    /// Stages one part of the backup, invisible to readers. Part 0 starts a new restore.
    Stage {
        /// ID shared by all steps of one restore.
        restore: u64,
        /// Zero-based part number.
        part: u32,
        /// Resources, with their original stamps.
        resources: Vec<Resource>,
    },
    /// Replaces the state with the staged parts, as one revision.
    Install {
        /// ID of the restore.
        restore: u64,
        /// Number of parts.
        parts: u32,
        /// New epoch. Must be greater than the current epoch.
        epoch: u64,
        /// Revision of the backup. The new revision is greater than this.
        after: Revision,
        /// Keys whose current state (including absence) overrides the backup, because they are
        /// specific to the current nodes.
        keep: Vec<ResourceKey>,
        /// Actor recorded in the audit log.
        by: String,
        /// Remark recorded in the audit log.
        note: String,
    },
}

/// Maximum key length in bytes.
pub(crate) const MAX_KEY_BYTES: usize = 128;

/// Makes a write safe to retry. Consists of a client-chosen key and a hash of the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdempotencyKey {
    pub(crate) key: String,
    pub(crate) request: Digest,
}

impl IdempotencyKey {
    /// Creates an idempotency key. `key` must be 1 to 128 bytes long and unique to this request.
    /// `request` lists all parts that identify the request.
    ///
    /// # Errors
    /// Returns [`Error::Rejected`] if the length of `key` is invalid.
    pub fn new(key: &str, request: &[&[u8]]) -> Result<Self, Error> {
        if key.is_empty() || key.len() > MAX_KEY_BYTES {
            return Err(Error::Rejected(format!(
                "invalid idempotency key: must be 1 to {MAX_KEY_BYTES} bytes long, got {}",
                key.len()
            )));
        }
        let parts: Vec<u8> = request
            .iter()
            .map(|part| Digest::from_parts(&[part]))
            .flat_map(|part| *part.as_bytes())
            .collect();
        Ok(Self {
            key: key.to_owned(),
            request: Digest::from_parts(&[&parts]),
        })
    }
}
