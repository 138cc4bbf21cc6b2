//! A small disk: a file system in memory, which only root can mount.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A mounted file system; it goes when dropped.
pub(crate) struct SmallDisk(PathBuf);

impl SmallDisk {
    /// With a copy of a folder, and beside it; `None` when it cannot be mounted.
    pub(crate) fn with(data: &Path) -> Option<Self> {
        let place = data.with_extension("small");
        fs::create_dir_all(&place).unwrap();
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=160m,mode=700", "torii-faults"])
            .arg(&place)
            .output();
        if !mounted.is_ok_and(|output| output.status.success()) {
            return None;
        }
        let disk = Self(place);
        copy(data, disk.path());
        Some(disk)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Takes all the room there is.
    pub(crate) fn fill(&self) {
        let mut file = File::create(self.filler()).unwrap();
        let zeros = vec![0; 1 << 16];
        while file.write_all(&zeros).is_ok() {}
    }

    /// Gives it back.
    pub(crate) fn free(&self) {
        fs::remove_file(self.filler()).unwrap();
    }

    /// Copies everything back to where it came from.
    pub(crate) fn give_back(self, data: &Path) {
        fs::remove_dir_all(data).unwrap();
        fs::create_dir(data).unwrap();
        copy(self.path(), data);
    }

    fn filler(&self) -> PathBuf {
        self.0.join("filler")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // At once for everybody, even if a process still has a file open there.
        let unmounted = Command::new("umount").arg("--lazy").arg(&self.0).status();
        if !unmounted.is_ok_and(|status| status.success()) {
            eprintln!("{} is still mounted", self.0.display());
        }
    }
}

fn copy(from: &Path, to: &Path) {
    let status = Command::new("cp")
        .arg("-a")
        .arg(from.join("."))
        .arg(to)
        .status();
    assert!(status.unwrap().success());
}
