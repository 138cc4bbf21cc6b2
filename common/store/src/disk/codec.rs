//! Encoding for the log, snapshots and peer messages: one format version byte followed by postcard.
//!
//! postcard is positional, so any change to an encoded type is a new format and needs a new
//! [`ClusterVersion`](crate::ClusterVersion). A test compares the types with `formats/`.

use std::io;

use postcard::SerializerError;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::version::NewerFormat;

/// Format version that this build writes.
const VERSION: u8 = 3;
/// Initial buffer size in bytes. Fits most values and avoids repeated reallocation.
const INITIAL_BUFFER_BYTES: usize = 2048;

/// Failure to encode or decode a value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CodecError {
    #[error("empty input")]
    Empty,
    #[error("failed to encode: {0}")]
    Encode(SerializerError<!, !>),
    #[error("format version {0} is from a development build; this build reads version {VERSION}")]
    Obsolete(u8),
    /// The log, snapshots and peer messages are verified by a checksum or by TLS before they are
    /// decoded. A value that does not decode is therefore intact, and has a newer format.
    #[error(transparent)]
    Newer(NewerFormat),
}

impl CodecError {
    fn newer(detail: String) -> Self {
        Self::Newer(NewerFormat(detail))
    }
}

impl From<CodecError> for io::Error {
    fn from(error: CodecError) -> Self {
        match error {
            CodecError::Newer(newer) => newer.into(),
            CodecError::Obsolete(_) => Self::other(error),
            CodecError::Empty | CodecError::Encode(_) => {
                Self::new(io::ErrorKind::InvalidData, error)
            }
        }
    }
}

/// Encodes a value.
///
/// # Errors
/// Returns an error if postcard cannot represent the value. This does not happen for the store's
/// types.
pub(crate) fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, CodecError> {
    let mut bytes = Vec::with_capacity(INITIAL_BUFFER_BYTES);
    bytes.push(VERSION);
    postcard::to_extend(value, &mut bytes).map_err(CodecError::Encode)?;
    Ok(bytes)
}

/// Decodes the output of [`encode`].
///
/// # Errors
/// Returns an error if `bytes` is not exactly one encoded value.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    let (value, rest) = decode_prefix(bytes)?;
    if rest.is_empty() {
        Ok(value)
    } else {
        Err(CodecError::newer(format!("{} trailing bytes", rest.len())))
    }
}

/// Decodes one value written by [`encode`] and returns it with the remaining bytes.
///
/// # Errors
/// Returns an error if `bytes` does not start with an encoded value.
pub(crate) fn decode_prefix<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), CodecError> {
    match bytes.split_first() {
        None => Err(CodecError::Empty),
        Some((&VERSION, contents)) => postcard::take_from_bytes(contents)
            .map_err(|error| CodecError::newer(format!("unknown field or variant: {error}"))),
        Some((&version @ ..VERSION, _)) => Err(CodecError::Obsolete(version)),
        Some((version, _)) => Err(CodecError::newer(format!("unknown encoding {version}"))),
    }
}
