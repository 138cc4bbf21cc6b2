//! Converts a received resource to a stored one. Ownership comes from the stream, never from the
//! resource's own labels (kds §4.5, §4.6).

use std::sync::Arc;

use prost::Message as _;

use torii_proto::kuma::mesh::v1alpha1::KumaResource;
use torii_resource::format::any::from_kuma_resource;
use torii_resource::meta::label;
use torii_resource::{KindName, Resource, ResourceKey, Stamp, registry};
use torii_status_proto::status::v1::PlannedChange;

use crate::key::WireKey;
use crate::scope::{GLOBAL, ZONE, is_mesh_scoped, zone_tag};

/// The peer that resources are received from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SyncOrigin {
    /// A zone receives from the global control plane.
    Global,
    /// The global control plane receives from a zone.
    Zone {
        /// The authenticated zone name, which alone determines ownership.
        zone: Arc<str>,
        /// Whether to store resources as `<zone>.<name>`. Needed for Kuma 2.5 and earlier, which
        /// send no `hash-suffix` header and whose names are not unique across zones.
        prefix_names: bool,
    },
}

/// The peer is not allowed to send this resource.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("rejected {key}: {reason}")]
pub struct ImportError {
    /// Key of the resource.
    pub key: ResourceKey,
    /// Why the resource was rejected.
    pub reason: &'static str,
}

impl SyncOrigin {
    /// Converts a received resource to its stored form, and sets its name and origin labels for
    /// this peer.
    ///
    /// # Errors
    /// Fails if the kind is not synced in this direction, the name is empty, or the mesh does not
    /// match the kind's scope.
    pub fn import(&self, mut resource: Resource) -> Result<Resource, ImportError> {
        let reject = |resource: &Resource, reason| {
            Err(ImportError {
                key: resource.key.clone(),
                reason,
            })
        };
        let Some(kind) = registry::by_name(resource.key.kind.as_str()) else {
            return reject(&resource, "unknown kind");
        };
        if resource.key.name.is_empty() {
            return reject(&resource, "name is empty");
        }
        if is_mesh_scoped(&resource.key) == resource.key.mesh.is_empty() {
            return reject(&resource, "mesh does not match the scope of the kind");
        }
        let sync = kind.descriptor.sync;
        match self {
            Self::Global => {
                // Covers both global resources and resources forwarded from other zones.
                if !sync.consumed_by_zone {
                    return reject(&resource, "kind is not synced from global to zone");
                }
                resource.labels.insert(label::ORIGIN, GLOBAL);
            }
            Self::Zone { zone, .. } => {
                if !(sync.consumed_by_global && sync.provided_by_zone) {
                    return reject(&resource, "kind is not synced from zone to global");
                }
                let origin_labels = [(label::ORIGIN, ZONE), (label::ZONE, zone)];
                resource.labels.extend(origin_labels);
                zone_tag::enforce_zone(&mut resource, zone);
                let key = WireKey::new(&resource.key.mesh, &resource.key.name);
                resource.key = self.stored_key(&resource.key.kind, &key);
            }
        }
        Ok(resource)
    }

    /// Decodes a change that is not stored yet. Returns its stored key and, unless it is a removal, the
    /// resource as it would be received.
    ///
    /// # Errors
    /// Returns the key and the reason if it cannot be decoded.
    pub fn decode_planned(
        &self,
        change: PlannedChange,
    ) -> Result<(ResourceKey, Option<Resource>), String> {
        let name = change.resource.unwrap_or_default();
        let wire_key = WireKey::new(&name.mesh, &name.name);
        let key = self.stored_key(&KindName::new(&name.kind), &wire_key);
        if change.body.is_empty() {
            return Ok((key, None));
        }
        let rejected = |reason: &dyn std::fmt::Display| format!("it would reject {key}: {reason}");
        let body = KumaResource::decode(&*change.body).map_err(|error| rejected(&error))?;
        let received = from_kuma_resource(&name.kind, body).map_err(|error| rejected(&error))?;
        let resource = Resource {
            key: received.key,
            labels: received.labels,
            spec: received.spec,
            created: received.created.unwrap_or_default(),
            modified: Stamp::default(),
        };
        Ok((key, Some(resource)))
    }

    /// Converts a wire key, such as that of a removed resource, to its stored key.
    pub fn stored_key(&self, kind: &KindName, key: &WireKey) -> ResourceKey {
        let name = match self {
            Self::Zone {
                zone,
                prefix_names: true,
            } => format!("{zone}.{}", key.name),
            _ => key.name.to_string(),
        };
        ResourceKey {
            kind: kind.clone(),
            mesh: key.mesh.to_string(),
            name,
        }
    }

    /// Converts a stored key to its wire key. The inverse of [`SyncOrigin::stored_key`].
    pub fn wire_key(&self, key: &ResourceKey) -> WireKey {
        let name = match self {
            Self::Zone {
                zone,
                prefix_names: true,
            } => key
                .name
                .strip_prefix(&**zone)
                .and_then(|rest| rest.strip_prefix('.'))
                .unwrap_or(&key.name),
            _ => &key.name,
        };
        WireKey::new(&key.mesh, name)
    }

    /// Returns whether a stored resource came from this peer. A peer can change or remove only its
    /// own resources.
    pub fn owns(&self, resource: &Resource) -> bool {
        match self {
            Self::Global => resource.label(label::ORIGIN) == Some(GLOBAL),
            Self::Zone { zone, .. } => Self::owning_zone(resource) == Some(&**zone),
        }
    }

    /// Returns the zone that a stored resource came from, if any.
    pub fn owning_zone(resource: &Resource) -> Option<&str> {
        resource
            .label(label::ORIGIN)
            .filter(|origin| *origin == ZONE)?;
        resource.label(label::ZONE)
    }
}
