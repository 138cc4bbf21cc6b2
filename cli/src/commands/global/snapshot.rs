//! `torii global snapshot`: backs up and restores the global control plane's state.

mod restore;

use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use torii_store::backup::{Backup, Header};
use torii_store::{StoreKeyError, StoreKeys};

use self::restore::Restore;
use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};
use torii_client::context::ConnectionFlags;

const EXAMPLES: &str = "\
A backup contains every resource at one revision, including private keys and tokens. Protect it like the nodes
themselves, or encrypt it with --key-file. Saving a backup does not affect the cluster. To save backups on a schedule,
see `torii global run --backup-dir`.

A restore atomically replaces all data on every node of a running global control plane. It starts a new epoch, so zones
accept the restored state, and existing connections stay open. Afterwards, only tokens signed by the backup's keys are
valid. If yours is not, your context gets a new one. The current state is saved first, so that you can go back to it.

Examples:
  torii global snapshot save monday.backup
  torii global snapshot save monday.backup --key-file backup.keys      creates the key file if needed
  torii global snapshot save monday.backup --stale                     after losing quorum
  torii global snapshot verify monday.backup
  torii global snapshot restore monday.backup --dry-run                lists what would change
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
    #[command(
        after_help = "Examples:\n  torii global snapshot restore monday.backup --dry-run\n  torii global snapshot restore monday.backup --yes"
    )]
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

pub(in crate::commands) fn read_backup(
    path: &Path,
    key_file: Option<&Path>,
) -> Result<Backup, Failure> {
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

pub(in crate::commands) fn describe(header: &Header) -> String {
    format!(
        "backup of revision {} (epoch {}), {} resources, created {}{}\n",
        header.revision,
        header.epoch,
        header.resources,
        header.time,
        if header.encrypted { ", encrypted" } else { "" }
    )
}
