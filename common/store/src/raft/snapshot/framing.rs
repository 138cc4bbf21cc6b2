//! Length-prefixed framing for the values in snapshots and backups.

use std::io::{self, Read, Write};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::disk::codec;

/// Maximum preallocation for a value. The length prefix is untrusted.
const MAX_PREALLOC_BYTES: usize = 64 << 10;

/// Writes a length-prefixed value.
///
/// # Errors
/// Returns an error if writing to `output` fails.
pub(crate) fn write_value<T: Serialize>(output: &mut impl Write, value: &T) -> io::Result<()> {
    write_frame(output, &codec::encode(value).map_err(io::Error::other)?)
}

/// Writes `bytes` after their length, as four little-endian bytes.
///
/// # Errors
/// Returns an error if writing to `output` fails.
pub(crate) fn write_frame(output: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    output.write_all(&length.to_le_bytes())?;
    output.write_all(bytes)
}

/// Reads a value written by [`write_value`].
///
/// # Errors
/// Returns `InvalidData` if the value cannot be decoded, and `UnexpectedEof` if it is truncated.
pub(crate) fn read_value<T: DeserializeOwned>(input: &mut impl Read) -> io::Result<T> {
    Ok(codec::decode(&read_frame(input)?)?)
}

/// Reads the bytes written by [`write_frame`].
///
/// # Errors
/// Returns `UnexpectedEof` if they are truncated.
pub(crate) fn read_frame(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length);
    // There is no size limit, because a batch that deletes a mesh contains all its resources.
    let mut bytes = Vec::with_capacity(MAX_PREALLOC_BYTES.min(length as usize));
    let read = input.take(length.into()).read_to_end(&mut bytes)?;
    if read < length as usize {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(bytes)
}

/// Builds an `InvalidData` error.
pub(crate) fn invalid_data(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_value_round_trips() {
        let mut written = Vec::new();
        let value = "a".repeat(65 << 20);
        write_value(&mut written, &value).unwrap();
        assert!(read_value::<String>(&mut written.as_slice()).unwrap() == value);
    }

    #[test]
    fn huge_length_prefix_does_not_preallocate() {
        let mut input: &[u8] = &[0xff, 0xff, 0xff, 0xff, 1, 2];
        let error = read_value::<String>(&mut input).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }
}
