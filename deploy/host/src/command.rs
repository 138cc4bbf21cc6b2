//! Runs `torii` again: its path, its environment, and how it says why it has failed.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::Stdio;

use torii_telemetry::log::{FILTER_ENV_VAR, FORMAT_ENV_VAR};

use crate::parts::Arguments;
use crate::{HostError, Settings};

/// The variable in which a supervisor gives its successor the running parts.
pub(crate) const HANDOVER_VARIABLE: &str = "TORII_RUN_HANDOVER";
pub(crate) const NOTIFY_VARIABLE: &str = "NOTIFY_SOCKET";
/// What the status line of a command that has failed starts with.
pub(crate) const ERROR_PREFIX: &str = "error: ";

/// Tells systemd or `torii run` why this command fails, if one of them has started it.
pub fn notify_failure(error: &dyn std::fmt::Display) {
    let text = format!("{ERROR_PREFIX}{error}").replace('\n', " ");
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Status(&text)]);
}

/// Returns the name by which this program was started. After an upgrade, it leads to the new binary.
pub(crate) fn program() -> OsString {
    std::env::args_os().next().unwrap_or_default()
}

/// Returns the whole environment of a part.
pub(crate) fn variables(settings: &Settings, is_zone: bool) -> BTreeMap<OsString, OsString> {
    // All parts have the same limit of open files, so one warning is enough.
    let filter = if is_zone {
        "warn"
    } else {
        "warn,torii_runtime::fd_limit=off"
    };
    let defaults = [(FILTER_ENV_VAR, filter), (FORMAT_ENV_VAR, "text")];
    let mut all = BTreeMap::from(defaults.map(|(name, value)| (name.into(), value.into())));
    all.extend(std::env::vars_os());
    all.extend(
        settings
            .file
            .variables
            .iter()
            .map(|(name, value)| (name.into(), value.into())),
    );
    for name in [HANDOVER_VARIABLE, NOTIFY_VARIABLE, "TORII_INVITATION"] {
        all.remove(&OsString::from(name));
    }
    all
}

/// Runs `torii` to its end, and returns what it has printed if it fails.
pub(crate) async fn run_once(settings: &Settings, arguments: &Arguments) -> Result<(), HostError> {
    let mut command = std::process::Command::new(program());
    command
        .args(arguments)
        .env_clear()
        .envs(variables(settings, false));
    run_to_end(command).await
}

pub(crate) async fn run_to_end(command: std::process::Command) -> Result<(), HostError> {
    let mut command = tokio::process::Command::from(command);
    let output = command
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output()
        .await;
    let program = program();
    let output = output.map_err(|error| {
        HostError::Other(format!("failed to run {}: {error}", program.display()))
    })?;
    if output.status.success() {
        return Ok(());
    }
    let text = String::from_utf8_lossy(&output.stderr);
    Err(HostError::Other(match text.trim() {
        "" => format!("{} has failed ({})", program.display(), output.status),
        text => text.trim_start_matches(ERROR_PREFIX).to_owned(),
    }))
}
