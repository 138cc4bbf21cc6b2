//! ClientTrafficPolicy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::bypass::{IntendedBypass, check_bypasses};
use super::values::size;
use super::{
    GatewayAccessLog, GatewayRetry, GatewayTimeouts, GatewayTracing, NameRef, TargetReference,
};
use crate::json_kind::IntOrString;
use crate::validation::FieldChecker;

const MAX_UPGRADES: usize = 32;

/// Sets how a gateway treats the connections and requests of clients. A change can drain the affected connections.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ClientTrafficPolicy {
    /// The Gateways or MeshGateways, or single listeners of them. Required.
    pub target_refs: Vec<TargetReference>,
    /// Takes the client's address from a load balancer or CDN.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_address: Option<ClientAddress>,
    /// Asks clients for a certificate, or passes it on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<ClientCertificate>,
    /// The hostnames and ports on which routes may reach the same backends and paths without a client certificate.
    /// Status has a warning for any other. It changes no request. At most 64.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub intended_bypasses: Vec<IntendedBypass>,
    /// Also serves HTTP/3 on the UDP port with the same number. Write `http3: {}` for the defaults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http3: Option<Http3>,
    /// What `%2F` and `%5C` in a path do: `Keep` (the default of a Gateway), `Redirect` (that of a
    /// MeshGateway) or `Reject`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub escaped_slashes: Option<EscapedSlashes>,
    /// Whether `//` in a path becomes `/`. Defaults to false on a Gateway, and to true on a MeshGateway or
    /// with `escapedSlashes: Redirect`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub merge_slashes: Option<bool>,
    /// What a path does that a backend could read as that of a protected route: `Reject` or `Allow`.
    /// Defaults to `Reject`. A MeshGateway that keeps neither escaped nor repeated slashes by default
    /// guards only the restrictions of edge policies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ambiguous_paths: Option<AmbiguousPaths>,
    /// The protocols that `Upgrade` may name, at most 32. Others get 403. Defaults to `websocket`, and on
    /// a Gateway also `spdy/3.1`, `tcp`, `derp`, `tailscale-control-protocol`,
    /// `proxmox-backup-protocol-v1` and `proxmox-backup-reader-protocol-v1`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrades: Option<Vec<String>>,
    /// Limits and edits of request headers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headers: Option<ClientHeaders>,
    /// The TLS versions, and when certificates are loaded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<ClientTls>,
    /// The timeouts of requests and client connections. Those of a rule override them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeouts: Option<GatewayTimeouts>,
    /// The retries of the rules that have no `retry`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<GatewayRetry>,
    /// Logs each request as JSON. Write `accessLog: {}` for standard output.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access_log: Option<GatewayAccessLog>,
    /// Sends a span for each HTTP request to an OpenTelemetry collector.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tracing: Option<GatewayTracing>,
    /// Serves Envoy's statistics for Prometheus at `/metrics` on this port of each proxy, without
    /// authentication. Only for whole Gateways.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metrics_port: Option<u32>,
}

/// The proxies in front of a gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ClientAddress {
    /// The addresses or ranges from which they connect. No other client can state an address.
    /// Required.
    pub trusted_sources: Vec<String>,
    /// The number of trusted proxies that append to `X-Forwarded-For`. Defaults to 1, or to 0 with
    /// `proxyProtocol`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forwarded_for_hops: Option<u32>,
    /// The header in which they state the client's address, such as `CF-Connecting-IP`. They must
    /// overwrite it or append to it. Its last entry counts, without a port. Excludes `forwardedForHops`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<String>,
    /// Whether every connection to the port starts with the PROXY protocol. Others are closed.
    pub proxy_protocol: bool,
}

/// The certificates of clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ClientCertificate {
    /// A ConfigMap with the key `ca.crt`, which verifies them. It replaces `spec.tls.frontend` of a Gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_ref: Option<NameRef>,
    /// `Required` (the default) or `Optional`. Needs `caRef`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<ClientCertificateMode>,
    /// Whether backends receive the certificate's details in `X-Forwarded-Client-Cert`. Defaults to false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forward: Option<bool>,
}

/// Whether a client must have a certificate. An invalid one always fails the handshake.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ClientCertificateMode {
    /// It must.
    #[default]
    Required,
    /// It may connect without one.
    Optional,
}

/// The settings of HTTP/3.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Http3 {
    /// The UDP port that `Alt-Svc` tells clients. Defaults to the listener's port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advertised_port: Option<u32>,
}

/// The handling of escaped slashes in a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum EscapedSlashes {
    /// The client is redirected to the unescaped path.
    Redirect,
    /// They are matched and forwarded as they are, unless `ambiguousPaths` rejects the request.
    Keep,
    /// The request gets 400.
    Reject,
}

/// The handling of paths that backends read in different ways.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AmbiguousPaths {
    /// The request gets 400.
    Reject,
    /// It is routed as it is written. A backend that decodes or merges slashes may then serve a path
    /// whose route has stricter policies.
    Allow,
}

/// The handling of request headers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ClientHeaders {
    /// What a name with an underscore does: `Allow` (the default of a Gateway), `Reject` (that of a
    /// MeshGateway) or `Drop`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub underscores: Option<Underscores>,
    /// Maximum size of all headers, from 1Ki to 1Mi. Defaults to 60Ki.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_size: Option<IntOrString>,
    /// `Set` gives backends `X-Real-IP`, `X-Forwarded-Host` and `X-Forwarded-Port`, and is the default
    /// with `clientAddress`. `Remove` only removes those of untrusted clients. Otherwise a Gateway sets only
    /// `X-Forwarded-Host`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forwarded: Option<ForwardedHeaders>,
}

/// The handling of header names with an underscore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Underscores {
    /// The request gets 400.
    Reject,
    /// The header is removed.
    Drop,
    /// The header is forwarded, unless it differs from a trusted one only by `_` in place of `-`.
    Allow,
}

/// The headers that describe the client's request to backends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ForwardedHeaders {
    /// Backends get only those of a trusted proxy.
    #[default]
    Remove,
    /// The gateway sets them.
    Set,
}

/// The TLS settings of a listener.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ClientTls {
    /// The lowest version. Defaults to `"1.2"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_version: Option<TlsVersion>,
    /// The highest version. Defaults to `"1.3"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_version: Option<TlsVersion>,
    /// When proxies load the certificates of a Gateway's ListenerSets: `Eager` (the default) or `OnDemand`,
    /// which suits thousands of domains, but has neither session resumption nor HTTP/3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_loading: Option<CertificateLoading>,
}

/// When a proxy loads a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CertificateLoading {
    /// With its listener.
    Eager,
    /// During the first handshake for its hostname.
    OnDemand,
}

/// A version of TLS.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum TlsVersion {
    /// TLS 1.2.
    #[serde(rename = "1.2")]
    Tls12,
    /// TLS 1.3.
    #[serde(rename = "1.3")]
    Tls13,
}

impl ClientTrafficPolicy {
    /// Returns whether clients must have a certificate.
    pub fn requires_certificate(&self) -> bool {
        self.client_certificate.as_ref().is_some_and(|certificate| {
            certificate.ca_ref.is_some()
                && certificate.mode != Some(ClientCertificateMode::Optional)
        })
    }

    /// Returns the policy without the fields whose change open requests outlast, or `None` if it has no others.
    /// A change of the rest drains connections.
    pub fn of_listeners(self) -> Option<Self> {
        let rest = Self {
            intended_bypasses: Vec::new(),
            ambiguous_paths: None,
            retry: None,
            timeouts: None,
            access_log: None,
            tracing: None,
            metrics_port: None,
            ..self
        };
        let only_targets = Self {
            target_refs: rest.target_refs.clone(),
            ..Self::default()
        };
        (rest != only_targets).then_some(rest)
    }

    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        check_bypasses(&self.intended_bypasses, &self.target_refs, false, checker);
        checker.reject_if(
            !self.intended_bypasses.is_empty() && !self.requires_certificate(),
            "intendedBypasses",
            "needs a required clientCertificate",
        );
        checker.optional(
            "clientAddress",
            self.client_address.as_ref(),
            |address, checker| {
                checker.reject_if(
                    address.trusted_sources.is_empty(),
                    "trustedSources",
                    "must list the addresses of the proxies",
                );
                checker.ranges("trustedSources", &address.trusted_sources);
                address.check_header(checker);
                checker.range(
                    "forwardedForHops",
                    address.forwarded_for_hops,
                    (!address.proxy_protocol).into(),
                    10,
                );
            },
        );
        checker.optional(
            "clientCertificate",
            self.client_certificate.as_ref(),
            |certificate, checker| {
                checker.optional("caRef", certificate.ca_ref.as_ref(), NameRef::check);
                checker.reject_if(
                    certificate.mode.is_some() && certificate.ca_ref.is_none(),
                    "mode",
                    "needs caRef",
                );
            },
        );
        checker.optional("timeouts", self.timeouts.as_ref(), GatewayTimeouts::check);
        checker.optional("retry", self.retry.as_ref(), GatewayRetry::check);
        checker.optional(
            "accessLog",
            self.access_log.as_ref(),
            GatewayAccessLog::check,
        );
        checker.optional("tracing", self.tracing.as_ref(), GatewayTracing::check);
        checker.range("metricsPort", self.metrics_port, 1, 65_535);
        let has_other_target = self
            .target_refs
            .iter()
            .any(|target| target.kind != "Gateway" || target.section_name.is_some());
        checker.reject_if(
            self.metrics_port.is_some() && has_other_target,
            "metricsPort",
            "shows the statistics of all listeners: target only Gateways, without sectionName",
        );
        // The redirect of a path that starts with two slashes would lead to another host.
        checker.reject_if(
            self.merge_slashes == Some(false)
                && matches!(self.escaped_slashes, None | Some(EscapedSlashes::Redirect)),
            "mergeSlashes",
            "can be false only if escapedSlashes is Keep or Reject",
        );
        let upgrades = self.upgrades.as_deref().unwrap_or_default();
        checker.reject_if(
            upgrades.len() > MAX_UPGRADES,
            "upgrades",
            format!("must have at most {MAX_UPGRADES} protocols"),
        );
        checker.each("upgrades", upgrades, |protocol, checker| {
            checker.reject_if_some("", upgrade_error(protocol));
        });
        let tls = self.tls.clone().unwrap_or_default();
        let is_empty = tls
            .min_version
            .zip(tls.max_version)
            .is_some_and(|(min, max)| min > max);
        checker.reject_if(is_empty, "tls.minVersion", "must not be above maxVersion");
        if tls.certificate_loading == Some(CertificateLoading::OnDemand) {
            checker.reject_if(has_other_target,
                "tls.certificateLoading",
                "OnDemand applies to the ListenerSets of a Gateway: target only Gateways, without sectionName",
            );
            checker.reject_if(
                self.http3.is_some(),
                "tls.certificateLoading",
                "OnDemand cannot be combined with http3: remove one of them",
            );
        }
        checker.optional("http3", self.http3.as_ref(), |http3, checker| {
            checker.range("advertisedPort", http3.advertised_port, 1, 65_535);
            let has_proxy_protocol = self
                .client_address
                .as_ref()
                .is_some_and(|address| address.proxy_protocol);
            checker.reject_if(
                has_proxy_protocol,
                "",
                "cannot be combined with clientAddress.proxyProtocol",
            );
            checker.reject_if(
                tls.max_version == Some(TlsVersion::Tls12),
                "",
                "needs TLS 1.3: remove tls.maxVersion",
            );
        });
        let limit = self
            .headers
            .as_ref()
            .and_then(|headers| headers.max_size.as_ref());
        checker.optional("headers.maxSize", limit, |limit, checker| {
            match size(limit) {
                Ok(bytes) => checker.reject_if(
                    !(1 << 10..=1 << 20).contains(&bytes) && !crate::envoy_checks::are_off(),
                    "",
                    "must be from 1Ki to 1Mi",
                ),
                Err(cause) => checker.reject("", cause),
            }
        });
    }
}

impl ClientAddress {
    fn check_header(&self, checker: &mut FieldChecker<'_>) {
        let Some(name) = &self.header else {
            return;
        };
        if !name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        {
            checker.reject("header", "must have only letters, digits and hyphens");
        } else if name.eq_ignore_ascii_case("forwarded") {
            checker.reject("header", "has no plain address: use X-Forwarded-For");
        } else if !name.eq_ignore_ascii_case("x-forwarded-for") {
            checker.written_header("header", name);
        }
        // A proxy that only passes connections on lets every client send the header.
        checker.reject_if(
            self.forwarded_for_hops.is_some() || self.proxy_protocol,
            "header",
            "cannot be combined with forwardedForHops or proxyProtocol",
        );
    }
}

fn upgrade_error(protocol: &str) -> Option<&'static str> {
    let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-._+/".contains(&byte);
    if !(1..=64).contains(&protocol.len()) || !protocol.bytes().all(is_name_byte) {
        return Some("must name one protocol, such as spdy/3.1, in at most 64 characters");
    }
    let lowercase = protocol.to_ascii_lowercase();
    let is_tunnel = matches!(
        lowercase.split('/').next(),
        Some("h2c" | "h2" | "http" | "tls" | "connect" | "connect-udp")
    );
    is_tunnel.then_some("would carry requests past all routes and policies: remove it")
}

#[cfg(test)]
mod tests {
    use super::{ClientTrafficPolicy, upgrade_error};

    #[test]
    fn only_settings_of_listeners_drain_connections() {
        for (spec, drains) in [
            (
                r#"{"retry": {}, "accessLog": {}, "timeouts": {"upload": "1s"}}"#,
                false,
            ),
            (r#"{"retry": {}, "upgrades": []}"#, true),
        ] {
            let policy: ClientTrafficPolicy = serde_json::from_str(spec).unwrap();
            assert_eq!(policy.of_listeners().is_some(), drains, "{spec}");
        }
    }

    #[test]
    fn upgrade_names_one_protocol_that_carries_no_requests() {
        assert_eq!(upgrade_error("SPDY/3.1"), None);
        for protocol in ["", "*", "a, b", "H2C", "HTTP/2.0", "TLS/1.2", "CONNECT"] {
            assert!(upgrade_error(protocol).is_some(), "{protocol}");
        }
    }
}
