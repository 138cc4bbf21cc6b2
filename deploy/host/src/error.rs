//! Errors of a host.

use std::io;
use std::path::PathBuf;

use torii_client::ClientError;
use torii_client::context::ContextError;

/// Why a host cannot do something. Each message has the fix, if there is one.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// A flag or a variable cannot be used.
    #[error("{0}")]
    Setting(String),
    /// A file cannot be read.
    #[error("failed to read {}: {source}", .path.display())]
    Read {
        /// Path of the file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A file cannot be written.
    #[error("failed to write {}: {source}. Check that the disk has space and is writable", .path.display())]
    Write {
        /// Path of the file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A request to a control plane failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// A context file cannot be read or written.
    #[error(transparent)]
    Context(#[from] ContextError),
    /// Anything else.
    #[error("{0}")]
    Other(String),
}
