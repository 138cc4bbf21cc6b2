//! Resolves a ClientTrafficPolicy.

use std::sync::Arc;

use torii_ir::edge as ir;
use torii_ir::{AccessLog, ClientTimeouts, Duration, LogSink, LogValue, Retry, Sourced};
use torii_resource::edge as spec;
use torii_resource::json_kind::GoDuration;
use torii_resource::namespace::log_files;

use super::ResolvedClientTraffic;
use super::compile::{PolicyReader, duration, ranges, size};
use crate::reference::{ApiFailure, resolved_refs};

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
            sets_forwarded_headers: headers.forwarded.map_or_else(
                || spec.client_address.is_some(),
                |mode| mode == spec::ForwardedHeaders::Set,
            ),
            trusted_proxies: spec.client_address.map(|address| ir::TrustedProxies {
                sources: ranges(&address.trusted_sources),
                hops: address
                    .forwarded_for_hops
                    .unwrap_or_else(|| (!address.proxy_protocol).into()),
                header: address.header.as_deref().map(str::to_ascii_lowercase),
                proxy_protocol: address.proxy_protocol,
            }),
            forwards_certificate: certificate.forward,
            http3_port: None,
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
        };
        Ok(ResolvedClientTraffic {
            settings,
            timeouts: self.client_timeouts(&timeouts).map(Box::new),
            loads_on_demand: tls.certificate_loading == Some(spec::CertificateLoading::OnDemand),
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
                    self.source.resource.field("spec.retry"),
                    retry.attempts.unwrap_or(1),
                    retry.codes,
                    retry.backoff.map(duration),
                )
            }),
        };
        (defaults != ir::RouteDefaults::default()).then_some(defaults)
    }

    fn client_timeouts(&self, timeouts: &spec::GatewayTimeouts) -> Option<ClientTimeouts> {
        if timeouts.connection_idle.is_none() && timeouts.request_headers.is_none() {
            return None;
        }
        Some(ClientTimeouts {
            idle: self.timeout("connectionIdle", timeouts.connection_idle),
            request_headers: self.timeout("requestHeaders", timeouts.request_headers),
            stream_idle: None,
            request: None,
        })
    }

    fn timeout(&self, field: &str, value: Option<GoDuration>) -> Option<Sourced<Duration>> {
        Some(Sourced {
            value: duration(value?),
            source: Some(self.source.resource.field(format!("spec.timeouts.{field}"))),
        })
    }

    /// Leaves out a tenant's log file, which admission lets pass in the objects of a cluster. The rest of
    /// the policy applies, because an invalid one would close its listeners.
    fn access_log(&mut self, log: &spec::GatewayAccessLog) -> Option<Arc<AccessLog>> {
        let files = log_files(self.resource);
        if spec::is_tenant(self.resource) && !files.is_empty() {
            let failure = ApiFailure::new("RefNotPermitted", files.to_string());
            self.warnings.push(resolved_refs(&[failure]));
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
