//! Snapshots on disk: written beside, synced, renamed, directory synced; verified before they are believed.

pub(crate) mod encrypted;
mod file;
mod format;
pub(crate) mod framing;
mod receiver;

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::disk::encryption::StoreKeys;
use crate::disk::fs::StoreDir;
use crate::raft::snapshot::format::{load, write};
use crate::raft::snapshot::framing::invalid;
use crate::raft::types::{LogId, SnapshotMeta};
use crate::sim::failpoint;

pub(crate) use crate::raft::snapshot::file::SnapshotFile;
pub(crate) use crate::raft::snapshot::format::Saved;
pub(crate) use crate::raft::snapshot::receiver::{
    Chunk, ChunkAck, SnapshotIdentity, SnapshotReceiver,
};

const CURRENT: &str = "current.snapshot";
/// A second name of a snapshot that has arrived and that the log was purged for, before it is installed.
const ARRIVED: &str = "arrived.snapshot";
/// Suffix of files that are not whole.
const TEMPORARY: &str = ".tmp";

/// The folder with the one current snapshot of a node.
#[derive(Debug)]
pub(crate) struct SnapshotStore {
    folder: Arc<dyn StoreDir>,
    keys: StoreKeys,
    current: Mutex<Option<SnapshotMeta>>,
    /// The file that the newest snapshot from a peer arrives in.
    arriving: Mutex<Option<String>>,
    /// Numbers temporary files.
    next: AtomicU64,
}

impl SnapshotStore {
    /// Opens the folder, removes what an interrupted writer left, and loads the current snapshot. `purged` is how far
    /// the log was purged: what is purged must be in the snapshot.
    ///
    /// # Errors
    /// `InvalidData` when the snapshot is damaged.
    pub(crate) fn open(
        folder: Arc<dyn StoreDir>,
        purged: Option<LogId>,
        keys: StoreKeys,
    ) -> io::Result<(Self, Option<(SnapshotMeta, Saved)>)> {
        folder.prepare()?;
        let mut names = folder.names()?;
        for name in names.iter().filter(|name| name.ends_with(TEMPORARY)) {
            folder.remove(name)?;
        }
        names.retain(|name| !name.ends_with(TEMPORARY));
        let there = |name: &str| names.iter().any(|there| there == name);
        let mut loaded = if there(CURRENT) {
            Some(load(&*folder, CURRENT, &keys)?)
        } else {
            None
        };
        if there(ARRIVED) {
            if last(loaded.as_ref()) < purged {
                loaded = Some(load(&*folder, ARRIVED, &keys)?);
                folder.rename(ARRIVED, CURRENT)?;
            } else {
                folder.remove(ARRIVED)?;
            }
            folder.sync()?;
        }
        let opened = Self {
            folder,
            keys,
            current: Mutex::new(loaded.as_ref().map(|(meta, _)| meta.clone())),
            arriving: Mutex::new(None),
            next: AtomicU64::new(0),
        };
        Ok((opened, loaded))
    }

    /// Writes a state as the current snapshot, unless a newer one is there already. Blocks.
    ///
    /// # Errors
    /// When the disk refuses.
    pub(crate) fn save(&self, meta: &SnapshotMeta, saved: &Saved) -> io::Result<()> {
        let name = self.temporary();
        let result = write(&*self.folder, &name, meta, saved, &self.keys)
            .and_then(|()| self.publish(&name, meta));
        if result.is_err() {
            let _ = self.folder.remove(&name);
        }
        result
    }

    /// Makes a snapshot that came from another node the current one, and returns its state. Blocks.
    ///
    /// # Errors
    /// `InvalidData` when it is damaged or is not the one announced.
    pub(crate) fn install(
        &self,
        meta: &SnapshotMeta,
        received: &SnapshotFile,
    ) -> io::Result<Saved> {
        let name = if Arc::ptr_eq(&received.folder, &self.folder) {
            received.name.clone()
        } else {
            let name = self.temporary();
            let mut copy = self.folder.create(&name)?;
            io::copy(&mut received.folder.open(&received.name)?, &mut copy)?;
            name
        };
        let (found, saved) = load(&*self.folder, &name, &self.keys)?;
        if found.last_log_id != meta.last_log_id {
            return Err(invalid("the snapshot is not the one that was announced"));
        }
        self.folder.open(&name)?.sync()?;
        self.publish(&name, meta)?;
        Ok(saved)
    }

    /// A file for a snapshot that is about to arrive.
    ///
    /// # Errors
    /// When the disk refuses.
    pub(crate) fn receive(&self) -> io::Result<SnapshotFile> {
        let name = self.temporary();
        let file = self.folder.create(&name)?.into();
        *lock(&self.arriving) = Some(name.clone());
        Ok(SnapshotFile {
            file,
            name,
            folder: Arc::clone(&self.folder),
        })
    }

    /// Makes sure that the snapshot up to `end`, which has arrived, survives a crash, although it is not installed yet:
    /// openraft purges the log while the state machine is still busy with it. Blocks.
    ///
    /// # Errors
    /// When the disk refuses.
    pub(crate) fn secure_arrived(&self, end: LogId) -> io::Result<()> {
        let current = lock(&self.current);
        if current
            .as_ref()
            .is_some_and(|current| current.last_log_id >= Some(end))
        {
            return Ok(());
        }
        let names = self.folder.names()?;
        let arriving = lock(&self.arriving).clone();
        let Some(name) = arriving.filter(|name| names.contains(name)) else {
            return Ok(());
        };
        self.folder.open(&name)?.sync()?;
        if names.iter().any(|name| name == ARRIVED) {
            self.folder.remove(ARRIVED)?;
        }
        self.folder.link(&name, ARRIVED)?;
        self.folder.sync()
    }

    /// The current snapshot, opened: it stays readable when a newer one replaces it.
    ///
    /// # Errors
    /// When the disk refuses.
    pub(crate) fn current(&self) -> io::Result<Option<(SnapshotMeta, SnapshotFile)>> {
        let current = lock(&self.current);
        let Some(meta) = current.clone() else {
            return Ok(None);
        };
        let file = self.folder.open(CURRENT)?.into();
        Ok(Some((
            meta,
            SnapshotFile {
                file,
                name: CURRENT.into(),
                folder: Arc::clone(&self.folder),
            },
        )))
    }

    fn publish(&self, name: &str, meta: &SnapshotMeta) -> io::Result<()> {
        let mut current = lock(&self.current);
        if current
            .as_ref()
            .is_some_and(|current| current.last_log_id > meta.last_log_id)
        {
            return self.folder.remove(name);
        }
        failpoint::reach("snapshot-rename");
        self.folder.rename(name, CURRENT)?;
        self.folder.sync()?;
        *current = Some(meta.clone());
        Ok(())
    }

    fn temporary(&self) -> String {
        format!("{}{TEMPORARY}", self.next.fetch_add(1, Ordering::Relaxed))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Only whole values are put in.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The last entry that a loaded snapshot contains.
fn last(loaded: Option<&(SnapshotMeta, Saved)>) -> Option<LogId> {
    loaded.and_then(|(meta, _)| meta.last_log_id)
}

/// Finds the last entry in the newest good snapshot of a folder.
#[cfg(feature = "simulation")]
pub(crate) fn reach(folder: &dyn StoreDir) -> Option<LogId> {
    let snapshots = [CURRENT, ARRIVED].map(|name| format::open(folder, name).ok());
    let reached = snapshots
        .into_iter()
        .map(|opened| opened.and_then(|(meta, _)| meta.last_log_id));
    reached.max().flatten()
}

#[cfg(test)]
mod tests;
