//! Lists the policies that apply to the requests of a route.

use torii_ir::{self as ir, Diagnostics};

use crate::policy::context::PolicyContext;
use crate::policy::{fault_injection, load_balancer, rate_limit, retry, timeout};

/// Returns the policies of a rule. A policy that Envoy would reject is reported and omitted.
pub(crate) fn translate(
    context: &PolicyContext<'_>,
    report: &mut Diagnostics,
) -> ir::TrafficPolicy {
    let timeouts = timeout::for_route(context, report);
    ir::TrafficPolicy {
        request_timeout: timeouts.request,
        stream_idle_timeout: timeouts.stream_idle,
        retry: retry::for_route(context, report),
        hash: load_balancer::for_route(context, report),
        rate_limit: rate_limit::for_route(context, report),
        fault: fault_injection::for_route(context, report),
    }
}
