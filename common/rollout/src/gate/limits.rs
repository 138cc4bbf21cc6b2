//! Decides whether the counts of a window are an alarm.

use torii_api_types::rollout::Signal;

use super::scope::{Ratio, ScopeHistory};
use super::{MIN_COUNT, MIN_EXPECTED};

/// The confidence of an alarm, in standard deviations.
const Z_SCORE: f64 = 3.0;
/// The good requests that a new or rarely used part is assumed to have had on the stable version.
const ASSUMED_REQUESTS: f64 = 20.0;

/// Returns the share above which `total` requests raise an alarm. There, the lower bound of the Wilson
/// interval exceeds one and a half times the `reference` share plus 0.25%.
pub(super) fn alarm_share(reference: f64, total: f64) -> f64 {
    with_margin(tolerated(reference), total)
}

fn tolerated(reference: f64) -> f64 {
    (1.5 * reference + 0.0025).min(1.0)
}

/// Returns the share above which `total` requests show that the true share exceeds `limit`.
pub(super) fn with_margin(limit: f64, total: f64) -> f64 {
    limit + Z_SCORE * (limit * (1.0 - limit) / total.max(1.0)).sqrt()
}

pub(super) fn exceeds(ratio: Ratio, reference: f64) -> bool {
    ratio.count >= MIN_COUNT && ratio.share() > alarm_share(reference, ratio.total)
}

/// Errors that are there when the candidate `is_new` raise an alarm even if the control has some too: those
/// may have another cause, and a rollback costs little.
pub(super) fn has_alarm(history: &ScopeHistory, signal: Signal, window: u64, is_new: bool) -> bool {
    let canary = history.canary(signal, 0..window);
    let control = || history.control(signal, 0..window).share();
    if signal == Signal::Silent {
        return canary.total >= MIN_EXPECTED && canary.share() > 0.75 && control() < 0.5;
    }
    // The switch itself can slow down the replicas that share a host.
    let needs_control = !is_new || signal == Signal::Slow || !history.baseline.is_measured;
    exceeds(canary, canary.baseline()) && (!needs_control || exceeds(canary, control()))
}

/// Evaluates one of `parts` rules and hostnames. Its reference may have only a few requests too, so this is a
/// G-test of two samples. The limit has a Bonferroni correction: more parts raise no more false alarms.
pub(super) fn has_part_alarm(
    history: &ScopeHistory,
    signal: Signal,
    window: u64,
    parts: usize,
) -> bool {
    let canary = history.canary(signal, 0..window);
    if canary.count < MIN_COUNT {
        return false;
    }
    let limit = Z_SCORE * Z_SCORE / 2.0 + (parts.max(1) as f64).ln();
    let is_worse_than = |reference: Ratio| {
        let halfway_to_outage = f64::midpoint(reference.share(), 1.0);
        canary.share() > tolerated(reference.share()).min(halfway_to_outage)
            && log_likelihood_ratio(canary, reference) > limit
    };
    let mut stable = history.stable(signal);
    if stable.count == 0.0 && (signal == Signal::Failed || is_outage(history, signal, canary)) {
        stable.total = stable.total.max(ASSUMED_REQUESTS);
    }
    let control = history.control(signal, 0..window);
    is_worse_than(stable) && (control.count == 0.0 || is_worse_than(control))
}

/// Returns whether nearly all requests have a signal that no working route has for all of them.
pub(super) fn is_outage(history: &ScopeHistory, signal: Signal, ratio: Ratio) -> bool {
    let is_failure = match signal {
        Signal::Redirects => false,
        // A request that hangs until its client gives up has no other signal.
        Signal::Slow => history.successes == 0,
        _ => true,
    };
    is_failure && ratio.share() > 0.9
}

/// Compares a share for each sample with one share for both.
fn log_likelihood_ratio(first: Ratio, second: Ratio) -> f64 {
    let likelihood = |count: f64, total: f64| {
        let term = |part: f64| {
            if part > 0.0 {
                part * (part / total).ln()
            } else {
                0.0
            }
        };
        term(count) + term(total - count)
    };
    likelihood(first.count, first.total) + likelihood(second.count, second.total)
        - likelihood(first.count + second.count, first.total + second.total)
}
