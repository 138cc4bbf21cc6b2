//! Encoding of values in log, snapshot and peer messages: postcard, after one byte with the version of the format.

use std::io;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Version of everything that this build writes.
const VERSION: u8 = 3;
/// Room for most values, in bytes: what grows from nothing is copied again and again.
const USUAL: usize = 2048;

/// Why bytes are not the value that was expected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CodecError {
    #[error("nothing there")]
    Empty,
    #[error("format {0} is not known to this build, which reads format {VERSION}")]
    Version(u8),
    #[error("not readable: {0}")]
    Contents(postcard::Error),
    #[error("{0} bytes too many")]
    Rest(usize),
}

impl From<CodecError> for io::Error {
    fn from(error: CodecError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Encodes.
///
/// # Errors
/// When the value has a shape that postcard cannot carry: none of ours has.
pub(crate) fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, CodecError> {
    let mut bytes = Vec::with_capacity(USUAL);
    bytes.push(VERSION);
    postcard::to_extend(value, bytes).map_err(CodecError::Contents)
}

/// Decodes what [`encode`] made.
///
/// # Errors
/// When the bytes are anything else.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    let (value, rest) = decode_first(bytes)?;
    if rest.is_empty() {
        Ok(value)
    } else {
        Err(CodecError::Rest(rest.len()))
    }
}

/// Decodes what [`encode`] made, and gives whatever stands behind it.
///
/// # Errors
/// When the bytes begin with anything else.
pub(crate) fn decode_first<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), CodecError> {
    match bytes.split_first() {
        None => Err(CodecError::Empty),
        Some((&VERSION, contents)) => {
            postcard::take_from_bytes(contents).map_err(CodecError::Contents)
        }
        Some((&version, _)) => Err(CodecError::Version(version)),
    }
}
