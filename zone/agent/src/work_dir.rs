//! The agent's working files: the Envoy bootstrap, the access log pipe and the Unix sockets shared
//! with Envoy.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _,
};
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::{DataplaneError, StartingProxy};

/// Stem of the Unix socket on which Envoy serves the DNS table. The zone uses this name, as Kuma
/// does, and truncates the path before `.sock`.
const DNS_SOCKET_STEM: &str = "kuma-mesh-metric-config";
/// Length in bytes to which the zone truncates that path. With `.sock`, it is just below the socket
/// path limit of every platform.
const MAX_SOCKET_PATH_LEN: usize = 98;
/// Prefix of temporary directory names.
const PREFIX: &str = "torii-dp-";
/// Lock file that marks a temporary directory as in use.
const LOCK_FILE: &str = "alive.lock";

/// The working directory of a proxy.
#[derive(Debug)]
pub(crate) enum WorkDir {
    /// Removed on drop.
    Temporary(TempRunDir),
    /// Set with `--work-dir` and kept on exit.
    Explicit {
        /// Path of the directory.
        path: PathBuf,
        /// Locked while the proxy runs.
        _lock: Option<File>,
    },
}

impl WorkDir {
    /// `generation` is 0 for the process that the operator started, and counts the reloads.
    pub(crate) fn create(
        explicit: Option<&Path>,
        proxy: &StartingProxy,
        generation: u32,
    ) -> Result<Self, DataplaneError> {
        let work_dir_error = |path: &Path, source: io::Error| DataplaneError::WorkDir {
            path: path.to_owned(),
            source,
        };
        match explicit {
            Some(path) => {
                fs::create_dir_all(path).map_err(|error| work_dir_error(path, error))?;
                let lock = lock_dir(path, proxy, generation > 0)
                    .map_err(|error| work_dir_error(path, error))?;
                Ok(Self::Explicit {
                    path: path.to_owned(),
                    _lock: lock,
                })
            }
            None => TempRunDir::create(&std::env::temp_dir(), &proxy.name)
                .map(Self::Temporary)
                .map_err(|error| work_dir_error(&std::env::temp_dir(), error)),
        }
    }

    pub(crate) fn path(&self) -> &Path {
        match self {
            Self::Temporary(run) => run.dir.path(),
            Self::Explicit { path, .. } => path,
        }
    }

    /// Creates an empty, private directory for one proxy's files.
    ///
    /// # Errors
    /// Fails if the directory cannot be created.
    pub(crate) fn create_socket_dir(
        &self,
        proxy: &StartingProxy,
        generation: u32,
    ) -> Result<SocketDir, DataplaneError> {
        let stem = proxy.file_stem();
        // A saved configuration can move only to a path of the same length.
        let path = match (self, generation) {
            (Self::Temporary(_), _) | (_, 0) => SocketDir::path(self.path(), &stem),
            _ => self
                .path()
                .join(format!("s{:06}-{stem}", generation % 1_000_000)),
        };
        let path = std::path::absolute(&path).unwrap_or(path);
        let created = if path.as_os_str().len() + 1 + DNS_SOCKET_STEM.len() > MAX_SOCKET_PATH_LEN {
            TempRunDir::create(&std::env::temp_dir(), "sockets").map(|run| SocketDir {
                path: run.dir.path().to_owned(),
                _temporary: Some(run),
            })
        } else {
            recreate(&path).map(|()| SocketDir {
                path: path.clone(),
                _temporary: None,
            })
        };
        created.map_err(|source| DataplaneError::WorkDir { path, source })
    }
}

/// An owner-only directory for one proxy. Its sockets have no authentication, so the permissions
/// are their only protection.
#[derive(Debug)]
pub struct SocketDir {
    path: PathBuf,
    /// Set if the working directory's path is too long for Unix sockets.
    _temporary: Option<TempRunDir>,
}

impl SocketDir {
    /// Returns the directory's usual path, which is used unless it is too long for Unix sockets.
    pub fn path(work_dir: &Path, stem: &str) -> PathBuf {
        work_dir.join(format!("sockets-{stem}"))
    }

    /// Returns the directory's path.
    pub(crate) fn dir(&self) -> &Path {
        &self.path
    }

    /// Deletes the directory of a process that has been replaced. A failure leaves only sockets.
    pub(crate) fn remove(self) {
        let _ = fs::remove_dir_all(&self.path);
    }

    /// Creates an owner-only file in the directory.
    ///
    /// # Errors
    /// Fails if the file exists or cannot be written.
    pub(crate) fn write(&self, name: &str, bytes: &[u8]) -> Result<PathBuf, DataplaneError> {
        let path = self.path.join(name);
        let mut options = File::options();
        let file = options.write(true).create_new(true).mode(0o600).open(&path);
        match file.and_then(|mut file| file.write_all(bytes)) {
            Ok(()) => Ok(path),
            Err(source) => Err(DataplaneError::WorkDir { path, source }),
        }
    }

    /// Returns the socket on which Envoy serves the DNS table when this directory is the proxy's
    /// `workdir`.
    pub(crate) fn dns_socket(&self) -> PathBuf {
        self.path.join(format!("{DNS_SOCKET_STEM}.sock"))
    }

    /// Returns the socket of the Envoy admin API.
    pub(crate) fn admin_socket(&self) -> PathBuf {
        self.path.join("admin.sock")
    }

    /// Returns the socket of the services that enforce edge policies.
    pub(crate) fn policy_socket(&self) -> PathBuf {
        self.path.join("policy.sock")
    }

    /// Returns the socket on which Envoy gets the addresses of hostnames.
    pub(crate) fn resolver_socket(&self) -> PathBuf {
        self.path.join("names.sock")
    }

    /// Returns the socket of the xDS proxy.
    pub(crate) fn xds_socket(&self) -> PathBuf {
        self.path.join("zone.sock")
    }
}

/// Locks the directory for this proxy. A second instance would replace the sockets of the first and
/// cut its Envoy off from the zone. The successors of a reload share the lock.
fn lock_dir(dir: &Path, proxy: &StartingProxy, is_successor: bool) -> io::Result<Option<File>> {
    let path = dir.join(format!("{}.lock", proxy.file_stem()));
    if path.as_os_str().len() > MAX_SOCKET_PATH_LEN {
        // The sockets do not fit here either, so each instance gets its own temporary directory.
        return Ok(None);
    }
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    let exclusive = if is_successor {
        Ok(())
    } else {
        file.try_lock()
    };
    match exclusive.and_then(|()| file.try_lock_shared()) {
        Err(TryLockError::WouldBlock) => Err(io::Error::other(format!(
            "proxy {} is already running in this directory; stop it, or use another --work-dir",
            proxy.name
        ))),
        // Some network file systems do not support locks.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(Some(file)),
    }
}

/// Recreates an owner-only directory, removing files left by a killed process.
fn recreate(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    fs::DirBuilder::new().mode(0o700).create(path)
}

/// An owner-only temporary directory that is removed on drop. If the process is killed, the next
/// process removes it.
#[derive(Debug)]
pub(crate) struct TempRunDir {
    dir: TempDir,
    /// The [`LOCK_FILE`], locked while the process runs.
    _lock: File,
}

impl TempRunDir {
    fn create(parent: &Path, name: &str) -> io::Result<Self> {
        // The name only helps operators find the directory. Truncate it because both proxy names
        // and file names can be 255 bytes long.
        let name: String = name.chars().take(64).collect();
        loop {
            let dir = tempfile::Builder::new()
                .permissions(fs::Permissions::from_mode(0o700))
                .prefix(&format!("{PREFIX}{name}-"))
                .tempdir_in(parent)?;
            let path = dir.path().join(LOCK_FILE);
            let lock = File::create_new(&path)?;
            // Another process may have removed the directory as stale before it was locked.
            if !matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) && path.exists() {
                remove_stale(parent, fs::metadata(dir.path())?.uid());
                return Ok(Self { dir, _lock: lock });
            }
        }
    }
}

/// Removes the directories left by this user's killed processes, ignoring errors.
fn remove_stale(parent: &Path, user: u32) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let is_candidate = entry.file_name().as_encoded_bytes().starts_with(PREFIX.as_bytes())
            // This does not follow symlinks, which other users can create here.
            && entry.metadata().is_ok_and(|metadata| metadata.is_dir() && metadata.uid() == user);
        if !is_candidate {
            continue;
        }
        let lock = File::open(entry.path().join(LOCK_FILE));
        if lock.is_ok_and(|lock| lock.try_lock().is_ok()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::ProxyType;

    use super::*;

    #[test]
    fn socket_dir_is_private_with_short_paths() {
        let dir = tempfile::tempdir().unwrap();
        let proxy = |name: &str| StartingProxy {
            mesh: "default".to_owned(),
            name: name.to_owned(),
            ..StartingProxy::default()
        };
        for name in ["gw-1", &"x".repeat(200)] {
            let explicit = WorkDir::create(Some(dir.path()), &proxy(name), 0).unwrap();
            // A killed process leaves its sockets behind.
            for _ in 0..2 {
                let sockets = explicit.create_socket_dir(&proxy(name), 0).unwrap();
                let mode = fs::metadata(&sockets.path).unwrap().permissions().mode();
                assert_eq!(mode & 0o777, 0o700);
                std::os::unix::net::UnixListener::bind(sockets.dns_socket()).unwrap();
                let length = sockets.dns_socket().as_os_str().len() - ".sock".len();
                assert!(length <= 98, "the zone would truncate the path: {length}");
            }
        }
    }

    #[test]
    fn second_instance_of_same_proxy_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let create = |name: &str| {
            let proxy = StartingProxy {
                mesh: "default".to_owned(),
                name: name.to_owned(),
                ..StartingProxy::default()
            };
            WorkDir::create(Some(dir.path()), &proxy, 0)
        };
        let first = create("gw-1").unwrap();
        let error = create("gw-1").unwrap_err().to_string();
        assert!(error.contains("gw-1 is already running"), "{error}");
        create("gw-2").unwrap();
        let zone_proxies = [ProxyType::Ingress, ProxyType::Egress].map(|proxy_type| {
            let proxy = StartingProxy {
                proxy_type,
                name: "east".to_owned(),
                ..StartingProxy::default()
            };
            WorkDir::create(Some(dir.path()), &proxy, 0)
        });
        assert!(zone_proxies.iter().all(Result::is_ok), "{zone_proxies:?}");
        drop(first);
        create("gw-1").unwrap();
    }

    #[test]
    fn stale_directory_is_removed_on_next_start() {
        let parent = tempfile::tempdir().unwrap();
        let create = || TempRunDir::create(parent.path(), &"gw-1".repeat(60)).unwrap();
        let running = create();
        let TempRunDir { dir, _lock } = create();
        let killed = dir.keep();
        fs::write(killed.join("bootstrap.yaml"), "x").unwrap();
        let unrelated = parent.path().join("torii-dp-unrelated");
        fs::create_dir(&unrelated).unwrap();
        drop(create());
        assert!(killed.exists(), "the directory is still locked");
        drop(_lock);
        let next = create();
        assert!(!killed.exists(), "the stale directory was not removed");
        assert!(running.dir.path().exists() && unrelated.exists());
        drop((running, next));
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 1);
    }
}
