//! A switch for tests, which turns off the checks that only predict what Envoy rejects. No such check is
//! complete, so a gateway must also survive without them (decision 051).

use std::sync::atomic::{AtomicBool, Ordering};

/// The environment variable with which `torii` calls [`turn_off`] at its start.
pub const VARIABLE: &str = "TORII_TEST_WITHOUT_ENVOY_CHECKS";

static ARE_OFF: AtomicBool = AtomicBool::new(false);

/// Lets invalid regular expressions, header edits, API keys and certificates pass in this process.
pub fn turn_off() {
    ARE_OFF.store(true, Ordering::Relaxed);
}

/// Returns whether [`turn_off`] was called.
pub fn are_off() -> bool {
    ARE_OFF.load(Ordering::Relaxed)
}
