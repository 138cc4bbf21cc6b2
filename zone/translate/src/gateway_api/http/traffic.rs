//! Converts the timeouts and retries of a rule, and combines them with the policies of its listener.

use std::time::Duration;

use torii_gateway_api::{ResolvedRetry, ResolvedRoute, ResolvedRule, RouteKind};
use torii_index::Protocol;
use torii_ir::{self as ir, Diagnostics, Source, Sourced};
use torii_resource::targetref::{Destination, TargetKind};

use super::TableContext;
use crate::gateway_api::{backend_traffic, backends, failover};
use crate::policy::context::{PolicyContext, PolicyScope, PolicyTarget, RuleValues};
use crate::policy::{retry, route};
use crate::upstream::name;

/// Envoy's delay before a retry is at most this many times the base interval.
const MAX_BACKOFF_FACTOR: u32 = 10;

/// Returns the policies of a rule that has backends. `source` returns the source of a field of it.
pub(super) fn translate(
    route: &ResolvedRoute,
    rule: &ResolvedRule,
    source: &impl Fn(&str) -> Source,
    context: TableContext<'_>,
    report: &mut Diagnostics,
) -> ir::TrafficPolicy {
    let (kind, protocol) = match route.kind {
        RouteKind::Grpc => (TargetKind::GRPCRoute, Protocol::Grpc),
        _ => (TargetKind::HTTPRoute, Protocol::Http),
    };
    let zone = &*context.view.upstreams.zone;
    let policies = context
        .api
        .route_policies
        .of_route(kind, &route.name, zone)
        .filter(|policy| {
            let section = &*policy.target.section_name;
            section.is_empty() || rule.name.as_deref() == Some(section)
        });
    let rule_values = RuleValues {
        policies: policies.cloned().collect(),
        request_timeout: total_timeout(rule).map(|(field, timeout)| Sourced {
            value: duration(timeout),
            source: Some(source(field)),
        }),
        retry: rule
            .retry
            .as_ref()
            .map(|spec| own_retry(spec, source("retry"))),
        attempt_timeout: rule.backend_timeout.map(duration),
    };
    let destinations: Vec<_> = rule
        .backends
        .iter()
        .filter_map(|backend| backends::destination(&backend.target))
        .collect();
    let targets = destinations.iter().map(|destination| PolicyTarget {
        destination,
        protocol,
        service: Destination::Tagged {
            service: name::service(destination).unwrap_or_default(),
            zone,
        },
    });
    let policy = failover::of_rule(context.view, rule);
    let context = PolicyContext {
        scope: scope(context),
        backends: &targets.collect::<Vec<_>>(),
        routes: &[],
        rule: Some(&rule_values),
        xds_name: context.table,
    };
    let mut traffic = route::translate(&context, report);
    backend_traffic::apply_to_route(rule, &mut traffic, context.xds_name, report);
    if let Some(policy) = policy {
        let retry = failover::retry(policy, traffic.retry.take());
        failover::check_retry(&retry, context.xds_name, report);
        traffic.retry = Some(retry);
    }
    traffic
}

/// Returns the retries of the rules that have no `retry`, unless a policy names their backend.
pub(super) fn common_retry(context: TableContext<'_>) -> Option<ir::Retry> {
    let common = retry::for_host(scope(context), Some(&RuleValues::default()));
    match failover::sending(context.view) {
        Some(policy) => Some(failover::retry(policy, common)),
        None => common,
    }
}

fn scope(context: TableContext<'_>) -> PolicyScope<'_> {
    PolicyScope::Listener {
        policies: context.policies,
        defaults: context.defaults,
        prefers_local_zone: context.view.upstreams.prefers_local_zone(),
    }
}

fn own_retry(spec: &ResolvedRetry, source: Source) -> ir::Retry {
    let base = spec.backoff.and_then(|time| duration(time).nonzero());
    ir::Retry::idempotent(vec![source], spec.attempts, spec.codes.clone(), base)
}

/// Returns the timeout of the whole request and the field that decides it, if the rule has one.
///
/// Envoy's timeout of an attempt ends at the response headers, but `backendRequest` includes the
/// body. It therefore also limits the request, to the time that all attempts may take.
fn total_timeout(rule: &ResolvedRule) -> Option<(&'static str, Duration)> {
    let attempts = rule.backend_timeout.map(|timeout| match &rule.retry {
        Some(retry) if !timeout.is_zero() => {
            let backoff = retry.backoff.unwrap_or(Duration::from_millis(25));
            let each = timeout.saturating_add(backoff.saturating_mul(MAX_BACKOFF_FACTOR));
            timeout.saturating_add(each.saturating_mul(retry.attempts))
        }
        _ => timeout,
    });
    let request = rule.request_timeout.map(|time| ("timeouts.request", time));
    let attempts = attempts.map(|time| ("timeouts.backendRequest", time));
    let limits = request.into_iter().chain(attempts);
    limits.min_by_key(|(_, time)| (time.is_zero(), *time))
}

/// Converts a duration in whole milliseconds. One that is too long for Envoy becomes no limit.
fn duration(time: Duration) -> ir::Duration {
    let seconds = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    ir::Duration::new(seconds, time.subsec_nanos().cast_signed()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_timeout_is_shortest_limit_that_is_not_disabled() {
        let millis = |time: Option<u64>| time.map(Duration::from_millis);
        for (request, backend, retries, expected) in [
            (None, None, None, None),
            (Some(500), None, None, Some(500)),
            (Some(0), None, None, Some(0)),
            (None, Some(0), Some(2), Some(0)),
            (Some(0), Some(500), None, Some(500)),
            (Some(900), Some(0), None, Some(900)),
            (Some(900), Some(500), None, Some(500)),
            (Some(900), Some(500), Some(2), Some(900)),
            (None, Some(500), Some(2), Some(2_000)),
        ] {
            let rule = ResolvedRule {
                request_timeout: millis(request),
                backend_timeout: millis(backend),
                retry: retries.map(|attempts| {
                    Box::new(ResolvedRetry {
                        codes: Vec::new(),
                        attempts,
                        backoff: None,
                    })
                }),
                ..ResolvedRule::default()
            };
            let total = total_timeout(&rule).map(|(_, time)| time);
            assert_eq!(total, millis(expected), "{rule:?}");
        }
    }
}
