//! Translates a merged rule of MeshHTTPRoutes into one IR route per match, for a builtin gateway
//! (targetref §3.5-§3.7).

use std::sync::Arc;

use torii_ir::{
    self as ir, Action, Diagnostics, PathRewrite, RedirectPort, RedirectStatus, TieBreak,
};
use torii_resource::kinds::mesh_http_route::HttpRouteRedirect;

use crate::kuma::backend::{ClusterRef, merge};
use crate::kuma::route::{RouteContext, traffic_policy};
use crate::mesh_routes::backend::{self, RouteBackend};
use crate::mesh_routes::listener_rules::HostRule;
use crate::routing;

/// Translates a rule. Also returns the clusters that it references, each with its backend.
///
/// `traffic` is the most recently translated traffic policy, which the rule shares if its own is
/// equal.
pub(crate) fn translate<'a>(
    host_rule: &'a HostRule,
    context: RouteContext<'a>,
    traffic: &mut Arc<ir::TrafficPolicy>,
    report: &mut Diagnostics,
) -> (Vec<ir::Route>, Vec<(&'a RouteBackend, ClusterRef<'a>)>) {
    let merged = &host_rule.merged;
    let filters = &merged.filters;
    let origin = &merged.origin;
    let mut references = Vec::new();
    let action = if let Some(spec) = &filters.redirect {
        Action::Redirect(redirect(spec, default_port(spec, context)))
    } else if backend::report_zero_weights(&merged.backends, context.table, report) {
        Action::Fail(ir::FailedRule {
            status: 500,
            reason: routing::ZERO_WEIGHTS.to_owned(),
        })
    } else {
        let backends = || backend::weighted(&merged.backends);
        let resolved = backends()
            .filter_map(|(backend, weight)| Some((backend.destination.as_ref().ok()?, weight)));
        let policy = traffic_policy(
            &resolved.collect::<Vec<_>>(),
            &merged.routes,
            context,
            report,
        );
        if **traffic != policy {
            *traffic = Arc::new(policy);
        }
        let mut resolve = |backend: &'a RouteBackend| {
            let (target, reference) =
                backend.gateway_target(context.table, context.listener, context.upstreams, report);
            references.extend(reference.map(|reference| (backend, reference)));
            target
        };
        // As in Kuma, a gateway has only the last mirror of a rule.
        let mirror = filters.mirrors.last().map(|(backend, share)| ir::Mirror {
            source: backend.source(),
            target: resolve(backend),
            percentage: *share,
        });
        let backends =
            backends().map(|(backend, weight)| (backend.source(), resolve(backend), weight));
        Action::Forward(ir::Forward {
            backends: merge(backends),
            mirrors: mirror.into_iter().collect(),
            host: filters.host.clone(),
            traffic: traffic.clone(),
            grpc: false,
        })
    };
    let rule = Arc::new(ir::Rule {
        request: filters.request.clone(),
        response: filters.response.clone(),
        policies: ir::HttpPolicies::none(),
        protection: None,
        action,
    });
    // As in Kuma, only sidecars keep the final slash when the path equals the prefix.
    let rewrite = filters.path.clone().map(|rewrite| match rewrite {
        PathRewrite::Prefix(prefix) => PathRewrite::Prefix(prefix.trim_end_matches('/').to_owned()),
        other => other,
    });
    let matches = merged.matches().iter().enumerate();
    let routes = matches.map(|(index, criteria)| {
        let source = origin.match_source(index);
        ir::Route {
            id: ir::RouteId {
                resource: source.resource.clone(),
                rule: origin.number(),
                r#match: index,
            },
            source,
            text_prefix: false,
            tie_break: TieBreak::Policy {
                hostname: host_rule.hostname.clone(),
                rank: origin.policy.rank().clone(),
                item: origin.item,
            },
            matcher: criteria.into(),
            rewrite: rewrite.clone(),
            rule: rule.clone(),
        }
    });
    (routes.collect(), references)
}

/// Translates a valid redirect. `default_port` is used if it has no port.
pub(crate) fn redirect(spec: &HttpRouteRedirect, default_port: RedirectPort) -> ir::Redirect {
    ir::Redirect {
        status: RedirectStatus::from_code(spec.status_code).unwrap_or(RedirectStatus::Found),
        scheme: spec.scheme.clone(),
        host: spec.hostname.clone(),
        port: spec.port.map_or(default_port, RedirectPort::Number),
    }
}

/// Returns the listener's port as Kuma does, unless the redirect is to a scheme that the listener
/// does not serve.
fn default_port(spec: &HttpRouteRedirect, context: RouteContext<'_>) -> RedirectPort {
    match &spec.scheme {
        Some(scheme) if (scheme == "https") != context.secure => RedirectPort::SchemeDefault,
        _ => RedirectPort::Number(context.listener.spec.port),
    }
}
