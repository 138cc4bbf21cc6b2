//! Access logs and tracing.

use std::sync::Arc;

use serde::Serialize;

use crate::Source;

/// An access log that the proxy writes to a file or pipe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct AccessLog {
    /// The logging backend.
    pub source: Source,
    /// Path on the proxy's host.
    pub path: String,
    /// A valid Envoy [format string](crate::format), without the trailing newline.
    pub format: String,
}

/// Tracing of the HTTP requests of a listener.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Tracing {
    /// The tracing backend.
    pub source: Source,
    /// Name of the [`Collector`]'s cluster.
    pub cluster: Arc<str>,
    /// Percentage of requests to trace, from 0 to 100. `None` traces all.
    pub sampling: Option<f64>,
    /// The collector's protocol.
    pub provider: TracingProvider,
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
    },
    /// A Datadog agent.
    Datadog {
        /// Service name of the spans.
        service: String,
    },
}

/// The address of a tracing collector.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Collector {
    /// The tracing backend.
    pub source: Source,
    /// Name of the cluster, which starts with
    /// [`COLLECTOR_PREFIX`](crate::name::COLLECTOR_PREFIX).
    pub cluster: Arc<str>,
    /// A DNS name, or an IP address without brackets.
    pub host: String,
    /// From 1 to 65535.
    pub port: u32,
    /// Whether to connect with TLS. The collector's certificate is not verified.
    pub tls: bool,
}
