//! Tracks Kubernetes objects, hands them to the [writer](crate::writer), and keeps its results for
//! their statuses.

mod entry;
mod objects;
mod status;
mod tracked;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tokio::time::Instant;
use torii_api_types::status::ResourceStatus;
use torii_client::ProblemDetails;
use torii_resource::kinds::{Mesh, Zone, ZoneIngress};
use torii_resource::{Descriptor, Kind as _, ResourceKey};

use super::convert::{CLUSTER_LABEL, ClusterOrigin, ConvertedObject};
use crate::control_plane::ControlPlaneClient;
use crate::control_plane::mirror::MirrorEvent;
use crate::writer::{ControlPlaneWriter, DesiredState, ResourceObservation, WriteReceipt};

use entry::Entry;
pub(super) use entry::ObjectId;
use tracked::TrackedObjects;

/// What [`SyncState`] needs to know about a resource in the control plane.
#[derive(Debug, Default)]
pub(crate) struct StoredResource {
    is_own: bool,
    /// The resource, if it is a ZoneIngress.
    ingress: Option<Value>,
}

impl StoredResource {
    /// Reads a resource in Universal format. `cluster` is the label value of the own resources.
    pub(crate) fn new(resource: &Value, cluster: &str) -> Self {
        Self {
            is_own: resource["labels"][CLUSTER_LABEL] == cluster,
            ingress: (resource["type"] == ZoneIngress::DESCRIPTOR.name).then(|| resource.clone()),
        }
    }
}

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
    objects: TrackedObjects,
    writer: ControlPlaneWriter,
    /// Whether a request to the control plane has failed since the last `take_write_failure`.
    write_failed: bool,
    /// Objects with a new write result.
    new_results: BTreeSet<ObjectId>,
    /// The control plane's state of each resource.
    states: BTreeMap<ResourceKey, ResourceStatus>,
    /// Objects whose status may need an update, and when to write it.
    stale_statuses: BTreeMap<ObjectId, Instant>,
    /// If `false`, all objects are treated like Secrets, which have no status.
    pub(super) writes_status: bool,
}

impl SyncState {
    /// Creates the state of a controller that writes or deletes resources of `kinds`.
    pub(crate) fn new(origin: ClusterOrigin, kinds: &[&'static Descriptor]) -> Self {
        // Resources depend on their Mesh, and deleting a Mesh deletes them. Zones are deleted last
        // of all, because that gets a 503 for as long as any global node is unreachable.
        let mut kinds = kinds.to_vec();
        kinds.sort_by_key(|kind| {
            (
                kind.name != Zone::DESCRIPTOR.name,
                kind.name != Mesh::DESCRIPTOR.name,
            )
        });
        Self {
            objects: TrackedObjects::new(origin),
            writer: ControlPlaneWriter::new(kinds),
            write_failed: false,
            new_results: BTreeSet::new(),
            states: BTreeMap::new(),
            stale_statuses: BTreeMap::new(),
            writes_status: true,
        }
    }

    /// Handles a list or a change of the control plane's resources. Follow Meshes too, so that an
    /// object is retried when its Mesh appears or changes.
    pub(crate) fn on_control_plane_event(&mut self, event: MirrorEvent<StoredResource>) {
        let observed = event.map(|key, stored| ResourceObservation {
            is_own: stored.is_own,
            // Usually the zone has only updated `availableServices`. Reverting that would cause an
            // endless write loop.
            is_current: stored.ingress.is_some_and(|ingress| {
                let entry = self.objects.definition(key);
                entry.is_some_and(|entry| !entry.converted.differs_from_ingress(&ingress))
            }),
        });
        self.writer.observe(observed, Instant::now());
    }

    /// Deletes the orphans that no longer have a reason to be retained.
    pub(crate) fn recheck_orphans(&mut self) {
        self.writer.recheck();
    }

    /// Schedules the deletion of a resource whose object was never tracked.
    pub(crate) fn schedule_delete(&mut self, key: ResourceKey) {
        self.writer.delete(key);
    }

    /// See [`ControlPlaneWriter::cancel_forced_deletions`].
    pub(crate) fn cancel_forced_deletions(&mut self) {
        self.writer.cancel_forced_deletions();
    }

    /// Returns the time of the next scheduled work, or `None` if there is none until the next
    /// event.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let writes = self.writer.deadline(Instant::now());
        writes
            .into_iter()
            .chain(self.stale_statuses.values().copied())
            .min()
    }

    /// See [`ControlPlaneWriter::is_settled`].
    pub(crate) fn is_settled(&self) -> bool {
        self.writer.is_settled()
    }

    /// Tracks a new or changed object, and schedules its write.
    pub(crate) fn upsert(&mut self, kind: &'static Descriptor, object: Value) {
        let id = object_id(kind, &object);
        let converted = ConvertedObject::new(object, kind, &self.objects.origin);
        if let Some(entry) = self.objects.entries.get_mut(&id)
            && entry.converted.document == converted.document
        {
            // Usually this is the echo of a status update. Secrets have no status subresource, so
            // keep the status from memory.
            let status = std::mem::replace(&mut entry.converted, converted).status;
            if entry.is_secret() || !self.writes_status {
                entry.converted.status = status;
            }
            return;
        }
        let before = self.objects.remove(&id);
        // An object that no longer parses still owns its previous resource.
        let key = converted.key().or_else(|| before.as_ref()?.key.clone());
        let stored = match before {
            None => !converted.status["revision"].is_null(),
            Some(before) if before.key == key => before.stored,
            // The object moved to another mesh.
            Some(before) => {
                self.release(&id, &before);
                false
            }
        };
        let entry = Entry {
            kind,
            stored,
            converted,
            key,
            revision: None,
            is_new: false,
            rejection: None,
            changed_at: 0,
        };
        self.writer.enqueue(entry.writer_key(&id));
        self.objects.insert(id, entry);
    }

    /// Forgets a deleted object, and schedules the deletion of its resource.
    pub(crate) fn remove(&mut self, id: &ObjectId) {
        if let Some(entry) = self.objects.remove(id) {
            self.new_results.remove(id);
            self.release(id, &entry);
        }
    }

    /// Schedules the cleanup of the resource that an object no longer maps to.
    fn release(&mut self, id: &ObjectId, entry: &Entry) {
        match &entry.key {
            Some(key) if entry.stored => self.writer.delete(key.clone()),
            // The control plane may have stored the resource and crashed before responding.
            _ => self.writer.enqueue(entry.writer_key(id)),
        }
    }

    /// Sends the writes and deletions that are due. `retain` selects resources whose object exists
    /// but cannot be written at the moment; call [`Self::recheck_orphans`] when it selects fewer.
    /// A write is retried later if `check` fails for it. Returns `true` if the control plane stored
    /// or rejected an object.
    pub(crate) async fn flush<F: Future<Output = Result<(), String>>>(
        &mut self,
        control_plane: &ControlPlaneClient,
        retain: impl Fn(&ResourceKey) -> bool,
        check: impl Fn(ResourceKey) -> F,
    ) -> bool {
        let objects = &self.objects;
        let desired = |key: &ResourceKey| match objects.desired_state(key) {
            DesiredState::Absent if retain(key) => DesiredState::Unknown,
            state => state,
        };
        let read = |key: ResourceKey| {
            let entry = objects.definition(&key);
            let document = entry.map(|entry| entry.converted.document.clone());
            let checked = check(key);
            async move { checked.await.map(|()| document) }
        };
        let report = self.writer.flush(control_plane, desired, read).await;
        self.write_failed |= report.has_failed;
        let has_results = !report.results.is_empty();
        for (key, result) in report.results {
            self.on_result(&key, result);
        }
        has_results
    }

    fn on_result(&mut self, key: &ResourceKey, result: Result<WriteReceipt, ProblemDetails>) {
        let mut ids = self.objects.objects_of(key).into_iter();
        let Some(first) = ids.next() else { return };
        for id in ids {
            let (kind, namespace, name) = &first;
            let conflict = ProblemDetails {
                status: 409,
                detail: format!(
                    "{kind} {name} in namespace {namespace} is also stored as {key}; rename one of the two objects"
                ),
                ..ProblemDetails::default()
            };
            self.record_result(id, Err(conflict));
        }
        self.record_result(first, result);
    }

    fn record_result(&mut self, id: ObjectId, result: Result<WriteReceipt, ProblemDetails>) {
        let Some(entry) = self.objects.entries.get_mut(&id) else {
            return;
        };
        match result {
            Ok(receipt) => entry.on_written(receipt),
            // Report each distinct rejection once, so that retries do not each create an Event.
            Err(problem) if entry.rejection.as_ref() == Some(&problem) => return,
            Err(problem) => entry.rejection = Some(problem),
        }
        self.new_results.insert(id);
    }

    /// Returns `true` if a request to the control plane has failed since the last call.
    pub(crate) fn take_write_failure(&mut self) -> bool {
        std::mem::take(&mut self.write_failed)
    }

    /// Returns the write results since the last call. Used for derived objects, which have no
    /// status in the cluster.
    pub(crate) fn take_results(&mut self) -> Vec<ApplyResult> {
        let to_result = |id: ObjectId| {
            let entry = self.objects.entries.get(&id)?;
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
