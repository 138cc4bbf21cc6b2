//! The addresses of the collectors that telemetry policies refer to.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

use http::Uri;
use http::uri::Authority;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::hostname;
use crate::validation::FieldChecker;

/// The host and port of a collector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CollectorEndpoint {
    /// A DNS name, or an IP address without brackets.
    pub host: String,
    /// Not zero.
    pub port: u16,
}

impl CollectorEndpoint {
    /// The port of OTLP over gRPC.
    pub const OTLP_PORT: u16 = 4317;

    /// Returns `None` if the host is not a DNS name or an IP address, or the port is out of range.
    pub fn new(host: &str, port: u32) -> Option<Self> {
        let is_name =
            !host.is_empty() && !host.contains('*') && hostname::normalize(host).is_some();
        let port = u16::try_from(port).ok().filter(|port| *port > 0)?;
        (is_name || host.parse::<IpAddr>().is_ok()).then(|| Self {
            host: host.to_owned(),
            port,
        })
    }

    /// Parses `HOST:PORT`, or `HOST` if there is a default port.
    pub fn parse(text: &str, default_port: Option<u16>) -> Option<Self> {
        if text.parse::<Ipv6Addr>().is_ok() {
            return Self::new(text, default_port?.into());
        }
        let authority: Authority = text.parse().ok()?;
        let port = match text.strip_prefix(authority.host())? {
            "" => default_port?,
            _ => authority.port_u16()?,
        };
        Self::new(authority.host().trim_matches(['[', ']']), port.into())
    }
}

impl fmt::Display for CollectorEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// The HTTP or HTTPS URL of a collector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CollectorUrl {
    /// Whether the scheme is `https`.
    pub tls: bool,
    /// The host, and the port or the scheme's default.
    pub endpoint: CollectorEndpoint,
    /// The path, including the query.
    pub path: String,
}

impl CollectorUrl {
    /// Parses a URL. User info is dropped, because Envoy would send it in the Host header.
    pub fn parse(text: &str) -> Option<Self> {
        let url: Uri = text.parse().ok()?;
        let (tls, port) = match url.scheme_str()? {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return None,
        };
        let host = url.authority()?.as_str().rsplit('@').next()?;
        Some(Self {
            tls,
            endpoint: CollectorEndpoint::parse(host, Some(port))?,
            path: url.path_and_query()?.to_string(),
        })
    }
}

/// An OpenTelemetry collector. Exactly one field must be set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct OtlpTarget {
    /// `HOST:PORT` of a collector that accepts gRPC. The port defaults to 4317. Deprecated in favor
    /// of `backendRef`.
    pub endpoint: String,
    /// A MeshOpenTelemetryBackend.
    pub backend_ref: Option<OtlpBackendRef>,
}

/// A reference to a MeshOpenTelemetryBackend.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct OtlpBackendRef {
    /// The kind of the resource.
    pub kind: OtlpBackendKind,
    /// Labels that the resource must have, such as `kuma.io/display-name`. The oldest match is used.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
}

/// The kinds that describe a collector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum OtlpBackendKind {
    /// A MeshOpenTelemetryBackend.
    MeshOpenTelemetryBackend,
}

impl OtlpTarget {
    /// Why an endpoint cannot be used.
    pub const INVALID_ENDPOINT: &str = "must be in host:port format";

    /// Checks an `openTelemetry` field with Kuma's rules.
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        match (&self.backend_ref, self.endpoint.is_empty()) {
            (Some(_), false) => checker.reject(
                "",
                "openTelemetry must have only one type defined: endpoint, backendRef",
            ),
            (None, true) => checker.reject(
                "",
                "openTelemetry must have exactly one defined: endpoint, backendRef",
            ),
            (Some(backend), true) if backend.labels.is_empty() => checker.reject(
                "backendRef",
                "backendRef must have exactly one defined: labels",
            ),
            (None, false) if self.endpoint.contains(['/', '?', '#']) => {
                checker.reject("endpoint", "must be in host:port format, not a URL")
            }
            (None, false) if self.parse_endpoint().is_none() => {
                checker.reject("endpoint", Self::INVALID_ENDPOINT)
            }
            _ => {}
        }
    }

    /// Adds Kuma's deprecation warning for an `openTelemetry` field.
    pub(super) fn warn(&self, checker: &mut FieldChecker<'_>) {
        let reason = "openTelemetry.endpoint is deprecated, use openTelemetry.backendRef with a MeshOpenTelemetryBackend resource instead";
        checker.reject_if(self.backend_ref.is_none(), "endpoint", reason);
    }

    /// Parses `endpoint`.
    pub fn parse_endpoint(&self) -> Option<CollectorEndpoint> {
        CollectorEndpoint::parse(&self.endpoint, Some(CollectorEndpoint::OTLP_PORT))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_needs_host_and_valid_port() {
        let parse = |text| CollectorEndpoint::parse(text, Some(9)).map(|found| found.to_string());
        for (text, expected) in [
            ("otel.obs", "otel.obs:9"),
            ("10.0.0.1:80", "10.0.0.1:80"),
            ("[::1]:80", "[::1]:80"),
            ("2001:db8::1", "[2001:db8::1]:9"),
        ] {
            assert_eq!(parse(text).as_deref(), Some(expected));
        }
        for text in ["", ":80", "a:0", "a:65536", "a:x", "a b:1", "u@a:1", "*:1"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn url_has_default_port_and_no_user_info() {
        let url = CollectorUrl::parse("https://user:secret@zipkin/api?x=1").unwrap();
        let parts = (url.tls, url.endpoint.to_string(), &*url.path);
        assert_eq!(parts, (true, "zipkin:443".to_owned(), "/api?x=1"));
        assert_eq!(CollectorUrl::parse("zipkin:9411/api"), None);
    }
}
