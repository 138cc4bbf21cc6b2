//! Decides what `torii migrate` imports from Kuma, and compares the answers of two gateways. No I/O.

pub(crate) mod access_log;
pub(crate) mod compare;
mod credentials;
pub(crate) mod decisions;
mod differences;
pub(crate) mod findings;
mod imported;
pub(crate) mod installation;
pub(crate) mod losses;
mod missing;
pub(crate) mod options;
mod ownership;
pub(crate) mod plan;
pub(crate) mod progress;
pub(crate) mod report;
pub(crate) mod requests;
pub(crate) mod source;
pub(crate) mod takeover;

#[cfg(test)]
mod tests;

use serde_json::Value;

/// Fails with the reason unless Torii knows the resources and the Envoy configuration of this version.
pub(crate) fn check_version(kuma: &str) -> Result<(), String> {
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
