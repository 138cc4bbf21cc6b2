//! The root nodes of the IR: a group of gateway proxies, and one proxy of the group.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use imbl::OrdMap;
use serde::Serialize;

use crate::{
    AccessLog, Action, Backend, Chain, Cluster, Collector, Endpoint, Endpoints, FailoverPort,
    Listener, MetricsListener, Patches, RateLimit, Route, RouteTable, Secret, SecretName, Source,
    Tracing, Traffic, Upstream, is_default,
};

/// The configuration that all proxies of a gateway group share.
///
/// Nodes refer to route tables, clusters, endpoints and secrets by name, so that a change to one of
/// them leaves the nodes that use it unchanged.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Gateway {
    /// The gateway resource, or `None` if none selects the proxies.
    pub source: Option<Source>,
    /// The mesh of the proxies.
    pub mesh: Arc<str>,
    /// The zone of the proxies, or empty if there are no zones.
    #[serde(skip_serializing_if = "is_default")]
    pub zone: Arc<str>,
    /// Set while that zone is drained.
    #[serde(skip_serializing_if = "is_default")]
    pub drain: Option<crate::Drain>,
    /// The service name of the proxies.
    pub service: Arc<str>,
    /// What all HTTP filter chains do.
    pub http: HttpSettings,
    /// In ascending port order.
    pub listeners: Arc<[Listener]>,
    /// The port for the gateway's proxies in other zones.
    #[serde(skip_serializing_if = "is_default")]
    pub failover_port: Option<FailoverPort>,
    /// The route table of each HTTP filter chain, by name.
    pub route_tables: BTreeMap<Arc<str>, Arc<RouteTable>>,
    /// The clusters that routes reference, by name. A cluster that cannot be served is missing,
    /// and its requests fail with 500.
    pub clusters: OrdMap<Arc<str>, Arc<Cluster>>,
    /// The endpoints of each cluster in the mesh or of a Service, by cluster name.
    pub endpoints: OrdMap<Arc<str>, Arc<Endpoints>>,
    /// Listener certificates and CA bundles.
    #[serde(skip_serializing_if = "is_default")]
    pub secrets: BTreeMap<SecretName, Arc<Secret>>,
    /// The certificates that are loaded on demand, by [name](crate::name::on_demand_certificate).
    #[serde(skip_serializing_if = "is_default")]
    pub on_demand_certificates: OrdMap<Arc<str>, Arc<Secret>>,
    /// Whether a listener or cluster presents the proxy's mesh identity.
    #[serde(skip_serializing_if = "is_default")]
    pub needs_identity: bool,
    /// The edge policies that need the data plane agent.
    #[serde(skip_serializing_if = "is_default")]
    pub agent_users: std::collections::BTreeSet<Source>,
    /// Every rate limit that a route of this gateway could have, oldest first. Listing unused ones
    /// too lets a new route leave the token buckets of the others intact.
    #[serde(skip_serializing_if = "is_default")]
    pub rate_limits: Vec<RateLimit>,
    /// The collector that receives traces.
    #[serde(skip_serializing_if = "is_default")]
    pub collector: Option<Collector>,
    /// Changes to the rendered Envoy resources by each MeshProxyPatch, in order.
    #[serde(skip_serializing_if = "is_default")]
    pub proxy_patches: Vec<Patches>,
    /// Changes to the rendered Envoy resources by a ProxyTemplate, which come last.
    #[serde(skip_serializing_if = "is_default")]
    pub patches: Option<Patches>,
}

/// The settings that all HTTP filter chains of a gateway share. They do not depend on its routes and
/// policies, because a change would drain the listeners.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HttpSettings {
    /// The Server header of all responses. `None` keeps that of the backend or the route, if any.
    #[serde(skip_serializing_if = "is_default")]
    pub server_header: Option<&'static str>,
    /// Whether responses are compressed with gzip for the clients that accept it.
    pub compression: bool,
    /// Whether the defaults are those of a Gateway, which passes on all valid traffic, instead of Kuma's.
    #[serde(skip_serializing_if = "is_default")]
    pub is_transparent: bool,
}

impl Gateway {
    /// Returns the certificate that a port loads on demand for a server name in any letter case.
    pub fn on_demand_certificate(&self, port: u32, server_name: &str) -> Option<&Arc<Secret>> {
        let hostname = crate::name::trim_trailing_dot(server_name).to_ascii_lowercase();
        let name = crate::name::on_demand_certificate(port, &hostname);
        self.on_demand_certificates.get(name.as_str())
    }

    /// Returns the patches of all policies, in the order in which they apply.
    pub fn all_patches(&self) -> impl Iterator<Item = &Patches> {
        self.proxy_patches.iter().chain(&self.patches)
    }

    /// Returns the HTTP routes of all virtual hosts. A route occurs once for each of its hosts.
    pub fn routes(&self) -> impl Iterator<Item = &Route> {
        let hosts = self
            .route_tables
            .values()
            .flat_map(|table| table.all_hosts());
        hosts.flat_map(|host| &host.routes).map(|route| &**route)
    }

    /// Returns the backends of all HTTP, TCP and UDP routes, with duplicates. Mirrors are not included.
    pub fn backends(&self) -> impl Iterator<Item = &Backend> {
        let http = self.routes().flat_map(|route| match &route.rule.action {
            Action::Forward(forward) => &forward.backends[..],
            Action::Redirect(_) | Action::Respond(_) | Action::Fail(_) => &[],
        });
        let chains = self.listeners.iter().flat_map(|listener| &listener.chains);
        http.chain(chains.flat_map(|chain| match &chain.traffic {
            Traffic::Tcp(route) => &route.backends[..],
            Traffic::Udp(backend) => std::slice::from_ref(backend),
            Traffic::Http { .. } | Traffic::Closed(_) => &[],
        }))
    }

    /// Returns the endpoints of a cluster, whether they are in the mesh or outside.
    pub fn endpoints_of(&self, cluster: &str) -> Vec<&Endpoint> {
        match self.clusters.get(cluster).map(|cluster| &cluster.upstream) {
            Some(Upstream::External { endpoints, .. }) => endpoints
                .iter()
                .map(|external| &external.endpoint)
                .collect(),
            Some(Upstream::Mesh { .. } | Upstream::Service { .. }) | None => {
                let in_mesh = self.endpoints.get(cluster).into_iter();
                in_mesh.flat_map(|in_mesh| &in_mesh.endpoints).collect()
            }
        }
    }
}

/// The settings that differ between the proxies of a gateway group.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Proxy {
    /// The proxy's resource.
    pub source: Source,
    /// The addresses that each listener binds, primary first. If empty, no listener is served.
    pub addresses: Vec<IpAddr>,
    /// The only address of the failover port. `None` if it has all of `addresses`.
    #[serde(skip_serializing_if = "is_default")]
    pub failover_address: Option<IpAddr>,
    /// The access log of HTTP requests.
    #[serde(skip_serializing_if = "is_default")]
    pub http_log: Option<AccessLog>,
    /// The access log of TCP connections.
    #[serde(skip_serializing_if = "is_default")]
    pub tcp_log: Option<AccessLog>,
    /// Tracing of HTTP requests.
    #[serde(skip_serializing_if = "is_default")]
    pub tracing: Option<Tracing>,
    /// Further access logs of filter chains, by [`Chain::log_key`].
    #[serde(skip_serializing_if = "is_default")]
    pub chain_logs: BTreeMap<String, Vec<AccessLog>>,
    /// What replaces `tracing` on filter chains, by [`Chain::log_key`].
    #[serde(skip_serializing_if = "is_default")]
    pub chain_tracing: BTreeMap<String, Tracing>,
    /// The collectors that only this proxy's settings refer to.
    #[serde(skip_serializing_if = "is_default")]
    pub collectors: Vec<Collector>,
    /// The ports that serve metrics.
    #[serde(skip_serializing_if = "is_default")]
    pub metrics: Vec<MetricsListener>,
}

impl Proxy {
    /// Returns the tracing of an HTTP filter chain.
    pub fn tracing_of(&self, chain: &Chain) -> Option<&Tracing> {
        let of_proxy = self.tracing.as_ref();
        self.chain_tracing.get(&chain.log_key()).or(of_proxy)
    }

    /// Returns all access logs of a filter chain.
    pub fn logs(&self, chain: &Chain) -> Vec<AccessLog> {
        let first = match chain.traffic {
            Traffic::Http { .. } => &self.http_log,
            Traffic::Tcp(_) | Traffic::Udp(_) => &self.tcp_log,
            Traffic::Closed(_) => return Vec::new(),
        };
        let others = self.chain_logs.get(&chain.log_key()).into_iter();
        first.iter().chain(others.flatten()).cloned().collect()
    }
}
