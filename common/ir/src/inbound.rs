//! The inbounds of a sidecar. A zone egress treats the clients of an external service the same way.

use std::net::IpAddr;
use std::sync::Arc;

use serde::Serialize;

use torii_core::tags::Tags;

use crate::{
    AccessLog, AccessRules, CircuitBreaker, ClientCondition, ConnectionRate, Duration,
    FaultInjection, Protocol, RateLimit, Source, Sourced, SpiffeIdPattern, Timeouts, TlsLimits,
    Tracing, TrafficPolicy, is_default,
};

/// A listener for the connections to an application.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Inbound {
    /// The inbound in the Dataplane.
    pub source: Source,
    /// Name of the Envoy listener.
    pub name: String,
    /// The IP address that clients connect to.
    pub address: String,
    /// From 1 to 65535.
    pub port: u32,
    /// Whether connections are redirected to the listener, which then binds no port.
    #[serde(skip_serializing_if = "is_default")]
    pub transparent: bool,
    /// The tags of the service.
    pub tags: Tags,
    /// The clients that may connect.
    pub mtls: MtlsMode,
    /// `None` selects Envoy's defaults.
    #[serde(skip_serializing_if = "is_default")]
    pub tls_limits: Option<TlsLimits>,
    /// The handling of the traffic.
    #[serde(flatten)]
    pub chain: InboundChain,
    /// Where the traffic goes.
    pub application: Application,
}

/// The mTLS mode of inbound connections (mesh-traffic §1.9).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum MtlsMode {
    /// The mesh has no mTLS.
    Off,
    /// Accepts only mTLS from proxies of the mesh.
    Strict,
    /// Accepts mTLS from proxies of the mesh, and any other client without checking permissions.
    Permissive,
}

/// The application behind an inbound.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Application {
    /// An IP address or a DNS name.
    pub address: String,
    /// From 1 to 65535.
    pub port: u32,
    /// The address, if connections to it must avoid being redirected back to the sidecar.
    #[serde(skip_serializing_if = "is_default")]
    pub redirected_ip: Option<IpAddr>,
    /// Timeouts of the connections.
    pub timeouts: Timeouts,
    /// Connection limits and passive health checking.
    pub circuit_breaker: CircuitBreaker,
    /// If not, only the limits of `circuit_breaker` apply.
    #[serde(skip_serializing_if = "is_default")]
    pub detects_outliers: bool,
}

/// The policies between the clients of a service and its cluster.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct InboundChain {
    /// The mesh of the service and of its clients.
    pub mesh: Arc<str>,
    /// Name of the service.
    pub service: String,
    /// Name of the Envoy cluster.
    pub cluster: String,
    /// Never UDP. The settings of requests have no effect on TCP.
    pub protocol: Protocol,
    /// Whether the service uses gRPC.
    #[serde(skip_serializing_if = "is_default")]
    pub grpc: bool,
    /// Whether the service is outside the mesh. It then gets its own hostname in the Host header,
    /// and not the client's identity.
    #[serde(skip_serializing_if = "is_default")]
    pub external: bool,
    /// The connections of clients that fail one of these are closed.
    #[serde(skip_serializing_if = "is_default")]
    pub connection_permissions: Vec<Permission>,
    /// The requests of clients that fail this get 403.
    #[serde(skip_serializing_if = "is_default")]
    pub request_permission: Option<Permission>,
    /// If not, `request_permission` applies only to draining connections from when it was enforced.
    #[serde(skip_serializing_if = "is_default")]
    pub authorizes_requests: bool,
    /// `None` if new connections are not limited.
    #[serde(skip_serializing_if = "is_default")]
    pub connection_rate: Option<ConnectionRate>,
    /// The first entry that matches a request applies. `None` exempts its clients.
    #[serde(skip_serializing_if = "is_default")]
    pub rate_limits: Vec<ForClients<Option<RateLimit>>>,
    /// Every entry that matches a request applies.
    #[serde(skip_serializing_if = "is_default")]
    pub faults: Vec<ForClients<FaultInjection>>,
    /// Idle timeout of a TCP connection.
    pub tcp_idle_timeout: Sourced<Duration>,
    /// Timeout from the first byte of a request to the end of its headers. Never zero.
    #[serde(skip_serializing_if = "is_default")]
    pub request_headers_timeout: Option<Sourced<Duration>>,
    /// The timeouts and the hash of requests.
    #[serde(skip_serializing_if = "is_default")]
    pub requests: TrafficPolicy,
    /// Overrides of the timeouts in `requests`. The first entry that matches a client applies.
    #[serde(skip_serializing_if = "is_default")]
    pub client_timeouts: Vec<ClientRequestTimeouts>,
    /// Access logs of the requests or connections.
    #[serde(skip_serializing_if = "is_default")]
    pub logs: Vec<AccessLog>,
    /// Tracing of the requests.
    #[serde(skip_serializing_if = "is_default")]
    pub tracing: Option<Tracing>,
}

impl InboundChain {
    /// Idle timeout of the connections from other proxies, unless a policy sets one (policies §7.2).
    pub const IDLE_TIMEOUT: Duration = Duration::from_millis(7_200_000);

    /// Returns whether the traffic consists of HTTP requests.
    pub fn is_http(&self) -> bool {
        matches!(self.protocol, Protocol::Http1 | Protocol::Http2)
    }
}

/// The clients that a service accepts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Permission {
    /// Every client that can connect.
    Open,
    /// The clients that match one of the conditions.
    Listed(Sourced<Vec<ClientCondition>>),
    /// The clients that the rules allow.
    Rules(AccessRules),
}

/// A policy value for the requests of some clients.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ForClients<T> {
    /// The clients.
    pub clients: Clients,
    /// The value.
    pub value: T,
}

/// The senders of requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Clients {
    /// The sidecars and gateways that match one of these selectors, in which `*` is any value. Never
    /// empty. A fault that a gateway has already applied is skipped.
    Selectors(Vec<Tags>),
    /// The clients that match a condition. Tags match only sidecars.
    Matching {
        /// Never has a server name.
        client: ClientCondition,
        /// The clients that are left out. Each has tags.
        #[serde(skip_serializing_if = "is_default")]
        except: Vec<ClientCondition>,
    },
}

/// The timeouts of the requests from some clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientRequestTimeouts {
    /// The identity of the clients.
    pub client: SpiffeIdPattern,
    /// Timeout from the end of a request to the end of its response.
    pub request: Option<Sourced<Duration>>,
    /// Idle timeout of a request.
    pub stream_idle: Option<Sourced<Duration>>,
}
