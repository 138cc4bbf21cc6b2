//! Finds the proxies whose traffic reports are invalid or have stopped. Pure: times are seconds of the
//! caller.

use std::collections::BTreeMap;

use torii_api_types::status::ProblemCode;
use torii_index::ProxyId;
use torii_status_proto::status::v1::{Problem, Severity};

use crate::problem::problem;

/// Time after which reports have stopped. An agent sends one at least every three seconds.
const MAX_SILENCE_SECONDS: u64 = 11;
/// Time after an invalid report during which valid ones do not end the problem.
const INVALID_SECONDS: u64 = 10;

/// The proxies that have reported. An agent starts to report with its first request.
#[derive(Debug, Default)]
pub(super) struct Reporters(BTreeMap<ProxyId, Reporter>);

#[derive(Debug, Default)]
struct Reporter {
    /// The proxy's ADS stream. Another one may belong to a new process, which has had no request.
    stream: Option<u64>,
    reported_at: u64,
    invalid_at: Option<u64>,
}

impl Reporters {
    pub(super) fn record(&mut self, now: u64, proxy: &ProxyId, is_valid: bool) {
        let reporter = self.0.entry(proxy.clone()).or_default();
        reporter.reported_at = now;
        reporter.invalid_at = if is_valid {
            reporter
                .invalid_at
                .filter(|second| now - second < INVALID_SECONDS)
        } else {
            Some(now)
        };
    }

    /// Returns the problems. `stream_of` returns the ADS stream of a proxy that should report.
    pub(super) fn check(
        &mut self,
        now: u64,
        stream_of: impl Fn(&ProxyId) -> Option<u64>,
    ) -> Vec<Problem> {
        self.0.retain(|proxy, reporter| {
            stream_of(proxy).is_some_and(|stream| *reporter.stream.get_or_insert(stream) == stream)
        });
        let problems = self.0.iter().filter_map(|(proxy, reporter)| {
            let cause = match reporter.invalid_at {
                Some(_) => "are malformed or too large",
                None if now - reporter.reported_at >= MAX_SILENCE_SECONDS => "have stopped",
                None => return None,
            };
            let reason = format!(
                "its traffic reports {cause}, so it is unknown whether its requests succeed. Check the proxy's connection to its zone, and the zone's log"
            );
            Some(Problem {
                proxy: proxy.to_string(),
                ..problem(ProblemCode::ReportInvalid, &proxy.key(), Severity::Error, "", reason)
            })
        });
        problems.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::id;

    #[test]
    fn invalid_or_silent_proxy_is_reported_until_it_recovers_or_restarts() {
        let mut reporters = Reporters::default();
        let named = |problems: Vec<Problem>| {
            problems
                .into_iter()
                .map(|problem| problem.proxy)
                .collect::<Vec<_>>()
        };
        reporters.record(0, &id("silent"), true);
        reporters.record(0, &id("invalid"), false);
        reporters.record(3, &id("invalid"), true);
        assert_eq!(named(reporters.check(3, |_| Some(1))), ["default/invalid"]);
        reporters.record(15, &id("invalid"), true);
        assert_eq!(named(reporters.check(20, |_| Some(1))), ["default/silent"]);
        assert!(reporters.check(99, |_| Some(2)).is_empty());
    }
}
