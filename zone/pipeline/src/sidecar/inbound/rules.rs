//! Renders the rate limits and faults of an inbound, each for the requests of its clients
//! (policies §4.3, §4.6).

use torii_index::SidecarView;
use torii_ir::{self as ir, Diagnostics, Tracing};
use torii_proto::envoy::config::listener::v3::Filter;
use torii_proto::envoy::config::route::v3::HeaderMatcher;
use torii_proto::envoy::extensions::filters::http::fault::v3::HttpFault;
use torii_proto::envoy::google::protobuf::Any;
use torii_resource::targetref::MatchedPolicies;
use torii_translate::policy as translate;
use torii_translate::policy::fault_injection::InboundFaults;
use torii_translate::policy::inbound::{InboundContext, InboundTraffic};
use torii_translate::policy::rate_limit::InboundLimits;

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
    pub(crate) logs: Vec<ir::AccessLog>,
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

/// Returns the rate limits and faults of an inbound that the `matched` policies select. A policy that
/// Envoy would reject is reported and omitted.
pub(crate) fn rules(
    view: &SidecarView,
    inbound: &ServedInbound<'_>,
    matched: &MatchedPolicies,
    report: &mut Diagnostics,
) -> InboundPolicies {
    let context = InboundContext {
        view,
        tags: inbound.tags,
        matched,
        is_external: inbound.external,
        xds_name: &inbound.listener,
    };
    let limits = translate::rate_limit::for_inbound(&context, report);
    InboundPolicies {
        faults: render_faults(&translate::fault_injection::for_inbound(&context, report)),
        limits: render_limits(&limits),
        connection_rate: limits
            .mesh
            .connections
            .as_ref()
            .map(rate_limit::connection_filter),
        ..InboundPolicies::default()
    }
}

fn render_faults(faults: &InboundFaults<'_>) -> Vec<HttpFault> {
    let legacy = faults.legacy.iter().filter_map(|entry| {
        Some(HttpFault {
            headers: vec![
                source::matcher(entry.sources)?,
                source::lacks(entry.value.applied_tag()),
            ],
            ..fault_injection::config(&entry.value)
        })
    });
    let mesh = faults.mesh.iter().flat_map(|entry| {
        entry.faults.iter().map(|faults| HttpFault {
            headers: source::client(&entry.client, &entry.except),
            ..fault_injection::config(faults)
        })
    });
    legacy.chain(mesh).collect()
}

fn render_limits(limits: &InboundLimits<'_>) -> Vec<SourceRateLimit> {
    let render = |sources, limit: Option<&ir::RateLimit>| SourceRateLimit {
        sources,
        bucket: limit.map(|limit| wire::any(&rate_limit::config(limit))),
    };
    let legacy = limits.legacy.iter().filter_map(|entry| {
        Some(render(
            Some(source::matcher(entry.sources)?),
            Some(&entry.value),
        ))
    });
    let by_client = limits
        .mesh
        .by_client
        .iter()
        .map(|(id, limit)| render(Some(source::identity(id)), limit.as_ref()));
    let others = limits
        .mesh
        .requests
        .iter()
        .map(|limit| render(None, Some(limit)));
    legacy.chain(by_client).chain(others).collect()
}
