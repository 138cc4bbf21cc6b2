//! Writes lines to the audit file or to standard output, and rotates the file.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

/// Where audit events are written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditConfig {
    /// The file, or `-` for standard output.
    pub path: PathBuf,
    /// Size in bytes at which the file is rotated. With 0, it is never rotated.
    pub max_bytes: u64,
    /// Number of rotated files to keep.
    pub max_backups: u16,
}

impl AuditConfig {
    /// Applies the defaults: `audit.log` in the data directory, 20 MiB and 4 rotated files.
    pub fn new(
        data_dir: &Path,
        path: Option<PathBuf>,
        max_mebibytes: Option<u32>,
        max_backups: Option<u16>,
    ) -> Self {
        Self {
            path: path.unwrap_or_else(|| data_dir.join("audit.log")),
            max_bytes: u64::from(max_mebibytes.unwrap_or(20)) << 20,
            max_backups: max_backups.unwrap_or(4),
        }
    }

    fn is_stdout(&self) -> bool {
        self.path == Path::new("-")
    }

    /// Returns the destination, for messages.
    pub(crate) fn destination(&self) -> String {
        if self.is_stdout() {
            "standard output".to_owned()
        } else {
            self.path.display().to_string()
        }
    }

    /// Returns the path of the rotated file with this number. 1 is the newest.
    fn backup_path(&self, number: u16) -> PathBuf {
        let mut path = self.path.clone().into_os_string();
        path.push(format!(".{number}"));
        path.into()
    }
}

/// The destination of the audit log. All methods block.
#[derive(Debug)]
pub(crate) struct Output {
    config: AuditConfig,
    /// `None` until the first write, and after an error.
    file: Option<File>,
}

impl Output {
    pub(crate) fn new(config: AuditConfig) -> Self {
        Self { config, file: None }
    }

    /// Appends lines. With `durable`, they are on disk when this returns.
    pub(crate) fn write(&mut self, lines: &str, durable: bool) -> io::Result<()> {
        let mut file = match self.file.take() {
            Some(file) if self.is_current(&file) => file,
            _ => self.open()?,
        };
        if self.is_full(lines.len()) {
            self.rotate()?;
            file = self.open()?;
        }
        file.write_all(lines.as_bytes())?;
        if durable && file.metadata()?.is_file() {
            file.sync_data()?;
        }
        self.file = Some(file);
        Ok(())
    }

    /// Returns whether the path still names `file`. If logrotate or an operator has moved or deleted
    /// it, a new file is created without the need for a signal.
    fn is_current(&self, file: &File) -> bool {
        let id = |metadata: fs::Metadata| (metadata.dev(), metadata.ino());
        self.config.is_stdout()
            || fs::metadata(&self.config.path)
                .is_ok_and(|named| file.metadata().is_ok_and(|open| id(open) == id(named)))
    }

    fn open(&self) -> io::Result<File> {
        if self.config.is_stdout() {
            // Unlike `Stdout`, a file has no buffer and does not hide a closed descriptor.
            return Ok(io::stdout().as_fd().try_clone_to_owned()?.into());
        }
        let path = &self.config.path;
        let mut options = OpenOptions::new();
        let mut file = options.append(true).create(true).mode(0o600).open(path)?;
        // A crash or a full disk can leave half a line, which must not spoil the next one.
        let mut last = *b"\n";
        if let Some(offset) = file.metadata()?.len().checked_sub(1) {
            let _ = File::open(path).and_then(|file| file.read_exact_at(&mut last, offset));
        }
        if last != *b"\n" {
            file.write_all(b"\n")?;
        }
        Ok(file)
    }

    /// Returns whether the file must be rotated before it grows. Pipes, devices and symbolic links
    /// are never rotated.
    fn is_full(&self, additional: usize) -> bool {
        let limit = self.config.max_bytes;
        limit > 0
            && !self.config.is_stdout()
            && fs::symlink_metadata(&self.config.path).is_ok_and(|file| {
                file.is_file() && file.len() > 0 && file.len() + additional as u64 > limit
            })
    }

    fn rotate(&self) -> io::Result<()> {
        let config = &self.config;
        if config.max_backups == 0 {
            return fs::remove_file(&config.path);
        }
        // Only the files before the first gap move, so repeating a failed rotation deletes nothing.
        let gap = (1..config.max_backups).find(|number| !config.backup_path(*number).exists());
        for number in (1..gap.unwrap_or(config.max_backups)).rev() {
            fs::rename(config.backup_path(number), config.backup_path(number + 1))?;
        }
        fs::rename(&config.path, config.backup_path(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotation_keeps_newest_files() {
        let dir = tempfile::tempdir().unwrap();
        let config = AuditConfig {
            max_bytes: 4,
            ..AuditConfig::new(dir.path(), None, None, Some(2))
        };
        let mut output = Output::new(config.clone());
        for number in 1..=7 {
            output.write(&format!("{number}\n"), false).unwrap();
        }
        let paths = [config.backup_path(2), config.backup_path(1), config.path];
        assert_eq!(paths[2].metadata().unwrap().mode() & 0o777, 0o600);
        let contents = paths.map(|path| fs::read_to_string(path).unwrap());
        assert_eq!(contents, ["3\n4\n", "5\n6\n", "7\n"]);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 3);
    }

    #[test]
    fn moved_file_is_replaced_and_partial_line_is_ended() {
        let dir = tempfile::tempdir().unwrap();
        let config = AuditConfig::new(dir.path(), None, None, None);
        fs::write(&config.path, "{\"ti").unwrap();
        let mut output = Output::new(config.clone());
        output.write("1\n", true).unwrap();
        let moved = dir.path().join("moved");
        fs::rename(&config.path, &moved).unwrap();
        output.write("2\n", true).unwrap();
        assert_eq!(fs::read_to_string(moved).unwrap(), "{\"ti\n1\n");
        assert_eq!(fs::read_to_string(&config.path).unwrap(), "2\n");
    }
}
