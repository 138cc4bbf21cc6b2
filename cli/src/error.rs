//! Command failures and exit codes.

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

use torii_offline::OfflineError;
use torii_transparent_proxy::RedirectError;

use torii_agent::DataplaneError;
use torii_client::ClientError;
use torii_client::context::ContextError;
use torii_host::HostError;
use torii_local::LocalError;

/// The exit codes of `torii`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// 0: success.
    Success,
    /// 1: an error, which has been printed.
    Error,
    /// 2: invalid command line.
    Usage,
    /// 3: with `--wait`, Envoy rejected the change or the wait timed out; with `status --check`,
    /// there is a problem; with `explain`, the request fails; with `migrate verify`, answers differ;
    /// with `auth can-i`, the answer is no; with `migrate status --check`, a step remains; with
    /// `test`, a test fails; with `plan`, requests would fail or a zone is unknown; with a rollout, it
    /// was rolled back.
    NotServed,
    /// 3: with `diff -f`, applying the files would change something; with `migrate compare`, a
    /// difference is blocking.
    Differs,
    /// 5: the wait for a rollout ended, but the rollout is paused or may continue.
    Unfinished,
    /// A specific code, such as that of a child process.
    Code(u8),
}

impl Exit {
    /// Returns the numeric exit code.
    pub fn code(self) -> u8 {
        match self {
            Self::Success => 0,
            Self::Error => 1,
            Self::Usage => 2,
            Self::NotServed | Self::Differs => 3,
            Self::Unfinished => 5,
            Self::Code(code) => code,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// A usage error that clap cannot detect, such as conflicting arguments or an unknown name.
    #[error("{0}")]
    Usage(String),
    /// The context file or connection settings are invalid.
    #[error(transparent)]
    Context(#[from] ContextError),
    /// A request to the control plane failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// `torii dp run` failed.
    #[error(transparent)]
    Dataplane(#[from] DataplaneError),
    /// Installing or uninstalling the transparent proxy failed.
    #[error(transparent)]
    Redirect(#[from] RedirectError),
    /// `torii run` or `torii host` failed.
    #[error(transparent)]
    Host(#[from] HostError),
    /// A process of `torii demo` failed.
    #[error(transparent)]
    Demo(#[from] LocalError),
    /// Offline rendering failed.
    #[error(transparent)]
    Offline(#[from] OfflineError),
    /// A file given by the user could not be read.
    #[error("failed to read {path}: {source}")]
    Read {
        /// Path of the file.
        path: PathBuf,
        /// Underlying I/O error.
        source: io::Error,
    },
    /// Writing to standard output failed.
    #[error("failed to write to standard output: {0}")]
    Output(io::Error),
    /// Any other error.
    #[error("{0}")]
    Other(String),
    /// The change was stored but is not served everywhere. The details have already been printed.
    #[error("the change is stored, but not every gateway serves it")]
    NotServed,
    /// A rollout was rolled back.
    #[error("{0}")]
    NotRolledOut(String),
    /// The wait for a rollout ended before the rollout did.
    #[error("{0}")]
    RolloutUnfinished(String),
}

impl Failure {
    /// Returns the exit code.
    pub fn exit(&self) -> Exit {
        match self {
            Self::Usage(_) | Self::Host(HostError::Setting(_)) => Exit::Usage,
            Self::NotServed | Self::NotRolledOut(_) => Exit::NotServed,
            Self::RolloutUnfinished(_) => Exit::Unfinished,
            // The reader closed the pipe on purpose (`torii get … | head -1`).
            Self::Output(error) if error.kind() == io::ErrorKind::BrokenPipe => Exit::Success,
            _ => Exit::Error,
        }
    }

    /// Returns whether there is no error message to print.
    pub fn is_silent(&self) -> bool {
        matches!(self, Self::NotServed) || self.exit() == Exit::Success
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_are_stable() {
        let codes = [
            (Failure::Usage("x".into()), 2),
            (Failure::Other("x".into()), 1),
            (Failure::NotServed, 3),
            (Failure::NotRolledOut("x".into()), 3),
            (Failure::RolloutUnfinished("x".into()), 5),
            (Failure::Output(io::ErrorKind::StorageFull.into()), 1),
            (Failure::Output(io::ErrorKind::BrokenPipe.into()), 0),
        ];
        for (failure, code) in codes {
            assert_eq!(failure.exit().code(), code, "{failure}");
        }
        assert_eq!(Exit::Code(137).code(), 137);
    }

    #[test]
    fn broken_pipe_is_silent() {
        assert!(Failure::Output(io::ErrorKind::BrokenPipe.into()).is_silent());
        assert!(!Failure::Output(io::ErrorKind::StorageFull.into()).is_silent());
    }
}
