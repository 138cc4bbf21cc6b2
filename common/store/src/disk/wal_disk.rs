//! The production [`Disk`]: a write-ahead log (WAL) in front of sled.
//!
//! Changes go to the WAL and are durable after one `fdatasync`. Most log entries never leave the
//! WAL, because a snapshot replaces them before it fills up. When a segment is needed for reuse, a
//! background thread flushes its live contents to sled. The last batch of a flush records the last
//! frame number, so startup knows which frames sled is missing.

mod coalesce;
mod index;

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;

use crate::disk::codec;
use crate::disk::frame::invalid_data;
use crate::disk::fs::free_bytes;
use crate::disk::sled::SledDisk;
use crate::disk::wal::{self, FrameLocation, SEGMENT_BYTES, Wal};
use crate::disk::wal_disk::coalesce::flush_batch;
use crate::disk::wal_disk::index::{RecordLocation, WalIndex};
use crate::disk::{Disk, DiskWrite, LogScan, Slot};
use crate::error::OpenError;
use crate::sim::failpoint;

/// File name of the WAL in sled's directory.
const WAL_FILE: &str = "journal";
/// Maximum number of WAL segments (126 MiB).
const MAX_SEGMENTS: usize = 14;
/// A segment with at most this many live bytes is cheap to flush, so the WAL does not grow to avoid
/// it.
const CHEAP_FLUSH_BYTES: usize = 512 << 10;
/// Free disk space required to flush to sled.
const MIN_FREE_BYTES_TO_FLUSH: u64 = 6 * SEGMENT_BYTES as u64;
/// Free disk space required to grow the WAL.
const MIN_FREE_BYTES_TO_GROW: u64 = 1 << 30;
/// Interval between free space checks while the disk is full.
const DISK_FULL_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A log stored in a directory.
#[derive(Debug)]
pub(crate) struct WalDisk {
    sled: Arc<SledDisk>,
    file: Arc<File>,
    shared: Arc<Shared>,
    /// `None` only during drop.
    flusher: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct Shared {
    dir: PathBuf,
    /// The flusher's own handle on the WAL, so that it cannot consume a sync error that the writer
    /// must see.
    file: File,
    state: Mutex<State>,
    /// Notified on any change that the flusher, or a thread waiting for it, may be waiting for.
    changed: Condvar,
}

#[derive(Debug)]
struct State {
    wal: Wal,
    index: WalIndex,
    /// Segments not yet flushed to sled, oldest first, each with the number of its last frame.
    full_segments: VecDeque<(usize, u64)>,
    /// Segments available for reuse.
    free_segments: Vec<usize>,
    /// Current number of WAL segments.
    segment_count: usize,
    /// Maximum number of WAL segments.
    max_segments: usize,
    /// Free disk space in bytes required to flush to sled.
    min_free_bytes: u64,
    /// Flushing is paused because the disk has too little free space.
    low_space: bool,
    /// Writers must not wait for free space.
    shutting_down: bool,
    /// The most recently read frame and its remaining appends, cached because entries are read
    /// sequentially.
    cached_frame: Option<(FrameLocation, Vec<DiskWrite>)>,
    stopped: bool,
    failed: Option<String>,
}

/// Background work for the flusher thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FlusherJob {
    /// Flush the oldest segment to sled.
    Flush,
    /// Add a segment to the WAL.
    Grow,
}

impl WalDisk {
    /// Opens or creates a log and verifies every record.
    ///
    /// # Errors
    /// Returns an error if the directory is unusable, is locked by another process, or contains
    /// corrupt data.
    pub(crate) fn open(dir: &Path) -> Result<(Self, LogScan), OpenError> {
        // sled panics on some corruption instead of returning an error.
        catch_unwind(AssertUnwindSafe(|| Self::open_and_verify(dir))).unwrap_or_else(|_| {
            Err(OpenError::Corrupt {
                path: dir.to_owned(),
                reason: "failed to read the database (see the log for details)".into(),
            })
        })
    }

    fn open_and_verify(dir: &Path) -> Result<(Self, LogScan), OpenError> {
        let sled = SledDisk::open(dir)?;
        let mut scan = sled
            .scan()
            .map_err(|error| OpenError::from_io(dir, &error))?;
        let path = dir.join(WAL_FILE);
        let state = State::open(&sled, &path, &mut scan)
            .map_err(|error| OpenError::from_io(&path, &error))?;
        let sled = Arc::new(sled);
        let file = state.wal.file();
        let flusher_file = wal::reopen(&path).map_err(|error| OpenError::from_io(&path, &error))?;
        let shared = Arc::new(Shared {
            dir: dir.to_owned(),
            file: flusher_file,
            state: Mutex::new(state),
            changed: Condvar::new(),
        });
        let flusher = {
            let sled = Arc::clone(&sled);
            let shared = Arc::clone(&shared);
            std::thread::Builder::new()
                .name("store-flusher".into())
                .spawn(move || shared.run_flusher(&sled))
        };
        let disk = Self {
            sled,
            file,
            shared,
            flusher: Some(flusher.map_err(|error| OpenError::from_io(dir, &error))?),
        };
        Ok((disk, scan))
    }
}

impl Disk for WalDisk {
    fn write(&self, changes: &[DiskWrite]) -> io::Result<()> {
        let frame = codec::encode(&changes).map_err(|error| invalid_data(error.to_string()))?;
        let mut state = self.shared.lock();
        if let Some(reason) = &state.failed {
            return Err(io::Error::other(reason.clone()));
        }
        if !state.wal.fits(frame.len()) || failpoint::ends_wal_segment(state.wal.last_frame()) {
            state = self.shared.rotate_segment(state)?;
        }
        let location = state.wal.write(&frame)?;
        state.index.add_frame(location, changes);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn read(&self, index: u64) -> io::Result<Option<Bytes>> {
        let mut state = self.shared.lock();
        match state.index.find(index) {
            // The frame cannot be overwritten while the lock is held.
            RecordLocation::Frame(location) => state.read(location, index).map(Some),
            RecordLocation::Deleted => Ok(None),
            RecordLocation::Database => {
                drop(state);
                self.sled.read(index)
            }
        }
    }

    fn begin_shutdown(&self) {
        self.shared.lock().shutting_down = true;
        self.shared.changed.notify_all();
    }
}

impl Drop for WalDisk {
    /// Waits for the flusher to exit, so that the directory can be opened again.
    fn drop(&mut self) {
        self.shared.lock().stopped = true;
        self.shared.changed.notify_all();
        if let Some(flusher) = self.flusher.take() {
            // The panic hook has already reported any panic.
            let _ = flusher.join();
        }
    }
}

impl State {
    /// Opens the WAL and merges its unflushed changes into `scan`.
    fn open(sled: &SledDisk, path: &Path, scan: &mut LogScan) -> io::Result<Self> {
        let flushed = sled
            .read_slot(Slot::Frame)?
            .map(|flushed| codec::decode::<u64>(&flushed))
            .transpose()?;
        let (wal, frames) = Wal::open(path, flushed)?;
        if flushed.is_none() {
            // From now on, a missing WAL counts as corruption.
            sled.write_synced(&flush_batch(&[], wal.last_frame() - frames.len() as u64)?)?;
        }
        let file = wal.file();
        let mut index = WalIndex::default();
        let mut full: VecDeque<(usize, u64)> = VecDeque::new();
        for location in frames {
            let changes = read_changes(&file, location)?;
            index.add_frame(location, &changes);
            for change in changes {
                if let DiskWrite::Set { slot, value } = change {
                    scan.set(slot, value);
                }
            }
            match full.back_mut() {
                Some((segment, last_frame)) if *segment == location.segment() => {
                    *last_frame = location.number
                }
                _ => full.push_back((location.segment(), location.number)),
            }
        }
        scan.indexes = index.indexes(scan.indexes.take())?;
        let segments = wal::segment_count(&file)?;
        let free = (0..segments)
            .rev()
            .filter(|segment| full.iter().all(|(full, _)| full != segment))
            .collect();
        // Keep writing to the last segment, so that startup needs no free segment.
        full.pop_back();
        Ok(Self {
            wal,
            index,
            full_segments: full,
            free_segments: free,
            segment_count: segments,
            max_segments: MAX_SEGMENTS,
            min_free_bytes: MIN_FREE_BYTES_TO_FLUSH,
            low_space: false,
            shutting_down: false,
            cached_frame: None,
            stopped: false,
            failed: None,
        })
    }

    /// Closes the active segment.
    fn close_segment(&mut self) {
        if let Some(segment) = self.wal.end_segment() {
            self.full_segments
                .push_back((segment, self.wal.last_frame()));
        }
    }

    /// Returns the next job, or `None` while a segment is free or none is full.
    fn next_job(&self) -> Option<FlusherJob> {
        let (oldest, _) = self.full_segments.front()?;
        if !self.free_segments.is_empty() {
            return None;
        }
        let should_grow = self.segment_count < self.max_segments
            && self.index.live_bytes(*oldest) > CHEAP_FLUSH_BYTES;
        Some(if should_grow {
            FlusherJob::Grow
        } else {
            FlusherJob::Flush
        })
    }

    /// Reads record `index` from a WAL frame.
    fn read(&mut self, location: FrameLocation, index: u64) -> io::Result<Bytes> {
        let has_record = |changes: &[DiskWrite]| find_record(changes, index).is_some();
        let cached = self.cached_frame.take();
        let cached = cached.filter(|(cached, changes)| *cached == location && has_record(changes));
        let mut changes = match cached {
            Some((_, changes)) => changes,
            None => read_changes(&self.wal.file(), location)?,
        };
        let record = find_record(&changes, index);
        // Drop consumed records. They can be megabytes in size and would otherwise stay cached
        // until the next read.
        changes.retain(|change| match change {
            DiskWrite::Append {
                index: record_index,
                ..
            } => *record_index > index,
            _ => false,
        });
        self.cached_frame = (!changes.is_empty()).then_some((location, changes));
        record.ok_or_else(|| invalid_data(format!("record {index} not found in its WAL frame")))
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks while `condition` holds. Returns an error if the flusher has failed.
    fn wait_while<'a>(
        &self,
        state: MutexGuard<'a, State>,
        condition: impl Fn(&State) -> bool,
    ) -> io::Result<MutexGuard<'a, State>> {
        let waited = self
            .changed
            .wait_while(state, |state| condition(state) && state.failed.is_none());
        let state = waited.unwrap_or_else(PoisonError::into_inner);
        match &state.failed {
            Some(reason) => Err(io::Error::other(reason.clone())),
            None => Ok(state),
        }
    }

    /// Switches to another segment, waiting until one is free.
    fn rotate_segment<'a>(
        &self,
        state: MutexGuard<'a, State>,
    ) -> io::Result<MutexGuard<'a, State>> {
        let mut state = self.wait_while(state, |state| {
            state.free_segments.is_empty() && !(state.low_space && state.shutting_down)
        })?;
        let Some(segment) = state.free_segments.pop() else {
            let reason = "no disk space left for the Raft log";
            return Err(io::Error::new(io::ErrorKind::StorageFull, reason));
        };
        state.close_segment();
        state.wal.begin_segment(segment);
        self.changed.notify_all();
        Ok(state)
    }

    /// Runs the flusher until the disk is dropped.
    fn run_flusher(&self, sled: &SledDisk) {
        let mut state = self.lock();
        while !state.stopped && state.failed.is_none() {
            let Some(job) = state.next_job() else {
                let woken = self.changed.wait(state);
                state = woken.unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            drop(state);
            let result = catch_unwind(AssertUnwindSafe(|| match job {
                FlusherJob::Flush => self.flush_oldest(sled),
                FlusherJob::Grow => self.grow(),
            }))
            .unwrap_or_else(|_| Err(io::Error::other("sled panicked")));
            state = self.lock();
            if let Err(error) = result {
                state.failed = Some(format!("failed to flush the WAL to the database: {error}"));
            }
            self.changed.notify_all();
        }
    }

    /// Flushes the live contents of the oldest segment to sled and frees the segment.
    fn flush_oldest(&self, sled: &SledDisk) -> io::Result<()> {
        self.wait_for_disk_space();
        let Some((segment, last_frame)) = self.lock().full_segments.front().copied() else {
            return Ok(());
        };
        if self.lock().stopped {
            return Ok(());
        }
        sled.write_synced(&self.live_changes(segment, last_frame)?)?;
        let mut state = self.lock();
        state.index.mark_flushed(last_frame);
        state.full_segments.pop_front();
        state.free_segments.push(segment);
        Ok(())
    }

    /// Returns the changes to flush from a segment that ends with `last_frame`.
    fn live_changes(&self, segment: usize, last_frame: u64) -> io::Result<Vec<DiskWrite>> {
        let mut changes = Vec::new();
        for location in wal::segment_frames(&self.file, segment, last_frame)? {
            let frame = read_changes(&self.file, location)?;
            changes.extend(frame.into_iter().map(|change| (location.number, change)));
        }
        let changes = {
            let state = self.lock();
            changes.retain(|(number, change)| state.index.is_live(*number, change));
            let changes = changes.into_iter().map(|(_, change)| change);
            // Otherwise the log in sled could temporarily have a gap.
            let purge = state.index.purged().map(|to| DiskWrite::Purge { to });
            changes.chain(purge).collect::<Vec<_>>()
        };
        // Changes that superseded the skipped ones must be durable first.
        self.file.sync_data()?;
        flush_batch(&changes, last_frame)
    }

    /// Waits until there is enough disk space to flush a segment. sled is unusable after a write
    /// fails on a full disk.
    fn wait_for_disk_space(&self) {
        let mut state = self.lock();
        while !state.stopped
            && free_bytes(&self.dir).is_some_and(|free| free < state.min_free_bytes)
        {
            if !std::mem::replace(&mut state.low_space, true) {
                tracing::warn!("disk space is low; pausing WAL flushes");
                self.changed.notify_all();
            }
            let waited = self.changed.wait_timeout(state, DISK_FULL_POLL_INTERVAL);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        state.low_space = false;
    }

    /// Adds a WAL segment if the disk has plenty of space. Otherwise caps the WAL size, so that
    /// more is flushed to sled.
    fn grow(&self) -> io::Result<()> {
        let segments = self.lock().segment_count;
        let low_space = free_bytes(&self.dir).is_some_and(|free| free < MIN_FREE_BYTES_TO_GROW);
        let grown = !low_space && wal::grow(&self.file, segments)?;
        let mut state = self.lock();
        if grown {
            state.segment_count += 1;
            state.free_segments.push(segments);
        } else {
            state.max_segments = segments;
        }
        Ok(())
    }
}

/// Reads and decodes the changes in a frame.
fn read_changes(file: &File, location: FrameLocation) -> io::Result<Vec<DiskWrite>> {
    Ok(codec::decode(&wal::read_frame(file, location)?)?)
}

/// Returns the last record with `index` among a frame's changes.
fn find_record(changes: &[DiskWrite], index: u64) -> Option<Bytes> {
    changes.iter().rev().find_map(|change| match change {
        DiskWrite::Append {
            index: record_index,
            record,
        } if *record_index == index => Some(record.clone()),
        _ => None,
    })
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod power_loss_tests;
