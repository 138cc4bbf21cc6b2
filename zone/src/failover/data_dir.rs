//! The files with which a host switches between leader and standby.
//!
//! A marker file says that another host has led since this one's store was written. The store is
//! deleted only while the marker exists, so a crash at any step leaves either the store or a snapshot.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use torii_auth::tls::write_private;

use crate::failover::standby;
use crate::storage::local_state;

const MARKER_FILE: &str = "standby";
/// Exists from a step down until the store is deleted or leads again.
const STEP_DOWN_FILE: &str = "stepped-down";
/// Name of the store's directory.
pub(crate) const STORE_DIR: &str = "store";
/// Time after the last contact with the leader for which a snapshot stands in for the global control
/// plane. The leader may have run all that time, and the proxies would go back to what the snapshot has.
const MAX_SNAPSHOT_AGE: Duration = Duration::from_secs(3600);

/// The data directory of a zone.
#[derive(Clone, Debug)]
pub(crate) struct DataDir(PathBuf);

impl DataDir {
    pub(crate) fn new(path: &Path) -> Self {
        Self(path.to_owned())
    }

    /// Returns the first file that a standby must share with the leader, but lacks.
    pub(crate) fn missing_identity(&self) -> Option<PathBuf> {
        let files = ["ca.crt", "ca.key", "tunnel.pem", local_state::FILE_NAME];
        files
            .map(|name| self.0.join(name))
            .into_iter()
            .find(|path| !path.exists())
    }

    /// Returns whether this host has been a standby, and has not served since.
    pub(crate) fn is_standby(&self) -> bool {
        self.0.join(MARKER_FILE).exists()
    }

    /// Returns whether this host was the leader when it last ran.
    pub(crate) fn was_leader(&self) -> bool {
        !self.is_standby() && self.0.join(STORE_DIR).exists()
    }

    /// Returns whether this host has a store or a snapshot to lead with.
    pub(crate) fn has_state(&self) -> bool {
        self.was_leader() || self.snapshot_file().exists()
    }

    /// Returns whether this host has a store that has not lost a comparison with the peer's.
    pub(crate) fn may_be_newest(&self) -> bool {
        self.was_leader() && !self.0.join(STEP_DOWN_FILE).exists()
    }

    pub(crate) fn record_step_down(&self) -> io::Result<()> {
        write_private(&self.0.join(STEP_DOWN_FILE), b"")
    }

    /// Replaces this host's state with the leader's. Blocks.
    pub(crate) fn save(&self, snapshot: &[u8], local_state: &[u8]) -> io::Result<()> {
        write_private(&self.snapshot_file(), snapshot)?;
        write_private(&self.0.join(local_state::FILE_NAME), local_state)?;
        self.discard_store()
    }

    /// Marks this host as a standby, and deletes its store.
    pub(crate) fn discard_store(&self) -> io::Result<()> {
        if !self.is_standby() {
            write_private(&self.0.join(MARKER_FILE), b"")?;
        }
        ignore_missing(fs::remove_dir_all(self.0.join(STORE_DIR)))
    }

    /// Records that the snapshot is still the leader's state.
    pub(crate) fn record_contact(&self) -> io::Result<()> {
        File::open(self.snapshot_file())?.set_modified(SystemTime::now())
    }

    pub(crate) fn has_stale_snapshot(&self) -> bool {
        let modified = fs::metadata(self.snapshot_file()).and_then(|file| file.modified());
        modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > MAX_SNAPSHOT_AGE))
    }

    /// Prepares a start as the leader. Returns whether this host takes over, and so has no store.
    pub(crate) fn begin_takeover(&self) -> io::Result<bool> {
        ignore_missing(fs::remove_file(self.0.join(STEP_DOWN_FILE)))?;
        if self.was_leader() {
            return Ok(false);
        }
        self.discard_store()?;
        Ok(true)
    }

    /// Records that the store is now newer than the snapshot.
    pub(crate) fn finish_takeover(&self) -> io::Result<()> {
        ignore_missing(fs::remove_file(self.0.join(MARKER_FILE)))?;
        // Otherwise a power loss could bring the marker back, and cost the store.
        File::open(&self.0)?.sync_all()?;
        ignore_missing(fs::remove_file(self.snapshot_file()))
    }

    fn snapshot_file(&self) -> PathBuf {
        self.0.join(standby::FILE_NAME)
    }
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn store_is_deleted_only_after_snapshot_replaced_it() {
        let temp = tempfile::tempdir().unwrap();
        let (dir, store) = (DataDir::new(temp.path()), temp.path().join(STORE_DIR));
        assert!(!dir.has_state());
        fs::create_dir(&store).unwrap();
        dir.record_step_down().unwrap();
        assert!(dir.has_state() && !dir.may_be_newest());
        assert!(!dir.begin_takeover().unwrap() && dir.may_be_newest());

        dir.save(b"snapshot", b"secrets").unwrap();
        assert!(dir.is_standby() && !store.exists());
        // A takeover that did not get to serve leaves a partial store.
        fs::create_dir(&store).unwrap();
        assert!(dir.begin_takeover().unwrap() && !store.exists() && dir.snapshot_file().exists());

        fs::create_dir(&store).unwrap();
        dir.finish_takeover().unwrap();
        assert!(!dir.begin_takeover().unwrap() && store.exists() && !dir.snapshot_file().exists());
    }

    #[test]
    fn snapshot_is_stale_but_kept_long_after_last_contact() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::new(temp.path());
        dir.save(b"snapshot", b"secrets").unwrap();
        let age = || {
            let file = File::open(dir.snapshot_file()).unwrap();
            file.set_modified(SystemTime::now() - 2 * MAX_SNAPSHOT_AGE)
                .unwrap();
        };
        age();
        dir.record_contact().unwrap();
        assert!(!dir.has_stale_snapshot());
        age();
        assert!(dir.begin_takeover().unwrap() && dir.has_stale_snapshot());
    }
}
