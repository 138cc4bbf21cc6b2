//! PURE: (state, command) → (state, batch, answer), in place. Every node computes the same from the same log: no clock, no
//! randomness, no unordered map, and no failure that depends on the node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use jiff::SignedDuration;
use torii_resource::{Resource, ResourceKey, Revision, Stamp};

use crate::error::Error;
use crate::state::State;
use crate::state::audit::{AuditEntry, AuditRecord};
use crate::state::command::{
    AdminOperation, Change, Committed, KeyPrecondition, LogCommand, Op, Outcome, Proposal, Task,
};
use crate::state::digest::Digest;
use crate::watch::{Batch, ResourceChange};

mod restore;

/// Result of a command that was not refused.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct AppliedCommand {
    pub(crate) effect: Effect,
    pub(crate) committed: Committed,
}

/// Effect of a command, as watchers of the change feed see it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Effect {
    /// Nothing: no resource changed.
    None,
    /// A new revision.
    Batch(Box<Batch>),
    /// Everything may be different, as a new revision.
    Replaced,
    /// Revisions before this one are not kept any more. With a new revision, unless an earlier build asked for it.
    Compact(Revision, Option<Box<Batch>>),
}

/// Applies a command whole or not at all.
///
/// # Errors
/// [`Error::Conflict`] when a condition does not hold, [`Error::Refused`] when the command contradicts itself. The
/// state stays as it was.
pub(crate) fn apply(state: &mut State, command: &LogCommand) -> Result<AppliedCommand, Error> {
    match &command.task {
        Task::Propose(proposal) => propose(state, command, proposal),
        Task::Restore(step) => restore::apply(state, command, step),
        // Most likely a slip of the finger, which would cost all of the past.
        Task::Forget(before, _) if *before > state.revision => Err(Error::Refused(format!(
            "there is no revision {before} yet, the newest is {}: name one that is there",
            state.revision
        ))),
        Task::Compact(before) => Ok(done(state, Effect::Compact(*before, None))),
        Task::Note(deed) => {
            let batch = note(state, command, deed);
            Ok(done(state, Effect::Batch(batch)))
        }
        Task::Forget(before, deed) => {
            let batch = note(state, command, deed);
            Ok(done(state, Effect::Compact(*before, Some(batch))))
        }
    }
}

fn done(state: &State, effect: Effect) -> AppliedCommand {
    let committed = Committed {
        revision: state.revision,
        outcomes: Vec::new(),
    };
    AppliedCommand { effect, committed }
}

/// A revision that changes nothing but the audit. It needs a number of its own: nodes that are at the same revision are
/// compared, and must hold the same.
fn note(state: &mut State, command: &LogCommand, deed: &AdminOperation) -> Box<Batch> {
    let entry = AuditEntry {
        key: deed.what.clone(),
        outcome: deed.outcome,
        content: None,
    };
    let news = News {
        entries: vec![entry],
        ..News::default()
    };
    publish(state, command, &deed.by, news)
}

/// Contents of a new revision.
#[derive(Default)]
struct News {
    entries: Vec<AuditEntry>,
    changes: Vec<ResourceChange>,
    marks: BTreeMap<String, Option<Bytes>>,
}

/// Gives what was changed a revision and a record.
fn publish(state: &mut State, command: &LogCommand, by: &str, news: News) -> Box<Batch> {
    state.revision = state.revision.next();
    state.trail.append(AuditRecord {
        revision: state.revision,
        time: command.time,
        by: by.to_owned(),
        node: command.node,
        changes: news.entries,
        note: String::new(),
        chain: Digest::default(),
    });
    Box::new(Batch {
        revision: state.revision,
        epoch: state.epoch,
        time: command.time,
        changes: news.changes,
        marks: news.marks,
        digest: state.digest(),
    })
}

fn propose(
    state: &mut State,
    command: &LogCommand,
    proposal: &Proposal,
) -> Result<AppliedCommand, Error> {
    if let Some(once) = &command.once
        && let Some(committed) = state.answered.find(once)?
    {
        return Ok(AppliedCommand {
            effect: Effect::None,
            committed,
        });
    }
    let found = check(state, proposal)?;
    // From here on nothing is refused.
    let stamp = Stamp {
        revision: state.revision.next(),
        time: command.time,
    };
    let mut changes = Vec::new();
    let mut outcomes = Vec::with_capacity(proposal.changes.len());
    let mut entries = Vec::new();
    for ((position, change), before) in (0..).zip(&proposal.changes).zip(found) {
        let (outcome, after) = effect(before.as_ref(), change, stamp, position);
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
    let marks = set_marks(state, &proposal.marks);
    let effect = if changes.is_empty() {
        Effect::None
    } else {
        let news = News {
            entries,
            changes,
            marks,
        };
        Effect::Batch(publish(state, command, &proposal.by, news))
    };
    let committed = Committed {
        revision: state.revision,
        outcomes,
    };
    if let Some(once) = &command.once {
        state.answered.remember(once, &committed);
    }
    Ok(AppliedCommand { effect, committed })
}

/// All conditions are on the state before the command. Returns what is there of each change's resource.
fn check(state: &State, proposal: &Proposal) -> Result<Vec<Option<Arc<Resource>>>, Error> {
    let mut keys = BTreeSet::new();
    for change in &proposal.changes {
        if !keys.insert(&change.key) {
            return Err(Error::Refused(format!(
                "{} is changed twice in one write",
                change.key
            )));
        }
    }
    let mut all = Vec::with_capacity(proposal.changes.len());
    for change in &proposal.changes {
        let before = state.resources.get(&change.key);
        let found = before.map(|resource| resource.modified.revision);
        let holds = match change.expect {
            KeyPrecondition::Any => true,
            KeyPrecondition::Absent => found.is_none(),
            KeyPrecondition::Modified(revision) => found == Some(revision),
        };
        if !holds {
            return Err(Error::Conflict {
                key: change.key.clone(),
                found: found.unwrap_or(Revision::ZERO),
            });
        }
        all.push(before.cloned());
    }
    Ok(all)
}

/// Applies a change to one resource: returns its outcome, and the resource afterwards. A resource that is created after others
/// of its proposal is newer by a nanosecond each: of equal policies in one file the last counts, as if each was written alone.
fn effect(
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
    let make = |key: &ResourceKey, created: Stamp| {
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
            Some(make(
                &change.key,
                created.unwrap_or_else(|| later(stamp, position)),
            )),
        ),
        Some(old) => {
            let created = created.unwrap_or(old.created);
            if old.labels == *labels && old.spec == *spec && old.created == created {
                (Outcome::Unchanged, None)
            } else {
                (Outcome::Updated, Some(make(&change.key, created)))
            }
        }
    }
}

/// The stamp so many nanoseconds later.
fn later(stamp: Stamp, nanoseconds: i64) -> Stamp {
    let time = stamp
        .time
        .checked_add(SignedDuration::from_nanos(nanoseconds));
    Stamp {
        time: time.unwrap_or(stamp.time),
        ..stamp
    }
}

/// Sets marks and returns those that changed.
fn set_marks(
    state: &mut State,
    marks: &BTreeMap<String, Option<Bytes>>,
) -> BTreeMap<String, Option<Bytes>> {
    let mut changed = BTreeMap::new();
    for (name, value) in marks {
        if state.marks.get(name) == value.as_ref() {
            continue;
        }
        match value {
            Some(value) => state.marks.insert(name.clone(), value.clone()),
            None => state.marks.remove(name),
        };
        changed.insert(name.clone(), value.clone());
    }
    changed
}

#[cfg(test)]
mod tests;
