//! The root nodes of sidecars, zone ingresses and zone egresses.

use serde::Serialize;

use crate::{
    CircuitBreaker, Cluster, Endpoints, Inbound, InboundChain, Outbound, Patches, Source,
    is_default,
};

/// The inbounds and outbounds of a sidecar or delegated gateway.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Sidecar {
    /// The Dataplane.
    pub source: Source,
    /// In document order.
    pub inbounds: Vec<Inbound>,
    /// Those of the Dataplane, followed by those for hostnames and for other addresses.
    pub outbounds: Vec<Outbound>,
    /// Changes to the rendered Envoy resources by each MeshProxyPatch, in order.
    #[serde(skip_serializing_if = "is_default")]
    pub patches: Vec<Patches>,
}

/// A zone ingress or egress, which routes TLS connections by their server name.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ZoneProxy {
    /// The ZoneIngress or ZoneEgress.
    pub source: Source,
    /// Name of the Envoy listener.
    pub name: String,
    /// The IP address to listen on. `None` if connections arrive through reverse tunnels.
    pub address: Option<String>,
    /// The port to listen on.
    pub port: u32,
    /// Each server name occurs once. Connections with other names are closed.
    pub routes: Vec<SniRoute>,
    /// The circuit breaker toward other proxies. Policies set limits in the clients' proxies.
    pub circuit_breaker: CircuitBreaker,
}

/// The destination of some server names.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SniRoute {
    /// Lowercase, as Envoy compares them. Never empty.
    pub server_names: Vec<String>,
    /// Name of the Envoy cluster.
    pub cluster: String,
    /// Where the connections go.
    pub target: SniTarget,
}

/// What a zone proxy does with a connection.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum SniTarget {
    /// Passes it to another proxy, without terminating TLS.
    Proxies(Endpoints),
    /// Terminates mTLS, and connects to a service outside the mesh.
    External {
        /// The policies for the clients.
        chain: Box<InboundChain>,
        /// The service.
        cluster: Box<Cluster>,
    },
}
