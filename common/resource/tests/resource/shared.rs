//! Test helpers for the shared data directory outside the repository.

#![allow(
    clippy::panic,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    dead_code,
    reason = "test support, shared by several tests"
)]

pub(crate) mod policies;

use std::path::Path;

/// Reads the JSON lines of a recording.
pub(crate) fn read_recording(dir: &Path, name: &str) -> Vec<serde_json::Value> {
    let path = dir.join("recordings").join(name);
    let text = std::fs::read_to_string(&path)
        .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    text.lines()
        .map(|line| {
            serde_json::from_str(line).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
        })
        .collect()
}
