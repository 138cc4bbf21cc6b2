//! The directory with a host's state.

use std::fs::{self, File, TryLockError};
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use torii_auth::tls::write_private;
use torii_client::context::RedactedString;

use crate::HostError;

const HOST_FILE: &str = "host.json";
/// Nothing can start without the host file, so it has a copy.
const HOST_FILE_COPY: &str = "host.json.copy";
/// The saved configuration of a proxy is valid only for its flags, which have the host's address.
const ADDRESS_FILE: &str = "address";
/// Both commands keep an empty host from founding an installation, which a plain start would do.
const REPAIR: &str = "Restore that file. Or stop Torii, empty the directory, and run `torii host join` or `torii host recover --backup`";
/// The directory itself cannot be locked, because a write of the context file in it does that.
const LOCK_FILE: &str = "lock";
/// The CA certificates of the global control plane.
pub(crate) const CA_FILE: &str = "ca.crt";
/// The token of the host's zone.
pub(crate) const TOKEN_FILE: &str = "token";
/// The token with which the host's node joins.
pub(crate) const NODE_TOKEN_FILE: &str = "node.token";
pub(crate) const GLOBAL_DIR: &str = "global";
pub(crate) const NODE_DIR: &str = "global/node";
pub(crate) const ZONE_DIR: &str = "zone";
pub(crate) const PROXIES_DIR: &str = "proxies";
/// Holds a backup until the host's node has restored it.
pub(crate) const RECOVERY_DIR: &str = "recovery";
/// Has the data of a node that is no longer a member, until its changes are listed.
pub(crate) const FORMER_DIR: &str = "global-former";
/// Lists the changes that a former store has accepted after a recovery, until the operator deletes it.
pub(crate) const LOST_CHANGES_FILE: &str = "lost-changes.txt";
/// What a first start creates, besides the context file.
const OWN_FILES: [&str; 8] = [
    HOST_FILE,
    HOST_FILE_COPY,
    ADDRESS_FILE,
    CA_FILE,
    TOKEN_FILE,
    GLOBAL_DIR,
    ZONE_DIR,
    PROXIES_DIR,
];

/// What a host remembers. It is saved once the host belongs to an installation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HostFile {
    /// Also the name of its zone and its node.
    pub(crate) name: String,
    /// The address of its control planes.
    pub(crate) address: IpAddr,
    pub(crate) standing: Standing,
    pub(crate) holds_store: bool,
    /// Global nodes through which it has joined. It learns the others from them.
    pub(crate) seeds: Vec<IpAddr>,
    /// Set if it holds the store.
    pub(crate) admin_token: Option<RedactedString>,
    /// The epoch of the store when its node was last a member, or 0.
    pub(crate) epoch: u64,
    /// The ID of the invitation with which it has last joined.
    pub(crate) invitation: Option<String>,
    /// The text of the last settings file with which all parts have started.
    pub(crate) settings: String,
    /// What its contexts for the global control plane and the zone are called in the user's file.
    pub(crate) contexts: [Option<String>; 2],
}

/// How far a host belongs to an installation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Standing {
    /// It waits to join, for a backup, or for its host file. It runs no control plane.
    Waiting,
    /// Its node creates the store. Only this and the next state allow that.
    Founding,
    /// Its node creates the store from a backup.
    Restoring,
    /// It has a new admin token, which the store does not know as that of the host yet.
    Registering,
    Member,
}

/// The data directory, as an absolute path.
#[derive(Clone, Debug)]
pub struct DataDir(PathBuf);

impl DataDir {
    /// Touches no file.
    ///
    /// # Errors
    /// Fails if the path is empty.
    pub fn new(path: &Path) -> Result<Self, HostError> {
        let absolute = std::path::absolute(path).map(Self);
        absolute.map_err(|error| HostError::Setting(format!("--data-dir: {error}")))
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the path of a file in it.
    pub fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Returns whether a host that belongs to an installation has used it.
    pub fn is_used(&self) -> bool {
        self.file(HOST_FILE).exists() || self.file(HOST_FILE_COPY).exists()
    }

    /// Returns the text of the last settings file with which all parts have started.
    pub fn working_settings(&self) -> Option<String> {
        Some(self.load().ok()??.settings)
    }

    /// Writes a file that only its owner can read, and creates its directories. Writes nothing if the file has this
    /// content, so that it succeeds on a full disk.
    ///
    /// # Errors
    /// Fails if the disk is full or read-only.
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> Result<(), HostError> {
        let path = self.file(name);
        let content = content.as_ref();
        if fs::read(&path).is_ok_and(|existing| existing == content) {
            return Ok(());
        }
        let parent = path.parent().unwrap_or(&self.0);
        create(parent).map_err(|source| HostError::Write {
            path: parent.to_owned(),
            source,
        })?;
        // This error has the path already.
        write_private(&path, content).map_err(|error| {
            HostError::Other(format!(
                "{error}. Check that the disk has space and is writable"
            ))
        })
    }

    pub(crate) fn read(&self, name: &str) -> Result<String, HostError> {
        let path = self.file(name);
        fs::read_to_string(&path).map_err(|source| HostError::Read { path, source })
    }

    /// Creates the directory, and locks it until the result is dropped. Returns `None` if another process has it.
    pub(crate) fn lock(&self) -> Result<Option<File>, HostError> {
        let path = self.file(LOCK_FILE);
        let opened =
            File::open(&path).or_else(|_| create(&self.0).and_then(|()| File::create(&path)));
        let file = opened.map_err(|source| HostError::Write { path, source })?;
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => Ok(None),
            // Some network file systems do not support locks.
            Ok(()) | Err(TryLockError::Error(_)) => Ok(Some(file)),
        }
    }

    /// Returns what the previous start has saved, if there was one.
    pub(crate) fn load(&self) -> Result<Option<HostFile>, HostError> {
        let path = self.file(HOST_FILE);
        let read = |path: &Path| io::Result::Ok(serde_json::from_slice(&fs::read(path)?)?);
        match read(&path).or_else(|error| read(&self.file(HOST_FILE_COPY)).map_err(|_| error)) {
            Ok(host) => Ok(Some(host)),
            Err(source) if source.kind() != io::ErrorKind::NotFound => Err(HostError::Setting(
                format!("failed to read {}: {source}. {REPAIR}", path.display()),
            )),
            Err(_) => match OWN_FILES.iter().find(|name| self.file(name).exists()) {
                Some(name) => Err(HostError::Setting(format!(
                    "{} exists, but {HOST_FILE} does not. If this is no host of Torii, correct --data-dir. {REPAIR}",
                    self.file(name).display()
                ))),
                None => Ok(None),
            },
        }
    }

    pub(crate) fn save(&self, host: &HostFile) -> Result<(), HostError> {
        // Serializing strings and numbers cannot fail.
        let json = serde_json::to_vec_pretty(host).unwrap_or_default();
        self.write(HOST_FILE, &json)?;
        self.write(HOST_FILE_COPY, &json)?;
        self.write(ADDRESS_FILE, host.address.to_string())
    }

    /// Returns the last saved address, even if the host file is lost.
    pub(crate) fn address(&self) -> Option<IpAddr> {
        self.read(ADDRESS_FILE).ok()?.parse().ok()
    }

    /// Undoes a first start that has failed before the host could hold anything of value.
    pub(crate) fn clear(&self) {
        // Some do not exist, and the directory may hold files of the user.
        for path in OWN_FILES.map(|name| self.file(name)) {
            let _ = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
        }
    }

    /// Removes a directory that has nothing but the lock.
    pub(crate) fn remove_if_empty(&self) {
        let _ = fs::remove_file(self.file(LOCK_FILE));
        let _ = fs::remove_dir(&self.0);
    }
}

fn create(dir: &Path) -> io::Result<()> {
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)
}
