//! The timeouts, retries, access log and tracing of a ClientTrafficPolicy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::json_kind::{GoDuration, IntOrString};
use crate::kinds::collector_address::{CollectorEndpoint, CollectorUrl};
use crate::validation::FieldChecker;

const DAY_MILLIS: i64 = 86_400_000;
const STDOUT: &str = "/dev/stdout";

/// The fields of a JSON line, with Envoy's operators.
/// `torii migrate verify` reads `method`, `authority` and `path`.
pub const ACCESS_LOG_FIELDS: [(&str, &str); 16] = [
    ("time", "%START_TIME%"),
    ("client", "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"),
    ("method", "%REQ(:METHOD)%"),
    ("authority", "%REQ(:AUTHORITY)%"),
    ("path", "%REQ(X-ENVOY-ORIGINAL-PATH?:PATH)%"),
    ("protocol", "%PROTOCOL%"),
    ("status", "%RESPONSE_CODE%"),
    ("flags", "%RESPONSE_FLAGS%"),
    ("bytes_received", "%BYTES_RECEIVED%"),
    ("bytes_sent", "%BYTES_SENT%"),
    ("duration_ms", "%DURATION%"),
    ("route", "%ROUTE_NAME%"),
    ("cause", "%RESPONSE_CODE_DETAILS%"),
    ("backend", "%UPSTREAM_HOST%"),
    ("request_id", "%REQ(X-REQUEST-ID)%"),
    ("user_agent", "%REQ(USER-AGENT)%"),
];

/// The timeouts of HTTP and HTTPS listeners, each at most 24h.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct GatewayTimeouts {
    /// Time from the end of a request or gRPC call to the end of its response, with all retries. `0s`
    /// disables it. Defaults to that on a Gateway, and to 15s on a MeshGateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<GoDuration>,
    /// Time for which a request, stream or WebSocket may have no data. `0s` disables it. Defaults to 30m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream_idle: Option<GoDuration>,
    /// Time for which a client's connection may have no request. Defaults to 16m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_idle: Option<GoDuration>,
    /// Time in which a client must send the headers of a request. Defaults to 10s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_headers: Option<GoDuration>,
    /// Time in which a client must send a whole request, unless the response has begun. By default, only
    /// `streamIdle` ends an upload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upload: Option<GoDuration>,
}

/// When a failed request is sent again. One that reached a backend is retried only if its method is idempotent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct GatewayRetry {
    /// Maximum number of retries, from 0 to 10. Defaults to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u32>,
    /// Response statuses from 400 to 599 to retry, besides connection errors.
    pub codes: Vec<u32>,
    /// Base interval between attempts, from 1ms to 1m. Defaults to 25ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backoff: Option<GoDuration>,
}

/// A log with one line of JSON for each request, or for each connection of a TCP or TLS listener.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct GatewayAccessLog {
    /// `/dev/stdout` (the default), or an absolute path on each proxy's host that ends in `access.log`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
}

/// Traces that are sent to an OpenTelemetry collector.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct GatewayTracing {
    /// `HOST:PORT` for OTLP over gRPC, or an `http` or `https` URL for OTLP over HTTP. A URL without a path
    /// gets `/v1/traces`. Required.
    pub endpoint: String,
    /// The share of requests that start a trace, from 0 to 100. Write a fraction as a string. Defaults to 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub percent: Option<IntOrString>,
}

impl GatewayTracing {
    /// Returns the collector, or `None` if `endpoint` is invalid. The path is empty for gRPC.
    pub fn collector(&self) -> Option<CollectorUrl> {
        if !self.endpoint.contains("://") {
            let endpoint =
                CollectorEndpoint::parse(&self.endpoint, Some(CollectorEndpoint::OTLP_PORT))?;
            return Some(CollectorUrl {
                tls: false,
                endpoint,
                path: String::new(),
            });
        }
        if self.endpoint.contains('@') {
            return None;
        }
        let mut url = CollectorUrl::parse(&self.endpoint)?;
        if url.path == "/" {
            "/v1/traces".clone_into(&mut url.path);
        }
        Some(url)
    }

    /// Returns how many of a million requests start a trace, or `None` if `percent` is invalid.
    pub fn per_million(&self) -> Option<u32> {
        let percent = self
            .percent
            .as_ref()
            .map_or(Some(100.0), IntOrString::to_f64)?;
        (0.0..=100.0)
            .contains(&percent)
            .then(|| (percent * 10_000.0).round() as u32)
    }

    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.reject_if(
            self.collector().is_none(),
            "endpoint",
            "must be HOST:PORT, or an http or https URL without a user",
        );
        checker.reject_if(
            self.per_million().is_none(),
            "percent",
            "must be a number from 0 to 100",
        );
    }
}

impl GatewayTimeouts {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        for (field, value) in [("request", self.request), ("streamIdle", self.stream_idle)] {
            let limit = value.filter(|time| time.nanos != 0);
            checker.duration_between(field, limit, (1, DAY_MILLIS), "1ms to 24h, or 0s");
        }
        for (field, value) in [
            ("connectionIdle", self.connection_idle),
            ("requestHeaders", self.request_headers),
            ("upload", self.upload),
        ] {
            checker.duration_between(field, value, (1, DAY_MILLIS), "1ms to 24h");
        }
    }
}

impl GatewayRetry {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.range("attempts", self.attempts, 0, 10);
        checker.entries("codes", &self.codes, 0, |code, checker| {
            checker.range("", Some(*code), 400, 599);
        });
        checker.duration_between("backoff", self.backoff, (1, 60_000), "1ms to 1m");
    }
}

impl GatewayAccessLog {
    /// Returns the path, or its default.
    pub fn path(&self) -> &str {
        self.path.as_deref().unwrap_or(STDOUT)
    }

    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        let path = self.path();
        checker.printable("path", path);
        // Even an administrator need not own the host, and must not append to scripts, keys or the audit log.
        let is_allowed = path == STDOUT || (path.starts_with('/') && path.ends_with("access.log"));
        checker.reject_if(
            !is_allowed,
            "path",
            "must be /dev/stdout, or an absolute path that ends in access.log",
        );
    }
}
