//! Decides whether more than some share of the requests of one rule, endpoint or gateway fail.
//! Pure: times are seconds of the caller.
//!
//! The state changes only on a difference that chance does not explain. A busy route therefore changes
//! within seconds, a quiet one when it has had enough requests, and one near the share rarely.

use std::collections::{BTreeMap, VecDeque};

use torii_status_proto::traffic::v1::FailureCause;

/// Fewer failures are never a problem.
const MIN_FAILURES: u64 = 8;
/// Failures that end sooner are never a problem.
const MIN_FAILING_SECONDS: u64 = 3;
/// The shortest time over which a majority of successes ends a problem.
const MIN_RECOVERY_SECONDS: u64 = 5;
/// Time without a failure after which a single success ends a problem.
const QUIET_SECONDS: u64 = 10;
/// Time without a request that ends a problem, unless such pauses are usual for the route.
pub(super) const IDLE_SECONDS: u64 = 20;
/// Time without a failure after which all counts are dropped.
pub(super) const RETENTION_SECONDS: u64 = 120;
/// Number of seconds with requests that are kept.
const MAX_SAMPLES: usize = 60;

/// Numbers of the requests that show whether a route works.
#[derive(Clone, Debug, Default)]
pub(super) struct RequestResults {
    pub(super) succeeded: u64,
    /// Has no zeros.
    pub(super) failures: BTreeMap<FailureCause, u64>,
}

impl RequestResults {
    pub(super) fn failed(&self) -> u64 {
        self.failures.values().copied().fold(0, u64::saturating_add)
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.succeeded = self.succeeded.saturating_add(other.succeeded);
        for (cause, count) in &other.failures {
            let sum = self.failures.entry(*cause).or_default();
            *sum = sum.saturating_add(*count);
        }
    }

    fn main_cause(&self) -> Option<FailureCause> {
        let most = self.failures.iter().max_by_key(|(_, count)| **count);
        most.map(|(cause, _)| *cause)
    }
}

/// Returns whether `count` exceeds its `share` of itself and `rest` by two standard deviations.
fn is_clearly_above(share: f64, count: u64, rest: u64) -> bool {
    let total = count as f64 + rest as f64;
    count as f64 > share.mul_add(total, 2.0 * (total * share * (1.0 - share)).sqrt())
}

/// The recent requests of a rule, endpoint or gateway, from its first failure on.
#[derive(Debug)]
pub(super) struct FailureWindow {
    /// The share of failures that is a problem, between 0 and 1.
    share: f64,
    /// The seconds that had requests, newest first.
    samples: VecDeque<(u64, RequestResults)>,
    last_failure: u64,
    cause: Option<FailureCause>,
}

impl FailureWindow {
    pub(super) const fn new(share: f64) -> Self {
        Self {
            share,
            samples: VecDeque::new(),
            last_failure: 0,
            cause: None,
        }
    }

    /// Returns whether failures are more than its share of `results`.
    fn exceeds_share(&self, results: &RequestResults) -> bool {
        results.failed() as f64 * (1.0 - self.share) > results.succeeded as f64 * self.share
    }

    /// Returns the main cause while too many requests fail.
    pub(super) const fn cause(&self) -> Option<FailureCause> {
        self.cause
    }

    pub(super) fn add(&mut self, now: u64, results: &RequestResults) {
        if results.failed() > 0 {
            self.last_failure = now;
        } else if results.succeeded == 0 {
            return;
        }
        match self.samples.front_mut() {
            Some((second, sum)) if *second == now => sum.add(results),
            _ => self.samples.push_front((now, results.clone())),
        }
        self.samples.truncate(MAX_SAMPLES);
    }

    /// Updates the state at the end of the second `now`. Returns whether to keep the window.
    pub(super) fn finish_second(&mut self, now: u64) -> bool {
        match self.cause {
            Some(_) if self.has_recovered(now) || self.is_idle(now) => return false,
            Some(cause) => self.replace_ended_cause(cause),
            None if self.last_failure == now => self.detect_failure(now),
            None => {}
        }
        now - self.last_failure < RETENTION_SECONDS
    }

    fn detect_failure(&mut self, now: u64) {
        let mut sum = RequestResults::default();
        let mut failing_samples = 0;
        let start = self.samples.iter().position(|(second, results)| {
            sum.add(results);
            failing_samples += u64::from(self.exceeds_share(results));
            now - second >= MIN_FAILING_SECONDS
                && failing_samples >= MIN_FAILING_SECONDS
                && sum.failed() >= MIN_FAILURES
                && is_clearly_above(self.share, sum.failed(), sum.succeeded)
        });
        if let Some(start) = start {
            // Earlier successes are no evidence of a recovery.
            self.samples.truncate(start + 1);
            self.cause = sum.main_cause();
        }
    }

    fn has_recovered(&self, now: u64) -> bool {
        let mut sum = RequestResults::default();
        let succeeds = self.samples.iter().any(|(second, results)| {
            sum.add(results);
            if sum.failed() == 0 && now - self.last_failure >= QUIET_SECONDS {
                return true;
            }
            now - second >= MIN_RECOVERY_SECONDS
                && is_clearly_above(1.0 - self.share, sum.succeeded, sum.failed())
        });
        succeeds || self.samples.len() == MAX_SAMPLES && !self.exceeds_share(&sum)
    }

    fn is_idle(&self, now: u64) -> bool {
        let pairs = self.samples.iter().zip(self.samples.iter().skip(1));
        let mut pauses: Vec<u64> = pairs.map(|(later, earlier)| later.0 - earlier.0).collect();
        pauses.sort_unstable();
        let median = pauses.get(pauses.len().saturating_sub(1) / 2);
        now - self.last_failure >= IDLE_SECONDS.max(2 * median.copied().unwrap_or(0))
    }

    /// Keeps the cause while it occurs, because each change of the text is a write to Kubernetes.
    fn replace_ended_cause(&mut self, cause: FailureCause) {
        let mut recent = RequestResults::default();
        for (_, results) in self.samples.iter().take(MAX_SAMPLES / 4) {
            recent.add(results);
        }
        if !recent.failures.contains_key(&cause) {
            self.cause = recent.main_cause().or(self.cause);
        }
    }
}
