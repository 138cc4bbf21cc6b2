//! The MeshOpenTelemetryBackends of a mesh.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::MeshOpenTelemetryBackend;
use torii_resource::kinds::mesh_open_telemetry_backend::OtlpBackendSpec;
use torii_resource::meta::label;
use torii_resource::targetref::ResourceIdentity;
use torii_resource::{Resource, ResourceKey, Stamp};

/// A decoded MeshOpenTelemetryBackend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexedOtlpBackend {
    /// Key of the resource.
    pub key: ResourceKey,
    /// Spec of the resource.
    pub spec: OtlpBackendSpec,
    identity: ResourceIdentity,
    created: Stamp,
}

/// The MeshOpenTelemetryBackends of a mesh. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OtlpBackends(Arc<BTreeMap<ResourceKey, IndexedOtlpBackend>>);

impl OtlpBackends {
    /// Returns the oldest backend that has these labels, of which there must be at least one.
    pub fn find(&self, labels: &BTreeMap<String, String>) -> Option<&IndexedOtlpBackend> {
        let matching = self
            .0
            .values()
            .filter(|IndexedOtlpBackend { identity, .. }| {
                !labels.is_empty()
                    && labels.iter().all(|(key, value)| match &**key {
                        label::DISPLAY_NAME => identity.name == *value,
                        _ => identity.labels.get(key) == Some(value),
                    })
            });
        matching.min_by_key(|backend| backend.created.time)
    }

    /// Adds, replaces or removes a backend.
    ///
    /// # Errors
    /// Returns why the resource cannot be decoded. It is then removed.
    pub(crate) fn put(&mut self, key: &ResourceKey, new: Option<&Resource>) -> Result<(), String> {
        let all = Arc::make_mut(&mut self.0);
        all.remove(key);
        if let Some(resource) = new {
            let spec = MeshOpenTelemetryBackend::decode(&resource.spec);
            let backend = IndexedOtlpBackend {
                key: key.clone(),
                spec: spec.map_err(|violations| violations.to_string())?,
                identity: ResourceIdentity::of(resource),
                created: resource.created,
            };
            all.insert(key.clone(), backend);
        }
        Ok(())
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &ResourceKey> {
        self.0.keys()
    }
}
