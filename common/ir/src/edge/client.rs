//! How a filter chain treats the connections of clients.

use std::collections::BTreeSet;
use std::sync::Arc;

use ipnet::IpNet;
use serde::Serialize;

use super::{FieldOrigin, ranges};
use crate::{AccessLog, Duration, HttpSettings, Retry, Source, Sourced, is_default};

/// The headers with which proxies describe a client, other than `X-Forwarded-Proto`, which Envoy maintains.
/// They are removed unless the client is a trusted proxy. Envoy then starts a new `X-Forwarded-For`.
pub const FORWARDED_HEADERS: [&str; 5] = [
    "forwarded",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-port",
    "x-real-ip",
];

/// The upgrades of a Gateway. Envoy needs the name of each, and has no wildcard.
const KNOWN_UPGRADES: [&str; 7] = [
    "websocket",
    "spdy/3.1",
    "tcp",
    "derp",
    "tailscale-control-protocol",
    "proxmox-backup-protocol-v1",
    "proxmox-backup-reader-protocol-v1",
];

/// The merged settings of ClientTrafficPolicies. The default is what a chain has without one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientSettings {
    /// The most specific policy.
    #[serde(skip_serializing_if = "is_default")]
    pub source: Option<Source>,
    /// The fields of all policies, if there are several.
    #[serde(skip)]
    pub origins: Vec<FieldOrigin>,
    /// `None` if no client may state another's address.
    #[serde(skip_serializing_if = "is_default")]
    pub trusted_proxies: Option<TrustedProxies>,
    /// Whether backends get `X-Real-IP`, `X-Forwarded-Host` and `X-Forwarded-Port`.
    #[serde(skip_serializing_if = "is_default")]
    pub sets_forwarded_headers: bool,
    /// Whether a policy has turned off `X-Forwarded-Host`, which a Gateway sets by default.
    #[serde(skip_serializing_if = "is_default")]
    pub omits_forwarded_host: bool,
    /// Whether backends get `X-Forwarded-Client-Cert`.
    #[serde(skip_serializing_if = "is_default")]
    pub forwards_certificate: bool,
    /// The port that `Alt-Svc` advertises, if the chain is also served over QUIC.
    #[serde(skip_serializing_if = "is_default")]
    pub http3_port: Option<u32>,
    /// [`Self::request_rules`] has the defaults of this field and the next four.
    #[serde(skip_serializing_if = "is_default")]
    pub escaped_slashes: Option<EscapedSlashes>,
    /// Whether `//` becomes `/`.
    #[serde(skip_serializing_if = "is_default")]
    pub merges_slashes: Option<bool>,
    /// Whether hosts have a [`PathGuard`](super::PathGuard) where they need one.
    #[serde(skip_serializing_if = "is_default")]
    pub rejects_ambiguous_paths: Option<bool>,
    /// The protocols of `Upgrade`, in lowercase.
    #[serde(skip_serializing_if = "is_default")]
    pub upgrades: Option<BTreeSet<String>>,
    /// The handling of `_` in header names.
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
    /// An input of translation. The routes have the final values.
    #[serde(skip)]
    pub route_defaults: Option<Arc<RouteDefaults>>,
    /// Translation adds it to the [logs of each proxy](crate::Proxy::chain_logs).
    #[serde(skip_serializing_if = "is_default")]
    pub access_log: Option<Arc<AccessLog>>,
    /// Translation turns it into the [tracing of each proxy](crate::Proxy::chain_tracing).
    #[serde(skip_serializing_if = "is_default")]
    pub tracing: Option<Arc<ClientTracing>>,
    /// Translation adds it to the [metrics ports of each proxy](crate::Proxy::metrics).
    #[serde(skip_serializing_if = "is_default")]
    pub metrics_port: Option<Arc<(Source, u32)>>,
}

/// The OpenTelemetry collector of a ClientTrafficPolicy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientTracing {
    /// The policy's field.
    pub source: Source,
    /// A DNS name, or an IP address without brackets.
    pub host: String,
    /// Not 0.
    pub port: u16,
    /// Whether to connect with TLS.
    pub tls: bool,
    /// The path for OTLP over HTTP. Empty for gRPC.
    pub path: String,
    /// How many of a million requests start a trace.
    pub per_million: u32,
}

/// The values for the routes of a chain. A rule and the targetRef policies override them, and they
/// override the source/destination policies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RouteDefaults {
    /// Zero disables it.
    pub request_timeout: Option<Sourced<Duration>>,
    /// Zero disables it.
    pub stream_idle_timeout: Option<Sourced<Duration>>,
    /// Zero retries disable them.
    pub retry: Option<Retry>,
}

/// What a chain does with the paths, header names and upgrades of requests (decision 052).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestRules<'a> {
    /// The handling of `%2F` and `%5C`.
    pub escaped_slashes: EscapedSlashes,
    /// Whether `//` becomes `/`.
    pub merges_slashes: bool,
    /// Whether hosts have a [`PathGuard`](super::PathGuard) where they need one.
    pub rejects_ambiguous_paths: bool,
    /// The handling of `_` in header names.
    pub underscores: Underscores,
    /// Whether routes remove the [aliases](super::header_alias) of the headers that they rely on.
    pub removes_aliases: bool,
    /// The protocols of `Upgrade`, in lowercase and without duplicates.
    pub upgrades: Vec<&'a str>,
}

impl ClientSettings {
    /// Returns the policy, or the fields in effect if there are several.
    pub fn sources(&self) -> impl Iterator<Item = &Source> {
        let merged = self.origins.iter().filter(|origin| !origin.is_overridden);
        let only = self
            .source
            .iter()
            .take(usize::from(self.origins.is_empty()));
        only.chain(merged.map(|origin| &origin.source))
    }

    /// Returns [`TrustedProxies::header`].
    pub fn address_header(&self) -> Option<&str> {
        self.trusted_proxies.as_ref()?.header.as_deref()
    }

    /// Completes the settings with the defaults of a gateway.
    ///
    /// A Gateway keeps its guards even if a policy makes them redundant, because draining connections
    /// have the old settings and the new routes.
    pub fn request_rules(&self, gateway: HttpSettings) -> RequestRules<'_> {
        let mut rules = RequestRules {
            escaped_slashes: EscapedSlashes::Redirect,
            merges_slashes: self.merges_slashes.unwrap_or(!gateway.is_transparent),
            rejects_ambiguous_paths: false,
            underscores: Underscores::Reject,
            removes_aliases: gateway.is_transparent || self.underscores == Some(Underscores::Allow),
            upgrades: vec!["websocket"],
        };
        if gateway.is_transparent {
            rules.escaped_slashes = EscapedSlashes::Keep;
            rules.underscores = Underscores::Allow;
            rules.upgrades = KNOWN_UPGRADES.to_vec();
        }
        rules.escaped_slashes = self.escaped_slashes.unwrap_or(rules.escaped_slashes);
        rules.underscores = self.underscores.unwrap_or(rules.underscores);
        if let Some(upgrades) = &self.upgrades {
            rules.upgrades = upgrades.iter().map(String::as_str).collect();
        }
        // A location that starts with two slashes names another host.
        rules.merges_slashes |= rules.escaped_slashes == EscapedSlashes::Redirect;
        let keeps_slashes = rules.escaped_slashes == EscapedSlashes::Keep || !rules.merges_slashes;
        rules.rejects_ambiguous_paths = self
            .rejects_ambiguous_paths
            .unwrap_or(gateway.is_transparent || keeps_slashes);
        rules
    }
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
    /// The header whose last entry replaces `X-Forwarded-For`, in which case `hops` is 1. It has only
    /// lowercase letters, digits and hyphens.
    #[serde(skip_serializing_if = "is_default")]
    pub header: Option<String>,
    /// Whether connections start with the PROXY protocol. If so, that holds for all chains of the port,
    /// and other sources are refused.
    #[serde(skip_serializing_if = "is_default")]
    pub proxy_protocol: bool,
}

/// The handling of `%2F` and `%5C` in a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum EscapedSlashes {
    /// The client is redirected to the unescaped path.
    Redirect,
    /// They stay.
    Keep,
    /// The request gets 400.
    Reject,
}

/// The handling of header names with an underscore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Underscores {
    /// The request gets 400.
    Reject,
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
