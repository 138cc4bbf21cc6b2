//! Why the store did not do what it was asked.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use torii_resource::{ResourceKey, Revision};

use crate::disk::codec::CodecError;

/// The three classes that a caller must tell apart: refused for good, worth a retry, outcome unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Error {
    /// A condition of the proposal did not hold; nothing was changed.
    #[error(
        "{key} is at revision {found}, which is not what the write expected; read it again and retry"
    )]
    Conflict {
        /// The key whose condition failed.
        key: ResourceKey,
        /// Revision of its last change; 0 when it does not exist.
        found: Revision,
    },
    /// The proposal can never be taken (too large, a key twice).
    #[error("the store refuses the write: {0}")]
    Refused(String),
    /// Nothing was changed; another try, here or at the leader, may succeed.
    #[error("the store cannot serve now: {reason}; try again")]
    Retry {
        /// Why.
        reason: String,
    },
    /// The proposal may or may not be committed: ask before writing again.
    #[error("the outcome of the write is unknown: {0}")]
    Unknown(String),
    /// The node's disk or state machine failed; it serves no more.
    #[error("the store has stopped: {0}")]
    Stopped(String),
    /// The node's data are older than what it has told others, as when an old copy was put back: to serve from them
    /// could lose what was acknowledged.
    #[error(
        "the data of this node are older than what it has told others: {0}; set the folder aside and let the node join anew"
    )]
    Outdated(String),
}

/// Why a store did not open.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The configuration contradicts itself or the data folder.
    #[error("the store cannot start: {0}")]
    Config(String),
    /// The folder cannot be read or written, or another process holds it.
    #[error("the store cannot use {}: {reason}", path.display())]
    Io {
        /// File or folder.
        path: PathBuf,
        /// Error message of the system.
        reason: String,
    },
    /// Damage: what is on disk is not what was written. The node must not serve from it.
    #[error("the store's data in {} is damaged: {reason}; set the folder aside and let the node join anew", path.display())]
    Damaged {
        /// File or folder.
        path: PathBuf,
        /// Damaged record or file, and what is wrong with it.
        reason: String,
    },
    /// Raft did not start.
    #[error("the store cannot start: {0}")]
    Raft(String),
}

impl OpenError {
    /// Sorts a failure to read or write: data of another version, damage, or a folder that cannot be used.
    pub(crate) fn of(path: &Path, error: &io::Error) -> Self {
        let inner = error.get_ref().and_then(|inner| inner.downcast_ref());
        if let Some(CodecError::Version(_)) = inner {
            // Good data: whoever takes them for damaged would throw them away.
            return Self::Config(format!(
                "the data in {} were written by another version of Torii: {error}; start the version that wrote them",
                path.display()
            ));
        }
        let (path, reason) = (path.to_owned(), error.to_string());
        match error.kind() {
            io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => {
                Self::Damaged { path, reason }
            }
            _ => Self::Io { path, reason },
        }
    }
}
