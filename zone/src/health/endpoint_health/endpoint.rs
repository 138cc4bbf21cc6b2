//! Whether an endpoint takes connections. PURE: what an Envoy has counted in, a verdict out.

use std::fmt::{self, Write as _};

use jiff::Timestamp;

use torii_ads::ExtraEndpointStats;

/// Requests without a connection, one after the other, for which an endpoint counts as dead. A single one may be the moment
/// of a restart.
const ENOUGH: u64 = 2;

/// Counts of an Envoy for an endpoint since its last report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// Requests that ended with an answer that is no 5xx.
    pub(crate) answered: u64,
    /// Requests that ended with a 5xx, too late, cut off, or without ever having a connection.
    pub(crate) failed: u64,
    /// Requests that a connection took.
    pub(crate) sent: u64,
    /// Requests that are open now.
    pub(crate) open: u64,
    /// Counts that Envoy leaves out, if its data plane program tells.
    pub(crate) unreported: ExtraEndpointStats,
}

impl Counts {
    /// Adds what was counted for the same endpoint elsewhere.
    pub(crate) fn add(&mut self, other: Self) {
        self.answered = self.answered.saturating_add(other.answered);
        self.failed = self.failed.saturating_add(other.failed);
        self.sent = self.sent.saturating_add(other.sent);
        self.open = self.open.saturating_add(other.open);
        let more = other.unreported;
        self.unreported.failed = self.unreported.failed.saturating_add(more.failed);
        self.unreported.held_back |= more.held_back;
    }
}

/// Health of an endpoint, as far as it is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EndpointHealth {
    open: u64,
    /// The last report that had any news of it.
    last: Option<Report>,
    /// Requests without a connection since it took one.
    refused: u64,
    /// Time at which the first of them was reported.
    since: Option<Timestamp>,
    held_back: Option<HeldBack>,
}

/// Why an endpoint is as good as dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UnhealthyReason {
    pub(crate) since: Timestamp,
    /// Whether Envoy's health checks say so, and not those who wanted to be served.
    checked: bool,
}

impl fmt::Display for UnhealthyReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = if self.checked {
            "fails its health checks"
        } else {
            "takes no connections"
        };
        write!(f, "{what} since {}", time(self.since))
    }
}

/// An endpoint whose health checks fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct HeldBack {
    since: Timestamp,
    /// Whether it answers all the same: an Envoy that has too few others asks it.
    answers: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Report {
    at: Timestamp,
    requests: u64,
    failed: u64,
    refused: u64,
}

impl EndpointHealth {
    /// Takes in what was counted until `now`.
    pub(crate) fn count(&mut self, counts: Counts, now: Timestamp) {
        let ended = counts.answered.saturating_add(counts.failed);
        // Envoy does not tell connections that failed. But whatever ends or is open was open before, or was sent now, or
        // never had a connection. That is so for requests: of connections without any, its data plane program tells.
        let known = self.open.saturating_add(counts.sent);
        let refused = ended.saturating_add(counts.open).saturating_sub(known);
        let refused = refused.min(counts.failed).max(counts.unreported.failed);
        let failed = counts.failed.max(refused);
        self.open = counts.open;
        let answers = counts.sent > 0 || counts.answered > 0;
        self.held_back = counts.unreported.held_back.then(|| HeldBack {
            since: self.held_back.map_or(now, |before| before.since),
            answers: answers || self.held_back.is_some_and(|before| before.answers),
        });
        if answers {
            self.refused = 0;
            self.since = None;
        } else if refused > 0 {
            self.refused = self.refused.saturating_add(refused);
            self.since.get_or_insert(now);
        }
        if ended > 0 || counts.sent > 0 || refused > 0 {
            self.last = Some(Report {
                at: now,
                // Connections of TCP are sent and never said to end.
                requests: ended.max(counts.sent.saturating_add(refused)),
                failed,
                refused,
            });
        }
    }

    /// Why it is dead; none: it is not, or nobody can tell.
    pub(crate) fn dead(&self) -> Option<UnhealthyReason> {
        let refuses = self.since.filter(|_| self.refused >= ENOUGH);
        let refuses = refuses.map(|since| UnhealthyReason {
            since,
            checked: false,
        });
        refuses.or_else(|| self.out_of_use())
    }

    /// Whether nobody asks it, for its health checks fail.
    fn out_of_use(&self) -> Option<UnhealthyReason> {
        let held_back = self.held_back.filter(|held_back| !held_back.answers)?;
        Some(UnhealthyReason {
            since: held_back.since,
            checked: true,
        })
    }

    /// Time of the last report that had any news of it.
    pub(crate) fn heard(&self) -> Option<Timestamp> {
        self.last.map(|last| last.at)
    }

    /// Whether it takes connections; none: nobody can tell.
    pub(crate) fn answers(&self) -> Option<bool> {
        if self.out_of_use().is_some() {
            return Some(false);
        }
        self.last.map(|_| self.refused == 0)
    }

    /// The same in words.
    pub(crate) fn told(&self) -> String {
        let refuses = self.since.map(|since| UnhealthyReason {
            since,
            checked: false,
        });
        let dead = refuses
            .or_else(|| self.out_of_use())
            .map(|dead| dead.to_string());
        let Some(last) = self.last else {
            return dead.unwrap_or_else(|| "nothing heard of it yet".to_owned());
        };
        let mut text = dead.unwrap_or_else(|| "takes connections".to_owned());
        // Writing to a string cannot fail.
        let _ = write!(
            text,
            "; last report {}: {} requests, ",
            time(last.at),
            last.requests
        );
        let _ = match (last.failed - last.refused, last.refused) {
            (0, 0) => write!(text, "no errors"),
            (errors, 0) => write!(text, "{errors} with errors (5xx, too late or cut off)"),
            (0, refused) => write!(text, "{refused} without a connection"),
            (errors, refused) => write!(
                text,
                "{errors} with errors (5xx, too late or cut off), {refused} without a connection"
            ),
        };
        text
    }
}

/// A time as people read it.
fn time(at: Timestamp) -> String {
    at.strftime("%Y-%m-%d %H:%M:%SZ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Health after reports of a real Envoy 1.40, each with what it counted: answered, failed, sent, open.
    fn after(reports: &[[u64; 4]]) -> EndpointHealth {
        let mut endpoint = EndpointHealth::default();
        for (second, [answered, failed, sent, open]) in (1..).zip(reports) {
            let counts = Counts {
                answered: *answered,
                failed: *failed,
                sent: *sent,
                open: *open,
                unreported: ExtraEndpointStats::default(),
            };
            endpoint.count(counts, Timestamp::from_second(second).unwrap());
        }
        endpoint
    }

    /// Event, its reports, and since when the endpoint is dead.
    type Row = (&'static str, &'static [[u64; 4]], Option<i64>);

    #[test]
    fn only_one_that_takes_no_connection_in_whole_reports_is_dead() {
        let rows: [Row; 12] = [
            ("nothing was asked", &[], None),
            ("it answers", &[[4, 0, 4, 0]], None),
            (
                "connections are refused, or time out",
                &[[0, 4, 0, 0]],
                Some(1),
            ),
            ("one was refused", &[[0, 1, 0, 0]], None),
            ("one, and one more", &[[0, 1, 0, 0], [0, 1, 0, 0]], Some(1)),
            (
                "one, an answer, and one more",
                &[[0, 1, 0, 0], [1, 0, 1, 0], [0, 1, 0, 0]],
                None,
            ),
            (
                "nobody asks any more",
                &[[0, 4, 0, 0], [0; 4], [0; 4]],
                Some(1),
            ),
            ("the application answers 500", &[[0, 4, 4, 0]], None),
            (
                "it hangs: sent in one report, too late in the next",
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
                "it was dead, and takes a connection",
                &[[0, 4, 0, 0], [0, 2, 1, 0]],
                None,
            ),
            (
                "what was open ends, the rest is refused",
                &[[0, 0, 3, 3], [0, 5, 0, 0]],
                Some(2),
            ),
        ];
        for (what, reports, dead) in rows {
            let since = after(reports).dead().map(|dead| dead.since.as_second());
            assert_eq!(since, dead, "{what}");
        }
    }

    #[test]
    fn numbers_that_cannot_be_are_no_reason_to_break() {
        let most = u64::MAX;
        after(&[
            [most; 4],
            [most, most, 0, 0],
            [0, most, 0, 0],
            [0, most, 0, 0],
        ])
        .told();
    }

    #[test]
    fn people_are_told_what_was_counted() {
        assert_eq!(EndpointHealth::default().told(), "nothing heard of it yet");
        assert_eq!(
            after(&[[9, 2, 10, 0]]).told(),
            "takes connections; last report 1970-01-01 00:00:01Z: 11 requests, \
             1 with errors (5xx, too late or cut off), 1 without a connection"
        );
        assert_eq!(
            after(&[[0, 1, 0, 0], [0, 2, 0, 0]]).told(),
            "takes no connections since 1970-01-01 00:00:01Z; last report 1970-01-01 00:00:02Z: 2 requests, 2 without a connection"
        );
    }

    /// Reports of a real Envoy 1.40 about TCP, and of its program beside it: sent, open; connections that failed, whether it is
    /// held back.
    #[test]
    fn connections_without_requests_are_counted_by_their_failures() {
        let after = |reports: &[(u64, u64, u64, bool)]| {
            let mut endpoint = EndpointHealth::default();
            for (second, (sent, open, failed, held_back)) in (1..).zip(reports) {
                let unreported = ExtraEndpointStats {
                    failed: *failed,
                    held_back: *held_back,
                };
                let counts = Counts {
                    sent: *sent,
                    open: *open,
                    unreported,
                    ..Counts::default()
                };
                endpoint.count(counts, Timestamp::from_second(second).unwrap());
            }
            endpoint
        };
        type Row = (&'static [(u64, u64, u64, bool)], Option<i64>, &'static str);
        let rows: [Row; 7] = [
            (&[(0, 0, 3, false)], Some(1), "3 without a connection"),
            (&[(0, 0, 1, false), (0, 0, 0, false)], None, "1 requests"),
            (&[(4, 1, 3, false)], None, "7 requests, 3 without"),
            (&[(0, 0, 3, false), (1, 1, 0, false)], None, "no errors"),
            (
                &[(0, 0, 0, true), (0, 0, 0, true)],
                Some(1),
                "fails its health checks since 1970",
            ),
            (&[(0, 0, 0, true), (0, 0, 0, false)], None, "nothing heard"),
            // All of them fail their checks: then Envoy asks them all the same.
            (
                &[(0, 0, 0, true), (4, 0, 0, true), (0, 0, 0, true)],
                None,
                "takes connections",
            ),
        ];
        for (reports, dead, told) in rows {
            let endpoint = after(reports);
            let since = dead.map(|second| Timestamp::from_second(second).unwrap());
            let dead = endpoint.dead().map(|dead| dead.since);
            assert_eq!(dead, since, "{reports:?}");
            assert!(endpoint.told().contains(told), "{}", endpoint.told());
        }
    }
}
