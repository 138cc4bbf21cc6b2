//! Encrypted streams: the contents of a snapshot or a backup in chunks, each sealed for its place, so that none can be left out, moved or
//! taken from another snapshot.

use std::io::{self, Read, Write};

use crate::disk::encryption::{StoreKeyError, StoreKeys};
use crate::raft::snapshot::framing::invalid;

/// Bytes of contents in a chunk.
const CHUNK: usize = 64 << 10;

/// Returns the context that a chunk is sealed in: what the stream is part of, number, whether it is the last.
fn context(stream: &[u8], number: u64, last: bool) -> Vec<u8> {
    [stream, &number.to_le_bytes(), &[u8::from(last)]].concat()
}

/// Seals what is written. End it with [`EncryptingWriter::finish`].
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
            chunk: Vec::with_capacity(CHUNK),
            number: 0,
        }
    }

    fn seal(&mut self, last: bool) -> io::Result<()> {
        let context = context(&self.stream, self.number, last);
        let sealed = self.keys.seal(&context, &self.chunk);
        let sealed = sealed.map_err(io::Error::other)?;
        let length = u32::try_from(sealed.len()).map_err(io::Error::other)?;
        self.output.write_all(&[u8::from(last)])?;
        self.output.write_all(&length.to_le_bytes())?;
        self.output.write_all(&sealed)?;
        self.chunk.clear();
        self.number += 1;
        Ok(())
    }

    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.seal(true)
    }
}

impl<W: Write> Write for EncryptingWriter<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.chunk.len() == CHUNK {
            self.seal(false)?;
        }
        let taken = bytes.len().min(CHUNK - self.chunk.len());
        self.chunk.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Opens what [`EncryptingWriter`] made.
pub(crate) struct DecryptingReader<'a, R> {
    input: R,
    keys: &'a StoreKeys,
    stream: Vec<u8>,
    chunk: Vec<u8>,
    read: usize,
    number: u64,
    ended: bool,
}

impl<'a, R: Read> DecryptingReader<'a, R> {
    pub(crate) fn new(input: R, keys: &'a StoreKeys, stream: &[u8]) -> Self {
        Self {
            input,
            keys,
            stream: stream.to_vec(),
            chunk: Vec::new(),
            read: 0,
            number: 0,
            ended: false,
        }
    }

    fn open(&mut self) -> io::Result<()> {
        let mut head = [0; 5];
        self.input.read_exact(&mut head)?;
        let [last, length @ ..] = head;
        let length = u32::from_le_bytes(length) as usize;
        if length > 2 * CHUNK {
            return Err(invalid("a chunk of the snapshot is too long"));
        }
        let mut sealed = vec![0; length];
        self.input.read_exact(&mut sealed)?;
        let last = last == 1;
        let context = context(&self.stream, self.number, last);
        let opened = self.keys.unseal(&context, &sealed);
        self.chunk = opened.map_err(|error| match error {
            StoreKeyError::Damaged => invalid(&error.to_string()),
            // The data may be good: a node without the key must not throw them away.
            other => io::Error::other(other),
        })?;
        self.read = 0;
        self.number += 1;
        self.ended = last;
        Ok(())
    }
}

impl<R: Read> Read for DecryptingReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.read == self.chunk.len() {
            if self.ended {
                return Ok(0);
            }
            self.open()?;
        }
        let rest = &self.chunk[self.read..];
        let taken = rest.len().min(buffer.len());
        buffer[..taken].copy_from_slice(&rest[..taken]);
        self.read += taken;
        Ok(taken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sealed(keys: &StoreKeys, contents: &[u8]) -> Vec<u8> {
        let mut output = Vec::new();
        let mut sealing = EncryptingWriter::new(&mut output, keys, b"one");
        sealing.write_all(contents).unwrap();
        sealing.finish().unwrap();
        output
    }

    fn open(keys: &StoreKeys, stream: &[u8], sealed: &[u8]) -> io::Result<Vec<u8>> {
        let mut contents = Vec::new();
        DecryptingReader::new(sealed, keys, stream).read_to_end(&mut contents)?;
        Ok(contents)
    }

    #[test]
    fn a_stream_opens_whole_or_not_at_all() {
        let keys = StoreKeys::generate();
        for length in [0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 3 * CHUNK] {
            let contents: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            let sealed = sealed(&keys, &contents);
            assert_eq!(open(&keys, b"one", &sealed).unwrap(), contents);
            assert!(open(&keys, b"other", &sealed).is_err());
            assert!(open(&keys, b"one", &sealed[..sealed.len() - 1]).is_err());
            // The last chunk alone, or without it.
            let first = 5 + u32::from_le_bytes(sealed[1..5].try_into().unwrap()) as usize;
            if first < sealed.len() {
                assert!(open(&keys, b"one", &sealed[first..]).is_err());
                assert!(open(&keys, b"one", &sealed[..first]).is_err());
            }
        }
    }

    #[test]
    fn a_missing_key_is_not_damage() {
        let sealed = sealed(&StoreKeys::generate(), b"x");
        let error = open(&StoreKeys::generate(), b"one", &sealed).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::Other);
    }
}
