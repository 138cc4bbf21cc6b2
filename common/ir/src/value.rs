//! Scalar values that are valid by construction.

use std::fmt;

use serde::{Serialize, Serializer};

/// A duration that Envoy accepts: zero, or from 1 ms to 292 years.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Duration {
    seconds: i64,
    nanos: i32,
}

impl Duration {
    /// The zero duration, which disables most timeouts.
    pub const ZERO: Self = Self::from_millis(0);

    /// Envoy stores durations as 64-bit nanoseconds.
    const MAX_SECONDS: i64 = i64::MAX / 1_000_000_000;
    const NANOS_PER_MILLI: i32 = 1_000_000;

    /// Creates a duration from the fields of a protobuf `Duration`. Returns `None` if Envoy would
    /// reject it (negative or over 292 years) or truncate it to zero (under 1 ms).
    pub fn new(seconds: i64, nanos: i32) -> Option<Self> {
        let in_range =
            (0..Self::MAX_SECONDS).contains(&seconds) && (0..1_000_000_000).contains(&nanos);
        let representable = seconds > 0 || nanos == 0 || nanos >= Self::NANOS_PER_MILLI;
        (in_range && representable).then_some(Self { seconds, nanos })
    }

    /// Creates a duration from milliseconds.
    pub const fn from_millis(millis: u32) -> Self {
        Self {
            seconds: (millis / 1_000) as i64,
            nanos: (millis % 1_000) as i32 * Self::NANOS_PER_MILLI,
        }
    }

    /// Returns the fields of a protobuf `Duration`: whole seconds and the remaining nanoseconds.
    pub fn seconds_and_nanos(self) -> (i64, i32) {
        (self.seconds, self.nanos)
    }

    /// Returns `None` for zero.
    pub fn nonzero(self) -> Option<Self> {
        (self != Self::ZERO).then_some(self)
    }
}

impl fmt::Display for Duration {
    /// Writes `15s` or `250ms`. Envoy ignores fractions of a millisecond.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match i64::from(self.nanos / Self::NANOS_PER_MILLI) {
            0 => write!(f, "{}s", self.seconds),
            millis => write!(f, "{}ms", self.seconds * 1_000 + millis),
        }
    }
}

impl Serialize for Duration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A share of requests in percent: more than 0 and at most 100.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Percentage(f64);

impl Percentage {
    /// Creates a percentage, limited to 100. Returns `None` for zero, negative and NaN values,
    /// which select no request (policies §4.3).
    pub fn new(value: f64) -> Option<Self> {
        (value > 0.0).then(|| Self(value.min(100.0)))
    }

    /// Returns the percentage.
    pub fn get(self) -> f64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Percentage};

    #[test]
    fn out_of_range_and_submillisecond_durations_are_invalid() {
        for (seconds, nanos) in [
            (-1, 0),
            (0, -1),
            (0, 999_999),
            (0, 1_000_000_000),
            (9_223_372_036, 0),
            (i64::MAX, i32::MAX),
            (i64::MIN, i32::MIN),
        ] {
            assert_eq!(Duration::new(seconds, nanos), None, "{seconds} {nanos}");
        }
    }

    #[test]
    fn valid_durations_are_unchanged() {
        for (seconds, nanos) in [(0, 0), (0, 1_000_000), (1, 1), (9_223_372_035, 999_999_999)] {
            let duration = Duration::new(seconds, nanos).unwrap();
            assert_eq!(duration.seconds_and_nanos(), (seconds, nanos));
        }
    }

    #[test]
    fn duration_is_displayed_in_seconds_or_milliseconds() {
        let shown = [0, 250, 1_500, 15_000].map(|millis| Duration::from_millis(millis).to_string());
        assert_eq!(shown, ["0s", "250ms", "1500ms", "15s"]);
    }

    #[test]
    fn percentage_is_positive_and_at_most_100() {
        for invalid in [0.0, -1.0, f64::NAN] {
            assert_eq!(Percentage::new(invalid), None);
        }
        assert_eq!(Percentage::new(250.0).map(Percentage::get), Some(100.0));
    }
}
