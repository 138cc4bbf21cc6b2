//! Sorts the reports of the proxies into the scopes of the health gate.

use std::collections::BTreeMap;

use torii_api_types::rollout::{GateScope, ScopePart};
use torii_api_types::traffic::add_counts;
use torii_index::ProxyId;
use torii_rollout::gate::{GateInput, ProxyCounts};
use torii_status_proto::traffic::v1::Counts;

use super::Attempt;
use crate::api::plan::AffectedGateway;
use crate::traffic::{CountsByProxy, SeriesKey};

/// Seconds for which a proxy must have served one version until its reports have only that.
const SWITCH_SECONDS: usize = 4;

/// Counts by the port and the part of a [`GateScope`].
type CountsByScope = BTreeMap<(Option<u32>, Option<ScopePart>), Counts>;

impl Attempt {
    /// Passes the reports of one second to the gate.
    pub(in crate::rollouts) fn record_second(&mut self, reports: &CountsByProxy) {
        let canaries = self.canaries();
        self.recent_canaries.insert(0, canaries);
        self.recent_canaries.truncate(SWITCH_SECONDS);
        let Some(effect) = &self.effect else { return };
        for seconds in self.silence.values_mut() {
            *seconds += 1;
        }
        self.silence
            .extend(reports.keys().map(|id| (id.clone(), 0)));
        let is_counted =
            |id: &ProxyId| self.replicas.contains_key(id) && self.why_incomplete(id).is_none();
        let mut input = GateInput {
            is_complete: !self.chosen.is_empty() && self.chosen.keys().all(is_counted),
            ..GateInput::default()
        };
        for (key, gateway) in &effect.gateways {
            for id in &gateway.proxies {
                if self.why_unusable(id).is_some() {
                    continue;
                }
                for ((port, part), counts) in self.counts_by_scope(gateway, id, reports) {
                    let scope = GateScope {
                        gateway: key.clone(),
                        port,
                        part,
                    };
                    if scope.part.is_none() && port.is_none() == gateway.keeps_route {
                        input.required.insert(scope.clone());
                    }
                    input.scopes.entry(scope).or_default().push(ProxyCounts {
                        proxy: id.to_string(),
                        is_canary: self.chosen.contains_key(id),
                        counts,
                    });
                }
                for (_, series) in reports.get(id).into_iter().flat_map(BTreeMap::keys) {
                    if let SeriesKey::Route(_, name) = series
                        && let Some(rule) = gateway.parts.removed_rules.get(name)
                        && !self.chosen.contains_key(id)
                    {
                        self.removed_in_use.insert(rule.clone());
                    }
                }
            }
        }
        self.gate.record(input);
    }

    fn counts_by_scope(
        &self,
        gateway: &AffectedGateway,
        id: &ProxyId,
        reports: &CountsByProxy,
    ) -> CountsByScope {
        let mut sums = CountsByScope::new();
        // The gate must also see that these had no request.
        for port in &gateway.ports {
            sums.insert((Some(*port), None), Counts::default());
        }
        if !gateway.routes.is_empty() {
            sums.insert((None, None), Counts::default());
        }
        for ((port, series), counts) in reports.get(id).into_iter().flatten() {
            let mut add = |port: Option<u32>, part: Option<ScopePart>| {
                add_counts(sums.entry((port, part)).or_default(), counts);
            };
            match series {
                SeriesKey::Route(route, name) => {
                    if gateway.ports.contains(port) {
                        add(Some(*port), None);
                    }
                    if gateway.routes.contains(route) {
                        add(None, None);
                    }
                    if let Some(rule) = self.rule_named(gateway, id, name) {
                        add(None, Some(rule));
                    }
                }
                SeriesKey::Host(event, host) => {
                    if let Some(part) = gateway.parts.of_host(*port, *event, host) {
                        add(Some(*port), Some(part));
                    }
                }
            }
        }
        sums
    }

    /// Returns the changed rule that a proxy means by the name of a route. Right after a switch, that is
    /// known only if both versions agree.
    fn rule_named(&self, gateway: &AffectedGateway, id: &ProxyId, name: &str) -> Option<ScopePart> {
        let stable = gateway.parts.stable_rules.get(name);
        let candidate = gateway.parts.candidate_rules.get(name);
        let seconds_as_canary = self
            .recent_canaries
            .iter()
            .filter(|canaries| canaries.contains(id))
            .count();
        if seconds_as_canary == 0 {
            stable.cloned()
        } else if seconds_as_canary == SWITCH_SECONDS || stable == candidate {
            candidate.cloned()
        } else {
            None
        }
    }

    /// Names the rules and hostnames that the candidate has not been seen to serve.
    pub(super) fn unverified_parts(&self) -> Vec<(ScopePart, String)> {
        let mut gaps = Vec::new();
        for rule in &self.removed_in_use {
            gaps.push((
                rule.clone(),
                format!("the change removes {rule}, which had requests"),
            ));
        }
        for (key, gateway) in self.effect.iter().flat_map(|effect| &effect.gateways) {
            for (port, part) in gateway.parts.all() {
                let scope = GateScope {
                    gateway: key.clone(),
                    port,
                    part: Some(part.clone()),
                };
                if !self.gate.has_verified(&scope) {
                    gaps.push((part, format!("too few successes were counted for {scope}")));
                }
            }
        }
        gaps
    }
}
