//! The table: every place where one can call, what it takes to be let in there, and who is.
//!
//! It says by itself who may: the product's own table (`torii_auth::rights`) is what is under test.

use http::Method;
use torii_auth::Action;
use torii_resource::registry::KINDS;
use torii_resource::{Access, Scope};

/// The ports of a site, by what they serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// REST of the global, with TLS and without.
    Global(Transport),
    /// REST of the zone, with TLS and without.
    Zone(Transport),
    /// KDS: what zones ask the global for.
    Kds,
    /// Port of a zone for its data plane proxies.
    Proxies,
    /// Port of the global's nodes for each other.
    Peers,
    /// Health and metrics, of both.
    Diagnostics,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Secure,
    Plain,
}

/// Ports of a node of the global.
pub(crate) const NODE_PORTS: [u16; 5] = [5680, 5681, 5682, 5685, 5686];
/// Ports of a zone.
pub(crate) const ZONE_PORTS: [u16; 4] = [5678, 5680, 5681, 5682];

/// gRPC services and where they are.
pub(crate) const SERVICES: &[(&str, Place)] = &[
    ("kuma.mesh.v1alpha1.GlobalKDSService", Place::Kds),
    ("kuma.mesh.v1alpha1.KDSSyncService", Place::Kds),
    ("torii.status.v1.ZoneStatus", Place::Kds),
    ("torii.status.v1.StatusPeer", Place::Peers),
    ("torii.status.v1.QuestionPeer", Place::Peers),
    ("torii.peer.v1.RaftPeer", Place::Peers),
    ("torii.members.v1.MemberPeer", Place::Peers),
    (ADS, Place::Proxies),
    (LOADS, Place::Proxies),
    (PROBES, Place::Proxies),
];

/// Envoy's own services.
pub(crate) const ADS: &str = "envoy.service.discovery.v3.AggregatedDiscoveryService";
pub(crate) const LOADS: &str = "envoy.service.load_stats.v3.LoadReportingService";
pub(crate) const PROBES: &str = "envoy.service.health.v3.HealthDiscoveryService";

/// Routes that are no REST API: the bootstrap, which has callers of its own, and those that everybody may read.
pub(crate) const OTHER_ROUTES: &[&str] = &["/bootstrap", "/healthy", "/ready", "/metrics"];

/// Routes of REST beside those of the kinds: planes, method, route and what it is for.
pub(crate) const ROUTES: &[(Planes, Method, &str, Action)] = &[
    (Planes::Both, Method::GET, "/", Action::ReadIndex),
    (
        Planes::Both,
        Method::GET,
        "/config",
        Action::ReadControlPlaneConfig,
    ),
    (
        Planes::Both,
        Method::GET,
        "/dataplanes/_overview",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/dataplanes+insights",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/_overview",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes+insights",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/_overview",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes+insights/{name}",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zones/_overview",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zones+insights",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zones/{name}/_overview",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zones+insights/{name}",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zoneingresses/_overview",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zoneingresses+insights",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zoneegresses/_overview",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zoneegressoverviews",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/mesh-insights",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/mesh-insights/{name}",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/service-insights",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/service-insights",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/service-insights/{name}",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/meshgateways/{name}/dataplanes",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/{kind}/{name}/dataplanes",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/policies",
        Action::ReadStatus,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/xds",
        Action::ReadProxyConfig,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/_config",
        Action::ReadProxyConfig,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/stats",
        Action::ReadProxyConfig,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/clusters",
        Action::ReadProxyConfig,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zoneingresses/{name}/xds",
        Action::ReadProxyConfig,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zoneingresses/{name}/stats",
        Action::ReadProxyConfig,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zoneingresses/{name}/clusters",
        Action::ReadProxyConfig,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zoneegresses/{name}/xds",
        Action::ReadProxyConfig,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zoneegresses/{name}/stats",
        Action::ReadProxyConfig,
    ),
    (
        Planes::Both,
        Method::GET,
        "/zoneegresses/{name}/clusters",
        Action::ReadProxyConfig,
    ),
    (
        Planes::Both,
        Method::GET,
        "/meshes/{mesh}/dataplanes/{name}/rules",
        Action::ReadStatus,
    ),
    (Planes::Both, Method::GET, "/who-am-i", Action::ReadIndex),
    (Planes::Both, Method::GET, "/_resources", Action::ReadIndex),
    (
        Planes::Both,
        Method::POST,
        "/tokens/dataplane",
        Action::GenerateDataplaneToken,
    ),
    (
        Planes::Both,
        Method::POST,
        "/tokens/zone",
        Action::GenerateZoneToken,
    ),
    (
        Planes::Both,
        Method::POST,
        "/tokens/user",
        Action::GenerateUserToken,
    ),
    (
        Planes::Both,
        Method::PUT,
        "/torii/resources",
        Action::WriteResource(Access::Open),
    ),
    (
        Planes::Both,
        Method::GET,
        "/torii/watch",
        Action::ReadResource(Access::Open),
    ),
    (
        Planes::Both,
        Method::GET,
        "/torii/changes/{revisions}",
        Action::ReadResource(Access::Open),
    ),
    (
        Planes::Both,
        Method::POST,
        "/torii/undo/{revisions}",
        Action::WriteResource(Access::Open),
    ),
    (Planes::Both, Method::GET, "/torii/audit", Action::ReadAudit),
    (
        Planes::Both,
        Method::GET,
        "/torii/snapshot",
        Action::ManageStore,
    ),
    (
        Planes::Both,
        Method::GET,
        "/torii/keys",
        Action::ManageStore,
    ),
    (
        Planes::Both,
        Method::POST,
        "/torii/keys",
        Action::ManageStore,
    ),
    (
        Planes::Both,
        Method::GET,
        "/torii/tokens",
        Action::ReadAudit,
    ),
    (
        Planes::Both,
        Method::POST,
        "/torii/tokens/revoke",
        Action::GenerateUserToken,
    ),
    (
        Planes::Both,
        Method::POST,
        "/torii/tokens/keys",
        Action::GenerateUserToken,
    ),
    (
        Planes::Both,
        Method::POST,
        "/torii/compact",
        Action::ManageStore,
    ),
    (
        Planes::Both,
        Method::GET,
        "/torii/names",
        Action::ReadResource(Access::Open),
    ),
    (
        Planes::Both,
        Method::GET,
        "/torii/status",
        Action::ReadStatus,
    ),
    (
        Planes::Global,
        Method::GET,
        "/torii/receipts/{revision}",
        Action::ReadStatus,
    ),
    (
        Planes::Global,
        Method::GET,
        "/torii/members",
        Action::ReadStatus,
    ),
    (
        Planes::Global,
        Method::POST,
        "/torii/members",
        Action::ManageMembers,
    ),
    (
        Planes::Global,
        Method::POST,
        "/torii/members/join",
        Action::Join,
    ),
    (
        Planes::Global,
        Method::DELETE,
        "/torii/members/{name}",
        Action::ManageMembers,
    ),
    (
        Planes::Global,
        Method::POST,
        "/torii/members/{name}/lead",
        Action::ManageMembers,
    ),
    (
        Planes::Global,
        Method::PUT,
        "/torii/snapshot/{number}/{part}",
        Action::ManageStore,
    ),
    (
        Planes::Global,
        Method::POST,
        "/torii/snapshot/{number}",
        Action::ManageStore,
    ),
    (
        Planes::Global,
        Method::GET,
        "/torii/secrets",
        Action::ReadResource(Access::Admin),
    ),
    (
        Planes::Global,
        Method::GET,
        "/torii/authorities",
        Action::ReadStatus,
    ),
    (
        Planes::Global,
        Method::POST,
        "/torii/authorities",
        Action::ManageMembers,
    ),
    (
        Planes::Global,
        Method::POST,
        "/torii/authorities/learnt",
        Action::ReadStatus,
    ),
    (
        Planes::Global,
        Method::POST,
        "/torii/zones/{name}/kuma",
        Action::AcceptZone,
    ),
    (
        Planes::Zone,
        Method::POST,
        "/torii/accept-global",
        Action::AcceptGlobal,
    ),
    (
        Planes::Zone,
        Method::GET,
        "/torii/standby",
        Action::ManageStore,
    ),
    (
        Planes::Zone,
        Method::PUT,
        "/torii/standby",
        Action::ManageStore,
    ),
    (
        Planes::Zone,
        Method::POST,
        "/torii/standby",
        Action::ManageStore,
    ),
    (
        Planes::Both,
        Method::POST,
        "/torii/explain",
        Action::ReadProxyConfig,
    ),
    (
        Planes::Both,
        Method::POST,
        "/torii/explain/client",
        Action::ReadProxyConfig,
    ),
    (
        Planes::Both,
        Method::GET,
        "/torii/proxies/{mesh}/{name}/config",
        Action::ReadProxyConfig,
    ),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Planes {
    Both,
    Global,
    Zone,
}

impl Planes {
    pub(crate) fn have(self, place: Place) -> bool {
        match place {
            Place::Global(_) => self != Self::Zone,
            Place::Zone(_) => self != Self::Global,
            _ => false,
        }
    }
}

/// Routes of every kind that REST serves.
pub(crate) fn kinds() -> Vec<(Method, String, Action)> {
    let mut routes = Vec::new();
    let served = KINDS.iter().map(|kind| &kind.descriptor);
    for kind in served.filter(|kind| kind.access != Access::Internal) {
        let (read, write) = (
            Action::ReadResource(kind.access),
            Action::WriteResource(kind.access),
        );
        for path in std::iter::once(&kind.plural).chain(kind.aliases) {
            let all = format!("/{path}");
            let one = match kind.scope {
                Scope::Global => format!("{all}/{{name}}"),
                Scope::Mesh => {
                    routes.push((Method::GET, format!("/meshes/{{mesh}}{all}"), read));
                    format!("/meshes/{{mesh}}{all}/{{name}}")
                }
            };
            routes.push((Method::GET, all, read));
            routes.push((Method::GET, one.clone(), read));
            routes.push((Method::PUT, one.clone(), write));
            routes.push((Method::DELETE, one, write));
        }
    }
    routes
}
