//! Chunked authenticated encryption for snapshots and backups.
//!
//! Each chunk is bound to its stream and position, so chunks cannot be omitted, reordered or copied
//! from another snapshot.

use std::io::{self, Read, Write};

use crate::disk::encryption::{StoreKeyError, StoreKeys};
use crate::raft::snapshot::framing::invalid_data;

/// Plaintext bytes per chunk.
const CHUNK_BYTES: usize = 64 << 10;

/// Returns a chunk's associated data: stream name, chunk number and last-chunk flag.
fn context(stream: &[u8], number: u64, last: bool) -> Vec<u8> {
    [stream, &number.to_le_bytes(), &[u8::from(last)]].concat()
}

/// Encrypts everything written to it. Must be completed with [`EncryptingWriter::finish`].
pub(crate) struct EncryptingWriter<'a, W> {
    output: W,
    keys: &'a StoreKeys,
    stream: Vec<u8>,
    chunk: Vec<u8>,
    number: u64,
}

impl<'a, W: Write> EncryptingWriter<'a, W> {
    pub(crate) fn new(output: W, keys: &'a StoreKeys, stream: &[u8]) -> Self {
        Self {
            output,
            keys,
            stream: stream.to_vec(),
            chunk: Vec::with_capacity(CHUNK_BYTES),
            number: 0,
        }
    }

    fn write_chunk(&mut self, last: bool) -> io::Result<()> {
        let context = context(&self.stream, self.number, last);
        let ciphertext = self
            .keys
            .encrypt(&context, &self.chunk)
            .map_err(io::Error::other)?;
        let length = u32::try_from(ciphertext.len()).map_err(io::Error::other)?;
        self.output.write_all(&[u8::from(last)])?;
        self.output.write_all(&length.to_le_bytes())?;
        self.output.write_all(&ciphertext)?;
        self.chunk.clear();
        self.number += 1;
        Ok(())
    }

    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.write_chunk(true)
    }
}

impl<W: Write> Write for EncryptingWriter<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.chunk.len() == CHUNK_BYTES {
            self.write_chunk(false)?;
        }
        let len = bytes.len().min(CHUNK_BYTES - self.chunk.len());
        self.chunk.extend_from_slice(&bytes[..len]);
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Decrypts the output of [`EncryptingWriter`].
pub(crate) struct DecryptingReader<'a, R> {
    input: R,
    keys: &'a StoreKeys,
    stream: Vec<u8>,
    chunk: Vec<u8>,
    position: usize,
    number: u64,
    finished: bool,
}

impl<'a, R: Read> DecryptingReader<'a, R> {
    pub(crate) fn new(input: R, keys: &'a StoreKeys, stream: &[u8]) -> Self {
        Self {
            input,
            keys,
            stream: stream.to_vec(),
            chunk: Vec::new(),
            position: 0,
            number: 0,
            finished: false,
        }
    }

    fn read_chunk(&mut self) -> io::Result<()> {
        let mut header = [0; 5];
        self.input.read_exact(&mut header)?;
        let [last, length @ ..] = header;
        let length = u32::from_le_bytes(length) as usize;
        if length > 2 * CHUNK_BYTES {
            return Err(invalid_data("snapshot chunk exceeds the maximum size"));
        }
        let mut ciphertext = vec![0; length];
        self.input.read_exact(&mut ciphertext)?;
        let last = last == 1;
        let context = context(&self.stream, self.number, last);
        let plaintext = self.keys.decrypt(&context, &ciphertext);
        self.chunk = plaintext.map_err(|error| match error {
            StoreKeyError::Corrupt => invalid_data(&error.to_string()),
            // The data may be intact, so a node that lacks the key must not treat it as corrupt.
            other => io::Error::other(other),
        })?;
        self.position = 0;
        self.number += 1;
        self.finished = last;
        Ok(())
    }
}

impl<R: Read> Read for DecryptingReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.position == self.chunk.len() {
            if self.finished {
                return Ok(0);
            }
            self.read_chunk()?;
        }
        let rest = &self.chunk[self.position..];
        let len = rest.len().min(buffer.len());
        buffer[..len].copy_from_slice(&rest[..len]);
        self.position += len;
        Ok(len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encrypt(keys: &StoreKeys, contents: &[u8]) -> Vec<u8> {
        let mut output = Vec::new();
        let mut writer = EncryptingWriter::new(&mut output, keys, b"one");
        writer.write_all(contents).unwrap();
        writer.finish().unwrap();
        output
    }

    fn decrypt(keys: &StoreKeys, stream: &[u8], ciphertext: &[u8]) -> io::Result<Vec<u8>> {
        let mut contents = Vec::new();
        DecryptingReader::new(ciphertext, keys, stream).read_to_end(&mut contents)?;
        Ok(contents)
    }

    #[test]
    fn only_complete_stream_decrypts() {
        let keys = StoreKeys::generate();
        for length in [
            0,
            1,
            CHUNK_BYTES - 1,
            CHUNK_BYTES,
            CHUNK_BYTES + 1,
            3 * CHUNK_BYTES,
        ] {
            let contents: Vec<u8> = (0..length).map(|offset| (offset % 251) as u8).collect();
            let ciphertext = encrypt(&keys, &contents);
            assert_eq!(decrypt(&keys, b"one", &ciphertext).unwrap(), contents);
            assert!(decrypt(&keys, b"other", &ciphertext).is_err());
            assert!(decrypt(&keys, b"one", &ciphertext[..ciphertext.len() - 1]).is_err());
            // Drop the first chunk, then everything after it.
            let first = 5 + u32::from_le_bytes(ciphertext[1..5].try_into().unwrap()) as usize;
            if first < ciphertext.len() {
                assert!(decrypt(&keys, b"one", &ciphertext[first..]).is_err());
                assert!(decrypt(&keys, b"one", &ciphertext[..first]).is_err());
            }
        }
    }

    #[test]
    fn missing_key_is_not_corruption() {
        let ciphertext = encrypt(&StoreKeys::generate(), b"x");
        let error = decrypt(&StoreKeys::generate(), b"one", &ciphertext).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::Other);
    }
}
