//! Converts durations in Kuma policies to durations that Envoy accepts.

use prost_types::Duration as PolicyDuration;

use torii_proto::envoy::google::protobuf::Duration;

/// Envoy stores durations as 64-bit nanoseconds.
const MAX_SECONDS: i64 = i64::MAX / 1_000_000_000;
/// One millisecond in nanoseconds. Envoy truncates shorter durations to zero.
const NANOS_PER_MILLI: i32 = 1_000_000;

/// The zero duration, which disables most timeouts.
pub(super) const ZERO: Duration = Duration {
    seconds: 0,
    nanos: 0,
};

/// Converts a duration, which may be zero. Returns `None` if Envoy would reject it (negative or
/// over 292 years) or truncate it to zero (under 1 ms).
pub(super) fn to_envoy(value: PolicyDuration) -> Option<Duration> {
    let PolicyDuration { seconds, nanos } = value;
    let in_range = (0..MAX_SECONDS).contains(&seconds) && (0..1_000_000_000).contains(&nanos);
    let representable = seconds > 0 || nanos == 0 || nanos >= NANOS_PER_MILLI;
    (in_range && representable).then_some(Duration { seconds, nanos })
}

/// Converts a duration for a field in which Envoy rejects zero.
pub(super) fn positive(value: Option<PolicyDuration>) -> Option<Duration> {
    to_envoy(value?).filter(|duration| *duration != ZERO)
}

#[cfg(test)]
mod tests {
    use prost_types::Duration as PolicyDuration;

    use super::{ZERO, positive, to_envoy};

    #[test]
    fn out_of_range_and_submillisecond_durations_are_omitted() {
        for (seconds, nanos) in [
            (-1, 0),
            (0, -1),
            (0, 999_999),
            (0, 1_000_000_000),
            (9_223_372_036, 0),
            (i64::MAX, i32::MAX),
            (i64::MIN, i32::MIN),
        ] {
            assert_eq!(
                to_envoy(PolicyDuration { seconds, nanos }),
                None,
                "{seconds} {nanos}"
            );
        }
    }

    #[test]
    fn valid_durations_are_unchanged() {
        for (seconds, nanos) in [(0, 1_000_000), (1, 1), (9_223_372_035, 999_999_999)] {
            let value = PolicyDuration { seconds, nanos };
            let duration = to_envoy(value).unwrap();
            assert_eq!((duration.seconds, duration.nanos), (seconds, nanos));
            assert_eq!(positive(Some(value)), Some(duration));
        }
    }

    #[test]
    fn zero_is_valid_but_not_positive() {
        let zero = PolicyDuration::default();
        assert_eq!(to_envoy(zero), Some(ZERO));
        assert_eq!(positive(Some(zero)), None);
    }
}
