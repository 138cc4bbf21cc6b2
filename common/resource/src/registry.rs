//! The registry of all resource kinds.

use crate::format::proto_json::nearest;
use crate::kind::{Access, KindEntry, SyncFlags};
use crate::kinds::{self, opaque};

/// Every kind that this build supports, sorted by name.
pub const KINDS: &[KindEntry] = &[
    KindEntry::policy::<kinds::CircuitBreaker>(),
    KindEntry::new::<kinds::Config>(),
    KindEntry::new::<kinds::Dataplane>(),
    KindEntry::new::<kinds::ExternalService>(),
    KindEntry::policy::<kinds::FaultInjection>(),
    KindEntry::new::<kinds::GlobalSecret>(),
    KindEntry::policy::<kinds::HealthCheck>(),
    opaque::global(
        "HostnameGenerator",
        "hostnamegenerators",
        &["hg"],
        opaque::HOSTNAME_GENERATOR,
    ),
    kinds::KubernetesService::ENTRY,
    KindEntry::new::<kinds::Mesh>(),
    opaque::policy(
        "MeshAccessLog",
        "meshaccesslogs",
        &["mal"],
        opaque::BIDIRECTIONAL,
    ),
    opaque::policy(
        "MeshCircuitBreaker",
        "meshcircuitbreakers",
        &["mcb"],
        opaque::BIDIRECTIONAL,
    ),
    opaque::mesh_scoped(
        "MeshExternalService",
        "meshexternalservices",
        &["extsvc"],
        SyncFlags::BOTH,
        opaque::EXTERNAL_SERVICE,
    ),
    opaque::policy(
        "MeshFaultInjection",
        "meshfaultinjections",
        &["mfi"],
        opaque::BIDIRECTIONAL,
    ),
    KindEntry::new::<kinds::MeshGateway>(),
    KindEntry::new::<kinds::MeshGatewayRoute>(),
    opaque::policy(
        "MeshHTTPRoute",
        "meshhttproutes",
        &["mhttpr"],
        opaque::OUTBOUND,
    ),
    opaque::policy(
        "MeshHealthCheck",
        "meshhealthchecks",
        &["mhc"],
        opaque::OUTBOUND,
    ),
    opaque::mesh_scoped(
        "MeshIdentity",
        "meshidentities",
        &["mid"],
        SyncFlags::BOTH,
        opaque::IDENTITY,
    ),
    opaque::policy(
        "MeshLoadBalancingStrategy",
        "meshloadbalancingstrategies",
        &["mlbs"],
        opaque::OUTBOUND,
    ),
    opaque::policy("MeshMetric", "meshmetrics", &["mm"], opaque::PROXY),
    opaque::mesh_scoped(
        "MeshMultiZoneService",
        "meshmultizoneservices",
        &["mzsvc"],
        SyncFlags::GLOBAL_TO_ZONE,
        opaque::MULTI_ZONE_SERVICE,
    ),
    opaque::mesh_scoped(
        "MeshOpenTelemetryBackend",
        "meshopentelemetrybackends",
        &["motb"],
        SyncFlags::BOTH,
        opaque::OPEN_TELEMETRY_BACKEND,
    ),
    opaque::policy(
        "MeshPassthrough",
        "meshpassthroughs",
        &["mp"],
        opaque::PROXY,
    ),
    opaque::policy(
        "MeshProxyPatch",
        "meshproxypatches",
        &["mpp"],
        opaque::PROXY,
    ),
    opaque::policy(
        "MeshRateLimit",
        "meshratelimits",
        &["mrl"],
        opaque::BIDIRECTIONAL,
    ),
    opaque::policy("MeshRetry", "meshretries", &["mr"], opaque::OUTBOUND),
    opaque::mesh_scoped(
        "MeshService",
        "meshservices",
        &["msvc"],
        SyncFlags::ACROSS_ZONES,
        opaque::SERVICE,
    ),
    opaque::policy(
        "MeshTCPRoute",
        "meshtcproutes",
        &["mtcpr"],
        opaque::OUTBOUND,
    ),
    opaque::policy("MeshTLS", "meshtlses", &["mtls"], opaque::INBOUND),
    opaque::policy(
        "MeshTimeout",
        "meshtimeouts",
        &["mt"],
        opaque::BIDIRECTIONAL,
    ),
    opaque::policy("MeshTrace", "meshtraces", &["mtr"], opaque::PROXY),
    opaque::policy(
        "MeshTrafficPermission",
        "meshtrafficpermissions",
        &["mtp"],
        opaque::INBOUND,
    ),
    opaque::mesh_scoped(
        "MeshTrust",
        "meshtrusts",
        &["mtrust"],
        SyncFlags::BOTH,
        opaque::TRUST,
    ),
    opaque::mesh_scoped(
        "MeshZoneAddress",
        "meshzoneaddresses",
        &["mza"],
        SyncFlags::ACROSS_ZONES,
        opaque::ZONE_ADDRESS,
    ),
    KindEntry::policy::<kinds::ProxyTemplate>(),
    KindEntry::policy::<kinds::RateLimit>(),
    KindEntry::policy::<kinds::Retry>(),
    KindEntry::new::<kinds::Secret>(),
    KindEntry::policy::<kinds::Timeout>(),
    KindEntry::policy::<kinds::TrafficLog>(),
    KindEntry::policy::<kinds::TrafficPermission>(),
    KindEntry::policy::<kinds::TrafficRoute>(),
    KindEntry::policy::<kinds::TrafficTrace>(),
    KindEntry::policy::<kinds::VirtualOutbound>(),
    opaque::mesh_scoped(
        "Workload",
        "workloads",
        &["wl"],
        SyncFlags::ZONE_TO_GLOBAL,
        opaque::WORKLOAD,
    ),
    KindEntry::new::<kinds::Zone>(),
    KindEntry::new::<kinds::ZoneEgress>(),
    KindEntry::new::<kinds::ZoneIngress>(),
];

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
