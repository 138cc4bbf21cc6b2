//! Atomic, durable writes of key, token and certificate files.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

/// Atomically writes a key or token file with mode 0600. Blocks until the file is durable.
///
/// # Errors
/// Returns the I/O error, with the path added to its message.
pub fn write_private(path: &Path, content: &[u8]) -> io::Result<()> {
    write_atomically(path, content, 0o600)
}

/// Like [`write_private`], but with mode 0644. Use this for certificates.
///
/// # Errors
/// Returns the I/O error, with the path added to its message.
pub fn write_public(path: &Path, content: &[u8]) -> io::Result<()> {
    write_atomically(path, content, 0o644)
}

fn write_atomically(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let temporary = temporary_path(path);
    let result = write_new(&temporary, content, mode).and_then(|()| fs::rename(&temporary, path));
    if result.is_err() {
        // Best-effort cleanup. The write error is the one to report.
        let _ = fs::remove_file(&temporary);
    }
    result
        .and_then(|()| {
            let parent = path
                .parent()
                .filter(|parent| !parent.as_os_str().is_empty());
            File::open(parent.unwrap_or_else(|| Path::new(".")))?.sync_all()
        })
        .map_err(|error| {
            io::Error::new(
                error.kind(),
                format!("failed to write {}: {error}", path.display()),
            )
        })
}

fn write_new(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    // Create a new file so that the mode is set before any content is written.
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(path)?;
    file.write_all(content)?;
    file.sync_all()
}

/// Returns a temporary path in the same directory, because a rename cannot cross file systems. The
/// name is random because two processes can write concurrently.
fn temporary_path(path: &Path) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(path.file_name().unwrap_or_default());
    name.push(format!(".{}.tmp", uuid::Uuid::new_v4().simple()));
    path.with_file_name(name)
}
