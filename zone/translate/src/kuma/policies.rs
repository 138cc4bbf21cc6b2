//! Selects the policies that apply to a gateway's routes (policies §3.3-§3.5), and those that apply
//! to the gateway as a whole: logging, tracing and proxy templates.

use std::sync::Arc;

use torii_index::{GatewayGroupView, ListenerPolicies};
use torii_ir::{self as ir, Diagnostics, Sourced};
use torii_resource::kinds::{ProxyTemplate, TrafficLog, TrafficTrace};
use torii_resource::policy::{self, PASS_THROUGH, Policy};
use torii_resource::tags::Tags;
use torii_resource::targetref::TargetRefPolicy;

use crate::policy::context::{PolicyContext, PolicyScope};
use crate::policy::{retry, route, timeout};

pub(crate) use crate::policy::context::PolicyTarget;

/// Applies a listener's policies to a rule of a MeshGatewayRoute or MeshHTTPRoute. The arguments
/// are the fields of [`PolicyContext`].
pub(crate) fn route(
    policies: &ListenerPolicies,
    defaults: Option<&ir::edge::RouteDefaults>,
    routes: &[Arc<TargetRefPolicy>],
    backends: &[PolicyTarget<'_>],
    prefers_local_zone: bool,
    xds_name: &str,
    report: &mut Diagnostics,
) -> ir::TrafficPolicy {
    let context = PolicyContext {
        scope: PolicyScope::Listener {
            policies,
            defaults,
            prefers_local_zone,
        },
        backends,
        routes,
        rule: None,
        xds_name,
    };
    route::translate(&context, report)
}

/// Returns the retries that most routes of a MeshGateway's listener have.
pub(crate) fn common_retry(
    policies: &ListenerPolicies,
    defaults: Option<&ir::edge::RouteDefaults>,
    prefers_local_zone: bool,
) -> Option<ir::Retry> {
    let scope = PolicyScope::Listener {
        policies,
        defaults,
        prefers_local_zone,
    };
    retry::for_host(scope, None)
}

/// Returns the maximum number of connection attempts and the idle timeout that all connections to
/// these destinations share (policies §3.4). Each destination is paired with the policies of the
/// listener that routes to it.
pub(crate) fn tcp<'a>(
    backends: impl Iterator<Item = (&'a Tags, &'a ListenerPolicies)>,
) -> (Option<Sourced<u32>>, Sourced<ir::Duration>) {
    let backends: Vec<_> = backends.collect();
    (
        retry::for_tcp_route(&backends),
        timeout::for_tcp_route(&backends),
    )
}

/// Returns the TrafficLog that selects the gateway's access log backend (policies §4.10).
pub(crate) fn log(view: &GatewayGroupView) -> Option<&Policy<TrafficLog>> {
    policy::for_outbound(view.policies(), &[&view.tags], PASS_THROUGH)
}

/// Returns the TrafficTrace that selects the gateway's tracing backend (policies §4.11).
pub(crate) fn trace(view: &GatewayGroupView) -> Option<&Policy<TrafficTrace>> {
    policy::for_proxy(view.policies(), &[&view.tags])
}

/// Returns the ProxyTemplate that modifies the gateway's resources (policies §4.5).
pub(crate) fn template(view: &GatewayGroupView) -> Option<&Policy<ProxyTemplate>> {
    policy::for_proxy(view.policies(), &[&view.tags])
}
