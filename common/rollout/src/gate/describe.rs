//! Describes the state of the gate, and its evidence.

use torii_api_types::rollout::{
    GateScope, RolloutZoneState as State, RolloutZoneStatus, ScopePart, Signal, SignalEvidence,
};

use super::limits::alarm_share;
use super::scope::ScopeHistory;
use super::{HealthGate, MAX_WINDOW, MIN_COUNT, MIN_EXPECTED, Mode, StageGoal, StageProgress};

/// The window that status shows, in seconds.
const EVIDENCE_WINDOW: u64 = 60;
/// Maximum number of signals in a status.
const MAX_EVIDENCE: usize = 48;

impl HealthGate {
    pub(super) fn evidence(
        &self,
        scope: &GateScope,
        history: &ScopeHistory,
        signal: Signal,
        window: u64,
    ) -> SignalEvidence {
        let canary = history.canary(signal, 0..window);
        let control = history.control(signal, 0..window);
        let baseline = match scope.part {
            Some(_) => history.stable(signal).share(),
            None => canary.baseline(),
        };
        SignalEvidence {
            scope: scope.clone(),
            signal,
            window_seconds: window,
            requests: canary.total as u64,
            candidate: canary.share().into(),
            control: (control.total >= 1.0).then(|| control.share().into()),
            baseline: baseline.into(),
            ceiling: self.ceiling(signal).map(Into::into),
        }
    }

    /// Returns the evidence of the rule, or else the hostname, that has most of the requests behind the
    /// alarm of a whole port or of all routes.
    pub(super) fn narrow(&self, whole: &SignalEvidence) -> Option<SignalEvidence> {
        if whole.scope.part.is_some() {
            return None;
        }
        let count =
            |history: &ScopeHistory| history.canary(whole.signal, 0..whole.window_seconds).count;
        let total = count(self.scopes.get(&whole.scope)?);
        for (scope, history, signal) in self.all_signals() {
            if signal != whole.signal
                || scope.part.is_none()
                || scope.gateway != whole.scope.gateway
            {
                continue;
            }
            let evidence = self.evidence(scope, history, signal, whole.window_seconds);
            if count(history) > total / 2.0 && evidence.candidate > evidence.baseline {
                return Some(evidence);
            }
        }
        None
    }

    /// Returns whether a part has had enough successes on the candidate to show that it works.
    pub fn has_verified(&self, scope: &GateScope) -> bool {
        self.scopes
            .get(scope)
            .is_some_and(|history| history.successes as f64 >= MIN_COUNT)
    }

    /// Adds the state and its evidence to a zone's status.
    pub fn describe(&self, status: &mut RolloutZoneStatus) {
        let StageProgress { goal, .. } = self.stage;
        status.state = self.state();
        (status.bake_seconds, status.min_requests) = (goal.bake_seconds, goal.min_requests);
        status.baked_seconds = self.stage.baked_seconds.min(goal.bake_seconds);
        status.requests = self.requests();
        status.alarms.clone_from(&self.stage.alarms);
        status.message = match &self.mode {
            Mode::Measuring(_) => format!(
                "it has measured the stable version for {} of {} s",
                self.elapsed.min(self.baseline_seconds),
                self.baseline_seconds
            ),
            Mode::RolledBack(alarm) if alarm.evidence.signal == Signal::Lost => format!(
                "{} stopped or disconnected while it served the candidate. When it returns, it gets the candidate once more",
                alarm.scope
            ),
            Mode::Failed(evidence) if evidence.signal == Signal::Lost => format!(
                "{} stopped or disconnected while it served the candidate, which has now lost a canary twice; check its log",
                evidence.scope
            ),
            Mode::RolledBack(alarm) => format!(
                "{}. It serves the stable version to see whether that ends",
                alarm.evidence
            ),
            Mode::Inconclusive(_, cause) => cause.clone(),
            Mode::Failed(evidence) => {
                let advice = evidence.advice();
                format!(
                    "{evidence}. That ended without the change, and returned twice with it. {advice}"
                )
            }
            Mode::Serving(Some(_)) => {
                "it serves the candidate again, to see whether the alarm repeats".to_owned()
            }
            Mode::Serving(None) if status.state == State::Skipped => {
                let cause = if self.is_drained { "drained" } else { "idle" };
                format!("it is {cause}, so it is skipped")
            }
            Mode::Serving(None) if let Some(scope) = &self.suspect => {
                format!("the few requests to {scope} have failed, so it waits for more")
            }
            Mode::Serving(None) if goal == StageGoal::default() => {
                "it keeps the canaries of an earlier stage".to_owned()
            }
            Mode::Serving(None) if self.control_alarm_seconds > 0 => {
                "the stable replicas have errors too, so this time does not count".to_owned()
            }
            Mode::Serving(None) => format!(
                "the candidate has had {} of {} s, and {} of {} requests",
                status.baked_seconds, goal.bake_seconds, status.requests, goal.min_requests
            ),
        };
        if let Some(part) = self.part_in_message() {
            status.mention(None, part.clone());
        }
        if status.state != State::Skipped {
            self.describe_limits(status);
        }
        if self.serves_candidate() {
            let window = self.elapsed.min(EVIDENCE_WINDOW);
            for (scope, history, signal) in self.all_signals() {
                if scope.part.is_some() && history.canary(signal, 0..window).count == 0.0 {
                    continue;
                }
                let evidence = self.evidence(scope, history, signal, window);
                let control = evidence.control.unwrap_or_default();
                if signal == Signal::Failed
                    || evidence.candidate.max(evidence.baseline).max(control).0 > 0
                {
                    status.signals.push(evidence);
                }
            }
            status
                .signals
                .sort_by_key(|evidence| evidence.scope.part.is_some());
            status.signals.truncate(MAX_EVIDENCE);
        }
    }

    fn part_in_message(&self) -> Option<&ScopePart> {
        match &self.mode {
            Mode::RolledBack(alarm) => alarm.evidence.scope.part.as_ref(),
            Mode::Failed(evidence) => evidence.scope.part.as_ref(),
            Mode::Inconclusive(part, _) => part.as_ref(),
            Mode::Serving(None) if self.state() != State::Skipped => {
                self.suspect.as_ref()?.part.as_ref()
            }
            Mode::Measuring(_) | Mode::Serving(_) => None,
        }
    }

    /// Says what the traffic of the stage could not have shown.
    fn describe_limits(&self, status: &mut RolloutZoneStatus) {
        let is_baked = status.bake_seconds > 0 && status.baked_seconds == status.bake_seconds;
        for (scope, requests) in self.stage.requests.iter().take(MAX_EVIDENCE) {
            let history = self.scopes.get(scope);
            let baseline = history.map_or(0.0, |history| {
                history.canary(Signal::Failed, 0..MAX_WINDOW).baseline()
            });
            let windows = self.stage.baked_seconds.max(MAX_WINDOW) as f64 / MAX_WINDOW as f64;
            let total = *requests as f64 / windows;
            let share = alarm_share(baseline, total).max(MIN_COUNT / total);
            if share < 1.0 {
                status.detectable = status.detectable.max(Some(share.into()));
            } else if is_baked && total > MIN_EXPECTED {
                let gap = format!("most requests on {scope} already failed before the change");
                status.unknown.push(gap);
            } else if is_baked && self.parts == 0 {
                // Otherwise the zone names the changed parts, and this port may have none of them.
                status
                    .unknown
                    .push(format!("too few requests reached {scope}"));
            }
        }
    }
}
