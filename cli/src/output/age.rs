//! Formats ages and remaining times for tables.

use jiff::Timestamp;

/// Formats the age of `time` as `12s`, `5m`, `3h` or `9d`, or as `-` if it is invalid or in the
/// future.
pub(crate) fn since(time: &str, now: Timestamp) -> String {
    let Ok(time) = time.parse::<Timestamp>() else {
        return "-".to_owned();
    };
    format_seconds(now.as_second() - time.as_second())
}

/// Formats the time until `end` in the same way, or as `expired`.
pub(crate) fn remaining(end: Timestamp, now: Timestamp) -> String {
    match end.as_second() - now.as_second() {
        ..=0 => "expired".to_owned(),
        seconds => format_seconds(seconds),
    }
}

/// Formats an age in seconds in the same way.
pub(crate) fn format_seconds(seconds: i64) -> String {
    match seconds {
        ..0 => "-".to_owned(),
        0..120 => format!("{seconds}s"),
        120..7_200 => format!("{}m", seconds / 60),
        7_200..172_800 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remaining_shows_expired() {
        let now: Timestamp = "2026-03-01T12:00:00Z".parse().unwrap();
        let remaining = |end: &str| remaining(end.parse().unwrap(), now);
        assert_eq!(remaining("2026-03-31T12:00:00Z"), "30d");
        assert_eq!(remaining("2026-03-01T12:00:00Z"), "expired");
    }

    #[test]
    fn ages_use_one_unit() {
        let now: Timestamp = "2026-03-01T12:00:00Z".parse().unwrap();
        let cases = [
            ("2026-03-01T11:59:01Z", "59s"),
            ("2026-03-01T11:00:00Z", "60m"),
            ("2026-03-01T09:00:00Z", "3h"),
            ("2026-02-20T12:00:00Z", "9d"),
            ("2026-03-01T12:00:01Z", "-"),
            ("yesterday", "-"),
        ];
        for (time, age) in cases {
            assert_eq!(since(time, now), age, "{time}");
        }
    }
}
