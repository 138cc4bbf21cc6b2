//! Applies watch events to the sync state.

use kube::core::DynamicObject;
use kube::runtime::watcher::Event;
use serde_json::json;
use torii_resource::{Descriptor, ResourceKey};

use super::{ObjectId, SyncState};
use crate::cluster::{Guarded, GuardedEvent, namespaced_name};
use crate::resource_sync::convert::is_pod_dataplane;

impl SyncState {
    /// Handles a watch event from the API server.
    pub(crate) fn on_object_event(
        &mut self,
        kind: &'static Descriptor,
        event: GuardedEvent<DynamicObject>,
    ) {
        let id_of = |object: &Guarded<DynamicObject>| {
            let (namespace, name) = namespaced_name(object);
            (kind.name, namespace, name)
        };
        match event {
            Event::Init => {
                let known = self.entries.keys().chain(&self.undecodable);
                let known = known.filter(|id| id.0 == kind.name);
                self.unlisted.extend(known.cloned());
            }
            Event::InitApply(object) | Event::Apply(object) => {
                let id = id_of(&object);
                self.unlisted.remove(&id);
                let Ok(mut object) = object.0 else {
                    self.undecodable.insert(id);
                    return;
                };
                self.undecodable.remove(&id);
                object.metadata.managed_fields = None;
                let object = json!(object);
                if is_pod_dataplane(kind, &object) {
                    self.remove(&id);
                } else {
                    self.upsert(kind, object);
                }
            }
            Event::Delete(object) => self.on_deleted(kind, &id_of(&object)),
            Event::InitDone => {
                let deleted = self.unlisted.extract_if(.., |id| id.0 == kind.name);
                for id in deleted.collect::<Vec<_>>() {
                    self.on_deleted(kind, &id);
                }
                self.mark_listed(kind);
            }
        }
    }

    /// Records that all objects of `kind` are tracked. The first call schedules an orphan scan.
    pub(crate) fn mark_listed(&mut self, kind: &'static Descriptor) {
        if self.listed_kinds.insert(kind.name) {
            self.schedule_gc(kind);
        }
    }

    fn on_deleted(&mut self, kind: &'static Descriptor, id: &ObjectId) {
        if self.undecodable.remove(id) {
            self.schedule_gc(kind);
        }
        self.remove(id);
    }

    /// Returns `true` if the resource may belong to an object that cannot be decoded. The mesh of
    /// such an object is unknown.
    pub(super) fn is_undecodable(&self, kind: &Descriptor, key: &ResourceKey) -> bool {
        let mut objects = self.undecodable.iter().filter(|id| id.0 == kind.name);
        objects.any(|(_, namespace, name)| {
            key.name == *name || key.name == format!("{name}.{namespace}")
        })
    }
}
