//! `torii global snapshot`: backups of everything that a global holds.

use std::fs::File;
use std::io::{self, BufReader, BufWriter};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use jiff::Timestamp;
use torii_api::tokens::token_records::TokenRecord;
use torii_global::restore::{RestoreCommitRequest, RestoreResponse, next_token};
use torii_resource::Revision;
use torii_store::backup::{Backup, Header};
use torii_store::{StoreKeyError, StoreKeys};

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::progress::Progress;
use crate::output::{Terminal, error, print};
use torii_client::context::{ConnectionFlags, ContextFile, RedactedString};
use torii_client::{ClientError, RestClient};

/// Bytes of resources that travel in one part of a restore, about.
const PART: usize = 1 << 20;
/// Longest wait until the nodes know the signing keys of a backup.
const SETTLING: Duration = Duration::from_secs(15);
/// Between two looks at that.
const PAUSE: Duration = Duration::from_millis(100);

const EXAMPLES: &str = "\
A backup holds every resource of one revision, private keys and tokens among them: keep it as safe as the nodes, or
encrypt it with --key-file. Saving one disturbs nobody. A restore replaces everything on all nodes of a running global at
once, in a new epoch, so that the zones take it as what you want. What is connected stays connected. Tokens are those of
the backup afterwards; if yours is not, your context gets a new one.

Examples:
  torii global snapshot save monday.backup
  torii global snapshot save monday.backup --key-file backup.keys      the file is made if there is none
  torii global snapshot save monday.backup --stale                      when a majority of the nodes is lost
  torii global snapshot verify monday.backup
  torii global snapshot restore monday.backup --yes

After a total loss: start a new global (`torii global init`, `torii global run`), restore the backup into it, and then
point the zones to it.";

/// Save, verify and restore backups
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, subcommand_required = true, arg_required_else_help = true)]
pub(super) struct Snapshot {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    /// Write a backup of the newest state to a file
    Save(Save),
    /// Read a backup, check every byte, and say what is in it
    Verify(Verify),
    /// Replace everything that the global holds by a backup
    Restore(Restore),
}

#[derive(Args, Debug)]
struct Save {
    /// The file; must not exist
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Encrypt the backup with the keys of this file; it is made if there is none
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,

    /// Take what one node has, though it may be behind; works without a majority of the nodes
    #[arg(long)]
    stale: bool,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Args, Debug)]
struct Verify {
    /// The backup
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Key file that it was encrypted with
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

#[derive(Args, Debug)]
struct Restore {
    /// The backup
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Key file that it was encrypted with
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,

    /// Do it: everything that was written since the backup is gone then
    #[arg(long)]
    yes: bool,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Snapshot {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.what {
            What::Save(save) => save.run(terminal).await,
            What::Verify(verify) => {
                let backup = read(&verify.file, verify.key_file.as_deref())?;
                print(&describe(&backup.header))?;
                Ok(Exit::Success)
            }
            What::Restore(restore) => restore.run(terminal).await,
        }
    }
}

impl Save {
    async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        if self.file.exists() {
            return Err(Failure::Usage(format!(
                "{} exists: a backup is never overwritten",
                self.file.display()
            )));
        }
        let client = connect(&self.connection, terminal)?.stale(self.stale);
        let keys = keys(self.key_file.as_deref(), StoreKeys::open)?;
        let mut bytes = Vec::new();
        client.save(&mut bytes).await?;
        // What came is read again before anybody relies on it.
        let backup = Backup::read(&*bytes, None).map_err(|error| damaged(&self.file, &error))?;
        write(&self.file, &backup, keys.as_ref()).map_err(|error| {
            Failure::Other(format!("cannot write {}: {error}", self.file.display()))
        })?;
        print(&describe(&Header {
            encrypted: keys.is_some(),
            ..backup.header
        }))?;
        if keys.is_none() {
            error::warn(
                "the backup holds private keys and tokens: keep it safe, or use --key-file",
                terminal,
            );
        }
        Ok(Exit::Success)
    }
}

impl Restore {
    async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let backup = read(&self.file, self.key_file.as_deref())?;
        let client = connect(&self.connection, terminal)?;
        if !self.yes {
            return Err(Failure::Usage(format!(
                "this replaces everything that the global holds by {}; say --yes to do it",
                describe(&backup.header).trim_end()
            )));
        }
        let present = client.credential().map(RedactedString::expose);
        let token = next_token(&backup, present, Timestamp::now()).map_err(|error| {
            let file = self.file.display();
            Failure::Other(format!(
                "{file}: nobody could log in after a restore: {error}; restore another backup"
            ))
        })?;
        let token = token.as_deref().map(RedactedString::new);
        let Header {
            revision, epoch, ..
        } = backup.header;
        let number = u64::try_from(Timestamp::now().as_microsecond()).unwrap_or_default();
        let mut progress = Progress::new(terminal);
        progress.step("sending the backup");
        let parts = send(&client, number, backup).await?;
        progress.step("replacing everything");
        let installation = RestoreCommitRequest {
            parts,
            revision,
            epoch,
            token: token
                .as_ref()
                .and_then(|token| TokenRecord::of_admin(token.expose(), "")),
        };
        let installed = install(&client, number, &installation, token.as_ref()).await?;
        progress.done();
        print(&format!(
            "restored: revision {}, epoch {}",
            installed.revision, installed.epoch
        ))?;
        token.map_or(Ok(()), |token| self.hand_over(&token, terminal))?;
        Ok(Exit::Success)
    }

    /// Puts the new token where the old one was, or shows it: without it nobody gets in.
    fn hand_over(&self, token: &RedactedString, terminal: Terminal) -> Result<(), Failure> {
        let ConnectionFlags { context, .. } = &self.connection;
        let reason = if self.connection.has_token() {
            "the token that you gave is not good any more".to_owned()
        } else {
            match ContextFile::renew(&self.connection.path(), context.as_deref(), token) {
                Ok(name) => {
                    let note = format!(
                        "the signing keys are those of the backup now: context {name} has a new token, for the admin"
                    );
                    error::note(&note, terminal);
                    return Ok(());
                }
                Err(error) => error.to_string(),
            }
        };
        print(token.expose())?;
        let warning = format!("{reason}; the one printed here is good, for the admin: keep it");
        error::warn(&warning, terminal);
        Ok(())
    }
}

/// Lays a backup aside at the global. Returns in how many parts.
async fn send(client: &RestClient, number: u64, backup: Backup) -> Result<u32, Failure> {
    let mut parts = 0;
    for part in split(backup) {
        let mut bytes = Vec::new();
        part.write(&mut bytes, None)
            .map_err(|error| Failure::Other(error.to_string()))?;
        client.stage(number, parts, bytes).await?;
        parts += 1;
    }
    Ok(parts)
}

/// Makes the backup that was sent the state. With a token that is good only then, returns when it is: the next command
/// needs it, and it tells whether the backup was installed when the answer was lost.
async fn install(
    client: &RestClient,
    number: u64,
    installation: &RestoreCommitRequest,
    token: Option<&RedactedString>,
) -> Result<RestoreResponse, ClientError> {
    let answer = client.install(number, installation).await;
    let Some(token) = token else { return answer };
    if answer.as_ref().is_err_and(|error| !error.may_be_done()) {
        return answer;
    }
    let client = client.with_token(token);
    let deadline = Instant::now() + SETTLING;
    loop {
        match client.status().await {
            Ok(status) => {
                return Ok(answer.unwrap_or(RestoreResponse {
                    revision: Revision(status.revision),
                    epoch: status.epoch,
                }));
            }
            Err(_) if Instant::now() < deadline => tokio::time::sleep(PAUSE).await,
            Err(_) => return answer,
        }
    }
}

/// Backups of a part of the resources each; at least one.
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
    let mut open = Vec::new();
    let mut size = 0;
    for resource in backup.resources {
        if size > PART {
            parts.push(part(std::mem::take(&mut open)));
            size = 0;
        }
        size += resource.spec.len() + 256;
        open.push(resource);
    }
    parts.push(part(open));
    parts
}

fn read(path: &Path, key_file: Option<&Path>) -> Result<Backup, Failure> {
    let keys = keys(key_file, StoreKeys::read)?;
    let file = File::open(path).map_err(|source| Failure::Read {
        path: path.to_owned(),
        source,
    })?;
    Backup::read(BufReader::new(file), keys.as_ref()).map_err(|error| damaged(path, &error))
}

fn keys(
    file: Option<&Path>,
    read: impl Fn(&Path) -> Result<StoreKeys, StoreKeyError>,
) -> Result<Option<StoreKeys>, Failure> {
    let keys = file.map(|path| read(path).map_err(|error| damaged(path, &error)));
    keys.transpose()
}

fn damaged(path: &Path, error: &dyn std::fmt::Display) -> Failure {
    Failure::Other(format!("{}: {error}", path.display()))
}

/// Writes a new file whole or not at all, for its owner only: nobody else has opened it before, whoever may write into the folder.
fn write(path: &Path, backup: &Backup, keys: Option<&StoreKeys>) -> io::Result<()> {
    let folder = path
        .parent()
        .filter(|folder| !folder.as_os_str().is_empty());
    let name = format!("{}.", path.file_name().unwrap_or_default().display());
    let file = tempfile::Builder::new()
        .prefix(&name)
        .suffix(".part")
        .tempfile_in(folder.unwrap_or_else(|| Path::new(".")))?;
    let mut output = BufWriter::new(file);
    backup.write(&mut output, keys)?;
    let file = output
        .into_inner()
        .map_err(io::IntoInnerError::into_error)?;
    file.as_file().sync_all()?;
    let written = file.persist_noclobber(path);
    written.map(drop).map_err(|error| error.error)
}

fn describe(header: &Header) -> String {
    format!(
        "backup of revision {} (epoch {}), {} resources, made {}{}\n",
        header.revision,
        header.epoch,
        header.resources,
        header.time,
        if header.encrypted { ", encrypted" } else { "" }
    )
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_backup_is_written_into_no_file_that_others_have_made() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup");
        let theirs = folder.path().join("backup.part");
        std::fs::write(&theirs, "").unwrap();
        std::fs::set_permissions(&theirs, std::fs::Permissions::from_mode(0o666)).unwrap();
        let backup = Backup {
            header: Header {
                revision: Revision(1),
                epoch: 1,
                time: Timestamp::UNIX_EPOCH,
                resources: 0,
                encrypted: false,
            },
            resources: Vec::new(),
        };
        write(&path, &backup, None).unwrap();
        assert_eq!(std::fs::read(&theirs).unwrap(), b"");
        // Somebody else's, that came after the first look.
        assert!(write(&theirs, &backup, None).is_err());
        assert_eq!(std::fs::read(&theirs).unwrap(), b"");
        let mode = path.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(read(&path, None).unwrap().header.revision, Revision(1));
    }
}
