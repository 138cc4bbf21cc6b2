//! The duration grammar of all flags, environment variables and configuration files.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::{TOO_LONG, parse_with_units};

const NANOS_PER_SECOND: u64 = 1_000_000_000;
const DAY: (&str, u64) = ("d", 86_400 * NANOS_PER_SECOND);
/// The longest duration. Adding it to an `Instant` a few times cannot overflow.
const MAX: Duration = Duration::from_millis(u64::MAX);

/// A duration setting: a Go duration that is not negative (`1.5h`, `1h30m`), which may also use
/// the unit `d` for 24 hours, or a whole number of seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurationArg(pub Duration);

/// An invalid duration setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid duration {text:?}: {reason}; use numbers with units (ns, us, ms, s, m, h or d), e.g. 30s, 1.5h or 7d"
)]
pub struct DurationArgError {
    text: String,
    reason: &'static str,
}

impl DurationArg {
    /// Parses the lifetime of a credential.
    ///
    /// # Errors
    /// Also rejects zero, and a number without a unit, which could be meant as days.
    pub fn lifetime(text: &str) -> Result<Self, DurationArgError> {
        let duration: Self = text.parse()?;
        let reason = if duration.0.is_zero() {
            "it is zero"
        } else if text.trim().parse::<u64>().is_ok() {
            "a unit is missing"
        } else {
            return Ok(duration);
        };
        let text = text.to_owned();
        Err(DurationArgError { text, reason })
    }

    /// Formats the duration for the REST API, which has no unit for days (control-plane-api §10.1).
    pub fn to_go(self) -> String {
        self.to_string()
    }
}

impl FromStr for DurationArg {
    type Err = DurationArgError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse(text.trim())
            .map(Self)
            .map_err(|reason| DurationArgError {
                text: text.to_owned(),
                reason,
            })
    }
}

fn parse(text: &str) -> Result<Duration, &'static str> {
    let nanos = match text.parse::<i64>() {
        Ok(seconds) => i128::from(seconds) * i128::from(NANOS_PER_SECOND),
        Err(_) => parse_with_units(text, &[DAY])?,
    };
    match u128::try_from(nanos) {
        Ok(nanos) if nanos <= MAX.as_nanos() => Ok(Duration::from_nanos_u128(nanos)),
        Ok(_) => Err(TOO_LONG),
        Err(_) => Err("it is negative"),
    }
}

impl<'de> serde::Deserialize<'de> for DurationArg {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(serde::Deserialize)]
        #[serde(untagged, expecting = "a duration such as 30s, or a number of seconds")]
        enum Raw {
            Seconds(u64),
            Text(String),
        }
        let text = match Raw::deserialize(deserializer)? {
            Raw::Seconds(seconds) => seconds.to_string(),
            Raw::Text(text) => text,
        };
        text.parse().map_err(serde::de::Error::custom)
    }
}

impl fmt::Display for DurationArg {
    /// Uses the largest Go unit that divides the duration evenly: `30s`, `720h`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nanos = self.0.as_nanos();
        let units = [
            ("h", 3_600_000_000_000),
            ("m", 60_000_000_000),
            ("s", 1_000_000_000),
            ("ms", 1_000_000),
            ("ns", 1),
        ];
        let divides =
            |(_, length): &(&str, u128)| nanos >= *length && nanos.is_multiple_of(*length);
        let (unit, length) = units.into_iter().find(divides).unwrap_or(("s", 1));
        write!(f, "{}{unit}", nanos / length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::duration::parse_nanos;

    #[test]
    fn flags_and_yaml_accept_go_durations_days_and_seconds() {
        for (text, micros, displayed) in [
            ("0", 0, "0s"),
            ("30", 30_000_000, "30s"),
            (" 30s ", 30_000_000, "30s"),
            ("1.5h", 5_400_000_000, "90m"),
            ("1h30m", 5_400_000_000, "90m"),
            ("30d", 2_592_000_000_000, "720h"),
            ("1.5d12h", 172_800_000_000, "48h"),
            (".25s", 250_000, "250ms"),
            ("1500us", 1_500, "1500000ns"),
        ] {
            let expected = DurationArg(Duration::from_micros(micros));
            assert_eq!(text.parse(), Ok(expected), "{text}");
            for yaml in [text.to_owned(), format!("'{text}'")] {
                let parsed: DurationArg = serde_saphyr::from_str(&yaml).unwrap();
                assert_eq!(parsed, expected, "{yaml}");
            }
            assert_eq!(expected.to_string(), displayed);
            let sent = parse_nanos(&expected.to_go()).unwrap();
            assert_eq!(u64::try_from(sent), Ok(micros * 1_000), "{text}");
        }
    }

    #[test]
    fn lifetime_needs_unit_and_is_not_zero() {
        assert_eq!(DurationArg::lifetime("1.5h"), "90m".parse());
        for (text, reason) in [("30", "unit is missing"), ("0", "zero"), ("0s", "zero")] {
            let error = DurationArg::lifetime(text).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn only_settings_accept_days_and_more_than_292_years() {
        for text in ["1d", "30", "8760000h"] {
            assert!(text.parse::<DurationArg>().is_ok(), "{text}");
            assert!(parse_nanos(text).is_err(), "{text}");
        }
    }

    #[test]
    fn invalid_duration_error_has_reason_and_example() {
        for (text, reason) in [
            ("", "empty"),
            ("1.5", "unit is missing"),
            ("s", "malformed"),
            ("5x", "unit is unknown"),
            ("1h 2m", "unit is unknown"),
            ("-1", "negative"),
            ("-1s", "negative"),
            ("9223372036854775807", "too long"),
            ("99999999999999999999s", "too long"),
        ] {
            let error = text.parse::<DurationArg>().unwrap_err().to_string();
            assert!(
                error.contains(reason) && error.contains("e.g. 30s"),
                "{error}"
            );
        }
        for yaml in ["-1", "1.5", "5x", "true", "[1]"] {
            assert!(
                serde_saphyr::from_str::<DurationArg>(yaml).is_err(),
                "{yaml}"
            );
        }
    }
}
