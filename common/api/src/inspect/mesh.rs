//! Builds MeshInsights: resource counts and proxy health of a mesh.

use std::collections::BTreeMap;

use torii_api_types::inspect::{
    KindCount, MeshInsight, ProxyCounts, ProxyCountsByType, ProxyCountsByVersion, ServiceCounts,
    Unreported,
};
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_resource::kinds::Dataplane;
use torii_resource::registry::KINDS;
use torii_resource::{Access, Descriptor, Kind as _, Resource, Scope};

use super::document;
use super::proxy::{Proxies, networking, version_number};
use super::{InspectContext, service};

/// Mesh-scoped kinds that describe services and infrastructure, and so are not counted as policies.
const NON_POLICY_KINDS: [&str; 9] = [
    "ExternalService",
    "MeshExternalService",
    "MeshGateway",
    "MeshIdentity",
    "MeshMultiZoneService",
    "MeshOpenTelemetryBackend",
    "MeshService",
    "MeshTrust",
    "MeshZoneAddress",
];

pub(super) fn insight(
    context: &InspectContext,
    proxies: &Proxies<'_>,
    mesh: &Resource,
) -> MeshInsight {
    let name = mesh.key.name.as_str();
    let mut all = ProxyCounts::default();
    let mut by_type = ProxyCountsByType::default();
    let mut by_version = ProxyCountsByVersion::default();
    for dataplane in context.view.list_in(Dataplane::DESCRIPTOR.name, name) {
        let Some(networking) = networking(dataplane) else {
            continue;
        };
        let health = proxies.health(dataplane, &networking, &context.local_zone);
        health.add_to(&mut all);
        health.add_to(
            match networking.gateway.as_ref().map(|gateway| gateway.r#type()) {
                None => &mut by_type.standard,
                Some(GatewayType::Builtin) => &mut by_type.gateway_builtin,
                Some(GatewayType::Delegated) => &mut by_type.gateway_delegated,
            },
        );
        if networking.gateway.is_some() {
            health.add_to(&mut by_type.gateway);
        }
        let report = proxies.report(dataplane, &context.local_zone);
        let envoy = version_number(report.map_or("", |report| &report.envoy_version));
        let agent = version_number(report.map_or("", |report| &report.agent_version));
        health.add_to(by_version.envoy.entry(envoy).or_default());
        health.add_to(by_version.kuma_dp.entry(agent).or_default());
    }
    let (internal, external) = service::count_services(context, proxies, name);
    MeshInsight {
        metadata: document::insight_metadata("MeshInsight", mesh, name),
        dataplanes: all,
        policies: count_by_kind(context, name, is_policy),
        resources: count_by_kind(context, name, |_| true),
        dp_versions: by_version,
        mtls: Unreported {},
        services: ServiceCounts {
            total: internal + external,
            internal,
            external,
        },
        dataplanes_by_type: by_type,
    }
}

fn is_policy(kind: &Descriptor) -> bool {
    kind.access == Access::Open
        && !kind.sync.is_zone_owned()
        && !NON_POLICY_KINDS.contains(&kind.name)
}

/// Counts a mesh's resources for each kind that `include` accepts. Omits kinds without resources.
fn count_by_kind(
    context: &InspectContext,
    mesh: &str,
    include: fn(&Descriptor) -> bool,
) -> BTreeMap<String, KindCount> {
    let kinds = KINDS
        .iter()
        .map(|kind| &kind.descriptor)
        .filter(|kind| kind.scope == Scope::Mesh && include(kind));
    let counts = kinds.filter_map(|kind| {
        let count = context.view.list_in(kind.name, mesh).count();
        (count > 0).then(|| (kind.name.to_owned(), KindCount { total: count }))
    });
    counts.collect()
}
