//! openraft type configuration and aliases.

use std::fmt;

use bytes::Bytes;
use openraft::AnyError;
use openraft::type_config::alias::{
    EntryOf, LeaderIdOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use serde::{Deserialize, Serialize};

use crate::cluster::members::Member;
use crate::disk::codec::{self, CodecError};
use crate::disk::encryption::{StoreKeyError, StoreKeys};
use crate::error::Error;
use crate::raft::runtime::Runtime;
use crate::raft::snapshot::SnapshotFile;
use crate::raft::state_machine::StateMachine;
use crate::state::command::{Committed, LogCommand};

/// An ID that no node has.
pub(crate) const NO_NODE: u64 = 0;

/// Associated data for encrypting commands.
const COMMAND_CONTEXT: &[u8] = b"command";

openraft::declare_raft_types!(
    pub(crate) Types:
        D = Payload,
        R = LogReply,
        NodeId = u64,
        Node = Peer,
        AsyncRuntime = Runtime,
);

pub(crate) type Raft = openraft::Raft<Types, StateMachine>;
pub(crate) type Entry = EntryOf<Types>;
pub(crate) type LogId = LogIdOf<Types>;
pub(crate) type Vote = VoteOf<Types>;
pub(crate) type RaftMembership = openraft::Membership<u64, Peer>;
pub(crate) type StoredMembership = StoredMembershipOf<Types>;
pub(crate) type SnapshotMeta = SnapshotMetaOf<Types>;
pub(crate) type Snapshot = SnapshotOf<Types, SnapshotFile>;
/// A follower's response to an append: its last matching entry, or why it rejected the append.
pub(crate) type AppendResult = openraft::raft::AppendResult<Types>;

/// Returns the log id of entry `index`, created by `leader` in `term`.
pub(crate) fn log_id(term: u64, leader: u64, index: u64) -> LogId {
    let leader_id = LeaderIdOf::<Types> {
        term,
        node_id: leader,
    };
    LogId::new(leader_id, index)
}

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
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Payload {
    commands: Vec<EncryptedCommand>,
}

impl Payload {
    pub(crate) fn new(commands: Vec<EncryptedCommand>) -> Self {
        Self { commands }
    }

    pub(crate) fn commands(&self) -> &[EncryptedCommand] {
        &self.commands
    }

    /// Returns the total size of the commands in bytes.
    pub(crate) fn size(&self) -> usize {
        self.commands.iter().map(|command| command.0.len()).sum()
    }
}

impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl fmt::Debug for Payload {
    // Commands are omitted because they may contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Payload({} bytes)", self.size())
    }
}

/// The state machine's response to an entry: one result per command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogReply(pub(crate) Vec<Result<Committed, Error>>);

/// Wraps a message in openraft's error type.
pub(crate) fn any_error(error: &dyn fmt::Display) -> AnyError {
    AnyError::error(error)
}
