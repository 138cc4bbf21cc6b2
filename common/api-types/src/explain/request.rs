//! The client request to explain, and its construction from a URL.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An HTTP/1.1 request to a gateway, as the client sends it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GatewayRequest {
    /// Whether the client uses TLS.
    pub tls: bool,
    /// Destination port. `None` selects the scheme's default port, or else the only listener for
    /// the scheme.
    pub port: Option<u16>,
    /// SNI of the TLS handshake.
    pub server_name: Option<String>,
    /// Value of the Host header.
    pub authority: String,
    /// HTTP method.
    pub method: String,
    /// Path and query, as in the request line.
    pub target: String,
    /// All other headers, in order.
    pub headers: Vec<(String, String)>,
    /// The address from which the client connects, or that the PROXY protocol states. If it is that
    /// of a trusted proxy, `X-Forwarded-For` is evaluated. Without it, address rules are not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub client_ip: Option<IpAddr>,
}

impl fmt::Debug for GatewayRequest {
    /// Omits header values, which can be credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.headers.iter().map(|(name, _)| name.as_str()).collect();
        f.debug_struct("GatewayRequest")
            .field("tls", &self.tls)
            .field("port", &self.port)
            .field("server_name", &self.server_name)
            .field("authority", &self.authority)
            .field("method", &self.method)
            .field("target", &self.target)
            .field("headers", &names)
            .field("client_ip", &self.client_ip)
            .finish()
    }
}

/// Error returned for an invalid request URL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid URL '{url}': {reason}")]
pub struct UrlError {
    /// The rejected input.
    pub url: String,
    /// What is wrong and how to fix it.
    pub reason: &'static str,
}

impl GatewayRequest {
    /// Creates a GET request for `url`. Like a typical client, drops the fragment and uses the host
    /// as the SNI.
    ///
    /// # Errors
    /// Returns an error if `url` is not a valid `http` or `https` URL, or `tcp://HOST:PORT`.
    pub fn get(url: &str) -> Result<Self, UrlError> {
        let invalid = |reason| UrlError {
            url: url.to_owned(),
            reason,
        };
        let (scheme, rest) = url
            .split_once("://")
            .ok_or_else(|| invalid("must start with http:// or https://"))?;
        let tls = match scheme.to_ascii_lowercase().as_str() {
            "http" | "tcp" => false,
            "https" => true,
            _ => return Err(invalid("must start with http:// or https://")),
        };
        let rest = rest.split_once('#').map_or(rest, |(before, _)| before);
        let end = rest.find(['/', '?']).unwrap_or(rest.len());
        let (authority, target) = rest.split_at(end);
        if authority.contains('@') {
            return Err(invalid(
                "must not contain user information; use an authorization header",
            ));
        }
        let (host, port) = host_and_port(authority);
        if host.is_empty() || host == "[]" {
            return Err(invalid("missing host"));
        }
        if url.contains(|c: char| c.is_whitespace() || c.is_control()) {
            return Err(invalid(
                "must not contain whitespace or control characters; encode spaces as %20",
            ));
        }
        let port = match port {
            None | Some("") if scheme.eq_ignore_ascii_case("tcp") => {
                return Err(invalid("needs a port, as in tcp://example.com:5432"));
            }
            None | Some("") => None,
            Some(digits) => match digits.parse::<u16>() {
                Ok(port) if port > 0 => Some(port),
                _ => return Err(invalid("the port must be a number from 1 to 65535")),
            },
        };
        let is_hostname = !host.starts_with('[') && host.parse::<IpAddr>().is_err();
        // Clients omit the scheme's default port from the Host header.
        let explicit_port = port.filter(|port| *port != default_port(tls));
        Ok(Self {
            tls,
            port,
            // RFC 6066 §3: the SNI has no trailing dot.
            server_name: (tls && is_hostname).then(|| host.trim_end_matches('.').to_owned()),
            authority: explicit_port
                .map_or_else(|| host.to_owned(), |port| format!("{host}:{port}")),
            method: "GET".to_owned(),
            target: match target.strip_prefix('?') {
                Some(_) => format!("/{target}"),
                None if target.is_empty() => "/".to_owned(),
                None => target.to_owned(),
            },
            headers: Vec::new(),
            client_ip: None,
        })
    }

    /// Returns the Host header without the port.
    pub fn host(&self) -> &str {
        host_and_port(&self.authority).0
    }

    /// Returns `http` or `https`.
    pub fn scheme(&self) -> &'static str {
        if self.tls { "https" } else { "http" }
    }
}

/// Returns the default port of the scheme.
pub fn default_port(tls: bool) -> u16 {
    if tls { 443 } else { 80 }
}

/// Splits a Host header as Envoy does: at the last colon, unless that is inside an IPv6 address.
pub fn host_and_port(authority: &str) -> (&str, Option<&str>) {
    match authority.rfind(':') {
        Some(at) if authority.rfind(']').is_none_or(|end| end < at) => {
            (&authority[..at], Some(&authority[at + 1..]))
        }
        _ => (authority, None),
    }
}
