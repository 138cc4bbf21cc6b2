//! Derives the health of one endpoint from Envoy's health checks and request counters.

use std::fmt::{self, Write as _};

use jiff::{SignedDuration, Timestamp};

use torii_status_proto::traffic::v1::EndpointLoad;

/// Consecutive connection failures after which an endpoint is unhealthy. A single failure may just
/// be a restart.
const FAILURE_THRESHOLD: u64 = 2;
/// Failed requests, without a successful one in the same or a later report, after which an endpoint
/// is unhealthy.
const FAILED_REQUEST_THRESHOLD: u64 = 8;
/// Reports over which those requests must be spread. Envoy counts each retry, so a few requests can
/// reach the threshold at once.
const FAILED_REPORT_THRESHOLD: u8 = 2;
/// Failed requests older than this no longer prove that the next request would fail.
const FAILED_REQUEST_TTL: SignedDuration = SignedDuration::from_mins(5);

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
    failing_checks_since: Option<Timestamp>,
    /// Requests that were sent and failed since the last successful one.
    failed_requests: u64,
    /// When the first of those was reported.
    failing_since: Option<Timestamp>,
    /// Number of reports with those requests.
    failed_reports: u8,
    /// Start of the interval of the last report with a failure.
    last_failure_after: Timestamp,
}

/// When the resources that can repair an endpoint last changed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LastChanges {
    /// Addresses and TLS settings, which decide whether a connection succeeds.
    pub(crate) connection: Option<Timestamp>,
    /// Those or any policy, which decide whether a request succeeds.
    pub(crate) request: Option<Timestamp>,
}

/// How an endpoint fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum FailureKind {
    Connections,
    HealthChecks,
    Requests,
}

/// Why an endpoint is unhealthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UnhealthyReason {
    pub(crate) since: Timestamp,
    kind: FailureKind,
    /// Whether the failures are old or predate a change, so that the endpoint may work again.
    pub(crate) is_outdated: bool,
}

impl UnhealthyReason {
    fn new(since: Timestamp, kind: FailureKind) -> Self {
        Self {
            since,
            kind,
            is_outdated: false,
        }
    }

    /// Returns whether the endpoint accepts connections but fails the requests.
    pub(crate) fn fails_requests(self) -> bool {
        self.kind == FailureKind::Requests
    }

    /// Returns whether only health checks show that the endpoint fails.
    pub(super) fn fails_checks(self) -> bool {
        self.kind == FailureKind::HealthChecks
    }
}

impl fmt::Display for UnhealthyReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let description = match self.kind {
            FailureKind::Connections => "unreachable",
            FailureKind::HealthChecks => "failing health checks",
            FailureKind::Requests => "failing all requests (5xx, timeout or reset)",
        };
        write!(f, "{description} since {}", format_time(self.since))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Report {
    at: Timestamp,
    requests: u64,
    failed: u64,
    connect_failures: u64,
}

impl EndpointHealth {
    /// Records the counts of a report that covers the time from `start` to `now`.
    pub(crate) fn record(&mut self, counts: EndpointLoad, start: Timestamp, now: Timestamp) {
        let completed = counts.succeeded.saturating_add(counts.failed);
        // Envoy does not report connection failures, but they can be inferred: every completed or
        // in-flight request was already in flight, was sent in this interval, or never got a
        // connection. That works for HTTP only. For TCP, the data plane agent reports the failures.
        let accounted = self.in_flight.saturating_add(counts.sent);
        let connect_failures = completed
            .saturating_add(counts.in_flight)
            .saturating_sub(accounted)
            .min(counts.failed)
            .max(counts.connect_failures);
        let failed = counts.failed.max(connect_failures);
        self.in_flight = counts.in_flight;
        // An endpoint may get no request after it has recovered, so a check ends its earlier failures.
        let has_recovered = if counts.failed_health_check {
            self.failing_checks_since.get_or_insert(now);
            false
        } else {
            self.failing_checks_since.take().is_some() || counts.passed_health_check
        };
        if has_recovered || counts.sent > 0 || counts.succeeded > 0 {
            self.connect_failures = 0;
            self.unreachable_since = None;
        } else if connect_failures > 0 {
            self.connect_failures = self.connect_failures.saturating_add(connect_failures);
            self.unreachable_since.get_or_insert(now);
        }
        if has_recovered || counts.succeeded > 0 {
            self.failed_requests = 0;
            self.failed_reports = 0;
            self.failing_since = None;
        } else if failed > connect_failures {
            self.failed_requests = self
                .failed_requests
                .saturating_add(failed - connect_failures);
            self.failed_reports = self.failed_reports.saturating_add(1);
            self.failing_since.get_or_insert(now);
        }
        if failed > 0 {
            self.last_failure_after = start;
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
        if let Some(since) = self.unreachable_since
            && self.connect_failures >= FAILURE_THRESHOLD
        {
            return Some(UnhealthyReason::new(since, FailureKind::Connections));
        }
        self.health_check_failure()
            .or_else(|| self.request_failure())
    }

    /// Like [`Self::unhealthy_reason`], but also decides whether the failures are outdated.
    pub(crate) fn current_reason(
        &self,
        changes: LastChanges,
        now: Timestamp,
    ) -> Option<UnhealthyReason> {
        let reason = self.unhealthy_reason()?;
        let predates =
            |change: Option<Timestamp>| change.is_some_and(|at| self.last_failure_after <= at);
        let is_outdated = match reason.kind {
            FailureKind::HealthChecks => false,
            FailureKind::Connections => predates(changes.connection),
            FailureKind::Requests => {
                let idle = self.last_activity().map(|at| now.duration_since(at));
                predates(changes.request) || idle.is_some_and(|idle| idle > FAILED_REQUEST_TTL)
            }
        };
        // A check that still fails shows that no change has helped.
        if is_outdated && let Some(checks) = self.health_check_failure() {
            return Some(checks);
        }
        Some(UnhealthyReason {
            is_outdated,
            ..reason
        })
    }

    fn request_failure(&self) -> Option<UnhealthyReason> {
        let since = self.failing_since?;
        (self.failed_requests >= FAILED_REQUEST_THRESHOLD
            && self.failed_reports >= FAILED_REPORT_THRESHOLD)
            .then(|| UnhealthyReason::new(since, FailureKind::Requests))
    }

    /// Returns a reason if the endpoint fails its health checks.
    fn health_check_failure(&self) -> Option<UnhealthyReason> {
        Some(UnhealthyReason::new(
            self.failing_checks_since?,
            FailureKind::HealthChecks,
        ))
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
        let unreachable = self.unreachable_since;
        let unhealthy = unreachable
            .map(|since| UnhealthyReason::new(since, FailureKind::Connections))
            .or_else(|| self.unhealthy_reason())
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
mod tests;
