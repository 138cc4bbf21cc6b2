//! Things that a test needs and a host may lack, such as Envoy or root.
//!
//! A test declares them with `#[ignore = "needs Envoy, root"]`, so that `cargo test` reports it as
//! ignored. `make test` runs it if the host has all of them; `.ci/lib/host.py` has the names. The
//! functions here panic if something is missing, so that a test cannot pass without running.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Returns the directory with Kuma recordings, golden cases and schemas: `TORII_SHARED`, or else a
/// `shared` directory next to the repository. The test must declare `needs Kuma recordings`.
///
/// # Panics
/// Panics if there is no such directory.
pub fn shared() -> PathBuf {
    assert_declared("Kuma recordings");
    let dir = env::var_os("TORII_SHARED")
        .map_or_else(|| Path::new(REPOSITORY).join("../shared"), PathBuf::from);
    assert!(
        dir.join("recordings").is_dir(),
        "Kuma recordings not found in {}. Set TORII_SHARED to the directory that contains `recordings`",
        dir.display()
    );
    dir
}

/// Returns the Envoy binary from `TORII_ENVOY`, `PATH` or `make envoy`, in that order. The test
/// must declare `needs Envoy`.
///
/// # Panics
/// Panics if there is none.
pub fn envoy() -> PathBuf {
    assert_declared("Envoy");
    let search = || {
        env::split_paths(&env::var_os("PATH").unwrap_or_default())
            .chain([Path::new(REPOSITORY).join(".envoy/bin")])
            .map(|dir| dir.join("envoy"))
            .find(|file| file.is_file())
    };
    env::var_os("TORII_ENVOY")
        .map(PathBuf::from)
        .or_else(search)
        .expect("Envoy not found. Install it with `make envoy` or set TORII_ENVOY")
}

/// Returns the directory with `etcd`, `kube-apiserver`, `kube-controller-manager` and `kubectl`,
/// from `TORII_CLUSTER_PROGRAMS`. The test must declare `needs Kubernetes`.
///
/// # Panics
/// Panics if the variable is not set.
pub fn kubernetes() -> PathBuf {
    assert_declared("Kubernetes");
    env::var_os("TORII_CLUSTER_PROGRAMS")
        .map(PathBuf::from)
        .expect("TORII_CLUSTER_PROGRAMS is not set. Run the test with `make test-kubernetes-api`")
}

/// Returns the directory with `kuma-cp`, `kuma-dp` and `kumactl`, from `TORII_KUMA_BIN`. A relative
/// path starts at the repository. The test must declare `needs Kuma`.
///
/// # Panics
/// Panics if the variable is not set.
pub fn kuma_programs() -> PathBuf {
    assert_declared("Kuma");
    let dir = env::var_os("TORII_KUMA_BIN")
        .expect("TORII_KUMA_BIN is not set. Set it to the directory with Kuma 2.14.3's programs");
    Path::new(REPOSITORY).join(dir)
}

/// Checks that the current test declares `prerequisite`. Call it from every helper that depends on
/// one, so that a missing declaration also fails on hosts that have the prerequisite.
///
/// Only checks under nextest, which runs each test in its own process.
///
/// # Panics
/// Panics if the test's `#[ignore]` attribute does not list `prerequisite`.
pub fn assert_declared(prerequisite: &str) {
    static REASON: LazyLock<Option<String>> = LazyLock::new(ignore_reason);
    let Some(reason) = REASON.as_deref() else {
        return;
    };
    let needs = reason.strip_prefix("needs ").unwrap_or_default();
    assert!(
        reason.starts_with("run by ") || needs.split(", ").any(|name| name == prerequisite),
        "this test needs {prerequisite}. Declare all its prerequisites with #[ignore = \"needs {prerequisite}, ...\"]"
    );
}

/// Returns the reason in the current test's `#[ignore]` attribute, or an empty string if it has
/// none. Returns `None` outside nextest.
fn ignore_reason() -> Option<String> {
    let test = env::var("NEXTEST_TEST_NAME").ok()?;
    if !env::args().any(|argument| argument == "--ignored") {
        return Some(String::new());
    }
    // Without `--ignored`, the test harness prints the reason instead of running the test.
    let mut harness = Command::new(env::current_exe().unwrap());
    let output = harness.args(["--exact", &test]).output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let reason = stdout
        .lines()
        .find_map(|line| line.split_once(" ... ignored, "));
    Some(reason.unwrap_or_default().1.to_owned())
}
