//! Finds the rules, endpoints and gateways whose requests fail. Pure: times are seconds of the caller.
//! Only those with a recent failure have any state.

use std::cell::LazyCell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use torii_api_types::status::{ProblemCode, original_key};
use torii_api_types::traffic::{OutcomeCounts, RouteName, route_key};
use torii_index::ProxyId;
use torii_ir as ir;
use torii_resource::ResourceKey;
use torii_status_proto::status::v1::{Problem, Severity};
use torii_status_proto::traffic::v1::{FailureCause, ProxySeries};

use super::causes::describe;
use super::window::{FailureWindow, IDLE_SECONDS, RETENTION_SECONDS, RequestResults};
use crate::health::endpoint_health::FailingRules;
use crate::problem::problem;

/// Time after a change during which reports can have requests that ended before it.
const REPORT_DELAY_SECONDS: u64 = 3;
/// Time without a failure on the proxy that a problem names, after which it names another.
const PROXY_RETENTION_SECONDS: u64 = 20;

/// Number of endpoints of one resource from which further ones are not watched.
const MAX_ENDPOINTS: usize = 100;

/// The recent failures of all gateways. Keys are [`original_key`]s, as in the names of Envoy routes.
#[derive(Debug, Default)]
pub(super) struct FailureDetector {
    /// By route or gateway, then by the stored key of the gateway.
    resources: BTreeMap<ResourceKey, BTreeMap<ResourceKey, BTreeMap<Finding, Failures>>>,
    /// When resources with recent failures were changed.
    changed_at: BTreeMap<ResourceKey, u64>,
    /// The rules and gateways that failed until they were changed, by their resource.
    unverified: BTreeMap<ResourceKey, BTreeMap<Option<usize>, Unverified>>,
}

/// A rule or gateway that failed before a change, and has not shown since whether it works.
#[derive(Debug)]
struct Unverified {
    /// The key in the zone's store.
    stored: ResourceKey,
    field: String,
    proxy: ProxyId,
    /// The time of the change or of the last failure.
    failed_at: u64,
}

/// What can be wrong with a route or gateway, the most serious first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Finding {
    /// Most requests fail, of the rule with this index or of a whole gateway.
    Most(Option<usize>),
    /// Most of the requests that one endpoint gets fail.
    Endpoint(SocketAddr),
    /// Some requests of a rule fail.
    Some(usize),
}

impl Finding {
    /// A tenth, so that chance does not hide the failure of a fifth for long.
    const fn share(&self) -> f64 {
        match self {
            Self::Most(_) | Self::Endpoint(_) => 0.5,
            Self::Some(_) => 0.1,
        }
    }

    const fn rule(&self) -> Option<usize> {
        match *self {
            Self::Most(rule) => rule,
            Self::Endpoint(_) => None,
            Self::Some(rule) => Some(rule),
        }
    }
}

#[derive(Debug)]
struct Failures {
    /// The key in the zone's store.
    stored: ResourceKey,
    /// The path of the rule. Empty if the finding has none.
    field: String,
    window: FailureWindow,
    /// A proxy with failures, and the time of its last one.
    proxy: (ProxyId, u64),
}

impl Failures {
    fn reason(&self, finding: &Finding) -> Option<String> {
        let (cause, advice) = describe(self.window.cause()?);
        let subject = match finding {
            Finding::Most(_) => "most requests".to_owned(),
            Finding::Endpoint(address) => format!("most requests to endpoint {address}"),
            Finding::Some(_) => "over a tenth of the requests".to_owned(),
        };
        Some(format!("{subject} fail: {cause}. {advice}"))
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
        let subjects = LazyCell::new(|| subjects(served, &gateway, &tcp));
        let direct_responses = LazyCell::new(|| {
            let routes = served
                .routes()
                .filter(|route| matches!(route.rule.action, ir::Action::Respond(_)));
            routes
                .map(|route| route.id.to_string())
                .collect::<BTreeSet<_>>()
        });
        let mut sums: BTreeMap<(ResourceKey, Finding), RequestResults> = BTreeMap::new();
        for series in report {
            let mut routes: Vec<ResourceKey> = if series.route.is_empty() {
                let routes = tcp.get(&(series.port, series.cluster.clone()));
                routes.into_iter().flatten().map(original_key).collect()
            } else {
                vec![route_key(&proxy.mesh, &series.route)]
            };
            routes.retain(|key| !key.kind.as_str().is_empty());
            let whole = original_key(&gateway);
            let changed_at = routes
                .iter()
                .chain([&whole])
                .filter_map(|key| self.changed_at.get(key))
                .max();
            let mut results = request_results(series, changed_at.map(|second| now - second));
            // Envoy's details do not tell a response that the user asked for from that of an invalid rule.
            results.failures.retain(|cause, _| {
                *cause != FailureCause::Unspecified || !direct_responses.contains(&series.route)
            });
            let mut add = |key: &ResourceKey, finding, results: &RequestResults| {
                sums.entry((key.clone(), finding)).or_default().add(results);
            };
            add(&whole, Finding::Most(None), &results);
            let has_failures = series.failures.values().any(|count| *count > 0);
            if has_failures {
                keep_unverified(&mut self.unverified, &whole, None, now);
            }
            // A TCP or TLS route has one rule.
            let rule = RouteName::parse(&series.route).rule.parse().unwrap_or(0);
            for route in &routes {
                if has_failures {
                    keep_unverified(&mut self.unverified, route, Some(rule), now);
                }
                add(route, Finding::Most(Some(rule)), &results);
                add(route, Finding::Some(rule), &results);
                for (address, of_endpoint) in endpoint_results(series, &results) {
                    add(route, Finding::Endpoint(address), &of_endpoint);
                }
            }
        }
        for ((key, finding), results) in sums {
            if let Finding::Most(rule) = finding
                && results.succeeded > results.failed()
                && let Some(rules) = self.unverified.get_mut(&key)
            {
                rules.remove(&rule);
            }
            let has_failures = results.failed() > 0;
            if !has_failures && !self.resources.contains_key(&key) {
                continue;
            }
            let gateways = self.resources.entry(key.clone()).or_default();
            let findings = gateways.entry(gateway.clone()).or_default();
            let is_full =
                matches!(finding, Finding::Endpoint(_)) && findings.len() >= MAX_ENDPOINTS;
            let failures = match findings.entry(finding) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(_) if !has_failures || is_full => continue,
                Entry::Vacant(entry) => {
                    let Some((stored, field)) = subjects.get(&(key, entry.key().rule())) else {
                        continue;
                    };
                    let window = FailureWindow::new(entry.key().share());
                    entry.insert(Failures {
                        stored: stored.clone(),
                        field: field.clone(),
                        window,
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
    /// include its failures. If it still `exists`, what has failed is unverified.
    pub(super) fn record_change(&mut self, now: u64, key: &ResourceKey, exists: bool) {
        let key = original_key(key);
        if !exists {
            self.unverified.remove(&key);
        }
        let Some(gateways) = self.resources.remove(&key) else {
            return;
        };
        for (finding, failures) in gateways.values().flatten() {
            if let Finding::Most(rule) = finding
                && exists
                && failures.window.cause().is_some()
            {
                let unverified = Unverified {
                    stored: failures.stored.clone(),
                    field: failures.field.clone(),
                    proxy: failures.proxy.0.clone(),
                    failed_at: now,
                };
                self.unverified
                    .entry(key.clone())
                    .or_default()
                    .insert(*rule, unverified);
            }
        }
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
            gateways.retain(|_, findings| {
                findings.retain(|_, failures| failures.window.finish_second(now));
                !findings.is_empty()
            });
            !gateways.is_empty()
        });
        // Without requests, the error would have ended too.
        self.unverified.retain(|key, rules| {
            let findings = self
                .resources
                .get(key)
                .into_iter()
                .flat_map(BTreeMap::values)
                .flatten();
            for (finding, failures) in findings {
                if let Finding::Most(rule) = finding
                    && failures.window.cause().is_some()
                {
                    rules.remove(rule);
                }
            }
            rules.retain(|_, unverified| now - unverified.failed_at < IDLE_SECONDS);
            !rules.is_empty()
        });
    }

    /// Returns the rules of which most requests fail.
    pub(super) fn failing_rules(&self) -> FailingRules {
        let mut rules = FailingRules::new();
        for (gateway, findings) in self.resources.values().flatten() {
            for (finding, failures) in findings {
                if let Finding::Most(Some(rule)) = finding
                    && let Some(reason) = failures.reason(finding)
                {
                    rules
                        .entry((gateway.clone(), failures.stored.clone()))
                        .or_default()
                        .insert(*rule, reason);
                }
            }
        }
        rules
    }

    /// Returns an error for each failing gateway and rule, and warnings for the routes that have none.
    pub(super) fn problems(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        for findings in self.resources.values().flat_map(BTreeMap::values) {
            let mut has_error = false;
            for (finding, failures) in findings {
                let Some(reason) = failures.reason(finding) else {
                    continue;
                };
                let (code, severity) = match finding {
                    Finding::Most(_) => (ProblemCode::RequestsFailing, Severity::Error),
                    _ if has_error => break,
                    Finding::Endpoint(_) => (ProblemCode::EndpointsFailing, Severity::Warning),
                    Finding::Some(_) => (ProblemCode::RequestsFailing, Severity::Warning),
                };
                has_error |= severity == Severity::Error;
                problems.push(Problem {
                    proxy: failures.proxy.0.to_string(),
                    ..problem(code, &failures.stored, severity, &failures.field, reason)
                });
            }
        }
        let reason = "most requests failed before the last change; waiting for one that succeeds";
        for Unverified {
            stored,
            field,
            proxy,
            ..
        } in self.unverified.values().flat_map(BTreeMap::values)
        {
            problems.push(Problem {
                proxy: proxy.to_string(),
                ..problem(
                    ProblemCode::RequestsUnverified,
                    stored,
                    Severity::Warning,
                    field,
                    reason,
                )
            });
        }
        problems
    }
}

/// Notes a failure, even one that is too soon after a change to count. Constant edits then hide nothing.
fn keep_unverified(
    all: &mut BTreeMap<ResourceKey, BTreeMap<Option<usize>, Unverified>>,
    key: &ResourceKey,
    rule: Option<usize>,
    now: u64,
) {
    if let Some(unverified) = all.get_mut(key).and_then(|rules| rules.get_mut(&rule)) {
        unverified.failed_at = now;
    }
}

/// Returns the stored key and the field of a gateway, its routes and their rules, by the original key and the rule.
fn subjects(
    served: &ir::Gateway,
    gateway: &ResourceKey,
    tcp: &BTreeMap<(u32, String), BTreeSet<ResourceKey>>,
) -> BTreeMap<(ResourceKey, Option<usize>), (ResourceKey, String)> {
    let mut all = BTreeMap::new();
    let mut add = |key: &ResourceKey, rule, field: &str| {
        all.insert((original_key(key), rule), (key.clone(), field.to_owned()));
    };
    add(gateway, None, "");
    for key in tcp.values().flatten() {
        add(key, Some(0), "");
    }
    for route in served.routes() {
        let key = route.id.resource.key();
        let field = route.source.field.split(".matches").next();
        add(&key, None, "");
        add(&key, Some(route.id.rule), field.unwrap_or_default());
    }
    all
}

/// Returns the results of each endpoint of a series, with only the causes that count in its `whole` results.
fn endpoint_results(
    series: &ProxySeries,
    whole: &RequestResults,
) -> Vec<(SocketAddr, RequestResults)> {
    let mut all = Vec::new();
    for (address, counts) in &series.endpoints {
        let Ok(address) = address.parse() else {
            continue;
        };
        let mut failures = BTreeMap::new();
        for (cause, total) in &whole.failures {
            let count = counts.failures.get(&i32::from(*cause)).copied();
            failures.extend(
                count
                    .filter(|count| *count > 0)
                    .map(|count| (*cause, count.min(*total))),
            );
        }
        let succeeded = counts.succeeded.min(whole.succeeded);
        all.push((
            address,
            RequestResults {
                succeeded,
                failures,
            },
        ));
    }
    all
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
