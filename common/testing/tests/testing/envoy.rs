//! Tests validation, startup and failure reports with a real Envoy.

use std::os::unix::net::UnixStream;
use std::panic::{UnwindSafe, catch_unwind};
use std::time::Duration;

use serde_json::json;
use torii_testing::static_envoy::validation_error;
use torii_testing::{Bootstrap, Envoy, envoy, eventually_blocking};

const ARGUMENTS: &[&str] = &["--disable-hot-restart", "--concurrency", "1"];
/// A bootstrap that Envoy rejects.
const INVALID: Bootstrap<'_> = Bootstrap::Yaml("no_such_field: 1");

#[test]
#[ignore = "needs Envoy"]
fn validate_returns_log_of_rejected_bootstrap() {
    let log = Envoy::validate(&envoy(), INVALID).unwrap_err();
    assert!(log.contains("no_such_field"), "{log}");
}

#[test]
#[ignore = "needs Envoy"]
fn deprecated_field_is_warning_and_validation_error() {
    let envoy = envoy();
    assert_eq!(validation_error(&envoy, json!({})), None);
    let deprecated = json!({"admin": {"accessLogPath": "/dev/null"}});
    let warnings = Envoy::validate(&envoy, Bootstrap::Json(&deprecated)).unwrap();
    assert!(warnings.contains("deprecated"), "{warnings}");
    assert!(validation_error(&envoy, deprecated).is_some());
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_runs_from_start_until_drop() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("admin.sock");
    let bootstrap = json!({"admin": {"address": {"pipe": {"path": socket}}}});
    let is_listening = || UnixStream::connect(&socket).is_ok();
    let mut running = Envoy::start(
        &envoy(),
        ARGUMENTS,
        Bootstrap::Json(&bootstrap),
        is_listening,
    );
    assert!(is_listening() && running.is_running());
    drop(running);
    assert!(!is_listening());
}

#[test]
#[ignore = "needs Envoy"]
fn start_reports_log_when_envoy_exits() {
    let envoy = envoy();
    let message = panic_message(|| Envoy::start(&envoy, ARGUMENTS, INVALID, || false));
    assert!(message.starts_with("Envoy exited"), "{message}");
    assert!(message.contains("no_such_field"), "{message}");
}

#[test]
#[ignore = "needs Envoy"]
fn wait_reports_log_when_deadline_passes() {
    const STARTED: &str = "starting main dispatch loop";
    let running = Envoy::spawn(&envoy(), ARGUMENTS, Bootstrap::Json(&json!({})));
    eventually_blocking("Envoy starts", || running.log().contains(STARTED));
    let message = panic_message(|| running.wait_until_ready(Duration::from_millis(50), || false));
    assert!(message.starts_with("Envoy is not ready"), "{message}");
    assert!(message.contains(STARTED), "{message}");
}

fn panic_message(start: impl FnOnce() -> Envoy + UnwindSafe) -> String {
    *catch_unwind(start).unwrap_err().downcast().unwrap()
}
