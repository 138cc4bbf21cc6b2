//! How an ACMECertificate publishes the records of the DNS-01 challenge (RFC 8555 §8.4).

use std::net::{IpAddr, SocketAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::is_dns_name;
use crate::edge::values::secure_url;
use crate::edge::{KeyRef, NameRef};
use crate::hostname::normalize;
use crate::json_kind::GoDuration;
use crate::validation::FieldChecker;

const DNS_PORT: u16 = 53;

/// Where the TXT records go. Set exactly one of `rfc2136` and `webhook`. If `_acme-challenge.NAME` is a
/// CNAME, its target gets the record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Dns01 {
    /// Sends dynamic updates to a DNS server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rfc2136: Option<Rfc2136>,
    /// Asks a service of yours to change the records. Not for tenants.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webhook: Option<DnsWebhook>,
    /// The resolver that finds CNAMEs and name servers, as `HOST` or `HOST:PORT`. Defaults to the
    /// control plane's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resolver: Option<String>,
    /// How long to wait for all name servers of the zone to have a record, up to 10m. The CA is then asked
    /// anyway. Defaults to 1m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub propagation_timeout: Option<GoDuration>,
}

/// Dynamic updates (RFC 2136) over TCP, signed with TSIG (RFC 8945).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Rfc2136 {
    /// The zone's primary server, as `HOST` or `HOST:PORT`. Required.
    pub server: String,
    /// The name of the TSIG key. Required.
    pub key_name: String,
    /// The algorithm of the key. Defaults to `hmac-sha256`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub algorithm: Option<TsigAlgorithm>,
    /// The Secret with the key, in base64 as the server's configuration has it. Required.
    pub secret_ref: KeyRef,
}

/// The algorithm of a TSIG key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TsigAlgorithm {
    /// HMAC with SHA-256.
    #[serde(rename = "hmac-sha256")]
    Sha256,
    /// HMAC with SHA-384.
    #[serde(rename = "hmac-sha384")]
    Sha384,
    /// HMAC with SHA-512.
    #[serde(rename = "hmac-sha512")]
    Sha512,
}

/// A service that gets `POST URL/present` and `POST URL/cleanup`, with the JSON fields `fqdn` and `value`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct DnsWebhook {
    /// An https:// URL, or an http:// URL on loopback. Required.
    pub url: String,
    /// The Secret with the value of the Authorization header. Required.
    pub secret_ref: KeyRef,
    /// A ConfigMap with the key `ca.crt` that verifies the service. Defaults to the system's CAs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_ref: Option<NameRef>,
}

/// Parses `HOST` or `HOST:PORT`. The default port is 53.
pub fn dns_server(text: &str) -> Option<(String, u16)> {
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Some((address.ip().to_string(), address.port()));
    }
    if text.parse::<IpAddr>().is_ok() {
        return Some((text.to_owned(), DNS_PORT));
    }
    let (host, port) = match text.split_once(':') {
        Some((host, port)) => (host, port.parse().ok()?),
        None => (text, DNS_PORT),
    };
    is_dns_name(host.strip_suffix('.').unwrap_or(host)).then(|| (host.to_owned(), port))
}

fn check_server(text: &str, checker: &mut FieldChecker<'_>) {
    checker.reject_if(dns_server(text).is_none(), "", "must be HOST or HOST:PORT");
}

impl Dns01 {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.exactly_one(&[
            ("rfc2136", self.rfc2136.is_some()),
            ("webhook", self.webhook.is_some()),
        ]);
        checker.optional("rfc2136", self.rfc2136.as_ref(), |update, checker| {
            check_server(&update.server, &mut checker.at("server"));
            let key_name = normalize(
                update
                    .key_name
                    .strip_suffix('.')
                    .unwrap_or(&update.key_name),
            );
            checker.reject_if(
                key_name.is_none_or(|name| name.starts_with('*')),
                "keyName",
                "must be a DNS name",
            );
            update.secret_ref.check(&mut checker.at("secretRef"));
        });
        checker.optional("webhook", self.webhook.as_ref(), |webhook, checker| {
            checker.reject_if_some("url", secure_url(&webhook.url).err());
            checker.reject_if(
                webhook.url.contains(['?', '#']),
                "url",
                "must have no query or fragment",
            );
            webhook.secret_ref.check(&mut checker.at("secretRef"));
            checker.optional("caRef", webhook.ca_ref.as_ref(), NameRef::check);
        });
        checker.optional("resolver", self.resolver.as_deref(), check_server);
        checker.duration_between(
            "propagationTimeout",
            self.propagation_timeout,
            (0, 600_000),
            "0s to 10m",
        );
    }
}
