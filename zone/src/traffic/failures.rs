//! Finds the routes and gateways whose requests mostly fail. Pure: times are seconds of the caller.
//! Only those with a recent failure have any state.

use std::cell::LazyCell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::status::{ProblemCode, original_key};
use torii_api_types::traffic::{OutcomeCounts, route_key};
use torii_index::ProxyId;
use torii_ir as ir;
use torii_resource::ResourceKey;
use torii_status_proto::status::v1::{Problem, Severity};
use torii_status_proto::traffic::v1::{FailureCause, ProxySeries};

use super::causes::describe;
use super::window::{FailureWindow, RETENTION_SECONDS, RequestResults};
use crate::problem::problem;

/// Time after a change during which reports can have requests that ended before it.
const REPORT_DELAY_SECONDS: u64 = 3;
/// Time without a failure on the proxy that a problem names, after which it names another.
const PROXY_RETENTION_SECONDS: u64 = 20;

/// The recent failures of all gateways. Keys are [`original_key`]s, as in the names of Envoy routes.
#[derive(Debug, Default)]
pub(super) struct FailureDetector {
    /// By route or gateway, then by the stored key of the gateway.
    resources: BTreeMap<ResourceKey, BTreeMap<ResourceKey, ResourceFailures>>,
    /// When resources with recent failures were changed.
    changed_at: BTreeMap<ResourceKey, u64>,
}

#[derive(Debug)]
struct ResourceFailures {
    /// The key in the zone's store.
    stored: ResourceKey,
    window: FailureWindow,
    /// A proxy with failures, and the time of its last one.
    proxy: (ProxyId, u64),
}

impl ResourceFailures {
    fn reason(&self) -> Option<String> {
        let (cause, advice) = describe(self.window.cause()?);
        Some(format!("most requests fail: {cause}. {advice}"))
    }
}

impl FailureDetector {
    /// Adds the report of a proxy that serves `served`.
    pub(super) fn record(
        &mut self,
        now: u64,
        proxy: &ProxyId,
        served: &ir::Gateway,
        report: &[ProxySeries],
    ) {
        let Some(gateway) = served.source.as_ref().map(|source| source.resource.key()) else {
            return;
        };
        let tcp = LazyCell::new(|| tcp_routes(served));
        let stored_keys = LazyCell::new(|| {
            let http = served.routes().map(|route| route.id.resource.key());
            let keys = http
                .chain(tcp.values().flatten().cloned())
                .chain([gateway.clone()]);
            keys.map(|key| (original_key(&key), key))
                .collect::<BTreeMap<_, _>>()
        });
        let direct_responses = LazyCell::new(|| {
            let routes = served
                .routes()
                .filter(|route| matches!(route.rule.action, ir::Action::Respond(_)));
            routes
                .map(|route| route.id.to_string())
                .collect::<BTreeSet<_>>()
        });
        let mut sums: BTreeMap<ResourceKey, RequestResults> = BTreeMap::new();
        for series in report {
            let mut keys: Vec<ResourceKey> = if series.route.is_empty() {
                let routes = tcp.get(&(series.port, series.cluster.clone()));
                routes.into_iter().flatten().map(original_key).collect()
            } else {
                vec![route_key(&proxy.mesh, &series.route)]
            };
            keys.retain(|key| !key.kind.as_str().is_empty());
            keys.push(original_key(&gateway));
            let changed_at = keys.iter().filter_map(|key| self.changed_at.get(key)).max();
            let mut results = request_results(series, changed_at.map(|second| now - second));
            // Envoy's details do not tell a response that the user asked for from that of an invalid rule.
            results.failures.retain(|cause, _| {
                *cause != FailureCause::Unspecified || !direct_responses.contains(&series.route)
            });
            for key in keys {
                sums.entry(key).or_default().add(&results);
            }
        }
        for (key, results) in sums {
            let has_failures = results.failed() > 0;
            if !has_failures && !self.resources.contains_key(&key) {
                continue;
            }
            let gateways = self.resources.entry(key.clone()).or_default();
            let failures = match gateways.entry(gateway.clone()) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(_) if !has_failures => continue,
                Entry::Vacant(entry) => {
                    let Some(stored) = stored_keys.get(&key) else {
                        continue;
                    };
                    entry.insert(ResourceFailures {
                        stored: stored.clone(),
                        window: FailureWindow::default(),
                        proxy: (proxy.clone(), now),
                    })
                }
            };
            failures.window.add(now, &results);
            let (named, failed_at) = &failures.proxy;
            if has_failures && (named == proxy || now - failed_at > PROXY_RETENTION_SECONDS) {
                failures.proxy = (proxy.clone(), now);
            }
        }
    }

    /// Drops the counts of a resource that was changed or deleted, and those of the gateways that
    /// include its failures.
    pub(super) fn record_change(&mut self, now: u64, key: &ResourceKey) {
        let key = original_key(key);
        let Some(gateways) = self.resources.remove(&key) else {
            return;
        };
        for gateway in gateways.keys() {
            self.resources.remove(&original_key(gateway));
        }
        self.changed_at.insert(key, now);
    }

    /// Updates all states at the end of the second `now`.
    pub(super) fn finish_second(&mut self, now: u64) {
        self.changed_at
            .retain(|_, second| now - *second < RETENTION_SECONDS);
        self.resources.retain(|_, gateways| {
            gateways.retain(|_, failures| failures.window.finish_second(now));
            !gateways.is_empty()
        });
    }

    /// Returns the reason of a route's problem on a gateway. Both keys are those in the store.
    pub(super) fn reason(&self, gateway: &ResourceKey, route: &ResourceKey) -> Option<String> {
        let failures = self.resources.get(&original_key(route))?.get(gateway)?;
        if failures.stored != *route {
            return None;
        }
        failures.reason()
    }

    /// Returns an error for each failing gateway, and for each route and gateway on which it fails.
    pub(super) fn problems(&self) -> impl Iterator<Item = Problem> {
        let all = self.resources.values().flat_map(BTreeMap::values);
        all.filter_map(|failures| {
            let reason = failures.reason()?;
            Some(Problem {
                proxy: failures.proxy.0.to_string(),
                ..problem(
                    ProblemCode::RequestsFailing,
                    &failures.stored,
                    Severity::Error,
                    "",
                    reason,
                )
            })
        })
    }
}

/// Returns the TCP and TLS routes by port and cluster. Their connections have no route name.
fn tcp_routes(gateway: &ir::Gateway) -> BTreeMap<(u32, String), BTreeSet<ResourceKey>> {
    let mut routes: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for listener in gateway.listeners.iter() {
        for chain in &listener.chains {
            let ir::Traffic::Tcp(route) = &chain.traffic else {
                continue;
            };
            for backend in &route.backends {
                let entry = routes.entry((listener.port, backend.target.cluster().to_owned()));
                entry.or_default().insert(backend.source.resource.key());
            }
        }
    }
    routes
}

/// Selects the requests that show whether a route works. `since_change` is the time since its last
/// change, in seconds.
fn request_results(series: &ProxySeries, since_change: Option<u64>) -> RequestResults {
    let since_change = since_change.unwrap_or(u64::MAX);
    let (Some(counts), Some(seconds)) = (
        &series.counts,
        since_change.checked_sub(REPORT_DELAY_SECONDS),
    ) else {
        return RequestResults::default();
    };
    let outcomes = OutcomeCounts::from(counts);
    let mut failures = BTreeMap::new();
    let mut unexplained = outcomes.errors();
    for (cause, count) in &series.failures {
        let cause = FailureCause::try_from(*cause).ok();
        if let Some(cause) = cause.filter(|cause| *cause != FailureCause::Unspecified) {
            failures.insert(cause, unexplained.min(*count));
            unexplained = unexplained.saturating_sub(*count);
        }
    }
    failures.insert(FailureCause::Unspecified, unexplained);
    failures.retain(|cause, count| match cause {
        _ if *count == 0 => false,
        FailureCause::Intended => false,
        // Requests that began before the change can time out long after it.
        FailureCause::Timeout | FailureCause::Unanswered => {
            counts.duration_sum_us / *count / 1_000_000 <= seconds
        }
        _ => true,
    });
    RequestResults {
        succeeded: outcomes.success + outcomes.redirect + outcomes.client_error,
        failures,
    }
}

#[cfg(test)]
mod tests;
