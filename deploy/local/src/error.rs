//! Errors of a site.

use std::path::PathBuf;
use std::time::Duration;

use torii_agent::DataplaneError;
use torii_client::ClientError;
use torii_client::context::ContextError;

/// Why a site does not stand or does not do what it should.
#[derive(Debug, thiserror::Error)]
pub enum PlaygroundError {
    /// Files of the site.
    #[error("cannot write {}: {reason}", .path.display())]
    File {
        /// The file or folder.
        path: PathBuf,
        /// Error of the system.
        reason: String,
    },
    /// Another site has these addresses.
    #[error(
        "the addresses 127.0.{net}.x are taken by another site (a second `torii demo`?); stop it first"
    )]
    Taken {
        /// Third byte of the addresses.
        net: u8,
    },
    /// No free addresses.
    #[error("no addresses are free for a site: all of 127.0.{first}.x to 127.0.255.x are taken")]
    Full {
        /// First net that was tried.
        first: u8,
    },
    /// A process could not be started.
    #[error("cannot start {process}: {reason}")]
    Start {
        /// Name of the process.
        process: String,
        /// Error of the system.
        reason: String,
    },
    /// A process ended although nobody asked it to.
    #[error("{process} has ended ({status}); the end of its log, {}:\n{tail}", .log.display())]
    Ended {
        /// Name of the process.
        process: String,
        /// Exit status.
        status: String,
        /// Path of its log.
        log: PathBuf,
        /// The last lines of it.
        tail: String,
    },
    /// A `torii` command failed.
    #[error("`torii {command}` failed with {status}: {stderr}")]
    Command {
        /// The arguments.
        command: String,
        /// Exit status, or why there is none.
        status: String,
        /// Standard error of the command.
        stderr: String,
    },
    /// A condition did not come true.
    #[error("{what}: not within {} s; last: {last}", .waited.as_secs())]
    Late {
        /// Condition that was waited for.
        what: String,
        /// Time that it had.
        waited: Duration,
        /// Last state that was seen.
        last: String,
    },
    /// The site did not come up; its files are left.
    #[error("{source}\nfiles and logs are left in {}", .dir.display())]
    NotUp {
        /// Folder of the site.
        dir: PathBuf,
        /// Why.
        source: Box<Self>,
    },
    /// Something that must hold does not.
    #[error("{0}")]
    Broken(String),
    /// No Envoy.
    #[error(transparent)]
    Envoy(#[from] DataplaneError),
    /// The control plane.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The context file of a control plane.
    #[error(transparent)]
    Context(#[from] ContextError),
}
