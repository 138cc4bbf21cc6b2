//! Snapshot file format.
//!
//! A file consists of a magic number, a length-prefixed header, one encrypted LZ4 frame, and a
//! CRC-32 of all of these. The frame holds length-prefixed values: a table of contents, resources,
//! cached idempotent results, audit records, any staged restore, and recent batches. In format 5, the
//! cluster version precedes them.

use std::io::{self, BufReader, BufWriter, Read, Seek as _, SeekFrom, Write};
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use lz4_flex::frame::{FrameDecoder, FrameEncoder};
use serde::{Deserialize, Serialize};
use torii_core::{Resource, Revision};

use crate::disk::codec;
use crate::disk::encryption::StoreKeys;
use crate::disk::fs::{File, StoreDir};
use crate::raft::snapshot::encrypted::{DecryptingReader, EncryptingWriter};
use crate::raft::snapshot::framing::{invalid_data, read_value, write_value};
use crate::raft::stored;
use crate::raft::types::SnapshotMeta;
use crate::sim::failpoint;
use crate::state::audit::AuditLog;
use crate::state::digest::Digest;
use crate::state::{Staged, State};
use crate::version::{ClusterVersion, NewerFormat};
use crate::watch::RetainedBatches;

/// The start of the magic number of every format, which a digit follows.
const MAGIC_PREFIX: &[u8] = b"TORIISN";
const MAGIC: &[u8; 8] = b"TORIISN5";
/// The format that is written at cluster version 1.
const MAGIC_V1: &[u8; 8] = b"TORIISN4";

/// Contents of a snapshot: the state and its history.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SnapshotContents {
    /// The replicated state.
    pub(crate) state: State,
    /// Retained batches that lead to `state`.
    pub(crate) history: RetainedBatches,
}

/// The unencrypted header.
#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotHeader {
    #[serde(with = "stored")]
    pub(super) meta: SnapshotMeta,
    /// No longer set, but part of the encryption context of older files.
    snapshot_id: String,
}

/// Table of contents, which precedes the other values.
#[derive(Serialize, Deserialize)]
pub(crate) struct TableOfContents {
    revision: Revision,
    epoch: u64,
    metadata: Vec<(String, Bytes)>,
    resources: u64,
    cached_results: u64,
    /// Chain hash that precedes the oldest audit record.
    audit_chain_start: Digest,
    audit_records: u64,
    /// Restore ID, part count and resource count of a staged restore.
    staged: Option<(u64, u32, u64)>,
    batches: u64,
    digest: Digest,
}

impl TableOfContents {
    fn new(data: &SnapshotContents) -> Self {
        let state = &data.state;
        let metadata = state.metadata.iter();
        Self {
            revision: state.revision,
            epoch: state.epoch,
            metadata: metadata
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect(),
            resources: state.resources.len() as u64,
            cached_results: state.idempotency_cache.iter().count() as u64,
            audit_chain_start: state.audit_log.chain_start(),
            audit_records: state.audit_log.records().len() as u64,
            staged: state
                .staged
                .as_ref()
                .map(|staged| (staged.restore, staged.parts, staged.resources.len() as u64)),
            batches: data.history.recent.len() as u64,
            digest: state.digest(),
        }
    }
}

/// Writes a snapshot file and syncs its contents.
///
/// # Errors
/// Returns any file system error.
pub(super) fn write(
    dir: &dyn StoreDir,
    name: &str,
    meta: &SnapshotMeta,
    data: &SnapshotContents,
    keys: &StoreKeys,
) -> io::Result<()> {
    let mut output = ChecksumWriter {
        inner: BufWriter::new(SpaceCheckingWriter {
            file: dir.create(name)?,
            dir,
        }),
        hasher: crc32fast::Hasher::new(),
    };
    let version = data.state.cluster_version;
    let is_v1 = version == ClusterVersion::V1;
    output.write_all(if is_v1 { MAGIC_V1 } else { MAGIC })?;
    let header = SnapshotHeader {
        meta: meta.clone(),
        snapshot_id: String::new(),
    };
    write_value(&mut output, &header)?;
    let encryptor = EncryptingWriter::new(&mut output, keys, &encryption_context(&header)?);
    let mut frame = FrameEncoder::new(encryptor);
    if !is_v1 {
        write_value(&mut frame, &version)?;
    }
    write_contents(&mut frame, data)?;
    failpoint::kill_if_enabled("snapshot-write");
    frame.finish()?.finish()?;
    let checksum = output.hasher.finalize();
    let mut file = output.inner;
    file.write_all(&checksum.to_le_bytes())?;
    file.into_inner()
        .map_err(io::IntoInnerError::into_error)?
        .file
        .sync()
}

fn write_contents(output: &mut impl Write, data: &SnapshotContents) -> io::Result<()> {
    let state = &data.state;
    write_value(output, &TableOfContents::new(data))?;
    for resource in state.resources.iter() {
        write_value(output, &**resource)?;
    }
    for result in state.idempotency_cache.iter() {
        write_value(output, result)?;
    }
    for record in state.audit_log.records() {
        write_value(output, &**record)?;
    }
    for resource in state
        .staged
        .iter()
        .flat_map(|staged| staged.resources.values())
    {
        write_value(output, &**resource)?;
    }
    let history = &data.history;
    for batch in &history.recent {
        write_value(output, &**batch)?;
    }
    write_value(
        output,
        &(
            history.user_batches_since,
            history.user_batches.len() as u64,
        ),
    )?;
    for batch in &history.user_batches {
        write_value(output, &**batch)?;
    }
    Ok(())
}

/// Returns the encryption context, which binds the encrypted section to this snapshot's metadata.
fn encryption_context(header: &SnapshotHeader) -> io::Result<Vec<u8>> {
    let meta = codec::encode(header).map_err(io::Error::other)?;
    Ok(Digest::from_parts(&[b"snapshot", &meta])
        .as_bytes()
        .to_vec())
}

/// Verifies and reads a snapshot.
///
/// # Errors
/// Returns `InvalidData` if the snapshot is corrupt.
pub(super) fn load(
    dir: &dyn StoreDir,
    name: &str,
    keys: &StoreKeys,
) -> io::Result<(SnapshotMeta, SnapshotContents)> {
    let (header, input) = open(dir, name)?;
    let mut magic = [0; 8];
    dir.open(name)?.read_exact(&mut magic)?;
    let mut frame = FrameDecoder::new(DecryptingReader::new(
        input,
        keys,
        &encryption_context(&header)?,
    ));
    let version = match &magic {
        MAGIC_V1 => ClusterVersion::V1,
        _ => read_value(&mut frame)?,
    };
    let mut contents = read_contents(&mut frame)?;
    contents.state.cluster_version = version;
    Ok((header.meta, contents))
}

/// Verifies a snapshot's checksum and reads its unencrypted header.
///
/// # Errors
/// Returns `InvalidData` if the snapshot is corrupt.
pub(super) fn open(
    dir: &dyn StoreDir,
    name: &str,
) -> io::Result<(SnapshotHeader, impl Read + use<>)> {
    let mut input = BufReader::new(dir.open(name)?);
    let length = verify(&mut input)?;
    input.seek(SeekFrom::Start(MAGIC.len() as u64))?;
    let mut input = input.take(length - MAGIC.len() as u64);
    Ok((read_value(&mut input)?, input))
}

fn read_contents(input: &mut impl Read) -> io::Result<SnapshotContents> {
    let toc: TableOfContents = read_value(input)?;
    let mut state = State {
        revision: toc.revision,
        epoch: toc.epoch,
        metadata: toc.metadata.into_iter().collect(),
        audit_log: AuditLog::starting_at(toc.audit_chain_start),
        ..State::default()
    };
    for _ in 0..toc.resources {
        state.resources.put(Arc::new(read_value(input)?));
    }
    for _ in 0..toc.cached_results {
        state.idempotency_cache.push(read_value(input)?);
    }
    for _ in 0..toc.audit_records {
        state.audit_log.push(Arc::new(read_value(input)?));
    }
    if let Some((restore, parts, resources)) = toc.staged {
        let mut staged = Staged {
            restore,
            parts,
            resources: OrdMap::new(),
        };
        for _ in 0..resources {
            let resource: Resource = read_value(input)?;
            let key = resource.key.clone();
            staged.resources.insert(key, Arc::new(resource));
        }
        state.staged = Some(staged);
    }
    if state.digest() != toc.digest {
        return Err(invalid_data(
            "the snapshot contents do not match its state hash",
        ));
    }
    let mut history = RetainedBatches::default();
    for _ in 0..toc.batches {
        history.recent.push(Arc::new(read_value(input)?));
    }
    let user_history: (Option<Revision>, u64) = match read_value(input) {
        // The checksum has already ruled out truncation.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            return Err(obsolete_format(
                "a snapshot without the history of users' writes",
            ));
        }
        user_history => user_history?,
    };
    history.user_batches_since = user_history.0;
    for _ in 0..user_history.1 {
        history.user_batches.push(Arc::new(read_value(input)?));
    }
    Ok(SnapshotContents { state, history })
}

/// Verifies the magic number and checksum. Returns the file length without the checksum.
fn verify(input: &mut BufReader<File>) -> io::Result<u64> {
    let length = input.get_ref().length()?;
    let Some(length) = length
        .checked_sub(4)
        .filter(|length| *length > MAGIC.len() as u64)
    else {
        return Err(invalid_data("the snapshot is truncated"));
    };
    let mut checksum = ChecksumWriter {
        inner: io::sink(),
        hasher: crc32fast::Hasher::new(),
    };
    let mut magic = [0; 8];
    input.read_exact(&mut magic)?;
    NewerFormat::check_magic(&magic, MAGIC)?;
    if !magic.starts_with(MAGIC_PREFIX) {
        return Err(invalid_data("the file is not a snapshot"));
    }
    checksum.write_all(&magic)?;
    io::copy(&mut input.take(length - MAGIC.len() as u64), &mut checksum)?;
    let mut expected = [0; 4];
    input.read_exact(&mut expected)?;
    if u32::from_le_bytes(expected) != checksum.hasher.finalize() {
        return Err(invalid_data("the snapshot has an invalid checksum"));
    }
    if ![MAGIC, MAGIC_V1].contains(&&magic) {
        return Err(obsolete_format(&format!(
            "snapshot format {}",
            magic.escape_ascii()
        )));
    }
    Ok(length)
}

/// Returns the error for intact data that only development builds read. Its kind is not
/// `InvalidData`, so the directory is not quarantined.
fn obsolete_format(found: &str) -> io::Error {
    io::Error::other(format!(
        "the directory has {found}, which only development builds read: run the build that wrote it, or start with an empty data directory"
    ))
}

/// Fails writes before the disk is full, so that the log still has space.
struct SpaceCheckingWriter<'a> {
    file: File,
    dir: &'a dyn StoreDir,
}

impl Write for SpaceCheckingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.dir.check_free_space()?;
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Computes the CRC-32 of all bytes written through it.
struct ChecksumWriter<W> {
    inner: W,
    hasher: crc32fast::Hasher,
}

impl<W: Write> Write for ChecksumWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.hasher.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contents_without_user_history_are_refused_but_not_corrupt() {
        let mut written = Vec::new();
        let mut user_history = Vec::new();
        write_contents(&mut written, &SnapshotContents::default()).unwrap();
        write_value(&mut user_history, &(None::<Revision>, 0_u64)).unwrap();
        let mut earlier = written.strip_suffix(user_history.as_slice()).unwrap();
        let error = read_contents(&mut earlier).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::Other, "{error}");
    }
}
