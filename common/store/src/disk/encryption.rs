//! Encryption at rest: what the store writes, log entries and snapshots, is sealed with a key of the node's key file.
//!
//! XChaCha20-Poly1305 with random nonces. All nodes of a cluster have the same keys: entries and snapshots travel between
//! them as they are on the disk. Several keys can be known; one of them seals.

use std::fmt;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chacha20poly1305::aead::{Aead as _, AeadInPlace as _, Payload};
use chacha20poly1305::{KeyInit as _, XChaCha20Poly1305, XNonce};

use crate::disk::fs::{folder_of, sync_directory};
use crate::raft::runtime::random;
use crate::state::digest::Digest;

const NONCE: usize = 24;
/// Bytes that sealing adds: number of the key, nonce, tag.
const AROUND: usize = 8 + NONCE + 16;

const EXPLANATION: &str = "\
# Keys that a Torii store encrypts its data with; every node of a cluster has the same ones.
# The first is used for what is written now, the others are for what was written before.
# Without them the data and encrypted backups cannot be read: keep a copy in a safe place.
";

/// Why sealed bytes could not be opened, or a key file not be used.
#[derive(Debug, thiserror::Error)]
pub enum StoreKeyError {
    /// Sealed with a key that is not known here.
    #[error(
        "the data are sealed with key {0:016x}, which this node's key file does not have: copy the key file of another node, or the one that was in use when they were written"
    )]
    Unknown(u64),
    /// Not what was sealed.
    #[error("the data are damaged, or were altered")]
    Damaged,
    /// The file holds something else.
    #[error("line {0} is not a key (32 bytes in Base64)")]
    Line(usize),
    /// No key to seal with, or more to seal than the cipher takes.
    #[error("the data cannot be encrypted")]
    Unsealable,
    /// The file holds no key.
    #[error("there is no key in it")]
    Empty,
    /// The file cannot be read or written.
    #[error(transparent)]
    File(#[from] io::Error),
}

/// A key and its number, which follows from it.
#[derive(Clone)]
struct Key {
    number: u64,
    secret: [u8; 32],
    cipher: XChaCha20Poly1305,
}

impl Key {
    fn new(secret: [u8; 32]) -> Self {
        let digest = Digest::of(&[b"torii store key", &secret]);
        let (number, _) = digest
            .as_bytes()
            .split_first_chunk()
            .unwrap_or((&[0; 8], &[]));
        Self {
            number: u64::from_le_bytes(*number),
            secret,
            cipher: XChaCha20Poly1305::new((&secret).into()),
        }
    }
}

/// The keys of a store. A clone is another handle on the same keys.
#[derive(Clone)]
pub struct StoreKeys {
    keys: Arc<RwLock<Vec<Key>>>,
    /// File that the keys are kept in; `None`: nowhere.
    file: Option<PathBuf>,
}

impl fmt::Debug for StoreKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("StoreKeys").field(&self.numbers()).finish()
    }
}

impl StoreKeys {
    /// Generates one new key.
    pub fn generate() -> Self {
        Self::from_secret(random())
    }

    fn new(keys: Vec<Key>) -> Self {
        Self {
            keys: Arc::new(RwLock::new(keys)),
            file: None,
        }
    }

    /// Takes one given key.
    pub fn from_secret(secret: [u8; 32]) -> Self {
        Self::new(vec![Key::new(secret)])
    }

    /// Reads a key file's text.
    ///
    /// # Errors
    /// [`StoreKeyError::Line`] and [`StoreKeyError::Empty`].
    pub fn parse(text: &str) -> Result<Self, StoreKeyError> {
        let mut keys = Vec::new();
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let secret = STANDARD.decode(line).ok();
            let secret = secret.and_then(|secret| secret.try_into().ok());
            keys.push(Key::new(secret.ok_or(StoreKeyError::Line(number))?));
        }
        if keys.is_empty() {
            return Err(StoreKeyError::Empty);
        }
        Ok(Self::new(keys))
    }

    /// A key file's text. Secret.
    pub fn to_text(&self) -> String {
        let lines = self.with(|keys| {
            let lines = keys.iter().map(|key| STANDARD.encode(key.secret) + "\n");
            lines.collect::<String>()
        });
        format!("{EXPLANATION}{lines}")
    }

    /// Reads a key file, and keeps it up to date when the keys change.
    ///
    /// # Errors
    /// When the file cannot be used.
    pub fn read(path: &Path) -> Result<Self, StoreKeyError> {
        let keys = Self::parse(&std::fs::read_to_string(path)?)?;
        Ok(Self {
            file: Some(path.to_owned()),
            ..keys
        })
    }

    /// Reads a key file as [`StoreKeys::read`] does, but makes one with a new key if there is none.
    ///
    /// # Errors
    /// When the file cannot be used.
    pub fn open(path: &Path) -> Result<Self, StoreKeyError> {
        if !path.try_exists()? {
            Self::generate().save(path)?;
        }
        Self::read(path)
    }

    /// Replaces a key file, readable by its owner only, and makes that durable.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn save(&self, path: &Path) -> io::Result<()> {
        let folder = folder_of(path);
        std::fs::create_dir_all(folder)?;
        let temporary = path.with_extension("new");
        // What an earlier try has left, or what others have made, who could read on.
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
        sync_directory(folder)
    }

    /// Adds the keys of others that are missing here. What is written is sealed as before.
    pub fn learn(&self, others: &Self) {
        let others = others.with(<[Key]>::to_vec);
        let mut keys = self.keys.write().unwrap_or_else(PoisonError::into_inner);
        for key in others {
            if keys.iter().all(|known| known.number != key.number) {
                keys.push(key);
            }
        }
    }

    /// Seals with this key from now on. Whether it is known.
    pub fn prefer(&self, number: u64) -> bool {
        let mut keys = self.keys.write().unwrap_or_else(PoisonError::into_inner);
        let Some(at) = keys.iter().position(|key| key.number == number) else {
            return false;
        };
        if let Some(chosen) = keys.get_mut(..=at) {
            chosen.rotate_right(1);
        }
        true
    }

    /// Learns keys from a key file's text and keeps them durably: a peer's request before any node seals with a new one.
    ///
    /// # Errors
    /// A reason for people.
    pub(crate) fn take_over(&self, text: &str) -> Result<(), String> {
        let others = Self::parse(text).map_err(|error| error.to_string())?;
        self.learn(&others);
        self.keep()
    }

    /// Seals with a known key from now on, also after a restart.
    ///
    /// # Errors
    /// A reason for people.
    pub(crate) fn use_from_now_on(&self, number: u64) -> Result<(), String> {
        if !self.prefer(number) {
            return Err(format!("the key {number:016x} is not known here"));
        }
        self.keep()
    }

    fn keep(&self) -> Result<(), String> {
        let Some(file) = &self.file else {
            return Ok(());
        };
        self.save(file)
            .map_err(|error| format!("the key file {} cannot be written: {error}", file.display()))
    }

    /// The numbers of the keys; the first seals.
    pub fn numbers(&self) -> Vec<u64> {
        self.with(|keys| keys.iter().map(|key| key.number).collect())
    }

    /// Encrypts. `context` says what it is, and is needed to open it.
    ///
    /// # Errors
    /// [`StoreKeyError::Unsealable`]: there is nothing then that could be stored.
    pub(crate) fn seal(&self, context: &[u8], contents: &[u8]) -> Result<Vec<u8>, StoreKeyError> {
        let nonce: [u8; NONCE] = random();
        self.with(|keys| {
            let key = keys.first().ok_or(StoreKeyError::Unsealable)?;
            let mut sealed = Vec::with_capacity(contents.len() + AROUND);
            sealed.extend_from_slice(&key.number.to_le_bytes());
            sealed.extend_from_slice(&nonce);
            sealed.extend_from_slice(contents);
            let (nonce, encrypted) = (XNonce::from(nonce), &mut sealed[8 + NONCE..]);
            let tag = (key.cipher).encrypt_in_place_detached(&nonce, context, encrypted);
            sealed.extend_from_slice(&tag.map_err(|_| StoreKeyError::Unsealable)?);
            Ok(sealed)
        })
    }

    /// Decrypts what [`StoreKeys::seal`] made in the same context.
    ///
    /// # Errors
    /// [`StoreKeyError::Unknown`] and [`StoreKeyError::Damaged`].
    pub(crate) fn unseal(&self, context: &[u8], sealed: &[u8]) -> Result<Vec<u8>, StoreKeyError> {
        let (number, rest) = sealed.split_first_chunk().ok_or(StoreKeyError::Damaged)?;
        let number = u64::from_le_bytes(*number);
        let (nonce, encrypted) = rest
            .split_first_chunk::<NONCE>()
            .ok_or(StoreKeyError::Damaged)?;
        let payload = Payload {
            msg: encrypted,
            aad: context,
        };
        self.with(|keys| {
            let key = keys.iter().find(|key| key.number == number);
            let key = key.ok_or(StoreKeyError::Unknown(number))?;
            let opened = key.cipher.decrypt(&XNonce::from(*nonce), payload);
            opened.map_err(|_| StoreKeyError::Damaged)
        })
    }

    fn with<T>(&self, read: impl FnOnce(&[Key]) -> T) -> T {
        // Only whole keys are put in.
        read(&self.keys.read().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_sealed_opens_with_its_key_and_context_only() {
        let keys = StoreKeys::generate();
        let sealed = keys.seal(b"log", b"a private key").unwrap();
        assert_eq!(sealed.len(), AROUND + 13);
        assert!(!sealed.windows(7).any(|part| part == b"private"));
        assert_eq!(keys.unseal(b"log", &sealed).unwrap(), b"a private key");
        let other = keys.unseal(b"snapshot", &sealed).unwrap_err();
        assert!(matches!(other, StoreKeyError::Damaged));
        let stranger = StoreKeys::generate().unseal(b"log", &sealed).unwrap_err();
        assert!(matches!(stranger, StoreKeyError::Unknown(number) if number == keys.numbers()[0]));
        for at in 8..sealed.len() {
            let mut bad = sealed.clone();
            bad[at] ^= 1;
            assert!(keys.unseal(b"log", &bad).is_err(), "byte {at}");
        }
        assert!(keys.unseal(b"log", &sealed[..20]).is_err());
    }

    #[test]
    fn without_a_key_nothing_is_sealed_and_nothing_empty_comes_out() {
        let sealed = StoreKeys::new(Vec::new()).seal(b"log", b"1");
        assert!(matches!(sealed, Err(StoreKeyError::Unsealable)));
    }

    #[test]
    fn keys_are_written_into_no_file_that_others_have_made() {
        use std::os::unix::fs::PermissionsExt as _;

        let folder = tempfile::tempdir().unwrap();
        let (path, theirs) = (folder.path().join("a.key"), folder.path().join("a.new"));
        std::fs::write(&theirs, "").unwrap();
        std::fs::set_permissions(&theirs, std::fs::Permissions::from_mode(0o666)).unwrap();
        StoreKeys::generate().save(&path).unwrap();
        let mode = path.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }

    #[test]
    fn a_new_key_seals_and_the_old_one_still_opens() {
        let keys = StoreKeys::generate();
        let old = keys.seal(b"", b"1").unwrap();
        let next = StoreKeys::generate();
        let number = next.numbers()[0];
        assert!(!keys.prefer(number));
        keys.learn(&next);
        assert_ne!(keys.numbers()[0], number);
        assert!(keys.prefer(number));
        assert_eq!(keys.numbers()[0], number);
        let new = keys.seal(b"", b"2").unwrap();
        assert_eq!(next.unseal(b"", &new).unwrap(), b"2");
        assert!(next.unseal(b"", &old).is_err());
        assert_eq!(keys.unseal(b"", &old).unwrap(), b"1");
    }

    #[test]
    fn a_key_file_is_made_once_and_for_its_owner_only() {
        use std::os::unix::fs::PermissionsExt as _;

        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("new/store.keys");
        let keys = StoreKeys::open(&path).unwrap();
        keys.learn(&StoreKeys::generate());
        keys.save(&path).unwrap();
        assert_eq!(StoreKeys::open(&path).unwrap().numbers(), keys.numbers());
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert!(!format!("{keys:?}").contains(keys.to_text().lines().last().unwrap()));
        let learned = StoreKeys::generate();
        let keys = StoreKeys::read(&path).unwrap();
        keys.take_over(&learned.to_text()).unwrap();
        keys.use_from_now_on(learned.numbers()[0]).unwrap();
        assert_eq!(StoreKeys::read(&path).unwrap().numbers(), keys.numbers());
        assert_eq!(keys.numbers()[0], learned.numbers()[0]);
        for (text, wrong) in [("# none\n", "no key"), ("\nabc\n", "line 2")] {
            let error = StoreKeys::parse(text).unwrap_err().to_string();
            assert!(error.contains(wrong), "{error}");
        }
    }

    #[test]
    fn a_key_file_can_be_named_without_its_folder() {
        let here = tempfile::NamedTempFile::new_in(".").unwrap();
        let name = Path::new(here.path().file_name().unwrap());
        StoreKeys::generate().save(name).unwrap();
        assert!(StoreKeys::read(name).is_ok());
    }
}
