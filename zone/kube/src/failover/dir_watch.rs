//! Files that come into a folder, change there or go, told by the kernel.

use std::io;
use std::path::Path;
use std::time::Duration;

use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;

/// Interval at which one looks where the kernel does not tell.
const LOOK: Duration = Duration::from_secs(1);

/// Tells when a folder has other files than before: one that was written whole gets its name there, people write into one that is there,
/// or take it away.
pub(super) struct DirWatcher(Option<Receiver>);

impl DirWatcher {
    /// Watches a folder for files that come from now on.
    pub(super) fn of(folder: &Path) -> Self {
        // A machine has so many of these for all pods of a user.
        let told = told(folder).inspect_err(|error| {
            tracing::info!(%error, "the system does not tell of new files: looking each second");
        });
        Self(told.ok())
    }

    /// Returns when there may be a new one since the last call. Cancel-safe.
    pub(super) async fn next(&mut self) {
        // Which ones is not asked.
        let mut events = [0; 4096];
        if let Some(told) = &mut self.0
            && let Ok(1..) = told.read(&mut events).await
        {
            return;
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// No pipe, and read like one.
fn told(folder: &Path) -> io::Result<Receiver> {
    let told = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC)?;
    let changes = WatchFlags::MOVE | WatchFlags::CLOSE_WRITE | WatchFlags::DELETE;
    inotify::add_watch(&told, folder, changes)?;
    Receiver::from_owned_fd_unchecked(told)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test]
    async fn what_people_write_or_take_away_is_told_too() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("admin-token");
        let mut new_files = DirWatcher::of(folder.path());
        let limit = Duration::from_secs(60);
        fs::write(&file, "by hand").unwrap();
        let told = tokio::time::timeout(limit, new_files.next()).await;
        told.expect("it was written");
        fs::remove_file(&file).unwrap();
        let told = tokio::time::timeout(limit, new_files.next()).await;
        told.expect("it is gone");
    }
}
