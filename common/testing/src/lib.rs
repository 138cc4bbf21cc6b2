//! Things that some tests need and the repository has not: an Envoy, and recordings of real Kuma programs. For tests only.
//!
//! Without it such a test says on standard error that it is skipped, also when its output is captured, and passes. Where
//! `TORII_REQUIRE` names what is missing (`envoy,shared`), it fails.

#![allow(missing_docs, clippy::unwrap_used, reason = "test helpers")]

pub mod proc_stats;
pub mod static_envoy;
pub mod stub_server;

use std::env;
use std::fmt::Display;
use std::io::{Write as _, stderr};
use std::path::{Path, PathBuf};

/// The folder with recordings of real Kuma programs, golden cases and schemas: the one that `TORII_SHARED` names, else
/// `shared` beside the repository. Without it the test is skipped.
pub fn shared() -> Option<PathBuf> {
    let beside = || {
        let above = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
        above
            .map(|folder| folder.join("shared"))
            .find(|folder| folder.join("recordings").is_dir())
    };
    let found = env::var_os("TORII_SHARED")
        .map(PathBuf::from)
        .or_else(beside);
    if found.is_none() {
        skip(
            "shared",
            "there are no recordings of Kuma beside the repository; TORII_SHARED can name their folder",
        );
    }
    found
}

/// The Envoy that `TORII_ENVOY` names, else the one on `PATH`, else the one that `make envoy` has installed. Without one
/// the test is skipped.
pub fn envoy() -> Option<PathBuf> {
    let on_path = || {
        let path = env::var_os("PATH")?;
        env::split_paths(&path)
            .map(|folder| folder.join("envoy"))
            .find(|file| file.is_file())
    };
    let installed = || {
        let own = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.envoy/bin/envoy");
        own.is_file().then_some(own)
    };
    let found = env::var_os("TORII_ENVOY")
        .map(PathBuf::from)
        .or_else(on_path)
        .or_else(installed);
    if found.is_none() {
        skip(
            "envoy",
            "there is no Envoy; `make envoy` installs one, TORII_ENVOY can name another",
        );
    }
    found
}

/// Says that the running test is skipped for want of `need`.
///
/// # Panics
/// When `TORII_REQUIRE` names it.
#[expect(clippy::panic, reason = "it ends a test")]
pub fn skip(need: &str, why: impl Display) {
    let required = env::var("TORII_REQUIRE").unwrap_or_default();
    if required.split(',').any(|one| one.trim() == need) {
        panic!("TORII_REQUIRE wants {need}, but {why}");
    }
    // Not by a macro: those are captured, and nobody would see it.
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    let _ = writeln!(stderr(), "skipped {test}: {why}");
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
