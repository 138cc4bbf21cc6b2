//! Derives the health of one endpoint from Envoy's request counters.

use std::fmt::{self, Write as _};

use jiff::Timestamp;

use torii_ads::ExtraEndpointStats;

/// Consecutive connection failures after which an endpoint is unhealthy. A single failure may just
/// be a restart.
const FAILURE_THRESHOLD: u64 = 2;

/// Envoy's counters for one endpoint since its last report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// Requests that completed with a non-5xx response.
    pub(crate) succeeded: u64,
    /// Requests that got a 5xx response, timed out, were reset, or failed to connect.
    pub(crate) failed: u64,
    /// Requests sent on a connection.
    pub(crate) sent: u64,
    /// Requests currently in flight.
    pub(crate) in_flight: u64,
    /// Data that Envoy omits, if the data plane agent adds it.
    pub(crate) extra: ExtraEndpointStats,
}

impl Counts {
    /// Adds the counts of the same endpoint in another cluster.
    pub(crate) fn add(&mut self, other: Self) {
        self.succeeded = self.succeeded.saturating_add(other.succeeded);
        self.failed = self.failed.saturating_add(other.failed);
        self.sent = self.sent.saturating_add(other.sent);
        self.in_flight = self.in_flight.saturating_add(other.in_flight);
        let other_extra = other.extra;
        self.extra.connect_failures = self
            .extra
            .connect_failures
            .saturating_add(other_extra.connect_failures);
        self.extra.failed_health_check |= other_extra.failed_health_check;
    }
}

/// The observed health of an endpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EndpointHealth {
    in_flight: u64,
    /// The last report with activity on this endpoint.
    last_report: Option<Report>,
    /// Connection failures since the last successful connection.
    connect_failures: u64,
    /// When the first of those failures was reported.
    unreachable_since: Option<Timestamp>,
    failing_checks: Option<FailingChecks>,
}

/// Why an endpoint is unhealthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UnhealthyReason {
    pub(crate) since: Timestamp,
    /// Whether it fails active health checks, as opposed to connections for real traffic.
    from_health_check: bool,
}

impl fmt::Display for UnhealthyReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let description = if self.from_health_check {
            "failing health checks"
        } else {
            "unreachable"
        };
        write!(f, "{description} since {}", format_time(self.since))
    }
}

/// State of an endpoint that fails its health checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FailingChecks {
    since: Timestamp,
    /// Whether it serves requests anyway. Envoy uses it if too few endpoints are healthy.
    serving: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Report {
    at: Timestamp,
    requests: u64,
    failed: u64,
    connect_failures: u64,
}

impl EndpointHealth {
    /// Records the counts of a report received at `now`.
    pub(crate) fn record(&mut self, counts: Counts, now: Timestamp) {
        let completed = counts.succeeded.saturating_add(counts.failed);
        // Envoy does not report connection failures, but they can be inferred: every completed or
        // in-flight request was already in flight, was sent in this interval, or never got a
        // connection. That works for HTTP only. For TCP, the data plane agent reports the failures.
        let accounted = self.in_flight.saturating_add(counts.sent);
        let connect_failures = completed
            .saturating_add(counts.in_flight)
            .saturating_sub(accounted);
        let connect_failures = connect_failures
            .min(counts.failed)
            .max(counts.extra.connect_failures);
        let failed = counts.failed.max(connect_failures);
        self.in_flight = counts.in_flight;
        let serving = counts.sent > 0 || counts.succeeded > 0;
        self.failing_checks = counts.extra.failed_health_check.then(|| FailingChecks {
            since: self.failing_checks.map_or(now, |previous| previous.since),
            serving: serving || self.failing_checks.is_some_and(|previous| previous.serving),
        });
        if serving {
            self.connect_failures = 0;
            self.unreachable_since = None;
        } else if connect_failures > 0 {
            self.connect_failures = self.connect_failures.saturating_add(connect_failures);
            self.unreachable_since.get_or_insert(now);
        }
        if completed > 0 || counts.sent > 0 || connect_failures > 0 {
            self.last_report = Some(Report {
                at: now,
                // TCP connections count as sent but never as completed.
                requests: completed.max(counts.sent.saturating_add(connect_failures)),
                failed,
                connect_failures,
            });
        }
    }

    /// Returns why the endpoint is unhealthy, or `None` if it is healthy or its health is unknown.
    pub(crate) fn unhealthy_reason(&self) -> Option<UnhealthyReason> {
        let unreachable = self
            .unreachable_since
            .filter(|_| self.connect_failures >= FAILURE_THRESHOLD);
        let unreachable = unreachable.map(|since| UnhealthyReason {
            since,
            from_health_check: false,
        });
        unreachable.or_else(|| self.health_check_failure())
    }

    /// Returns a reason if the endpoint gets no traffic because it fails its health checks.
    fn health_check_failure(&self) -> Option<UnhealthyReason> {
        let failing_checks = self
            .failing_checks
            .filter(|failing_checks| !failing_checks.serving)?;
        Some(UnhealthyReason {
            since: failing_checks.since,
            from_health_check: true,
        })
    }

    /// Returns the time of the last report with activity on this endpoint.
    pub(crate) fn last_activity(&self) -> Option<Timestamp> {
        self.last_report.map(|last| last.at)
    }

    /// Returns whether the endpoint accepts connections, or `None` if unknown.
    pub(crate) fn is_reachable(&self) -> Option<bool> {
        if self.health_check_failure().is_some() {
            return Some(false);
        }
        self.last_report.map(|_| self.connect_failures == 0)
    }

    /// Describes the endpoint's health for `torii explain`.
    pub(crate) fn describe(&self) -> String {
        let unreachable = self.unreachable_since.map(|since| UnhealthyReason {
            since,
            from_health_check: false,
        });
        let unhealthy = unreachable
            .or_else(|| self.health_check_failure())
            .map(|unhealthy| unhealthy.to_string());
        let Some(last) = self.last_report else {
            return unhealthy.unwrap_or_else(|| "health unknown".to_owned());
        };
        let mut text = unhealthy.unwrap_or_else(|| "reachable".to_owned());
        // Writing to a string cannot fail.
        let _ = write!(
            text,
            "; last report {}: {} requests, ",
            format_time(last.at),
            last.requests
        );
        let _ = match (last.failed - last.connect_failures, last.connect_failures) {
            (0, 0) => write!(text, "no errors"),
            (errors, 0) => write!(text, "{errors} errors (5xx, timeout or reset)"),
            (0, connect_failures) => write!(text, "{connect_failures} connection failures"),
            (errors, connect_failures) => write!(
                text,
                "{errors} errors (5xx, timeout or reset), {connect_failures} connection failures"
            ),
        };
        text
    }
}

/// Formats a timestamp for display.
fn format_time(at: Timestamp) -> String {
    at.strftime("%Y-%m-%d %H:%M:%SZ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the health after reports recorded from Envoy 1.40, each as
    /// `[succeeded, failed, sent, in_flight]`.
    fn health_after(reports: &[[u64; 4]]) -> EndpointHealth {
        let mut endpoint = EndpointHealth::default();
        for (second, [succeeded, failed, sent, in_flight]) in (1..).zip(reports) {
            let counts = Counts {
                succeeded: *succeeded,
                failed: *failed,
                sent: *sent,
                in_flight: *in_flight,
                extra: ExtraEndpointStats::default(),
            };
            endpoint.record(counts, Timestamp::from_second(second).unwrap());
        }
        endpoint
    }

    /// Case name, reports, and the second since which the endpoint is unhealthy.
    type Row = (&'static str, &'static [[u64; 4]], Option<i64>);

    #[test]
    fn endpoint_is_unhealthy_only_after_consecutive_connection_failures() {
        let rows: [Row; 12] = [
            ("no requests", &[], None),
            ("successful requests", &[[4, 0, 4, 0]], None),
            (
                "connections are refused or time out",
                &[[0, 4, 0, 0]],
                Some(1),
            ),
            ("one connection failure", &[[0, 1, 0, 0]], None),
            (
                "two consecutive connection failures",
                &[[0, 1, 0, 0], [0, 1, 0, 0]],
                Some(1),
            ),
            (
                "success between two connection failures",
                &[[0, 1, 0, 0], [1, 0, 1, 0], [0, 1, 0, 0]],
                None,
            ),
            (
                "no requests after connection failures",
                &[[0, 4, 0, 0], [0; 4], [0; 4]],
                Some(1),
            ),
            ("application returns 500", &[[0, 4, 4, 0]], None),
            (
                "application hangs: sent in one report, timed out in the next",
                &[
                    [0, 1, 2, 1],
                    [0, 3, 2, 0],
                    [0, 0, 1, 1],
                    [0, 3, 3, 1],
                    [0, 1, 0, 0],
                ],
                None,
            ),
            ("some connections fail", &[[3, 5, 3, 0]], None),
            (
                "recovers after connection failures",
                &[[0, 4, 0, 0], [0, 2, 1, 0]],
                None,
            ),
            (
                "in-flight requests complete, new connections are refused",
                &[[0, 0, 3, 3], [0, 5, 0, 0]],
                Some(2),
            ),
        ];
        for (description, reports, unhealthy) in rows {
            let since = health_after(reports)
                .unhealthy_reason()
                .map(|unhealthy| unhealthy.since.as_second());
            assert_eq!(since, unhealthy, "{description}");
        }
    }

    #[test]
    fn extreme_counts_do_not_panic() {
        let max = u64::MAX;
        health_after(&[[max; 4], [max, max, 0, 0], [0, max, 0, 0], [0, max, 0, 0]]).describe();
    }

    #[test]
    fn description_includes_last_report() {
        assert_eq!(EndpointHealth::default().describe(), "health unknown");
        assert_eq!(
            health_after(&[[9, 2, 10, 0]]).describe(),
            "reachable; last report 1970-01-01 00:00:01Z: 11 requests, 1 errors (5xx, timeout or reset), 1 connection failures"
        );
        assert_eq!(
            health_after(&[[0, 1, 0, 0], [0, 2, 0, 0]]).describe(),
            "unreachable since 1970-01-01 00:00:01Z; last report 1970-01-01 00:00:02Z: 2 requests, 2 connection failures"
        );
    }

    /// TCP reports recorded from Envoy 1.40 and its agent: sent, in flight, connection failures,
    /// and whether health checks fail.
    #[test]
    fn tcp_health_uses_failures_reported_by_agent() {
        let health_after = |reports: &[(u64, u64, u64, bool)]| {
            let mut endpoint = EndpointHealth::default();
            for (second, (sent, in_flight, failed, failed_health_check)) in (1..).zip(reports) {
                let extra = ExtraEndpointStats {
                    connect_failures: *failed,
                    failed_health_check: *failed_health_check,
                };
                let counts = Counts {
                    sent: *sent,
                    in_flight: *in_flight,
                    extra,
                    ..Counts::default()
                };
                endpoint.record(counts, Timestamp::from_second(second).unwrap());
            }
            endpoint
        };
        type Row = (&'static [(u64, u64, u64, bool)], Option<i64>, &'static str);
        let rows: [Row; 7] = [
            (&[(0, 0, 3, false)], Some(1), "3 connection failures"),
            (&[(0, 0, 1, false), (0, 0, 0, false)], None, "1 requests"),
            (
                &[(4, 1, 3, false)],
                None,
                "7 requests, 3 connection failures",
            ),
            (&[(0, 0, 3, false), (1, 1, 0, false)], None, "no errors"),
            (
                &[(0, 0, 0, true), (0, 0, 0, true)],
                Some(1),
                "failing health checks since 1970",
            ),
            (&[(0, 0, 0, true), (0, 0, 0, false)], None, "health unknown"),
            // Envoy uses the endpoints anyway when all of them fail their health checks.
            (
                &[(0, 0, 0, true), (4, 0, 0, true), (0, 0, 0, true)],
                None,
                "reachable; last report",
            ),
        ];
        for (reports, unhealthy, expected) in rows {
            let endpoint = health_after(reports);
            let since = unhealthy.map(|second| Timestamp::from_second(second).unwrap());
            let unhealthy = endpoint.unhealthy_reason().map(|unhealthy| unhealthy.since);
            assert_eq!(unhealthy, since, "{reports:?}");
            assert!(
                endpoint.describe().contains(expected),
                "{}",
                endpoint.describe()
            );
        }
    }
}
