//! Forwards access logs to `tcp` backends, as `kuma-dp` does (policies §6.6).
//!
//! Envoy writes lines to a named pipe, each prefixed with its destination address. The zone defines
//! the line format. Envoy must never block on a destination, so the pipe is always drained, and
//! lines that cannot be sent are dropped and counted.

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

/// Maximum length of the pipe's path without its extension, as in `kuma-dp`.
const MAX_STEM_LEN: usize = 98;
/// Time allowed for sending the remaining lines after Envoy exits.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// Read buffer size in bytes, equal to the default capacity of a Linux pipe.
pub(crate) const READ_BUFFER_BYTES: usize = 64 * 1024;

/// The access log pipe and its reader. Dropping it stops the reader and removes the pipe.
#[derive(Debug)]
pub(crate) struct AccessLogs {
    path: PathBuf,
    /// A write end that prevents EOF while Envoy reopens the pipe.
    keep_open: Option<pipe::Sender>,
    forwarding: JoinSet<()>,
}

impl AccessLogs {
    /// Creates the pipe in the proxy's own new directory and starts reading it.
    ///
    /// # Errors
    /// Fails if the platform or directory does not support named pipes.
    pub(crate) fn start(dir: &Path, proxy: &StartingProxy) -> io::Result<Self> {
        let path = pipe_path(dir, proxy)?;
        create_fifo(&path)?;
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

    /// Returns the path of the pipe.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Flushes the remaining lines, with a timeout. Call it after Envoy exits, because the pipe
    /// does not reach EOF until then.
    pub(crate) async fn finish(mut self) {
        drop(self.keep_open.take());
        let result = tokio::time::timeout(FLUSH_TIMEOUT, self.forwarding.join_next()).await;
        if result.is_err() {
            tracing::warn!("timed out flushing access logs");
        }
    }
}

impl Drop for AccessLogs {
    fn drop(&mut self) {
        // The directory may already have been removed.
        let _ = fs::remove_file(&self.path);
    }
}

/// Returns `<dir>/kuma-al-<name>-<mesh>.sock` (control-plane-api §11.2).
fn pipe_path(dir: &Path, proxy: &StartingProxy) -> io::Result<PathBuf> {
    let dir = std::path::absolute(dir)?;
    let invalid = |reason: &str| {
        let reason = format!("{}: {reason}", dir.display());
        io::Error::new(io::ErrorKind::InvalidInput, reason)
    };
    let text = dir
        .to_str()
        .ok_or_else(|| invalid("the path is not UTF-8"))?;
    let stem = format!("{text}/kuma-al-{}-{}", proxy.name, proxy.mesh);
    let stem: String = stem.chars().take(MAX_STEM_LEN).collect();
    if stem.chars().count() <= text.chars().count() + 1 {
        return Err(invalid("the path is too long"));
    }
    Ok(PathBuf::from(format!("{stem}.sock")))
}

#[cfg(target_os = "linux")]
pub(crate) fn create_fifo(path: &Path) -> io::Result<()> {
    use rustix::fs::{CWD, Mode, mkfifoat};

    Ok(mkfifoat(CWD, path, Mode::RUSR | Mode::WUSR)?)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn create_fifo(_path: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Forwards lines from the pipe until EOF.
async fn forward(mut receiver: pipe::Receiver) {
    let mut lines = LineSplitter::default();
    let mut forwarders = LogForwarders::default();
    let mut buffer = vec![0; READ_BUFFER_BYTES];
    loop {
        match receiver.read(&mut buffer).await {
            Ok(0) => break,
            Ok(count) => lines.push(&buffer[..count], |line| forwarders.enqueue(line)),
            Err(error) => {
                tracing::warn!(%error, "failed to read the access log pipe");
                break;
            }
        }
    }
    forwarders.finish().await;
}

#[cfg(test)]
mod tests;
