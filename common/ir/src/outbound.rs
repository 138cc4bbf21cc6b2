//! The outbounds of a sidecar.

use std::sync::Arc;

use serde::Serialize;

use torii_core::tags::Tags;

use crate::{
    AccessLog, Cluster, Duration, Endpoints, RateLimit, Retry, Route, Source, Sourced, TcpRoute,
    Tracing, is_default,
};

/// A listener for the application's connections to one address and port.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outbound {
    /// The outbound in the Dataplane, or the Mesh for one that is generated.
    pub source: Source,
    /// Name of the Envoy listener.
    pub name: String,
    /// The IP address that the application connects to.
    pub address: String,
    /// From 1 to 65535.
    pub port: u32,
    /// Whether connections are redirected to the listener, which then binds no port.
    #[serde(skip_serializing_if = "is_default")]
    pub transparent: bool,
    /// The service that the application calls.
    pub service: String,
    /// The tags of that service, without its mesh.
    pub tags: Tags,
    /// Access logs of the requests or connections.
    #[serde(skip_serializing_if = "is_default")]
    pub logs: Vec<AccessLog>,
    /// Where the traffic goes.
    pub traffic: OutboundTraffic,
    /// The destinations, each once. One that cannot be served is missing, and its traffic fails.
    pub clusters: Vec<OutboundCluster>,
}

/// The protocol and the routes of an outbound.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum OutboundTraffic {
    /// HTTP requests.
    Http(Box<HttpOutbound>),
    /// TCP connections, in the order of their policy. An invalid backend closes them.
    Tcp(Box<TcpRoute>),
}

/// The handling of the application's HTTP requests.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HttpOutbound {
    /// The first match wins, and a request without one gets 404. Each is one Envoy route, so the
    /// prefix of a MeshHTTPRoute is two routes with the same ID. Backends are in document order and
    /// have the source of their route.
    pub routes: Vec<Route>,
    /// A name that only outbounds with the same routes have, and that does not change with them. Set for
    /// the pods of a service, so that Envoy gets their routes once.
    #[serde(skip)]
    pub shared_routes: Option<Arc<str>>,
    /// Like [`VirtualHost::common_retry`](crate::VirtualHost::common_retry).
    #[serde(skip)]
    pub common_retry: Option<Retry>,
    /// Whether `.` and `..` are resolved in a path before the routes are matched.
    #[serde(skip_serializing_if = "is_default")]
    pub normalizes_path: bool,
    /// Whether the service uses gRPC.
    #[serde(skip_serializing_if = "is_default")]
    pub grpc: bool,
    /// Whether a destination is outside the mesh, so that a rate limit may be added later.
    #[serde(skip_serializing_if = "is_default")]
    pub external: bool,
    /// The limit of each route.
    #[serde(skip_serializing_if = "is_default")]
    pub rate_limit: Option<RateLimit>,
    /// Idle timeout of a connection without active requests.
    pub idle_timeout: Sourced<Duration>,
    /// Timeout from the first byte of a request to the end of its headers. Never zero.
    #[serde(skip_serializing_if = "is_default")]
    pub request_headers_timeout: Option<Sourced<Duration>>,
    /// Tracing of the requests.
    #[serde(skip_serializing_if = "is_default")]
    pub tracing: Option<Tracing>,
    /// Literal value of the [`TAGS`](crate::header::TAGS) header, which replaces the application's.
    pub tags_header: Arc<str>,
}

/// A destination of an outbound.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OutboundCluster {
    /// Name of the Envoy cluster.
    pub name: Arc<str>,
    /// The settings of the connections.
    #[serde(flatten)]
    pub cluster: Cluster,
    /// `None` for a pod or a destination outside the mesh.
    #[serde(skip_serializing_if = "is_default")]
    pub endpoints: Option<Endpoints>,
    /// Whether connections go to the address that the application chose.
    #[serde(skip_serializing_if = "is_default")]
    pub is_pod: bool,
}
