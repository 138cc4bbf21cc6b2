//! Collects the RateLimits and FaultInjections of an inbound. Each applies only to requests from
//! its sources (policies §4.3, §4.6).

use torii_index::SidecarView;
use torii_ir::Tracing;
use torii_ir::{DiagnosticLocation, Diagnostics};
use torii_proto::envoy::config::listener::v3::Filter;
use torii_proto::envoy::config::route::v3::HeaderMatcher;
use torii_proto::envoy::extensions::filters::http::fault::v3::HttpFault;
use torii_proto::envoy::google::protobuf::Any;
use torii_resource::kind::Kind;
use torii_resource::kinds::{FaultInjection, RateLimit};
use torii_resource::policy::{Policy, all_for_inbound};
use torii_translate::policy as translate;
use torii_translate::policy::inbound::InboundTraffic;

use crate::sidecar::inbound::model::ServedInbound;
use crate::sidecar::inbound::source;
use torii_render::filters::{fault_injection, rate_limit};
use torii_render::wire;

/// Per-request policies of an HTTP inbound.
#[derive(Debug, Default)]
pub(crate) struct InboundPolicies {
    /// Faults to inject. Every entry that matches a request applies.
    pub(crate) faults: Vec<HttpFault>,
    /// Rate limits, one route each. The first entry that matches a request applies.
    pub(crate) limits: Vec<SourceRateLimit>,
    /// The configuration of the RBAC filter for the routes.
    pub(crate) access: Option<Any>,
    /// Whether the listener has the HTTP RBAC filter, which denies every request without `access`.
    pub(crate) authorizes_requests: bool,
    /// The network filter that limits new connections.
    pub(crate) connection_rate: Option<Filter>,
    /// Tracing settings, if tracing is enabled.
    pub(crate) tracing: Option<Tracing>,
    /// Access logs, which also apply to TCP inbounds.
    pub(crate) logs: Vec<torii_ir::AccessLog>,
    /// Timeouts, hash policies and the circuit breaker.
    pub(crate) traffic: InboundTraffic,
}

/// A rate limit for requests from a set of sources.
#[derive(Debug)]
pub(crate) struct SourceRateLimit {
    /// `None` matches every request.
    pub(crate) sources: Option<HeaderMatcher>,
    /// Per-route configuration of the rate limit filter. `None` exempts the sources.
    pub(crate) bucket: Option<Any>,
}

/// Collects the policies of an inbound. A policy that Envoy would reject is reported and omitted.
pub(crate) fn rules(
    view: &SidecarView,
    inbound: &ServedInbound<'_>,
    report: &mut Diagnostics,
) -> InboundPolicies {
    let mut rules = InboundPolicies::default();
    for policy in all_for_inbound::<FaultInjection>(view.policies(), inbound.tags) {
        let Some(sources) = source::matcher(&policy.spec.sources) else {
            continue;
        };
        match translate::fault_injection::legacy::translate(policy) {
            Ok(Some(faults)) => rules.faults.push(HttpFault {
                headers: vec![sources, source::lacks(faults.applied_tag())],
                ..fault_injection::config(&faults)
            }),
            Ok(None) => {}
            Err(reason) => report_invalid(policy, inbound, &reason, report),
        }
    }
    for policy in all_for_inbound::<RateLimit>(view.policies(), inbound.tags) {
        let Some(sources) = source::matcher(&policy.spec.sources) else {
            continue;
        };
        match translate::rate_limit::legacy::translate(policy) {
            Ok(Some(limit)) => rules.limits.push(SourceRateLimit {
                sources: Some(sources),
                bucket: Some(wire::any(&rate_limit::config(&limit))),
            }),
            Ok(None) => {}
            Err(reason) => report_invalid(policy, inbound, &reason, report),
        }
    }
    rules
}

/// Reports an invalid policy. `reason` has the form `FIELD: MESSAGE`.
fn report_invalid<K: Kind>(
    policy: &Policy<K>,
    inbound: &ServedInbound<'_>,
    reason: &str,
    report: &mut Diagnostics,
) {
    let (field, reason) = reason.split_once(": ").unwrap_or(("conf", reason));
    let location = DiagnosticLocation {
        xds_name: &inbound.listener,
        resource: &policy.key,
    };
    report.error(location, field, reason);
}
