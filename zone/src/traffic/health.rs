//! Gives the engine the problems that traffic counters show, and those of missing counters and
//! of the clocks of proxies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::MissedTickBehavior;

use torii_api_types::status::ProblemCode;
use torii_index::ProxyId;
use torii_resource::ResourceKey;
use torii_status::ClockSkew;
use torii_status_proto::status::v1::{Problem, Severity};
use torii_status_proto::traffic::v1::ProxySeries;
use torii_store::ResourceChange;

use super::activity::GatewayActivity;
use super::failures::FailureDetector;
use super::reporters::Reporters;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::engine::{EngineHandle, EngineStatus};
use crate::health::endpoint_health::{EndpointHealthTracker, FailingRules};
use crate::problem::problem;
use crate::proxies::admin_stream::CLOCK_INTERVAL;

/// Time for which status shows that a proxy got no answer about a rate limit.
const UNANSWERED_SECONDS: u64 = 30;
/// Time for which status shows that a request lacked the key of a rate limit.
const MISSING_KEY_SECONDS: u64 = 300;
/// Time for which status shows that a proxy sheds load. It spans two reports of an idle agent.
const OVERLOADED_SECONDS: u64 = 8;

/// What the traffic reports say about routes, gateways and proxies. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct TrafficHealth(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// Seconds for which the zone has been able to receive reports.
    now: u64,
    failures: FailureDetector,
    activity: GatewayActivity,
    reporters: Reporters,
    missing_counters: Vec<Problem>,
    /// When each proxy last said that it got no answer about a rate limit.
    unanswered: BTreeMap<ProxyId, u64>,
    /// The names of the policies for which each proxy has reported a missing key in this second.
    reported_missing_keys: BTreeMap<ProxyId, BTreeSet<String>>,
    /// When a request last lacked the key of each RateLimitPolicy.
    missing_keys: BTreeMap<ResourceKey, u64>,
    /// When each proxy last said that it sheds load.
    overloaded: BTreeMap<ProxyId, u64>,
    /// The proxies whose clocks are off, and when that was measured.
    clocks: BTreeMap<ProxyId, (ClockSkew, u64)>,
}

impl TrafficHealth {
    /// Returns the current problems.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        let state = self.lock();
        let mut problems = state.missing_counters.clone();
        problems.extend(state.failures.problems());
        problems.extend(state.activity.problems(state.now));
        let code = ProblemCode::RateLimitUnavailable;
        let severity = Severity::Warning;
        let reason = "recently got no answer from the zone about shared rate limits, so those requests followed `onError`. If the zone was running, check its load and the latency to it";
        problems.extend(state.unanswered.keys().map(|proxy| Problem {
            proxy: proxy.to_string(),
            ..problem(code.clone(), &proxy.key(), severity, "", reason)
        }));
        let reason = "recent requests lacked this key, and so shared one counter. Use a header or claim that all clients send. torii_gateway_rate_limit_missing_key_total has their number";
        for policy in state.missing_keys.keys() {
            problems.push(problem(
                ProblemCode::RateLimitKeyMissing,
                policy,
                Severity::Warning,
                "spec.key",
                reason,
            ));
        }
        let reason = "the gateway is at its memory limit, and refuses requests and connections. Raise the limit, add replicas, or remove configuration";
        problems.extend(state.overloaded.keys().map(|proxy| Problem {
            proxy: proxy.to_string(),
            ..problem(
                ProblemCode::ProxyOverloaded,
                &proxy.key(),
                Severity::Error,
                "",
                reason,
            )
        }));
        problems.extend(state.clocks.iter().map(|(proxy, (skew, _))| Problem {
            proxy: proxy.to_string(),
            ..problem(
                ProblemCode::ProxyClockSkew,
                &proxy.key(),
                Severity::Warning,
                "",
                skew.reason("its zone"),
            )
        }));
        problems
    }

    /// Records a measurement of a proxy's clock. It counts until two more were due.
    pub(crate) fn record_clock(&self, proxy: &ProxyId, skew: Option<ClockSkew>) {
        let state = &mut *self.lock();
        match skew {
            Some(skew) => state.clocks.insert(proxy.clone(), (skew, state.now)),
            None => state.clocks.remove(proxy),
        };
    }

    /// Returns the rules that have the error `RequestsFailing`.
    pub(crate) fn failing_rules(&self) -> FailingRules {
        self.lock().failures.failing_rules()
    }

    /// Drops the counts of resources that were deleted or whose spec changed.
    pub(crate) fn record_changes(&self, changes: &[ResourceChange]) {
        let state = &mut *self.lock();
        for change in changes.iter().filter(|change| changes_spec(change)) {
            state
                .failures
                .record_change(state.now, &change.key, change.after.is_some());
            state.missing_keys.remove(&change.key);
            if change.after.is_none() {
                state.activity.remove(&change.key);
            }
        }
    }

    pub(super) fn record_report(&self, proxy: &ProxyId, is_valid: bool) {
        let state = &mut *self.lock();
        state.reporters.record(state.now, proxy, is_valid);
    }

    pub(super) fn record_unanswered(&self, proxy: &ProxyId) {
        let state = &mut *self.lock();
        state.unanswered.insert(proxy.clone(), state.now);
    }

    pub(super) fn record_missing_keys(&self, proxy: &ProxyId, policies: BTreeSet<String>) {
        let state = &mut *self.lock();
        state
            .reported_missing_keys
            .entry(proxy.clone())
            .or_default()
            .extend(policies);
    }

    /// Accepts the reports about the policies that a proxy has. It could name those of another team.
    async fn confirm_missing_keys(&self, engine: &EngineHandle) {
        let reported = std::mem::take(&mut self.lock().reported_missing_keys);
        for (proxy, names) in reported {
            let Some((_, Some(gateway))) = engine.gateway(proxy).await else {
                continue;
            };
            let state = &mut *self.lock();
            for policy in gateway.agent_users.iter().map(|source| &source.resource) {
                if policy.kind == "RateLimitPolicy" && names.contains(&*policy.name) {
                    state.missing_keys.insert(policy.key(), state.now);
                }
            }
        }
    }

    pub(super) fn record_overload(&self, proxy: &ProxyId) {
        let state = &mut *self.lock();
        state.overloaded.insert(proxy.clone(), state.now);
    }

    pub(super) fn record_requests(
        &self,
        proxy: &ProxyId,
        gateway: &torii_ir::Gateway,
        series: &[ProxySeries],
    ) {
        let state = &mut *self.lock();
        state.failures.record(state.now, proxy, gateway, series);
        if let Some(source) = &gateway.source {
            state.activity.record(state.now, source.resource.key());
        }
    }

    /// Evaluates the reports every second, and tells the engine of changes. Never returns.
    pub(crate) async fn run(
        self,
        engine: EngineHandle,
        snapshots: SnapshotCache,
        endpoints: EndpointHealthTracker,
    ) {
        let mut seconds = tokio::time::interval(Duration::from_secs(1));
        seconds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut published = Vec::new();
        loop {
            seconds.tick().await;
            // Reports wait for a busy engine, so that time must not count against the proxies.
            engine.query(|_| ()).await;
            self.confirm_missing_keys(&engine).await;
            let status = engine.status().borrow().clone();
            if status.hostnames.drain.is_some() {
                // The traffic of a drained zone is meant to stop.
                self.lock().activity = GatewayActivity::default();
            }
            let uncounted = uncounted_gateways(&engine, &status, &snapshots).await;
            self.finish_second(uncounted, |proxy| {
                status.gateways.get(proxy)?.as_ref()?;
                let (stream, is_counted) = snapshots.traffic_counting(proxy)?;
                is_counted.then_some(stream)
            });
            let problems = self.problems();
            if problems != published || endpoints.has_overdue_lookup() {
                published = problems;
                engine.refresh_problems();
            }
        }
    }

    fn finish_second(&self, uncounted: Vec<Problem>, stream_of: impl Fn(&ProxyId) -> Option<u64>) {
        let state = &mut *self.lock();
        state.failures.finish_second(state.now);
        state.missing_counters = state.reporters.check(state.now, stream_of);
        state.missing_counters.extend(uncounted);
        state
            .unanswered
            .retain(|_, second| state.now - *second < UNANSWERED_SECONDS);
        state
            .missing_keys
            .retain(|_, second| state.now - *second < MISSING_KEY_SECONDS);
        state
            .overloaded
            .retain(|_, second| state.now - *second < OVERLOADED_SECONDS);
        state
            .clocks
            .retain(|_, (_, second)| state.now - *second < 2 * CLOCK_INTERVAL.as_secs());
        state.now += 1;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // The state is consistent after every statement, so poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn changes_spec(change: &ResourceChange) -> bool {
    change.before.as_ref().map(|before| &before.spec)
        != change.after.as_ref().map(|after| &after.spec)
}

/// Returns a warning for each gateway that has a connected proxy without counters.
async fn uncounted_gateways(
    engine: &EngineHandle,
    status: &EngineStatus,
    snapshots: &SnapshotCache,
) -> Vec<Problem> {
    let mut gateways: BTreeMap<(&str, &str), (&ProxyId, u32)> = BTreeMap::new();
    for (proxy, served) in &status.gateways {
        if let (Some(served), Some((_, false))) = (served, snapshots.traffic_counting(proxy)) {
            let entry = gateways.entry((proxy.mesh.as_str(), served.name.as_str()));
            entry.or_insert((proxy, 0)).1 += 1;
        }
    }
    let reason = "requests are not counted, so status does not show whether they succeed. Run the gateway with `torii dp run` instead of `kuma-dp`, and without `--traffic-counters=false`";
    let mut problems = Vec::new();
    for (proxy, count) in gateways.into_values() {
        let group = engine.gateway(proxy.clone()).await;
        if let Some(source) = group.and_then(|(_, gateway)| gateway?.source) {
            let key = source.resource.key();
            problems.push(Problem {
                proxy: proxy.to_string(),
                other_proxies: count - 1,
                ..problem(
                    ProblemCode::TrafficNotCounted,
                    &key,
                    Severity::Warning,
                    "",
                    reason,
                )
            });
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overload_is_error_until_reports_stop_saying_so() {
        let health = TrafficHealth::default();
        health.record_overload(&crate::testing::id("edge"));
        for _ in 0..=OVERLOADED_SECONDS {
            assert_eq!(health.problems()[0].severity(), Severity::Error);
            health.finish_second(Vec::new(), |_| None);
        }
        assert!(health.problems().is_empty());
    }

    #[test]
    fn skewed_proxy_is_named_until_it_is_corrected_or_gone() {
        let health = TrafficHealth::default();
        for (name, offset) in [("gone", 9_000), ("corrected", 9_000), ("corrected", 0)] {
            health.record_clock(&crate::testing::id(name), ClockSkew::from_offset(offset));
        }
        for _ in 0..=2 * CLOCK_INTERVAL.as_secs() {
            assert_eq!(health.problems()[0].proxy, "default/gone");
            health.finish_second(Vec::new(), |_| None);
        }
        assert!(health.problems().is_empty());
    }

    #[test]
    fn label_edit_is_not_spec_change() {
        let before = crate::testing::resource("{type: Mesh, name: default}");
        let mut labeled = before.clone();
        let mut edited = before.clone();
        labeled.labels.insert("team", "shop");
        edited.spec = bytes::Bytes::from_static(b"other");
        for (after, expected) in [(Some(labeled), false), (Some(edited), true), (None, true)] {
            let change = ResourceChange {
                key: before.key.clone(),
                before: Some(Arc::new(before.clone())),
                after: after.map(Arc::new),
            };
            assert_eq!(changes_spec(&change), expected);
        }
    }
}
