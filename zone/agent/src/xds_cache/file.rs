//! The file of the saved configuration: a redb database with one encrypted record for each resource
//! (decision 037). All functions block.
//!
//! A process updates only a file that it has created, and moves that into place when it is complete. Two
//! processes of one proxy therefore never mix their resources.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;

use prost::Message;
use redb::backends::InMemoryBackend;
use redb::{
    ConcurrencyMode, Database, ReadOnlyDatabase, ReadableDatabase, ReadableTable as _,
    StorageBackend as _, Table, TableDefinition,
};

use torii_auth::token::TokenCipher;
use torii_proto::envoy::service::discovery::v3::Resource;

use super::SavedConfig;
use super::accepted::{Changes, SavedResource};
use crate::state_dir::{StateDir, StateFile};

/// The [`Header`], and a [`Record`] under the keyed hash of each resource's type and name.
const RECORDS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("records");
/// Sorts before all other keys.
const HEADER_KEY: &[u8] = &[0];
/// Small, because the kernel caches the file too.
const CACHE_BYTES: usize = 256 << 10;
/// Starts the name of a file that is not complete yet.
const TEMPORARY_PREFIX: &str = ".partial-config-";

#[derive(Message)]
#[prost(skip_debug)]
struct Header {
    #[prost(message, required, tag = "1")]
    config: SavedConfig,
    #[prost(bytes = "vec", tag = "2")]
    digest_key: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    digest: Vec<u8>,
}

#[derive(Message)]
#[prost(skip_debug)]
struct Record {
    #[prost(message, required, tag = "1")]
    resource: Resource,
    #[prost(bool, tag = "2")]
    is_superseded: bool,
}

/// The XOR of the keyed hashes of all records. Encryption alone would not reveal a record that was
/// removed, or replaced by an earlier version.
#[derive(Clone, Copy, Default)]
struct Digest {
    key: [u8; 32],
    sum: [u8; 32],
}

impl Digest {
    /// Returns the key of a resource's record, which does not reveal its name.
    fn record_key(&self, type_url: &str, name: &str) -> [u8; 32] {
        blake3::keyed_hash(&self.key, format!("{type_url} {name}").as_bytes()).into()
    }

    /// Adds a record, or removes one that was added.
    fn toggle(&mut self, encrypted: &[u8]) {
        let hash = blake3::keyed_hash(&self.key, encrypted);
        for (sum, byte) in self.sum.iter_mut().zip(hash.as_bytes()) {
            *sum ^= byte;
        }
    }
}

/// Encrypts the records of one proxy.
struct RecordCipher {
    cipher: TokenCipher,
    label: String,
}

impl RecordCipher {
    fn new(state_dir: &StateDir, cipher: &TokenCipher) -> Self {
        Self {
            cipher: cipher.clone(),
            label: state_dir.label(StateFile::Config),
        }
    }

    fn encrypt(&self, key: &[u8], message: &impl Message) -> io::Result<Vec<u8>> {
        let encrypted = self
            .cipher
            .encrypt(&self.label(key), &message.encode_to_vec());
        encrypted.ok_or_else(|| io::Error::other("failed to encrypt"))
    }

    fn decrypt<T: Message + Default>(&self, key: &[u8], encrypted: &[u8]) -> io::Result<T> {
        let bytes = self
            .cipher
            .decrypt(&self.label(key), encrypted)
            .ok_or_else(altered)?;
        T::decode(bytes.as_slice()).map_err(io::Error::other)
    }

    fn label(&self, key: &[u8]) -> String {
        format!("{}/{}", self.label, blake3::hash(key))
    }
}

fn altered() -> io::Error {
    io::Error::other("it is truncated or altered, or was saved for another proxy or token")
}

fn builder() -> redb::Builder {
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES);
    // In a reload, the successor reads the file of a running process.
    builder.set_concurrency_mode(ConcurrencyMode::SingleWriter);
    builder
}

/// Returns the content of the proxy's file. Logs why a file that exists cannot be used.
pub(crate) fn read_config(
    state_dir: &StateDir,
    cipher: &TokenCipher,
) -> Option<(SavedConfig, Vec<SavedResource>)> {
    let path = state_dir
        .path(StateFile::Config)
        .filter(|path| path.exists())?;
    let cipher = RecordCipher::new(state_dir, cipher);
    let mut resources = Vec::new();
    let collect = |_: &[u8], record: Record| {
        resources.push(SavedResource {
            resource: Arc::new(record.resource),
            is_superseded: record.is_superseded,
        });
        Ok(())
    };
    let mut builder = builder();
    builder.set_check_integrity_on_open(true);
    let result = match builder.open_read_only(&path) {
        Ok(database) => read_records(&database, &cipher, collect),
        Err(_) => recover_copy(&path).and_then(|copy| read_records(&copy, &cipher, collect)),
    };
    match result {
        Ok(config) => Some((config, resources)),
        Err(reason) => {
            tracing::warn!(file = %path.display(), %reason, "ignoring a saved file");
            None
        }
    }
}

/// Opens a file that was not closed. That needs writes, and the disk may be full or read-only.
fn recover_copy(path: &Path) -> Result<Database, redb::Error> {
    let content = fs::read(path)?;
    let copy = InMemoryBackend::new();
    copy.set_len(content.len() as u64)
        .map_err(io::Error::other)?;
    copy.write(0, &content).map_err(io::Error::other)?;
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES);
    builder.set_check_integrity_on_open(true);
    Ok(builder.create_with_backend(copy)?)
}

/// Calls `visit` with each key and record. They are authentic only if this succeeds.
fn read_records(
    database: &impl ReadableDatabase,
    cipher: &RecordCipher,
    mut visit: impl FnMut(&[u8], Record) -> Result<(), redb::Error>,
) -> Result<SavedConfig, redb::Error> {
    let transaction = database.begin_read()?;
    let table = transaction.open_table(RECORDS)?;
    let mut entries = table.iter()?;
    let (_, first) = entries.next().ok_or_else(altered)??;
    let header: Header = cipher.decrypt(HEADER_KEY, first.value())?;
    let mut digest = Digest {
        key: header.digest_key.try_into().map_err(|_| altered())?,
        ..Digest::default()
    };
    let mut previous_key = Vec::new();
    for entry in entries {
        let (key, encrypted) = entry?;
        // Two copies of a record would cancel out in the digest.
        if key.value() <= previous_key.as_slice() {
            return Err(altered().into());
        }
        key.value().clone_into(&mut previous_key);
        digest.toggle(encrypted.value());
        visit(key.value(), cipher.decrypt(key.value(), encrypted.value())?)?;
    }
    if header.digest != digest.sum {
        return Err(altered().into());
    }
    Ok(header.config)
}

/// Keeps the proxy's file up to date.
#[derive(Default)]
pub(super) struct ConfigWriter {
    /// Stays open after it is deleted, because it has the agent's only copy of the resources.
    file: Option<OpenFile>,
    /// The changes that `file` lacks.
    pending: Changes,
}

impl std::fmt::Debug for ConfigWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ConfigWriter({} pending)", self.pending.len())
    }
}

impl ConfigWriter {
    /// Applies changes atomically and durably. Copies all resources to a new file only if the cipher has
    /// changed, or the file was deleted or replaced.
    ///
    /// # Errors
    /// Fails if the disk is full or read-only. The file is then deleted, since an older configuration may
    /// allow what the current one denies. The next call includes the changes.
    pub(super) fn write(
        &mut self,
        state_dir: &StateDir,
        cipher: &TokenCipher,
        config: SavedConfig,
        changes: Changes,
    ) -> Result<(), redb::Error> {
        self.pending.extend(changes);
        if self.file.is_none() {
            self.pending.retain(|_, change| change.is_some());
        }
        let result = self.write_pending(state_dir, cipher, config);
        if result.is_ok() {
            self.pending.clear();
        } else {
            state_dir.remove(StateFile::Config);
        }
        result
    }

    fn write_pending(
        &mut self,
        state_dir: &StateDir,
        cipher: &TokenCipher,
        config: SavedConfig,
    ) -> Result<(), redb::Error> {
        let path = state_dir.prepare(StateFile::Config)?;
        if let Some(file) = &mut self.file
            && file.is_writable
            && file.cipher.cipher == *cipher
            && fs::metadata(&path).is_ok_and(|metadata| metadata.ino() == file.inode)
        {
            return file.commit(None, &self.pending, config);
        }
        let mut digest = Digest::default();
        match &self.file {
            Some(previous) => digest.key = previous.digest.key,
            None => digest.key = rand::random(),
        }
        let dir = path.parent().unwrap_or_else(|| Path::new("."));
        let locked_dir = lock_for_full_write(dir)?;
        // Only its owner can read a temporary file.
        let temporary = tempfile::Builder::new()
            .prefix(TEMPORARY_PREFIX)
            .tempfile_in(dir)?
            .into_temp_path();
        let mut file = OpenFile {
            writer: builder().create(&temporary)?,
            reader: builder().open_read_only(&temporary)?,
            is_writable: true,
            inode: fs::metadata(&temporary)?.ino(),
            cipher: RecordCipher::new(state_dir, cipher),
            digest,
        };
        file.commit(self.file.as_ref(), &self.pending, config)?;
        temporary.persist(&path).map_err(io::Error::from)?;
        self.file = Some(file);
        Ok(locked_dir.sync_all()?)
    }
}

/// Deletes the temporary files of killed processes, unless another process is writing one. Returns the
/// directory with a shared lock, which protects the caller's temporary file.
fn lock_for_full_write(dir: &Path) -> io::Result<File> {
    let handle = File::open(dir)?;
    if handle.try_lock().is_ok() {
        for entry in fs::read_dir(dir)?.flatten() {
            if entry
                .file_name()
                .to_string_lossy()
                .starts_with(TEMPORARY_PREFIX)
                && let Err(error) = fs::remove_file(entry.path())
            {
                tracing::warn!(file = %entry.path().display(), %error, "failed to delete a temporary file");
            }
        }
        handle.unlock()?;
    }
    // On a file system without locks, no process deletes the file either.
    let _ = handle.lock_shared();
    Ok(handle)
}

struct OpenFile {
    writer: Database,
    /// After a failed write, redb also refuses reads through `writer`.
    reader: ReadOnlyDatabase,
    is_writable: bool,
    inode: u64,
    cipher: RecordCipher,
    digest: Digest,
}

impl OpenFile {
    /// Writes the records of `base`, the changes and the header in one transaction.
    fn commit(
        &mut self,
        base: Option<&Self>,
        changes: &Changes,
        config: SavedConfig,
    ) -> Result<(), redb::Error> {
        self.is_writable = false;
        let transaction = self.writer.begin_write()?;
        let mut table = transaction.open_table(RECORDS)?;
        if let Some(base) = base {
            read_records(&base.reader, &base.cipher, |key, record| {
                self.set(&mut table, key, Some(&record))
            })?;
        }
        for ((type_url, name), change) in changes {
            let key = self.digest.record_key(type_url, name);
            let record = change.as_ref().map(|saved| Record {
                resource: Resource::clone(&saved.resource),
                is_superseded: saved.is_superseded,
            });
            self.set(&mut table, &key, record.as_ref())?;
        }
        let header = Header {
            config,
            digest_key: self.digest.key.to_vec(),
            digest: self.digest.sum.to_vec(),
        };
        table.insert(
            HEADER_KEY,
            self.cipher.encrypt(HEADER_KEY, &header)?.as_slice(),
        )?;
        drop(table);
        transaction.commit()?;
        self.is_writable = true;
        Ok(())
    }

    fn set(
        &mut self,
        table: &mut Table<'_, &'static [u8], &'static [u8]>,
        key: &[u8],
        record: Option<&Record>,
    ) -> Result<(), redb::Error> {
        if let Some(previous) = table.remove(key)? {
            self.digest.toggle(previous.value());
        }
        if let Some(record) = record {
            let encrypted = self.cipher.encrypt(key, record)?;
            self.digest.toggle(&encrypted);
            table.insert(key, encrypted.as_slice())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
