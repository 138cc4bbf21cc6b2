//! Finds the gateways whose steady traffic has stopped. Requests that never arrive cause no failure
//! that could be counted. Pure: times are seconds of the caller.

use std::collections::BTreeMap;

use torii_api_types::status::ProblemCode;
use torii_resource::ResourceKey;
use torii_status_proto::status::v1::{Problem, Severity};

use crate::problem::problem;

/// Traffic is steady after this time without a longer pause than [`MAX_PAUSE_SECONDS`].
const STEADY_SECONDS: u64 = 60;
const MAX_PAUSE_SECONDS: u64 = 5;
/// Time without a request after which steady traffic has stopped.
const SILENT_SECONDS: u64 = 30;
/// Time without a request after which a gateway counts as unused.
const RETENTION_SECONDS: u64 = 900;

/// The first and the last second of each gateway's latest period of traffic.
#[derive(Debug, Default)]
pub(super) struct GatewayActivity(BTreeMap<ResourceKey, (u64, u64)>);

impl GatewayActivity {
    /// Records that a proxy of the gateway has had requests.
    pub(super) fn record(&mut self, now: u64, gateway: ResourceKey) {
        let (first, last) = self.0.entry(gateway).or_insert((now, now));
        if now - *last > MAX_PAUSE_SECONDS {
            *first = now;
        }
        *last = now;
    }

    /// Forgets a deleted gateway.
    pub(super) fn remove(&mut self, gateway: &ResourceKey) {
        self.0.remove(gateway);
    }

    /// Returns a warning for each gateway whose traffic has stopped.
    pub(super) fn problems(&self, now: u64) -> Vec<Problem> {
        let reason = "had steady traffic, but now gets no requests. If that is unexpected, check DNS, the load balancer, firewalls and the certificates";
        let mut problems = Vec::new();
        for (gateway, (first, last)) in &self.0 {
            if last - first >= STEADY_SECONDS
                && (SILENT_SECONDS..RETENTION_SECONDS).contains(&(now - last))
            {
                problems.push(problem(
                    ProblemCode::TrafficStopped,
                    gateway,
                    Severity::Warning,
                    "",
                    reason,
                ));
            }
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_end_of_steady_traffic_is_reported() {
        let gateway = ResourceKey::new("MeshGateway", "default", "edge");
        for (end, pause, now, expected) in [
            (60, 1, 90, 1),
            (60, 1, 89, 0),
            (59, 1, 90, 0),
            (60, 10, 90, 0),
            (60, 1, 960, 0),
        ] {
            let mut activity = GatewayActivity::default();
            for second in (0..=end).step_by(pause) {
                activity.record(second, gateway.clone());
            }
            assert_eq!(
                activity.problems(now).len(),
                expected,
                "{end} {pause} {now}"
            );
            activity.record(now, gateway.clone());
            assert!(activity.problems(now).is_empty());
        }
    }
}
