//! Access logs for `tcp` backends: Envoy writes lines into a named pipe, we send them to the addresses at their
//! beginnings, as `kuma-dp` does (policies §6.6).
//!
//! Envoy must never wait for a destination: the pipe is always read, and lines that cannot be sent are dropped and counted.
//! What is in the lines is the zone's business.

mod forwarder;
mod line;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;
use tokio::task::JoinSet;

use super::StartingProxy;
use forwarder::LogForwarders;
use line::LineSplitter;

/// Longest path before its ending, as in `kuma-dp`.
const STEM_MAX: usize = 98;
/// Longest time for sending Envoy's last lines once it has ended.
const LAST_LINES: Duration = Duration::from_secs(2);
/// Bytes that a pipe of Linux holds.
const READ: usize = 64 * 1024;

/// A pipe that is read. Dropping it ends that, and removes the pipe.
#[derive(Debug)]
pub(crate) struct AccessLogs {
    path: PathBuf,
    /// An end to write of our own: without one the pipe would be at its end whenever Envoy opens it anew.
    keep_open: Option<pipe::Sender>,
    forwarding: JoinSet<()>,
}

impl AccessLogs {
    /// Makes the pipe of a proxy in its own, new folder, and begins to read it.
    ///
    /// # Errors
    /// When this system or the folder can have no such pipe.
    pub(crate) fn start(folder: &Path, proxy: &StartingProxy) -> io::Result<Self> {
        let path = path(folder, proxy)?;
        make(&path)?;
        let receiver = pipe::OpenOptions::new().open_receiver(&path)?;
        let keep_open = pipe::OpenOptions::new().open_sender(&path)?;
        let mut forwarding = JoinSet::new();
        forwarding.spawn(forward(receiver));
        Ok(Self {
            path,
            keep_open: Some(keep_open),
            forwarding,
        })
    }

    /// Path of the pipe.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Sends what is still in the pipe, as far as there is time. Only when Envoy has ended: until then there is no end.
    pub(crate) async fn finish(mut self) {
        drop(self.keep_open.take());
        let ended = tokio::time::timeout(LAST_LINES, self.forwarding.join_next()).await;
        if ended.is_err() {
            tracing::warn!("access log: the last lines could not be sent in time");
        }
    }
}

impl Drop for AccessLogs {
    fn drop(&mut self) {
        // It may have gone with its folder.
        let _ = fs::remove_file(&self.path);
    }
}

/// `<folder>/kuma-al-<name>-<mesh>.sock` (control-plane-api §11.2).
fn path(folder: &Path, proxy: &StartingProxy) -> io::Result<PathBuf> {
    let folder = std::path::absolute(folder)?;
    let invalid = |reason: &str| {
        let reason = format!("{}: {reason}", folder.display());
        io::Error::new(io::ErrorKind::InvalidInput, reason)
    };
    let text = folder
        .to_str()
        .ok_or_else(|| invalid("the path is not UTF-8"))?;
    let stem = format!("{text}/kuma-al-{}-{}", proxy.name, proxy.mesh);
    let stem: String = stem.chars().take(STEM_MAX).collect();
    if stem.chars().count() <= text.chars().count() + 1 {
        return Err(invalid("the path is too long"));
    }
    Ok(PathBuf::from(format!("{stem}.sock")))
}

#[cfg(target_os = "linux")]
fn make(path: &Path) -> io::Result<()> {
    use rustix::fs::{CWD, Mode, mkfifoat};

    Ok(mkfifoat(CWD, path, Mode::RUSR | Mode::WUSR)?)
}

#[cfg(not(target_os = "linux"))]
fn make(_path: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Reads the pipe to its end.
async fn forward(mut receiver: pipe::Receiver) {
    let mut lines = LineSplitter::default();
    let mut couriers = LogForwarders::default();
    let mut buffer = vec![0; READ];
    loop {
        match receiver.read(&mut buffer).await {
            Ok(0) => break,
            Ok(count) => lines.push(&buffer[..count], |line| couriers.take(line)),
            Err(error) => {
                tracing::warn!(%error, "access log: the pipe cannot be read any more");
                break;
            }
        }
    }
    couriers.finish().await;
}

#[cfg(test)]
mod tests;
