//! Lists the policies that apply to the requests of a route.

use torii_ir::{self as ir, Diagnostics};
use torii_resource::kinds::{MeshRateLimit, MeshRetry};
use torii_resource::targetref::TargetRefKind;

use crate::policy::context::{PolicyContext, PolicyScope};
use crate::policy::{fault_injection, load_balancer, rate_limit, retry, timeout};

/// Returns the policies of a rule. A policy that Envoy would reject is reported and omitted.
pub(crate) fn translate(
    context: &PolicyContext<'_>,
    report: &mut Diagnostics,
) -> ir::TrafficPolicy {
    let timeouts = timeout::for_route(context, report);
    let mut traffic = ir::TrafficPolicy {
        request_timeout: timeouts.request,
        stream_idle_timeout: timeouts.stream_idle,
        retry: retry::for_route(context, report),
        hash: load_balancer::for_route(context, report),
        rate_limit: rate_limit::for_route(context, report),
        fault: fault_injection::for_route(context, report),
        disabled_by: Vec::new(),
    };
    if traffic.retry.is_none() {
        traffic.disabled_by.extend(strongest::<MeshRetry>(context));
    }
    if traffic.rate_limit.is_none() {
        traffic
            .disabled_by
            .extend(strongest::<MeshRateLimit>(context));
    }
    traffic
}

/// Returns the item of kind `K` that overrides all others on a gateway's rule.
fn strongest<K: TargetRefKind>(context: &PolicyContext<'_>) -> Option<ir::Source> {
    let PolicyScope::Listener { .. } = context.scope else {
        return None;
    };
    let merged = context.merged::<K>(&mut Diagnostics::default())?;
    let layer = merged.layers().last()?;
    Some(layer.origin("").into())
}
