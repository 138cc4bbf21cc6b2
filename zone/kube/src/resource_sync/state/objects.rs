//! Applies watch events to the sync state.

use kube::core::DynamicObject;
use kube::runtime::watcher::Event;
use serde_json::{Value, json};
use torii_resource::kinds::{MeshGateway, Secret};
use torii_resource::{Descriptor, Kind as _, ResourceKey};

use super::{ObjectId, SyncState};
use crate::cluster::{Guarded, GuardedEvent, namespaced_name};
use crate::resource_sync::convert::is_generated_by_kuma;
use crate::resource_sync::secret_type::{MESH_SECRET_TYPE, TLS_SECRET_TYPE};

const SECRET: &Descriptor = &Secret::DESCRIPTOR;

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
                if kind.name == SECRET.name {
                    let id =
                        |name: &String| (kind.name, self.origin.namespace.clone(), name.clone());
                    self.unlisted.extend(self.tls_secrets.names().map(id));
                }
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
                if kind.name == MeshGateway::DESCRIPTOR.name {
                    for secret in self.tls_secrets.add_references(&object) {
                        self.upsert(SECRET, secret);
                    }
                }
                if kind.name == SECRET.name {
                    self.on_secret(&id, object);
                } else if is_generated_by_kuma(kind, &object) {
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

    /// Handles a new or changed core Secret of any type.
    fn on_secret(&mut self, id: &ObjectId, object: Value) {
        if object["type"] == TLS_SECRET_TYPE {
            match self.tls_secrets.insert(&id.2, object) {
                Some(converted) => self.upsert(SECRET, converted),
                None => self.remove(id),
            }
        } else if object["type"] == MESH_SECRET_TYPE {
            self.tls_secrets.remove(&id.2);
            self.upsert(SECRET, object);
        } else {
            self.on_deleted(SECRET, id);
        }
    }

    /// Returns `true` if the resource belongs to a TLS Secret that is not synced. The MeshGateway
    /// that references it may not have been listed yet.
    pub(super) fn is_unsynced_tls_secret(&self, key: &ResourceKey) -> bool {
        let id = (SECRET.name, self.origin.namespace.clone(), key.name.clone());
        key.kind.as_str() == SECRET.name
            && self.tls_secrets.contains(&key.name)
            && !self.entries.contains_key(&id)
    }

    fn on_deleted(&mut self, kind: &'static Descriptor, id: &ObjectId) {
        let was_tls = kind.name == SECRET.name && self.tls_secrets.remove(&id.2);
        if self.undecodable.remove(id) || was_tls {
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
