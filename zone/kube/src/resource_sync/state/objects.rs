//! Applies watch events to the sync state.

use kube::core::DynamicObject;
use kube::runtime::watcher::Event;
use serde_json::{Value, json};
use torii_resource::kinds::{MeshGateway, Secret};
use torii_resource::{Descriptor, Kind as _};

use super::SyncState;
use super::entry::ObjectId;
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
                let known = self
                    .objects
                    .entries
                    .keys()
                    .chain(&self.objects.undecodable)
                    .filter(|id| id.0 == kind.name);
                self.objects.unlisted.extend(known.cloned());
                if kind.name == SECRET.name {
                    let namespace = &self.objects.origin.namespace;
                    let id = |name: &String| (kind.name, namespace.clone(), name.clone());
                    self.objects
                        .unlisted
                        .extend(self.objects.tls_secrets.names().map(id));
                }
            }
            Event::InitApply(object) | Event::Apply(object) => {
                let id = id_of(&object);
                self.objects.unlisted.remove(&id);
                let Ok(mut object) = object.0 else {
                    self.objects.undecodable.insert(id);
                    return;
                };
                if self.objects.undecodable.remove(&id) {
                    self.recheck_orphans();
                }
                let managers = object.metadata.managed_fields.take().unwrap_or_default();
                let object = json!(object);
                if is_generated_by_kuma(kind, &object, &managers) {
                    return self.on_deleted(kind, &id);
                }
                if kind.name == MeshGateway::DESCRIPTOR.name {
                    for secret in self.objects.tls_secrets.add_references(&object) {
                        self.upsert(SECRET, secret);
                    }
                }
                if kind.name == SECRET.name {
                    self.on_secret(&id, object);
                } else {
                    self.upsert(kind, object);
                }
            }
            Event::Delete(object) => self.on_deleted(kind, &id_of(&object)),
            Event::InitDone => {
                let deleted = self.objects.unlisted.extract_if(.., |id| id.0 == kind.name);
                for id in deleted.collect::<Vec<_>>() {
                    self.on_deleted(kind, &id);
                }
                self.mark_listed(kind);
            }
        }
    }

    /// Records that all objects of `kind` are tracked. Until then, none of its resources is
    /// deleted as an orphan.
    pub(crate) fn mark_listed(&mut self, kind: &'static Descriptor) {
        if self.objects.listed_kinds.insert(kind.name) {
            self.recheck_orphans();
        }
    }

    /// Handles a new or changed core Secret of any type.
    fn on_secret(&mut self, id: &ObjectId, object: Value) {
        if object["type"] == TLS_SECRET_TYPE {
            match self.objects.tls_secrets.insert(&id.2, object) {
                Some(converted) => self.upsert(SECRET, converted),
                None => self.remove(id),
            }
        } else if object["type"] == MESH_SECRET_TYPE {
            if self.objects.tls_secrets.remove(&id.2) {
                self.recheck_orphans();
            }
            self.upsert(SECRET, object);
        } else {
            self.on_deleted(SECRET, id);
        }
    }

    fn on_deleted(&mut self, kind: &'static Descriptor, id: &ObjectId) {
        let was_tls = kind.name == SECRET.name && self.objects.tls_secrets.remove(&id.2);
        if self.objects.undecodable.remove(id) || was_tls {
            self.recheck_orphans();
        }
        self.remove(id);
    }
}
