//! Adds the counts of each second to the histories of their scopes.

use std::collections::{BTreeSet, VecDeque};

use torii_api_types::rollout::{GateScope, Signal};
use torii_api_types::traffic::OutcomeCounts;

use super::scope::{Baseline, ScopeHistory};
use super::{GateInput, HealthGate, Mode, ProxyCounts, REPORT_DELAY};

/// Maximum number of parts with a history, each of about 200 kB. The others stay unverified.
const MAX_PARTS: usize = 500;

impl HealthGate {
    /// Starts the histories from the last seconds of the stable version.
    pub(super) fn set_baseline(&mut self, seconds: &VecDeque<GateInput>) {
        let scopes: BTreeSet<_> = seconds
            .iter()
            .flat_map(|second| second.scopes.keys())
            .collect();
        for scope in scopes {
            self.add_scope(scope, || measured_history(seconds, scope));
        }
        for second in seconds {
            self.count_port_requests(second);
        }
    }

    fn add_scope(&mut self, scope: &GateScope, history: impl FnOnce() -> ScopeHistory) {
        if !self.scopes.contains_key(scope) && (scope.part.is_none() || self.parts < MAX_PARTS) {
            self.parts += usize::from(scope.part.is_some());
            self.scopes.insert(scope.clone(), history());
        }
    }

    fn count_port_requests(&mut self, input: &GateInput) {
        for proxy in on_ports(input, |_| true) {
            let requests = OutcomeCounts::from(&proxy.counts).requests();
            self.port_requests = self.port_requests.saturating_add(requests);
        }
    }

    pub(super) fn add_second(&mut self, input: &GateInput) {
        for scope in input.scopes.keys() {
            self.add_scope(scope, ScopeHistory::default);
        }
        self.count_port_requests(input);
        for (scope, history) in &mut self.scopes {
            let mut proxies = input.scopes.get(scope).map_or(&[][..], Vec::as_slice);
            // In a general outage, one of many small parts looks worse than its control by chance.
            if scope.part.is_some() && self.control_alarm_seconds > 0 {
                proxies = &[];
            }
            history.push(proxies, input.is_complete && !self.was_drained);
            for ProxyCounts {
                is_canary, counts, ..
            } in proxies
            {
                match &self.mode {
                    _ if !*is_canary => history.add_stable(counts),
                    Mode::RolledBack(alarm) if self.elapsed > alarm.delay => {
                        history.add_stable(counts)
                    }
                    Mode::Serving(_) if self.elapsed > REPORT_DELAY => {
                        history.add_successes(counts)
                    }
                    _ => {}
                }
            }
        }
    }

    /// Counts the last second toward `minRequests`. A refused request shows nothing, unless all are
    /// meant to be refused.
    pub(super) fn count_required(&mut self, input: &GateInput) {
        for scope in &input.required {
            let Some(history) = self.scopes.get(scope) else {
                continue;
            };
            let mut added = history.canary(Signal::Failed, 0..1).total;
            for signal in [Signal::Refused, Signal::NoRoute] {
                if !self.ignores(signal) {
                    added -= history.canary(signal, 0..1).count;
                }
            }
            let requests = self.stage.requests.entry(scope.clone()).or_default();
            if self.elapsed > REPORT_DELAY {
                *requests = requests.saturating_add(added as u64);
            }
        }
    }
}

/// Returns the counts of the whole ports that `includes` selects.
fn on_ports(input: &GateInput, includes: impl Fn(&GateScope) -> bool) -> Vec<&ProxyCounts> {
    input
        .scopes
        .iter()
        .filter(|(scope, _)| is_whole_port(scope) && includes(scope))
        .flat_map(|(_, proxies)| proxies)
        .collect()
}

const fn is_whole_port(scope: &GateScope) -> bool {
    scope.port.is_some() && scope.part.is_none()
}

/// A scope without requests, such as that of new routes, takes the baseline of its gateway's ports.
fn measured_history(seconds: &VecDeque<GateInput>, scope: &GateScope) -> ScopeHistory {
    let counts: Vec<Vec<&ProxyCounts>> = seconds
        .iter()
        .map(|second| second.scopes.get(scope).into_iter().flatten().collect())
        .collect();
    let baseline = Baseline::new(&counts, is_whole_port(scope)).or_else(|| {
        let ports: Vec<_> = seconds
            .iter()
            .map(|second| on_ports(second, |port| port.gateway == scope.gateway))
            .collect();
        Baseline::new(&ports, false)
    });
    let mut history = ScopeHistory::new(baseline.unwrap_or_default());
    for proxy in counts.iter().flatten() {
        history.add_stable(&proxy.counts);
    }
    history
}
