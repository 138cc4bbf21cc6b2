//! The review of a Kuma zone that is held because it comes from another control plane.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What happens when a held Kuma zone replaces its resources with those of this control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneAdoption {
    /// Zone name.
    pub zone: String,
    /// Whether the zone is held. If not, the lists are empty.
    pub held: bool,
    /// The meshes in which the zone has proxies.
    pub meshes: Vec<AdoptedMesh>,
    /// What would be removed or weakened, as far as the zone's proxies show it.
    pub changes: Vec<AdoptionChange>,
    /// What this control plane cannot determine, and how to check it.
    pub unknown: Vec<String>,
}

/// A mesh in which a held zone has proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AdoptedMesh {
    /// Mesh name.
    pub name: String,
    /// Number of the zone's Dataplanes.
    pub proxies: usize,
    /// Number of gateways, routes and policies that the zone would receive, by kind. The zone
    /// deletes all others that came from a global control plane.
    pub resources: BTreeMap<String, usize>,
}

/// One consequence of adopting a zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AdoptionChange {
    /// The kind of consequence.
    pub effect: AdoptionEffect,
    /// The affected resource, as `KIND MESH/NAME` or `KIND NAME`.
    pub resource: String,
    /// What happens and why.
    pub reason: String,
}

/// The kind of consequence that adopting a zone has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum AdoptionEffect {
    /// Proxies stop serving traffic.
    Removed,
    /// Protection is lost, or may be.
    Weakened,
}
