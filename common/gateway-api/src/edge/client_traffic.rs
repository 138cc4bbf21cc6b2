//! Resolves a ClientTrafficPolicy, and merges several.

use std::sync::Arc;

use torii_ir::edge as ir;
use torii_ir::tls::CaBundle;
use torii_ir::{AccessLog, Duration, LogSink, LogValue, Retry, Sourced};
use torii_resource::edge as spec;
use torii_resource::json_kind::GoDuration;
use torii_resource::namespace::log_files;

use super::compile::{PolicyReader, duration, ranges, size};
use crate::reference::{ApiFailure, resolved_refs};

/// A valid ClientTrafficPolicy, or several that are merged. `None` is a field that is not set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResolvedClientTraffic {
    /// Without what the other fields decide.
    pub settings: ir::ClientSettings,
    /// `headers.forwarded`, whose default depends on the trusted proxies.
    pub sets_forwarded_headers: Option<bool>,
    /// `clientCertificate.forward`.
    pub forwards_certificate: Option<bool>,
    /// If set, HTTPS listeners also serve HTTP/3, and advertise this port or else their own.
    pub http3: Option<Option<u32>>,
    /// `timeouts.connectionIdle`.
    pub idle_timeout: Option<Sourced<Duration>>,
    /// `timeouts.requestHeaders`.
    pub headers_timeout: Option<Sourced<Duration>>,
    /// `timeouts.upload`.
    pub upload_timeout: Option<Sourced<Duration>>,
    /// The CAs of client certificates.
    pub client_ca: Option<Arc<CaBundle>>,
    /// Whether a client may have no certificate. It belongs to the CAs.
    pub is_certificate_optional: bool,
    /// Whether proxies load the certificates of ListenerSets on demand.
    pub loads_on_demand: Option<bool>,
}

impl ResolvedClientTraffic {
    /// The kind of the policy.
    pub const KIND: &str = "ClientTrafficPolicy";

    /// Returns these settings, with those of a `weaker` policy in the fields that are not set.
    #[must_use]
    pub fn or(self, weaker: Self) -> Self {
        let first = self.settings;
        let second = weaker.settings;
        let route_defaults = match (first.route_defaults, second.route_defaults) {
            (Some(first), Some(second)) => {
                let [first, second] = [first, second].map(Arc::unwrap_or_clone);
                Some(Arc::new(ir::RouteDefaults {
                    request_timeout: first.request_timeout.or(second.request_timeout),
                    stream_idle_timeout: first.stream_idle_timeout.or(second.stream_idle_timeout),
                    retry: first.retry.or(second.retry),
                }))
            }
            (first, second) => first.or(second),
        };
        Self {
            settings: ir::ClientSettings {
                source: first.source.or(second.source),
                trusted_proxies: first.trusted_proxies.or(second.trusted_proxies),
                escaped_slashes: first.escaped_slashes.or(second.escaped_slashes),
                merges_slashes: first.merges_slashes.or(second.merges_slashes),
                rejects_ambiguous_paths: first
                    .rejects_ambiguous_paths
                    .or(second.rejects_ambiguous_paths),
                upgrades: first.upgrades.or(second.upgrades),
                underscores: first.underscores.or(second.underscores),
                max_header_kib: first.max_header_kib.or(second.max_header_kib),
                min_tls: first.min_tls.or(second.min_tls),
                max_tls: first.max_tls.or(second.max_tls),
                route_defaults,
                access_log: first.access_log.or(second.access_log),
                tracing: first.tracing.or(second.tracing),
                metrics_port: first.metrics_port.or(second.metrics_port),
                origins: Vec::new(),
                sets_forwarded_headers: false,
                omits_forwarded_host: false,
                forwards_certificate: false,
                http3_port: None,
            },
            sets_forwarded_headers: self
                .sets_forwarded_headers
                .or(weaker.sets_forwarded_headers),
            forwards_certificate: self.forwards_certificate.or(weaker.forwards_certificate),
            http3: self.http3.or(weaker.http3),
            idle_timeout: self.idle_timeout.or(weaker.idle_timeout),
            headers_timeout: self.headers_timeout.or(weaker.headers_timeout),
            upload_timeout: self.upload_timeout.or(weaker.upload_timeout),
            is_certificate_optional: match self.client_ca {
                Some(_) => self.is_certificate_optional,
                None => weaker.is_certificate_optional,
            },
            client_ca: self.client_ca.or(weaker.client_ca),
            loads_on_demand: self.loads_on_demand.or(weaker.loads_on_demand),
        }
    }
}

impl PolicyReader<'_, '_> {
    pub(super) fn client_traffic(
        &mut self,
        spec: spec::ClientTrafficPolicy,
    ) -> Result<ResolvedClientTraffic, ApiFailure> {
        let certificate = spec.client_certificate.unwrap_or_default();
        let headers = spec.headers.unwrap_or_default();
        let tls = spec.tls.unwrap_or_default();
        let version = |version| match version {
            spec::TlsVersion::Tls12 => ir::TlsVersion::Tls12,
            spec::TlsVersion::Tls13 => ir::TlsVersion::Tls13,
        };
        let timeouts = spec.timeouts.unwrap_or_default();
        let settings = ir::ClientSettings {
            source: Some(self.source.clone()),
            trusted_proxies: spec.client_address.map(|address| ir::TrustedProxies {
                sources: ranges(&address.trusted_sources),
                hops: address
                    .forwarded_for_hops
                    .unwrap_or_else(|| (!address.proxy_protocol).into()),
                header: address.header.as_deref().map(str::to_ascii_lowercase),
                proxy_protocol: address.proxy_protocol,
            }),
            escaped_slashes: spec.escaped_slashes.map(|action| match action {
                spec::EscapedSlashes::Redirect => ir::EscapedSlashes::Redirect,
                spec::EscapedSlashes::Keep => ir::EscapedSlashes::Keep,
                spec::EscapedSlashes::Reject => ir::EscapedSlashes::Reject,
            }),
            merges_slashes: spec.merge_slashes,
            rejects_ambiguous_paths: spec
                .ambiguous_paths
                .map(|action| action == spec::AmbiguousPaths::Reject),
            upgrades: spec
                .upgrades
                .map(|names| names.iter().map(|name| name.to_ascii_lowercase()).collect()),
            underscores: headers.underscores.map(|action| match action {
                spec::Underscores::Reject => ir::Underscores::Reject,
                spec::Underscores::Drop => ir::Underscores::Drop,
                spec::Underscores::Allow => ir::Underscores::Allow,
            }),
            max_header_kib: size(headers.max_size.as_ref())
                .and_then(|bytes| bytes.div_ceil(1_024).try_into().ok()),
            min_tls: tls.min_version.map(version),
            max_tls: tls.max_version.map(version),
            route_defaults: self.route_defaults(&timeouts, spec.retry).map(Arc::new),
            access_log: spec.access_log.and_then(|log| self.access_log(&log)),
            tracing: spec.tracing.and_then(|tracing| self.tracing(&tracing)),
            metrics_port: spec.metrics_port.and_then(|port| self.metrics_port(port)),
            ..ir::ClientSettings::default()
        };
        Ok(ResolvedClientTraffic {
            settings,
            sets_forwarded_headers: headers
                .forwarded
                .map(|mode| mode == spec::ForwardedHeaders::Set),
            forwards_certificate: certificate.forward,
            idle_timeout: self.timeout("connectionIdle", timeouts.connection_idle),
            headers_timeout: self.timeout("requestHeaders", timeouts.request_headers),
            upload_timeout: self.timeout("upload", timeouts.upload),
            loads_on_demand: tls
                .certificate_loading
                .map(|loading| loading == spec::CertificateLoading::OnDemand),
            http3: spec.http3.map(|http3| http3.advertised_port),
            client_ca: self.ca("clientCertificate.caRef", certificate.ca_ref.as_ref())?,
            is_certificate_optional: certificate.mode
                == Some(spec::ClientCertificateMode::Optional),
        })
    }

    fn route_defaults(
        &self,
        timeouts: &spec::GatewayTimeouts,
        retry: Option<spec::GatewayRetry>,
    ) -> Option<ir::RouteDefaults> {
        let defaults = ir::RouteDefaults {
            request_timeout: self.timeout("request", timeouts.request),
            stream_idle_timeout: self.timeout("streamIdle", timeouts.stream_idle),
            retry: retry.map(|retry| {
                Retry::idempotent(
                    vec![self.source.resource.field("spec.retry")],
                    retry.attempts.unwrap_or(1),
                    retry.codes,
                    retry.backoff.map(duration),
                )
            }),
        };
        (defaults != ir::RouteDefaults::default()).then_some(defaults)
    }

    fn timeout(&self, field: &str, value: Option<GoDuration>) -> Option<Sourced<Duration>> {
        Some(Sourced {
            value: duration(value?),
            source: Some(self.source.resource.field(format!("spec.timeouts.{field}"))),
        })
    }

    /// Returns whether the logs and traces may go where the policy says. Admission lets a tenant's file or
    /// collector pass in the objects of a cluster. The rest of the policy applies, because an invalid one could
    /// close its listeners.
    fn may_export(&mut self) -> bool {
        let files = log_files(self.resource);
        if !spec::is_tenant(self.resource) || files.is_empty() {
            return true;
        }
        let warning = resolved_refs(&[ApiFailure::new("RefNotPermitted", files.to_string())]);
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
        false
    }

    fn metrics_port(&mut self, port: u32) -> Option<Arc<(torii_ir::Source, u32)>> {
        if !self.may_export() {
            return None;
        }
        Some(Arc::new((
            self.source.resource.field("spec.metricsPort"),
            port,
        )))
    }

    fn tracing(&mut self, tracing: &spec::GatewayTracing) -> Option<Arc<ir::ClientTracing>> {
        if !self.may_export() {
            return None;
        }
        let collector = tracing.collector()?;
        Some(Arc::new(ir::ClientTracing {
            source: self.source.resource.field("spec.tracing"),
            host: collector.endpoint.host,
            port: collector.endpoint.port,
            tls: collector.tls,
            path: collector.path,
            per_million: tracing.per_million()?,
        }))
    }

    fn access_log(&mut self, log: &spec::GatewayAccessLog) -> Option<Arc<AccessLog>> {
        if !self.may_export() {
            return None;
        }
        let fields = spec::ACCESS_LOG_FIELDS
            .map(|(key, value)| (key.to_owned(), LogValue::Text(value.to_owned())));
        Some(Arc::new(AccessLog {
            source: self.source.resource.field("spec.accessLog"),
            sink: LogSink::File {
                path: log.path().to_owned(),
                format: LogValue::Map(fields.into()),
                omit_empty_values: true,
            },
            conditions: Vec::new(),
        }))
    }
}
