//! Log in sled 0.34.7, with what sled leaves open closed: real `fdatasync`, no blob files, checksums, one owner.
//!
//! sled's `flush` is `sync_file_range`, which does not reach the disk's cache nor the file's size. So a sync is sled's
//! flush followed by our own `fdatasync` of its one database file, through a handle of our own (whose error state no
//! other fsync of the process can consume).
//!
//! sled writes an item that is larger than a quarter of a segment (128 KiB) to a file of its own under `blobs/`, which
//! it never syncs. An item is a whole leaf: up to 16 values before it splits, some more while it merges. Therefore
//! records are cut into chunks of 4 KiB: 20 of them stay far below the bound. A test looks for blob files.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::disk::frame::{HEADER, Scan, invalid, open_record, seal_record};
use crate::disk::fs::{settle, sync_directory};
use crate::disk::{DiskWrite, LogScan, Slot};
use crate::error::OpenError;

/// Bytes of a record in one value.
const CHUNK: usize = 4096;
/// Bytes that sled may write for one portion, about, of much that it takes: less than a segment of 512 KiB. After a power
/// loss in the middle of more, sled has come back without what it had synced before.
const PORTION: usize = 384 << 10;
/// sled's page cache. The log is read from memory nearly always.
const CACHE: u64 = 16 << 20;
/// Milliseconds between sled's garbage collections in its file. It collects only in its periodic flush.
const COLLECT_MS: u64 = 10_000;
/// Time for which a folder that somebody holds is asked for again. sled lets go of its lock on a thread of its own, a moment
/// after the last handle is gone; and so does a process that is just ending.
const LOCKED: Duration = Duration::from_secs(3);

/// A folder with one sled database.
pub(crate) struct SledDisk {
    tree: sled::Tree,
    /// The last handle closes the database and lets go of its lock.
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
    /// Opens or creates the database in `folder`.
    ///
    /// # Errors
    /// When the folder cannot be used, or is held by another process.
    ///
    /// # Panics
    /// sled panics on some damage instead of reporting it; [`SledDisk::scan`] too.
    pub(super) fn open(folder: &Path) -> Result<Self, OpenError> {
        std::fs::create_dir_all(folder).map_err(|error| unusable(folder, &error))?;
        let path = folder.join("db");
        let db = database(folder, &path)?;
        let tree = db
            .open_tree("raft")
            .map_err(|error| opening(folder, &error))?;
        let file = File::open(&path).map_err(|error| unusable(&path, &error))?;
        let disk = Self { tree, db, file };
        disk.sync().map_err(|error| unusable(&path, &error))?;
        for directory in [Some(folder), folder.parent()].into_iter().flatten() {
            sync_directory(directory).map_err(|error| unusable(directory, &error))?;
        }
        Ok(disk)
    }

    /// Reads every record once and verifies it. A last one that is not whole is cut.
    ///
    /// # Errors
    /// `InvalidData` when a record is damaged.
    pub(super) fn scan(&self) -> io::Result<LogScan> {
        let mut found = LogScan {
            vote: self.slot(Slot::Vote)?,
            committed: self.slot(Slot::Committed)?,
            purged: self.slot(Slot::Purged)?,
            owner: self.slot(Slot::Owner)?,
            synced: self.slot(Slot::Synced)?,
            indexes: None,
        };
        let mut scan = Scan::default();
        let mut record = Vec::new();
        let mut current: Option<u64> = None;
        for item in self.tree.scan_prefix(b"l") {
            let (key, value) = item.map_err(other)?;
            let (index, chunk) = parse_key(&key)?;
            if current.is_none() && chunk > 0 {
                // What a purge left that was interrupted.
                continue;
            }
            if current != Some(index) {
                if let Some(before) = current.replace(index) {
                    scan.next(before, &record)?;
                }
                record.clear();
            }
            record.extend_from_slice(&value);
        }
        if let Some(index) = current {
            scan.next(index, &record)?;
        }
        let (indexes, torn) = scan.end();
        found.indexes = indexes;
        if let Some(from) = torn {
            self.take(&[DiskWrite::Truncate { from }])?;
        }
        Ok(found)
    }

    /// A small value.
    ///
    /// # Errors
    /// `InvalidData` when it is damaged.
    pub(super) fn slot(&self, slot: Slot) -> io::Result<Option<Vec<u8>>> {
        let Some(value) = self.tree.get(slot_key(slot)).map_err(other)? else {
            return Ok(None);
        };
        let contents = open_record(slot as u64, &value)
            .map_err(|error| invalid(format!("{slot:?}: {error}")))?;
        Ok(Some(contents.to_vec()))
    }

    /// Writes and syncs changes portion by portion: sled writes over what it needs no more, and trusts that what it wrote
    /// before has arrived. An interruption leaves the first of them, and maybe a record that is not whole at the end, or at
    /// the start if it was being purged.
    ///
    /// # Errors
    /// Nothing is known of what was written since the last sync: the database must not be used any more.
    pub(super) fn take(&self, changes: &[DiskWrite]) -> io::Result<()> {
        for portion in self.portions(changes)? {
            self.tree.apply_batch(portion).map_err(other)?;
            self.sync()?;
        }
        Ok(())
    }

    fn portions(&self, changes: &[DiskWrite]) -> io::Result<Vec<sled::Batch>> {
        let mut portions = Portions::default();
        for change in changes {
            match change {
                DiskWrite::Append { index, record } => {
                    for (chunk, part) in (0_u32..).zip(seal_record(*index, record).chunks(CHUNK)) {
                        let portion = portions.with_room(written(part.len()));
                        portion.insert(&key(*index, chunk), part);
                    }
                }
                // What is left must have no hole.
                DiskWrite::Truncate { from } => {
                    for item in self
                        .tree
                        .range(key(*from, 0)..=key(u64::MAX, u32::MAX))
                        .rev()
                    {
                        portions.remove(item)?;
                    }
                }
                DiskWrite::Purge { to } => {
                    for item in self.tree.range(key(0, 0)..=key(*to, u32::MAX)) {
                        portions.remove(item)?;
                    }
                }
                DiskWrite::Set { slot, value } => {
                    let portion = portions.with_room(written(value.len()));
                    portion.insert(slot_key(*slot), seal_record(*slot as u64, value));
                }
            }
        }
        Ok(portions.all())
    }

    /// Makes everything written so far survive a power loss.
    ///
    /// # Errors
    /// As [`SledDisk::take`].
    pub(super) fn sync(&self) -> io::Result<()> {
        self.db.flush().map_err(other)?;
        self.file.sync_data()
    }

    /// Reads a record of the log; `None`: there is none.
    ///
    /// # Errors
    /// `InvalidData` when it is damaged.
    pub(super) fn read(&self, index: u64) -> io::Result<Option<Bytes>> {
        let mut record = Vec::new();
        for item in self.tree.scan_prefix(&key(index, 0)[..9]) {
            let (_, value) = item.map_err(other)?;
            record.extend_from_slice(&value);
        }
        if record.is_empty() {
            return Ok(None);
        }
        open_record(index, &record)?;
        Ok(Some(Bytes::from(record).slice(HEADER..)))
    }
}

/// Changes, cut into portions.
#[derive(Default)]
struct Portions {
    full: Vec<sled::Batch>,
    last: sled::Batch,
    /// Bytes that sled will write for the last one, about.
    bytes: usize,
}

impl Portions {
    /// The portion for a change that makes sled write so many bytes.
    fn with_room(&mut self, bytes: usize) -> &mut sled::Batch {
        if self.bytes + bytes > PORTION {
            self.full.push(std::mem::take(&mut self.last));
            self.bytes = 0;
        }
        self.bytes += bytes;
        &mut self.last
    }

    fn remove(&mut self, item: sled::Result<(sled::IVec, sled::IVec)>) -> io::Result<()> {
        let (key, value) = item.map_err(other)?;
        self.with_room(written(value.len())).remove(key);
        Ok(())
    }

    fn all(mut self) -> Vec<sled::Batch> {
        self.full.push(self.last);
        self.full
    }
}

/// Bytes that sled writes, about, for a value that comes or goes: it writes a leaf anew again and again meanwhile. Measured.
fn written(length: usize) -> usize {
    5 * length + 400
}

/// The database, whose file has this path; waits a little for whoever still holds it.
fn database(folder: &Path, file: &Path) -> Result<sled::Db, OpenError> {
    let config = sled::Config::new()
        .path(folder)
        .cache_capacity(CACHE)
        .flush_every_ms(Some(COLLECT_MS));
    let end = Instant::now() + LOCKED;
    loop {
        if file.exists() {
            let settled = File::open(file).and_then(|file| settle(&file));
            settled.map_err(|error| unusable(file, &error))?;
        }
        match config.open() {
            Err(error) if locked(&error) && Instant::now() < end => {
                std::thread::sleep(Duration::from_millis(10));
            }
            Err(error) if locked(&error) => {
                return Err(OpenError::Io {
                    path: folder.to_owned(),
                    reason: "another process runs with it: stop that one, or choose another data folder for this one"
                        .to_owned(),
                });
            }
            opened => return opened.map_err(|error| opening(folder, &error)),
        }
    }
}

/// Whether another handle holds the database. sled says so in words only.
fn locked(error: &sled::Error) -> bool {
    matches!(error, sled::Error::Io(error) if error.to_string().contains("could not acquire lock"))
}

/// `l`, index, chunk: in order of the log.
fn key(index: u64, chunk: u32) -> [u8; 13] {
    let mut key = [b'l'; 13];
    key[1..9].copy_from_slice(&index.to_be_bytes());
    key[9..].copy_from_slice(&chunk.to_be_bytes());
    key
}

/// Index and chunk in a key. A missing chunk shows in the length of the record.
fn parse_key(key: &[u8]) -> io::Result<(u64, u32)> {
    let parts = key.get(1..).and_then(|key| key.split_first_chunk());
    match parts.map(|(index, chunk)| (index, chunk.try_into())) {
        Some((index, Ok(chunk))) => Ok((u64::from_be_bytes(*index), u32::from_be_bytes(chunk))),
        _ => Err(invalid(format!("key {key:?} is not of the log"))),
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

fn other(error: sled::Error) -> io::Error {
    match error {
        sled::Error::Io(error) => error,
        error @ sled::Error::Corruption { .. } => invalid(error.to_string()),
        error => io::Error::other(error),
    }
}

fn unusable(path: &Path, error: &dyn std::fmt::Display) -> OpenError {
    OpenError::Io {
        path: path.to_owned(),
        reason: error.to_string(),
    }
}

fn opening(path: &Path, error: &sled::Error) -> OpenError {
    match error {
        sled::Error::Corruption { .. } => OpenError::Damaged {
            path: path.to_owned(),
            reason: error.to_string(),
        },
        _ => unusable(path, error),
    }
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod power_loss_tests;
