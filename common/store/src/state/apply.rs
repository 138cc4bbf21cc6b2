//! Applies a log command to the state in place, and returns the resulting batch and response.
//!
//! Every node must compute the same result from the same log, so this module uses no clock,
//! randomness or unordered map, and has no node-dependent failures.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};
use torii_core::{Resource, ResourceKey, Revision, Stamp};

use crate::error::Error;
use crate::state::audit::{AuditEntry, AuditRecord};
use crate::state::command::{
    AdminOperation, Change, Committed, KeyPrecondition, LogCommand, Op, Outcome, Proposal, Task,
    UnchangedKinds,
};
use crate::state::digest::Digest;
use crate::state::{State, View};
use crate::watch::{Batch, ResourceChange};

mod restore;

/// Result of a successfully applied command.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct AppliedCommand {
    pub(crate) effect: Effect,
    pub(crate) committed: Committed,
}

/// Effect of a command, as seen by watchers.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Effect {
    /// No resource changed.
    None,
    /// A new revision.
    Batch(Box<Batch>),
    /// The whole state was replaced, as a new revision.
    Replaced,
    /// History before this revision was discarded. The batch has the audit record.
    Compact(Revision, Box<Batch>),
}

/// Applies a command atomically.
///
/// # Errors
/// Returns [`Error::Conflict`] if a precondition fails and [`Error::Rejected`] if the command is
/// invalid. The state is then unchanged.
pub(crate) fn apply(state: &mut State, command: &LogCommand) -> Result<AppliedCommand, Error> {
    match &command.task {
        Task::Propose(proposal) => propose(state, command, proposal, None),
        Task::ProposeIfUnchanged(proposal, unchanged) => {
            propose(state, command, proposal, Some(unchanged))
        }
        Task::Restore(step) => restore::apply(state, command, step),
        // Probably a typo, and it would discard all history.
        Task::AuditedCompact(before, _) if *before > state.revision => {
            Err(Error::Rejected(format!(
                "revision {before} does not exist yet: specify a revision up to the latest, {}",
                state.revision
            )))
        }
        Task::Reserved => Err(Error::Rejected(
            "the command has a reserved type".to_owned(),
        )),
        Task::Audit(operation) => {
            let batch = record_admin_operation(state, command, operation);
            Ok(applied_command(state, Effect::Batch(batch)))
        }
        Task::AuditedCompact(before, operation) => {
            let batch = record_admin_operation(state, command, operation);
            Ok(applied_command(state, Effect::Compact(*before, batch)))
        }
        Task::RaiseClusterVersion { version, by } => {
            let mut effect = Effect::None;
            if *version > state.cluster_version {
                state.cluster_version = *version;
                if let Some(by) = by {
                    let name = version.to_string();
                    let raised = AdminOperation::new(by, "ClusterVersion", &name, Outcome::Updated);
                    effect = Effect::Batch(record_admin_operation(state, command, &raised));
                }
            }
            Ok(applied_command(state, effect))
        }
        Task::DiscardRestore(restore) => {
            state.staged.take_if(|staged| staged.restore == *restore);
            Ok(applied_command(state, Effect::None))
        }
    }
}

impl View {
    /// Returns the view and the batch that committing `proposal` at `time` would produce, or `None`
    /// if it changes no resource. The store does not change.
    ///
    /// # Errors
    /// Fails as the commit would, for example if a precondition does not hold.
    pub fn preview(
        &self,
        proposal: Proposal,
        time: Timestamp,
    ) -> Result<Option<(Self, Batch)>, Error> {
        let command = LogCommand {
            time,
            node: 0,
            task: Task::Propose(proposal),
            idempotency_key: None,
        };
        let mut state = self.state().clone();
        Ok(match apply(&mut state, &command)?.effect {
            Effect::Batch(batch) => Some((Self::new(state), *batch)),
            _ => None,
        })
    }
}

fn applied_command(state: &State, effect: Effect) -> AppliedCommand {
    let committed = Committed {
        revision: state.revision,
        outcomes: Vec::new(),
    };
    AppliedCommand { effect, committed }
}

/// Creates a revision that changes only the audit log. It needs its own number because the
/// consistency check requires nodes at the same revision to have identical state.
fn record_admin_operation(
    state: &mut State,
    command: &LogCommand,
    operation: &AdminOperation,
) -> Box<Batch> {
    let entry = AuditEntry {
        key: operation.target.clone(),
        outcome: operation.outcome,
        content: None,
    };
    let contents = RevisionContents {
        entries: vec![entry],
        ..RevisionContents::default()
    };
    publish(state, command, &operation.by, contents)
}

/// Contents of a new revision.
#[derive(Default)]
struct RevisionContents {
    entries: Vec<AuditEntry>,
    changes: Vec<ResourceChange>,
    metadata: BTreeMap<String, Option<Bytes>>,
}

/// Assigns the next revision to `contents` and appends its audit record.
fn publish(
    state: &mut State,
    command: &LogCommand,
    by: &str,
    contents: RevisionContents,
) -> Box<Batch> {
    state.revision = state.revision.next();
    state.audit_log.append(AuditRecord {
        revision: state.revision,
        time: command.time,
        by: by.to_owned(),
        node: command.node,
        changes: contents.entries,
        note: String::new(),
        chain: Digest::default(),
    });
    Box::new(Batch {
        revision: state.revision,
        epoch: state.epoch,
        time: command.time,
        changes: contents.changes,
        metadata: contents.metadata,
        digest: state.digest(),
    })
}

fn propose(
    state: &mut State,
    command: &LogCommand,
    proposal: &Proposal,
    unchanged: Option<&UnchangedKinds>,
) -> Result<AppliedCommand, Error> {
    if let Some(idempotency_key) = &command.idempotency_key
        && let Some(committed) = state.idempotency_cache.find(idempotency_key)?
    {
        return Ok(AppliedCommand {
            effect: Effect::None,
            committed,
        });
    }
    let existing = check_preconditions(state, proposal)?;
    if let Some(unchanged) = unchanged {
        check_unchanged(state, unchanged)?;
    }
    // Nothing below can fail.
    let stamp = Stamp {
        revision: state.revision.next(),
        time: command.time,
    };
    let mut changes = Vec::new();
    let mut outcomes = Vec::with_capacity(proposal.changes.len());
    let mut entries = Vec::new();
    for ((position, change), before) in (0..).zip(&proposal.changes).zip(existing) {
        let (outcome, after) = evaluate_change(before.as_ref(), change, stamp, position);
        outcomes.push(outcome);
        if outcome == Outcome::Unchanged {
            continue;
        }
        let content = match &after {
            Some(after) => Some(state.resources.put(Arc::clone(after))),
            None => {
                state.resources.remove(&change.key);
                None
            }
        };
        entries.push(AuditEntry {
            key: change.key.clone(),
            outcome,
            content,
        });
        changes.push(ResourceChange {
            key: change.key.clone(),
            before,
            after,
        });
    }
    let metadata = update_metadata(state, &proposal.metadata);
    let effect = if changes.is_empty() {
        Effect::None
    } else {
        let contents = RevisionContents {
            entries,
            changes,
            metadata,
        };
        Effect::Batch(publish(state, command, &proposal.by, contents))
    };
    let committed = Committed {
        revision: state.revision,
        outcomes,
    };
    if let Some(idempotency_key) = &command.idempotency_key {
        state.idempotency_cache.insert(idempotency_key, &committed);
    }
    Ok(AppliedCommand { effect, committed })
}

/// Reads the audit log, which has one record for each revision and is the same on all nodes.
fn check_unchanged(state: &State, unchanged: &UnchangedKinds) -> Result<(), Error> {
    let mut checked = state.revision;
    for record in state.audit_log.records().rev() {
        // A restore has no changes, and may have replaced anything.
        if record.revision <= unchanged.since || record.changes.is_empty() {
            break;
        }
        let mut keys = record.changes.iter().map(|change| &change.key);
        if let Some(key) = keys.find(|key| unchanged.kinds.contains(key.kind.as_str())) {
            return Err(Error::Conflict {
                key: key.clone(),
                found: record.revision,
            });
        }
        checked = Revision(record.revision.0 - 1);
    }
    if checked == unchanged.since {
        return Ok(());
    }
    let kind = unchanged.kinds.first().map_or("", String::as_str);
    Err(Error::Conflict {
        key: ResourceKey::new(kind, "", ""),
        found: checked,
    })
}

/// Checks all preconditions against the state before the command. Returns the current resource, if
/// any, for each change.
fn check_preconditions(
    state: &State,
    proposal: &Proposal,
) -> Result<Vec<Option<Arc<Resource>>>, Error> {
    let mut keys = BTreeSet::new();
    for change in &proposal.changes {
        if !keys.insert(&change.key) {
            return Err(Error::Rejected(format!(
                "{} appears twice in one write",
                change.key
            )));
        }
    }
    let mut existing = Vec::with_capacity(proposal.changes.len());
    for change in &proposal.changes {
        let before = state.resources.get(&change.key);
        let found = before.map(|resource| resource.modified.revision);
        let satisfied = match change.expect {
            KeyPrecondition::Any => true,
            KeyPrecondition::Absent => found.is_none(),
            KeyPrecondition::Modified(revision) => found == Some(revision),
        };
        if !satisfied {
            return Err(Error::Conflict {
                key: change.key.clone(),
                found: found.unwrap_or(Revision::ZERO),
            });
        }
        existing.push(before.cloned());
    }
    Ok(existing)
}

/// Returns the outcome of one change and the resulting resource.
///
/// Creation times within a proposal increase by one nanosecond per position. Among equally specific
/// policies in one file, the last one therefore wins, as if each had been written separately.
fn evaluate_change(
    before: Option<&Arc<Resource>>,
    change: &Change,
    stamp: Stamp,
    position: i64,
) -> (Outcome, Option<Arc<Resource>>) {
    let Op::Put {
        labels,
        spec,
        created,
    } = &change.op
    else {
        return match before {
            Some(_) => (Outcome::Deleted, None),
            None => (Outcome::Unchanged, None),
        };
    };
    let build = |key: &ResourceKey, created: Stamp| {
        Arc::new(Resource {
            key: key.clone(),
            labels: labels.clone(),
            spec: spec.clone(),
            created,
            modified: stamp,
        })
    };
    match before {
        None => (
            Outcome::Created,
            Some(build(
                &change.key,
                created.unwrap_or_else(|| advance_stamp(stamp, position)),
            )),
        ),
        Some(old) => {
            let created = created.unwrap_or(old.created);
            if old.labels == *labels && old.spec == *spec && old.created == created {
                (Outcome::Unchanged, None)
            } else {
                (Outcome::Updated, Some(build(&change.key, created)))
            }
        }
    }
}

/// Returns `stamp` advanced by `nanoseconds`.
fn advance_stamp(stamp: Stamp, nanoseconds: i64) -> Stamp {
    let time = stamp
        .time
        .checked_add(SignedDuration::from_nanos(nanoseconds));
    Stamp {
        time: time.unwrap_or(stamp.time),
        ..stamp
    }
}

/// Applies metadata updates and returns those that changed a value.
pub(super) fn update_metadata(
    state: &mut State,
    metadata: &BTreeMap<String, Option<Bytes>>,
) -> BTreeMap<String, Option<Bytes>> {
    let mut changed = BTreeMap::new();
    for (name, value) in metadata {
        if state.metadata.get(name) == value.as_ref() {
            continue;
        }
        match value {
            Some(value) => state.metadata.insert(name.clone(), value.clone()),
            None => state.metadata.remove(name),
        };
        changed.insert(name.clone(), value.clone());
    }
    changed
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod unchanged_tests;
