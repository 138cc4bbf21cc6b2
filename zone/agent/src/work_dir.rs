//! The files of one run: Envoy's bootstrap, the pipe for access logs, and the sockets between Envoy and this process.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _,
};
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::{DataplaneError, StartingProxy};

/// Name of the socket file on which Envoy serves the names of the mesh: the zone names it so, after Kuma, and cuts what comes
/// before `.sock`.
const NAMES: &str = "kuma-mesh-metric-config";
/// Length to which a zone cuts that path, in bytes. With `.sock` it is the longest that every system takes, less a few.
const LONGEST_PATH: usize = 98;
/// Prefix of the names of temporary folders.
const PREFIX: &str = "torii-dp-";
/// File in a temporary folder that tells whether its run lasts.
const ALIVE: &str = "alive.lock";

/// Folder of a proxy's files.
#[derive(Debug)]
pub(crate) enum WorkDir {
    /// Goes when it is dropped.
    Temporary(TempRunDir),
    /// Stays.
    Given {
        /// Path of the folder.
        path: PathBuf,
        /// Locked as long as the run lasts.
        _alone: Option<File>,
    },
}

impl WorkDir {
    pub(crate) fn make(
        given: Option<&Path>,
        proxy: &StartingProxy,
    ) -> Result<Self, DataplaneError> {
        let failed = |path: &Path, source: io::Error| DataplaneError::Work {
            path: path.to_owned(),
            source,
        };
        match given {
            Some(path) => {
                fs::create_dir_all(path).map_err(|error| failed(path, error))?;
                let alone = alone(path, proxy).map_err(|error| failed(path, error))?;
                Ok(Self::Given {
                    path: path.to_owned(),
                    _alone: alone,
                })
            }
            None => TempRunDir::make(&std::env::temp_dir(), &proxy.name)
                .map(Self::Temporary)
                .map_err(|error| failed(&std::env::temp_dir(), error)),
        }
    }

    pub(crate) fn path(&self) -> &Path {
        match self {
            Self::Temporary(run) => run.folder.path(),
            Self::Given { path, .. } => path,
        }
    }

    /// A new, empty folder for the files of a proxy alone.
    ///
    /// # Errors
    /// When there can be none.
    pub(crate) fn sockets(&self, proxy: &StartingProxy) -> Result<SocketDir, DataplaneError> {
        let path = SocketDir::path(self.path(), &proxy.file_stem());
        let path = std::path::absolute(&path).unwrap_or(path);
        let made = if path.as_os_str().len() + 1 + NAMES.len() > LONGEST_PATH {
            TempRunDir::make(&std::env::temp_dir(), "sockets").map(|run| SocketDir {
                path: run.folder.path().to_owned(),
                _temporary: Some(run),
            })
        } else {
            renew(&path).map(|()| SocketDir {
                path: path.clone(),
                _temporary: None,
            })
        };
        made.map_err(|source| DataplaneError::Work { path, source })
    }
}

/// A folder of one proxy that nobody else can enter: whoever reaches the sockets in it is believed.
#[derive(Debug)]
pub struct SocketDir {
    path: PathBuf,
    /// Set where the work folder's path is too long for socket files.
    _temporary: Option<TempRunDir>,
}

impl SocketDir {
    /// Path of the folder, unless that is too long for socket files.
    pub fn path(work_folder: &Path, stem: &str) -> PathBuf {
        work_folder.join(format!("sockets-{stem}"))
    }

    /// The folder.
    pub(crate) fn folder(&self) -> &Path {
        &self.path
    }

    /// Writes a new file into it, for its owner alone.
    ///
    /// # Errors
    /// When it cannot be written.
    pub(crate) fn write(&self, name: &str, bytes: &[u8]) -> Result<PathBuf, DataplaneError> {
        let path = self.path.join(name);
        let mut options = File::options();
        let file = options.write(true).create_new(true).mode(0o600).open(&path);
        match file.and_then(|mut file| file.write_all(bytes)) {
            Ok(()) => Ok(path),
            Err(source) => Err(DataplaneError::Work { path, source }),
        }
    }

    /// Envoy's page with the names of the mesh, if the folder is the proxy's `workdir`.
    pub(crate) fn names(&self) -> PathBuf {
        self.path.join(format!("{NAMES}.sock"))
    }

    /// Envoy's admin interface.
    pub(crate) fn admin(&self) -> PathBuf {
        self.path.join("admin.sock")
    }

    /// Envoy's way to the zone.
    pub(crate) fn zone(&self) -> PathBuf {
        self.path.join("zone.sock")
    }
}

/// Refuses a second run of the same proxy in the same folder: it would take the sockets of the first, whose Envoy would serve on
/// with what it has, cut off from its zone.
fn alone(folder: &Path, proxy: &StartingProxy) -> io::Result<Option<File>> {
    let path = folder.join(format!("{}.lock", proxy.file_stem()));
    if path.as_os_str().len() > LONGEST_PATH {
        // Nor can its sockets be there: every run has its own.
        return Ok(None);
    }
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Err(io::Error::other(format!(
            "the proxy {} runs there already: stop that one, or give this one another --work-dir",
            proxy.name
        ))),
        // Some network file systems have no locks.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(Some(file)),
    }
}

/// Makes a folder anew, for its owner alone: what a killed run left would be in the way.
fn renew(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    fs::DirBuilder::new().mode(0o700).create(path)
}

/// Temporary folder for its owner alone. It goes with its run; one that was killed leaves it to the next run that makes one.
#[derive(Debug)]
pub(crate) struct TempRunDir {
    folder: TempDir,
    /// File [`ALIVE`] in it, locked as long as the run lasts.
    _alive: File,
}

impl TempRunDir {
    fn make(place: &Path, name: &str) -> io::Result<Self> {
        // For people who look for it: a file's name has 255 bytes at most, and a proxy's has as many.
        let name: String = name.chars().take(64).collect();
        loop {
            let folder = tempfile::Builder::new()
                .permissions(fs::Permissions::from_mode(0o700))
                .prefix(&format!("{PREFIX}{name}-"))
                .tempdir_in(place)?;
            let path = folder.path().join(ALIVE);
            let alive = File::create_new(&path)?;
            // Another run may have found it before it was locked, and taken it for one of the dead.
            if !matches!(alive.try_lock(), Err(TryLockError::WouldBlock)) && path.exists() {
                tidy(place, fs::metadata(folder.path())?.uid());
                return Ok(Self {
                    folder,
                    _alive: alive,
                });
            }
        }
    }
}

/// Removes the folders of a user's runs that were killed. One that cannot be removed stays: nobody needs it gone.
fn tidy(place: &Path, user: u32) {
    for entry in fs::read_dir(place).into_iter().flatten().flatten() {
        let is_ours = entry.file_name().as_encoded_bytes().starts_with(PREFIX.as_bytes())
            // Of a link itself: others may make some here.
            && entry.metadata().is_ok_and(|found| found.is_dir() && found.uid() == user);
        if !is_ours {
            continue;
        }
        let alive = File::open(entry.path().join(ALIVE));
        if alive.is_ok_and(|alive| alive.try_lock().is_ok()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::ProxyType;

    use super::*;

    #[test]
    fn sockets_are_for_their_owner_and_have_short_paths_whatever_the_folder_is() {
        let folder = tempfile::tempdir().unwrap();
        let proxy = |name: &str| StartingProxy {
            mesh: "default".to_owned(),
            name: name.to_owned(),
            ..StartingProxy::default()
        };
        for name in ["gw-1", &"x".repeat(200)] {
            let given = WorkDir::make(Some(folder.path()), &proxy(name)).unwrap();
            // A run that was killed leaves its sockets.
            for _ in 0..2 {
                let sockets = given.sockets(&proxy(name)).unwrap();
                let mode = fs::metadata(&sockets.path).unwrap().permissions().mode();
                assert_eq!(mode & 0o777, 0o700);
                std::os::unix::net::UnixListener::bind(sockets.names()).unwrap();
                let length = sockets.names().as_os_str().len() - ".sock".len();
                assert!(length <= 98, "the zone would cut it: {length}");
            }
        }
    }

    #[test]
    fn a_second_run_leaves_the_first_its_files() {
        let folder = tempfile::tempdir().unwrap();
        let make = |name: &str| {
            let proxy = StartingProxy {
                mesh: "default".to_owned(),
                name: name.to_owned(),
                ..StartingProxy::default()
            };
            WorkDir::make(Some(folder.path()), &proxy)
        };
        let first = make("gw-1").unwrap();
        let refused = make("gw-1").unwrap_err().to_string();
        assert!(refused.contains("gw-1 runs there already"), "{refused}");
        make("gw-2").unwrap();
        let zone_proxies = [ProxyType::Ingress, ProxyType::Egress].map(|proxy_type| {
            let proxy = StartingProxy {
                proxy_type,
                name: "east".to_owned(),
                ..StartingProxy::default()
            };
            WorkDir::make(Some(folder.path()), &proxy)
        });
        assert!(zone_proxies.iter().all(Result::is_ok), "{zone_proxies:?}");
        drop(first);
        make("gw-1").unwrap();
    }

    #[test]
    fn what_a_killed_run_has_left_goes_when_the_next_one_starts() {
        let place = tempfile::tempdir().unwrap();
        let make = || TempRunDir::make(place.path(), &"gw-1".repeat(60)).unwrap();
        let lives = make();
        let TempRunDir { folder, _alive } = make();
        let killed = folder.keep();
        fs::write(killed.join("bootstrap.yaml"), "x").unwrap();
        let strange = place.path().join("torii-dp-of-somebody");
        fs::create_dir(&strange).unwrap();
        drop(make());
        assert!(killed.exists(), "its run lasts");
        drop(_alive);
        let next = make();
        assert!(!killed.exists(), "it stays for ever");
        assert!(lives.folder.path().exists() && strange.exists());
        drop((lives, next));
        assert_eq!(fs::read_dir(place.path()).unwrap().count(), 1);
    }
}
