//! Searches all scopes, signals and windows for an alarm.

use torii_api_types::rollout::{GateScope, Signal, SignalEvidence};

use super::limits::{exceeds, has_alarm, has_part_alarm, is_outage, with_margin};
use super::scope::{Ratio, ScopeHistory};
use super::{
    Alarm, CONTROL_WINDOW, HealthGate, MAX_WINDOW, MIN_EXPECTED, MIN_TIMING_WINDOW, REPORT_DELAY,
    WARM_UP, WINDOWS,
};

impl Alarm {
    /// Describes an alarm for what was `seen` on the canaries or on the control.
    fn new(evidence: SignalEvidence, history: &ScopeHistory, seen: Ratio) -> Self {
        let baseline = history.canary(evidence.signal, 0..MAX_WINDOW).baseline();
        Self {
            raised: match evidence.signal {
                // The rate of requests varies more than the share of errors.
                Signal::Silent => 0.5,
                signal if evidence.scope.part.is_some() => {
                    f64::midpoint(history.stable(signal).share(), seen.share())
                }
                _ => baseline + (seen.share() - seen.baseline()) / 4.0,
            },
            delay: REPORT_DELAY + history.longest_seconds(evidence.window_seconds),
            trial: 0,
            repeats: 0,
            scope: evidence.scope.clone(),
            evidence,
        }
    }
}

impl HealthGate {
    /// Returns whether `last` can still repeat. A rarely used part needs enough requests for that.
    pub(super) fn is_on_trial(&self, last: &Alarm) -> bool {
        let lacks_requests = |history: &ScopeHistory| {
            let needed = MIN_EXPECTED.min(2.0 * last.evidence.requests as f64);
            history.canary(last.evidence.signal, 0..self.elapsed).total < needed
        };
        self.elapsed <= last.delay + last.trial
            || last.scope.part.is_some()
                && self.elapsed < MAX_WINDOW
                && self.scopes.get(&last.scope).is_some_and(lacks_requests)
    }

    /// Returns whether a signal has a ceiling that the requests `seen` do not clearly exceed.
    fn is_expected(&self, signal: Signal, seen: Ratio) -> bool {
        self.ceiling(signal)
            .is_some_and(|ceiling| seen.share() <= with_margin(ceiling, seen.total))
    }

    /// Returns a part whose requests fail on the candidate, but are too few for an alarm so far.
    pub(super) fn find_suspect(&self) -> Option<GateScope> {
        if self.elapsed >= MAX_WINDOW {
            return None;
        }
        let window = self.elapsed.saturating_sub(REPORT_DELAY);
        self.all_signals().find_map(|(scope, history, signal)| {
            let seen = history.canary(signal, 0..window);
            let is_suspect = scope.part.is_some()
                && history.stable(signal).share() < 0.5
                && is_outage(history, signal, seen)
                && !self.is_expected(signal, seen);
            is_suspect.then(|| scope.clone())
        })
    }

    /// Returns an alarm of the canaries, and prefers one that repeats `last`.
    pub(super) fn find_alarm(&self, last: Option<&Alarm>) -> Option<Alarm> {
        let is_new = self.stage.alarms.is_empty() && self.elapsed <= CONTROL_WINDOW;
        let alarms = self.all_signals().filter_map(|(scope, history, signal)| {
            let (skipped, shortest) = match signal {
                Signal::Slow => (WARM_UP, MIN_TIMING_WINDOW),
                Signal::Silent => (0, MIN_TIMING_WINDOW),
                _ => (0, 1),
            };
            let mut windows = WINDOWS
                .map(|window| window.min(self.elapsed.saturating_sub(skipped)))
                .into_iter()
                .filter(|window| *window >= shortest);
            let window = windows.find(|window| {
                let is_raised = match scope.part {
                    Some(_) => has_part_alarm(history, signal, *window, self.parts),
                    None => has_alarm(history, signal, *window, is_new),
                };
                is_raised && !self.is_expected(signal, history.canary(signal, 0..*window))
            })?;
            let seen = history.canary(signal, 0..window);
            let mut alarm =
                Alarm::new(self.evidence(scope, history, signal, window), history, seen);
            let longest = self.stage.goal.bake_seconds.max(2 * window).min(MAX_WINDOW);
            alarm.trial = longest.min(5 * window.max(WINDOWS[0]));
            if let Some(last) = last.filter(|last| last.evidence.signal == signal) {
                // A burst that began later is not a repeat, so the first half must have had the errors too.
                let effective = self.elapsed.saturating_sub(last.delay);
                let first_half = history.canary(signal, effective / 2..effective);
                if effective == 0 || first_half.share() > alarm.raised {
                    (alarm.repeats, alarm.trial) = (last.repeats + 1, alarm.trial.max(last.trial));
                }
            }
            Some(alarm)
        });
        alarms.min_by_key(|alarm| (std::cmp::Reverse(alarm.repeats), alarm.scope.part.is_some()))
    }

    pub(super) fn find_control_alarm(&self) -> Option<Alarm> {
        self.all_signals().find_map(|(scope, history, signal)| {
            if scope.part.is_some() || self.ceiling(signal).is_some() {
                return None;
            }
            let control = history.control(signal, 0..CONTROL_WINDOW);
            let evidence = || self.evidence(scope, history, signal, CONTROL_WINDOW);
            (signal != Signal::Silent
                && history.baseline.is_measured
                && exceeds(control, control.baseline()))
            .then(|| Alarm::new(evidence(), history, control))
        })
    }
}
