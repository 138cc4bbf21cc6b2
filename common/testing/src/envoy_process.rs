//! Runs a real Envoy, as a server or to validate a bootstrap.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use crate::eventually::BLOCKING_POLL_INTERVAL;

/// Time limit for Envoy to become ready. It allows for hundreds of listeners on a saturated host,
/// and expires before nextest kills the test.
const START_TIMEOUT: Duration = Duration::from_secs(300);
const LOG_FILE: &str = "envoy.log";

/// A bootstrap configuration. The variant selects Envoy's parser.
#[derive(Clone, Copy, Debug)]
pub enum Bootstrap<'a> {
    /// Protobuf JSON.
    Json(&'a Value),
    /// YAML text.
    Yaml(&'a str),
}

impl Bootstrap<'_> {
    /// Writes the bootstrap into `dir`, and returns a command that runs Envoy with it.
    fn command(self, binary: &Path, dir: &Path) -> Command {
        let (name, text) = match self {
            Self::Json(json) => ("bootstrap.json", json.to_string()),
            Self::Yaml(yaml) => ("bootstrap.yaml", yaml.to_owned()),
        };
        let file = dir.join(name);
        fs::write(&file, text).unwrap();
        let mut command = Command::new(binary);
        command.arg("--config-path").arg(file).stdin(Stdio::null());
        command
    }
}

/// A running Envoy. Dropping it kills the process, and prints its log if the test is failing.
#[derive(Debug)]
pub struct Envoy {
    child: Child,
    dir: TempDir,
}

impl Envoy {
    /// Runs `envoy --mode validate`. Returns the warnings that Envoy logs.
    ///
    /// # Errors
    /// Returns Envoy's log if it rejects the bootstrap.
    ///
    /// # Panics
    /// Panics if `binary` cannot be run.
    pub fn validate(binary: &Path, bootstrap: Bootstrap<'_>) -> Result<String, String> {
        let dir = tempfile::tempdir().unwrap();
        let output = bootstrap
            .command(binary, dir.path())
            .args(["--mode", "validate", "--log-level", "warning"])
            .output()
            .expect("failed to run Envoy");
        let log = String::from_utf8_lossy(&output.stderr).into_owned();
        if output.status.success() {
            Ok(log)
        } else {
            Err(log)
        }
    }

    /// Starts Envoy like [`Self::spawn`], and blocks until `is_ready` returns true.
    ///
    /// # Panics
    /// Panics with Envoy's log if it exits, or if it is not ready within five minutes.
    #[track_caller]
    pub fn start(
        binary: &Path,
        arguments: &[&str],
        bootstrap: Bootstrap<'_>,
        is_ready: impl FnMut() -> bool,
    ) -> Self {
        Self::spawn(binary, arguments, bootstrap).wait_until_ready(START_TIMEOUT, is_ready)
    }

    /// Starts Envoy without waiting for it. `arguments` must include `--disable-hot-restart` or
    /// `--use-dynamic-base-id`, because tests run several Envoys at once.
    ///
    /// # Panics
    /// Panics if `binary` cannot be run.
    pub fn spawn(binary: &Path, arguments: &[&str], bootstrap: Bootstrap<'_>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let child = bootstrap
            .command(binary, dir.path())
            .args(arguments)
            .stdout(Stdio::null())
            .stderr(File::create(dir.path().join(LOG_FILE)).unwrap())
            .spawn()
            .expect("failed to run Envoy");
        Self { child, dir }
    }

    /// Blocks until `is_ready` returns true.
    ///
    /// # Panics
    /// Panics with Envoy's log if it exits, or if `timeout` elapses.
    #[track_caller]
    #[expect(clippy::panic, reason = "tests fail by panicking")]
    pub fn wait_until_ready(
        mut self,
        timeout: Duration,
        mut is_ready: impl FnMut() -> bool,
    ) -> Self {
        let deadline = Instant::now() + timeout;
        let failure = loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                break format!("Envoy exited ({status})");
            }
            if is_ready() {
                return self;
            }
            if Instant::now() >= deadline {
                break format!("Envoy is not ready after {timeout:?}");
            }
            thread::sleep(BLOCKING_POLL_INTERVAL);
        };
        let log = self.log();
        // Dropping it during the panic would print the log a second time.
        drop(self);
        panic!("{failure}. Its log:\n{log}");
    }

    /// Returns whether the process has not exited.
    pub fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Returns what Envoy has logged so far.
    pub fn log(&self) -> String {
        let log = fs::read(self.dir.path().join(LOG_FILE)).unwrap_or_default();
        String::from_utf8_lossy(&log).into_owned()
    }
}

impl Drop for Envoy {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if thread::panicking() {
            eprintln!("Envoy's log:\n{}", self.log());
        }
    }
}
