//! Peer RPC envelope. Payloads are opaque to the transport.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::cluster::peer::wire::{self, WireError};

/// Request to a peer. The response is opaque bytes. Add new variants only at the end.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerRpc {
    /// Raft `AppendEntries`, with entries or as a heartbeat.
    Append(Bytes),
    /// Raft `RequestVote`.
    Vote(Bytes),
    /// One chunk of a Raft snapshot.
    Snapshot {
        /// The encoded request, without the chunk.
        header: Bytes,
        /// The chunk.
        data: Bytes,
    },
    /// A write for the leader to propose.
    Forward(Bytes),
    /// Asks the leader for the read index.
    ReadIndex,
    /// Adds keys (in key file format) without changing the active key.
    AddKeys(String),
    /// Activates the key with this ID.
    ActivateKey(u64),
    /// Asks for the latest vote and log id that the sender acknowledged to the peer.
    RollbackCheck(Bytes),
    /// Asks for the peer's state hash at a revision.
    Digest(Bytes),
    /// Asks whether the peer would vote for the sender.
    PreVote(Bytes),
    /// Checks that the peer is reachable, and asks for the state of its disk.
    Ping,
    /// Asks which voters the peer can reach.
    ReachableVoters,
    /// Announces the leader's successor, which campaigns immediately.
    TransferLeader(Bytes),
    /// Asks the leader to rotate the encryption key.
    RotateKeys,
    /// Asks the leader which nodes are inconsistent.
    InconsistentNodes,
    /// Asks the leader which voters it cannot reach.
    UnreachableVoters,
}

impl fmt::Debug for PeerRpc {
    // Payloads are omitted because entries and commands may contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, length) = match self {
            Self::Append(bytes) => ("Append", bytes.len()),
            Self::Vote(bytes) => ("Vote", bytes.len()),
            Self::Snapshot { data, .. } => ("Snapshot", data.len()),
            Self::Forward(bytes) => ("Forward", bytes.len()),
            Self::ReadIndex => ("ReadIndex", 0),
            Self::AddKeys(text) => ("AddKeys", text.len()),
            Self::ActivateKey(_) => ("ActivateKey", 8),
            Self::RollbackCheck(bytes) => ("RollbackCheck", bytes.len()),
            Self::Digest(bytes) => ("Digest", bytes.len()),
            Self::PreVote(bytes) => ("PreVote", bytes.len()),
            Self::Ping => ("Ping", 0),
            Self::ReachableVoters => ("ReachableVoters", 0),
            Self::TransferLeader(bytes) => ("TransferLeader", bytes.len()),
            Self::RotateKeys => ("RotateKeys", 0),
            Self::InconsistentNodes => ("InconsistentNodes", 0),
            Self::UnreachableVoters => ("UnreachableVoters", 0),
        };
        write!(f, "{name}({length} bytes)")
    }
}

impl PeerRpc {
    /// Encodes the RPC for a message transport. A large payload is appended verbatim, because
    /// encoding it would process every byte again.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut head = self.clone();
        let payload = head
            .large_payload_mut()
            .map(std::mem::take)
            .unwrap_or_default();
        // These types always encode.
        let mut bytes = wire::encode(&head).unwrap_or_default();
        bytes.extend_from_slice(&payload);
        bytes
    }

    /// Decodes the output of [`PeerRpc::to_bytes`]. Returns `None` for invalid input.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Self::decode(bytes).ok()
    }

    /// Like [`PeerRpc::from_bytes`], but returns the reason for a failure.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let (mut call, rest) = wire::decode_prefix::<Self>(bytes)?;
        if let Some(payload) = call.large_payload_mut() {
            *payload = Bytes::copy_from_slice(rest);
        }
        Ok(call)
    }

    /// Returns the payload that may be large, if any.
    fn large_payload_mut(&mut self) -> Option<&mut Bytes> {
        match self {
            Self::Append(bytes) | Self::Forward(bytes) | Self::Snapshot { data: bytes, .. } => {
                Some(bytes)
            }
            _ => None,
        }
    }
}

/// Failure of a peer RPC.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RpcError {
    /// The request definitely did not reach the peer.
    #[error("{peer} is unreachable: {reason}")]
    NotSent {
        /// Name of the peer.
        peer: String,
        /// Error message.
        reason: String,
    },
    /// The peer rejected the request without acting on it.
    #[error("{peer} rejected the request: {reason}")]
    Rejected {
        /// Name of the peer.
        peer: String,
        /// Reason for the rejection.
        reason: String,
    },
    /// The peer may have acted on the request.
    #[error("no response from {peer}: {reason}")]
    NoResponse {
        /// Name of the peer.
        peer: String,
        /// Error message.
        reason: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rpc_round_trips() {
        let payload = || Bytes::from_static(b"some");
        for call in [
            PeerRpc::Append(payload()),
            PeerRpc::Append(Bytes::new()),
            PeerRpc::Vote(payload()),
            PeerRpc::Snapshot {
                header: payload(),
                data: Bytes::from_static(b"more"),
            },
            PeerRpc::Forward(payload()),
            PeerRpc::ReadIndex,
            PeerRpc::ActivateKey(7),
        ] {
            assert!(
                PeerRpc::from_bytes(&call.to_bytes()) == Some(call.clone()),
                "{call:?}"
            );
        }
        let mut trailing = PeerRpc::ReadIndex.to_bytes();
        trailing.push(1);
        assert_eq!(PeerRpc::from_bytes(&trailing), Some(PeerRpc::ReadIndex));
        assert!(PeerRpc::from_bytes(b"").is_none());
    }
}
