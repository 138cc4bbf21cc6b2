//! The file of a snapshot: magic, length of the header, header, one encrypted LZ4 frame of length-prefixed parts (a table
//! of contents, then resources, answered idempotency keys, audit records, a backup that is being restored, recent
//! batches), CRC-32 of all of it.

use std::io::{self, BufReader, BufWriter, Read, Seek as _, SeekFrom, Write};
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use lz4_flex::frame::{FrameDecoder, FrameEncoder};
use serde::{Deserialize, Serialize};
use torii_resource::{Resource, Revision};

use crate::disk::codec;
use crate::disk::encryption::StoreKeys;
use crate::disk::fs::{File, StoreDir};
use crate::raft::snapshot::encrypted::{DecryptingReader, EncryptingWriter};
use crate::raft::snapshot::framing::{invalid, read_part, write_part};
use crate::raft::types::SnapshotMeta;
use crate::sim::failpoint;
use crate::state::audit::AuditLog;
use crate::state::digest::Digest;
use crate::state::{Staged, State};
use crate::watch::RetainedBatches;

const MAGIC: &[u8; 8] = b"TORIISN4";

/// State and history in a snapshot.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Saved {
    /// The replicated state.
    pub(crate) state: State,
    /// The batches that led to it, as far as they are kept.
    pub(crate) history: RetainedBatches,
}

/// Table of contents, in front of the other parts.
#[derive(Serialize, Deserialize)]
struct Contents {
    revision: Revision,
    epoch: u64,
    marks: Vec<(String, Bytes)>,
    resources: u64,
    answered: u64,
    /// Chain value in front of the oldest audit record.
    audited_before: Digest,
    audited: u64,
    /// Restore, parts, resources.
    staged: Option<(u64, u32, u64)>,
    batches: u64,
    digest: Digest,
}

impl Contents {
    fn of(saved: &Saved) -> Self {
        let state = &saved.state;
        let marks = state.marks.iter();
        Self {
            revision: state.revision,
            epoch: state.epoch,
            marks: marks
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect(),
            resources: state.resources.len() as u64,
            answered: state.answered.iter().count() as u64,
            audited_before: state.trail.before(),
            audited: state.trail.records().len() as u64,
            staged: state
                .staged
                .as_ref()
                .map(|staged| (staged.restore, staged.parts, staged.resources.len() as u64)),
            batches: saved.history.recent.len() as u64,
            digest: state.digest(),
        }
    }
}

/// Writes a snapshot and makes its contents durable.
///
/// # Errors
/// When the disk refuses.
pub(super) fn write(
    folder: &dyn StoreDir,
    name: &str,
    meta: &SnapshotMeta,
    saved: &Saved,
    keys: &StoreKeys,
) -> io::Result<()> {
    let mut output = Summing {
        inner: BufWriter::new(Sparing {
            file: folder.create(name)?,
            folder,
        }),
        sum: crc32fast::Hasher::new(),
    };
    output.write_all(MAGIC)?;
    write_part(&mut output, meta)?;
    let sealing = EncryptingWriter::new(&mut output, keys, &stream(meta)?);
    let mut frame = FrameEncoder::new(sealing);
    write_parts(&mut frame, saved)?;
    failpoint::reach("snapshot-write");
    frame.finish()?.finish()?;
    let sum = output.sum.finalize();
    let mut file = output.inner;
    file.write_all(&sum.to_le_bytes())?;
    file.into_inner()
        .map_err(io::IntoInnerError::into_error)?
        .file
        .sync()
}

fn write_parts(output: &mut impl Write, saved: &Saved) -> io::Result<()> {
    let state = &saved.state;
    write_part(output, &Contents::of(saved))?;
    for resource in state.resources.iter() {
        write_part(output, &**resource)?;
    }
    for answer in state.answered.iter() {
        write_part(output, answer)?;
    }
    for record in state.trail.records() {
        write_part(output, &**record)?;
    }
    for resource in state
        .staged
        .iter()
        .flat_map(|staged| staged.resources.values())
    {
        write_part(output, &**resource)?;
    }
    let history = &saved.history;
    for batch in &history.recent {
        write_part(output, &**batch)?;
    }
    // An earlier version reads up to here.
    write_part(
        output,
        &(history.written_since, history.written.len() as u64),
    )?;
    for batch in &history.written {
        write_part(output, &**batch)?;
    }
    Ok(())
}

/// Returns the context that the encrypted part is sealed in: it belongs to this snapshot only.
fn stream(meta: &SnapshotMeta) -> io::Result<Vec<u8>> {
    let meta = codec::encode(meta).map_err(io::Error::other)?;
    Ok(Digest::of(&[b"snapshot", &meta]).as_bytes().to_vec())
}

/// Verifies a snapshot and reads it.
///
/// # Errors
/// `InvalidData` when it is damaged.
pub(super) fn load(
    folder: &dyn StoreDir,
    name: &str,
    keys: &StoreKeys,
) -> io::Result<(SnapshotMeta, Saved)> {
    let (meta, input) = open(folder, name)?;
    let mut frame = FrameDecoder::new(DecryptingReader::new(input, keys, &stream(&meta)?));
    Ok((meta, read_parts(&mut frame)?))
}

/// Verifies a snapshot's checksum and reads what can be read without a key.
///
/// # Errors
/// `InvalidData` when it is damaged.
pub(super) fn open(
    folder: &dyn StoreDir,
    name: &str,
) -> io::Result<(SnapshotMeta, impl Read + use<>)> {
    let mut input = BufReader::new(folder.open(name)?);
    let length = verify(&mut input)?;
    input.seek(SeekFrom::Start(MAGIC.len() as u64))?;
    let mut input = input.take(length - MAGIC.len() as u64);
    Ok((read_part(&mut input)?, input))
}

fn read_parts(input: &mut impl Read) -> io::Result<Saved> {
    let contents: Contents = read_part(input)?;
    let mut state = State {
        revision: contents.revision,
        epoch: contents.epoch,
        marks: contents.marks.into_iter().collect(),
        trail: AuditLog::starting_at(contents.audited_before),
        ..State::default()
    };
    for _ in 0..contents.resources {
        state.resources.put(Arc::new(read_part(input)?));
    }
    for _ in 0..contents.answered {
        state.answered.push(read_part(input)?);
    }
    for _ in 0..contents.audited {
        state.trail.push(Arc::new(read_part(input)?));
    }
    if let Some((restore, parts, resources)) = contents.staged {
        let mut staged = Staged {
            restore,
            parts,
            resources: OrdMap::new(),
        };
        for _ in 0..resources {
            let resource: Resource = read_part(input)?;
            let key = resource.key.clone();
            staged.resources.insert(key, Arc::new(resource));
        }
        state.staged = Some(staged);
    }
    if state.digest() != contents.digest {
        return Err(invalid("the snapshot does not hold what was put into it"));
    }
    let mut history = RetainedBatches::default();
    for _ in 0..contents.batches {
        history.recent.push(Arc::new(read_part(input)?));
    }
    let written: (Option<Revision>, u64) = match read_part(input) {
        // An earlier version wrote it: the checksum says that nothing is missing.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => (None, 0),
        written => written?,
    };
    history.written_since = written.0;
    for _ in 0..written.1 {
        history.written.push(Arc::new(read_part(input)?));
    }
    Ok(Saved { state, history })
}

/// Checks magic and checksum; the length without the checksum.
fn verify(input: &mut BufReader<File>) -> io::Result<u64> {
    let length = input.get_ref().length()?;
    let Some(length) = length
        .checked_sub(4)
        .filter(|length| *length > MAGIC.len() as u64)
    else {
        return Err(invalid("the snapshot is cut"));
    };
    let mut sum = Summing {
        inner: io::sink(),
        sum: crc32fast::Hasher::new(),
    };
    let mut magic = [0; 8];
    input.read_exact(&mut magic)?;
    if &magic != MAGIC {
        return Err(invalid("the file is not a snapshot of this version"));
    }
    sum.write_all(&magic)?;
    io::copy(&mut input.take(length - MAGIC.len() as u64), &mut sum)?;
    let mut expected = [0; 4];
    input.read_exact(&mut expected)?;
    if u32::from_le_bytes(expected) == sum.sum.finalize() {
        Ok(length)
    } else {
        Err(invalid("the snapshot has a wrong checksum"))
    }
}

/// Stops before the disk is full: the log's part of this node could not go on with a full one.
struct Sparing<'a> {
    file: File,
    folder: &'a dyn StoreDir,
}

impl Write for Sparing<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.folder.check_room()?;
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Computes the checksum of what passes.
struct Summing<W> {
    inner: W,
    sum: crc32fast::Hasher,
}

impl<W: Write> Write for Summing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.sum.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
