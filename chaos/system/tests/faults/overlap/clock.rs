//! Sets the wall clock of single processes with libfaketime. Their monotonic clocks are unaffected,
//! as when an operator or NTP steps the clock of a host.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use jiff::SignedDuration;
use torii_local::Server;

use crate::site::SiteProcess;

/// The files from which the processes read their clock offsets.
pub(super) struct Clocks {
    dir: PathBuf,
    library: String,
}

impl Clocks {
    pub(super) fn new(dir: &Path) -> Self {
        torii_testing::assert_declared("libfaketime");
        let architecture = std::env::consts::ARCH;
        let library = format!("/usr/lib/{architecture}-linux-gnu/faketime/libfaketimeMT.so.1");
        assert!(
            Path::new(&library).exists(),
            "{library} not found. Install the package libfaketime"
        );
        let dir = dir.to_owned();
        Self { dir, library }
    }

    /// Returns a script that runs Envoy without libfaketime, which Envoy does not support.
    pub(super) fn envoy_with_real_clock(&self, envoy: &Path) -> PathBuf {
        let path = self.dir.join("envoy");
        let envoy = envoy.display();
        let script = format!("#!/bin/sh\nunset LD_PRELOAD\nexec '{envoy}' \"$@\"\n");
        fs::write(&path, script).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    /// Makes a process use its clock file from its next start.
    pub(super) fn attach(&self, process: SiteProcess, server: &Server) {
        self.set(process, SignedDuration::ZERO);
        let file = self.file(process);
        for (name, value) in [
            ("LD_PRELOAD", self.library.as_str()),
            ("FAKETIME_TIMESTAMP_FILE", file.to_str().unwrap()),
            ("FAKETIME_CACHE_DURATION", "1"),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
            ("NO_FAKE_STAT", "1"),
        ] {
            server.set_variable(name, Some(value));
        }
    }

    /// Sets the offset from the real time. The process follows within about a second.
    pub(super) fn set(&self, process: SiteProcess, offset: SignedDuration) {
        // The process must never read a partly written file.
        let file = self.file(process);
        let next = file.with_extension("next");
        fs::write(&next, format!("{:+}\n", offset.as_secs())).unwrap();
        fs::rename(next, file).unwrap();
    }

    fn file(&self, process: SiteProcess) -> PathBuf {
        self.dir.join(format!("{process:?}.clock"))
    }
}

impl Drop for Clocks {
    /// Removes the shared memory that libfaketime leaves behind in a killed process.
    fn drop(&mut self) {
        for entry in fs::read_dir("/dev/shm").into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let pid = ["faketime_shm_", "sem.faketime_sem_"]
                .into_iter()
                .find_map(|prefix| name.strip_prefix(prefix));
            if pid.is_some_and(|pid| !Path::new("/proc").join(pid).exists()) {
                // Another test may have removed it.
                let _ = fs::remove_file(entry.path());
            }
        }
    }
}
