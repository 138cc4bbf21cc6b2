//! Encoding for the log, snapshots and peer messages: one format version byte followed by postcard.

use std::io;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Format version that this build writes.
const VERSION: u8 = 3;
/// Initial buffer size in bytes. Fits most values and avoids repeated reallocation.
const INITIAL_BUFFER_BYTES: usize = 2048;

/// Failure to encode or decode a value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CodecError {
    #[error("empty input")]
    Empty,
    #[error("unsupported format version {0} (this build reads version {VERSION})")]
    Version(u8),
    #[error("failed to decode: {0}")]
    Postcard(postcard::Error),
    #[error("{0} trailing bytes")]
    TrailingBytes(usize),
}

impl From<CodecError> for io::Error {
    fn from(error: CodecError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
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
    postcard::to_extend(value, bytes).map_err(CodecError::Postcard)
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
        Err(CodecError::TrailingBytes(rest.len()))
    }
}

/// Decodes one value written by [`encode`] and returns it with the remaining bytes.
///
/// # Errors
/// Returns an error if `bytes` does not start with an encoded value.
pub(crate) fn decode_prefix<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), CodecError> {
    match bytes.split_first() {
        None => Err(CodecError::Empty),
        Some((&VERSION, contents)) => {
            postcard::take_from_bytes(contents).map_err(CodecError::Postcard)
        }
        Some((&version, _)) => Err(CodecError::Version(version)),
    }
}
