//! openraft's types, filled in.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use openraft::{AnyError, ErrorSubject, ErrorVerb};
use serde::{Deserialize, Serialize};

use crate::cluster::members::Member;
use crate::disk::codec::{self, CodecError};
use crate::disk::encryption::{StoreKeyError, StoreKeys};
use crate::error::Error;
use crate::raft::runtime::Runtime;
use crate::raft::snapshot::SnapshotFile;
use crate::state::command::{Committed, LogCommand};

/// Context that a command is sealed in.
const COMMAND: &[u8] = b"command";

openraft::declare_raft_types!(
    pub(crate) Types:
        D = Payload,
        R = LogReply,
        NodeId = u64,
        Node = Peer,
        SnapshotData = SnapshotFile,
        AsyncRuntime = Runtime,
);

pub(crate) type Raft = openraft::Raft<Types>;
pub(crate) type Entry = openraft::Entry<Types>;
pub(crate) type LogId = openraft::LogId<u64>;
pub(crate) type Vote = openraft::Vote<u64>;
pub(crate) type StorageError = openraft::StorageError<u64>;
pub(crate) type StoredMembership = openraft::StoredMembership<u64, Peer>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<u64, Peer>;
pub(crate) type Snapshot = openraft::Snapshot<Types>;

/// Name and address of a node in the replicated membership.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Peer {
    pub(crate) name: String,
    pub(crate) address: String,
}

impl From<&Member> for Peer {
    fn from(member: &Member) -> Self {
        Self {
            name: member.name.clone(),
            address: member.address.clone(),
        }
    }
}

/// A command, encoded and encrypted once by the node that proposes it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sealed(Bytes);

/// Why a command could not be sealed or read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SealError {
    #[error(transparent)]
    Key(#[from] StoreKeyError),
    #[error("the command is {0}")]
    Codec(#[from] CodecError),
}

impl Sealed {
    pub(crate) fn new(command: &LogCommand, keys: &StoreKeys) -> Result<Self, SealError> {
        Ok(Self(keys.seal(COMMAND, &codec::encode(command)?)?.into()))
    }

    pub(crate) fn from_bytes(bytes: Bytes) -> Self {
        Self(bytes)
    }

    pub(crate) fn open(&self, keys: &StoreKeys) -> Result<LogCommand, SealError> {
        Ok(codec::decode(&keys.unseal(COMMAND, &self.0)?)?)
    }

    pub(crate) fn bytes(&self) -> &Bytes {
        &self.0
    }
}

/// Contents of a log entry: commands, applied one after another.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Payload {
    commands: Vec<Sealed>,
    /// Set when the entry reaches the log of the node that proposes it, which is how that node can tell "not the
    /// leader, nothing happened" from "was the leader, the entry may survive elsewhere".
    #[serde(skip)]
    logged: Option<Arc<AtomicBool>>,
}

impl Payload {
    pub(crate) fn new(commands: Vec<Sealed>) -> Self {
        Self {
            commands,
            logged: None,
        }
    }

    pub(crate) fn commands(&self) -> &[Sealed] {
        &self.commands
    }

    /// Bytes of all commands.
    pub(crate) fn size(&self) -> usize {
        self.commands.iter().map(|command| command.0.len()).sum()
    }

    /// The same, with a flag that tells whether it has reached the log.
    pub(crate) fn observed(mut self) -> (Self, Arc<AtomicBool>) {
        let logged = Arc::new(AtomicBool::new(false));
        self.logged = Some(Arc::clone(&logged));
        (self, logged)
    }

    pub(crate) fn mark_logged(&self) {
        if let Some(logged) = &self.logged {
            logged.store(true, Ordering::Release);
        }
    }
}

impl PartialEq for Payload {
    fn eq(&self, other: &Self) -> bool {
        self.commands == other.commands
    }
}

impl fmt::Debug for Payload {
    // A command may carry secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Payload({} bytes)", self.size())
    }
}

/// Reply of the state machine to an entry: one answer a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogReply(pub(crate) Vec<Result<Committed, Error>>);

/// A failure of disk or data, in openraft's words. Fatal to the node.
pub(crate) fn storage_error(
    subject: ErrorSubject<u64>,
    verb: ErrorVerb,
    error: &dyn fmt::Display,
) -> StorageError {
    StorageError::from_io_error(subject, verb, std::io::Error::other(error.to_string()))
}

/// A text as the error that openraft carries.
pub(crate) fn any_error(error: &dyn fmt::Display) -> AnyError {
    AnyError::error(error)
}
