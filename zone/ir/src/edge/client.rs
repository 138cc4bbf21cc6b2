//! How a filter chain treats the connections of clients.

use ipnet::IpNet;
use serde::Serialize;

use super::ranges;
use crate::{Source, is_default};

/// The headers with which proxies describe a client, other than `X-Forwarded-Proto`, which Envoy maintains.
/// They are removed unless the client is a trusted proxy. Envoy then starts a new `X-Forwarded-For`.
pub const FORWARDED_HEADERS: [&str; 5] = [
    "forwarded",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-port",
    "x-real-ip",
];

/// The settings of a ClientTrafficPolicy. The default is what a chain has without one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientSettings {
    /// The policy.
    #[serde(skip_serializing_if = "is_default")]
    pub source: Option<Source>,
    /// `None` if no client may state another's address.
    #[serde(skip_serializing_if = "is_default")]
    pub trusted_proxies: Option<TrustedProxies>,
    /// Whether backends get `X-Real-IP`, `X-Forwarded-Host` and `X-Forwarded-Port`.
    #[serde(skip_serializing_if = "is_default")]
    pub sets_forwarded_headers: bool,
    /// Whether backends get `X-Forwarded-Client-Cert`.
    #[serde(skip_serializing_if = "is_default")]
    pub forwards_certificate: bool,
    /// The port that `Alt-Svc` advertises, if the chain is also served over QUIC.
    #[serde(skip_serializing_if = "is_default")]
    pub http3_port: Option<u32>,
    /// `None` redirects to the unescaped path.
    #[serde(skip_serializing_if = "is_default")]
    pub escaped_slashes: Option<EscapedSlashes>,
    /// `None` rejects the request.
    #[serde(skip_serializing_if = "is_default")]
    pub underscores: Option<Underscores>,
    /// From 1 to 1,024. `None` selects Envoy's 60.
    #[serde(skip_serializing_if = "is_default")]
    pub max_header_kib: Option<u32>,
    /// `None` selects TLS 1.2.
    #[serde(skip_serializing_if = "is_default")]
    pub min_tls: Option<TlsVersion>,
    /// `None` selects TLS 1.3.
    #[serde(skip_serializing_if = "is_default")]
    pub max_tls: Option<TlsVersion>,
}

/// The proxies in front of a gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TrustedProxies {
    /// Their addresses. Not empty.
    #[serde(serialize_with = "ranges")]
    #[serde(skip_serializing_if = "is_default")]
    pub sources: Vec<IpNet>,
    /// How many of them append to `X-Forwarded-For`.
    pub hops: u32,
    /// Whether connections start with the PROXY protocol. If so, that holds for all chains of the port,
    /// and other sources are refused.
    #[serde(skip_serializing_if = "is_default")]
    pub proxy_protocol: bool,
}

/// The handling of `%2F` and `%5C` in a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum EscapedSlashes {
    /// They stay.
    Keep,
    /// The request gets 400.
    Reject,
}

/// The handling of header names with an underscore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Underscores {
    /// The header is removed.
    Drop,
    /// The header is forwarded.
    Allow,
}

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum TlsVersion {
    /// TLS 1.2.
    Tls12,
    /// TLS 1.3.
    Tls13,
}
