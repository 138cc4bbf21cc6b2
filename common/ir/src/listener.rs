//! Listeners and their filter chains.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Serialize;

use crate::{Backend, Duration, SecretName, Source, Sourced, is_default};

/// A port of a gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Listener {
    /// The first valid listener with this port in the gateway resource.
    pub source: Source,
    /// Name of the Envoy listener.
    pub name: String,
    /// From 1 to 65535.
    pub port: u32,
    /// Maximum number of open connections.
    #[serde(skip_serializing_if = "is_default")]
    pub connection_limit: Option<u32>,
    /// Most specific server name first. If empty, the port is not opened.
    pub chains: Vec<Chain>,
}

impl Listener {
    /// Returns the name of the Envoy listener that serves HTTP/3 on the same port.
    pub fn quic_name(&self) -> String {
        format!("{}:quic", self.name)
    }

    /// Returns whether the port is a UDP port, which may have the same number as a TCP port.
    pub fn is_udp(&self) -> bool {
        let first = self.chains.first();
        first.is_some_and(|chain| matches!(chain.traffic, Traffic::Udp(_)))
    }
}

/// The handling of the connections that have one server name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Chain {
    /// The first listener that the chain serves.
    pub source: Source,
    /// The SNI that selects the chain: a hostname, `*.DOMAIN`, or `*` for any.
    pub server_name: String,
    /// The use of TLS between the client and the proxy.
    pub tls: DownstreamTls,
    /// The certificates in `tls` that are each served for only one server name, by that name.
    #[serde(skip_serializing_if = "is_default")]
    pub sni_certificates: BTreeMap<String, SecretName>,
    /// `None` if a chain that terminates TLS does not ask for a client certificate.
    #[serde(skip_serializing_if = "is_default")]
    pub client_validation: Option<ClientVerification>,
    /// The treatment of clients.
    #[serde(skip_serializing_if = "is_default")]
    pub client: crate::edge::ClientSettings,
    /// `None` if new connections are not limited.
    #[serde(skip_serializing_if = "is_default")]
    pub connection_rate: Option<ConnectionRate>,
    /// The largest number of [faults](crate::VirtualHost::faults) of a virtual host, minus one.
    #[serde(skip)]
    pub extra_fault_filters: usize,
    /// Where the traffic goes.
    pub traffic: Traffic,
    /// `None` selects Torii's defaults. TCP traffic has its own idle timeout instead.
    #[serde(skip_serializing_if = "is_default")]
    pub timeouts: Option<ClientTimeouts>,
}

impl Chain {
    /// Returns whether the chain loads its certificates on demand.
    pub const fn is_on_demand(&self) -> bool {
        matches!(self.tls, DownstreamTls::OnDemand { .. })
    }

    /// Returns the certificates for the server names that have none in `sni_certificates`.
    pub fn default_certificates(&self) -> Vec<SecretName> {
        let DownstreamTls::Terminate(all) = &self.tls else {
            return Vec::new();
        };
        let taken: BTreeSet<_> = self.sni_certificates.values().collect();
        all.iter()
            .filter(|name| !taken.contains(name))
            .cloned()
            .collect()
    }

    /// Returns a chain for each of `sni_certificates`, and one for all other server names. Envoy drains a
    /// chain whose list of certificates changes, so a new hostname must not extend the list of another.
    pub fn split_by_server_name(&self) -> Vec<Cow<'_, Self>> {
        if self.sni_certificates.is_empty() {
            return vec![Cow::Borrowed(self)];
        }
        let mut rest = self.clone();
        rest.sni_certificates.clear();
        rest.tls = DownstreamTls::Passthrough;
        let mut chains = Vec::new();
        for (server_name, certificate) in &self.sni_certificates {
            chains.push(Cow::Owned(Self {
                server_name: server_name.clone(),
                tls: DownstreamTls::Terminate(vec![certificate.clone()]),
                ..rest.clone()
            }));
        }
        let others = self.default_certificates();
        if others.is_empty() {
            rest.traffic = Traffic::Closed("the server name has no certificate");
            rest.client.http3_port = None;
            rest.connection_rate = None;
        } else {
            rest.tls = DownstreamTls::Terminate(others);
        }
        chains.push(Cow::Owned(rest));
        chains
    }

    /// Returns the key of the chain in [`Proxy::chain_logs`](crate::Proxy::chain_logs): the field of
    /// its source, and also the resource if that is not the gateway.
    pub fn log_key(&self) -> String {
        let Source { resource, field } = &self.source;
        match resource.kind {
            "ListenerSet" => format!("{resource}: {field}"),
            _ => field.to_string(),
        }
    }
}

/// The validation of client certificates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientVerification {
    /// The trusted CAs.
    pub ca: SecretName,
    /// Whether a client without a valid certificate is accepted too.
    #[serde(skip_serializing_if = "is_default")]
    pub insecure_fallback: bool,
    /// Whether a client may have no certificate, although an invalid one is refused.
    #[serde(skip_serializing_if = "is_default")]
    pub is_optional: bool,
}

/// Timeouts of the HTTP connections of clients. Zero disables a timeout, and `None` selects
/// Torii's default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientTimeouts {
    /// Idle timeout of a connection without active requests.
    #[serde(skip_serializing_if = "is_default")]
    pub idle: Option<Sourced<Duration>>,
    /// Timeout from the first byte of a request to the end of its headers.
    #[serde(skip_serializing_if = "is_default")]
    pub request_headers: Option<Sourced<Duration>>,
    /// Idle timeout of a request until a route replaces it.
    #[serde(skip_serializing_if = "is_default")]
    pub stream_idle: Option<Sourced<Duration>>,
    /// Timeout for receiving a whole request.
    #[serde(skip_serializing_if = "is_default")]
    pub request: Option<Sourced<Duration>>,
}

/// A token bucket for new connections, which each proxy keeps for each filter chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ConnectionRate {
    /// The policy.
    pub source: Source,
    /// Connections per interval, at least 1.
    pub connections: u32,
    /// At least 50 ms.
    pub interval: Duration,
}

/// The use of TLS on a filter chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum DownstreamTls {
    /// Plaintext, or bytes that the chain does not inspect.
    None,
    /// TLS that is passed through to the backend.
    Passthrough,
    /// TLS that is terminated with these certificates, of which there is at least one.
    Terminate(Vec<SecretName>),
    /// TLS that is terminated with the [certificate](crate::Gateway::on_demand_certificate) of the server
    /// name. The handshake fails if there is none. A request for any other host than the server name
    /// gets 421.
    OnDemand {
        /// The port of the listener.
        port: u32,
    },
    /// mTLS from the proxies of any mesh (gateway-xds §2.6).
    Mesh,
}

/// The protocol and destination of a filter chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Traffic {
    /// HTTP requests.
    Http {
        /// Key in [`Gateway::route_tables`](crate::Gateway::route_tables).
        route_table: Arc<str>,
    },
    /// TCP connections.
    Tcp(TcpRoute),
    /// UDP datagrams, in the only chain of a listener. Envoy cannot split them between clusters, so
    /// one cluster has the endpoints of all backends.
    Udp(Backend),
    /// Connections are closed, for this reason. Unlike a missing chain, this keeps them from a chain
    /// with a less specific server name.
    Closed(&'static str),
}

/// The backends and connection settings of a TCP proxy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TcpRoute {
    /// Sorted by cluster name. Never empty, and no weight is zero.
    pub backends: Vec<Backend>,
    /// The connections of clients that fail one of these are closed before a backend is contacted.
    #[serde(skip_serializing_if = "is_default")]
    pub addresses: Vec<crate::edge::AddressRule>,
    /// The policies that those rules are from.
    #[serde(skip)]
    pub checks: Vec<Arc<crate::edge::AccessCheck>>,
    /// Maximum number of connection attempts, at least 1. `None` means one attempt.
    #[serde(skip_serializing_if = "is_default")]
    pub max_connect_attempts: Option<Sourced<u32>>,
    /// Idle timeout of a connection. Zero disables it.
    pub idle_timeout: Sourced<Duration>,
}
