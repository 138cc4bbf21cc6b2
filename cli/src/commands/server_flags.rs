//! Flags, logging, signal handling and exit codes shared by `torii global run` and
//! `torii zone run`.

use std::path::{Path, PathBuf};

use clap::Args;
use torii_api::{OidcProviders, rest_certificate};
use torii_runtime::Shutdown;

use crate::error::{Exit, Failure};

/// Process-level flags of `torii global run` and `torii zone run`.
#[derive(Args, Debug)]
pub(super) struct ServerFlags {
    /// Context file to add the admin context to [default: the file that other commands read]
    #[arg(long, value_name = "FILE", env = "TORII_CONFIG")]
    pub(super) context_file: Option<PathBuf>,

    /// Log filter, e.g. debug or info,torii_kds=debug
    #[arg(long, value_name = "FILTER", env = "TORII_LOG")]
    log: Option<String>,

    /// Check the settings, the providers of single sign-on and the API's certificate, and exit without starting
    #[arg(long)]
    pub(super) validate: bool,
}

impl ServerFlags {
    /// Initializes logging and signal handling.
    pub(super) fn init(&self) -> Result<Shutdown, Failure> {
        torii_telemetry::log::init(self.log.as_deref(), None)
            .map_err(|error| Failure::Usage(error.to_string()))?;
        let shutdown = Shutdown::new();
        shutdown.listen_for_signals().map_err(|error| {
            Failure::Other(format!("failed to install signal handlers: {error}"))
        })?;
        Ok(shutdown)
    }
}

/// Reads the files of the REST API as a start does, for `--validate`.
pub(super) fn validate_api_files(
    oidc_config: Option<&Path>,
    cert_file: Option<&Path>,
    key_file: Option<&Path>,
    own_names: &[String],
) -> Result<Exit, Failure> {
    OidcProviders::load(oidc_config).map_err(|error| Failure::Usage(error.to_string()))?;
    rest_certificate::load(cert_file, key_file, own_names)
        .map_err(|error| Failure::Usage(error.to_string()))?;
    Ok(Exit::Success)
}

/// Returns a failure if a failed task caused the shutdown.
pub(super) fn exit_status(shutdown: &Shutdown) -> Result<Exit, Failure> {
    match shutdown.reason() {
        Some(reason) if reason.is_failure() => Err(Failure::Other(reason.to_string())),
        _ => Ok(Exit::Success),
    }
}
