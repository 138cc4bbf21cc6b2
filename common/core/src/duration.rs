//! Parses Go duration strings such as `300ms`, `1h30m`, `-1.5s` and `0`.
//!
//! Resources and the REST API use Go's grammar, as in Kuma. Flags, environment variables and
//! configuration files use [`DurationArg`], which extends it.

mod arg;

pub use arg::{DurationArg, DurationArgError};

/// Go's units, with their length in nanoseconds.
const UNITS: [(&str, u64); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("\u{b5}s", 1_000),
    ("\u{3bc}s", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];
const TOO_LONG: &str = "it is too long";

/// Parses a duration into nanoseconds like Go's `time.ParseDuration`: an optional sign, then
/// decimal numbers that each have a unit.
///
/// # Errors
/// Returns the reason if the string is malformed or out of range.
pub fn parse_nanos(text: &str) -> Result<i64, &'static str> {
    let nanos = parse_with_units(text, &[])?;
    i64::try_from(nanos).map_err(|_| "it is longer than 292 years")
}

/// Like [`parse_nanos`], but with additional units and without Go's limit of 292 years.
fn parse_with_units(text: &str, extra_units: &[(&str, u64)]) -> Result<i128, &'static str> {
    let (negative, mut rest) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    if rest == "0" {
        return Ok(0);
    }
    if rest.is_empty() {
        return Err("it is empty");
    }
    let mut total: i128 = 0;
    while !rest.is_empty() {
        let is_number = |c: char| c.is_ascii_digit() || c == '.';
        let end = rest.find(|c| !is_number(c)).ok_or("a unit is missing")?;
        let (number, tail) = rest.split_at(end);
        let end = tail.find(is_number).unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(end);
        let found = UNITS
            .iter()
            .chain(extra_units)
            .find(|(name, _)| *name == unit);
        let (_, scale) = found.ok_or("a unit is unknown")?;
        let added = total.checked_add(scale_to_nanos(number, *scale)?);
        total = added.ok_or(TOO_LONG)?;
        rest = tail;
    }
    Ok(if negative { -total } else { total })
}

/// Converts a decimal number of units to nanoseconds. Like Go, truncates fractions of a nanosecond.
fn scale_to_nanos(number: &str, unit_nanos: u64) -> Result<i128, &'static str> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() && fraction.is_empty() || fraction.contains('.') {
        return Err("a number is malformed");
    }
    let parse_digits = |digits: &str| match digits {
        "" => Ok(0),
        digits => digits.parse::<u64>().map_err(|_| TOO_LONG),
    };
    // A unit has at most 14 digits, so further fractional digits are below one nanosecond.
    let fraction = &fraction[..fraction.len().min(18)];
    let divisor = (0..fraction.len()).fold(1, |divisor, _| divisor * 10);
    let total = u128::from(parse_digits(whole)?) * u128::from(unit_nanos)
        + u128::from(parse_digits(fraction)?) * u128::from(unit_nanos) / divisor;
    i128::try_from(total).map_err(|_| TOO_LONG)
}
