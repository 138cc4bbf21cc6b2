//! Values one after another, as snapshots and backups hold them.

use std::io::{self, Read, Write};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::disk::codec;

/// Most bytes for which a reader makes room before it has them: the length in front may be anything.
const BELIEVED: usize = 64 << 10;

/// Writes a value with its length in front.
///
/// # Errors
/// When the output does not take it.
pub(crate) fn write_part<T: Serialize>(output: &mut impl Write, part: &T) -> io::Result<()> {
    let bytes = codec::encode(part).map_err(io::Error::other)?;
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    output.write_all(&length.to_le_bytes())?;
    output.write_all(&bytes)
}

/// Reads what [`write_part`] wrote.
///
/// # Errors
/// `InvalidData` for anything else.
pub(crate) fn read_part<T: DeserializeOwned>(input: &mut impl Read) -> io::Result<T> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length);
    // A batch holds all that it has removed: a whole mesh can be any number of bytes.
    let mut bytes = Vec::with_capacity(BELIEVED.min(length as usize));
    let read = input.take(length.into()).read_to_end(&mut bytes)?;
    if read < length as usize {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    codec::decode(&bytes).map_err(|error| invalid(&error.to_string()))
}

/// Makes the error for data that a reader does not believe.
pub(crate) fn invalid(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_written_is_read_however_long_it_is() {
        let mut written = Vec::new();
        let part = "a".repeat(65 << 20);
        write_part(&mut written, &part).unwrap();
        assert!(read_part::<String>(&mut written.as_slice()).unwrap() == part);
    }

    #[test]
    fn a_length_alone_takes_no_memory() {
        let mut input: &[u8] = &[0xff, 0xff, 0xff, 0xff, 1, 2];
        let error = read_part::<String>(&mut input).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }
}
