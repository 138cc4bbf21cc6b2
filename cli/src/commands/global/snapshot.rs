//! `torii global snapshot`: backs up and restores the global control plane's state.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use jiff::Timestamp;
use torii_api::tokens::token_records::TokenRecord;
use torii_global::restore::{RestoreCommitRequest, RestoreResponse, admin_token_after_restore};
use torii_resource::Revision;
use torii_store::backup::{Backup, Header};
use torii_store::{StoreKeyError, StoreKeys};

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::progress::Progress;
use crate::output::{Terminal, error, print};
use torii_client::context::{ConnectionFlags, ContextFile, RedactedString};
use torii_client::{ClientError, RestClient};

/// Approximate size of each uploaded part of a restore, in bytes.
const PART_BYTES: usize = 1 << 20;
/// Maximum time to wait for the nodes to load the backup's signing keys.
const KEY_RELOAD_TIMEOUT: Duration = Duration::from_secs(15);
/// Interval between polls during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

const EXAMPLES: &str = "\
A backup contains every resource at one revision, including private keys and tokens. Protect it like the nodes
themselves, or encrypt it with --key-file. Saving a backup does not affect the cluster. To save backups on a schedule,
see `torii global run --backup-dir`.

A restore atomically replaces all data on every node of a running global control plane. It starts a new epoch, so zones
accept the restored state, and existing connections stay open. Afterwards, only tokens signed by the backup's keys are
valid. If yours is not, your context gets a new one.

Examples:
  torii global snapshot save monday.backup
  torii global snapshot save monday.backup --key-file backup.keys      creates the key file if needed
  torii global snapshot save monday.backup --stale                     after losing quorum
  torii global snapshot verify monday.backup
  torii global snapshot restore monday.backup --yes

To recover from a total loss, start a new cluster (`torii global init`, `torii global run`), restore the backup into it,
and then point the zones at it.";

/// Save, verify and restore backups
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, subcommand_required = true, arg_required_else_help = true)]
pub(super) struct Snapshot {
    #[command(subcommand)]
    command: SnapshotSubcommand,
}

#[derive(Debug, Subcommand)]
enum SnapshotSubcommand {
    /// Save a backup of the latest state to a file
    #[command(
        after_help = "Example:\n  torii global snapshot save monday.backup --key-file backup.keys"
    )]
    Save(Save),
    /// Verify a backup's integrity and summarize its contents
    #[command(after_help = "Example:\n  torii global snapshot verify monday.backup")]
    Verify(Verify),
    /// Replace all data in the global control plane with a backup
    #[command(after_help = "Example:\n  torii global snapshot restore monday.backup --yes")]
    Restore(Restore),
}

#[derive(Args, Debug)]
struct Save {
    /// Backup file to create; must not exist
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Key file to encrypt the backup with; created if it does not exist
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,

    /// Read from a single node, which may be behind; works without a quorum
    #[arg(long)]
    stale: bool,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Args, Debug)]
struct Verify {
    /// Backup file
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Key file that the backup was encrypted with; any other backup is rejected
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

#[derive(Args, Debug)]
struct Restore {
    /// Backup file
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Key file that the backup was encrypted with; any other backup is rejected
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,

    /// Confirm the restore, which discards all changes made since the backup
    #[arg(long)]
    yes: bool,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Snapshot {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            SnapshotSubcommand::Save(save) => save.run(terminal).await,
            SnapshotSubcommand::Verify(verify) => {
                let backup = read_backup(&verify.file, verify.key_file.as_deref())?;
                print(&describe(&backup.header))?;
                Ok(Exit::Success)
            }
            SnapshotSubcommand::Restore(restore) => restore.run(terminal).await,
        }
    }
}

impl Save {
    async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        if self.file.exists() {
            return Err(Failure::Usage(format!(
                "{} already exists; backups are never overwritten",
                self.file.display()
            )));
        }
        let client = connect(&self.connection, terminal)?.stale(self.stale);
        let keys = load_keys(self.key_file.as_deref(), StoreKeys::open)?;
        let bytes = client.backup().await?;
        // Verify the download before saving it.
        let backup = Backup::read(&*bytes, None).map_err(|error| file_error(&self.file, &error))?;
        write_backup(&self.file, &backup, keys.as_ref()).map_err(|error| {
            Failure::Other(format!("failed to write {}: {error}", self.file.display()))
        })?;
        print(&describe(&Header {
            encrypted: keys.is_some(),
            ..backup.header
        }))?;
        if keys.is_none() {
            error::warn(
                "the backup contains private keys and tokens; keep it safe, or encrypt it with --key-file",
                terminal,
            );
        }
        Ok(Exit::Success)
    }
}

impl Restore {
    async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let backup = read_backup(&self.file, self.key_file.as_deref())?;
        let client = connect(&self.connection, terminal)?;
        if !self.yes {
            return Err(Failure::Usage(format!(
                "this replaces all data in the global control plane with the {}; pass --yes to confirm",
                describe(&backup.header).trim_end()
            )));
        }
        let current_token = client.token().map(RedactedString::expose);
        let token = admin_token_after_restore(&backup, current_token, Timestamp::now()).map_err(|error| {
            let file = self.file.display();
            Failure::Other(format!(
                "{file}: restoring this backup would lock out all users: {error}; restore a different backup"
            ))
        })?;
        let token = token.as_deref().map(RedactedString::new);
        let Header {
            revision, epoch, ..
        } = backup.header;
        let restore_id = u64::try_from(Timestamp::now().as_microsecond()).unwrap_or_default();
        let mut progress = Progress::new(terminal);
        progress.step("uploading the backup");
        let parts = upload(&client, restore_id, backup).await?;
        progress.step("restoring the backup");
        let commit_request = RestoreCommitRequest {
            parts,
            revision,
            epoch,
            token: token
                .as_ref()
                .and_then(|token| TokenRecord::for_admin_token(token.expose(), "")),
        };
        let restored = commit(&client, restore_id, &commit_request, token.as_ref()).await?;
        progress.done();
        print(&format!(
            "restored: revision {}, epoch {}",
            restored.revision, restored.epoch
        ))?;
        token.map_or(Ok(()), |token| self.save_token(&token, terminal))?;
        Ok(Exit::Success)
    }

    /// Saves the new admin token in the context, or else prints it. Without it, the operator would
    /// be locked out.
    fn save_token(&self, token: &RedactedString, terminal: Terminal) -> Result<(), Failure> {
        let ConnectionFlags { context, .. } = &self.connection;
        let reason = if self.connection.has_token() {
            "the token that you passed is no longer valid".to_owned()
        } else {
            match ContextFile::set_token(&self.connection.path(), context.as_deref(), token) {
                Ok(name) => {
                    let note = format!(
                        "restored the backup's signing keys and saved a new admin token in context {name}"
                    );
                    error::note(&note, terminal);
                    return Ok(());
                }
                Err(error) => error.to_string(),
            }
        };
        print(token.expose())?;
        let warning = format!("{reason}; save the new admin token printed above");
        error::warn(&warning, terminal);
        Ok(())
    }
}

/// Uploads a backup in parts and returns the number of parts.
async fn upload(client: &RestClient, restore_id: u64, backup: Backup) -> Result<u32, Failure> {
    let mut parts = 0;
    for part in split(backup) {
        let mut bytes = Vec::new();
        part.write(&mut bytes, None)
            .map_err(|error| Failure::Other(error.to_string()))?;
        client.upload_backup_part(restore_id, parts, bytes).await?;
        parts += 1;
    }
    Ok(parts)
}

/// Commits the uploaded backup.
///
/// If `token` is valid only after the restore, waits until the control plane accepts it. The next
/// command needs that token, and its acceptance confirms the restore even if the response was lost.
async fn commit(
    client: &RestClient,
    restore_id: u64,
    commit_request: &RestoreCommitRequest,
    token: Option<&RedactedString>,
) -> Result<RestoreResponse, ClientError> {
    let response = client.commit_restore(restore_id, commit_request).await;
    let Some(token) = token else { return response };
    if response
        .as_ref()
        .is_err_and(|error| !error.may_have_applied())
    {
        return response;
    }
    let client = client.with_token(token);
    let deadline = Instant::now() + KEY_RELOAD_TIMEOUT;
    loop {
        match client.status().await {
            Ok(status) => {
                return Ok(response.unwrap_or(RestoreResponse {
                    revision: Revision(status.revision),
                    epoch: status.epoch,
                }));
            }
            Err(_) if Instant::now() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
            Err(_) => return response,
        }
    }
}

/// Splits a backup into one or more smaller backups.
fn split(backup: Backup) -> Vec<Backup> {
    let header = backup.header;
    let part = |resources: Vec<_>| Backup {
        header: Header {
            resources: resources.len() as u64,
            encrypted: false,
            ..header.clone()
        },
        resources,
    };
    let mut parts = Vec::new();
    let mut pending = Vec::new();
    let mut size = 0;
    for resource in backup.resources {
        if size > PART_BYTES {
            parts.push(part(std::mem::take(&mut pending)));
            size = 0;
        }
        size += resource.spec.len() + 256;
        pending.push(resource);
    }
    parts.push(part(pending));
    parts
}

fn read_backup(path: &Path, key_file: Option<&Path>) -> Result<Backup, Failure> {
    let keys = load_keys(key_file, StoreKeys::read)?;
    let file = File::open(path).map_err(|source| Failure::Read {
        path: path.to_owned(),
        source,
    })?;
    let backup = Backup::read(BufReader::new(file), keys.as_ref());
    let backup = backup.map_err(|error| file_error(path, &error))?;
    // Only decryption proves who wrote the file, so the file must not be able to opt out of it.
    if keys.is_some() && !backup.header.encrypted {
        let reason = "the backup is not encrypted, so --key-file cannot prove that it is authentic. If it was saved with this key file, it has been replaced; do not restore it. If it was saved without one, omit --key-file";
        return Err(file_error(path, &reason));
    }
    Ok(backup)
}

fn load_keys(
    file: Option<&Path>,
    read: impl Fn(&Path) -> Result<StoreKeys, StoreKeyError>,
) -> Result<Option<StoreKeys>, Failure> {
    let keys = file.map(|path| read(path).map_err(|error| file_error(path, &error)));
    keys.transpose()
}

fn file_error(path: &Path, error: &dyn std::fmt::Display) -> Failure {
    Failure::Other(format!("{}: {error}", path.display()))
}

fn write_backup(path: &Path, backup: &Backup, keys: Option<&StoreKeys>) -> io::Result<()> {
    let mut bytes = Vec::new();
    backup.write(&mut bytes, keys)?;
    torii_global::backup::write_file(path, &bytes)
}

fn describe(header: &Header) -> String {
    format!(
        "backup of revision {} (epoch {}), {} resources, created {}{}\n",
        header.revision,
        header.epoch,
        header.resources,
        header.time,
        if header.encrypted { ", encrypted" } else { "" }
    )
}
