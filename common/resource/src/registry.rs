//! The registry of all resource kinds.

use crate::format::proto_json::nearest;
use crate::kind::{Access, KindEntry};
use crate::meta::KindName;
use crate::{gateway_api, kinds};

/// Every kind that this build supports, sorted by name.
// Not a `const`, because each crate that used it would compile every decoder again.
pub static KINDS: &[KindEntry] = &[
    KindEntry::json::<gateway_api::BackendService>(),
    KindEntry::json::<gateway_api::BackendTLSPolicy>(),
    KindEntry::json::<gateway_api::CABundle>(),
    KindEntry::policy::<kinds::CircuitBreaker>(),
    KindEntry::new::<kinds::Config>(),
    KindEntry::new::<kinds::Dataplane>(),
    KindEntry::new::<kinds::ExternalService>(),
    KindEntry::policy::<kinds::FaultInjection>(),
    KindEntry::json::<gateway_api::GRPCRoute>(),
    KindEntry::json::<gateway_api::Gateway>(),
    KindEntry::json::<gateway_api::GatewayClass>(),
    KindEntry::new::<kinds::GlobalSecret>(),
    KindEntry::json::<gateway_api::HTTPRoute>(),
    KindEntry::policy::<kinds::HealthCheck>(),
    KindEntry::json::<kinds::HostnameGenerator>(),
    KindEntry::json::<gateway_api::KubernetesNamespace>(),
    KindEntry::json::<kinds::KubernetesService>(),
    KindEntry::json::<gateway_api::ListenerSet>(),
    KindEntry::new::<kinds::Mesh>(),
    KindEntry::target_ref_policy::<kinds::MeshAccessLog>(),
    KindEntry::target_ref_policy::<kinds::MeshCircuitBreaker>(),
    KindEntry::json::<kinds::MeshExternalService>(),
    KindEntry::target_ref_policy::<kinds::MeshFaultInjection>(),
    KindEntry::new::<kinds::MeshGateway>(),
    KindEntry::new::<kinds::MeshGatewayRoute>(),
    KindEntry::target_ref_policy::<kinds::MeshHTTPRoute>(),
    KindEntry::target_ref_policy::<kinds::MeshHealthCheck>(),
    KindEntry::json::<kinds::MeshIdentity>(),
    KindEntry::target_ref_policy::<kinds::MeshLoadBalancingStrategy>(),
    KindEntry::target_ref_policy::<kinds::MeshMetric>(),
    KindEntry::json::<kinds::MeshMultiZoneService>(),
    KindEntry::json::<kinds::MeshOpenTelemetryBackend>(),
    KindEntry::target_ref_policy::<kinds::MeshPassthrough>(),
    KindEntry::target_ref_policy::<kinds::MeshProxyPatch>(),
    KindEntry::target_ref_policy::<kinds::MeshRateLimit>(),
    KindEntry::target_ref_policy::<kinds::MeshRetry>(),
    KindEntry::json::<kinds::MeshService>(),
    KindEntry::target_ref_policy::<kinds::MeshTCPRoute>(),
    KindEntry::target_ref_policy::<kinds::MeshTLS>(),
    KindEntry::target_ref_policy::<kinds::MeshTimeout>(),
    KindEntry::target_ref_policy::<kinds::MeshTrace>(),
    KindEntry::target_ref_policy::<kinds::MeshTrafficPermission>(),
    KindEntry::json::<kinds::MeshTrust>(),
    KindEntry::json::<kinds::MeshZoneAddress>(),
    KindEntry::policy::<kinds::ProxyTemplate>(),
    KindEntry::policy::<kinds::RateLimit>(),
    KindEntry::json::<gateway_api::ReferenceGrant>(),
    KindEntry::policy::<kinds::Retry>(),
    KindEntry::new::<kinds::Secret>(),
    KindEntry::json::<gateway_api::TCPRoute>(),
    KindEntry::json::<gateway_api::TLSRoute>(),
    KindEntry::json::<gateway_api::TLSSecret>(),
    KindEntry::policy::<kinds::Timeout>(),
    KindEntry::policy::<kinds::TrafficLog>(),
    KindEntry::policy::<kinds::TrafficPermission>(),
    KindEntry::policy::<kinds::TrafficRoute>(),
    KindEntry::policy::<kinds::TrafficTrace>(),
    KindEntry::json::<gateway_api::UDPRoute>(),
    KindEntry::policy::<kinds::VirtualOutbound>(),
    KindEntry::json::<kinds::Workload>(),
    KindEntry::new::<kinds::Zone>(),
    KindEntry::new::<kinds::ZoneEgress>(),
    KindEntry::new::<kinds::ZoneIngress>(),
];

/// Returns the kinds without those of Gateway API, which have no `kuma.io` CRD and which Kuma's
/// control planes and tools do not know.
pub fn kuma_kinds() -> impl Iterator<Item = &'static KindEntry> {
    KINDS
        .iter()
        .filter(|kind| !gateway_api::is_kind(kind.descriptor.name))
}

/// Looks up a kind by its type name. Case-sensitive, as in YAML and on the wire.
pub fn by_name(name: &str) -> Option<&'static KindEntry> {
    KINDS.iter().find(|kind| kind.descriptor.name == name)
}

/// Looks up a kind by its REST path or an alias.
pub fn by_plural(path: &str) -> Option<&'static KindEntry> {
    KINDS
        .iter()
        .find(|kind| kind.descriptor.plural == path || kind.descriptor.aliases.contains(&path))
}

/// Looks up a kind from user input: a type name in any case, a REST path or a short name.
pub fn by_any_name(name: &str) -> Option<&'static KindEntry> {
    KINDS.iter().find(|kind| {
        let descriptor = &kind.descriptor;
        descriptor.name.eq_ignore_ascii_case(name)
            || descriptor.plural.eq_ignore_ascii_case(name)
            || descriptor.aliases.contains(&name)
            || descriptor.short_names.contains(&name)
    })
}

/// Suggests the kind whose name or path is closest to a mistyped `name`.
pub fn similar_to(name: &str) -> Option<&'static KindEntry> {
    let name = name.to_ascii_lowercase();
    let public_kinds = || {
        KINDS
            .iter()
            .filter(|kind| kind.descriptor.access != Access::Internal)
    };
    let plurals = || public_kinds().map(|kind| kind.descriptor.plural);
    let suggestion =
        nearest(&name, plurals()).or_else(|| nearest(&format!("{name}s"), plurals()))?;
    by_plural(suggestion)
}

/// Returns whether operators write resources of a kind, unlike those that only describe a zone's
/// proxies and services. False for a kind that this build does not know.
pub fn is_user_kind(kind: &KindName) -> bool {
    by_name(kind.as_str()).is_some_and(|entry| !entry.descriptor.sync.is_zone_owned())
}
