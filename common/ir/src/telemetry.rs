//! Access logs, tracing and metrics.

use std::net::IpAddr;
use std::sync::Arc;

use serde::Serialize;

use crate::{Source, is_default};

/// An access log of a filter chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct AccessLog {
    /// The logging backend.
    pub source: Source,
    /// Where the entries go, and what they contain.
    #[serde(flatten)]
    pub sink: LogSink,
    /// An entry is written only if all of these hold.
    #[serde(skip_serializing_if = "is_default")]
    pub conditions: Vec<LogCondition>,
}

impl AccessLog {
    /// Returns the cluster that receives the entries, if they go to a collector.
    pub fn cluster(&self) -> Option<&Arc<str>> {
        match &self.sink {
            LogSink::File { .. } => None,
            LogSink::OpenTelemetry { cluster, .. } => Some(cluster),
        }
    }
}

/// The destination and content of access log entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
pub enum LogSink {
    /// A file or pipe, with one line for each entry.
    File {
        /// Path on the proxy's host.
        path: String,
        /// Text without the trailing newline, or a map that is written as JSON.
        format: LogValue,
        /// Whether a value that is not available is left out instead of written as `-` or `null`.
        #[serde(skip_serializing_if = "is_default")]
        omit_empty_values: bool,
    },
    /// An OpenTelemetry collector.
    OpenTelemetry {
        /// Name of the [`Collector`]'s cluster.
        cluster: Arc<str>,
        /// The URL for OTLP over HTTP. `None` means gRPC.
        #[serde(skip_serializing_if = "is_default")]
        url: Option<String>,
        /// The body of a log record.
        body: LogValue,
        /// The attributes of a log record.
        attributes: Vec<(String, LogValue)>,
        /// The attributes of the proxy, as literal text.
        resource: Vec<(String, LogValue)>,
    },
}

/// The template of an access log entry, or of a part of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum LogValue {
    /// A valid Envoy [format string](crate::format).
    Text(String),
    /// Values in order.
    List(Vec<Self>),
    /// Values by key.
    Map(Vec<(String, Self)>),
}

/// A condition on the traffic that an access log entry is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum LogCondition {
    /// The client has this SPIFFE ID.
    Client(String),
    /// The client's SPIFFE ID starts with this text.
    ClientPrefix(String),
    /// The client sent this SNI.
    ServerName(String),
    /// The request matches the outbound's rule with this index.
    Rule(usize),
    /// The request does not match the outbound's rule with this index.
    NotRule(usize),
}

/// Tracing of the HTTP requests of a listener.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Tracing {
    /// The tracing backend.
    pub source: Source,
    /// Name of the [`Collector`]'s cluster.
    pub cluster: Arc<str>,
    /// Upper limit of the percentage of requests to trace, from 0 to 100. `None` means 100.
    pub sampling: Option<f64>,
    /// Percentage of the requests with `x-client-trace-id` to trace. `None` means 100.
    #[serde(skip_serializing_if = "is_default")]
    pub client_sampling: Option<f64>,
    /// Percentage of the other requests to trace. `None` means 100.
    #[serde(skip_serializing_if = "is_default")]
    pub random_sampling: Option<f64>,
    /// The field that set each of the percentages, if it is not part of the backend.
    #[serde(skip_serializing_if = "is_default")]
    pub sampling_sources: Vec<Source>,
    /// Whether a request has one span, without another one for the upstream request.
    #[serde(skip_serializing_if = "is_default")]
    pub single_span: bool,
    /// Tags that are added to each span.
    #[serde(skip_serializing_if = "is_default")]
    pub tags: Vec<SpanTag>,
    /// The collector's protocol.
    pub provider: TracingProvider,
}

/// A tag of a span.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SpanTag {
    /// `None` for a tag that identifies the proxy.
    #[serde(skip_serializing_if = "is_default")]
    pub source: Option<Source>,
    /// Not empty.
    pub name: String,
    /// The request header that has the value.
    #[serde(skip_serializing_if = "is_default")]
    pub header: Option<String>,
    /// The value, or the default if the header is missing. Empty only with a header.
    pub value: String,
}

/// The protocol of a tracing collector.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum TracingProvider {
    /// Zipkin's v2 HTTP API.
    Zipkin {
        /// Host header of the requests to the collector.
        authority: String,
        /// URL path, including the query.
        path: String,
        /// Whether spans are encoded as protobuf instead of JSON.
        protobuf: bool,
        /// Whether trace IDs have 128 bits instead of 64.
        trace_id_128bit: bool,
        /// Whether client and server spans share a context. `None` means that they do.
        shared_span_context: Option<bool>,
        /// Whether the span of the upstream request is a client span of its own.
        #[serde(skip_serializing_if = "is_default")]
        split_spans: bool,
    },
    /// A Datadog agent.
    Datadog {
        /// Service name of the spans.
        service: String,
    },
    /// An OpenTelemetry collector.
    OpenTelemetry {
        /// Service name of the spans.
        service: String,
        /// The URL for OTLP over HTTP. `None` means gRPC.
        #[serde(skip_serializing_if = "is_default")]
        url: Option<String>,
    },
}

/// The address of a collector of traces or access logs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Collector {
    /// The field that has the address.
    pub source: Source,
    /// Name of the cluster, which starts with one of the prefixes in [`name`](crate::name).
    pub cluster: Arc<str>,
    /// A DNS name, or an IP address without brackets.
    pub host: String,
    /// From 1 to 65535.
    pub port: u32,
    /// Whether to connect with TLS.
    pub tls: bool,
    /// Path of the CA certificates that verify the collector. `None` accepts any certificate.
    #[serde(skip_serializing_if = "is_default")]
    pub trusted_ca: Option<Arc<str>>,
    /// Whether to use HTTP/2, as gRPC requires.
    #[serde(skip_serializing_if = "is_default")]
    pub http2: bool,
}

/// A port on which Prometheus scrapes Envoy's statistics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MetricsListener {
    /// The metrics backend.
    pub source: Source,
    /// Name of the Envoy listener, which starts with
    /// [`METRICS_PREFIX`](crate::name::METRICS_PREFIX).
    pub name: String,
    /// The proxy's address.
    pub address: IpAddr,
    /// From 1 to 65535.
    pub port: u32,
    /// The only path that is served. Starts with `/`.
    pub path: String,
    /// Whether statistics that never changed are included.
    pub include_unused: bool,
    /// `None` serves plaintext.
    #[serde(skip_serializing_if = "is_default")]
    pub tls: Option<CertificateFiles>,
    /// Where the statistics come from.
    pub admin: AdminAddress,
}

/// The paths of a certificate chain and its private key on a proxy's host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CertificateFiles {
    /// The PEM certificates.
    pub chain: Arc<str>,
    /// The PEM key.
    pub key: Arc<str>,
}

/// The address of an Envoy's own admin interface.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum AdminAddress {
    /// A TCP port on 127.0.0.1.
    Port(u16),
    /// The path of a Unix socket.
    Socket(Arc<str>),
}

/// The fields of the line that Envoy writes to the agent for each request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TrafficFormat {
    /// The outcome, duration, port, cluster, route and gRPC status.
    #[default]
    GrpcStatus,
    /// Also the method, host and path.
    Samples,
}

/// The telemetry settings that a data plane agent reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AgentTelemetry {
    /// Envoy's admin interface, if it has one.
    pub admin: Option<AdminAddress>,
    /// The address of the Kubernetes node.
    pub host_ip: Option<IpAddr>,
    /// The name of the Kubernetes node.
    pub node_name: Option<Arc<str>>,
    /// The certificate of the metrics port.
    pub certificate: Option<CertificateFiles>,
    /// Path of the pipe from which the agent counts a gateway's requests.
    pub traffic_pipe: Option<Arc<str>>,
    /// What Envoy writes to that pipe.
    pub traffic_format: TrafficFormat,
    /// Whether the agent also reads a line for each TLS connection from that pipe.
    pub counts_handshakes: bool,
    /// Whether the agent can parse how long a canceled request has waited.
    pub traffic_waits: bool,
    /// Whether the agent serves on-demand certificates on its policy socket.
    pub serves_certificates: bool,
    /// Path of the socket on which the agent checks passwords and forwards rate limit requests.
    pub policy_socket: Option<Arc<str>>,
}

impl AgentTelemetry {
    /// The file name of [`Self::traffic_pipe`].
    pub const TRAFFIC_PIPE_NAME: &str = "traffic.pipe";

    /// The settings of `kuma-dp` by default, which are assumed when there is no agent to ask.
    pub const ASSUMED: Self = Self {
        admin: Some(AdminAddress::Port(9901)),
        host_ip: None,
        node_name: None,
        certificate: None,
        traffic_pipe: None,
        traffic_format: TrafficFormat::GrpcStatus,
        counts_handshakes: false,
        traffic_waits: false,
        serves_certificates: true,
        policy_socket: None,
    };
}
