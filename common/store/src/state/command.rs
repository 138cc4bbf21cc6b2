//! Proposals of writers with their answers, and the commands that enter the log.

use std::collections::BTreeMap;

use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
pub use torii_resource::Outcome;
use torii_resource::{CompactMap, Resource, ResourceKey, Revision, Stamp};

use crate::state::idempotency::IdempotencyKey;

/// Condition on the present state of a key; when it does not hold, the whole proposal is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyPrecondition {
    /// No condition.
    Any,
    /// The key must not exist.
    Absent,
    /// The key must exist and its last change must be this revision.
    Modified(Revision),
}

/// Operation on a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Create or replace labels and spec. Equal content is no change.
    Put {
        /// All labels.
        labels: CompactMap,
        /// Encoded spec.
        spec: Bytes,
        /// Creation at the origin, for a synced resource; otherwise the store stamps it.
        created: Option<Stamp>,
    },
    /// Remove. Absent is no change.
    Delete,
}

/// Change of one key, as a part of a proposal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The key; at most once in a proposal.
    pub key: ResourceKey,
    /// Condition.
    pub expect: KeyPrecondition,
    /// Effect.
    pub op: Op,
}

/// A batch that is committed whole, as one revision, or not at all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// Changes of resources.
    pub changes: Vec<Change>,
    /// Small named values that must change together with the resources, e.g. how far a zone has followed its
    /// global. `None` removes. A proposal of marks alone does not make a revision.
    pub marks: BTreeMap<String, Option<Bytes>>,
    /// Author of the write, for the audit. Empty: the control plane itself.
    pub by: String,
}

/// Answer to a committed proposal: durable on a majority, applied on the node that answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Committed {
    /// Revision of the batch; the present revision when nothing changed.
    pub revision: Revision,
    /// Outcomes of the changes, one each, in order.
    pub outcomes: Vec<Outcome>,
}

/// Largest encoded command, in bytes.
pub const MAX_COMMAND: usize = 8 << 20;

/// Command in the log: a task with everything that its effect depends on and that nodes could see differently.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LogCommand {
    /// Clock of the node that proposes.
    pub(crate) time: Timestamp,
    /// The node that proposes.
    pub(crate) node: u64,
    /// Task that every node carries out when it applies the command.
    pub(crate) task: Task,
    /// Idempotency key: with one that was answered before, this is not done again.
    pub(crate) once: Option<IdempotencyKey>,
}

/// Task of a command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Task {
    /// Changes resources and marks.
    Propose(Proposal),
    /// Replaces everything by a backup, in steps that fit into the log.
    Restore(RestoreStep),
    /// Forgets how everything was before a revision: as earlier builds wrote it, which did not say who asked.
    Compact(Revision),
    /// Notes in the audit what an operator did to the store.
    Note(AdminOperation),
    /// Forgets how everything was before a revision, and notes that.
    Forget(Revision, AdminOperation),
}

/// Operation on the store itself and not on a resource, for the audit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdminOperation {
    /// Author of the operation.
    pub by: String,
    /// Object of the operation, e.g. `StoreKey 00ff…`: named like a resource, but of no kind.
    pub what: ResourceKey,
    /// Outcome, in the terms for resources.
    pub outcome: Outcome,
}

impl AdminOperation {
    /// Something that is one of a kind in the whole cluster.
    pub fn new(by: impl Into<String>, kind: &str, name: &str, outcome: Outcome) -> Self {
        Self {
            by: by.into(),
            what: ResourceKey::new(kind, "", name),
            outcome,
        }
    }
}

/// A step of a restore.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum RestoreStep {
    /// Lays a part of the backup aside, where nobody sees it. Part 0 begins anew.
    Stage {
        /// Number that all steps of one restore share.
        restore: u64,
        /// Number of the part, from 0.
        part: u32,
        /// The resources, with their stamps.
        resources: Vec<Resource>,
    },
    /// Makes what was laid aside the state, as one revision.
    Install {
        /// Number of the restore, as in its parts.
        restore: u64,
        /// Number of parts.
        parts: u32,
        /// The new epoch; must be greater than the present one.
        epoch: u64,
        /// A revision that the new one must be greater than: that of the backup.
        after: Revision,
        /// Resources that stay as they are now, or absent, whatever the backup says: they belong to these nodes.
        keep: Vec<ResourceKey>,
        /// Author of the restore, for the audit.
        by: String,
        /// For the audit.
        note: String,
    },
}
