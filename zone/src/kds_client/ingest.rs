//! Converts KDS transactions from the global control plane to proposals and commits them to the
//! zone's store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use tokio::sync::watch;

use torii_api::resources::protection::Protection;
use torii_api::resources::system_change;
use torii_index::ProxyId;
use torii_kds::digest::StoreCheck;
use torii_kds::fencing::FenceState;
use torii_kds::kuma::restored_kind;
use torii_kds::receiver::{InvalidResource, Transaction, TypeChange};
use torii_kds::scope::SyncOrigin;
use torii_kds::{Checkpoint, WireKey};
use torii_resource::kinds::{Dataplane, Mesh};
use torii_resource::meta::label;
use torii_resource::{Kind as _, KindName, Resource, ResourceKey};
use torii_store::{Change, Error, Proposal, Store, View};

use super::KdsClient;
use super::digests::{GlobalResources, report_mismatch};
use crate::engine::IdleCheckpoint;
use crate::proxies::expected;
use crate::{engine::last_known_good, metrics, storage::replica};

/// The latest fence state, if it came without resource changes and has not been persisted.
pub(crate) type PendingFenceState = watch::Sender<Option<FenceState>>;

/// Reason given for a resource from the global that conflicts with a zone resource.
pub(super) const NAME_CONFLICT: &str = "a resource with the same name exists in this zone and takes precedence; delete it to use the global one";

/// The writes needed for one transaction.
#[derive(Debug)]
struct IngestPlan {
    /// Proposals in commit order, omitting unchanged resources. The last one includes the fence
    /// state.
    proposals: Vec<Proposal>,
    /// Resources that are not imported.
    rejected: Vec<InvalidResource>,
    /// The stored checkpoint, if the transaction only advances it and is therefore not persisted.
    stored_checkpoint: Option<Checkpoint>,
}

fn plan_ingest(view: &View, transaction: &Transaction, protection: &Protection) -> IngestPlan {
    let mut changes: BTreeMap<ResourceKey, Change> = BTreeMap::new();
    let mut rejected = transaction.rejected.clone();
    let mut metadata = fence_metadata(&transaction.fence_state);
    let stored = replica::fence_state(view)
        .ok()
        .and_then(|state| state.checkpoint);
    if stored
        .as_ref()
        .zip(transaction.fence_state.checkpoint.as_ref())
        .is_some_and(|(stored, new)| new < stored)
    {
        let now = torii_runtime::clock::now().as_second().to_string();
        metadata.insert(replica::REWIND_KEY.to_owned(), Some(now.into()));
    }
    for (kind, change) in &transaction.types {
        if restored_kind(kind).is_some() {
            for resource in resources_to_recover(view, change) {
                if resource.label(label::REGISTERED).is_some()
                    && let Some(proxy) = ProxyId::from_key(&resource.key)
                {
                    metadata.insert(
                        replica::registration_key(&proxy),
                        Some(Bytes::from_static(b"1")),
                    );
                }
                let mut resource = resource.clone();
                // The global adds this label along with a hashed name. In the zone, it could never
                // be removed.
                if resource.display_name() == resource.key.name {
                    resource.labels.remove(label::DISPLAY_NAME);
                }
                changes.insert(resource.key.clone(), system_change::create(resource));
            }
            continue;
        }
        for key in &change.removals {
            let key = SyncOrigin::Global.stored_key(kind, key);
            if let Some(existing) = view
                .get(&key)
                .filter(|stored| replica::is_from_global(stored))
            {
                changes.insert(key, system_change::remove(existing));
            }
        }
        // A key in both lists is an update (kds §1.6).
        for (key, resource) in &change.upserts {
            match plan_upsert(view, resource) {
                Ok((stored, Some(change))) => {
                    changes.insert(stored, change);
                }
                Ok((stored, None)) => {
                    changes.remove(&stored);
                }
                Err(reason) => rejected.push(invalid_resource(kind, key, reason)),
            }
        }
    }
    for proxy in recovered_proxies(view, transaction) {
        metadata.insert(
            replica::expected_key(&proxy),
            Some(Bytes::from_static(b"1")),
        );
    }
    let stored_checkpoint = (changes.is_empty() && metadata.len() == 1)
        .then(|| deferrable_from(view, &transaction.fence_state))
        .flatten();
    let mut changes: Vec<Change> = changes.into_values().collect();
    // The global control plane does not know this zone's own routes. A large transaction is stored in parts.
    changes.splice(..0, protection.close(view, &changes));
    metadata.extend(last_known_good::metadata_updates(view, &changes));
    IngestPlan {
        proposals: match stored_checkpoint {
            Some(_) => Vec::new(),
            None => system_change::split_into_proposals(changes, metadata),
        },
        rejected,
        stored_checkpoint,
    }
}

/// Returns the metadata update that stores the fence state.
fn fence_metadata(fence: &FenceState) -> BTreeMap<String, Option<Bytes>> {
    let bytes = Bytes::from(fence.to_bytes());
    BTreeMap::from([(replica::FENCE_STATE_KEY.to_owned(), Some(bytes))])
}

/// Returns the stored checkpoint if `fence` only advances it within the same epoch. The store is
/// then complete up to either checkpoint.
fn deferrable_from(view: &View, fence: &FenceState) -> Option<Checkpoint> {
    let stored = replica::fence_state(view).ok()?;
    let approved = stored.accepted_once || fence.accepted_once;
    let from = stored.checkpoint?;
    let to = fence.checkpoint.as_ref()?;
    (!approved && from.epoch == to.epoch && to.covers(&from)).then_some(from)
}

/// Returns the zone's own resources to recover after disk loss. Only missing resources in the
/// initial sync count: existing ones are newer, and later updates originate from this zone.
fn resources_to_recover<'a>(
    view: &'a View,
    change: &'a TypeChange,
) -> impl Iterator<Item = &'a Resource> {
    let initial = change.upserts.values().filter(move |_| change.full);
    initial.filter(move |resource| {
        view.get(&resource.key).is_none() && !replica::is_from_global(resource)
    })
}

/// Returns the proxies to expect after disk loss, apart from the self-registered ones. The record
/// of which have connected is lost, so these are the ones whose resource needs a proxy.
fn recovered_proxies(view: &View, transaction: &Transaction) -> Vec<ProxyId> {
    let mut resources: Vec<&Resource> = Vec::new();
    let mut meshes: Vec<&Resource> = Vec::new();
    for (kind, change) in &transaction.types {
        if restored_kind(kind).is_some() {
            resources.extend(resources_to_recover(view, change));
        } else if change.full && kind.as_str() == Mesh::DESCRIPTOR.name {
            meshes.extend(change.upserts.values());
        }
    }
    // Dataplanes can be recovered before their Mesh arrives.
    let new_meshes: BTreeSet<&str> = meshes
        .iter()
        .filter(|mesh| view.get(&mesh.key).is_none())
        .map(|mesh| mesh.key.name.as_str())
        .collect();
    if !new_meshes.is_empty() {
        let stored = view
            .list(Dataplane::DESCRIPTOR.name)
            .map(|stored| &**stored);
        resources.extend(stored.filter(|stored| new_meshes.contains(stored.key.mesh.as_str())));
    }
    if resources.is_empty() {
        return Vec::new();
    }
    meshes.extend(view.list(Mesh::DESCRIPTOR.name).map(|mesh| &**mesh));
    meshes.retain(|mesh| {
        mesh.decode::<Mesh>()
            .is_ok_and(|spec| torii_resource::mesh_ca::enabled_backend(&spec).is_some())
    });
    let proxies = resources.into_iter().filter_map(|resource| {
        let proxy = ProxyId::from_key(&resource.key)?;
        let has_mtls = meshes.iter().any(|mesh| mesh.key.name == proxy.mesh);
        let is_needed = proxy.is_zone_proxy() || expected::needs_sidecar(resource, has_mtls);
        (is_needed && resource.label(label::REGISTERED).is_none()).then_some(proxy)
    });
    proxies.collect()
}

/// Returns a resource's key in the store, and the change needed to store it, if any.
pub(crate) fn plan_upsert(
    view: &View,
    resource: &Resource,
) -> Result<(ResourceKey, Option<Change>), &'static str> {
    let imported = SyncOrigin::Global
        .import(resource.clone())
        .map_err(|error| error.reason)?;
    let key = imported.key.clone();
    let stored = view.get(&key).map(|stored| &**stored);
    if stored.is_some_and(|stored| !replica::is_from_global(stored)) {
        return Err(NAME_CONFLICT);
    }
    Ok((key, system_change::copy(imported, stored)))
}

fn invalid_resource(kind: &KindName, key: &WireKey, reason: &str) -> InvalidResource {
    InvalidResource {
        type_name: kind.clone(),
        key: Some(key.clone()),
        reason: reason.to_owned(),
    }
}

/// Returns the resources whose name conflict has been resolved.
pub(super) fn resolved_conflicts(
    view: &View,
    conflicts: &BTreeSet<InvalidResource>,
) -> BTreeSet<(KindName, WireKey)> {
    let name_conflicts = conflicts
        .iter()
        .filter(|rejected| rejected.reason == NAME_CONFLICT);
    name_conflicts
        .filter_map(|rejected| Some((&rejected.type_name, rejected.key.as_ref()?)))
        .filter(|(kind, key)| {
            let stored = view.get(&SyncOrigin::Global.stored_key(kind, key));
            stored.is_none_or(|stored| replica::is_from_global(stored))
        })
        .map(|(kind, key)| (kind.clone(), key.clone()))
        .collect()
}

/// Returns the import failures after a transaction. Any update of a resource replaces its earlier
/// failure.
fn updated_conflicts(
    previous: &BTreeSet<InvalidResource>,
    transaction: &Transaction,
    rejected: Vec<InvalidResource>,
) -> BTreeSet<InvalidResource> {
    let is_superseded = |previous: &InvalidResource| {
        let same = |new: &InvalidResource| {
            (&new.type_name, &new.key) == (&previous.type_name, &previous.key)
        };
        let change = transaction.types.get(&previous.type_name);
        let updated = change.is_some_and(|change| {
            let key = previous.key.as_ref();
            let named = key.is_none_or(|key| {
                change.upserts.contains_key(key) || change.removals.contains(key)
            });
            change.full || named
        });
        updated || rejected.iter().any(same)
    };
    let remaining: BTreeSet<_> = previous
        .iter()
        .filter(|previous| !is_superseded(previous))
        .cloned()
        .collect();
    remaining.into_iter().chain(rejected).collect()
}

/// Persists a transaction with its fence state. It may be ACKed only after this returns.
///
/// The transaction is one batch if it fits. Otherwise the fence state, which records sync progress,
/// is in the last batch. A checkpoint without changes is deferred until the next write or
/// [`flush_checkpoint`], because most changes on the global concern other zones (decision 005).
///
/// # Errors
/// Returns a message that ends the stream if the write failed, was partial, or has an unknown
/// outcome, or if `check` finds that the store differs from the global's.
pub(super) async fn persist(
    kds: KdsClient,
    transaction: Transaction,
    check: Arc<Mutex<StoreCheck>>,
) -> Result<(), String> {
    let started = Instant::now();
    let protection = &kds.queries.planner.protection;
    // All writes of a zone run on its leader, so the queue orders them.
    let kinds = transaction.types.keys().map(|kind| kind.as_str()).collect();
    let turn = protection.wait_for_turn(&kds.store.view(), &kinds).await;
    let stored = kds.store.update("global control plane", |view| {
        let plan = plan_ingest(view, &transaction, protection);
        (plan.proposals, (plan.rejected, plan.stored_checkpoint))
    });
    let (revision, (rejected, stored_checkpoint)) =
        stored.await.map_err(|error| error.to_string())?;
    drop(turn);
    let fence = stored_checkpoint
        .is_some()
        .then(|| transaction.fence_state.clone());
    if fence.is_none() {
        metrics::record_persist(started.elapsed());
    }
    kds.pending_fence.send_replace(fence);
    kds.update_status(|status| {
        status.conflicts = updated_conflicts(&status.conflicts, &transaction, rejected);
    });
    if let Some(checkpoint) = transaction.checkpoint.clone() {
        metrics::set_revision(checkpoint.revision.0);
        kds.engine.report_checkpoint(IdleCheckpoint {
            stored: stored_checkpoint.unwrap_or_else(|| checkpoint.clone()),
            checkpoint,
            local_revision: revision,
        });
        let mut check = check.lock().unwrap_or_else(PoisonError::into_inner);
        if let Err(mismatch) = check.check(&transaction, &GlobalResources(kds.store.view())) {
            report_mismatch(&mismatch.kind, &mismatch.to_string());
            return Err(mismatch.to_string());
        }
    }
    Ok(())
}

/// Persists a deferred checkpoint, if there is one.
///
/// # Errors
/// Fails if the store rejects the write.
pub(super) async fn flush_checkpoint(
    store: &Store,
    pending: &PendingFenceState,
) -> Result<(), Error> {
    let Some(fence) = pending.send_replace(None) else {
        return Ok(());
    };
    let stored = store.update("global control plane", |view| {
        // An operator may have approved another global in the meantime.
        let metadata = deferrable_from(view, &fence).map(|_| fence_metadata(&fence));
        (
            system_change::split_into_proposals(Vec::new(), metadata.unwrap_or_default()),
            (),
        )
    });
    stored.await.map(|_| ())
}

/// Persists an operator's approval to accept the next global without fencing checks. It applies
/// once.
///
/// # Errors
/// Fails if the store rejects the write.
pub(crate) async fn accept_global(store: &Store) -> Result<(), Error> {
    // Replacing a corrupt fence state is intended here.
    let fence = FenceState {
        accepted_once: true,
        ..replica::fence_state(&store.view()).unwrap_or_default()
    };
    let proposal = Proposal {
        metadata: fence_metadata(&fence),
        ..Proposal::default()
    };
    store.propose(proposal).await.map(|_| ())
}

#[cfg(test)]
mod tests;
