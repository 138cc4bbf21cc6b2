//! File system abstraction for snapshot files, so that a simulated directory can replace the real
//! one.
//!
//! It handles file names and bytes only. The snapshot writer decides when to sync.

#[cfg(feature = "simulation")]
pub(crate) mod sim;

use std::fs;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};

use rustix::fs::Advice;
use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};

/// Returns the free space in bytes on the file system of `dir`, if known.
pub(crate) fn free_bytes(dir: &Path) -> Option<u64> {
    let space = rustix::fs::statvfs(dir).ok()?;
    Some(space.f_bavail.saturating_mul(space.f_frsize))
}

/// Syncs a file and drops it from the page cache, so that later reads reflect the disk. After a
/// failed sync, the page cache can hold data that never reached the disk, and a process started
/// later gets no error.
pub(crate) fn sync_and_drop_cache(file: &fs::File) -> io::Result<()> {
    // Only clean pages can be dropped.
    file.sync_data()?;
    Ok(rustix::fs::fadvise(file, 0, None, Advice::DontNeed)?)
}

/// Disk space that snapshots must leave free. Covers a WAL flush to sled, plus what two writers can
/// use between free space checks.
const RESERVED_BYTES: u64 = 64 << 20;

/// A directory used exclusively by one store.
pub(crate) trait StoreDir: std::fmt::Debug + Send + Sync + 'static {
    /// Creates the directory if it does not exist.
    ///
    /// # Errors
    /// Like all methods of this trait, returns any file system error.
    fn ensure_exists(&self) -> io::Result<()>;

    /// Lists all file names.
    fn list(&self) -> io::Result<Vec<String>>;

    /// Creates an empty file for reading and writing, replacing any file with the same name.
    fn create(&self, name: &str) -> io::Result<File>;

    /// Opens an existing file for reading.
    fn open(&self, name: &str) -> io::Result<File>;

    /// Renames a file, replacing any file named `to`.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Unlinks a file.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Syncs the directory. Creations, renames and removals survive a power loss only after this
    /// call.
    fn sync(&self) -> io::Result<()>;

    /// Checks that a large file may keep growing and still leave space for the log on the same
    /// disk.
    ///
    /// # Errors
    /// Returns `StorageFull` otherwise.
    fn check_free_space(&self) -> io::Result<()> {
        Ok(())
    }
}

/// An open file.
#[derive(Debug)]
pub(crate) enum File {
    Os(fs::File),
    #[cfg(feature = "simulation")]
    Simulated(sim::SimFile),
}

impl File {
    /// Makes the file's contents durable, but not its directory entry.
    pub(crate) fn sync(&self) -> io::Result<()> {
        match self {
            Self::Os(file) => file.sync_all(),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => file.sync(),
        }
    }

    /// Returns the file size in bytes.
    pub(crate) fn length(&self) -> io::Result<u64> {
        match self {
            Self::Os(file) => Ok(file.metadata()?.len()),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => file.length(),
        }
    }
}

impl Read for File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Os(file) => file.read(buffer),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => file.read(buffer),
        }
    }
}

impl Write for File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Os(file) => file.write(bytes),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => file.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Os(file) => file.flush(),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Ok(()),
        }
    }
}

impl Seek for File {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        match self {
            Self::Os(file) => file.seek(to),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => file.seek(to),
        }
    }
}

/// An open file for async code. Real files use the blocking pool, and simulated files complete
/// immediately.
#[derive(Debug)]
pub(crate) enum AsyncFile {
    Os(tokio::fs::File),
    #[cfg(feature = "simulation")]
    Simulated(sim::SimFile),
}

impl From<File> for AsyncFile {
    fn from(file: File) -> Self {
        match file {
            File::Os(file) => Self::Os(file.into()),
            #[cfg(feature = "simulation")]
            File::Simulated(file) => Self::Simulated(file),
        }
    }
}

impl AsyncRead for AsyncFile {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Os(file) => Pin::new(file).poll_read(cx, buffer),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => {
                let read = file.read(buffer.initialize_unfilled());
                Poll::Ready(read.map(|read| buffer.advance(read)))
            }
        }
    }
}

impl AsyncWrite for AsyncFile {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Os(file) => Pin::new(file).poll_write(cx, bytes),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => Poll::Ready(file.write(bytes)),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Os(file) => Pin::new(file).poll_flush(cx),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Os(file) => Pin::new(file).poll_shutdown(cx),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Poll::Ready(Ok(())),
        }
    }
}

impl AsyncSeek for AsyncFile {
    fn start_seek(self: Pin<&mut Self>, to: SeekFrom) -> io::Result<()> {
        match self.get_mut() {
            Self::Os(file) => Pin::new(file).start_seek(to),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => file.seek(to).map(|_| ()),
        }
    }

    fn poll_complete(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<u64>> {
        match self.get_mut() {
            Self::Os(file) => Pin::new(file).poll_complete(cx),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => Poll::Ready(file.stream_position()),
        }
    }
}

/// A directory on the real file system.
#[derive(Debug)]
pub(crate) struct OsDir {
    path: PathBuf,
    /// Free space in bytes that large files must leave.
    reserved_bytes: u64,
}

impl OsDir {
    /// Creates a handle for `path`, which does not have to exist yet.
    pub(crate) fn new(path: impl Into<PathBuf>) -> Self {
        Self {
            path: path.into(),
            reserved_bytes: RESERVED_BYTES,
        }
    }

    /// Overrides the amount of space to leave free.
    #[cfg(test)]
    pub(crate) fn with_reserved_bytes(self, reserved_bytes: u64) -> Self {
        Self {
            reserved_bytes,
            ..self
        }
    }
}

impl StoreDir for OsDir {
    fn check_free_space(&self) -> io::Result<()> {
        match free_bytes(&self.path) {
            Some(free) if free < self.reserved_bytes => Err(io::ErrorKind::StorageFull.into()),
            _ => Ok(()),
        }
    }

    fn ensure_exists(&self) -> io::Result<()> {
        fs::create_dir_all(&self.path)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            // The store never creates non-UTF-8 names.
            names.extend(entry?.file_name().into_string());
        }
        names.sort_unstable();
        Ok(names)
    }

    fn create(&self, name: &str) -> io::Result<File> {
        let file = fs::File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .open(self.path.join(name))?;
        Ok(File::Os(file))
    }

    fn open(&self, name: &str) -> io::Result<File> {
        fs::File::open(self.path.join(name)).map(File::Os)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        sync_directory(&self.path)
    }
}

/// Returns the parent directory of `path`, or the current directory for a bare file name.
pub(crate) fn parent_dir(path: &Path) -> &Path {
    path.parent()
        .filter(|dir| !dir.as_os_str().is_empty())
        .unwrap_or_else(|| Path::new("."))
}

/// Makes a directory's entries durable.
pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    fs::File::open(path)?.sync_all()
}
