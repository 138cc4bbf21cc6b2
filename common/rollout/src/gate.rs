//! The health gate, which evaluates a candidate in one zone, second by second (decision 049).
//!
//! Real errors come in bursts, so no threshold tells a bad change from a scanner or a backend restart.
//! The gate rolls back on every alarm, and fails the change only if the errors return with it twice.

mod alarms;
mod describe;
pub mod failover;
mod limits;
mod record;
mod scope;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use torii_api_types::rollout::{
    Expectation, GateScope, RolloutZoneState as State, ScopePart, Signal, SignalEvidence,
};
use torii_status_proto::traffic::v1::Counts;

use scope::{REQUEST_SIGNALS, ScopeHistory};

/// The lengths of time in which the gate looks for an alarm, in seconds.
const WINDOWS: [u64; 4] = [2, 10, 60, MAX_WINDOW];
const MAX_WINDOW: u64 = 300;
/// The window in which the control is evaluated.
const CONTROL_WINDOW: u64 = 10;
/// The requests with a signal that an alarm needs, and the expected ones that `silent` needs.
const MIN_COUNT: f64 = 5.0;
const MIN_EXPECTED: f64 = 30.0;
/// In a shorter window, one late report looks like silence, and one stall like a slow backend.
const MIN_TIMING_WINDOW: u64 = 4;
/// Time after a switch in which requests wait for new connections. That returns with every change.
const WARM_UP: u64 = 4;
/// Time after a switch of versions in which reports still have requests of the other one.
const REPORT_DELAY: u64 = 2;
/// Minimum time without the errors before the candidate is served again, and the time allowed for that.
const MIN_QUIET: u64 = 15;
const MAX_ROLLBACK: u64 = 600;
/// Time after which errors on the control count as an alarm. A canary can overload a shared backend.
const MAX_CONTROL_ALARM: u64 = 60;
/// The repeats in a row that fail a change, and the alarms in a stage that pause it.
const REPEATS: u32 = 2;
const MAX_ALARMS: usize = 6;
/// Time without complete reports, beyond the bake time, after which a stage lacks data.
const MAX_INCOMPLETE: u64 = 30;
/// Time that a lost canary has to return.
const MAX_ABSENCE: u64 = 120;
/// Longest time on the candidate in which a second loss is a repeat.
const MAX_LOSS_TRIAL: u64 = 3_600;

/// The requests that one proxy has reported for a scope in one second.
#[derive(Clone, Debug, Default)]
pub struct ProxyCounts {
    /// The name of the proxy.
    pub proxy: String,
    /// Whether it serves the candidate whenever the gate allows that.
    pub is_canary: bool,
    /// Empty if it reported none.
    pub counts: Counts,
}

/// What a zone has counted in one second.
#[derive(Clone, Debug, Default)]
pub struct GateInput {
    /// Every scope, with every connected proxy of its gateway that counts requests. A part has only the
    /// proxies that had requests for it, and is missing without any.
    pub scopes: BTreeMap<GateScope, Vec<ProxyCounts>>,
    /// The scopes whose requests count toward `minRequests`.
    pub required: BTreeSet<GateScope>,
    /// Whether there are canaries, and all of them have their configuration and report.
    pub is_complete: bool,
}

/// What a stage needs to pass. The default is for a zone that only keeps the canaries of earlier stages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StageGoal {
    /// Time on the candidate.
    pub bake_seconds: u64,
    /// Requests on the candidate.
    pub min_requests: u64,
}

/// What has happened in the current stage.
#[derive(Clone, Debug, Default)]
struct StageProgress {
    goal: StageGoal,
    baked_seconds: u64,
    incomplete_seconds: u64,
    /// The time that did not count toward `goal`, because the control had errors too.
    discarded_seconds: u64,
    requests: BTreeMap<GateScope, u64>,
    alarms: Vec<SignalEvidence>,
}

/// An alarm that the change may have caused.
#[derive(Clone, Debug)]
struct Alarm {
    /// Where it was found. The evidence may name a part of that.
    scope: GateScope,
    evidence: SignalEvidence,
    /// The share above which the errors count as present.
    raised: f64,
    /// Time after a switch of versions until its effect is counted. Requests count when they end.
    delay: u64,
    /// Time on the candidate, after `delay`, in which the next alarm can be a repeat.
    trial: u64,
    repeats: u32,
}

#[derive(Clone, Debug)]
enum Mode {
    /// Has the last seconds of the stable version.
    Measuring(VecDeque<GateInput>),
    /// Has the last alarm, while it can repeat.
    Serving(Option<Alarm>),
    RolledBack(Alarm),
    /// Has the part that the cause names, and the cause.
    Inconclusive(Option<ScopePart>, String),
    Failed(SignalEvidence),
}

/// The health gate of one attempt of a rollout in one zone.
#[derive(Clone, Debug)]
pub struct HealthGate {
    baseline_seconds: u64,
    expected: BTreeSet<Expectation>,
    scopes: BTreeMap<GateScope, ScopeHistory>,
    /// How many of the scopes are parts.
    parts: usize,
    /// The requests of all replicas on the affected ports, since the baseline began.
    port_requests: u64,
    /// See [`Self::find_suspect`].
    suspect: Option<GateScope>,
    is_drained: bool,
    /// Stays set, because clients return slowly after a drain.
    was_drained: bool,
    mode: Mode,
    /// Seconds since the canaries last changed their version.
    elapsed: u64,
    /// Seconds for which the control has been above the limit.
    control_alarm_seconds: u64,
    stage: StageProgress,
}

/// Returns whether a signal is evaluated in a scope.
fn applies(signal: Signal, scope: &GateScope) -> bool {
    match scope.part {
        Some(ScopePart::Handshakes(_)) => signal == Signal::Handshakes,
        Some(ScopePart::HealthEndpoint(_)) => signal == Signal::Unhealthy,
        Some(_) if signal == Signal::Silent => false,
        _ => REQUEST_SIGNALS.contains(&signal),
    }
}

impl HealthGate {
    /// Creates a gate that measures the stable version, and that allows the `expected` signals.
    pub fn new(baseline_seconds: u64, expected: &BTreeSet<Expectation>) -> Self {
        Self {
            baseline_seconds,
            expected: expected.clone(),
            parts: 0,
            port_requests: 0,
            suspect: None,
            is_drained: false,
            was_drained: false,
            scopes: BTreeMap::new(),
            mode: Mode::Measuring(VecDeque::new()),
            elapsed: 0,
            control_alarm_seconds: 0,
            stage: StageProgress::default(),
        }
    }

    /// Returns whether the gate has measured enough for a stage to start.
    pub fn has_baseline(&self) -> bool {
        !matches!(self.mode, Mode::Measuring(_)) || self.elapsed >= self.baseline_seconds
    }

    /// Returns whether the canaries should serve the candidate now.
    pub const fn serves_candidate(&self) -> bool {
        matches!(self.mode, Mode::Serving(_))
    }

    /// Starts a stage. The first one fixes the baseline. An alarm of the previous one can still repeat.
    pub fn start_stage(&mut self, goal: StageGoal) {
        // Without a goal, a skipped zone would pass, and vouch for the change.
        if goal == StageGoal::default() && self.state() == State::Skipped {
            return;
        }
        self.stage = StageProgress {
            goal,
            ..StageProgress::default()
        };
        if let Mode::Measuring(seconds) = &mut self.mode {
            let seconds = std::mem::take(seconds);
            self.set_baseline(&seconds);
        }
        if matches!(self.mode, Mode::Measuring(_) | Mode::Inconclusive(..)) {
            self.switch(Mode::Serving(None));
        }
    }

    /// Records whether the zone is drained.
    pub const fn set_drained(&mut self, is_drained: bool) {
        self.is_drained = is_drained;
        self.was_drained |= is_drained;
    }

    /// Rolls back because the canary in `scope` has disconnected. Fails the change if the last alarm
    /// was such a loss too.
    pub fn record_loss(&mut self, scope: &GateScope) {
        let Mode::Serving(last) = &self.mode else {
            return;
        };
        let is_repeat = last
            .as_ref()
            .is_some_and(|last| last.evidence.signal == Signal::Lost);
        let alarm = Alarm {
            evidence: self.evidence(scope, &ScopeHistory::default(), Signal::Lost, self.elapsed),
            scope: scope.clone(),
            raised: 0.0,
            delay: REPORT_DELAY,
            // The candidate must outlast the time that it may have needed to stop the canary.
            trial: (self.elapsed + MAX_WINDOW.min(4 * self.elapsed))
                .clamp(2 * MIN_QUIET, MAX_LOSS_TRIAL),
            repeats: if is_repeat { REPEATS } else { 0 },
        };
        self.roll_back(alarm);
    }

    /// Returns the share up to which a signal is expected. Of several ceilings, the lowest counts.
    pub fn ceiling(&self, signal: Signal) -> Option<f64> {
        let expected = self
            .expected
            .iter()
            .find(|expected| expected.signal == signal)?;
        Some(f64::from(expected.ceiling_percent) / 100.0)
    }

    /// Returns whether no share of a signal is an alarm.
    fn ignores(&self, signal: Signal) -> bool {
        self.ceiling(signal) == Some(1.0)
            || self.was_drained && matches!(signal, Signal::Silent | Signal::Unhealthy)
    }

    fn switch(&mut self, mode: Mode) {
        (self.mode, self.elapsed, self.control_alarm_seconds) = (mode, 0, 0);
    }

    /// Evaluates the next second.
    pub fn record(&mut self, input: GateInput) {
        self.elapsed += 1;
        if let Mode::Measuring(seconds) = &mut self.mode {
            if self.elapsed > self.baseline_seconds {
                seconds.pop_front();
            }
            return seconds.push_back(input);
        }
        self.add_second(&input);
        match self.mode.clone() {
            Mode::Serving(last) => self.evaluate_candidate(last, &input),
            Mode::RolledBack(alarm) if alarm.evidence.signal == Signal::Lost => {
                self.await_canaries(alarm, &input)
            }
            Mode::RolledBack(alarm) => self.evaluate_rollback(alarm),
            Mode::Measuring(_) | Mode::Inconclusive(..) | Mode::Failed(_) => {}
        }
    }

    fn all_signals(&self) -> impl Iterator<Item = (&GateScope, &ScopeHistory, Signal)> {
        let signals = Signal::COUNTED
            .into_iter()
            .filter(move |signal| !self.ignores(*signal));
        signals.flat_map(move |signal| {
            self.scopes
                .iter()
                .filter(move |(scope, _)| applies(signal, scope))
                .map(move |(scope, history)| (scope, history, signal))
        })
    }

    fn evaluate_candidate(&mut self, mut last: Option<Alarm>, input: &GateInput) {
        last.take_if(|alarm| !self.is_on_trial(alarm));
        if let Some(mut alarm) = self.find_alarm(last.as_ref()) {
            if let Some(evidence) = self.narrow(&alarm.evidence) {
                alarm.evidence = evidence;
            }
            return self.roll_back(alarm);
        }
        self.mode = Mode::Serving(last);
        if let Some(alarm) = self.find_control_alarm() {
            self.control_alarm_seconds += 1;
            let bake_seconds = self.stage.goal.bake_seconds;
            self.stage.discarded_seconds += u64::from(self.stage.baked_seconds < bake_seconds);
            if self.control_alarm_seconds >= MAX_CONTROL_ALARM {
                self.roll_back(alarm);
            } else if self.stage.discarded_seconds >= bake_seconds + MAX_ROLLBACK {
                // Only a paused rollout gives way to the next one.
                let seconds = self.stage.discarded_seconds;
                self.switch(Mode::Inconclusive(
                    None,
                    format!("the stable replicas had errors for {seconds} s of the stage"),
                ));
            }
            return;
        }
        self.control_alarm_seconds = 0;
        if input.is_complete {
            self.stage.baked_seconds += 1;
        } else {
            self.stage.incomplete_seconds += 1;
        }
        self.count_required(input);
        let is_baked = self.stage.baked_seconds >= self.stage.goal.bake_seconds;
        self.suspect = if is_baked { self.find_suspect() } else { None };
    }

    fn roll_back(&mut self, alarm: Alarm) {
        self.stage.alarms.push(alarm.evidence.clone());
        self.switch(if alarm.repeats >= REPEATS {
            Mode::Failed(alarm.evidence)
        } else if self.stage.alarms.len() >= MAX_ALARMS {
            Mode::Inconclusive(
                alarm.evidence.scope.part.clone(),
                format!(
                    "{MAX_ALARMS} alarms did not follow the change. In the last, {}",
                    alarm.evidence
                ),
            )
        } else {
            Mode::RolledBack(alarm)
        });
    }

    fn await_canaries(&mut self, alarm: Alarm, input: &GateInput) {
        if input.is_complete && self.elapsed >= MIN_QUIET {
            self.switch(Mode::Serving(Some(alarm)));
        } else if self.elapsed >= MAX_ABSENCE {
            self.switch(Mode::Inconclusive(alarm.scope.part.clone(), format!(
                "{} left while it served the candidate, and has not returned. If it was removed on purpose, abort the rollout and retry it",
                alarm.scope
            )));
        }
    }

    fn evaluate_rollback(&mut self, alarm: Alarm) {
        let quiet = alarm.evidence.window_seconds.max(MIN_QUIET);
        let recent = self
            .scopes
            .get(&alarm.scope)
            .map(|history| history.canary(alarm.evidence.signal, 0..quiet));
        if self.elapsed >= quiet + alarm.delay && recent.unwrap_or_default().share() <= alarm.raised
        {
            self.switch(Mode::Serving(Some(alarm)));
        } else if self.elapsed >= MAX_ROLLBACK {
            self.switch(Mode::Inconclusive(
                alarm.evidence.scope.part.clone(),
                format!(
                    "{}, and stayed raised for {MAX_ROLLBACK} s on the stable version",
                    alarm.evidence
                ),
            ));
        }
    }

    fn requests(&self) -> u64 {
        let by_scope = self.stage.requests.values();
        by_scope.copied().fold(0, u64::saturating_add)
    }

    /// Returns the state of the stage.
    pub fn state(&self) -> State {
        let StageProgress { goal, .. } = self.stage;
        let is_baked = self.stage.baked_seconds >= goal.bake_seconds;
        let lacks_reports = self.stage.incomplete_seconds >= goal.bake_seconds + MAX_INCOMPLETE;
        // Even a standby zone gets a few requests from scanners.
        let is_idle = self.port_requests <= goal.min_requests / 10;
        match self.mode {
            Mode::Measuring(_) => State::Baseline,
            Mode::RolledBack(_) => State::RolledBack,
            Mode::Inconclusive(..) => State::Inconclusive,
            Mode::Failed(_) => State::Failed,
            Mode::Serving(None) if self.suspect.is_some() && !self.is_drained => State::Baking,
            Mode::Serving(None) if is_baked && self.requests() >= goal.min_requests => {
                State::Passed
            }
            Mode::Serving(None) if self.is_drained || is_baked && is_idle => State::Skipped,
            Mode::Serving(None) if is_baked || lacks_reports => State::InsufficientTraffic,
            Mode::Serving(_) => State::Baking,
        }
    }
}

#[cfg(test)]
mod tests;
