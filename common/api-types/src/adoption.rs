//! The review of a Kuma zone that is held because it comes from another control plane, and its takeover.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use torii_proto::kuma::system::v1alpha1::Config as ConfigSpec;
use torii_resource::kinds::{Config, TAKEOVER_CONFIG_PREFIX};
use torii_resource::{Resource, ResourceKey};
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

/// What the global control plane tells a Torii zone that has taken the name of a Kuma zone with
/// proxies (decision 056).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneTakeover {
    /// When Torii took the name.
    pub since: Timestamp,
    /// Whether the zone must wait for `torii migrate take-over`, unless that has just run.
    pub held: bool,
}

impl ZoneTakeover {
    /// Returns the key of the Config that stores the takeover of `zone`.
    pub fn key(zone: &str) -> ResourceKey {
        ResourceKey::of::<Config>("", &format!("{TAKEOVER_CONFIG_PREFIX}{zone}"))
    }

    /// Decodes that Config. One that cannot be read holds the zone, and is older than every token.
    pub fn from_resource(resource: &Resource) -> Self {
        let spec = resource.decode::<Config>().unwrap_or_default();
        serde_json::from_str(&spec.config).unwrap_or(Self {
            since: Timestamp::MIN,
            held: true,
        })
    }

    /// Returns the Config that stores this as the takeover of `zone`.
    pub fn to_resource(self, zone: &str) -> Resource {
        let spec = ConfigSpec {
            config: serde_json::json!(self).to_string(),
        };
        Resource::new::<Config>("", &Self::key(zone).name, &spec)
    }
}

/// The proxies of a former Kuma zone that will not come back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ForgetProxiesRequest {
    /// Each is `MESH/NAME`, `ZoneIngress/NAME` or `ZoneEgress/NAME`.
    pub proxies: Vec<String>,
    /// Whether to forget all that are still missing.
    pub all: bool,
}
