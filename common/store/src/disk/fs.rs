//! Files of the snapshots: a folder behind a small trait, so that a simulated one can stand in for it.
//!
//! Knows names and bytes. Never decides when to sync: who writes a snapshot does.

#[cfg(feature = "simulation")]
pub(crate) mod sim;

use std::fs;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};

use rustix::fs::Advice;
use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};

/// Bytes that the disk of a folder can still take, as far as is known.
pub(crate) fn free_bytes(folder: &Path) -> Option<u64> {
    let space = rustix::fs::statvfs(folder).ok()?;
    Some(space.f_bavail.saturating_mul(space.f_frsize))
}

/// Makes sure that what is read from a file is what is on the disk. After a sync that failed, the system's memory still has
/// what the disk has not, and nothing tells a process that starts later.
pub(crate) fn settle(file: &fs::File) -> io::Result<()> {
    // Only what is written can be dropped.
    file.sync_data()?;
    Ok(rustix::fs::fadvise(file, 0, None, Advice::DontNeed)?)
}

/// Bytes of the disk that no snapshot takes: what the log's journal believes in when it moves a part into sled, and what two
/// writers can take before they look again.
const SPARED: u64 = 64 << 20;

/// A folder that belongs to one store.
pub(crate) trait StoreDir: std::fmt::Debug + Send + Sync + 'static {
    /// Makes the folder if there is none.
    ///
    /// # Errors
    /// As all others here: when the disk refuses.
    fn prepare(&self) -> io::Result<()>;

    /// All names in it.
    fn names(&self) -> io::Result<Vec<String>>;

    /// A new, empty file, for writing and reading; replaces one of the same name.
    fn create(&self, name: &str) -> io::Result<File>;

    /// An existing file, for reading.
    fn open(&self, name: &str) -> io::Result<File>;

    /// Gives a file another name, over the one that has it.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Gives a file a second name, which nobody may have.
    fn link(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a name.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Makes names durable: a new file, a rename or a removal survives a power loss only after this.
    fn sync(&self) -> io::Result<()>;

    /// Checks that a large file may go on: the log on the same disk needs some room too.
    ///
    /// # Errors
    /// `StorageFull` when it may not.
    fn check_room(&self) -> io::Result<()> {
        Ok(())
    }
}

/// An open file.
#[derive(Debug)]
pub(crate) enum File {
    System(fs::File),
    #[cfg(feature = "simulation")]
    Simulated(sim::SimFile),
}

impl File {
    /// Makes the contents durable, not the name.
    pub(crate) fn sync(&self) -> io::Result<()> {
        match self {
            Self::System(file) => file.sync_all(),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => file.sync(),
        }
    }

    /// Bytes in it.
    pub(crate) fn length(&self) -> io::Result<u64> {
        match self {
            Self::System(file) => Ok(file.metadata()?.len()),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => file.length(),
        }
    }
}

impl Read for File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::System(file) => file.read(buffer),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => file.read(buffer),
        }
    }
}

impl Write for File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::System(file) => file.write(bytes),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => file.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::System(file) => file.flush(),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Ok(()),
        }
    }
}

impl Seek for File {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        match self {
            Self::System(file) => file.seek(to),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => file.seek(to),
        }
    }
}

/// An open file for async code: the system's goes to threads that may block, a simulated one answers at once.
#[derive(Debug)]
pub(crate) enum AsyncFile {
    System(tokio::fs::File),
    #[cfg(feature = "simulation")]
    Simulated(sim::SimFile),
}

impl From<File> for AsyncFile {
    fn from(file: File) -> Self {
        match file {
            File::System(file) => Self::System(file.into()),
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
            Self::System(file) => Pin::new(file).poll_read(cx, buffer),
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
            Self::System(file) => Pin::new(file).poll_write(cx, bytes),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => Poll::Ready(file.write(bytes)),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::System(file) => Pin::new(file).poll_flush(cx),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::System(file) => Pin::new(file).poll_shutdown(cx),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Poll::Ready(Ok(())),
        }
    }
}

impl AsyncSeek for AsyncFile {
    fn start_seek(self: Pin<&mut Self>, to: SeekFrom) -> io::Result<()> {
        match self.get_mut() {
            Self::System(file) => Pin::new(file).start_seek(to),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => file.seek(to).map(|_| ()),
        }
    }

    fn poll_complete(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<u64>> {
        match self.get_mut() {
            Self::System(file) => Pin::new(file).poll_complete(cx),
            #[cfg(feature = "simulation")]
            Self::Simulated(file) => Poll::Ready(file.stream_position()),
        }
    }
}

/// A folder of the system.
#[derive(Debug)]
pub(crate) struct OsDir {
    path: PathBuf,
    /// Bytes of the disk that large files leave.
    spared: u64,
}

impl OsDir {
    /// The folder with this path; it need not exist yet.
    pub(crate) fn new(path: impl Into<PathBuf>) -> Self {
        Self {
            path: path.into(),
            spared: SPARED,
        }
    }

    /// The same folder on a disk of which this much is for others.
    #[cfg(test)]
    pub(crate) fn sparing(self, spared: u64) -> Self {
        Self { spared, ..self }
    }
}

impl StoreDir for OsDir {
    fn check_room(&self) -> io::Result<()> {
        match free_bytes(&self.path) {
            Some(free) if free < self.spared => Err(io::ErrorKind::StorageFull.into()),
            _ => Ok(()),
        }
    }

    fn prepare(&self) -> io::Result<()> {
        fs::create_dir_all(&self.path)
    }

    fn names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            // What is not text is not ours.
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
        Ok(File::System(file))
    }

    fn open(&self, name: &str) -> io::Result<File> {
        fs::File::open(self.path.join(name)).map(File::System)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn link(&self, from: &str, to: &str) -> io::Result<()> {
        fs::hard_link(self.path.join(from), self.path.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        sync_directory(&self.path)
    }
}

/// The folder that a path is in; a bare name is in the one we are in.
pub(crate) fn folder_of(path: &Path) -> &Path {
    path.parent()
        .filter(|folder| !folder.as_os_str().is_empty())
        .unwrap_or_else(|| Path::new("."))
}

/// Makes names in a directory durable.
pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    fs::File::open(path)?.sync_all()
}
