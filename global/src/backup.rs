//! Backup files of the global control plane, written by the CLI or on a schedule.

pub mod recovery;
pub mod schedule;

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

/// Ends the name of a backup file that is still being written. A random extension precedes it.
const PART_SUFFIX: &str = ".part";

/// Writes a new owner-only file atomically and durably. The temporary file is created exclusively,
/// so other users cannot open it even if they can write to the directory.
///
/// # Errors
/// Fails if `path` exists or cannot be written.
pub fn write_file(path: &Path, backup: &[u8]) -> io::Result<()> {
    let dir = path
        .parent()
        .filter(|dir| !dir.as_os_str().is_empty())
        .unwrap_or_else(|| Path::new("."));
    let name = format!("{}.", path.file_name().unwrap_or_default().display());
    let mut file = tempfile::Builder::new()
        .prefix(&name)
        .suffix(PART_SUFFIX)
        .tempfile_in(dir)?;
    file.write_all(backup)?;
    file.as_file().sync_all()?;
    file.persist_noclobber(path).map_err(|error| error.error)?;
    // A drop directory can be written, but not opened.
    File::open(dir).map_or(Ok(()), |dir| dir.sync_all())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn write_file_never_reuses_existing_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("backup");
        let foreign = dir.path().join("backup.part");
        std::fs::write(&foreign, "").unwrap();
        std::fs::set_permissions(&foreign, std::fs::Permissions::from_mode(0o666)).unwrap();
        write_file(&path, b"backup").unwrap();
        assert_eq!(std::fs::read(&foreign).unwrap(), b"");
        // A file that another user created after the existence check is not overwritten.
        assert!(write_file(&foreign, b"backup").is_err());
        assert_eq!(std::fs::read(&foreign).unwrap(), b"");
        let mode = path.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(std::fs::read(&path).unwrap(), b"backup");
    }
}
