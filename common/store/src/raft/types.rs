//! openraft type configuration and aliases.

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

/// Associated data for encrypting commands.
const COMMAND_CONTEXT: &[u8] = b"command";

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

/// A command, encoded and encrypted once by the proposing node.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EncryptedCommand(Bytes);

/// Failure to encrypt, decrypt or decode a command.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandCodecError {
    #[error(transparent)]
    Key(#[from] StoreKeyError),
    #[error("invalid command: {0}")]
    Codec(#[from] CodecError),
}

impl EncryptedCommand {
    pub(crate) fn new(command: &LogCommand, keys: &StoreKeys) -> Result<Self, CommandCodecError> {
        Ok(Self(
            keys.encrypt(COMMAND_CONTEXT, &codec::encode(command)?)?
                .into(),
        ))
    }

    pub(crate) fn from_bytes(bytes: Bytes) -> Self {
        Self(bytes)
    }

    pub(crate) fn decrypt(&self, keys: &StoreKeys) -> Result<LogCommand, CommandCodecError> {
        Ok(codec::decode(&keys.decrypt(COMMAND_CONTEXT, &self.0)?)?)
    }

    pub(crate) fn bytes(&self) -> &Bytes {
        &self.0
    }
}

/// Payload of a log entry: commands that are applied in order.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Payload {
    commands: Vec<EncryptedCommand>,
    /// Set when the entry is appended to the proposer's log. This distinguishes "not the leader,
    /// nothing happened" from "lost leadership, the entry may still commit".
    #[serde(skip)]
    logged: Option<Arc<AtomicBool>>,
}

impl Payload {
    pub(crate) fn new(commands: Vec<EncryptedCommand>) -> Self {
        Self {
            commands,
            logged: None,
        }
    }

    pub(crate) fn commands(&self) -> &[EncryptedCommand] {
        &self.commands
    }

    /// Returns the total size of the commands in bytes.
    pub(crate) fn size(&self) -> usize {
        self.commands.iter().map(|command| command.0.len()).sum()
    }

    /// Attaches and returns a flag that is set once the entry is appended to the log.
    pub(crate) fn with_logged_flag(mut self) -> (Self, Arc<AtomicBool>) {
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
    // Commands are omitted because they may contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Payload({} bytes)", self.size())
    }
}

/// The state machine's response to an entry: one result per command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogReply(pub(crate) Vec<Result<Committed, Error>>);

/// Converts a disk or data failure to an openraft error, which is fatal to the node.
pub(crate) fn storage_error(
    subject: ErrorSubject<u64>,
    verb: ErrorVerb,
    error: &dyn fmt::Display,
) -> StorageError {
    StorageError::from_io_error(subject, verb, std::io::Error::other(error.to_string()))
}

/// Wraps a message in openraft's error type.
pub(crate) fn any_error(error: &dyn fmt::Display) -> AnyError {
    AnyError::error(error)
}
