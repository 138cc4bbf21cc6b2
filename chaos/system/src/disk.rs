//! A small tmpfs for disk-full tests. Mounting it requires root.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A mounted file system that is unmounted on drop.
pub struct SmallDisk(PathBuf);

impl SmallDisk {
    /// Mounts the file system next to `data` and copies `data` into it.
    pub fn from_dir(data: &Path) -> Self {
        let disk = Self::mount(data.with_extension("small"));
        copy(data, disk.path());
        disk
    }

    /// Mounts an empty file system.
    pub fn mount(mount_point: PathBuf) -> Self {
        torii_testing::assert_declared("root");
        fs::create_dir_all(&mount_point).unwrap();
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=160m,mode=700", "torii-faults"])
            .arg(&mount_point)
            .status();
        assert!(mounted.unwrap().success(), "failed to mount a tmpfs");
        Self(mount_point)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Uses up all free space.
    pub fn fill(&self) {
        let mut file = File::create(self.filler()).unwrap();
        let zeros = vec![0; 1 << 16];
        while file.write_all(&zeros).is_ok() {}
    }

    /// Releases the space taken by `fill`.
    pub fn free(&self) {
        fs::remove_file(self.filler()).unwrap();
    }

    /// Replaces `data` with the contents of this file system.
    pub fn copy_back(self, data: &Path) {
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
        // Unmount lazily, because a process may still have a file open.
        let unmounted = Command::new("umount").arg("--lazy").arg(&self.0).status();
        if !unmounted.is_ok_and(|status| status.success()) {
            eprintln!("failed to unmount {}", self.0.display());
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
