//! Counts the errors of the routes that can fail over to the canaries of other zones. Pure: no I/O, clock or
//! randomness.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_api_types::rollout::{FailoverErrors, Signal};
use torii_api_types::status::original_key;
use torii_api_types::traffic::add_counts;
use torii_gateway_api::{BackendTarget, ListenerProtocol, ResolvedGateway, ResolvedRoute};
use torii_resource::ResourceKey;
use torii_resource::gateway_api::NamespacedName;
use torii_rollout::RunningRollout;
use torii_rollout::gate::failover::FailoverHistory;
use torii_status_proto::traffic::v1::{Counts, Outcome};

use super::attempt::Attempt;
use crate::traffic::CountsByProxy;

/// Maximum number of errors in a status.
const MAX_ERRORS: usize = 16;
/// How much earlier than this zone another may end its baseline, in seconds.
const HEAD_START: u64 = 2;

/// Watches the zone's stable replicas during one attempt.
#[derive(Debug, Default)]
pub(super) struct FailoverWatch {
    /// The stable Gateways from which `targets` is derived.
    gateways: OrdMap<NamespacedName, Arc<ResolvedGateway>>,
    /// By route. All keys are [`original_key`]s.
    targets: BTreeMap<ResourceKey, BTreeSet<Target>>,
    /// Connections are counted only by port, so the first TCP or TLS route of a port stands for all.
    ports: BTreeMap<u32, ResourceKey>,
    histories: BTreeMap<ResourceKey, FailoverHistory>,
    seconds: u64,
    /// The longest errors for each target.
    pub(super) errors: Vec<FailoverErrors>,
}

/// The failover port of another zone.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Target {
    gateway: ResourceKey,
    zone: Arc<str>,
}

impl Target {
    fn is_reached_by(&self, rollout: &RunningRollout) -> bool {
        let mut stages = rollout.strategy.stages_in(&self.zone, rollout.status.stage);
        stages.next().is_some()
    }
}

impl FailoverWatch {
    pub(super) fn set_gateways(&mut self, gateways: &OrdMap<NamespacedName, Arc<ResolvedGateway>>) {
        if self.gateways.ptr_eq(gateways) {
            return;
        }
        self.gateways.clone_from(gateways);
        self.targets.clear();
        self.ports.clear();
        for gateway in gateways
            .values()
            .filter(|gateway| gateway.failover.is_some())
        {
            for listener in gateway.listeners.iter() {
                let is_http = matches!(
                    listener.protocol,
                    ListenerProtocol::Http | ListenerProtocol::Https
                );
                for (resource, route) in &listener.routes {
                    let mut key = original_key(&resource.key());
                    if !is_http {
                        key = self.ports.entry(listener.port).or_insert(key).clone();
                    }
                    add_targets(self.targets.entry(key).or_default(), gateway, route);
                }
            }
        }
        self.histories
            .retain(|route, _| self.targets.contains_key(route));
    }

    pub(super) fn record_second(&mut self, attempt: &Attempt, reports: &CountsByProxy) {
        let rollout = &attempt.rollout;
        let ceiling = attempt.gate.ceiling(Signal::Failed).unwrap_or(0.0);
        self.seconds += 1;
        let has_baseline = self.seconds + HEAD_START > rollout.strategy.baseline_seconds();
        let mut counted = self.count_by_route(attempt, reports);
        let mut longest = BTreeMap::<&Target, FailoverErrors>::new();
        for (route, history) in &mut self.histories {
            let outcomes = counted.remove(route).unwrap_or_default().outcomes;
            let requests = outcomes.iter().copied().fold(0, u64::saturating_add);
            let failed = outcomes.get(Outcome::Failed as usize).copied().unwrap_or(0);
            let targets = self.targets.get(route).into_iter().flatten();
            let reached: Vec<_> = targets
                .filter(|target| target.is_reached_by(rollout))
                .collect();
            if !has_baseline || reached.is_empty() {
                history.measure(requests, failed);
                continue;
            }
            history.record_exposed(requests, failed);
            for target in reached {
                if let Some(errors) = history.errors(&target.gateway, &target.zone)
                    && errors.failed as f64 > ceiling * errors.requests as f64
                    && longest
                        .get(target)
                        .is_none_or(|other| other.seconds < errors.seconds)
                {
                    longest.insert(target, errors);
                }
            }
        }
        self.errors = longest.into_values().take(MAX_ERRORS).collect();
    }

    /// Sums the requests of the stable replicas, and starts the history of a route at its first.
    fn count_by_route(
        &mut self,
        attempt: &Attempt,
        reports: &CountsByProxy,
    ) -> BTreeMap<ResourceKey, Counts> {
        let canaries = attempt.canaries();
        let mut counted = BTreeMap::<ResourceKey, Counts>::new();
        for (proxy, report) in reports {
            if canaries.contains(proxy) {
                continue;
            }
            for ((port, series), counts) in report {
                let route = match series.route() {
                    Some(route) if route.kind.as_str().is_empty() => self.ports.get(port),
                    route => route,
                };
                if let Some(route) = route
                    && self.targets.contains_key(route)
                {
                    self.histories.entry(route.clone()).or_default();
                    add_counts(counted.entry(route.clone()).or_default(), counts);
                }
            }
        }
        counted
    }
}

fn add_targets(targets: &mut BTreeSet<Target>, gateway: &ResolvedGateway, route: &ResolvedRoute) {
    for backend in route.rules.iter().flat_map(|rule| &rule.backends) {
        if let BackendTarget::Service(used) = &backend.target
            && let Some(service) = gateway.services.get(used)
            && let Some(zones) = &service.failover
        {
            targets.extend(zones.ready.iter().map(|remote| Target {
                gateway: original_key(&gateway.meta.key),
                zone: remote.zone.clone(),
            }));
        }
    }
}
