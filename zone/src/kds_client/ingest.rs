//! Intake of what the global sends, as proposals for the zone's own store. The plan is pure; the loop around it is not.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use bytes::Bytes;
use tokio::sync::watch;

use torii_api::resources::system_change;
use torii_kds::fencing::FenceState;
use torii_kds::kuma::own_kind;
use torii_kds::receiver::{InvalidResource, Transaction, TypeChange};
use torii_kds::scope::SyncOrigin;
use torii_kds::{Checkpoint, WireKey};
use torii_mesh::ProxyId;
use torii_resource::meta::label;
use torii_resource::{KindName, Resource, ResourceKey};
use torii_store::{Change, Error, Proposal, Store, View};

use super::KdsClient;
use crate::engine::IdleCheckpoint;
use crate::{engine::last_known_good, metrics, storage::replica};

/// Memory of the global, when nothing has come with it and the store has an older mark.
pub(crate) type PendingFenceState = watch::Sender<Option<FenceState>>;

/// Why a resource of the global has no place here.
pub(super) const TAKEN: &str = "a resource of this zone has the same name; it stays, and the global's is not taken over until it is deleted here";

/// Result of a transaction.
#[derive(Debug)]
struct IntakePlan {
    /// Proposals, in order; nothing for what is stored alike. The last one has the guard's memory.
    proposals: Vec<Proposal>,
    /// Resources that are not taken over.
    refused: Vec<InvalidResource>,
    /// Mark that the store keeps, when there is nothing to store but a later one.
    passed: Option<Checkpoint>,
}

fn plan(view: &View, transaction: &Transaction) -> IntakePlan {
    let mut changes: BTreeMap<ResourceKey, Change> = BTreeMap::new();
    let mut refused = transaction.refused.clone();
    let mut marks = remembered(&transaction.memory);
    if view.mark(replica::INHERITED).is_some() {
        marks.insert(replica::INHERITED.to_owned(), None);
    }
    for (kind, change) in &transaction.types {
        if own_kind(kind).is_some() {
            for own in returned(view, change) {
                if own.label(label::REGISTERED).is_some()
                    && let Some(proxy) = ProxyId::of(&own.key)
                {
                    marks.insert(
                        replica::registration(&proxy),
                        Some(Bytes::from_static(b"1")),
                    );
                }
                let mut own = own.clone();
                // The global's copy has it beside a hashed name; here it would be a label that nobody can take away.
                own.labels.remove(label::DISPLAY_NAME);
                changes.insert(own.key.clone(), system_change::create(own));
            }
            continue;
        }
        for key in &change.removals {
            let key = SyncOrigin::Global.stored_key(kind, key);
            if let Some(copy) = view.get(&key).filter(|stored| replica::is_copy(stored)) {
                changes.insert(key, system_change::remove(copy));
            }
        }
        // A key in both lists is an update (kds §1.6).
        for (key, resource) in &change.upserts {
            match upsert(view, resource) {
                Ok((stored, Some(change))) => {
                    changes.insert(stored, change);
                }
                Ok((stored, None)) => {
                    changes.remove(&stored);
                }
                Err(reason) => refused.push(refusal(kind, key, reason)),
            }
        }
    }
    let passed = (changes.is_empty() && marks.len() == 1)
        .then(|| passed(view, &transaction.memory))
        .flatten();
    let changes: Vec<Change> = changes.into_values().collect();
    marks.extend(last_known_good::marks(view, &changes));
    IntakePlan {
        proposals: match passed {
            Some(_) => Vec::new(),
            None => system_change::proposals(changes, marks),
        },
        refused,
        passed,
    }
}

/// Store's mark with the guard's memory.
fn remembered(memory: &FenceState) -> BTreeMap<String, Option<Bytes>> {
    let bytes = Bytes::from(memory.to_bytes());
    BTreeMap::from([(replica::MEMORY.to_owned(), Some(bytes))])
}

/// Mark of a state, if `memory` is further on the same way and nothing else. Then the state has everything up to there, whichever of the
/// two marks it says.
fn passed(view: &View, memory: &FenceState) -> Option<Checkpoint> {
    let stored = replica::memory(view).ok()?;
    let accepts = stored.accepted_once || memory.accepted_once;
    let (from, to) = (stored.mark?, memory.mark.as_ref()?);
    (!accepts && from.epoch == to.epoch && to.covers(&from)).then_some(from)
}

/// Resources of its own that the zone gets back after it lost its disk. Only what it had then: what it has by now is newer, and
/// what comes after the first set it sent itself.
fn returned<'a>(view: &'a View, change: &'a TypeChange) -> impl Iterator<Item = &'a Resource> {
    let first = change.upserts.values().filter(move |_| change.full);
    first.filter(move |own| view.get(&own.key).is_none() && !replica::is_copy(own))
}

/// Key under which a resource is stored, and the change that makes it so, if one is needed.
fn upsert(view: &View, resource: &Resource) -> Result<(ResourceKey, Option<Change>), &'static str> {
    let adopted = SyncOrigin::Global.adopt(resource.clone());
    let adopted = adopted.map_err(|error| error.reason)?;
    let key = adopted.key.clone();
    let stored = view.get(&key).map(|stored| &**stored);
    if stored.is_some_and(|stored| !replica::is_copy(stored)) {
        return Err(TAKEN);
    }
    Ok((key, system_change::copy(adopted, stored)))
}

fn refusal(kind: &KindName, key: &WireKey, reason: &str) -> InvalidResource {
    InvalidResource {
        type_name: kind.clone(),
        key: Some(key.clone()),
        reason: reason.to_owned(),
    }
}

/// Resources that had no place and have one now.
pub(super) fn free(
    view: &View,
    conflicts: &BTreeSet<InvalidResource>,
) -> BTreeSet<(KindName, WireKey)> {
    let taken = conflicts.iter().filter(|refused| refused.reason == TAKEN);
    taken
        .filter_map(|refused| Some((&refused.type_name, refused.key.as_ref()?)))
        .filter(|(kind, key)| {
            let stored = view.get(&SyncOrigin::Global.stored_key(kind, key));
            stored.is_none_or(|stored| replica::is_copy(stored))
        })
        .map(|(kind, key)| (kind.clone(), key.clone()))
        .collect()
}

/// Resources that are not taken over after a transaction: what it says anew about one replaces what was known of it.
fn conflicts(
    known: &BTreeSet<InvalidResource>,
    transaction: &Transaction,
    refused: Vec<InvalidResource>,
) -> BTreeSet<InvalidResource> {
    let again = |known: &InvalidResource| {
        let same =
            |new: &InvalidResource| (&new.type_name, &new.key) == (&known.type_name, &known.key);
        let change = transaction.types.get(&known.type_name);
        let told = change.is_some_and(|change| {
            let key = known.key.as_ref();
            let named = key.is_none_or(|key| {
                change.upserts.contains_key(key) || change.removals.contains(key)
            });
            change.full || named
        });
        told || refused.iter().any(same)
    };
    let kept: BTreeSet<_> = known
        .iter()
        .filter(|known| !again(known))
        .cloned()
        .collect();
    kept.into_iter().chain(refused).collect()
}

/// Stores a transaction and the guard's memory; then, and only then, it may be acknowledged. In one batch, unless it is
/// too large for one: then the memory, which says how far the copy goes, is in the last. A mark that brings nothing waits for what comes
/// next, or for [`settle`]: most changes of a global are for others (decision 060).
///
/// # Errors
/// A text that ends the stream: it is not stored, or not all of it, or it is unknown whether it is.
pub(super) async fn store(upstream: KdsClient, transaction: Transaction) -> Result<(), String> {
    let started = Instant::now();
    let stored = upstream.store.update("the global", |view| {
        let plan = plan(view, &transaction);
        (plan.proposals, (plan.refused, plan.passed))
    });
    let (revision, (refused, passed)) = stored.await.map_err(|error| error.to_string())?;
    let memory = passed.is_some().then(|| transaction.memory.clone());
    if memory.is_none() {
        metrics::stored(started.elapsed());
    }
    upstream.unstored.send_replace(memory);
    upstream.set(|standing| {
        standing.conflicts = conflicts(&standing.conflicts, &transaction, refused);
        standing.inherited = None;
    });
    if let Some(mark) = transaction.mark {
        metrics::revision(mark.revision.0);
        upstream.engine.followed(IdleCheckpoint {
            stored: passed.unwrap_or_else(|| mark.clone()),
            mark,
            local: revision,
        });
    }
    Ok(())
}

/// Stores how far the global was followed, if that has waited for something to be stored with.
///
/// # Errors
/// When the store does not take it.
pub(super) async fn settle(store: &Store, unstored: &PendingFenceState) -> Result<(), Error> {
    let Some(memory) = unstored.send_replace(None) else {
        return Ok(());
    };
    let stored = store.update("the global", |view| {
        // An operator may have accepted another global meanwhile.
        let marks = passed(view, &memory).map(|_| remembered(&memory));
        (
            system_change::proposals(Vec::new(), marks.unwrap_or_default()),
            (),
        )
    });
    stored.await.map(|_| ())
}

/// Lets the next global through, whatever it says: an operator's decision, kept durably until it has been used.
///
/// # Errors
/// When the store does not take it.
pub(crate) async fn accept_global(store: &Store) -> Result<(), Error> {
    // Damaged bytes are replaced: that is what the operator asks for.
    let memory = FenceState {
        accepted_once: true,
        ..replica::memory(&store.view()).unwrap_or_default()
    };
    let proposal = Proposal {
        marks: remembered(&memory),
        ..Proposal::default()
    };
    store.propose(proposal).await.map(|_| ())
}

#[cfg(test)]
mod tests;
