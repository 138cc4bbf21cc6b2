//! Parses and formats Go durations such as `1h30m` or `720h`, as used by `validFor`
//! (control-plane-api §10.1). There is no unit for days.

use std::time::Duration;

use torii_resource::duration::parse_nanos;

/// An error parsing a duration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid duration `{text}`: {reason}; use a value such as `1h30m` or `720h` (units: ns, us, ms, s, m, h)"
)]
pub struct DurationError {
    text: String,
    reason: &'static str,
}

/// Parses a non-negative Go duration.
///
/// # Errors
/// Fails if `text` is not a Go duration, is negative, or exceeds about 292 years.
pub fn parse(text: &str) -> Result<Duration, DurationError> {
    let nanos = parse_nanos(text)
        .and_then(|nanos| u64::try_from(nanos).map_err(|_| "must not be negative"));
    nanos
        .map(Duration::from_nanos)
        .map_err(|reason| DurationError {
            // Truncate, because the input comes from a request and can be arbitrarily long.
            text: text.chars().take(40).collect(),
            reason,
        })
}

/// Formats a duration as Go does, truncated to whole seconds: `24h0m0s`, `1m30s`, `5s`.
pub fn format(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let hours = seconds / 3600;
    let minutes = seconds / 60 % 60;
    let rest = seconds % 60;
    if hours > 0 {
        format!("{hours}h{minutes}m{rest}s")
    } else if minutes > 0 {
        format!("{minutes}m{rest}s")
    } else {
        format!("{rest}s")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, proptest};

    use super::*;

    #[test]
    fn parses_go_durations() {
        for (text, millis) in [
            ("0", 0),
            ("720h", 720 * 3_600_000),
            ("1h30m", 5_400_000),
            ("24h0m0s", 86_400_000),
            ("1.5h", 5_400_000),
            (".5s", 500),
            ("5.s", 5_000),
            ("+10ms", 10),
            ("2000us", 2),
            ("2000µs", 2),
            ("3000000ns", 3),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
    }

    #[test]
    fn invalid_duration_error_includes_example() {
        for text in [
            "",
            "1",
            "1d",
            "-1h",
            "h",
            "1..2s",
            "1h 2m",
            ".s",
            "9999999h",
            "99999999999999999999s",
            "+",
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains("1h30m"), "{text}: {error}");
        }
    }

    #[test]
    fn formats_whole_seconds_like_go() {
        for text in ["24h0m0s", "1m30s", "5s", "0s", "1h0m1s"] {
            assert_eq!(format(parse(text).unwrap()), text);
        }
    }

    proptest! {
        #[test]
        fn parsing_never_panics(text in any::<String>()) {
            let _ = parse(&text);
        }

        #[test]
        fn parsing_duration_like_input_never_panics(text in "[0-9.]{0,25}(ns|us|ms|s|m|h)?[0-9.]{0,25}(s|h)") {
            let _ = parse(&text);
        }
    }
}
