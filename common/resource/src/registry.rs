//! The one list of kinds.

use crate::format::proto_json::nearest;
use crate::kind::{Access, KindEntry, SyncFlags};
use crate::kinds::{self, opaque};

/// Every kind that this build knows, in order of name.
pub const KINDS: &[KindEntry] = &[
    KindEntry::policy::<kinds::CircuitBreaker>(),
    KindEntry::of::<kinds::Config>(),
    KindEntry::of::<kinds::Dataplane>(),
    KindEntry::of::<kinds::ExternalService>(),
    KindEntry::policy::<kinds::FaultInjection>(),
    KindEntry::of::<kinds::GlobalSecret>(),
    KindEntry::policy::<kinds::HealthCheck>(),
    opaque::global(
        "HostnameGenerator",
        "hostnamegenerators",
        &["hg"],
        opaque::HOSTNAME_GENERATOR,
    ),
    KindEntry::of::<kinds::Mesh>(),
    opaque::policy(
        "MeshAccessLog",
        "meshaccesslogs",
        &["mal"],
        opaque::BOTH_WAYS,
    ),
    opaque::policy(
        "MeshCircuitBreaker",
        "meshcircuitbreakers",
        &["mcb"],
        opaque::BOTH_WAYS,
    ),
    opaque::in_mesh(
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
        opaque::BOTH_WAYS,
    ),
    KindEntry::of::<kinds::MeshGateway>(),
    KindEntry::of::<kinds::MeshGatewayRoute>(),
    opaque::policy(
        "MeshHTTPRoute",
        "meshhttproutes",
        &["mhttpr"],
        opaque::OUTGOING,
    ),
    opaque::policy(
        "MeshHealthCheck",
        "meshhealthchecks",
        &["mhc"],
        opaque::OUTGOING,
    ),
    opaque::in_mesh(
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
        opaque::OUTGOING,
    ),
    opaque::policy("MeshMetric", "meshmetrics", &["mm"], opaque::PROXY),
    opaque::in_mesh(
        "MeshMultiZoneService",
        "meshmultizoneservices",
        &["mzsvc"],
        SyncFlags::GLOBAL_TO_ZONE,
        opaque::MULTI_ZONE_SERVICE,
    ),
    opaque::in_mesh(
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
        opaque::BOTH_WAYS,
    ),
    opaque::policy("MeshRetry", "meshretries", &["mr"], opaque::OUTGOING),
    opaque::in_mesh(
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
        opaque::OUTGOING,
    ),
    opaque::policy("MeshTLS", "meshtlses", &["mtls"], opaque::INCOMING),
    opaque::policy("MeshTimeout", "meshtimeouts", &["mt"], opaque::BOTH_WAYS),
    opaque::policy("MeshTrace", "meshtraces", &["mtr"], opaque::PROXY),
    opaque::policy(
        "MeshTrafficPermission",
        "meshtrafficpermissions",
        &["mtp"],
        opaque::INCOMING,
    ),
    opaque::in_mesh(
        "MeshTrust",
        "meshtrusts",
        &["mtrust"],
        SyncFlags::BOTH,
        opaque::TRUST,
    ),
    opaque::in_mesh(
        "MeshZoneAddress",
        "meshzoneaddresses",
        &["mza"],
        SyncFlags::ACROSS_ZONES,
        opaque::ZONE_ADDRESS,
    ),
    KindEntry::policy::<kinds::ProxyTemplate>(),
    KindEntry::policy::<kinds::RateLimit>(),
    KindEntry::policy::<kinds::Retry>(),
    KindEntry::of::<kinds::Secret>(),
    KindEntry::policy::<kinds::Timeout>(),
    KindEntry::policy::<kinds::TrafficLog>(),
    KindEntry::policy::<kinds::TrafficPermission>(),
    KindEntry::policy::<kinds::TrafficRoute>(),
    KindEntry::policy::<kinds::TrafficTrace>(),
    KindEntry::policy::<kinds::VirtualOutbound>(),
    opaque::in_mesh(
        "Workload",
        "workloads",
        &["wl"],
        SyncFlags::ZONE_TO_GLOBAL,
        opaque::WORKLOAD,
    ),
    KindEntry::of::<kinds::Zone>(),
    KindEntry::of::<kinds::ZoneEgress>(),
    KindEntry::of::<kinds::ZoneIngress>(),
];

/// The kind of this type name (case-sensitive, as in YAML and on the wire).
pub fn by_name(name: &str) -> Option<&'static KindEntry> {
    KINDS.iter().find(|kind| kind.descriptor.name == name)
}

/// The kind that REST serves at this path, aliases included.
pub fn by_plural(path: &str) -> Option<&'static KindEntry> {
    KINDS
        .iter()
        .find(|kind| kind.descriptor.plural == path || kind.descriptor.aliases.contains(&path))
}

/// The kind that a person means: type name in any case, path, or short name.
pub fn by_any_name(name: &str) -> Option<&'static KindEntry> {
    KINDS.iter().find(|kind| {
        let descriptor = &kind.descriptor;
        descriptor.name.eq_ignore_ascii_case(name)
            || descriptor.plural.eq_ignore_ascii_case(name)
            || descriptor.aliases.contains(&name)
            || descriptor.short_names.contains(&name)
    })
}

/// The kind whose name or path is a slip of the hand away from this one.
pub fn similar_to(name: &str) -> Option<&'static KindEntry> {
    let name = name.to_ascii_lowercase();
    let served = || {
        KINDS
            .iter()
            .filter(|kind| kind.descriptor.access != Access::Internal)
    };
    let plurals = || served().map(|kind| kind.descriptor.plural);
    let near = nearest(&name, plurals()).or_else(|| nearest(&format!("{name}s"), plurals()))?;
    by_plural(near)
}
