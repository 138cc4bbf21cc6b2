//! The numbers of routes and proxies that a policy changes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use torii_resource::ResourceKey;
use torii_status_proto::status::v1 as wire;

/// What a policy changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicyEffect {
    /// Number of route resources of gateways. 0 for a policy that configures only whole proxies,
    /// listeners or sidecars.
    pub routes: u32,
    /// Number of gateway proxies, sidecars and zone egresses.
    pub proxies: u32,
}

/// Returns the counts of a zone's report by policy.
pub fn policy_effects(report: &wire::PolicyEffects) -> BTreeMap<ResourceKey, PolicyEffect> {
    let entries = report.policies.iter().filter_map(|entry| {
        let name = entry.policy.as_ref()?;
        let routes = entry.routes;
        let proxies = entry.proxies;
        let key = ResourceKey::new(&name.kind, &name.mesh, &name.name);
        Some((key, PolicyEffect { routes, proxies }))
    });
    entries.collect()
}
