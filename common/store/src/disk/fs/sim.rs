//! In-memory directory that loses unsynced file contents and directory entries on a crash.

use std::collections::BTreeMap;
use std::io::{self, SeekFrom};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rand::RngExt;
use rand::rngs::SmallRng;

use crate::disk::fs::{File, StoreDir};

/// Contents of a file, shared by all its hard links.
#[derive(Debug, Default)]
struct Inode {
    visible: Vec<u8>,
    durable: Vec<u8>,
}

/// A change to the directory entries.
#[derive(Clone, Debug)]
enum DirChange {
    Put(String, u64),
    Remove(String),
}

#[derive(Debug, Default)]
struct State {
    inodes: BTreeMap<u64, Inode>,
    visible: BTreeMap<String, u64>,
    durable: BTreeMap<String, u64>,
    pending: Vec<DirChange>,
    next_inode: u64,
    full: bool,
}

/// The simulated directory. Outlives the processes that use it. Clones share state.
#[derive(Clone, Debug)]
pub(crate) struct SimDir {
    state: Arc<Mutex<State>>,
    random: Arc<Mutex<SmallRng>>,
}

/// An open file.
#[derive(Debug)]
pub(crate) struct SimFile {
    dir: SimDir,
    inode: u64,
    position: u64,
}

impl State {
    fn record_change(&mut self, change: DirChange) {
        apply(&mut self.visible, &change);
        self.pending.push(change);
    }

    fn find(&self, name: &str) -> io::Result<u64> {
        let found = self.visible.get(name).copied();
        found.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, name.to_owned()))
    }
}

fn apply(names: &mut BTreeMap<String, u64>, change: &DirChange) {
    match change {
        DirChange::Put(name, inode) => drop(names.insert(name.clone(), *inode)),
        DirChange::Remove(name) => drop(names.remove(name)),
    }
}

impl SimDir {
    pub(crate) fn new(random: Arc<Mutex<SmallRng>>) -> Self {
        Self {
            state: Arc::default(),
            random,
        }
    }

    /// Simulates a power loss, which drops some of the latest directory changes and any part of the
    /// unsynced file contents.
    pub(crate) fn crash(&self) {
        let mut guard = self.state();
        let state = &mut *guard;
        let mut random = lock(&self.random);
        let pending = std::mem::take(&mut state.pending);
        let survived = random.random_range(0..=pending.len());
        for change in pending.iter().take(survived) {
            apply(&mut state.durable, change);
        }
        state.visible = state.durable.clone();
        for inode in state.inodes.values_mut() {
            if inode.visible != inode.durable && random.random_bool(0.5) {
                let length = random.random_range(0..=inode.visible.len());
                inode.visible.truncate(length);
                inode.durable = inode.visible.clone();
            } else {
                inode.visible = inode.durable.clone();
            }
        }
        let linked: Vec<u64> = state.durable.values().copied().collect();
        state.inodes.retain(|number, _| linked.contains(number));
    }

    /// Returns a copy that contains only the durable state.
    pub(crate) fn after_power_loss(&self) -> Self {
        let state = self.state();
        let names = state.durable.clone();
        // Unlinked files stay in `inodes` while the process lives, because it may have them open.
        let inodes = names.values().filter_map(|number| {
            let durable = state.inodes.get(number)?.durable.clone();
            let visible = durable.clone();
            Some((*number, Inode { visible, durable }))
        });
        let remaining = State {
            inodes: inodes.collect(),
            visible: names.clone(),
            durable: names,
            ..State::default()
        };
        Self {
            state: Arc::new(Mutex::new(remaining)),
            random: Arc::clone(&self.random),
        }
    }

    /// Replaces the contents with the durable state of `image`.
    pub(crate) fn restore(&self, image: &Self) {
        let copy = image.after_power_loss();
        let mut copied = copy.state();
        let mut state = self.state();
        // A crashed process may still hold open files, so inode numbers are never reused.
        let offset = state.next_inode;
        let renumber = |names: &BTreeMap<String, u64>| {
            names
                .iter()
                .map(|(name, inode)| (name.clone(), inode + offset))
                .collect()
        };
        let inodes = std::mem::take(&mut copied.inodes);
        *state = State {
            next_inode: offset + inodes.keys().next_back().map_or(0, |last| last + 1),
            visible: renumber(&copied.visible),
            durable: renumber(&copied.durable),
            inodes: inodes
                .into_iter()
                .map(|(number, inode)| (number + offset, inode))
                .collect(),
            ..State::default()
        };
    }

    /// Erases everything, as if the directory had been moved away.
    pub(crate) fn wipe(&self) {
        let next_inode = self.state().next_inode;
        *self.state() = State {
            next_inode,
            ..State::default()
        };
    }

    pub(crate) fn set_full(&self, full: bool) {
        self.state().full = full;
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    fn file(&self, inode: u64) -> File {
        File::Simulated(SimFile {
            dir: self.clone(),
            inode,
            position: 0,
        })
    }
}

impl StoreDir for SimDir {
    fn ensure_exists(&self) -> io::Result<()> {
        Ok(())
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.state().visible.keys().cloned().collect())
    }

    fn create(&self, name: &str) -> io::Result<File> {
        let mut state = self.state();
        if state.full {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let inode = state.next_inode;
        state.next_inode += 1;
        state.inodes.insert(inode, Inode::default());
        state.record_change(DirChange::Put(name.to_owned(), inode));
        drop(state);
        Ok(self.file(inode))
    }

    fn open(&self, name: &str) -> io::Result<File> {
        let inode = self.state().find(name)?;
        Ok(self.file(inode))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.state();
        let inode = state.find(from)?;
        state.record_change(DirChange::Put(to.to_owned(), inode));
        state.record_change(DirChange::Remove(from.to_owned()));
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.state();
        state.find(name)?;
        state.record_change(DirChange::Remove(name.to_owned()));
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut guard = self.state();
        let state = &mut *guard;
        for change in std::mem::take(&mut state.pending) {
            apply(&mut state.durable, &change);
        }
        Ok(())
    }
}

impl SimFile {
    pub(crate) fn sync(&self) -> io::Result<()> {
        self.with_inode(|inode| inode.durable = inode.visible.clone())
    }

    pub(crate) fn length(&self) -> io::Result<u64> {
        self.with_inode(|inode| inode.visible.len() as u64)
    }

    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let position = self.position();
        let read = self.with_inode(|inode| {
            let rest = inode.visible.get(position..).unwrap_or(&[]);
            let length = rest.len().min(buffer.len());
            if let (Some(to), Some(from)) = (buffer.get_mut(..length), rest.get(..length)) {
                to.copy_from_slice(from);
            }
            length
        })?;
        self.position += read as u64;
        Ok(read)
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.dir.state().full {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let position = self.position();
        self.with_inode(|inode| {
            let end = position + bytes.len();
            if inode.visible.len() < end {
                inode.visible.resize(end, 0);
            }
            if let Some(to) = inode.visible.get_mut(position..end) {
                to.copy_from_slice(bytes);
            }
        })?;
        self.position += bytes.len() as u64;
        Ok(bytes.len())
    }

    pub(crate) fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::End(offset) => self.length()?.checked_add_signed(offset),
            SeekFrom::Current(offset) => self.position.checked_add_signed(offset),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }

    pub(crate) fn stream_position(&self) -> io::Result<u64> {
        Ok(self.position)
    }

    fn position(&self) -> usize {
        usize::try_from(self.position).unwrap_or(usize::MAX)
    }

    fn with_inode<T>(&self, f: impl FnOnce(&mut Inode) -> T) -> io::Result<T> {
        let mut state = self.dir.state();
        let inode = state.inodes.get_mut(&self.inode);
        inode
            .map(f)
            .ok_or_else(|| io::Error::other("the host has crashed"))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
