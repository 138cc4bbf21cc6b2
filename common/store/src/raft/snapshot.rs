//! Snapshot storage. A snapshot is written to a temporary file, synced and renamed, and then the
//! directory is synced. Snapshots are verified when loaded.

pub(crate) mod encrypted;
mod file;
pub(crate) mod format;
pub(crate) mod framing;
mod receiver;

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::disk::encryption::StoreKeys;
use crate::disk::fs::StoreDir;
use crate::raft::snapshot::format::{load, write};
use crate::raft::snapshot::framing::invalid_data;
use crate::raft::types::SnapshotMeta;
use crate::sim::failpoint;

pub(crate) use crate::raft::snapshot::file::SnapshotFile;
pub(crate) use crate::raft::snapshot::format::SnapshotContents;
pub(crate) use crate::raft::snapshot::receiver::{
    Chunk, ChunkAck, SnapshotIdentity, SnapshotReceiver,
};

const CURRENT_FILE: &str = "current.snapshot";
/// Suffix of incomplete files.
const TEMP_SUFFIX: &str = ".tmp";

/// Directory that holds a node's current snapshot.
#[derive(Debug)]
pub(crate) struct SnapshotStore {
    dir: Arc<dyn StoreDir>,
    keys: StoreKeys,
    current: Mutex<Option<SnapshotMeta>>,
    /// Counter for temporary file names.
    next_temp: AtomicU64,
}

impl SnapshotStore {
    /// Opens the directory, removes leftover temporary files and loads the current snapshot.
    ///
    /// # Errors
    /// Returns `InvalidData` if the snapshot is corrupt, and another kind of error if it has a format
    /// that only development builds read.
    pub(crate) fn open(
        dir: Arc<dyn StoreDir>,
        keys: StoreKeys,
    ) -> io::Result<(Self, Option<(SnapshotMeta, SnapshotContents)>)> {
        dir.ensure_exists()?;
        let names = dir.list()?;
        for name in names.iter().filter(|name| name.ends_with(TEMP_SUFFIX)) {
            dir.remove(name)?;
        }
        let loaded = if names.iter().any(|name| name == CURRENT_FILE) {
            Some(load(&*dir, CURRENT_FILE, &keys)?)
        } else {
            None
        };
        let opened = Self {
            dir,
            keys,
            current: Mutex::new(loaded.as_ref().map(|(meta, _)| meta.clone())),
            next_temp: AtomicU64::new(0),
        };
        Ok((opened, loaded))
    }

    /// Saves `data` as the current snapshot, unless a newer one exists. Blocks.
    ///
    /// # Errors
    /// Returns any file system error.
    pub(crate) fn save(&self, meta: &SnapshotMeta, data: &SnapshotContents) -> io::Result<()> {
        let name = self.temp_name();
        let result = write(&*self.dir, &name, meta, data, &self.keys)
            .and_then(|()| self.publish(&name, meta));
        if result.is_err() {
            let _ = self.dir.remove(&name);
        }
        result
    }

    /// Makes a snapshot received from another node the current one, and returns its contents.
    /// Blocks.
    ///
    /// # Errors
    /// Returns `InvalidData` if the snapshot is corrupt or does not match `meta`.
    pub(crate) fn install(
        &self,
        meta: &SnapshotMeta,
        received: &SnapshotFile,
    ) -> io::Result<SnapshotContents> {
        let name = if Arc::ptr_eq(&received.dir, &self.dir) {
            received.name.clone()
        } else {
            let name = self.temp_name();
            let mut copy = self.dir.create(&name)?;
            io::copy(&mut received.dir.open(&received.name)?, &mut copy)?;
            name
        };
        let (actual, data) = load(&*self.dir, &name, &self.keys)?;
        if actual.last_log_id != meta.last_log_id {
            return Err(invalid_data("the snapshot does not match its metadata"));
        }
        self.dir.open(&name)?.sync()?;
        self.publish(&name, meta)?;
        Ok(data)
    }

    /// Creates a file for an incoming snapshot.
    ///
    /// # Errors
    /// Returns any file system error.
    pub(crate) fn begin_receive(&self) -> io::Result<SnapshotFile> {
        let name = self.temp_name();
        let file = self.dir.create(&name)?.into();
        Ok(SnapshotFile {
            file,
            name,
            dir: Arc::clone(&self.dir),
        })
    }

    /// Opens the current snapshot. The file stays readable even if a newer snapshot replaces it.
    ///
    /// # Errors
    /// Returns any file system error.
    pub(crate) fn current(&self) -> io::Result<Option<(SnapshotMeta, SnapshotFile)>> {
        let current = lock(&self.current);
        let Some(meta) = current.clone() else {
            return Ok(None);
        };
        let file = self.dir.open(CURRENT_FILE)?.into();
        Ok(Some((
            meta,
            SnapshotFile {
                file,
                name: CURRENT_FILE.into(),
                dir: Arc::clone(&self.dir),
            },
        )))
    }

    fn publish(&self, name: &str, meta: &SnapshotMeta) -> io::Result<()> {
        let mut current = lock(&self.current);
        if current
            .as_ref()
            .is_some_and(|current| current.last_log_id > meta.last_log_id)
        {
            return self.dir.remove(name);
        }
        failpoint::kill_if_enabled("snapshot-rename");
        self.dir.rename(name, CURRENT_FILE)?;
        self.dir.sync()?;
        *current = Some(meta.clone());
        Ok(())
    }

    fn temp_name(&self) -> String {
        format!(
            "{}{TEMP_SUFFIX}",
            self.next_temp.fetch_add(1, Ordering::Relaxed)
        )
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Ignoring lock poisoning is safe because values are only ever replaced whole.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the last log id in the snapshot in `dir`, if it has a valid one.
#[cfg(feature = "simulation")]
pub(crate) fn last_snapshot_log_id(dir: &dyn StoreDir) -> Option<crate::raft::types::LogId> {
    let (header, _) = format::open(dir, CURRENT_FILE).ok()?;
    header.meta.last_log_id
}

#[cfg(test)]
mod tests;
