//! MeshService and MeshMultiZoneService, which clients in newer Kuma zones use to address services
//! and ports (targetref §5.1, §5.3).
//!
//! Torii's own proxies do not use these kinds, but Kuma clients connect to the zone ingress with
//! SNIs derived from them.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;

use torii_resource::meta::label;
use torii_resource::tags::Tags;
use torii_resource::{CompactMap, Resource, ResourceKey};

use crate::model::Endpoint;

/// A port of a MeshService or MeshMultiZoneService, with its endpoints in this zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExportedPort {
    /// True for a MeshMultiZoneService, false for a MeshService of this zone.
    pub multi_zone: bool,
    /// Display name of the service.
    pub name: String,
    /// Kubernetes namespace of the service, if any.
    pub namespace: Option<String>,
    /// The port that clients use.
    pub port: u32,
    /// Name of the port, or its number if it is unnamed.
    pub port_name: String,
    /// The ready endpoints, sorted.
    pub endpoints: Vec<Arc<Endpoint>>,
}

/// A decoded MeshService or MeshMultiZoneService.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IndexedMeshService {
    pub(crate) name: String,
    pub(crate) namespace: Option<String>,
    pub(crate) labels: CompactMap,
    /// Whether the service belongs to this zone rather than being synced from another.
    pub(crate) is_local: bool,
    pub(crate) spec: MeshServiceSpec,
}

/// The fields of the spec that the index uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct MeshServiceSpec {
    pub(crate) selector: Selector,
    pub(crate) ports: Vec<MeshServicePort>,
}

/// Selects the Dataplanes or MeshServices that belong to a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Selector {
    pub(crate) dataplane_tags: Tags,
    pub(crate) dataplane_ref: Option<DataplaneRef>,
    pub(crate) mesh_service: Option<MatchLabels>,
}

/// A reference to a Dataplane by name.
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

/// A service port. Named target ports are not supported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct MeshServicePort {
    pub(crate) port: u32,
    pub(crate) name: String,
    pub(crate) target_port: Option<serde_json::Value>,
}

impl MeshServicePort {
    /// Returns the inbound port of the instances, if it is numeric.
    pub(crate) fn numeric_target_port(&self) -> Option<u32> {
        self.target_port.as_ref()?.as_u64()?.try_into().ok()
    }

    /// Returns the name of the port, or its number if it is unnamed.
    pub(crate) fn name(&self) -> String {
        if self.name.is_empty() {
            self.port.to_string()
        } else {
            self.name.clone()
        }
    }
}

impl IndexedMeshService {
    /// Returns `Some(true)` for a MeshMultiZoneService, `Some(false)` for a MeshService, and `None`
    /// for other kinds.
    pub(crate) fn is_multi_zone(key: &ResourceKey) -> Option<bool> {
        match key.kind.as_str() {
            "MeshService" => Some(false),
            "MeshMultiZoneService" => Some(true),
            _ => None,
        }
    }

    /// Decodes a service. A service with an invalid spec selects nothing.
    pub(crate) fn decode(resource: &Resource) -> Self {
        Self {
            name: resource.display_name().to_owned(),
            namespace: resource.label(label::NAMESPACE).map(str::to_owned),
            labels: resource.labels.clone(),
            is_local: resource.label(label::ORIGIN) != Some("global"),
            spec: serde_json::from_slice(&resource.spec).unwrap_or_default(),
        }
    }
}
