//! RateLimits and FaultInjections of an inbound, each for the requests of its sources (policies §4.3, §4.6).

use torii_mesh::SidecarView;
use torii_proto::envoy::config::route::v3::HeaderMatcher;
use torii_proto::envoy::extensions::filters::http::fault::v3::HttpFault;
use torii_proto::envoy::google::protobuf::Any;
use torii_resource::kind::Kind;
use torii_resource::kinds::{FaultInjection, RateLimit};
use torii_resource::policy::{Policy, all_for_inbound};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::inbound::model::ServedInbound;
use crate::inbound::source;
use crate::policy::tracing::{Tracer, TracingSettings};
use crate::policy::{fault_injection, rate_limit};

/// Rules for the requests of an HTTP inbound.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    /// Faults to inject: all that match a request act on it.
    pub(crate) faults: Vec<HttpFault>,
    /// A route each: the first that matches a request limits it.
    pub(crate) limits: Vec<Limit>,
    /// Tracing of the requests.
    pub(crate) traced: Option<TracingSettings>,
}

/// The limit of the requests of some sources.
#[derive(Debug)]
pub(crate) struct Limit {
    pub(crate) sources: HeaderMatcher,
    /// The typed configuration of the filter.
    pub(crate) bucket: Any,
}

/// The rules of an inbound. A policy that Envoy would refuse is reported and left out.
pub(crate) fn rules(
    view: &SidecarView,
    tracer: Option<Tracer<'_>>,
    inbound: &ServedInbound<'_>,
    report: &mut RenderDiagnostics,
) -> Rules {
    let tracer = tracer.filter(|_| inbound.workload.protocol.is_http());
    let mut rules = Rules {
        traced: tracer.and_then(|tracer| tracer.traced(inbound.service, "INBOUND")),
        ..Rules::default()
    };
    for policy in all_for_inbound::<FaultInjection>(view.policies(), inbound.tags) {
        let Some(sources) = source::matcher(&policy.spec.sources) else {
            continue;
        };
        match fault_injection::faults(&policy.spec) {
            Ok(Some(faults)) => rules.faults.push(HttpFault {
                headers: vec![sources],
                ..faults
            }),
            Ok(None) => {}
            Err(reason) => left_out(policy, inbound, &reason, report),
        }
    }
    for policy in all_for_inbound::<RateLimit>(view.policies(), inbound.tags) {
        let Some(sources) = source::matcher(&policy.spec.sources) else {
            continue;
        };
        match rate_limit::per_route(&policy.spec) {
            Ok(Some(bucket)) => rules.limits.push(Limit { sources, bucket }),
            Ok(None) => {}
            Err(reason) => left_out(policy, inbound, &reason, report),
        }
    }
    rules
}

/// The reason begins with the field.
fn left_out<K: Kind>(
    policy: &Policy<K>,
    inbound: &ServedInbound<'_>,
    reason: &str,
    report: &mut RenderDiagnostics,
) {
    let (field, reason) = reason.split_once(": ").unwrap_or(("conf", reason));
    let place = DiagnosticLocation {
        part: &inbound.listener,
        resource: &policy.key,
    };
    report.error(place, field, reason);
}
