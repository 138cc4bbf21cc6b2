//! Checks of ports, durations, percentages, patterns and headers (resources §3.2).

use std::time;

use prost_types::Duration;

use super::limits::{is_header_name, port_in_range};
use super::{CANNOT_BE_EMPTY, FieldChecker, MUST_BE_A_HEADER_NAME};
use crate::re2;

const PORT_RANGE: &str = "port must be in the range [1, 65535]";

/// Parses `0`, or a number with one of the units y, w, d, h, m, s, ms. A year has 365 days. Returns
/// `None` if the text is malformed or overflows.
pub(crate) fn parse_simple_duration(text: &str) -> Option<time::Duration> {
    const DAY: u64 = 24 * 3600;
    if text == "0" {
        return Some(time::Duration::ZERO);
    }
    let (number, unit) = split_simple(text)?;
    let number: u64 = number.parse().ok()?;
    let seconds = match unit {
        "y" => 365 * DAY,
        "w" => 7 * DAY,
        "d" => DAY,
        "h" => 3600,
        "m" => 60,
        "s" => 1,
        _ => return Some(time::Duration::from_millis(number)),
    };
    number.checked_mul(seconds).map(time::Duration::from_secs)
}

/// Returns whether `text` has the syntax that [`parse_simple_duration`] accepts, even if it
/// overflows.
pub(crate) fn is_simple_duration(text: &str) -> bool {
    text == "0" || split_simple(text).is_some()
}

fn split_simple(text: &str) -> Option<(&str, &str)> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at_checked(digits)?;
    let is_unit = ["y", "w", "d", "h", "m", "s", "ms"].contains(&unit);
    (digits > 0 && is_unit).then_some((number, unit))
}

/// Returns whether the duration is zero, or outside the range of `google.protobuf.Duration`.
pub(crate) fn is_zero_or_out_of_range(duration: Duration) -> bool {
    const MAX_SECONDS: u64 = 315_576_000_000;
    is_zero(&duration) || duration.seconds.unsigned_abs() > MAX_SECONDS
}

/// Returns whether the duration is zero.
pub(crate) fn is_zero(duration: &Duration) -> bool {
    duration.seconds == 0 && duration.nanos == 0
}

/// Returns whether Go has a reason phrase for the HTTP status.
pub(crate) fn is_registered_status(status: u32) -> bool {
    matches!(
        status,
        100..=103 | 200..=208 | 226 | 300..=305 | 307 | 308 | 400..=418 | 421..=426 | 428 | 429
            | 431 | 451 | 500..=508 | 510 | 511
    )
}

impl FieldChecker<'_> {
    /// Checks a port with the message of Kuma's protobuf kinds.
    pub(crate) fn port(&mut self, field: &str, port: u32) {
        self.reject_if(!port_in_range(port), field, PORT_RANGE);
    }

    /// Rejects an empty string.
    pub(crate) fn non_empty(&mut self, field: &str, text: &str) {
        self.reject_if(text.is_empty(), field, CANNOT_BE_EMPTY);
    }

    /// Rejects a duration that is zero or out of range. As in Kuma, a negative one is accepted.
    pub(crate) fn nonzero_duration(&mut self, field: &str, duration: Option<Duration>) {
        let is_invalid = duration.is_some_and(is_zero_or_out_of_range);
        self.reject_if(is_invalid, field, "must have a positive value");
    }

    /// Rejects a duration that is missing, zero or out of range.
    pub(crate) fn required_duration(&mut self, field: &str, duration: Option<Duration>) {
        self.reject_if(duration.is_none(), field, CANNOT_BE_EMPTY);
        self.nonzero_duration(field, duration);
    }

    /// Rejects a duration that is negative, longer than Envoy's maximum of 292 years, or shorter
    /// than `min_ms` milliseconds. Envoy truncates to milliseconds, so anything below 1 ms becomes
    /// zero.
    pub(crate) fn envoy_duration(&mut self, field: &str, duration: Option<Duration>, min_ms: u32) {
        /// Range of a signed 64-bit count of nanoseconds.
        const MAX_SECONDS: i64 = i64::MAX / 1_000_000_000;
        let Some(duration) = duration else {
            return;
        };
        let nanos = i128::from(duration.seconds) * 1_000_000_000 + i128::from(duration.nanos);
        if duration.seconds < 0 || duration.nanos < 0 {
            self.reject(field, "must not be negative");
        } else if duration.seconds >= MAX_SECONDS {
            self.reject(field, "is too long for Envoy: use at most 290 years");
        } else if nanos < i128::from(min_ms) * 1_000_000 {
            self.reject(field, format_args!("must be at least {min_ms}ms"));
        }
    }

    /// Accepts zero, and any other duration of at least 1 ms that Envoy accepts.
    pub(crate) fn envoy_duration_or_zero(&mut self, field: &str, duration: Option<Duration>) {
        self.envoy_duration(field, duration.filter(|duration| !is_zero(duration)), 1);
    }

    /// Rejects a percentage that is missing or out of range.
    pub(crate) fn required_percentage(&mut self, field: &str, value: Option<f64>) {
        self.reject_if(value.is_none(), field, CANNOT_BE_EMPTY);
        let is_invalid = value.is_some_and(|value| !(0.0..=100.0).contains(&value));
        self.reject_if(is_invalid, field, "has to be in [0.0 - 100.0] range");
    }

    /// Rejects weights whose sum does not fit in Envoy's 32 bits.
    pub(crate) fn weight_sum(&mut self, field: &str, mut weights: impl Iterator<Item = u32>) {
        if weights.try_fold(0, u32::checked_add).is_none() {
            let reason = format!("the sum of the weights must be at most {}", u32::MAX);
            self.reject(field, reason);
        }
    }

    /// Rejects a pattern that Envoy cannot compile.
    pub(crate) fn regex(&mut self, field: &str, pattern: &str) {
        if let Err(cause) = re2::check(pattern) {
            self.reject(
                field,
                format_args!("must be a valid RE2 regular expression: {cause}"),
            );
        }
    }

    /// Rejects the name of a header that Envoy cannot add (gateway-xds §11.2). Another rule reports
    /// empty names.
    pub(crate) fn envoy_header_name(&mut self, field: &str, name: &str) {
        if name.starts_with(':') || name.eq_ignore_ascii_case("host") {
            self.reject(field, format_args!("{name:?} cannot be added"));
        } else if !name.is_empty() && !is_header_name(name) {
            self.reject(field, MUST_BE_A_HEADER_NAME);
        }
    }

    /// Rejects the value of a header that Envoy cannot add.
    pub(crate) fn envoy_header_value(&mut self, field: &str, value: &str) {
        let reason = "must not contain line breaks or NUL bytes";
        self.reject_if(value.contains(['\r', '\n', '\0']), field, reason);
    }
}
