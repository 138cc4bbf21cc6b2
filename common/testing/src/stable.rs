//! Fixtures of the formats and APIs that `CHANGELOG.md` declares stable.
//!
//! `stable/FORMAT/` in this crate has one file for each minor version. `make record-stable` adds the
//! missing files of the current version. Nothing overwrites one.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fs};

const MINOR_VERSION: &str = concat!(
    env!("CARGO_PKG_VERSION_MAJOR"),
    ".",
    env!("CARGO_PKG_VERSION_MINOR")
);

/// Returns the files of all versions of a format. `record` returns the content for the current version,
/// and is called only if that file is missing and `TORII_RECORD_STABLE` is set.
///
/// # Panics
/// Panics if the current version has no file.
pub fn fixtures(format: &str, extension: &str, record: impl FnOnce() -> Vec<u8>) -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("stable")
        .join(format);
    let current = dir.join(format!("{MINOR_VERSION}.{extension}"));
    if !current.exists() {
        assert!(
            env::var_os("TORII_RECORD_STABLE").is_some(),
            "{} not found. Restore it, or run `make record-stable` for a new version",
            current.display()
        );
        fs::create_dir_all(&dir).unwrap();
        fs::write(&current, record()).unwrap();
    }
    let entries = fs::read_dir(dir).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

/// Asserts that `current` has every line that any version recorded. It may have more.
///
/// # Panics
/// Panics if a line is gone, or a fixture is missing or empty.
pub fn assert_kept(format: &str, current: &BTreeSet<String>) {
    let record = || {
        let lines: Vec<_> = current.iter().map(String::as_str).collect();
        (lines.join("\n") + "\n").into_bytes()
    };
    for path in fixtures(format, "txt", record) {
        let recorded = fs::read_to_string(&path).unwrap();
        assert!(!recorded.trim().is_empty(), "{} is empty", path.display());
        let lost: Vec<_> = recorded
            .lines()
            .filter(|line| !current.contains(*line))
            .collect();
        assert!(
            lost.is_empty(),
            "these parts of {} are stable, but were removed or changed:\n{}",
            path.display(),
            lost.join("\n")
        );
    }
}
