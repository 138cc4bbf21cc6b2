//! Parses and formats durations such as `30s`, `1h30m` and `30d`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// A duration given on the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurationArg(pub Duration);

/// An invalid duration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid duration {0:?}: expected a number and a unit (ms, s, m, h or d), e.g. 30s, 1h30m or 720h"
)]
pub struct DurationArgError(String);

/// Units with their length in milliseconds. `ms` comes before `m` so that it matches first.
const UNITS: [(&str, u64); 5] = [
    ("ms", 1),
    ("s", 1_000),
    ("m", 60_000),
    ("h", 3_600_000),
    ("d", 86_400_000),
];

impl DurationArg {
    /// Formats the duration in Go syntax, which the REST API requires and which has no unit for
    /// days (control-plane-api §10.1).
    pub fn to_go(self) -> String {
        let milliseconds = self.0.as_millis();
        if milliseconds.is_multiple_of(1_000) {
            format!("{}s", milliseconds / 1_000)
        } else {
            format!("{milliseconds}ms")
        }
    }
}

impl FromStr for DurationArg {
    type Err = DurationArgError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse(text).ok_or_else(|| DurationArgError(text.to_owned()))
    }
}

/// A duration setting that also accepts a bare number of seconds, as a flag or in a YAML file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurationOrSeconds(pub Duration);

impl FromStr for DurationOrSeconds {
    type Err = DurationArgError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.parse() {
            Ok(seconds) => Ok(Self(Duration::from_secs(seconds))),
            Err(_) => text.parse().map(|DurationArg(duration)| Self(duration)),
        }
    }
}

impl<'de> serde::Deserialize<'de> for DurationOrSeconds {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(serde::Deserialize)]
        #[serde(untagged, expecting = "a duration such as 30s, or a number of seconds")]
        enum Raw {
            Seconds(u64),
            Text(String),
        }
        match Raw::deserialize(deserializer)? {
            Raw::Seconds(seconds) => Ok(Self(Duration::from_secs(seconds))),
            Raw::Text(text) => text.parse().map_err(serde::de::Error::custom),
        }
    }
}

fn parse(text: &str) -> Option<DurationArg> {
    let mut rest = text.trim();
    let mut total = 0_u64;
    if rest.is_empty() {
        return None;
    }
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit())?;
        let number: u64 = rest.get(..digits)?.parse().ok()?;
        rest = rest.get(digits..)?;
        let (unit, milliseconds) = UNITS.iter().find(|(unit, _)| rest.starts_with(unit))?;
        rest = rest.get(unit.len()..)?;
        total = total.checked_add(number.checked_mul(*milliseconds)?)?;
    }
    Some(DurationArg(Duration::from_millis(total)))
}

impl fmt::Display for DurationArg {
    /// Uses the largest unit that divides the duration evenly: `30s`, `720h`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let milliseconds = self.0.as_millis();
        let (unit, length) = [("h", 3_600_000), ("m", 60_000), ("s", 1_000)]
            .into_iter()
            .find(|(_, length)| milliseconds >= *length && milliseconds.is_multiple_of(*length))
            .unwrap_or(("ms", 1));
        write!(f, "{}{unit}", milliseconds / length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_units_and_formats_for_go() {
        let cases = [
            ("30s", 30_000, "30s"),
            ("1h30m", 5_400_000, "5400s"),
            ("30d", 2_592_000_000, "2592000s"),
            ("1500ms", 1_500, "1500ms"),
        ];
        for (text, milliseconds, go) in cases {
            let duration: DurationArg = text.parse().unwrap();
            assert_eq!(duration.0, Duration::from_millis(milliseconds), "{text}");
            assert_eq!(duration.to_go(), go, "{text}");
        }
    }

    #[test]
    fn invalid_duration_error_has_example() {
        for text in ["", "30", "s", "5x", "-1s", "1h 2", "99999999999999999999s"] {
            let error = text.parse::<DurationArg>().unwrap_err().to_string();
            assert!(error.contains("e.g. 30s"), "{text}: {error}");
        }
    }

    #[test]
    fn duration_or_seconds_accepts_both_forms_as_flag_and_in_yaml() {
        for (text, milliseconds) in [("0", 0), ("30", 30_000), ("2m", 120_000), ("250ms", 250)] {
            let expected = DurationOrSeconds(Duration::from_millis(milliseconds));
            assert_eq!(text.parse::<DurationOrSeconds>(), Ok(expected), "{text}");
            for yaml in [text.to_owned(), format!("'{text}'")] {
                let parsed: DurationOrSeconds = serde_saphyr::from_str(&yaml).unwrap();
                assert_eq!(parsed, expected, "{yaml}");
            }
        }
    }

    #[test]
    fn duration_or_seconds_rejects_other_values() {
        for text in ["-1", "1.5", "5x", "true", "[1]"] {
            assert!(text.parse::<DurationOrSeconds>().is_err(), "{text}");
            let parsed = serde_saphyr::from_str::<DurationOrSeconds>(text);
            assert!(parsed.is_err(), "{text}");
        }
    }

    #[test]
    fn display_uses_largest_whole_unit() {
        for text in ["30s", "720h", "90m", "250ms"] {
            assert_eq!(text.parse::<DurationArg>().unwrap().to_string(), text);
        }
    }
}
