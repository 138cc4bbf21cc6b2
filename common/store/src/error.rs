//! Store error types.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use torii_core::{ResourceKey, Revision};

use crate::version::NewerFormat;

/// Failure of a store request. Callers must distinguish three classes: permanently rejected,
/// retryable, and outcome unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Error {
    /// A precondition of the proposal failed. Nothing was changed.
    #[error(
        "write conflict: {key} is at revision {found}, not the expected revision; read it again and retry"
    )]
    Conflict {
        /// Key whose precondition failed.
        key: ResourceKey,
        /// Revision of the key's last change, or 0 if it does not exist.
        found: Revision,
    },
    /// The proposal is invalid and can never succeed, for example because it is too large or
    /// repeats a key.
    #[error("the store rejected the write: {0}")]
    Rejected(String),
    /// Nothing was changed. A retry, on this node or on the leader, may succeed.
    #[error("the store is unavailable: {reason}; try again")]
    Retry {
        /// Cause of the failure.
        reason: String,
    },
    /// The proposal may or may not have been committed. Check before writing again.
    #[error("the outcome of the write is unknown: {0}")]
    Unknown(String),
    /// The node's disk or state machine failed, and the node no longer serves requests.
    #[error("the store has stopped: {0}")]
    Stopped(String),
    /// The node's data is older than what it acknowledged to its peers, for example because an old
    /// disk image was restored. Serving from it could lose acknowledged writes.
    #[error(
        "this node's data is older than what it acknowledged to its peers: {0}; quarantine the data directory and rejoin the node"
    )]
    Outdated(String),
}

/// Failure to open a store.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The configuration is invalid or does not match the data directory.
    #[error("failed to start the store: {0}")]
    Config(String),
    /// The directory cannot be read or written, or is locked by another process.
    #[error("failed to open {}: {reason}", path.display())]
    Io {
        /// Affected file or directory.
        path: PathBuf,
        /// Operating system error message.
        reason: String,
    },
    /// The data on disk is corrupt. The node must not serve from it.
    #[error("store data in {} is corrupt: {reason}; quarantine the data directory and rejoin the node", path.display())]
    Corrupt {
        /// Affected file or directory.
        path: PathBuf,
        /// Which record or file is corrupt, and how.
        reason: String,
    },
    /// A newer version of Torii wrote the data, which must be left as it is.
    #[error("failed to open {}: {reason}", path.display())]
    Newer {
        /// Affected file or directory.
        path: PathBuf,
        /// What this build does not know.
        reason: NewerFormat,
    },
    /// Raft failed to start.
    #[error("failed to start the store: {0}")]
    Raft(String),
}

impl OpenError {
    /// Classifies an I/O error as newer data, corruption, or an unusable directory.
    pub(crate) fn from_io(path: &Path, error: &io::Error) -> Self {
        if let Some(newer) = NewerFormat::find(error) {
            return Self::Newer {
                path: path.to_owned(),
                reason: newer.clone(),
            };
        }
        let path = path.to_owned();
        let reason = error.to_string();
        match error.kind() {
            io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => {
                Self::Corrupt { path, reason }
            }
            _ => Self::Io { path, reason },
        }
    }
}
