//! Log storage in sled 0.34.7, with the guarantees that sled lacks: a real `fdatasync`, no blob
//! files, checksums and exclusive access.
//!
//! sled's `flush` calls `sync_file_range`, which flushes neither the disk's write cache nor the
//! file size. A sync is therefore sled's flush followed by `fdatasync` on its database file. The
//! sync uses a separate handle, so that no other fsync in the process can consume its error state.
//!
//! sled writes any item larger than a quarter of a segment (128 KiB) to a separate file under
//! `blobs/`, which it never syncs. An item is a whole leaf node, which holds up to 16 values before
//! it splits and a few more during a merge. Records are therefore split into 4 KiB chunks, so that
//! even 20 of them stay well below the limit. A test checks that no blob files appear.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::disk::frame::{HEADER_BYTES, Scan, decode_record, encode_record, invalid_data};
use crate::disk::fs::{sync_and_drop_cache, sync_directory};
use crate::disk::{DiskWrite, LogScan, Slot};
use crate::error::OpenError;
use crate::version::NewerFormat;

/// Name of the only tree.
const TREE: &str = "raft";
/// Maximum number of record bytes in one sled value.
const CHUNK_BYTES: usize = 4096;
/// Approximate limit on the bytes that sled writes between two syncs. Must be below sled's 512 KiB
/// segment size: after a power loss during a larger write, sled has lost previously synced data.
const MAX_BATCH_BYTES: usize = 384 << 10;
/// Size of sled's page cache. Almost all log reads are served from memory.
const CACHE_BYTES: u64 = 16 << 20;
/// Interval between sled's periodic flushes, which is the only time it garbage-collects its file.
const GC_INTERVAL_MS: u64 = 10_000;
/// How long to retry opening a locked directory. sled releases its lock on a background thread
/// shortly after the last handle is dropped, and an exiting process also holds it briefly.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);

/// A sled database in a directory.
pub(crate) struct SledDisk {
    tree: sled::Tree,
    /// Dropping the last handle closes the database and releases its lock.
    db: sled::Db,
    /// sled's database file, opened a second time for `fdatasync`.
    file: File,
}

impl std::fmt::Debug for SledDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SledDisk").finish_non_exhaustive()
    }
}

impl SledDisk {
    /// Opens or creates the database in `dir`.
    ///
    /// # Errors
    /// Returns an error if the directory is unusable or is locked by another process.
    ///
    /// # Panics
    /// sled panics on some corruption instead of returning an error, here and in
    /// [`SledDisk::scan`].
    pub(super) fn open(dir: &Path) -> Result<Self, OpenError> {
        std::fs::create_dir_all(dir).map_err(|error| io_open_error(dir, &error))?;
        let path = dir.join("db");
        let db = open_database(dir, &path)?;
        check_trees(&db).map_err(|error| OpenError::from_io(dir, &error.into()))?;
        let tree = db
            .open_tree(TREE)
            .map_err(|error| sled_open_error(dir, &error))?;
        let file = File::open(&path).map_err(|error| io_open_error(&path, &error))?;
        let disk = Self { tree, db, file };
        disk.sync().map_err(|error| io_open_error(&path, &error))?;
        for directory in [Some(dir), dir.parent()].into_iter().flatten() {
            sync_directory(directory).map_err(|error| io_open_error(directory, &error))?;
        }
        Ok(disk)
    }

    /// Verifies every record and truncates a torn final record.
    ///
    /// # Errors
    /// Returns `InvalidData` if a record is corrupt.
    pub(super) fn scan(&self) -> io::Result<LogScan> {
        let mut log_scan = LogScan {
            vote: self.read_slot(Slot::Vote)?,
            committed: self.read_slot(Slot::Committed)?,
            purged: self.read_slot(Slot::Purged)?,
            owner: self.read_slot(Slot::Owner)?,
            synced: self.read_slot(Slot::Synced)?,
            indexes: None,
        };
        let mut scan = Scan::default();
        let mut record = Vec::new();
        let mut current: Option<u64> = None;
        for item in self.tree.scan_prefix(b"l") {
            let (key, value) = item.map_err(to_io_error)?;
            let (index, chunk) = parse_key(&key)?;
            if current.is_none() && chunk > 0 {
                // Leftover chunks from an interrupted purge.
                continue;
            }
            if current != Some(index) {
                if let Some(previous) = current.replace(index) {
                    scan.verify_next(previous, &record)?;
                }
                record.clear();
            }
            record.extend_from_slice(&value);
        }
        if let Some(index) = current {
            scan.verify_next(index, &record)?;
        }
        let (indexes, torn) = scan.finish();
        log_scan.indexes = indexes;
        if let Some(from) = torn {
            self.write_synced(&[DiskWrite::Truncate { from }])?;
        }
        Ok(log_scan)
    }

    /// Reads a slot.
    ///
    /// # Errors
    /// Returns `InvalidData` if the value is corrupt.
    pub(super) fn read_slot(&self, slot: Slot) -> io::Result<Option<Vec<u8>>> {
        let Some(value) = self.tree.get(slot_key(slot)).map_err(to_io_error)? else {
            return Ok(None);
        };
        let contents = decode_record(slot as u64, &value)
            .map_err(|error| invalid_data(format!("{slot:?}: {error}")))?;
        Ok(Some(contents.to_vec()))
    }

    /// Writes `changes` in small batches and syncs after each, because sled overwrites obsolete
    /// data on the assumption that its earlier writes are durable.
    ///
    /// A crash leaves a prefix of the batches. The last record may then be incomplete, as may the
    /// first if it was being purged.
    ///
    /// # Errors
    /// After an error, the state of writes since the last sync is unknown and the database must not
    /// be used again.
    pub(super) fn write_synced(&self, changes: &[DiskWrite]) -> io::Result<()> {
        for batch in self.split_batches(changes)? {
            self.tree.apply_batch(batch).map_err(to_io_error)?;
            self.sync()?;
        }
        Ok(())
    }

    fn split_batches(&self, changes: &[DiskWrite]) -> io::Result<Vec<sled::Batch>> {
        let mut splitter = BatchSplitter::default();
        for change in changes {
            match change {
                DiskWrite::Append { index, record } => {
                    for (chunk, chunk_bytes) in
                        (0_u32..).zip(encode_record(*index, record).chunks(CHUNK_BYTES))
                    {
                        let batch = splitter.batch_for(write_cost(chunk_bytes.len()));
                        batch.insert(&chunk_key(*index, chunk), chunk_bytes);
                    }
                }
                // Delete from the end, so that a crash leaves no gap.
                DiskWrite::Truncate { from } => {
                    for item in self
                        .tree
                        .range(chunk_key(*from, 0)..=chunk_key(u64::MAX, u32::MAX))
                        .rev()
                    {
                        splitter.remove(item)?;
                    }
                }
                DiskWrite::Purge { to } => {
                    for item in self.tree.range(chunk_key(0, 0)..=chunk_key(*to, u32::MAX)) {
                        splitter.remove(item)?;
                    }
                }
                DiskWrite::Set { slot, value } => {
                    let batch = splitter.batch_for(write_cost(value.len()));
                    batch.insert(slot_key(*slot), encode_record(*slot as u64, value));
                }
            }
        }
        Ok(splitter.finish())
    }

    /// Makes all previous writes survive a power loss.
    ///
    /// # Errors
    /// See [`SledDisk::write_synced`].
    pub(super) fn sync(&self) -> io::Result<()> {
        self.db.flush().map_err(to_io_error)?;
        self.file.sync_data()
    }

    /// Reads a log record. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// Returns `InvalidData` if the record is corrupt.
    pub(super) fn read(&self, index: u64) -> io::Result<Option<Bytes>> {
        let mut record = Vec::new();
        for item in self.tree.scan_prefix(&chunk_key(index, 0)[..9]) {
            let (_, value) = item.map_err(to_io_error)?;
            record.extend_from_slice(&value);
        }
        if record.is_empty() {
            return Ok(None);
        }
        decode_record(index, &record)?;
        Ok(Some(Bytes::from(record).slice(HEADER_BYTES..)))
    }
}

/// Splits changes into size-limited sled batches.
#[derive(Default)]
struct BatchSplitter {
    full: Vec<sled::Batch>,
    last: sled::Batch,
    /// Estimated bytes that sled will write for the last batch.
    bytes: usize,
}

impl BatchSplitter {
    /// Returns the batch to use for a change that makes sled write `bytes` bytes.
    fn batch_for(&mut self, bytes: usize) -> &mut sled::Batch {
        if self.bytes + bytes > MAX_BATCH_BYTES {
            self.full.push(std::mem::take(&mut self.last));
            self.bytes = 0;
        }
        self.bytes += bytes;
        &mut self.last
    }

    fn remove(&mut self, item: sled::Result<(sled::IVec, sled::IVec)>) -> io::Result<()> {
        let (key, value) = item.map_err(to_io_error)?;
        self.batch_for(write_cost(value.len())).remove(key);
        Ok(())
    }

    fn finish(mut self) -> Vec<sled::Batch> {
        self.full.push(self.last);
        self.full
    }
}

/// Estimates the bytes that sled writes to insert or remove a value, including repeated rewrites of
/// its leaf. Based on measurements.
fn write_cost(length: usize) -> usize {
    5 * length + 400
}

/// Opens the database whose data file is `file`. Retries briefly while it is locked.
fn open_database(dir: &Path, file: &Path) -> Result<sled::Db, OpenError> {
    let config = sled::Config::new()
        .path(dir)
        .cache_capacity(CACHE_BYTES)
        .flush_every_ms(Some(GC_INTERVAL_MS));
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        if file.exists() {
            let synced = File::open(file).and_then(|file| sync_and_drop_cache(&file));
            synced.map_err(|error| io_open_error(file, &error))?;
        }
        match config.open() {
            Err(error) if is_locked(&error) && Instant::now() < deadline => {
                std::thread::sleep(Duration::from_millis(10));
            }
            Err(error) if is_locked(&error) => {
                return Err(OpenError::Io {
                    path: dir.to_owned(),
                    reason: "it is locked by another process. Stop that process or use a different data directory"
                        .to_owned(),
                });
            }
            opened => return opened.map_err(|error| sled_open_error(dir, &error)),
        }
    }
}

/// Checks that the database has no tree that this build would ignore.
fn check_trees(db: &sled::Db) -> Result<(), NewerFormat> {
    let is_unknown = |name: &sled::IVec| *name != db.name() && name.as_ref() != TREE.as_bytes();
    match db.tree_names().into_iter().find(is_unknown) {
        Some(name) => Err(NewerFormat(format!("unknown tree {}", name.escape_ascii()))),
        None => Ok(()),
    }
}

/// Returns whether the database is locked. sled reports this only in the error message.
fn is_locked(error: &sled::Error) -> bool {
    matches!(error, sled::Error::Io(error) if error.to_string().contains("could not acquire lock"))
}

/// Builds a key that sorts in log order: `l`, index, chunk number.
fn chunk_key(index: u64, chunk: u32) -> [u8; 13] {
    let mut key = [b'l'; 13];
    key[1..9].copy_from_slice(&index.to_be_bytes());
    key[9..].copy_from_slice(&chunk.to_be_bytes());
    key
}

/// Parses the index and chunk number from a key. A missing chunk is detected by the record's
/// length.
fn parse_key(key: &[u8]) -> io::Result<(u64, u32)> {
    let fields = key.get(1..).and_then(|key| key.split_first_chunk());
    match fields.map(|(index, chunk)| (index, chunk.try_into())) {
        Some((index, Ok(chunk))) => Ok((u64::from_be_bytes(*index), u32::from_be_bytes(chunk))),
        _ => Err(invalid_data(format!("invalid log key {key:?}"))),
    }
}

fn slot_key(slot: Slot) -> &'static [u8] {
    match slot {
        Slot::Vote => b"s/vote",
        Slot::Committed => b"s/committed",
        Slot::Purged => b"s/purged",
        Slot::Owner => b"s/owner",
        Slot::Synced => b"s/synced",
        Slot::Frame => b"s/frame",
    }
}

fn to_io_error(error: sled::Error) -> io::Error {
    match error {
        sled::Error::Io(error) => error,
        error @ sled::Error::Corruption { .. } => invalid_data(error.to_string()),
        error => io::Error::other(error),
    }
}

fn io_open_error(path: &Path, error: &dyn std::fmt::Display) -> OpenError {
    OpenError::Io {
        path: path.to_owned(),
        reason: error.to_string(),
    }
}

fn sled_open_error(path: &Path, error: &sled::Error) -> OpenError {
    match error {
        sled::Error::Corruption { .. } => OpenError::Corrupt {
            path: path.to_owned(),
            reason: error.to_string(),
        },
        _ => io_open_error(path, error),
    }
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod power_loss_tests;
