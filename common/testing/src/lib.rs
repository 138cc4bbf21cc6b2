//! Locates test dependencies that are not in the repository: an Envoy binary and recordings of real
//! Kuma binaries.
//!
//! If one is missing, the test prints a skip notice to standard error, bypassing output capture,
//! and passes. It fails instead if `TORII_REQUIRE` lists the dependency (`envoy,shared`).

#![allow(clippy::unwrap_used, reason = "test helpers")]

pub mod cli_reference;
pub mod proc_stats;
pub mod reference_page;
pub mod static_envoy;
pub mod stub_server;

use std::env;
use std::fmt::Display;
use std::io::{Write as _, stderr};
use std::path::{Path, PathBuf};

/// Returns the directory with Kuma recordings, golden cases and schemas: `TORII_SHARED`, or else a
/// `shared` directory next to the repository. Skips the test and returns `None` if there is none.
pub fn shared() -> Option<PathBuf> {
    let next_to_repository = || {
        let ancestors = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
        ancestors
            .map(|dir| dir.join("shared"))
            .find(|dir| dir.join("recordings").is_dir())
    };
    let found = env::var_os("TORII_SHARED")
        .map(PathBuf::from)
        .or_else(next_to_repository);
    if found.is_none() {
        skip(
            "shared",
            "no Kuma recordings found next to the repository; set TORII_SHARED to their directory",
        );
    }
    found
}

/// Returns the Envoy binary from `TORII_ENVOY`, `PATH` or `make envoy`, in that order. Skips the
/// test and returns `None` if there is none.
pub fn envoy() -> Option<PathBuf> {
    let on_path = || {
        let path = env::var_os("PATH")?;
        env::split_paths(&path)
            .map(|dir| dir.join("envoy"))
            .find(|file| file.is_file())
    };
    let installed = || {
        let local = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.envoy/bin/envoy");
        local.is_file().then_some(local)
    };
    let found = env::var_os("TORII_ENVOY")
        .map(PathBuf::from)
        .or_else(on_path)
        .or_else(installed);
    if found.is_none() {
        skip(
            "envoy",
            "Envoy not found; install it with `make envoy` or set TORII_ENVOY",
        );
    }
    found
}

/// Reports that the current test is skipped because `dependency` is missing.
///
/// # Panics
/// Panics if `TORII_REQUIRE` lists the dependency.
#[expect(clippy::panic, reason = "fails the calling test")]
pub fn skip(dependency: &str, reason: impl Display) {
    let required = env::var("TORII_REQUIRE").unwrap_or_default();
    if required.split(',').any(|name| name.trim() == dependency) {
        panic!("{dependency} is required by TORII_REQUIRE: {reason}");
    }
    // Write directly, because the test harness captures `eprintln!`.
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    let _ = writeln!(stderr(), "skipped {test}: {reason}");
}

/// Returns the path of the `torii` binary that was built with the same profile as the running test
/// or benchmark. Cargo rebuilds it only when `torii-cli` is selected too, as the make targets do.
///
/// # Panics
/// Panics if the binary has not been built.
pub fn torii_binary() -> PathBuf {
    // Test executables are in `target/PROFILE/deps`.
    let executable = env::current_exe().unwrap();
    let binary = executable.ancestors().nth(2).unwrap().join("torii");
    assert!(
        binary.is_file(),
        "{} not found. Run `make build`",
        binary.display()
    );
    binary
}
