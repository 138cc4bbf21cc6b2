//! Translates the filters and backends of one rule.

use std::sync::Arc;

use torii_gateway_api::{
    ResolvedBackend, ResolvedRedirect, ResolvedRoute, ResolvedRule, RouteKind,
};
use torii_ir::{
    self as ir, Action, BackendEdits, DiagnosticLocation, Diagnostics, HeaderEdits, RedirectPort,
};

use super::{TableContext, traffic};
use crate::edge::cors;
use crate::gateway_api::{backend_traffic, backends};
use crate::routing;

/// What a redirect needs to know about the listener.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ListenerAddress {
    pub(super) secure: bool,
    pub(super) port: u32,
}

/// Translates the rule with this index. `shared` is the most recently translated traffic policy,
/// which the rule shares if its own is equal.
pub(super) fn translate(
    route: &ResolvedRoute,
    index: usize,
    listener: ListenerAddress,
    context: TableContext<'_>,
    shared: &mut Arc<ir::TrafficPolicy>,
    report: &mut Diagnostics,
) -> ir::Rule {
    let rule = &route.rules[index];
    let grpc = route.kind == RouteKind::Grpc;
    let source = |field: &str| route.resource.field(format!("spec.rules[{index}].{field}"));
    if rule.has_only_zero_weights {
        let outcome = if grpc {
            "its requests fail with UNAVAILABLE"
        } else {
            "its requests fail with 500"
        };
        routing::report_zero_weights(&source("backendRefs[0]"), outcome, context.table, report);
    }
    if rule.path.as_ref().is_some_and(has_group_reference) {
        let location = DiagnosticLocation {
            xds_name: context.table,
            resource: &route.resource.key(),
        };
        let reason = "the new path has a reference such as $1, which is sent unchanged: to insert the groups of a regular expression, use pathRewrite of an HTTPRouteFilter";
        report.note(location, source("filters").field, reason);
    }
    if rule.backends.is_empty() {
        let cors = "the CORS filter has no effect on a rule without backends: add the headers with a ResponseHeaderModifier";
        let mirror = "a RequestMirror filter has no effect on a rule without backends: remove it, or add a backend";
        let ineffective = [
            rule.cors.is_some().then_some(cors),
            (!rule.mirrors.is_empty()).then_some(mirror),
        ];
        for reason in ineffective.into_iter().flatten() {
            let location = DiagnosticLocation {
                xds_name: context.table,
                resource: &route.resource.key(),
            };
            report.note(location, source("filters").field, reason);
        }
        return ir::Rule {
            request: rule.request.clone(),
            response: rule.response.clone(),
            policies: ir::HttpPolicies::none(),
            protection: rule.is_closed.then(|| {
                Arc::new(ir::edge::Protection {
                    is_closed: true,
                    ..ir::edge::Protection::default()
                })
            }),
            action: match &rule.redirect {
                Some(spec) => Action::Redirect(redirect(spec, listener)),
                None => Action::Fail(failure(rule, grpc)),
            },
        };
    }
    backend_traffic::report_mesh_services(rule, context.table, report);
    backend_traffic::report_separate_hosts(rule, context.table, report);
    let policy = traffic::translate(route, rule, &source, context, report);
    if **shared != policy {
        *shared = Arc::new(policy);
    }
    let (common, edits) = distribute_edits(rule);
    let backends = rule.backends.iter().zip(edits);
    let backends = backends.map(|(backend, edits)| ir::Backend {
        source: source(&format!("backendRefs[{}]", backend.index)),
        target: backends::target(context.view, &backend.target),
        weight: backend.weight,
        edits,
    });
    let mirrors = rule.mirrors.iter().filter_map(|mirror| {
        Some(ir::Mirror {
            source: source(&format!("filters[{}].requestMirror", mirror.index)),
            target: backends::target(context.view, &mirror.target),
            percentage: ir::Percentage::new(f64::from(mirror.per_million) / 10_000.0)?,
        })
    });
    ir::Rule {
        request: common.request,
        response: common.response,
        policies: rule
            .cors
            .as_ref()
            .map_or_else(ir::HttpPolicies::none, |filter| {
                Arc::new(ir::HttpPolicies {
                    cors: Some(Arc::new(cors::translate(filter, None))),
                    ..ir::HttpPolicies::default()
                })
            }),
        protection: None,
        action: Action::Forward(ir::Forward {
            backends: merge(backends),
            mirrors: mirrors.collect(),
            host: rule.host.clone().map(ir::HostRewrite::Literal),
            traffic: shared.clone(),
            grpc,
        }),
    }
}

/// Returns whether a rewrite has nginx's syntax for a group, which ingress2gateway copies from an Ingress.
fn has_group_reference(rewrite: &ir::PathRewrite) -> bool {
    let (ir::PathRewrite::Full(path) | ir::PathRewrite::Prefix(path)) = rewrite else {
        return false;
    };
    let mut after_dollars = path.split('$').skip(1);
    after_dollars.any(|rest| rest.starts_with(|next: char| next.is_ascii_digit()))
}

fn failure(rule: &ResolvedRule, grpc: bool) -> ir::FailedRule {
    let reason = if rule.is_invalid {
        "the rule is invalid; see the status of the route"
    } else {
        "the rule has no backend with a weight above 0"
    };
    ir::FailedRule {
        status: if grpc { 503 } else { 500 },
        reason: reason.to_owned(),
    }
}

/// Resolves the port of a redirect (`HTTPRequestRedirectFilter.port`).
fn redirect(spec: &ResolvedRedirect, listener: ListenerAddress) -> ir::Redirect {
    let scheme = spec.scheme.as_deref();
    let secure = scheme.map_or(listener.secure, |scheme| scheme == "https");
    let default = if secure { 443 } else { 80 };
    let implied = scheme.map_or(listener.port, |_| default);
    ir::Redirect {
        status: spec.status,
        scheme: spec.scheme.clone(),
        host: spec.host.clone(),
        port: match spec.port.unwrap_or(implied) {
            port if port == default => RedirectPort::SchemeDefault,
            port => RedirectPort::Number(port),
        },
    }
}

/// Returns the header edits of the route and of each backend, of which only one level has any. The
/// order in which Envoy applies the two levels then does not matter.
fn distribute_edits(rule: &ResolvedRule) -> (BackendEdits, Vec<Option<Arc<BackendEdits>>>) {
    let combined = |backend: &ResolvedBackend| BackendEdits {
        request: followed_by(&rule.request, &backend.request),
        response: followed_by(&rule.response, &backend.response),
    };
    let mut edits: Vec<_> = rule.backends.iter().map(combined).collect();
    if edits.iter().all(|other| *other == edits[0]) {
        let none = vec![None; edits.len()];
        return (edits.pop().unwrap_or_default(), none);
    }
    let edits = edits.into_iter().map(Arc::new).map(Some);
    (BackendEdits::default(), edits.collect())
}

/// Returns edits with the effect of `first` and then `second`.
fn followed_by(first: &HeaderEdits, second: &HeaderEdits) -> HeaderEdits {
    let set = second
        .values
        .iter()
        .filter(|edit| edit.action() == ir::HeaderAction::Set);
    let replaced = set
        .map(ir::HeaderEdit::name)
        .chain(second.remove.iter().map(String::as_str));
    let kept = first.values.iter().filter(|edit| {
        let mut replaced = replaced.clone();
        !replaced.any(|name| name.eq_ignore_ascii_case(edit.name()))
    });
    let mut edits = HeaderEdits {
        values: kept.chain(&second.values).cloned().collect(),
        remove: first.remove.iter().chain(&second.remove).cloned().collect(),
    };
    edits.values.shrink_to_fit();
    edits
}

/// Sorts backends by cluster, and sums the weights of those that do the same.
fn merge(backends: impl Iterator<Item = ir::Backend>) -> Vec<ir::Backend> {
    let mut backends: Vec<_> = backends.collect();
    backends.sort_by(|left, right| left.target.cluster().cmp(right.target.cluster()));
    backends.dedup_by(|later, first| {
        let is_same = later.target == first.target && later.edits == first.edits;
        if is_same {
            first.weight = first.weight.saturating_add(later.weight);
        }
        is_same
    });
    backends
}
