//! Errors of a local deployment.

use std::path::PathBuf;
use std::time::Duration;

use torii_agent::DataplaneError;
use torii_client::ClientError;
use torii_client::context::ContextError;

/// Why a local deployment failed to start or misbehaved.
#[derive(Debug, thiserror::Error)]
pub enum LocalError {
    /// A file or directory could not be written.
    #[error("failed to write {}: {reason}", .path.display())]
    File {
        /// Path of the file or directory.
        path: PathBuf,
        /// The underlying error.
        reason: String,
    },
    /// Another deployment uses the requested addresses.
    #[error(
        "the addresses 127.0.{net}.x are in use by another deployment (a second `torii demo`?); stop it first"
    )]
    AddressesInUse {
        /// Third octet of the addresses.
        net: u8,
    },
    /// All address ranges are in use.
    #[error("no free addresses for a deployment: 127.0.{first}.x to 127.0.255.x are all in use")]
    NoFreeAddresses {
        /// First third octet that was tried.
        first: u8,
    },
    /// A process could not be started.
    #[error("failed to start {process}: {reason}")]
    Start {
        /// Name of the process.
        process: String,
        /// The underlying error.
        reason: String,
    },
    /// A process exited unexpectedly.
    #[error("{process} exited ({status}); last lines of {}:\n{tail}", .log.display())]
    Exited {
        /// Name of the process.
        process: String,
        /// Exit status.
        status: String,
        /// Path of the process's log.
        log: PathBuf,
        /// Last lines of the log.
        tail: String,
    },
    /// A `torii` command failed.
    #[error("`torii {command}` failed with {status}: {stderr}")]
    Command {
        /// The command's arguments.
        command: String,
        /// Exit status, or the reason why there is none.
        status: String,
        /// Standard error of the command.
        stderr: String,
    },
    /// Waiting for a condition timed out.
    #[error("timed out after {} s waiting until {condition}; last state: {last_state}", .timeout.as_secs())]
    Timeout {
        /// The awaited condition.
        condition: String,
        /// The timeout.
        timeout: Duration,
        /// Last observed state.
        last_state: String,
    },
    /// The deployment failed to start. Its files were kept.
    #[error("{source}\nfiles and logs were kept in {}", .dir.display())]
    StartupFailed {
        /// Directory of the deployment.
        dir: PathBuf,
        /// The cause.
        source: Box<Self>,
    },
    /// An expectation about the deployment does not hold.
    #[error("{0}")]
    Unexpected(String),
    /// Envoy could not be found.
    #[error(transparent)]
    Envoy(#[from] DataplaneError),
    /// A request to a control plane failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// A control plane's context file is invalid.
    #[error(transparent)]
    Context(#[from] ContextError),
}
