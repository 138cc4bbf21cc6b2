//! Durations are parsed from Go duration strings and printed in seconds (resources §1.3, D5 and
//! E4).

use prost_types::Duration;

use crate::duration::parse_nanos;

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// Parses a Go duration string.
pub(crate) fn parse(text: &str) -> Option<Duration> {
    let total = parse_nanos(text).ok()?;
    Some(Duration {
        seconds: total / NANOS_PER_SECOND,
        nanos: i32::try_from(total % NANOS_PER_SECOND).ok()?,
    })
}

/// Formats seconds with 0, 3, 6 or 9 fractional digits: `90s`, `0.500s`, `-1.000000001s`.
pub(crate) fn print(seconds: i64, nanos: i32) -> String {
    let sign = if seconds < 0 || nanos < 0 { "-" } else { "" };
    let seconds = seconds.unsigned_abs();
    let nanos = nanos.unsigned_abs();
    if nanos == 0 {
        format!("{sign}{seconds}s")
    } else if nanos.is_multiple_of(1_000_000) {
        format!("{sign}{seconds}.{:03}s", nanos / 1_000_000)
    } else if nanos.is_multiple_of(1_000) {
        format!("{sign}{seconds}.{:06}s", nanos / 1_000)
    } else {
        format!("{sign}{seconds}.{nanos:09}s")
    }
}
