//! Saves encrypted backups to a directory at an interval, and deletes the oldest ones.
//!
//! Each node that has a schedule writes its own files, so that they survive the loss of any other
//! node. The file names record the times, so a restart neither skips nor repeats a backup. They
//! contain the cluster and the node, so that several of either can share a directory.

use std::cmp::Reverse;
use std::fs::{self, DirBuilder};
use std::io;
use std::num::NonZeroU16;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use torii_api::admin::last_backup;
use torii_runtime::{Backoff, clock};
use torii_store::backup;
use torii_store::{Store, StoreKeyError, StoreKeys, View};

use super::{PART_SUFFIX, write_file};
use crate::cluster::cluster_id;

/// Space that a backup must leave free, in MiB. The directory may share its disk with the store,
/// which warns below this amount and stops writes at an eighth of it.
const MIN_FREE_MIB: u64 = 512;
/// Maximum time between retries.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum time between checks. The clock may be adjusted.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Time after which unfinished file operations are reported, as on an unreachable NFS server.
const STALL_TIMEOUT: Duration = Duration::from_secs(300);
/// The time in a file name, in UTC.
const TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";
const EXTENSION: &str = ".backup";

/// Settings of scheduled backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupSchedule {
    /// Directory of the backups, which is created if needed.
    pub dir: PathBuf,
    /// Key file that encrypts them. It is read for each backup. It is never created, because the
    /// backups are useless unless the operator has a copy.
    pub key_file: PathBuf,
    /// Time between backups, at least one second.
    pub interval: Duration,
    /// Number of this node's backups to keep.
    pub keep: NonZeroU16,
}

/// Why the schedule fails. Status shows the text, so it must not vary between attempts.
#[derive(Debug, thiserror::Error)]
enum ScheduleError {
    #[error(
        "failed to read --backup-key-file {0}: {1}. `torii global snapshot save --key-file` creates such a file"
    )]
    Key(PathBuf, StoreKeyError),
    #[error("failed to {0} --backup-dir {1}: {2}. Check its permissions and its file system")]
    File(&'static str, PathBuf, io::ErrorKind),
    #[error(
        "a backup would leave less than {MIN_FREE_MIB} MiB free in --backup-dir {0}. Free some space, or lower --backup-keep"
    )]
    NoSpace(PathBuf),
    #[error("--backup-dir {0} does not respond. Check its file system")]
    Stalled(PathBuf),
}

/// The scheduled backups of one node.
#[derive(Clone, Debug)]
struct BackupFiles {
    schedule: BackupSchedule,
    /// Start of each file name.
    prefix: String,
    /// Time of this process's latest backup, whose file another program may have moved away.
    last_saved: Option<Timestamp>,
}

/// Runs the schedule of `node` and reports its results through [`last_backup`]. Never returns.
///
/// `cluster` is the ID that the cluster was created with. A restore does not change it, so a rebuilt
/// cluster never deletes the backups of its predecessor.
pub(crate) async fn run(
    store: Store,
    schedule: Option<BackupSchedule>,
    cluster: String,
    node: String,
) {
    let mut backoff = Backoff::new(Duration::from_millis(500), RETRY_INTERVAL);
    store.wait_until_active().await;
    let Some(schedule) = schedule else {
        // Clear the failure of an earlier schedule.
        while store.linearizable().await.is_err()
            || last_backup::record_schedule(&store, &node, None, None)
                .await
                .is_err()
        {
            backoff.wait().await;
        }
        return std::future::pending().await;
    };
    let mut files = BackupFiles::new(schedule, &cluster, &node);
    let mut unrecorded = None;
    loop {
        // Backups of an isolated or empty node would push out better ones. Status reports a missing
        // quorum by itself.
        let view = store.linearizable().await.ok();
        let Some(view) = view.filter(|view| cluster_id(view).is_some()) else {
            backoff.wait().await;
            continue;
        };
        let result = update_files(&files, view, &store, &node).await;
        let failure = result.as_ref().err().map(ToString::to_string);
        if let Ok(Update::Saved(time)) = result {
            unrecorded = Some(time);
            files.last_saved = Some(time);
        }
        match last_backup::record_schedule(&store, &node, unrecorded, failure.as_deref()).await {
            Ok(()) => unrecorded = None,
            Err(error) => {
                tracing::warn!(%error, "failed to record the result of a scheduled backup")
            }
        }
        match result {
            // The next round deletes the oldest backup.
            Ok(Update::Saved(_)) => {}
            Ok(Update::DueIn(pause)) => {
                backoff.reset();
                tokio::time::sleep(pause.min(CHECK_INTERVAL)).await;
            }
            Err(error) => {
                tracing::error!(%error, "scheduled backup failed; retrying");
                backoff.wait().await;
            }
        }
    }
}

/// Runs [`BackupFiles::update`] on the blocking pool, and reports it if it hangs.
async fn update_files(
    files: &BackupFiles,
    view: View,
    store: &Store,
    node: &str,
) -> Result<Update, ScheduleError> {
    let owned = files.clone();
    let mut task = tokio::task::spawn_blocking(move || owned.update(&view, clock::now()));
    loop {
        if let Ok(joined) = tokio::time::timeout(STALL_TIMEOUT, &mut task).await {
            return joined.map_err(|error| files.error("write to", io::Error::other(error)))?;
        }
        let stalled = ScheduleError::Stalled(files.schedule.dir.clone()).to_string();
        let recorded = last_backup::record_schedule(store, node, None, Some(&stalled)).await;
        tracing::error!(
            error = stalled,
            recorded = recorded.is_ok(),
            "scheduled backup hangs"
        );
    }
}

/// The result of one round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Update {
    /// A backup with this time was saved.
    Saved(Timestamp),
    /// The next backup is due after this time.
    DueIn(Duration),
}

impl BackupFiles {
    fn new(schedule: BackupSchedule, cluster: &str, node: &str) -> Self {
        let prefix = format!("scheduled-{cluster:.8}-{node}-");
        Self {
            schedule,
            prefix,
            last_saved: None,
        }
    }

    /// Deletes the backups beyond the limit, and then saves `view` if a backup is due. A backup is
    /// therefore deleted only after its successor is durable.
    fn update(&self, view: &View, now: Timestamp) -> Result<Update, ScheduleError> {
        let BackupSchedule {
            dir,
            interval,
            keep,
            ..
        } = &self.schedule;
        let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
        created.map_err(|error| self.error("create", error))?;
        let mut times = self.scan().map_err(|error| self.error("read", error))?;
        // A backup from when the clock was ahead must neither stop the schedule nor stay forever.
        times.sort_by_key(|time| Reverse((*time <= now, *time)));
        let mut oldest = times.iter().skip(keep.get().into());
        let deleted = oldest.try_for_each(|time| fs::remove_file(self.path(*time)));
        let latest = times.first().into_iter().chain(&self.last_saved);
        let age = latest
            .filter_map(|time| Duration::try_from(now.duration_since(*time)).ok())
            .min();
        if let Some(age) = age.filter(|age| age < interval) {
            // Reported only here, so that a file that cannot be deleted does not stop the backups.
            deleted.map_err(|error| self.error("delete an old backup in", error))?;
            return Ok(Update::DueIn(*interval - age));
        }
        self.save(view, now, MIN_FREE_MIB << 20)?;
        Ok(Update::Saved(now))
    }

    /// Returns the times of this node's backups, and deletes what its interrupted writes left.
    fn scan(&self) -> io::Result<Vec<Timestamp>> {
        let mut times = Vec::new();
        for entry in fs::read_dir(&self.schedule.dir)? {
            let path = entry?.path();
            times.extend(self.time_of(&path));
            let partial = path
                .to_str()
                .and_then(|path| path.strip_suffix(PART_SUFFIX));
            let target = partial.and_then(|path| path.rsplit_once('.'));
            if target.is_some_and(|(target, _)| self.time_of(Path::new(target)).is_some()) {
                fs::remove_file(&path)?;
            }
        }
        Ok(times)
    }

    /// Saves a backup, unless that leaves fewer than `min_free_bytes`.
    fn save(&self, view: &View, time: Timestamp, min_free_bytes: u64) -> Result<(), ScheduleError> {
        let BackupSchedule { dir, key_file, .. } = &self.schedule;
        let keys = StoreKeys::read(key_file);
        let keys = keys.map_err(|error| ScheduleError::Key(key_file.clone(), error))?;
        let failed = |error| self.error("write to", error);
        // Encode in memory, so that the size is known before any space is taken.
        let mut bytes = Vec::new();
        backup::write_view(&mut bytes, view, time, Some(&keys)).map_err(failed)?;
        let space = rustix::fs::statvfs(dir).map_err(|error| failed(error.into()))?;
        let free_bytes = space.f_bavail.saturating_mul(space.f_frsize);
        if free_bytes.saturating_sub(bytes.len() as u64) < min_free_bytes {
            return Err(ScheduleError::NoSpace(dir.clone()));
        }
        let path = self.path(time);
        write_file(&path, &bytes).map_err(failed)?;
        tracing::info!(file = %path.display(), revision = %view.revision(), "saved scheduled backup");
        Ok(())
    }

    fn path(&self, time: Timestamp) -> PathBuf {
        let name = format!("{}{}{EXTENSION}", self.prefix, time.strftime(TIME_FORMAT));
        self.schedule.dir.join(name)
    }

    /// Returns the time for which [`Self::path`] returns exactly `path`, if there is one.
    fn time_of(&self, path: &Path) -> Option<Timestamp> {
        let name = path.file_name()?.to_str()?;
        let time = name.strip_prefix(&self.prefix)?.strip_suffix(EXTENSION)?;
        let time = DateTime::strptime(TIME_FORMAT, time).ok()?;
        let time = Offset::UTC.to_timestamp(time).ok()?;
        (self.path(time) == path).then_some(time)
    }

    fn error(&self, action: &'static str, error: io::Error) -> ScheduleError {
        // The text of the error may name a temporary file, so status shows only its kind.
        tracing::warn!(%error, action, "file operation of a scheduled backup failed");
        ScheduleError::File(action, self.schedule.dir.clone(), error.kind())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use torii_store::StoreConfig;
    use torii_store::backup::Backup;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn at(hours: u32) -> Timestamp {
        Timestamp::from_second(1_800_000_000).unwrap() + hours * HOUR
    }

    async fn fixture(root: &Path) -> (BackupFiles, View) {
        let store = Store::open(StoreConfig::single("a", root.join("store")), None)
            .await
            .unwrap();
        let view = store.view();
        store.shutdown().await;
        let schedule = BackupSchedule {
            dir: root.join("backups"),
            key_file: root.join("keys"),
            interval: 2 * HOUR,
            keep: NonZeroU16::new(2).unwrap(),
        };
        fs::create_dir(&schedule.dir).unwrap();
        StoreKeys::open(&schedule.key_file).unwrap();
        (BackupFiles::new(schedule, "0123456789", "a"), view)
    }

    fn list(files: &BackupFiles) -> BTreeSet<PathBuf> {
        let entries = fs::read_dir(&files.schedule.dir).unwrap();
        entries.map(|entry| entry.unwrap().path()).collect()
    }

    #[tokio::test]
    async fn retention_deletes_only_oldest_own_backups() {
        let root = tempfile::tempdir().unwrap();
        let (files, view) = fixture(root.path()).await;
        let of =
            |cluster, node| BackupFiles::new(files.schedule.clone(), cluster, node).path(at(0));
        let foreign = [
            of("99999999", "a"),
            of("01234567", "a-1"),
            files.path(at(0)).with_extension("backup.copy"),
            files.schedule.dir.join("monday.backup"),
            files.schedule.dir.join("monday.backup.abcdef.part"),
        ];
        let interrupted = files.path(at(0)).with_extension("backup.abcdef.part");
        let from_wrong_clock = files.path(at(9000));
        for path in foreign.iter().chain([&interrupted, &from_wrong_clock]) {
            fs::write(path, "").unwrap();
        }
        for hour in [2, 4, 6] {
            let update = |hour| files.update(&view, at(hour)).unwrap();
            assert_eq!(update(hour), Update::Saved(at(hour)));
            assert_eq!(update(hour + 1), Update::DueIn(HOUR));
        }
        let kept = [4, 6].map(|hour| files.path(at(hour)));
        assert_eq!(list(&files), foreign.into_iter().chain(kept).collect());

        let bytes = fs::read(files.path(at(6))).unwrap();
        assert!(Backup::read(&*bytes, None).is_err(), "must be encrypted");
        let keys = StoreKeys::read(&files.schedule.key_file).unwrap();
        let backup = Backup::read(&*bytes, Some(&keys)).unwrap();
        assert_eq!(backup.header.time, at(6));
    }

    #[tokio::test]
    async fn failed_backup_writes_and_deletes_nothing() {
        let root = tempfile::tempdir().unwrap();
        let (files, view) = fixture(root.path()).await;
        for hour in [0, 2] {
            files.update(&view, at(hour)).unwrap();
        }
        let before = list(&files);
        let full = files.save(&view, at(4), u64::MAX);
        assert!(matches!(full, Err(ScheduleError::NoSpace(_))), "{full:?}");
        fs::remove_file(&files.schedule.key_file).unwrap();
        let no_key = files.update(&view, at(4));
        assert!(matches!(no_key, Err(ScheduleError::Key(..))), "{no_key:?}");
        assert_eq!(list(&files), before);
    }
}
