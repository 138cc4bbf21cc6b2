//! The health gate, which judges a candidate in one zone, second by second (decision 049).
//!
//! Real errors come in bursts, so no threshold tells a bad change from a scanner or a backend restart.
//! The gate rolls back on every alarm, and fails the change only if the errors return with it twice.

pub mod failover;
mod scope;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use torii_api_types::rollout::{
    GateScope, RolloutZoneState as State, RolloutZoneStatus, Signal, SignalEvidence,
};
use torii_status_proto::traffic::v1::Counts;

use scope::{Baseline, Ratio, ScopeHistory};

/// The lengths of time in which the gate looks for an alarm, in seconds.
const WINDOWS: [u64; 4] = [2, 10, 60, MAX_WINDOW];
const MAX_WINDOW: u64 = 300;
/// The window in which the control is judged, and the one that status shows.
const CONTROL_WINDOW: u64 = 10;
const EVIDENCE_WINDOW: u64 = 60;
/// The requests with a signal that an alarm needs, and the expected ones that `silent` needs.
const MIN_COUNT: f64 = 5.0;
const MIN_EXPECTED: f64 = 30.0;
/// In a shorter window, one late report looks like silence, and one stall like a slow backend.
const MIN_TIMING_WINDOW: u64 = 4;
/// Time after a switch in which requests wait for new connections. That returns with every change.
const WARM_UP: u64 = 4;
/// The confidence of an alarm, in standard deviations.
const Z_SCORE: f64 = 3.0;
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
/// Maximum number of signals in a status.
const MAX_EVIDENCE: usize = 48;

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
    /// Every scope, with every connected proxy of its gateway that counts requests.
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
    Inconclusive(String),
    Failed(SignalEvidence),
}

/// The health gate of one attempt of a rollout in one zone.
#[derive(Clone, Debug)]
pub struct HealthGate {
    baseline_seconds: u64,
    signals: Vec<Signal>,
    scopes: BTreeMap<GateScope, ScopeHistory>,
    mode: Mode,
    /// Seconds since the canaries last changed their version.
    elapsed: u64,
    /// Seconds for which the control has been above the limit.
    control_alarm_seconds: u64,
    stage: StageProgress,
}

/// Returns the share above which `total` requests raise an alarm. There, the lower bound of the Wilson
/// interval exceeds one and a half times the `reference` share plus 0.25%.
fn alarm_share(reference: f64, total: f64) -> f64 {
    let limit = (1.5 * reference + 0.0025).min(1.0);
    limit + Z_SCORE * (limit * (1.0 - limit) / total.max(1.0)).sqrt()
}

fn exceeds(ratio: Ratio, reference: f64) -> bool {
    ratio.count >= MIN_COUNT && ratio.share() > alarm_share(reference, ratio.total)
}

/// Errors that are there when the candidate `is_new` raise an alarm even if the control has some too: those
/// may have another cause, and a rollback costs little.
fn has_alarm(history: &ScopeHistory, signal: Signal, window: u64, is_new: bool) -> bool {
    let canary = history.canary(signal, 0..window);
    let control = || history.control(signal, 0..window).share();
    if signal == Signal::Silent {
        return canary.total >= MIN_EXPECTED && canary.share() > 0.75 && control() < 0.5;
    }
    // The switch itself can slow down the replicas that share a host.
    let needs_control = !is_new || signal == Signal::Slow || !history.baseline.is_measured;
    exceeds(canary, canary.baseline()) && (!needs_control || exceeds(canary, control()))
}

fn evidence(scope: &GateScope, own: &ScopeHistory, signal: Signal, window: u64) -> SignalEvidence {
    let (canary, control) = (
        own.canary(signal, 0..window),
        own.control(signal, 0..window),
    );
    SignalEvidence {
        scope: scope.clone(),
        signal,
        window_seconds: window,
        requests: canary.total as u64,
        candidate: canary.share().into(),
        control: (control.total >= 1.0).then(|| control.share().into()),
        baseline: canary.baseline().into(),
    }
}

impl Alarm {
    /// Describes an alarm for what was `seen` on the canaries or on the control.
    fn new(evidence: SignalEvidence, history: &ScopeHistory, seen: Ratio) -> Self {
        let baseline = history.canary(evidence.signal, 0..MAX_WINDOW).baseline();
        Self {
            raised: match evidence.signal {
                // The rate of requests varies more than the share of errors.
                Signal::Silent => 0.5,
                _ => baseline + (seen.share() - seen.baseline()) / 4.0,
            },
            delay: REPORT_DELAY + history.longest_seconds(evidence.window_seconds),
            trial: 0,
            repeats: 0,
            evidence,
        }
    }
}

impl HealthGate {
    /// Creates a gate that measures the stable version, and that ignores the `expected` signals.
    pub fn new(baseline_seconds: u64, expected: &BTreeSet<Signal>) -> Self {
        let signals = Signal::ALL.into_iter();
        Self {
            baseline_seconds,
            signals: signals.filter(|own| !expected.contains(own)).collect(),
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
        self.stage = StageProgress {
            goal,
            ..StageProgress::default()
        };
        if let Mode::Measuring(seconds) = &self.mode {
            let scopes = seconds.back().into_iter().flat_map(|own| own.scopes.keys());
            let history = |scope| ScopeHistory::new(baseline(seconds, scope));
            self.scopes = scopes.map(|own| (own.clone(), history(own))).collect();
        }
        if matches!(self.mode, Mode::Measuring(_) | Mode::Inconclusive(_)) {
            self.switch(Mode::Serving(None));
        }
    }

    /// Serves the stable version until the next stage, for a cause that is not in the counts.
    pub fn give_up(&mut self, cause: String) {
        if self.serves_candidate() {
            self.switch(Mode::Inconclusive(cause));
        }
    }

    fn switch(&mut self, mode: Mode) {
        (self.mode, self.elapsed, self.control_alarm_seconds) = (mode, 0, 0);
    }

    /// Judges the next second.
    pub fn record(&mut self, input: GateInput) {
        self.elapsed += 1;
        if let Mode::Measuring(seconds) = &mut self.mode {
            if self.elapsed > self.baseline_seconds {
                seconds.pop_front();
            }
            return seconds.push_back(input);
        }
        for scope in input.scopes.keys() {
            self.scopes.entry(scope.clone()).or_default();
        }
        for (scope, history) in &mut self.scopes {
            let proxies = input.scopes.get(scope).map_or(&[][..], Vec::as_slice);
            history.push(proxies, input.is_complete);
        }
        match self.mode.clone() {
            Mode::Serving(last) => self.judge_candidate(last, &input),
            Mode::RolledBack(alarm) => self.judge_rollback(alarm),
            Mode::Measuring(_) | Mode::Inconclusive(_) | Mode::Failed(_) => {}
        }
    }

    fn all_signals(&self) -> impl Iterator<Item = (&GateScope, &ScopeHistory, Signal)> {
        self.signals.iter().flat_map(|signal| {
            let scopes = self.scopes.iter();
            scopes.map(|(scope, history)| (scope, history, *signal))
        })
    }

    fn judge_candidate(&mut self, last: Option<Alarm>, input: &GateInput) {
        let last = last.filter(|last| self.elapsed <= last.delay + last.trial);
        if let Some(alarm) = self.find_alarm(last.as_ref()) {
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
                self.give_up(format!(
                    "the stable replicas had errors for {seconds} s of the stage"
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
        for (scope, history) in &self.scopes {
            if input.required.contains(scope) {
                let requests = self.stage.requests.entry(scope.clone()).or_default();
                if self.elapsed > REPORT_DELAY {
                    let added = history.canary(Signal::Failed, 0..1).total;
                    *requests = requests.saturating_add(added as u64);
                }
            }
        }
    }

    /// Returns an alarm of the canaries, and prefers one that repeats `last`.
    fn find_alarm(&self, last: Option<&Alarm>) -> Option<Alarm> {
        let is_new = self.stage.alarms.is_empty() && self.elapsed <= CONTROL_WINDOW;
        let alarms = self.all_signals().filter_map(|(scope, history, signal)| {
            let (skipped, shortest) = match signal {
                Signal::Slow => (WARM_UP, MIN_TIMING_WINDOW),
                Signal::Silent => (0, MIN_TIMING_WINDOW),
                _ => (0, 1),
            };
            let windows = WINDOWS.map(|own| own.min(self.elapsed.saturating_sub(skipped)));
            let mut windows = windows.into_iter().filter(|own| *own >= shortest);
            let window = windows.find(|window| has_alarm(history, signal, *window, is_new))?;
            let seen = history.canary(signal, 0..window);
            let mut alarm = Alarm::new(evidence(scope, history, signal, window), history, seen);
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
        alarms.min_by_key(|alarm| std::cmp::Reverse(alarm.repeats))
    }

    fn find_control_alarm(&self) -> Option<Alarm> {
        self.all_signals().find_map(|(scope, history, signal)| {
            let control = history.control(signal, 0..CONTROL_WINDOW);
            let evidence = || evidence(scope, history, signal, CONTROL_WINDOW);
            (signal != Signal::Silent
                && history.baseline.is_measured
                && exceeds(control, control.baseline()))
            .then(|| Alarm::new(evidence(), history, control))
        })
    }

    fn roll_back(&mut self, alarm: Alarm) {
        self.stage.alarms.push(alarm.evidence.clone());
        self.switch(if alarm.repeats >= REPEATS {
            Mode::Failed(alarm.evidence)
        } else if self.stage.alarms.len() >= MAX_ALARMS {
            Mode::Inconclusive(format!(
                "{MAX_ALARMS} alarms did not follow the change. In the last, {}",
                alarm.evidence
            ))
        } else {
            Mode::RolledBack(alarm)
        });
    }

    fn judge_rollback(&mut self, alarm: Alarm) {
        let SignalEvidence { scope, signal, .. } = &alarm.evidence;
        let quiet = alarm.evidence.window_seconds.max(MIN_QUIET);
        let recent = self
            .scopes
            .get(scope)
            .map(|own| own.canary(*signal, 0..quiet));
        if self.elapsed >= quiet + alarm.delay && recent.unwrap_or_default().share() <= alarm.raised
        {
            self.switch(Mode::Serving(Some(alarm)));
        } else if self.elapsed >= MAX_ROLLBACK {
            self.switch(Mode::Inconclusive(format!(
                "{}, and stayed raised for {MAX_ROLLBACK} s on the stable version",
                alarm.evidence
            )));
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
        match self.mode {
            Mode::Measuring(_) => State::Baseline,
            Mode::RolledBack(_) => State::RolledBack,
            Mode::Inconclusive(_) => State::Inconclusive,
            Mode::Failed(_) => State::Failed,
            Mode::Serving(None) if is_baked && self.requests() >= goal.min_requests => {
                State::Passed
            }
            Mode::Serving(None) if is_baked || lacks_reports => State::InsufficientTraffic,
            Mode::Serving(_) => State::Baking,
        }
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
            Mode::RolledBack(alarm) => format!(
                "{}. It serves the stable version to see whether that ends",
                alarm.evidence
            ),
            Mode::Inconclusive(cause) => cause.clone(),
            Mode::Failed(evidence) => {
                format!("{evidence}, and it returned twice with the change")
            }
            Mode::Serving(Some(_)) => {
                "it serves the candidate again, to see whether the alarm repeats".to_owned()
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
        self.describe_limits(status);
        if self.serves_candidate() {
            let window = self.elapsed.min(EVIDENCE_WINDOW);
            let all = self.all_signals();
            let all = all.map(|(scope, history, signal)| evidence(scope, history, signal, window));
            let shown = all.filter(|own| {
                let highest = own.candidate.max(own.baseline);
                own.signal == Signal::Failed || highest.max(own.control.unwrap_or_default()).0 > 0
            });
            status.signals = shown.take(MAX_EVIDENCE).collect();
        }
    }

    /// Says what the traffic of the stage could not have shown.
    fn describe_limits(&self, status: &mut RolloutZoneStatus) {
        let is_baked = status.bake_seconds > 0 && status.baked_seconds == status.bake_seconds;
        for (scope, requests) in self.stage.requests.iter().take(MAX_EVIDENCE) {
            let history = self.scopes.get(scope);
            let baseline = history.map_or(0.0, |own| {
                own.canary(Signal::Failed, 0..MAX_WINDOW).baseline()
            });
            let windows = self.stage.baked_seconds.max(MAX_WINDOW) as f64 / MAX_WINDOW as f64;
            let total = *requests as f64 / windows;
            let share = alarm_share(baseline, total).max(MIN_COUNT / total);
            if share < 1.0 {
                status.detectable = status.detectable.max(Some(share.into()));
            } else if is_baked && total > MIN_EXPECTED {
                let gap = format!("most requests on {scope} already failed before the change");
                status.unknown.push(gap);
            } else if is_baked {
                status
                    .unknown
                    .push(format!("too few requests reached {scope}"));
            }
        }
    }
}

/// Returns the baseline of a scope. One without requests, such as a new route, takes that of the ports.
fn baseline(seconds: &VecDeque<GateInput>, scope: &GateScope) -> Baseline {
    let select = |includes: &dyn Fn(&GateScope) -> bool| {
        let selected = seconds.iter().map(|second| {
            let scopes = second.scopes.iter().filter(|(own, _)| includes(own));
            Vec::from_iter(scopes.flat_map(|(_, proxies)| proxies))
        });
        Vec::from_iter(selected)
    };
    let ports = || select(&|own| own.gateway == scope.gateway && own.port.is_some());
    Baseline::new(&select(&|own| own == scope), scope.port.is_some())
        .or_else(|| Baseline::new(&ports(), false))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests;
