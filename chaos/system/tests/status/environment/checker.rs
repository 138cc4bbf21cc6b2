//! Compares what the surfaces show with what clients experience, and with each other. It does no I/O.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use torii_api_types::status::ServedState;

use super::surfaces::{Reading, Shown, Surface};
use super::workload::Health;

/// How long a surface may be wrong.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    /// Green, after most requests began to fail.
    pub(super) to_red: Duration,
    /// Not green, after they recovered.
    to_green: Duration,
    /// Different from another surface. Two surfaces are never read at the same instant.
    to_agree: Duration,
    /// Red, although the requests never failed.
    without_outage: Duration,
}

impl Limits {
    pub(crate) const TIMED: Self = Self {
        to_red: Duration::from_secs(15),
        to_green: Duration::from_secs(30),
        to_agree: Duration::from_secs(3),
        without_outage: Duration::ZERO,
    };
    /// For a saturated host, where any process can stall.
    pub(crate) const UNTIMED: Self = Self {
        to_red: Duration::from_secs(90),
        to_green: Duration::from_secs(90),
        to_agree: Duration::from_secs(60),
        without_outage: Duration::from_secs(60),
    };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Violation {
    FalseGreen,
    FalseRed,
    Disagreement,
    /// A fault that should prove `RequestsFailing` has another error.
    UnexpectedDetector,
}

/// What is true when the surfaces are read.
#[derive(Clone, Copy)]
pub(super) struct Facts {
    pub(super) now: Instant,
    pub(super) health: Health,
    /// While a control plane fails, a route that works may be unknown.
    pub(super) control_planes: Health,
}

/// The findings about one subject, such as a route, during one fault or after its repair.
pub(super) struct Checker {
    limits: Limits,
    /// When each current mismatch was first seen.
    mismatches: BTreeMap<(Violation, Surface), Instant>,
    /// The first output of each mismatch that exceeded its limit.
    pub(super) violations: BTreeMap<(Violation, Surface), String>,
}

impl Checker {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            limits,
            mismatches: BTreeMap::new(),
            violations: BTreeMap::new(),
        }
    }

    /// Checks readings against the facts and against `reference`, which another surface shows.
    /// Returns whether each is either right or recorded as a violation.
    pub(super) fn check(&mut self, facts: Facts, reference: Shown, readings: &[Reading]) -> bool {
        let mut is_decided = true;
        for reading in readings {
            let (surface, shown) = (reading.surface, reading.shown);
            let output = || format!("{shown:?}: {}", reading.output);
            let kind = if facts.health.is_failing() {
                Violation::FalseGreen
            } else {
                Violation::FalseRed
            };
            let deadline = is_wrong(facts, shown).then(|| {
                let first_seen = *self.mismatches.entry((kind, surface)).or_insert(facts.now);
                self.deadline(facts, shown, first_seen)
            });
            is_decided &= self.record((kind, surface), facts.now, deadline, output);

            // These depend on the zone or on a write, so they rightly differ while those fail.
            let may_differ = facts.control_planes != Health::NeverFailed
                && matches!(
                    surface,
                    Surface::ZoneRest
                        | Surface::ApplyWait
                        | Surface::Propagation
                        | Surface::Explain
                );
            let mismatch = (!may_differ && !agree(reference, shown))
                .then(|| format!("not {reference:?}, but {}", output()));
            is_decided &= self.check_agreement(facts.now, surface, mismatch);
        }
        is_decided
    }

    /// Like [`Self::check`], for a comparison that the caller made.
    pub(super) fn check_agreement(
        &mut self,
        now: Instant,
        surface: Surface,
        mismatch: Option<String>,
    ) -> bool {
        let key = (Violation::Disagreement, surface);
        let deadline = mismatch
            .is_some()
            .then(|| *self.mismatches.entry(key).or_insert(now) + self.limits.to_agree);
        self.record(key, now, deadline, || mismatch.unwrap_or_default())
    }

    /// Returns the time from which a wrong reading is a violation.
    fn deadline(&self, facts: Facts, shown: Shown, first_seen: Instant) -> Instant {
        let health = match shown {
            Shown::State(ServedState::NotServed | ServedState::Served) => facts.health,
            _ => facts.health.and(facts.control_planes),
        };
        match (health, shown) {
            (Health::FailingSince(start), _) => start + self.limits.to_red,
            (Health::RecoveredAt(end), _) => end + self.limits.to_green,
            (_, Shown::State(ServedState::Pending)) => first_seen + self.limits.to_green,
            _ => first_seen + self.limits.without_outage,
        }
    }

    /// `deadline` is `None` for a reading that is right.
    fn record(
        &mut self,
        key: (Violation, Surface),
        now: Instant,
        deadline: Option<Instant>,
        output: impl FnOnce() -> String,
    ) -> bool {
        let Some(deadline) = deadline else {
            self.mismatches.remove(&key);
            return true;
        };
        if now >= deadline {
            self.violations.entry(key).or_insert_with(output);
        }
        self.violations.contains_key(&key)
    }
}

/// Returns whether a reading contradicts what clients experience, regardless of time limits.
pub(super) fn is_wrong(facts: Facts, shown: Shown) -> bool {
    if facts.health.is_failing() {
        shown == Shown::GREEN
    } else if facts.control_planes.is_failing() {
        shown == Shown::State(ServedState::NotServed)
    } else {
        shown != Shown::GREEN
    }
}

fn agree(a: Shown, b: Shown) -> bool {
    match (a, b) {
        (Shown::Nothing, _) | (_, Shown::Nothing) => false,
        (Shown::State(a), Shown::State(b)) => a == b,
        _ => a != Shown::GREEN && b != Shown::GREEN,
    }
}

#[test]
fn mismatch_is_violation_once_its_limit_has_passed() {
    use Violation::{Disagreement, FalseGreen, FalseRed};
    let start = Instant::now();
    let (ok, failing, recovered) = (
        Health::NeverFailed,
        Health::FailingSince(start),
        Health::RecoveredAt(start),
    );
    let [green, _, unknown, red] = ServedState::ALL.map(Shown::State);
    for (health, control_planes, reference, shown, expected) in [
        (failing, ok, green, green, Some((15, FalseGreen))),
        (failing, ok, red, Shown::Failure, None),
        (failing, ok, red, unknown, Some((3, Disagreement))),
        (failing, ok, red, Shown::Nothing, Some((3, Disagreement))),
        (recovered, ok, red, red, Some((30, FalseRed))),
        (ok, ok, unknown, unknown, Some((0, FalseRed))),
        (ok, failing, unknown, unknown, None),
        (ok, failing, red, red, Some((0, FalseRed))),
        (ok, recovered, unknown, unknown, Some((30, FalseRed))),
    ] {
        let mut checker = Checker::new(Limits::TIMED);
        let readings = [Reading {
            surface: Surface::Console,
            shown,
            output: String::new(),
        }];
        let first = (0..60).find_map(|second| {
            let now = start + Duration::from_secs(second);
            checker.check(
                Facts {
                    now,
                    health,
                    control_planes,
                },
                reference,
                &readings,
            );
            checker.violations.keys().next().map(|key| (second, key.0))
        });
        assert_eq!(first, expected, "{health:?}, {control_planes:?}, {shown:?}");
    }
}
