//! MeshService and MeshMultiZoneService: how clients in newer zones of Kuma name services and their ports (targetref §5.1, §5.3).
//!
//! Torii's own proxies do not use them. But whoever does comes through the zone's ingress by names that are made of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;

use torii_resource::meta::label;
use torii_resource::tags::Tags;
use torii_resource::{CompactMap, Resource, ResourceKey};

use crate::model::Endpoint;

/// A port of such a service, and the instances that this zone has of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExportedPort {
    /// Whether it is one for the whole mesh (MeshMultiZoneService), else of this zone.
    pub multi_zone: bool,
    /// The service's name as people know it.
    pub name: String,
    /// Namespace of the service, on Kubernetes.
    pub namespace: Option<String>,
    /// The port by which clients know it.
    pub port: u32,
    /// Name of the port; the number when it has none.
    pub port_name: String,
    /// Instances that take connections now, in order.
    pub endpoints: Vec<Arc<Endpoint>>,
}

/// Such a service, decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IndexedMeshService {
    pub(crate) name: String,
    pub(crate) namespace: Option<String>,
    pub(crate) labels: CompactMap,
    /// Whether it is one of this zone, and not a copy of another's.
    pub(crate) is_own: bool,
    pub(crate) spec: MeshServiceSpec,
}

/// Spec of such a service, as far as it is read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct MeshServiceSpec {
    pub(crate) selector: Selector,
    pub(crate) ports: Vec<MeshServicePort>,
}

/// Selector of the instances, or of the MeshServices, that belong to a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Selector {
    pub(crate) dataplane_tags: Tags,
    pub(crate) dataplane_ref: Option<DataplaneRef>,
    pub(crate) mesh_service: Option<MatchLabels>,
}

/// A Dataplane by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct DataplaneRef {
    pub(crate) name: String,
}

/// Labels that a MeshService must have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct MatchLabels {
    pub(crate) match_labels: BTreeMap<String, String>,
}

/// A port. A target that is a name is none that is known here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct MeshServicePort {
    pub(crate) port: u32,
    pub(crate) name: String,
    pub(crate) target_port: Option<serde_json::Value>,
}

impl MeshServicePort {
    /// The port of the instances' inbounds.
    pub(crate) fn target(&self) -> Option<u32> {
        self.target_port.as_ref()?.as_u64()?.try_into().ok()
    }

    /// Name of the port; the number when it has none.
    pub(crate) fn name(&self) -> String {
        if self.name.is_empty() {
            self.port.to_string()
        } else {
            self.name.clone()
        }
    }
}

impl IndexedMeshService {
    /// Whether this kind is one of the two; then whether it is the one for several zones.
    pub(crate) fn is_multi_zone(key: &ResourceKey) -> Option<bool> {
        match key.kind.as_str() {
            "MeshService" => Some(false),
            "MeshMultiZoneService" => Some(true),
            _ => None,
        }
    }

    /// Decodes such a service. One that cannot be read selects nothing.
    pub(crate) fn decode(resource: &Resource) -> Self {
        Self {
            name: resource.display_name().to_owned(),
            namespace: resource.label(label::NAMESPACE).map(str::to_owned),
            labels: resource.labels.clone(),
            is_own: resource.label(label::ORIGIN) != Some("global"),
            spec: serde_json::from_slice(&resource.spec).unwrap_or_default(),
        }
    }
}
