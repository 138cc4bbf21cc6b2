//! Encoding of peer messages: one protocol version byte followed by postcard.
//!
//! The protocol can grow without a new version. A node rejects an RPC that it does not know without
//! side effects, so new RPCs go at the end of [`PeerRpc`](super::rpc::PeerRpc). It also ignores
//! bytes after a message, so new fields go at the end of a request or response, where a newer node
//! reads them with [`decode_prefix`] if they are present.

use postcard::{DeserializerError, SerializerError, UnexpectedEnd};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Version of the peer protocol, independent of the formats on disk. Nodes with different versions
/// cannot form a cluster.
const PROTOCOL: u8 = 4;

/// Failure to encode or decode a peer message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum WireError {
    #[error(
        "the message uses peer protocol {0}, but this node uses {PROTOCOL}: stop all global nodes and start them with the same version of Torii"
    )]
    Protocol(u8),
    #[error("the message is empty")]
    Empty,
    #[error("invalid message: {0}")]
    Decode(#[from] DeserializerError<UnexpectedEnd, !>),
    #[error("failed to encode the message: {0}")]
    Encode(#[from] SerializerError<!, !>),
}

/// Encodes a message.
///
/// # Errors
/// Returns an error if postcard cannot represent the value. This does not happen for the store's
/// types.
pub(crate) fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, WireError> {
    let mut bytes = Vec::with_capacity(2048);
    bytes.push(PROTOCOL);
    postcard::to_extend(value, &mut bytes)?;
    Ok(bytes)
}

/// Decodes a message and ignores any fields that a newer node has appended.
///
/// # Errors
/// See [`decode_prefix`].
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, WireError> {
    decode_prefix(bytes).map(|(value, _)| value)
}

/// Decodes a message and returns it with the remaining bytes.
///
/// # Errors
/// Returns an error if `bytes` does not start with a message of this protocol version.
pub(crate) fn decode_prefix<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), WireError> {
    match bytes.split_first() {
        None => Err(WireError::Empty),
        Some((&PROTOCOL, contents)) => Ok(postcard::take_from_bytes(contents)?),
        Some((&protocol, _)) => Err(WireError::Protocol(protocol)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appended_field_is_ignored() {
        let newer = encode(&(7_u64, "added later")).unwrap();
        assert_eq!(decode(&newer), Ok(7_u64));
    }

    #[test]
    fn earlier_protocol_is_refused_with_the_fix() {
        let error = decode::<u64>(&[3, 7]).unwrap_err().to_string();
        assert!(error.contains("peer protocol 3") && error.contains("same version"));
    }
}
