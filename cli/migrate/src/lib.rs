//! Decides what `torii migrate` imports from Kuma, and compares the answers of two gateways. No I/O.
//!
//! # Where decisions are made
//!
//! - Which differences from Kuma block a migration: `comparison/harmless.yaml` and `settings.yaml`.
//! - The next step of a migration: `progress.rs`.
//! - Whether a Kuma zone can be taken over: `takeover`.

#![expect(
    missing_debug_implementations,
    reason = "Kuma's resources and config dumps hold private keys"
)]

pub mod access_log;
pub mod compare;
pub mod comparison;
mod credentials;
mod differences;
pub mod findings;
mod imported;
pub mod installation;
pub mod losses;
mod missing;
pub mod options;
mod ownership;
pub mod plan;
pub mod progress;
pub mod report;
pub mod requests;
pub mod settings;
pub mod single_zone;
pub mod source;
pub mod takeover;

#[cfg(test)]
mod tests;

use serde_json::Value;

/// Fails with the reason unless Torii knows the resources and the Envoy configuration of this version.
pub fn check_version(kuma: &str) -> Result<(), String> {
    if kuma.starts_with("2.") {
        return Ok(());
    }
    Err(format!(
        "unsupported Kuma version {kuma:?}; Torii migrates Kuma 2.x"
    ))
}

/// Returns the items of a list, or none if the value is anything else.
fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Returns a string, or an empty one if the value is anything else.
fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
