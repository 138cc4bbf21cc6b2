//! The disk that a store uses: sled behind a journal.
//!
//! A change goes to the journal, where it is durable after one `fdatasync`, and where most entries of a log end their
//! life: a snapshot takes their place before the journal is full. sled gets what remains of a part of the journal when
//! the part is needed again, from a thread of its own. The last batch says which frame it ends with: so a start knows which
//! frames sled lacks.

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
use crate::disk::frame::invalid;
use crate::disk::fs::free_bytes;
use crate::disk::sled::SledDisk;
use crate::disk::wal::{self, FrameLocation, PART, Wal};
use crate::disk::wal_disk::coalesce::up_to;
use crate::disk::wal_disk::index::{RecordLocation, WalIndex};
use crate::disk::{Disk, DiskWrite, LogScan, Slot};
use crate::error::OpenError;

/// Name of the journal in sled's folder.
const JOURNAL: &str = "journal";
/// Parts that a journal may have: 126 MiB.
const MOST: usize = 14;
/// Bytes that sled takes so quickly that it is not worth another part.
const FEW: usize = 512 << 10;
/// Free bytes on the disk without which sled gets nothing.
const ROOM: u64 = 6 * PART as u64;
/// Free bytes on the disk without which the journal does not grow.
const PLENTY: u64 = 1 << 30;
/// Between two looks at a full disk.
const AGAIN: Duration = Duration::from_secs(1);

/// A folder with a log.
#[derive(Debug)]
pub(crate) struct WalDisk {
    sled: Arc<SledDisk>,
    file: Arc<File>,
    shared: Arc<Shared>,
    /// `None` only while this is dropped.
    mover: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct Shared {
    folder: PathBuf,
    /// The journal, for the thread that moves parts. It must not learn first of an error that whoever writes has to see.
    file: File,
    state: Mutex<State>,
    /// Told of whatever the thread that moves parts, or somebody who waits for it, may want to know.
    changed: Condvar,
}

#[derive(Debug)]
struct State {
    journal: Wal,
    contents: WalIndex,
    /// Parts that hold something that sled lacks, oldest first, and the number of the last frame in each.
    full: VecDeque<(usize, u64)>,
    /// Parts to go on with.
    free: Vec<usize>,
    /// Number of parts that the journal has.
    parts: usize,
    /// Number of parts that the journal may have.
    most: usize,
    /// Free bytes on the disk without which sled gets nothing.
    room: u64,
    /// Parts are not moved: the disk has no room for what sled makes of one.
    scarce: bool,
    /// Nobody shall wait for that room.
    hurried: bool,
    /// The frame that was read last, and what it has behind that: entries are read one after another.
    recent: Option<(FrameLocation, Vec<DiskWrite>)>,
    ended: bool,
    failed: Option<String>,
}

/// Task for the thread that moves parts, behind the back of whoever writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Chore {
    /// Give the oldest part to sled.
    Move,
    /// Add a part to the journal.
    Grow,
}

impl WalDisk {
    /// Opens or creates a log, reads every record once and verifies it.
    ///
    /// # Errors
    /// When the folder cannot be used, is held by another process, or holds damaged data.
    pub(crate) fn open(folder: &Path) -> Result<(Self, LogScan), OpenError> {
        // sled panics on some damage instead of reporting it.
        catch_unwind(AssertUnwindSafe(|| Self::open_whole(folder))).unwrap_or_else(|_| {
            Err(OpenError::Damaged {
                path: folder.to_owned(),
                reason: "the database cannot be read (the log says more)".into(),
            })
        })
    }

    fn open_whole(folder: &Path) -> Result<(Self, LogScan), OpenError> {
        let sled = SledDisk::open(folder)?;
        let mut found = sled.scan().map_err(|error| OpenError::of(folder, &error))?;
        let path = folder.join(JOURNAL);
        let state = State::open(&sled, &path, &mut found);
        let state = state.map_err(|error| OpenError::of(&path, &error))?;
        let sled = Arc::new(sled);
        let file = state.journal.file();
        let again = wal::reopen(&path).map_err(|error| OpenError::of(&path, &error))?;
        let shared = Arc::new(Shared {
            folder: folder.to_owned(),
            file: again,
            state: Mutex::new(state),
            changed: Condvar::new(),
        });
        let mover = {
            let (sled, shared) = (Arc::clone(&sled), Arc::clone(&shared));
            std::thread::Builder::new()
                .name("store-mover".into())
                .spawn(move || shared.work(&sled))
        };
        let disk = Self {
            sled,
            file,
            shared,
            mover: Some(mover.map_err(|error| OpenError::of(folder, &error))?),
        };
        Ok((disk, found))
    }
}

impl Disk for WalDisk {
    fn write(&self, changes: &[DiskWrite]) -> io::Result<()> {
        let frame = codec::encode(&changes).map_err(|error| invalid(error.to_string()))?;
        let mut state = self.shared.lock();
        if let Some(reason) = &state.failed {
            return Err(io::Error::other(reason.clone()));
        }
        if !state.journal.has_room(frame.len()) {
            state = self.shared.turn(state)?;
        }
        let place = state.journal.write(&frame)?;
        state.contents.note(place, changes);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn read(&self, index: u64) -> io::Result<Option<Bytes>> {
        let mut state = self.shared.lock();
        match state.contents.find(index) {
            // Nobody writes over the frame while the lock is held.
            RecordLocation::Frame(place) => state.read(place, index).map(Some),
            RecordLocation::Gone => Ok(None),
            RecordLocation::Database => {
                drop(state);
                self.sled.read(index)
            }
        }
    }

    fn hurry(&self) {
        self.shared.lock().hurried = true;
        self.shared.changed.notify_all();
    }
}

impl Drop for WalDisk {
    /// Waits until nothing is under way: then the folder is free for another handle.
    fn drop(&mut self) {
        self.shared.lock().ended = true;
        self.shared.changed.notify_all();
        if let Some(mover) = self.mover.take() {
            // A thread that panicked has said so.
            let _ = mover.join();
        }
    }
}

impl State {
    /// Opens the journal, and adds to what sled has what only the journal has.
    fn open(sled: &SledDisk, path: &Path, found: &mut LogScan) -> io::Result<Self> {
        let kept = sled.slot(Slot::Frame)?;
        let kept = kept.map(|kept| codec::decode::<u64>(&kept)).transpose()?;
        let (journal, frames) = Wal::open(path, kept)?;
        if kept.is_none() {
            // From now on a journal that is missing is damage.
            sled.take(&up_to(&[], journal.last() - frames.len() as u64)?)?;
        }
        let file = journal.file();
        let mut contents = WalIndex::default();
        let mut full: VecDeque<(usize, u64)> = VecDeque::new();
        for place in frames {
            let changes = changes_in(&file, place)?;
            contents.note(place, &changes);
            for change in changes {
                if let DiskWrite::Set { slot, value } = change {
                    found.set(slot, value);
                }
            }
            match full.back_mut() {
                Some((part, last)) if *part == place.part() => *last = place.number,
                _ => full.push_back((place.part(), place.number)),
            }
        }
        found.indexes = contents.indexes(found.indexes.take())?;
        let parts = wal::parts(&file)?;
        let free = (0..parts).rev();
        let free = free.filter(|part| full.iter().all(|(full, _)| full != part));
        let free = free.collect();
        // The last one is gone on with: a start needs no room.
        full.pop_back();
        Ok(Self {
            journal,
            contents,
            full,
            free,
            parts,
            most: MOST,
            room: ROOM,
            scarce: false,
            hurried: false,
            recent: None,
            ended: false,
            failed: None,
        })
    }

    /// Ends the part that is written.
    fn close(&mut self) {
        if let Some(part) = self.journal.end() {
            self.full.push_back((part, self.journal.last()));
        }
    }

    /// Returns the next chore; `None` as long as a part is free, or none is full.
    fn chore(&self) -> Option<Chore> {
        let (oldest, _) = self.full.front()?;
        if !self.free.is_empty() {
            return None;
        }
        let worth = self.parts < self.most && self.contents.live(*oldest) > FEW;
        Some(if worth { Chore::Grow } else { Chore::Move })
    }

    /// A record that is in a frame.
    fn read(&mut self, place: FrameLocation, index: u64) -> io::Result<Bytes> {
        let has = |changes: &[DiskWrite]| record_in(changes, index).is_some();
        let recent = self.recent.take();
        let recent = recent.filter(|(recent, changes)| *recent == place && has(changes));
        let mut changes = match recent {
            Some((_, changes)) => changes,
            None => changes_in(&self.journal.file(), place)?,
        };
        let record = record_in(&changes, index);
        // What was read may have megabytes, and would stay until something else is read.
        changes.retain(|change| match change {
            DiskWrite::Append { index: at, .. } => *at > index,
            _ => false,
        });
        self.recent = (!changes.is_empty()).then_some((place, changes));
        record.ok_or_else(|| invalid(format!("record {index} is not where it was written")))
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits while something is so.
    fn wait<'a>(
        &self,
        state: MutexGuard<'a, State>,
        so: impl Fn(&State) -> bool,
    ) -> io::Result<MutexGuard<'a, State>> {
        let waited = self
            .changed
            .wait_while(state, |state| so(state) && state.failed.is_none());
        let state = waited.unwrap_or_else(PoisonError::into_inner);
        match &state.failed {
            Some(reason) => Err(io::Error::other(reason.clone())),
            None => Ok(state),
        }
    }

    /// Goes on in another part of the journal, as soon as one is free.
    fn turn<'a>(&self, state: MutexGuard<'a, State>) -> io::Result<MutexGuard<'a, State>> {
        let mut state = self.wait(state, |state| {
            state.free.is_empty() && !(state.scarce && state.hurried)
        })?;
        let Some(part) = state.free.pop() else {
            let reason = "the disk has no room for the log";
            return Err(io::Error::new(io::ErrorKind::StorageFull, reason));
        };
        state.close();
        state.journal.begin(part);
        self.changed.notify_all();
        Ok(state)
    }

    /// Does what is to do until the disk is dropped.
    fn work(&self, sled: &SledDisk) {
        let mut state = self.lock();
        while !state.ended && state.failed.is_none() {
            let Some(chore) = state.chore() else {
                let woken = self.changed.wait(state);
                state = woken.unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            drop(state);
            let done = catch_unwind(AssertUnwindSafe(|| match chore {
                Chore::Move => self.move_oldest(sled),
                Chore::Grow => self.grow(),
            }));
            let done = done.unwrap_or_else(|_| Err(io::Error::other("sled panicked")));
            state = self.lock();
            if let Err(error) = done {
                state.failed = Some(format!("the log's database: {error}"));
            }
            self.changed.notify_all();
        }
    }

    /// Gives sled what still matters of the oldest part. That part is free then.
    fn move_oldest(&self, sled: &SledDisk) -> io::Result<()> {
        self.await_room();
        let Some((part, last)) = self.lock().full.front().copied() else {
            return Ok(());
        };
        if self.lock().ended {
            return Ok(());
        }
        sled.take(&self.rest_of(part, last)?)?;
        let mut state = self.lock();
        state.contents.taken(last);
        state.full.pop_front();
        state.free.push(part);
        Ok(())
    }

    /// Collects the changes that sled has to take of a part that ends with this frame.
    fn rest_of(&self, part: usize, last: u64) -> io::Result<Vec<DiskWrite>> {
        let mut changes = Vec::new();
        for place in wal::frames(&self.file, part, last)? {
            let frame = changes_in(&self.file, place)?;
            changes.extend(frame.into_iter().map(|change| (place.number, change)));
        }
        let changes = {
            let state = self.lock();
            changes.retain(|(number, change)| state.contents.matters(*number, change));
            let changes = changes.into_iter().map(|(_, change)| change);
            // Else sled's log could have a hole for a while.
            let purge = state.contents.purged().map(|to| DiskWrite::Purge { to });
            changes.chain(purge).collect::<Vec<_>>()
        };
        // What made other changes matter no more has to be durable first.
        self.file.sync_data()?;
        up_to(&changes, last)
    }

    /// Waits until the disk has room for what sled makes of a part: sled cannot be used any more after a write that found
    /// none.
    fn await_room(&self) {
        let mut state = self.lock();
        while !state.ended && free_bytes(&self.folder).is_some_and(|free| free < state.room) {
            if !std::mem::replace(&mut state.scarce, true) {
                tracing::warn!("the log stays in its journal until there is room on the disk");
                self.changed.notify_all();
            }
            let waited = self.changed.wait_timeout(state, AGAIN);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        state.scarce = false;
    }

    /// Adds a part to the journal, if that leaves the disk plenty of room; else sled has to take more.
    fn grow(&self) -> io::Result<()> {
        let parts = self.lock().parts;
        let scarce = free_bytes(&self.folder).is_some_and(|free| free < PLENTY);
        let grown = !scarce && wal::grow(&self.file, parts)?;
        let mut state = self.lock();
        if grown {
            state.parts += 1;
            state.free.push(parts);
        } else {
            state.most = parts;
        }
        Ok(())
    }
}

/// The changes that a frame holds.
fn changes_in(file: &File, place: FrameLocation) -> io::Result<Vec<DiskWrite>> {
    Ok(codec::decode(&wal::read(file, place)?)?)
}

/// The newest record with this index among the changes of a frame.
fn record_in(changes: &[DiskWrite], index: u64) -> Option<Bytes> {
    changes.iter().rev().find_map(|change| match change {
        DiskWrite::Append { index: at, record } if *at == index => Some(record.clone()),
        _ => None,
    })
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod power_loss_tests;
