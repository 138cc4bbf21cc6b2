//! Encryption at rest for log entries and snapshots, with keys from the node's key file.
//!
//! Uses XChaCha20-Poly1305 with random nonces. All nodes of a cluster share the same keys, because
//! entries and snapshots are replicated in their on-disk form. A node can hold several keys. Only
//! the active key encrypts new data.

use std::fmt;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chacha20poly1305::aead::{Aead as _, AeadInOut as _, Payload};
use chacha20poly1305::{KeyInit as _, XChaCha20Poly1305, XNonce};

use crate::disk::fs::{parent_dir, sync_directory};
use crate::raft::runtime::random;
use crate::state::digest::Digest;

const NONCE_BYTES: usize = 24;
/// Bytes that encryption adds: key ID, nonce and tag.
const OVERHEAD_BYTES: usize = 8 + NONCE_BYTES + 16;

const KEY_FILE_HEADER: &str = "\
# Encryption keys of a Torii store. All nodes of a cluster share the same keys.
# The first key encrypts new data. The others decrypt older data.
# The data and encrypted backups cannot be read without these keys. Keep a copy in a safe place.
";

/// Failure to encrypt, decrypt or use a key file.
#[derive(Debug, thiserror::Error)]
pub enum StoreKeyError {
    /// The data was encrypted with a key that this node does not have.
    #[error(
        "the data is encrypted with key {0:016x}, which is not in this node's key file: copy the key file from another node, or use the one that the data was written with"
    )]
    Unknown(u64),
    /// The ciphertext failed authentication.
    #[error("the data is corrupt or was tampered with")]
    Corrupt,
    /// This line of the key file is not a valid key.
    #[error("line {0} is not a key (expected 32 bytes in Base64)")]
    Line(usize),
    /// There is no key, or the plaintext is too large for the cipher.
    #[error("failed to encrypt the data")]
    Encrypt,
    /// The key file contains no key.
    #[error("the file contains no key")]
    Empty,
    /// The file cannot be read or written.
    #[error(transparent)]
    File(#[from] io::Error),
}

/// A key and its ID, which is derived from the secret.
#[derive(Clone)]
struct Key {
    id: u64,
    secret: [u8; 32],
    cipher: XChaCha20Poly1305,
}

impl Key {
    fn new(secret: [u8; 32]) -> Self {
        let digest = Digest::from_parts(&[b"torii store key", &secret]);
        let (id, _) = digest
            .as_bytes()
            .split_first_chunk()
            .unwrap_or((&[0; 8], &[]));
        Self {
            id: u64::from_le_bytes(*id),
            secret,
            cipher: XChaCha20Poly1305::new((&secret).into()),
        }
    }
}

/// The encryption keys of a store. Clones share the same keys.
#[derive(Clone)]
pub struct StoreKeys {
    keys: Arc<RwLock<Vec<Key>>>,
    /// File that the keys are persisted to, if any.
    file: Option<PathBuf>,
}

impl fmt::Debug for StoreKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("StoreKeys").field(&self.ids()).finish()
    }
}

impl StoreKeys {
    /// Generates a key set with one random key.
    pub fn generate() -> Self {
        Self::from_secret(random())
    }

    fn new(keys: Vec<Key>) -> Self {
        Self {
            keys: Arc::new(RwLock::new(keys)),
            file: None,
        }
    }

    /// Creates a key set with one given key.
    pub fn from_secret(secret: [u8; 32]) -> Self {
        Self::new(vec![Key::new(secret)])
    }

    /// Parses the contents of a key file.
    ///
    /// # Errors
    /// Returns [`StoreKeyError::Line`] or [`StoreKeyError::Empty`].
    pub fn parse(text: &str) -> Result<Self, StoreKeyError> {
        let mut keys = Vec::new();
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let secret = STANDARD
                .decode(line)
                .ok()
                .and_then(|secret| secret.try_into().ok());
            keys.push(Key::new(secret.ok_or(StoreKeyError::Line(number))?));
        }
        if keys.is_empty() {
            return Err(StoreKeyError::Empty);
        }
        Ok(Self::new(keys))
    }

    /// Serializes the keys in key file format. The result is secret.
    pub fn to_text(&self) -> String {
        let lines = self.with_keys(|keys| {
            let lines = keys.iter().map(|key| STANDARD.encode(key.secret) + "\n");
            lines.collect::<String>()
        });
        format!("{KEY_FILE_HEADER}{lines}")
    }

    /// Reads a key file. Later key rotations are persisted to the same file.
    ///
    /// # Errors
    /// Returns an error if the file is unreadable or invalid.
    pub fn read(path: &Path) -> Result<Self, StoreKeyError> {
        let keys = Self::parse(&std::fs::read_to_string(path)?)?;
        Ok(Self {
            file: Some(path.to_owned()),
            ..keys
        })
    }

    /// Like [`StoreKeys::read`], but creates the file with a new key if it does not exist.
    ///
    /// # Errors
    /// Returns an error if the file is invalid or cannot be read or created.
    pub fn open(path: &Path) -> Result<Self, StoreKeyError> {
        if !path.try_exists()? {
            Self::generate().save(path)?;
        }
        Self::read(path)
    }

    /// Atomically and durably replaces a key file, with mode 0600.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written.
    pub fn save(&self, path: &Path) -> io::Result<()> {
        let dir = parent_dir(path);
        std::fs::create_dir_all(dir)?;
        let temporary = path.with_extension("new");
        // Never reuse an existing file. It may be left from an earlier attempt, or belong to
        // another user who could then read the keys.
        match std::fs::remove_file(&temporary) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let mut file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&temporary)?;
        file.write_all(self.to_text().as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&temporary, path)?;
        sync_directory(dir)
    }

    /// Adds any missing keys from `others`. The active key does not change.
    pub fn merge(&self, others: &Self) {
        let others = others.with_keys(<[Key]>::to_vec);
        let mut keys = self.keys.write().unwrap_or_else(PoisonError::into_inner);
        for key in others {
            if keys.iter().all(|existing| existing.id != key.id) {
                keys.push(key);
            }
        }
    }

    /// Makes key `id` the active key. Returns `false` if it is unknown.
    pub fn activate(&self, id: u64) -> bool {
        let mut keys = self.keys.write().unwrap_or_else(PoisonError::into_inner);
        let Some(index) = keys.iter().position(|key| key.id == id) else {
            return false;
        };
        if let Some(chosen) = keys.get_mut(..=index) {
            chosen.rotate_right(1);
        }
        true
    }

    /// Adds the keys in `text` (key file format) and persists them. The leader requests this before
    /// any node uses a new key.
    ///
    /// # Errors
    /// Returns a user-facing message.
    pub(crate) fn import_and_persist(&self, text: &str) -> Result<(), String> {
        let others = Self::parse(text).map_err(|error| error.to_string())?;
        self.merge(&others);
        self.persist()
    }

    /// Makes key `id` the active key and persists that choice.
    ///
    /// # Errors
    /// Returns a user-facing message.
    pub(crate) fn activate_and_persist(&self, id: u64) -> Result<(), String> {
        if !self.activate(id) {
            return Err(format!("key {id:016x} not found on this node"));
        }
        self.persist()
    }

    fn persist(&self) -> Result<(), String> {
        let Some(file) = &self.file else {
            return Ok(());
        };
        self.save(file)
            .map_err(|error| format!("failed to write key file {}: {error}", file.display()))
    }

    /// Returns the key IDs, with the active key first.
    pub fn ids(&self) -> Vec<u64> {
        self.with_keys(|keys| keys.iter().map(|key| key.id).collect())
    }

    /// Encrypts `contents` with the active key. `context` is the associated data and is required to
    /// decrypt.
    ///
    /// # Errors
    /// Returns [`StoreKeyError::Encrypt`] if encryption fails.
    pub(crate) fn encrypt(
        &self,
        context: &[u8],
        contents: &[u8],
    ) -> Result<Vec<u8>, StoreKeyError> {
        let nonce: [u8; NONCE_BYTES] = random();
        self.with_keys(|keys| {
            let key = keys.first().ok_or(StoreKeyError::Encrypt)?;
            let mut ciphertext = Vec::with_capacity(contents.len() + OVERHEAD_BYTES);
            ciphertext.extend_from_slice(&key.id.to_le_bytes());
            ciphertext.extend_from_slice(&nonce);
            ciphertext.extend_from_slice(contents);
            let nonce = XNonce::from(nonce);
            let encrypted = &mut ciphertext[8 + NONCE_BYTES..];
            let tag = key
                .cipher
                .encrypt_inout_detached(&nonce, context, encrypted.into());
            ciphertext.extend_from_slice(&tag.map_err(|_| StoreKeyError::Encrypt)?);
            Ok(ciphertext)
        })
    }

    /// Decrypts the output of [`StoreKeys::encrypt`] with the same `context`.
    ///
    /// # Errors
    /// Returns [`StoreKeyError::Unknown`] or [`StoreKeyError::Corrupt`].
    pub(crate) fn decrypt(
        &self,
        context: &[u8],
        ciphertext: &[u8],
    ) -> Result<Vec<u8>, StoreKeyError> {
        let (id, rest) = ciphertext
            .split_first_chunk()
            .ok_or(StoreKeyError::Corrupt)?;
        let id = u64::from_le_bytes(*id);
        let (nonce, encrypted) = rest
            .split_first_chunk::<NONCE_BYTES>()
            .ok_or(StoreKeyError::Corrupt)?;
        let payload = Payload {
            msg: encrypted,
            aad: context,
        };
        self.with_keys(|keys| {
            let key = keys
                .iter()
                .find(|key| key.id == id)
                .ok_or(StoreKeyError::Unknown(id))?;
            let plaintext = key.cipher.decrypt(&XNonce::from(*nonce), payload);
            plaintext.map_err(|_| StoreKeyError::Corrupt)
        })
    }

    fn with_keys<T>(&self, read: impl FnOnce(&[Key]) -> T) -> T {
        // Ignoring lock poisoning is safe because only complete keys are inserted.
        read(&self.keys.read().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decrypt_requires_same_key_and_context() {
        let keys = StoreKeys::generate();
        let ciphertext = keys.encrypt(b"log", b"a private key").unwrap();
        assert_eq!(ciphertext.len(), OVERHEAD_BYTES + 13);
        assert!(!ciphertext.windows(7).any(|window| window == b"private"));
        assert_eq!(keys.decrypt(b"log", &ciphertext).unwrap(), b"a private key");
        let other = keys.decrypt(b"snapshot", &ciphertext).unwrap_err();
        assert!(matches!(other, StoreKeyError::Corrupt));
        let wrong_key = StoreKeys::generate()
            .decrypt(b"log", &ciphertext)
            .unwrap_err();
        assert!(matches!(wrong_key, StoreKeyError::Unknown(id) if id == keys.ids()[0]));
        for index in 8..ciphertext.len() {
            let mut corrupted = ciphertext.clone();
            corrupted[index] ^= 1;
            assert!(keys.decrypt(b"log", &corrupted).is_err(), "byte {index}");
        }
        assert!(keys.decrypt(b"log", &ciphertext[..20]).is_err());
    }

    #[test]
    fn encrypt_fails_without_key() {
        let ciphertext = StoreKeys::new(Vec::new()).encrypt(b"log", b"1");
        assert!(matches!(ciphertext, Err(StoreKeyError::Encrypt)));
    }

    #[test]
    fn save_does_not_reuse_preexisting_temp_file() {
        use std::os::unix::fs::PermissionsExt as _;

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.key");
        let preexisting = dir.path().join("a.new");
        std::fs::write(&preexisting, "").unwrap();
        std::fs::set_permissions(&preexisting, std::fs::Permissions::from_mode(0o666)).unwrap();
        StoreKeys::generate().save(&path).unwrap();
        let mode = path.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }

    #[test]
    fn new_key_encrypts_and_old_key_still_decrypts() {
        let keys = StoreKeys::generate();
        let old = keys.encrypt(b"", b"1").unwrap();
        let next = StoreKeys::generate();
        let id = next.ids()[0];
        assert!(!keys.activate(id));
        keys.merge(&next);
        assert_ne!(keys.ids()[0], id);
        assert!(keys.activate(id));
        assert_eq!(keys.ids()[0], id);
        let new = keys.encrypt(b"", b"2").unwrap();
        assert_eq!(next.decrypt(b"", &new).unwrap(), b"2");
        assert!(next.decrypt(b"", &old).is_err());
        assert_eq!(keys.decrypt(b"", &old).unwrap(), b"1");
    }

    #[test]
    fn key_file_is_created_once_with_owner_only_mode() {
        use std::os::unix::fs::PermissionsExt as _;

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new/store.keys");
        let keys = StoreKeys::open(&path).unwrap();
        keys.merge(&StoreKeys::generate());
        keys.save(&path).unwrap();
        assert_eq!(StoreKeys::open(&path).unwrap().ids(), keys.ids());
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert!(!format!("{keys:?}").contains(keys.to_text().lines().last().unwrap()));
        let imported = StoreKeys::generate();
        let keys = StoreKeys::read(&path).unwrap();
        keys.import_and_persist(&imported.to_text()).unwrap();
        keys.activate_and_persist(imported.ids()[0]).unwrap();
        assert_eq!(StoreKeys::read(&path).unwrap().ids(), keys.ids());
        assert_eq!(keys.ids()[0], imported.ids()[0]);
        for (text, expected) in [("# none\n", "no key"), ("\nabc\n", "line 2")] {
            let error = StoreKeys::parse(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn save_accepts_bare_file_name() {
        let file = tempfile::NamedTempFile::new_in(".").unwrap();
        let name = Path::new(file.path().file_name().unwrap());
        StoreKeys::generate().save(name).unwrap();
        assert!(StoreKeys::read(name).is_ok());
    }
}
