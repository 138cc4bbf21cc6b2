//! Watches a directory for file changes with inotify.

use std::io;
use std::path::Path;
use std::time::Duration;

use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;

/// Polling interval if inotify is unavailable.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Signals when a file in a directory is renamed into place, written or deleted.
pub(crate) struct DirWatcher(Option<Receiver>);

impl DirWatcher {
    /// Starts watching `dir`.
    pub(crate) fn new(dir: &Path) -> Self {
        // This can fail because all pods of a user on a node share the inotify instance limit.
        let receiver = open_inotify(dir).inspect_err(|error| {
            tracing::info!(%error, "inotify is unavailable; polling every second");
        });
        Self(receiver.ok())
    }

    /// Waits until the directory may have changed since the last call. Cancel safe.
    pub(crate) async fn changed(&mut self) {
        // The event contents are not needed.
        let mut events = [0; 4096];
        if let Some(receiver) = &mut self.0
            && let Ok(1..) = receiver.read(&mut events).await
        {
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Opens an inotify descriptor. It is not a pipe, but can be read like one.
fn open_inotify(dir: &Path) -> io::Result<Receiver> {
    let fd = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC)?;
    let changes = WatchFlags::MOVE | WatchFlags::CLOSE_WRITE | WatchFlags::DELETE;
    inotify::add_watch(&fd, dir, changes)?;
    Receiver::from_owned_fd_unchecked(fd)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test]
    async fn watcher_signals_writes_and_deletions() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("admin-token");
        let mut watcher = DirWatcher::new(dir.path());
        let limit = Duration::from_secs(60);
        fs::write(&file, "by hand").unwrap();
        let result = tokio::time::timeout(limit, watcher.changed()).await;
        result.expect("no event after the write");
        fs::remove_file(&file).unwrap();
        let result = tokio::time::timeout(limit, watcher.changed()).await;
        result.expect("no event after the deletion");
    }
}
