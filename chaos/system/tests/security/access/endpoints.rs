//! The access table: every endpoint and the permission that it requires.
//!
//! The table is written out independently, because the product's own permission table in
//! `torii_auth` is what is under test.

use http::Method;
use torii_auth::Action;
use torii_resource::registry::KINDS;
use torii_resource::{Access, Scope};

/// The ports of a deployment, by purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerPort {
    /// REST API of the global control plane, with or without TLS.
    Global(Transport),
    /// REST API of the zone, with or without TLS.
    Zone(Transport),
    /// KDS port of the global control plane, for zones.
    Kds,
    /// xDS port of a zone, for proxies.
    Xds,
    /// Peer port of the global nodes.
    Peers,
    /// Peer port of the nodes of a zone.
    ZonePeers,
    /// Health and metrics port of either control plane.
    Diagnostics,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Secure,
    Plain,
}

/// Ports of a global node.
pub(crate) const NODE_PORTS: [u16; 5] = [5680, 5681, 5682, 5685, 5686];
/// Ports of a zone.
pub(crate) const ZONE_PORTS: [u16; 5] = [5678, 5680, 5681, 5682, 5696];

/// gRPC services and the ports that serve them.
pub(crate) const SERVICES: &[(&str, ServerPort)] = &[
    ("kuma.mesh.v1alpha1.GlobalKDSService", ServerPort::Kds),
    ("kuma.mesh.v1alpha1.KDSSyncService", ServerPort::Kds),
    ("torii.status.v1.ZoneStatus", ServerPort::Kds),
    ("torii.status.v1.StatusPeer", ServerPort::Peers),
    ("torii.status.v1.QueryPeer", ServerPort::Peers),
    ("torii.peer.v1.RaftPeer", ServerPort::Peers),
    ("torii.members.v1.MemberPeer", ServerPort::Peers),
    ("torii.peer.v1.RaftPeer", ServerPort::ZonePeers),
    ("torii.members.v1.MemberPeer", ServerPort::ZonePeers),
    (ADS, ServerPort::Xds),
    (LRS, ServerPort::Xds),
    (HDS, ServerPort::Xds),
    (PROXY_ADMIN, ServerPort::Xds),
    (PROXY_TRAFFIC, ServerPort::Xds),
    (PROXY_TOKENS, ServerPort::Xds),
    (PROXY_RATE_LIMITS, ServerPort::Xds),
    ("torii.traffic.v1.ZoneTraffic", ServerPort::Kds),
    ("torii.traffic.v1.TrafficPeer", ServerPort::Peers),
];

/// Services that Envoy defines.
pub(crate) const ADS: &str = "envoy.service.discovery.v3.AggregatedDiscoveryService";
pub(crate) const LRS: &str = "envoy.service.load_stats.v3.LoadReportingService";
pub(crate) const HDS: &str = "envoy.service.health.v3.HealthDiscoveryService";

/// The service on which agents offer the Envoy admin API.
pub(crate) const PROXY_ADMIN: &str = "torii.status.v1.ProxyAdmin";
/// The service on which agents ask about shared rate limits.
pub(crate) const PROXY_RATE_LIMITS: &str = "torii.traffic.v1.ProxyRateLimits";
/// The service on which agents renew their tokens.
pub(crate) const PROXY_TOKENS: &str = "torii.status.v1.ProxyTokens";
/// The service on which agents report their traffic.
pub(crate) const PROXY_TRAFFIC: &str = "torii.traffic.v1.ProxyTraffic";

/// Routes that take no user token: the bootstrap, which authenticates proxies, the public diagnostics
/// routes, and the login, which `make test-console` tests with a provider.
pub(crate) const OTHER_ROUTES: &[&str] = &[
    "/bootstrap",
    // On the peer port of a zone, behind the same check as Raft.
    "/forwarded",
    "/healthy",
    "/ready",
    "/metrics",
    "/torii/login",
    "/torii/login/browser",
    "/torii/login/device",
];

/// REST routes other than the per-kind routes, as (control planes, method, route, required action).
pub(crate) const ROUTES: &[(ServedBy, Method, &str, Action)] = &[
    (ServedBy::Both, Method::GET, "/", Action::ReadIndex),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/logout",
        Action::ReadIndex,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/config",
        Action::ReadControlPlaneConfig,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/dataplanes/_overview",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/dataplanes+insights",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/_overview",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes+insights",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/_overview",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes+insights/{name}",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zones/_overview",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zones+insights",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zones/{name}/_overview",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zones+insights/{name}",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zoneingresses/_overview",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zoneingresses+insights",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zoneegresses/_overview",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zoneegressoverviews",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/mesh-insights",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/mesh-insights/{name}",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/service-insights",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/service-insights",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/service-insights/{name}",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/meshgateways/{name}/dataplanes",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/{kind}/{name}/dataplanes",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/policies",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/xds",
        Action::ReadProxyConfig,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/_config",
        Action::ReadProxyConfig,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/stats",
        Action::ReadProxyConfig,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/clusters",
        Action::ReadProxyConfig,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zoneingresses/{name}/xds",
        Action::ReadProxyConfig,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zoneingresses/{name}/stats",
        Action::ReadProxyConfig,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zoneingresses/{name}/clusters",
        Action::ReadProxyConfig,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zoneegresses/{name}/xds",
        Action::ReadProxyConfig,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zoneegresses/{name}/stats",
        Action::ReadProxyConfig,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/zoneegresses/{name}/clusters",
        Action::ReadProxyConfig,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/{kind}/{name}/_resources/dataplanes",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/{kind}/{name}/-resources/dataplanes",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/proxies/{mesh}/{name}/policies",
        Action::ReadProxyConfig,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/rules",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/openapi.json",
        Action::ReadIndex,
    ),
    (ServedBy::Both, Method::GET, "/who-am-i", Action::ReadIndex),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/access",
        Action::ReadIndex,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/access/check",
        Action::ReadIndex,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/_resources",
        Action::ReadIndex,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/tokens/dataplane",
        Action::GenerateDataplaneToken,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/tokens/zone",
        Action::GenerateZoneToken,
    ),
    (
        ServedBy::Global,
        Method::POST,
        "/torii/invitations",
        Action::ManageMembers,
    ),
    (
        ServedBy::Global,
        Method::GET,
        "/torii/hosts",
        Action::ReadStatus,
    ),
    (
        ServedBy::Global,
        Method::POST,
        "/torii/hosts/{name}/join",
        Action::Join,
    ),
    (
        ServedBy::Global,
        Method::PUT,
        "/torii/hosts/{name}",
        Action::ManageMembers,
    ),
    (
        ServedBy::Global,
        Method::DELETE,
        "/torii/hosts/{name}",
        Action::ManageMembers,
    ),
    (
        ServedBy::Zone,
        Method::PUT,
        "/torii/host-problems",
        Action::ReportHost,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/delete",
        Action::WriteResource(Access::Open),
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/tokens/user",
        Action::GenerateUserToken,
    ),
    (
        ServedBy::Both,
        Method::PUT,
        "/torii/resources",
        Action::WriteResource(Access::Open),
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/plan",
        Action::ReadResource(Access::Open),
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/rollouts",
        Action::WriteResource(Access::Open),
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/rollouts",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/rollouts/watch",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/rollouts/{name}",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/rollouts/{name}/changes",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/rollouts/{name}/{command}",
        Action::WriteResource(Access::Open),
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/delete-preview",
        Action::ReadResource(Access::Open),
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/watch",
        Action::ReadResource(Access::Open),
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/changes/{revisions}",
        Action::ReadResource(Access::Open),
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/undo/{revisions}",
        Action::WriteResource(Access::Open),
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/audit",
        Action::ReadAudit,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/snapshot",
        Action::ManageStore,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/keys",
        Action::ManageStore,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/keys",
        Action::ManageStore,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/tokens",
        Action::ReadAudit,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/tokens/revoke",
        Action::ManageTokens,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/tokens/keys",
        Action::ManageTokens,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/compact",
        Action::ManageStore,
    ),
    (
        ServedBy::Both,
        Method::PUT,
        "/torii/recovery-failure",
        Action::ManageStore,
    ),
    (
        ServedBy::Both,
        Method::PUT,
        "/torii/placement-warning",
        Action::ManageStore,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/hostnames",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/traffic",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/traffic/watch",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/traffic/failures",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/status",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/gateway-api/status",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Zone,
        Method::PUT,
        "/torii/gateway-api/deployments",
        Action::ReportDeployments,
    ),
    (
        ServedBy::Zone,
        Method::PUT,
        "/torii/gateway-api/endpoints",
        Action::ReportEndpoints,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/propagation/{revision}",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/propagation/{revision}",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/status/resources",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/status/resources/watch",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/members",
        Action::ReadStatus,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/members",
        Action::ManageMembers,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/members/join",
        Action::Join,
    ),
    (
        ServedBy::Both,
        Method::DELETE,
        "/torii/members/{name}",
        Action::ManageMembers,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/members/{name}/transfer-leader",
        Action::ManageMembers,
    ),
    (
        ServedBy::Global,
        Method::POST,
        "/torii/upgrade/finalize",
        Action::ManageMembers,
    ),
    (
        ServedBy::Global,
        Method::PUT,
        "/torii/snapshot/{number}/{part}",
        Action::ManageStore,
    ),
    (
        ServedBy::Global,
        Method::POST,
        "/torii/snapshot/{number}",
        Action::ManageStore,
    ),
    (
        ServedBy::Global,
        Method::POST,
        "/torii/restore-impact",
        Action::ManageStore,
    ),
    (
        ServedBy::Global,
        Method::GET,
        "/torii/secrets",
        Action::ReadResource(Access::Admin),
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/ca",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/ca",
        Action::ManageMembers,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/ca/ack",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Global,
        Method::POST,
        "/torii/zones/{name}/kuma",
        Action::AcceptZone,
    ),
    (
        ServedBy::Global,
        Method::GET,
        "/torii/zones/{name}/adoption",
        Action::ReadStatus,
    ),
    (
        ServedBy::Global,
        Method::POST,
        "/torii/zones/{name}/adoption",
        Action::AcceptZone,
    ),
    (
        ServedBy::Global,
        Method::POST,
        "/torii/zones/{name}/kuma/forget",
        Action::AcceptZone,
    ),
    (
        ServedBy::Global,
        Method::GET,
        "/torii/zones/{name}/kuma",
        Action::AcceptZone,
    ),
    (
        ServedBy::Global,
        Method::GET,
        "/torii/zones/{name}/connection",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Zone,
        Method::POST,
        "/torii/accept-global",
        Action::AcceptGlobal,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/proxies/{mesh}/{name}/routes",
        Action::ReadProxyConfig,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/explain",
        Action::ReadScopedStatus,
    ),
    (
        ServedBy::Both,
        Method::POST,
        "/torii/explain/client",
        Action::ReadProxyConfig,
    ),
    (
        ServedBy::Both,
        Method::GET,
        "/torii/proxies/{mesh}/{name}/config",
        Action::ReadProxyConfig,
    ),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServedBy {
    Both,
    Global,
    Zone,
}

impl ServedBy {
    pub(crate) fn includes(self, port: ServerPort) -> bool {
        match port {
            ServerPort::Global(_) => self != Self::Zone,
            ServerPort::Zone(_) => self != Self::Global,
            _ => false,
        }
    }
}

/// Returns the REST routes of every served resource kind.
pub(crate) fn kind_routes() -> Vec<(Method, String, Action)> {
    let mut routes = Vec::new();
    let served = KINDS.iter().map(|kind| &kind.descriptor);
    for kind in served.filter(|kind| kind.access != Access::Internal) {
        let read = Action::ReadResource(kind.access);
        let write = Action::WriteResource(kind.access);
        for path in std::iter::once(&kind.plural).chain(kind.aliases) {
            let collection = format!("/{path}");
            let item = match kind.scope {
                Scope::Global => format!("{collection}/{{name}}"),
                Scope::Mesh => {
                    routes.push((Method::GET, format!("/meshes/{{mesh}}{collection}"), read));
                    format!("/meshes/{{mesh}}{collection}/{{name}}")
                }
            };
            routes.push((Method::GET, collection, read));
            routes.push((Method::GET, item.clone(), read));
            routes.push((Method::PUT, item.clone(), write));
            routes.push((Method::DELETE, item, write));
        }
    }
    routes
}
