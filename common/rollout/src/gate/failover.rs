//! Evaluates canaries by the zones that fail over to them.
//!
//! A failover port passes connections on, so only the sending zone counts their requests. A canary can keep
//! those from reaching a backend, but cannot change a response. The sending zone reports its errors, and the
//! global control plane knows whether the other zone has a canary.

use torii_api_types::rollout::{FailoverErrors, RolloutZoneStatus};
use torii_resource::ResourceKey;

use super::MIN_COUNT;
use super::limits::alarm_share;

/// How long errors must last to fail a rollout. No rollback tests their cause, so a burst must not suffice.
const FAILURE_SECONDS: u64 = 10;
/// Time without an error after which a successful request ends a burst, and time that does so by itself.
const QUIET_SECONDS: u64 = 3;
const IDLE_SECONDS: u64 = 60;
/// The weight that the baseline keeps for each later second with requests.
const BASELINE_DECAY: f64 = 0.9;

/// The requests of a route that can fail over. `failed` are those that reached no backend.
#[derive(Clone, Debug, Default)]
pub struct FailoverHistory {
    baseline_requests: f64,
    baseline_failed: f64,
    burst: Burst,
}

/// The requests since an error.
#[derive(Clone, Debug, Default)]
struct Burst {
    requests: u64,
    failed: u64,
    seconds: u64,
    last_error_second: u64,
}

impl FailoverHistory {
    /// Adds a second in which the route could not reach a canary.
    pub fn measure(&mut self, requests: u64, failed: u64) {
        self.burst = Burst::default();
        if requests > 0 {
            self.baseline_requests = self.baseline_requests * BASELINE_DECAY + requests as f64;
            self.baseline_failed = self.baseline_failed * BASELINE_DECAY + failed as f64;
        }
    }

    /// Adds a second in which it could.
    pub fn record_exposed(&mut self, requests: u64, failed: u64) {
        let burst = &mut self.burst;
        burst.requests = burst.requests.saturating_add(requests);
        burst.failed = burst.failed.saturating_add(failed);
        if failed > 0 {
            burst.last_error_second = burst.seconds;
        }
        let quiet = burst.seconds - burst.last_error_second;
        burst.seconds += 1;
        let is_over = quiet >= IDLE_SECONDS || quiet >= QUIET_SECONDS && requests > 0;
        // The route's usual errors must not make a later burst look longer.
        let is_usual = burst.failed == 0 || burst.failed as f64 >= MIN_COUNT && !self.is_raised();
        if is_over || is_usual {
            self.burst = Burst::default();
        }
    }

    fn is_raised(&self) -> bool {
        let baseline = self.baseline_failed / self.baseline_requests.max(1.0);
        let failed = self.burst.failed as f64;
        let requests = self.burst.requests as f64;
        failed >= MIN_COUNT && failed > requests * alarm_share(baseline, requests)
    }

    /// Returns the current errors if they are above the baseline, as evidence against the zone `target`.
    pub fn errors(&self, gateway: &ResourceKey, target: &str) -> Option<FailoverErrors> {
        self.is_raised().then(|| FailoverErrors {
            gateway: gateway.clone(),
            target: target.to_owned(),
            requests: self.burst.requests,
            failed: self.burst.failed,
            seconds: self.burst.last_error_second,
        })
    }
}

/// What the zones that fail over to canaries say about a stage.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum FailoverVerdict {
    Healthy,
    /// The stage must wait to see whether their errors last.
    Undecided,
    /// Has the cause.
    Failed(String),
}

impl FailoverVerdict {
    pub(crate) fn of(zones: &[RolloutZoneStatus]) -> Self {
        let mut verdict = Self::Healthy;
        for sender in zones {
            for errors in &sender.failover_errors {
                let FailoverErrors {
                    gateway,
                    target,
                    requests,
                    failed,
                    seconds,
                } = errors;
                if !zones
                    .iter()
                    .any(|zone| zone.zone == *target && zone.canary_gateways.contains(gateway))
                {
                    continue;
                }
                if *seconds >= FAILURE_SECONDS {
                    return Self::Failed(format!(
                        "in zone {}, {failed} of {requests} requests in {seconds} s reached no backend, on a route of {gateway} that fails over to the canaries in zone {target}",
                        sender.zone
                    ));
                }
                verdict = Self::Undecided;
            }
        }
        verdict
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each number is how many of a second's 100 requests fail.
    fn verdict(baseline: u64, seconds: &[u64], canary_gateway: &str) -> FailoverVerdict {
        let mut history = FailoverHistory::default();
        history.measure(100, baseline);
        for failed in seconds {
            history.record_exposed(100, *failed);
        }
        let errors = history.errors(&ResourceKey::new("Gateway", "", "edge.shop"), "west");
        let east = RolloutZoneStatus {
            failover_errors: errors.into_iter().collect(),
            ..RolloutZoneStatus::default()
        };
        let west = RolloutZoneStatus {
            zone: "west".to_owned(),
            canary_gateways: vec![ResourceKey::new("Gateway", "", canary_gateway)],
            ..RolloutZoneStatus::default()
        };
        FailoverVerdict::of(&[east, west])
    }

    #[test]
    fn only_new_and_lasting_errors_toward_canary_fail_rollout() {
        use FailoverVerdict::{Failed, Healthy, Undecided};
        assert!(matches!(verdict(0, &[30; 11], "edge.shop"), Failed(_)));
        assert_eq!(verdict(0, &[30; 10], "edge.shop"), Undecided);
        assert_eq!(verdict(0, &[100, 100, 0, 0, 0], "edge.shop"), Healthy);
        assert_eq!(verdict(30, &[30; 60], "edge.shop"), Healthy);
        assert_eq!(verdict(0, &[30; 60], "other.shop"), Healthy);
    }
}
