//! Tests with tables of patterns that RE2 accepts and rejects. `tests/resource/re2_envoy.rs` checks
//! the same tables against a real Envoy.

use super::check;

#[test]
fn valid_re2_patterns_are_accepted() {
    for pattern in include_str!("accepted.txt").lines() {
        assert_eq!(check(pattern), Ok(()), "{pattern}");
    }
    assert_eq!(check(""), Ok(()));
}

#[test]
fn invalid_re2_patterns_are_rejected_with_reason() {
    for pattern in include_str!("rejected.txt").lines() {
        assert!(
            check(pattern).is_err_and(|reason| !reason.is_empty()),
            "{pattern}"
        );
    }
}

#[test]
fn oversized_program_is_rejected() {
    assert_eq!(check(&".{1000}".repeat(20)), Ok(()));
    // A real Envoy accepts 232 repeats of `.{1000}` and 53 of `\pL{1000}`.
    assert!(check(&".{1000}".repeat(233)).is_err());
    assert!(check(&"\\pL{1000}".repeat(54)).is_err());
}
