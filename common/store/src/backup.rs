//! Backup file format: all resources at one revision.
//!
//! A backup consists of a magic number, a header, one LZ4 frame of resources (encrypted if keys are
//! given) and a BLAKE3 hash of all of these. The header and each resource are length-prefixed JSON,
//! which does not depend on the store's formats.
//!
//! A backup contains secrets, so anyone who can read an unencrypted backup can read them. This
//! module only uses the reader or writer that it is given.

use std::io::{self, Read, Write};

use jiff::Timestamp;
use lz4_flex::frame::{FrameDecoder, FrameEncoder};
use serde::{Deserialize, Serialize};
use torii_core::{Resource, Revision};

use crate::disk::encryption::StoreKeys;
use crate::raft::snapshot::encrypted::{DecryptingReader, EncryptingWriter};
use crate::raft::snapshot::framing::{invalid_data, read_frame, write_frame};
use crate::state::View;
use crate::state::digest::Digest;
use crate::version::NewerFormat;

mod record;

const MAGIC: &[u8; 8] = b"TORIIBK2";

/// Backup header. Stored in plaintext, so it can be read without a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// Revision of the backed-up state.
    pub revision: Revision,
    /// Cluster epoch at the time of the backup.
    pub epoch: u64,
    /// Creation time (UTC).
    pub time: Timestamp,
    /// Number of resources.
    pub resources: u64,
    /// Whether a key file is needed to read it.
    pub encrypted: bool,
    /// The number of the cluster version, with which a recovery continues. 0 if it is unknown.
    #[serde(default)]
    pub cluster_version: u32,
}

impl Header {
    /// Describes an unencrypted backup of all resources in `view`.
    pub fn of(view: &View, time: Timestamp) -> Self {
        Self {
            revision: view.revision(),
            epoch: view.epoch(),
            time,
            resources: view.len() as u64,
            encrypted: false,
            cluster_version: view.cluster_version().number(),
        }
    }
}

/// A backup in memory.
#[derive(Clone, Debug, PartialEq)]
pub struct Backup {
    /// Revision, epoch, creation time and resource count.
    pub header: Header,
    /// All resources, ordered by key.
    pub resources: Vec<Resource>,
}

/// Writes `view` as a backup, encrypted if `keys` is set.
///
/// # Errors
/// Returns an error if writing to `output` fails.
pub fn write_view(
    output: impl Write,
    view: &View,
    time: Timestamp,
    keys: Option<&StoreKeys>,
) -> io::Result<()> {
    let header = Header {
        encrypted: keys.is_some(),
        ..Header::of(view, time)
    };
    let resources = view.iter().map(|resource| &**resource);
    write(output, &header, resources, keys)
}

impl Backup {
    /// Writes this backup, encrypted if `keys` is set.
    ///
    /// # Errors
    /// Returns an error if writing to `output` fails.
    pub fn write(&self, output: impl Write, keys: Option<&StoreKeys>) -> io::Result<()> {
        let header = Header {
            encrypted: keys.is_some(),
            ..self.header.clone()
        };
        write(output, &header, self.resources.iter(), keys)
    }

    /// Reads a backup and verifies its checksum.
    ///
    /// # Errors
    /// Returns `InvalidData` if the input is corrupt, truncated or not a backup of format 2,
    /// and `Other` if the required key is missing. [`NewerFormat::find`] identifies the error for a
    /// newer format.
    pub fn read(input: impl Read, keys: Option<&StoreKeys>) -> io::Result<Self> {
        Self::read_and_verify(input, keys).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => invalid_data(
                "the backup is truncated because it was not fully written or copied. Copy it again or use another backup",
            ),
            _ => error,
        })
    }

    fn read_and_verify(input: impl Read, keys: Option<&StoreKeys>) -> io::Result<Self> {
        let mut input = Hashing::new(input);
        let mut magic = [0; 8];
        input.read_exact(&mut magic)?;
        NewerFormat::check_magic(&magic, MAGIC)?;
        if &magic != MAGIC {
            return Err(invalid_data("the file is not a backup"));
        }
        let header_bytes = read_frame(&mut input)?;
        let header: Header = serde_json::from_slice(&header_bytes).map_err(|_| corrupt())?;
        let resources = match (header.encrypted, keys) {
            (false, _) => read_resources(&mut input, header.resources)?,
            (true, Some(keys)) => read_resources(
                DecryptingReader::new(&mut input, keys, &header_bytes),
                header.resources,
            )?,
            (true, None) => {
                return Err(io::Error::other(
                    "the backup is encrypted: provide the key file that it was created with",
                ));
            }
        };
        let digest = input.digest();
        let mut expected = [0; 32];
        input.inner.read_exact(&mut expected)?;
        if digest.as_bytes() != &expected || input.inner.read(&mut [0])? != 0 {
            return Err(corrupt());
        }
        Ok(Self { header, resources })
    }
}

/// Writes `resources` as a backup, encrypted if `keys` is set. `header` must contain the correct
/// resource count.
///
/// # Errors
/// Returns an error if writing to `output` fails.
pub fn write<'a>(
    output: impl Write,
    header: &Header,
    resources: impl Iterator<Item = &'a Resource>,
    keys: Option<&StoreKeys>,
) -> io::Result<()> {
    let mut output = Hashing::new(output);
    output.write_all(MAGIC)?;
    let header = serde_json::to_vec(header)?;
    write_frame(&mut output, &header)?;
    match keys {
        None => write_resources(&mut output, resources).map(drop)?,
        Some(keys) => {
            write_resources(EncryptingWriter::new(&mut output, keys, &header), resources)?
                .finish()?;
        }
    }
    let digest = output.digest();
    output.inner.write_all(digest.as_bytes())?;
    output.inner.flush()
}

fn write_resources<'a, W: Write>(
    output: W,
    resources: impl Iterator<Item = &'a Resource>,
) -> io::Result<W> {
    let mut frame = FrameEncoder::new(output);
    for resource in resources {
        record::write(&mut frame, resource)?;
    }
    frame.finish().map_err(io::Error::other)
}

/// Reads `count` resources and consumes the end of the LZ4 frame, so that the caller can read what
/// follows it.
fn read_resources(input: impl Read, count: u64) -> io::Result<Vec<Resource>> {
    let mut frame = FrameDecoder::new(input);
    let mut resources = Vec::new();
    for _ in 0..count {
        resources.push(record::read(&mut frame)?);
    }
    match frame.read(&mut [0])? {
        0 => Ok(resources),
        _ => Err(invalid_data(
            "the backup contains more resources than its header declares",
        )),
    }
}

fn corrupt() -> io::Error {
    invalid_data("the backup is corrupt")
}

/// Hashes all bytes read or written through it.
struct Hashing<T> {
    inner: T,
    hasher: blake3::Hasher,
}

impl<T> Hashing<T> {
    fn new(inner: T) -> Self {
        Self {
            inner,
            hasher: blake3::Hasher::new(),
        }
    }

    fn digest(&self) -> Digest {
        self.hasher.finalize().into()
    }
}

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.hasher.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl<R: Read> Read for Hashing<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(buffer)?;
        self.hasher.update(&buffer[..read]);
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use torii_core::{ResourceKey, Stamp};

    use super::*;
    use crate::state::State;

    fn view(count: usize) -> View {
        let mut state = State {
            revision: Revision(7),
            ..State::default()
        };
        for number in 0..count {
            state.resources.put(Arc::new(Resource {
                key: ResourceKey::new("Secret", "default", &format!("s{number}")),
                labels: [].into(),
                spec: format!("private {number}").repeat(20).into(),
                created: Stamp::default(),
                modified: Stamp::default(),
            }));
        }
        View::new(state)
    }

    fn backup(count: usize) -> (Vec<u8>, Backup) {
        let view = view(count);
        let mut bytes = Vec::new();
        write_view(&mut bytes, &view, Timestamp::UNIX_EPOCH, None).unwrap();
        let backup = Backup::read(&*bytes, None).unwrap();
        assert!(
            backup
                .resources
                .iter()
                .eq(view.iter().map(|resource| &**resource))
        );
        (bytes, backup)
    }

    #[test]
    fn backup_round_trips() {
        for count in [0, 1, 3000] {
            let (_, backup) = backup(count);
            assert_eq!(backup.header.resources, count as u64);
            assert_eq!(backup.header.revision, Revision(7));
        }
    }

    #[test]
    fn read_detects_any_altered_or_missing_byte() {
        let (bytes, _) = backup(3);
        for offset in 0..bytes.len() {
            let mut corrupted = bytes.clone();
            corrupted[offset] ^= 1;
            assert!(Backup::read(&*corrupted, None).is_err(), "byte {offset}");
            let error = Backup::read(&bytes[..offset], None)
                .unwrap_err()
                .to_string();
            assert!(error.contains("truncated"), "{offset} bytes: {error}");
        }
        assert!(Backup::read(&*[&bytes[..], b"x"].concat(), None).is_err());
    }

    #[test]
    fn newer_format_is_not_reported_as_corrupt() {
        let (mut bytes, _) = backup(3);
        bytes[7] += 1;
        let error = Backup::read(&*bytes, None).unwrap_err();
        assert!(NewerFormat::find(&error).is_some(), "{error}");
    }

    #[test]
    fn encrypted_backup_rejects_altered_header_despite_valid_hash() {
        let keys = StoreKeys::generate();
        let mut bytes = Vec::new();
        backup(3).1.write(&mut bytes, Some(&keys)).unwrap();
        let revision = bytes.windows(3).position(|window| window == b":7,");
        bytes[revision.unwrap() + 1] = b'8';
        let (contents, hash) = bytes.split_last_chunk_mut::<32>().unwrap();
        *hash = *blake3::hash(contents).as_bytes();
        assert!(Backup::read(&*bytes, Some(&keys)).is_err());
    }

    #[test]
    fn encrypted_backup_requires_its_key() {
        let (_, backup) = backup(100);
        let keys = StoreKeys::generate();
        let mut bytes = Vec::new();
        backup.write(&mut bytes, Some(&keys)).unwrap();
        assert!(!bytes.windows(7).any(|window| window == b"private"));
        let decrypted = Backup::read(&*bytes, Some(&keys)).unwrap();
        assert_eq!(decrypted.resources, backup.resources);
        let missing = Backup::read(&*bytes, None).unwrap_err().to_string();
        assert!(missing.contains("key file"), "{missing}");
        assert!(Backup::read(&*bytes, Some(&StoreKeys::generate())).is_err());
        for offset in 0..bytes.len() {
            let error = Backup::read(&bytes[..offset], Some(&keys)).unwrap_err();
            assert!(
                error.to_string().contains("truncated"),
                "{offset} bytes: {error}"
            );
        }
    }
}
