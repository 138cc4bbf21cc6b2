//! Questions of a node to another. The contents are bytes that only the two stores read.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::disk::codec;

/// Question to a peer; its answer is bytes too.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerRpc {
    /// Raft: entries, or a sign of life.
    Append(Bytes),
    /// Raft: a request for a vote.
    Vote(Bytes),
    /// Raft: a part of a snapshot.
    Snapshot {
        /// The request without its data.
        header: Bytes,
        /// The data.
        data: Bytes,
    },
    /// A write, for the leader to propose.
    Forward(Bytes),
    /// Read index: how far a reader has to wait, for the leader to say.
    ReadIndex,
    /// Learn these keys (the text of a key file), but go on with the one in use.
    LearnKeys(String),
    /// Encrypt with this key from now on.
    PreferKey(u64),
    /// Newest promise that a node remembers of the one that asks.
    Recall(Bytes),
    /// The fingerprint of a node's state at a revision.
    Digest(Bytes),
    /// Whether the peer would vote for this node.
    PreVote(Bytes),
    /// Nothing but whether the peer is there.
    Presence,
    /// Voters that the peer reaches.
    Reach,
    /// Campaign at once: this node leads, and transfers its leadership.
    TimeoutNow,
    /// To the leader: make a new key, and have every node use it.
    RotateKeys,
    /// To the leader: which nodes hold something else than the others.
    Differing,
    /// To the leader: which voters it does not reach.
    Unreached,
}

impl fmt::Debug for PeerRpc {
    // Entries and commands may carry secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, length) = match self {
            Self::Append(bytes) => ("Append", bytes.len()),
            Self::Vote(bytes) => ("Vote", bytes.len()),
            Self::Snapshot { data, .. } => ("Snapshot", data.len()),
            Self::Forward(bytes) => ("Forward", bytes.len()),
            Self::ReadIndex => ("ReadIndex", 0),
            Self::LearnKeys(text) => ("LearnKeys", text.len()),
            Self::PreferKey(_) => ("PreferKey", 8),
            Self::Recall(bytes) => ("Recall", bytes.len()),
            Self::Digest(bytes) => ("Digest", bytes.len()),
            Self::PreVote(bytes) => ("PreVote", bytes.len()),
            Self::Presence => ("Presence", 0),
            Self::Reach => ("Reach", 0),
            Self::TimeoutNow => ("TimeoutNow", 0),
            Self::RotateKeys => ("RotateKeys", 0),
            Self::Differing => ("Differing", 0),
            Self::Unreached => ("Unreached", 0),
        };
        write!(f, "{name}({length} bytes)")
    }
}

impl PeerRpc {
    /// Encodes the call, for a transport that carries messages. What may be large stands at the end as it is: to encode it
    /// would read each byte of it once more.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut head = self.clone();
        let bulk = head.bulk().map(std::mem::take).unwrap_or_default();
        // None of these shapes can fail to encode.
        let mut bytes = codec::encode(&head).unwrap_or_default();
        bytes.extend_from_slice(&bulk);
        bytes
    }

    /// Decodes what [`PeerRpc::to_bytes`] made; `None` for anything else.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (mut call, rest) = codec::decode_first::<Self>(bytes).ok()?;
        match call.bulk() {
            Some(bulk) => *bulk = Bytes::copy_from_slice(rest),
            None if rest.is_empty() => {}
            None => return None,
        }
        Some(call)
    }

    /// The part that may be large.
    fn bulk(&mut self) -> Option<&mut Bytes> {
        match self {
            Self::Append(bytes) | Self::Forward(bytes) | Self::Snapshot { data: bytes, .. } => {
                Some(bytes)
            }
            _ => None,
        }
    }
}

/// Why a call to a peer gave no answer.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RpcError {
    /// The peer has certainly not acted on the request.
    #[error("{peer} is not reachable: {reason}")]
    NotSent {
        /// Name of the peer.
        peer: String,
        /// Error message.
        reason: String,
    },
    /// The peer is there, and has not acted on the request.
    #[error("{peer} refuses: {reason}")]
    Refused {
        /// Name of the peer.
        peer: String,
        /// Reason of the refusal.
        reason: String,
    },
    /// The peer may have acted on the request.
    #[error("no answer from {peer}: {reason}")]
    Lost {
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
    fn a_question_arrives_as_it_was_asked() {
        let some = || Bytes::from_static(b"some");
        for call in [
            PeerRpc::Append(some()),
            PeerRpc::Append(Bytes::new()),
            PeerRpc::Vote(some()),
            PeerRpc::Snapshot {
                header: some(),
                data: Bytes::from_static(b"more"),
            },
            PeerRpc::Forward(some()),
            PeerRpc::ReadIndex,
            PeerRpc::PreferKey(7),
        ] {
            assert!(
                PeerRpc::from_bytes(&call.to_bytes()) == Some(call.clone()),
                "{call:?}"
            );
        }
        let mut more = PeerRpc::ReadIndex.to_bytes();
        more.push(1);
        assert!(PeerRpc::from_bytes(&more).is_none());
        assert!(PeerRpc::from_bytes(b"").is_none());
    }
}
