//! Ties a child's lifetime to its parent with the parent-death signal.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, id};

/// How to start child processes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Launcher {
    /// Through the given `torii` binary, so that children exit with this process.
    KillWithParent(PathBuf),
    /// Directly. Children survive if this process is killed.
    Direct,
}

impl Launcher {
    /// Launches through the current executable, which must be the `torii` binary.
    pub fn from_current_exe() -> Self {
        // This link works even if a newer build has replaced the file.
        let link = Path::new("/proc/self/exe");
        if link.exists() {
            Self::KillWithParent(link.to_owned())
        } else {
            Self::Direct
        }
    }

    /// Launches through the `torii` binary at the given path.
    pub fn from_binary(binary: &Path) -> Self {
        if cfg!(target_os = "linux") {
            Self::KillWithParent(binary.to_owned())
        } else {
            Self::Direct
        }
    }

    /// Returns a command that runs `program`.
    pub fn command(&self, program: &Path) -> Command {
        match self {
            Self::Direct => Command::new(program),
            Self::KillWithParent(binary) => {
                let mut command = Command::new(binary);
                command.arg("exec-child").arg(id().to_string()).arg(program);
                command
            }
        }
    }
}

/// Sets the parent-death signal and executes `program` with the host's setting for huge pages, which
/// Envoy's allocator is designed to use. Returns only on failure.
pub fn exec_with_parent_death_signal(
    parent: u32,
    program: &OsStr,
    arguments: &[OsString],
) -> io::Error {
    crate::memory::reset_huge_pages();
    match set_death_signal(parent) {
        Ok(()) => Command::new(program).args(arguments).exec(),
        Err(error) => error,
    }
}

#[cfg(target_os = "linux")]
fn set_death_signal(parent: u32) -> io::Result<()> {
    use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal};

    set_parent_process_death_signal(Some(Signal::KILL))?;
    // The parent may have exited before the signal was set.
    let current = getppid().map(Pid::as_raw_nonzero);
    if current.is_none_or(|current| u32::try_from(current.get()) != Ok(parent)) {
        return Err(io::Error::other("the parent process has exited"));
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn set_death_signal(_parent: u32) -> io::Result<()> {
    Ok(())
}
