//! Sync state of each Kubernetes object and its control plane resource.

mod entry;
mod objects;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;
use torii_api_types::watch::WatchEvent;
use torii_client::ProblemDetails;
use torii_resource::kinds::{Mesh, ZoneIngress};
use torii_resource::{Descriptor, Kind as _, Outcome, ResourceKey};

use super::convert::{CLUSTER_LABEL, ClusterOrigin, ConvertedObject};
use super::tls_secrets::TlsSecrets;
use crate::control_plane::{ControlPlaneClient, ControlPlaneError};

use entry::{Entry, MAX_BACKOFF, backoff_delay};

/// Maximum number of documents per write request.
const MAX_BATCH_SIZE: usize = 200;
/// Retry interval for control plane requests, and the backoff limit while the control plane is
/// unavailable. That limit is low because an outage ends for all objects at the same time.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const MAX_UNAVAILABLE_BACKOFF: Duration = Duration::from_secs(5);
/// Delay before retrying a deletion that the control plane rejected.
const DELETE_RETRY_DELAY: Duration = Duration::from_secs(10);

/// Kind, namespace and name of an object.
pub(crate) type ObjectId = (&'static str, String, String);

/// Result of writing an object to the control plane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApplyResult {
    pub(crate) kind: &'static str,
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// Whether the write created the resource.
    pub(crate) is_new: bool,
    /// Reason why the control plane rejected the object.
    pub(crate) rejection: Option<String>,
}

/// Sync state of all objects.
pub(crate) struct SyncState {
    origin: ClusterOrigin,
    entries: BTreeMap<ObjectId, Entry>,
    /// Resources to delete from the control plane.
    pending_deletes: BTreeMap<ResourceKey, &'static Descriptor>,
    /// Kinds that must be scanned for orphans: resources whose object no longer exists.
    gc_pending: BTreeMap<&'static str, &'static Descriptor>,
    listed_kinds: BTreeSet<&'static str>,
    /// Objects that a list in progress has not returned yet.
    unlisted: BTreeSet<ObjectId>,
    /// Objects that exist but cannot be decoded. Their resources are left unchanged.
    undecodable: BTreeSet<ObjectId>,
    tls_secrets: TlsSecrets,
    /// Whether a write to the control plane has failed since the last `take_write_failure`.
    write_failed: bool,
    /// Kinds with a rejected deletion, and the time to scan them again. The retry is scheduled when
    /// another resource changes.
    gc_blocked: BTreeMap<&'static str, &'static Descriptor>,
    gc_retry_at: Option<Instant>,
    /// Resources whose deletion was rejected. Used to log the rejection only once.
    undeletable: BTreeSet<ResourceKey>,
    /// ZoneIngresses that changed in the control plane, possibly only in fields that their zone
    /// writes.
    changed_ingresses: BTreeSet<ObjectId>,
    /// Objects with a new write result since the last status poll.
    new_results: BTreeSet<ObjectId>,
    /// Objects whose status may need an update.
    stale_statuses: BTreeSet<ObjectId>,
    /// Time at which all other objects are added to `stale_statuses`.
    refresh_all_at: Option<Instant>,
}

impl SyncState {
    pub(crate) fn new(origin: ClusterOrigin) -> Self {
        Self {
            origin,
            entries: BTreeMap::new(),
            pending_deletes: BTreeMap::new(),
            gc_pending: BTreeMap::new(),
            listed_kinds: BTreeSet::new(),
            unlisted: BTreeSet::new(),
            undecodable: BTreeSet::new(),
            tls_secrets: TlsSecrets::default(),
            write_failed: false,
            gc_blocked: BTreeMap::new(),
            gc_retry_at: None,
            undeletable: BTreeSet::new(),
            changed_ingresses: BTreeSet::new(),
            new_results: BTreeSet::new(),
            stale_statuses: BTreeSet::new(),
            refresh_all_at: None,
        }
    }

    /// Handles control plane changes. Schedules a rewrite of each object whose resource was changed
    /// by another writer.
    pub(crate) fn on_control_plane_changes(&mut self, changes: &WatchEvent) {
        let now = Instant::now();
        if !self.gc_blocked.is_empty() {
            self.gc_retry_at.get_or_insert(now + DELETE_RETRY_DELAY);
        }
        let changed: BTreeSet<_> = changes
            .changes
            .iter()
            .map(|change| ResourceKey::new(&change.r#type, &change.mesh, &change.name))
            .collect();
        for (id, entry) in &mut self.entries {
            // Ignore changes that precede this controller's last write.
            let is_stale = (entry.revision).is_some_and(|written| written >= changes.revision.0);
            if !changes.resync && (is_stale || !entry.is_affected_by(&changed)) {
                continue;
            }
            if entry.kind.name == ZoneIngress::DESCRIPTOR.name {
                // Usually the zone has only updated `availableServices`. Reverting that would cause
                // an endless write loop.
                self.changed_ingresses.insert(id.clone());
            } else if changes.resync {
                entry.next_write_at = Some(now);
            } else {
                entry.schedule_revert(now);
            }
        }
    }

    /// Schedules an orphan scan of `kind`. Call this when an object that was never tracked is
    /// deleted, because its resource may predate this process.
    pub(crate) fn schedule_gc(&mut self, kind: &'static Descriptor) {
        self.gc_pending.insert(kind.name, kind);
    }

    /// Schedules the deletion of a resource whose object was never tracked.
    pub(crate) fn schedule_delete(&mut self, kind: &'static Descriptor, key: ResourceKey) {
        self.pending_deletes.insert(key, kind);
    }

    /// Returns the time of the next scheduled work, or `None` if there is none until the next
    /// event.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let now = Instant::now();
        let has_work = !self.pending_deletes.is_empty()
            || !self.gc_pending.is_empty()
            || !self.changed_ingresses.is_empty();
        let soon = has_work.then(|| now + RETRY_INTERVAL);
        let due = self
            .entries
            .values()
            .filter_map(|entry| entry.next_write_at);
        let others = [soon, self.gc_retry_at, self.refresh_all_at]
            .into_iter()
            .flatten();
        due.chain(others).min()
    }

    /// Tracks a new or changed object, and schedules its write.
    pub(crate) fn upsert(&mut self, kind: &'static Descriptor, object: Value) {
        let id = object_id(kind, &object);
        let converted = ConvertedObject::new(object, kind, &self.origin);
        if let Some(entry) = self.entries.get_mut(&id)
            && entry.converted.document == converted.document
        {
            // Usually this is the echo of a status update. Secrets have no status subresource, so
            // keep the status from memory.
            let status = std::mem::replace(&mut entry.converted, converted).status;
            if entry.is_secret() {
                entry.converted.status = status;
            }
            return;
        }
        let before = self.entries.remove(&id);
        let was_stored = before.as_ref().is_some_and(|before| before.stored);
        let old = before.and_then(|before| before.key);
        // An object that no longer parses still owns its previous resource.
        let key = converted.key().or_else(|| old.clone());
        if let Some(key) = &key {
            self.pending_deletes.remove(key);
            self.undeletable.remove(key);
        }
        if let Some(old) = old.filter(|old| Some(old) != key.as_ref()) {
            // The object moved to another mesh.
            self.release(old, kind, was_stored);
        }
        let entry = Entry {
            kind,
            stored: was_stored || !converted.status["revision"].is_null(),
            converted,
            key,
            revision: None,
            is_new: false,
            rejection: None,
            next_write_at: Some(Instant::now()),
            failures: 0,
            written_at: None,
            reverts: None,
        };
        self.entries.insert(id, entry);
    }

    /// Forgets a deleted object, and schedules the deletion of its resource.
    pub(crate) fn remove(&mut self, id: &ObjectId) {
        let Some(entry) = self.entries.remove(id) else {
            return;
        };
        self.new_results.remove(id);
        if let Some(key) = entry.key {
            self.release(key, entry.kind, entry.stored);
        }
    }

    /// Schedules the cleanup of a resource that no object maps to.
    fn release(&mut self, key: ResourceKey, kind: &'static Descriptor, was_stored: bool) {
        if was_stored {
            self.pending_deletes.insert(key, kind);
        } else {
            // The control plane may have stored the resource and crashed before responding.
            self.gc_pending.insert(kind.name, kind);
        }
    }

    /// Finds resources whose object was deleted while it was not being watched, and schedules their
    /// deletion. `retain` selects resources whose object exists but cannot be written at the
    /// moment.
    pub(crate) async fn find_orphans(
        &mut self,
        control_plane: &ControlPlaneClient,
        retain: impl Fn(&ResourceKey) -> bool,
    ) {
        if self
            .gc_retry_at
            .take_if(|until| *until <= Instant::now())
            .is_some()
        {
            self.gc_pending.append(&mut self.gc_blocked);
        }
        for (name, kind) in self.gc_pending.clone() {
            if !self.listed_kinds.contains(name) {
                // Until the list is complete, every resource would look like an orphan.
                continue;
            }
            let resources = match control_plane.list(kind).await {
                Ok((resources, _)) => resources,
                Err(error) => {
                    tracing::debug!(%error, kind = name, "failed to list control plane resources; retrying");
                    return;
                }
            };
            self.gc_pending.remove(name);
            let tracked: BTreeSet<_> = self
                .entries
                .values()
                .filter_map(|entry| entry.key.clone())
                .collect();
            for resource in resources {
                let text = |field: &str| resource[field].as_str().unwrap_or_default();
                let key = ResourceKey::new(kind.name, text("mesh"), text("name"));
                let is_owned = resource["labels"][CLUSTER_LABEL] == self.origin.cluster.as_str();
                if is_owned
                    && !tracked.contains(&key)
                    && !retain(&key)
                    && !self.is_undecodable(kind, &key)
                    && !self.is_unsynced_tls_secret(&key)
                {
                    self.pending_deletes.insert(key, kind);
                }
            }
        }
    }

    /// Fetches changed ZoneIngresses and schedules a rewrite if they differ in fields that their
    /// zone does not write.
    pub(crate) async fn check_ingresses(&mut self, control_plane: &ControlPlaneClient) {
        for id in std::mem::take(&mut self.changed_ingresses) {
            let Some(entry) = self.entries.get_mut(&id) else {
                continue;
            };
            let Some(key) = &entry.key else { continue };
            match control_plane.get(entry.kind, key).await {
                Ok(stored) => {
                    let differs = |stored: &Value| entry.converted.differs_from_ingress(stored);
                    if stored.as_ref().is_none_or(differs) {
                        entry.next_write_at.get_or_insert_with(Instant::now);
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, ingress = id.2, "failed to get ZoneIngress from the control plane; retrying");
                    self.changed_ingresses.insert(id);
                }
            }
        }
    }

    /// Deletes the control plane resources of deleted objects.
    pub(crate) async fn delete_pending(&mut self, control_plane: &ControlPlaneClient) {
        let mut pending_deletes: Vec<_> = std::mem::take(&mut self.pending_deletes)
            .into_iter()
            .collect();
        // Delete meshes last, because deleting a mesh silently deletes its resources.
        pending_deletes.sort_by_key(|(_, kind)| kind.name == Mesh::DESCRIPTOR.name);
        for (key, kind) in pending_deletes {
            match control_plane.delete(kind, &key).await {
                Ok(()) => {
                    self.undeletable.remove(&key);
                    tracing::info!(resource = %key, "deleted resource of deleted object");
                }
                Err(error) if error.rejection().is_some() => {
                    self.gc_blocked.insert(kind.name, kind);
                    if self.undeletable.insert(key.clone()) {
                        tracing::warn!(resource = %key, %error, "control plane rejected deletion of orphaned resource; will retry");
                    }
                }
                Err(_) => {
                    self.pending_deletes.insert(key, kind);
                }
            }
        }
    }

    /// Writes all objects that are due. Returns `true` if there were any.
    pub(crate) async fn write_due(&mut self, control_plane: &ControlPlaneClient) -> bool {
        let now = Instant::now();
        let due = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.next_write_at.is_some_and(|due| due <= now));
        let mut due: Vec<ObjectId> = due.map(|(id, _)| id.clone()).collect();
        // Write meshes first, because all other resources depend on them.
        due.sort_by_key(|id| id.0 != Mesh::DESCRIPTOR.name);
        for batch in due.chunks(MAX_BATCH_SIZE) {
            if let Err(error) = self.write_batch(control_plane, batch).await {
                if error.rejection().is_none() {
                    let mut entries = batch.iter().filter_map(|id| self.entries.get(id));
                    if entries.any(|entry| entry.failures == 0) {
                        tracing::warn!(%error, "failed to write objects to the control plane; retrying");
                    }
                    self.write_failed = true;
                    self.schedule_retry(batch, &error);
                    continue;
                }
                // One invalid object fails the whole batch, so retry them individually.
                for id in batch {
                    if let Err(error) = self
                        .write_batch(control_plane, std::slice::from_ref(id))
                        .await
                    {
                        self.schedule_retry(std::slice::from_ref(id), &error);
                    }
                }
            }
        }
        !due.is_empty()
    }

    async fn write_batch(
        &mut self,
        control_plane: &ControlPlaneClient,
        batch: &[ObjectId],
    ) -> Result<(), ControlPlaneError> {
        let documents = batch
            .iter()
            .filter_map(|id| self.entries.get(id))
            .map(|entry| entry.converted.document.clone());
        let applied = control_plane.write(&documents.collect::<Vec<_>>()).await?;
        for (id, result) in batch.iter().zip(applied.documents) {
            if let Some(entry) = self.entries.get_mut(id) {
                let previous = entry
                    .revision
                    .or_else(|| entry.converted.status["revision"].as_u64());
                // A revision newer than the control plane's came from another store, e.g. before a
                // restore or a reinstall.
                let revision = previous
                    .filter(|previous| {
                        result.outcome == Outcome::Unchanged && *previous <= applied.revision.0
                    })
                    .unwrap_or(applied.revision.0);
                (
                    entry.revision,
                    entry.rejection,
                    entry.next_write_at,
                    entry.failures,
                ) = (Some(revision), None, None, 0);
                entry.stored = true;
                entry.written_at = Some(Instant::now());
                entry.is_new = result.outcome == Outcome::Created;
                self.new_results.insert(id.clone());
            }
        }
        Ok(())
    }

    fn schedule_retry(&mut self, batch: &[ObjectId], error: &ControlPlaneError) {
        let max_delay = error
            .rejection()
            .map_or(MAX_UNAVAILABLE_BACKOFF, |_| MAX_BACKOFF);
        for id in batch {
            if let Some(entry) = self.entries.get_mut(id) {
                entry.next_write_at =
                    Some(Instant::now() + backoff_delay(entry.failures).min(max_delay));
                entry.failures = entry.failures.saturating_add(1);
                // Report each distinct rejection once, so that retries do not each create an Event.
                if let Some(problem) = error.rejection()
                    && entry.rejection.as_ref() != Some(problem)
                {
                    entry.rejection = Some(problem.clone());
                    self.new_results.insert(id.clone());
                }
            }
        }
    }

    /// Returns `true` if the control plane was unavailable for a write since the last call.
    pub(crate) fn take_write_failure(&mut self) -> bool {
        std::mem::take(&mut self.write_failed)
    }

    /// Returns the write results since the last call. Used for derived objects, which have no
    /// status in the cluster.
    pub(crate) fn take_results(&mut self) -> Vec<ApplyResult> {
        let to_result = |id: ObjectId| {
            let entry = self.entries.get(&id)?;
            Some(ApplyResult {
                is_new: entry.is_new,
                rejection: entry.rejection.as_ref().map(ProblemDetails::summary),
                kind: id.0,
                namespace: id.1,
                name: id.2,
            })
        };
        let new_results = std::mem::take(&mut self.new_results);
        new_results.into_iter().filter_map(to_result).collect()
    }
}

fn object_id(kind: &Descriptor, object: &Value) -> ObjectId {
    let text = |field: &str| {
        object["metadata"][field]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    (kind.name, text("namespace"), text("name"))
}

#[cfg(test)]
mod tests;
