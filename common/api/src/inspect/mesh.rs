//! Builds MeshInsights: resource counts and proxy health of a mesh.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_resource::kinds::Dataplane;
use torii_resource::registry::KINDS;
use torii_resource::{Access, Descriptor, Kind as _, Resource, Scope};

use super::document::{self, HealthCounts, non_zero_counts};
use super::proxy::{Proxies, UNKNOWN, networking};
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

pub(super) fn insight(context: &InspectContext, proxies: &Proxies<'_>, mesh: &Resource) -> Value {
    let name = mesh.key.name.as_str();
    let mut document = document::insight_metadata("MeshInsight", mesh, name);
    let mut put = |field: &str, value: Value| document.insert(field.to_owned(), value);
    let mut all = HealthCounts::default();
    let [mut standard, mut builtin, mut delegated] = [HealthCounts::default(); 3];
    let mut by_envoy_version: BTreeMap<&str, HealthCounts> = BTreeMap::new();
    for dataplane in context.view.list_in(Dataplane::DESCRIPTOR.name, name) {
        let Some(networking) = networking(dataplane) else {
            continue;
        };
        let health = proxies.health(dataplane, &networking, &context.local_zone);
        let by_type = match networking.gateway.as_ref().map(|gateway| gateway.r#type()) {
            None => &mut standard,
            Some(GatewayType::Builtin) => &mut builtin,
            Some(GatewayType::Delegated) => &mut delegated,
        };
        by_type.add(health);
        all.add(health);
        let envoy = proxies.envoy_version(dataplane, &context.local_zone);
        by_envoy_version.entry(envoy).or_default().add(health);
    }
    put("dataplanes", all.to_json());
    put("policies", count_by_kind(context, name, is_policy));
    put("resources", count_by_kind(context, name, |_| true));
    let versions: Map<_, _> = by_envoy_version
        .into_iter()
        .map(|(version, count)| (version.to_owned(), count.to_json()))
        .collect();
    let dp_versions = match all.total() {
        0 => json!({}),
        _ => json!({"kumaDp": {UNKNOWN: all.to_json()}, "envoy": versions}),
    };
    put("dpVersions", dp_versions);
    put("mTLS", json!({}));
    let (internal, external) = service::count_services(context, proxies, name);
    let services = [
        ("total", internal + external),
        ("internal", internal),
        ("external", external),
    ];
    put("services", non_zero_counts(services));
    let gateways = HealthCounts {
        online: builtin.online + delegated.online,
        degraded: builtin.degraded + delegated.degraded,
        offline: builtin.offline + delegated.offline,
    };
    put(
        "dataplanesByType",
        json!({
            "standard": standard.to_json(),
            "gateway": gateways.to_json(),
            "gatewayBuiltin": builtin.to_json(),
            "gatewayDelegated": delegated.to_json(),
        }),
    );
    Value::Object(document)
}

fn is_policy(kind: &Descriptor) -> bool {
    kind.access == Access::Open
        && !kind.sync.is_zone_owned()
        && !NON_POLICY_KINDS.contains(&kind.name)
}

/// Counts a mesh's resources for each kind that `include` accepts. Omits kinds without resources.
fn count_by_kind(context: &InspectContext, mesh: &str, include: fn(&Descriptor) -> bool) -> Value {
    let kinds = KINDS.iter().map(|kind| &kind.descriptor);
    let kinds = kinds.filter(|kind| kind.scope == Scope::Mesh && include(kind));
    let counts = kinds.filter_map(|kind| {
        let count = context.view.list_in(kind.name, mesh).count();
        (count > 0).then(|| (kind.name.to_owned(), json!({"total": count})))
    });
    Value::Object(counts.collect())
}
