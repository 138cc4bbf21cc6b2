//! `torii global snapshot restore`: previews a restore, saves the current state, and restores.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use jiff::Timestamp;
use serde::Serialize;
use torii_api::tokens::token_records::TokenRecord;
use torii_api_types::maintenance::{RestoreImpact, RestoreImpactRequest};
use torii_global::restore::{
    RestoreCommitRequest, RestorePlan, RestoreResponse, admin_token_after_restore,
};
use torii_resource::Revision;
use torii_store::StoreKeys;
use torii_store::backup::{Backup, Header};

use super::{describe, load_keys, read_backup, write_backup};
use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::progress::Progress;
use crate::output::{OutputFormat, Terminal, TextFormat, error, print, print_document};
use torii_client::context::{ConnectionFlags, ContextFile, RedactedString};
use torii_client::{ClientError, RestClient};

/// Approximate size of each uploaded part of a restore, in bytes.
const PART_BYTES: usize = 1 << 20;
/// Maximum time to wait for the nodes to load the backup's signing keys.
const KEY_RELOAD_TIMEOUT: Duration = Duration::from_secs(15);
/// Interval between polls during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Args, Debug)]
pub(super) struct Restore {
    /// Backup file
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Key file that the backup was encrypted with; any other backup is rejected
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,

    /// List the changes, and the zones and proxies whose tokens would be rejected; change nothing
    #[arg(long)]
    dry_run: bool,

    /// Confirm the restore, which discards all changes made since the backup
    #[arg(long)]
    yes: bool,

    /// Allow a backup of another cluster although zones are connected
    #[arg(long)]
    allow_other_cluster: bool,

    /// Take the signing keys and mesh CAs from the backup instead of keeping the current ones. Newer
    /// tokens and certificates stop working, and retired keys are trusted again
    #[arg(long)]
    keys_from_backup: bool,

    /// New file for the current state, encrypted with --key-file if that is set [default:
    /// before-restore-TIME.backup beside the backup]
    #[arg(long, value_name = "FILE")]
    save_to: Option<PathBuf>,

    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: TextFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// The output of the command. A dry run has only the plan and its impact.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Report {
    #[serde(flatten)]
    plan: RestorePlan,
    #[serde(flatten)]
    impact: RestoreImpact,
    /// The file with the state before the restore.
    #[serde(skip_serializing_if = "Option::is_none")]
    saved_to: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    restored: Option<RestoreResponse>,
    /// The new admin token, if it could not be saved in the context.
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<String>,
}

impl Restore {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let backup = read_backup(&self.file, self.key_file.as_deref())?;
        let client = connect(&self.connection, terminal)?;

        let mut progress = Progress::new(terminal);
        progress.step("comparing the backup with the current state");
        let current = Backup::read(&*client.unrecorded_backup().await?, None);
        let current = current.map_err(|error| {
            Failure::Other(format!("failed to download the current state: {error}"))
        })?;
        let plan = RestorePlan::new(&current.resources, &backup.resources, self.keys_from_backup);
        let token = if plan.keeps_keys {
            None
        } else {
            self.token_after_restore(&backup, &client)?
        };
        let removed_keys = plan.removed_keys.clone();
        let impact = client
            .restore_impact(&RestoreImpactRequest { removed_keys })
            .await?;
        progress.done();
        let mut report = Report {
            plan,
            impact,
            ..Report::default()
        };
        if self.dry_run {
            self.print(&report, &report.render_plan(&backup.header))?;
            return Ok(Exit::Success);
        }
        self.check_confirmed(&report, &backup.header)?;
        for warning in report.warnings() {
            error::warn(&warning, terminal);
        }
        let saved_to = self.save_current(&current)?;
        // Say this first, because the restore may take effect even if the command fails.
        let command = self.command_to_go_back(&saved_to, report.plan.other_cluster);
        error::note(
            &format!("saved the current state. To go back to it, run: {command}"),
            terminal,
        );
        report.saved_to = Some(saved_to);

        let Header {
            revision, epoch, ..
        } = backup.header;
        let restore_id = u64::try_from(Timestamp::now().as_microsecond()).unwrap_or_default();
        progress.step("uploading the backup");
        let parts = upload(&client, restore_id, backup).await?;
        progress.step("restoring the backup");
        let commit_request = RestoreCommitRequest {
            parts,
            revision,
            epoch,
            keys_from_backup: self.keys_from_backup,
            token: token
                .as_ref()
                .and_then(|token| TokenRecord::for_admin_token(token.expose(), "")),
        };
        let restored = commit(&client, restore_id, &commit_request, token.as_ref()).await?;
        progress.done();
        let unsaved = token.filter(|token| !self.save_token(token, terminal));
        report.token = unsaved.map(|token| token.expose().to_owned());
        let text = format!(
            "restored: revision {}, epoch {}\n{}",
            restored.revision,
            restored.epoch,
            report.token.as_deref().unwrap_or_default()
        );
        report.restored = Some(restored);
        self.print(&report, &text)?;
        Ok(Exit::Success)
    }

    /// Returns a new admin token if the backup's signing keys reject that of `client`.
    fn token_after_restore(
        &self,
        backup: &Backup,
        client: &RestClient,
    ) -> Result<Option<RedactedString>, Failure> {
        let current = client.token().map(RedactedString::expose);
        let token = admin_token_after_restore(backup, current, Timestamp::now()).map_err(|error| {
            let file = self.file.display();
            Failure::Other(format!(
                "{file}: restoring this backup would lock out all users: {error}; restore a different backup"
            ))
        })?;
        Ok(token.as_deref().map(RedactedString::new))
    }

    fn print(&self, report: &Report, text: &str) -> Result<(), Failure> {
        match self.output {
            TextFormat::Text => print(text),
            TextFormat::Json => print_document(report, OutputFormat::Json),
            TextFormat::Yaml => print_document(report, OutputFormat::Yaml),
        }
    }

    fn check_confirmed(&self, report: &Report, header: &Header) -> Result<(), Failure> {
        let missing = match (
            report.needs_other_cluster_flag() && !self.allow_other_cluster,
            self.yes,
        ) {
            (false, true) => return Ok(()),
            (false, false) => "--yes",
            (true, true) => "--allow-other-cluster",
            (true, false) => "--yes and --allow-other-cluster",
        };
        let mut lines = vec![format!(
            "this replaces all data in the global control plane with the {}",
            describe(header).trim_end()
        )];
        lines.extend(report.warnings());
        lines.push(format!(
            "pass --dry-run to list the changes, or {missing} to confirm"
        ));
        Err(Failure::Usage(lines.join("\n")))
    }

    /// Writes the current state to a new file, and returns its path.
    fn save_current(&self, current: &Backup) -> Result<String, Failure> {
        let keys = load_keys(self.key_file.as_deref(), StoreKeys::read)?;
        let time = Timestamp::now().strftime("%Y%m%dT%H%M%S%.3fZ");
        let name = format!("before-restore-{time}.backup");
        let path = match &self.save_to {
            Some(path) => Ok(path.clone()),
            // Resolved, so that a backup in /dev/stdin does not put the file into /dev.
            None => self
                .file
                .canonicalize()
                .map(|file| file.with_file_name(name)),
        };
        let saved =
            path.and_then(|path| write_backup(&path, current, keys.as_ref()).map(|()| path));
        let path = saved.map_err(|error| {
            Failure::Other(format!(
                "failed to save the current state, so nothing was restored: {error}. Name a new file with --save-to"
            ))
        })?;
        Ok(path.display().to_string())
    }

    /// Returns a shell command that restores the file `saved` into the same control plane.
    fn command_to_go_back(&self, saved: &str, other_cluster: bool) -> String {
        let flags = self.connection.effective();
        let mut words = vec![shell_word(saved)];
        let files = [
            ("key-file", &self.key_file),
            ("config-file", &flags.config_file),
            ("ca-file", &flags.ca_file),
            ("token-file", &flags.token_file),
        ]
        .into_iter()
        .filter_map(|(flag, path)| Some((flag, path.as_ref()?.to_str()?)));
        let context = flags.context.iter().map(|name| ("context", name.as_str()));
        let addresses = flags
            .address
            .iter()
            .map(|address| ("address", address.as_str()));
        let options = files.chain(context).chain(addresses);
        words.extend(options.map(|(flag, value)| format!("--{flag} {}", shell_word(value))));
        words.extend(other_cluster.then(|| "--allow-other-cluster".to_owned()));
        if self.keys_from_backup {
            words.push("--keys-from-backup".to_owned());
        }
        format!("torii global snapshot restore {} --yes", words.join(" "))
    }

    /// Saves the new admin token in the context, and returns whether it could. If not, the token
    /// must be printed, or the operator is locked out.
    fn save_token(&self, token: &RedactedString, terminal: Terminal) -> bool {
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
                    return true;
                }
                Err(error) => error.to_string(),
            }
        };
        let warning = format!("{reason}; save the new admin token printed below");
        error::warn(&warning, terminal);
        false
    }
}

impl Report {
    fn needs_other_cluster_flag(&self) -> bool {
        self.plan.other_cluster && !self.impact.connected_zones.is_empty()
    }

    /// Describes what the operator may not expect of the restore.
    fn warnings(&self) -> Vec<String> {
        let Self { plan, impact, .. } = self;
        let mut warnings = Vec::new();
        if plan.other_cluster {
            warnings.push(format!(
                "the backup is from another cluster: its ID is {}, and this cluster's is {}",
                plan.backup_cluster_id, plan.cluster_id
            ));
        }
        if self.needs_other_cluster_flag() {
            warnings.push(format!(
                "these zones are connected, so the restore needs --allow-other-cluster: {}",
                impact.connected_zones.join(", ")
            ));
        }
        if !plan.differing_keys.is_empty() {
            let effect = if plan.keeps_keys {
                "they stay as they are, unless you pass --keys-from-backup"
            } else {
                "retired keys are trusted again, and mTLS fails until every zone has a restored CA"
            };
            let keys: Vec<_> = plan
                .differing_keys
                .iter()
                .map(ToString::to_string)
                .collect();
            warnings.push(format!(
                "signing keys or mesh CAs have changed since the backup; {effect}: {}",
                keys.join(", ")
            ));
        }
        if !impact.rejected.is_empty() {
            warnings.push(format!(
                "connected zones and proxies that need new tokens, because the backup lacks their signing keys: {}",
                impact.rejected.len()
            ));
        }
        if !impact.unknown_zones.is_empty() {
            warnings.push(format!(
                "the backup lacks signing keys, and these zones could not be asked whether they use them: {}",
                impact.unknown_zones.join(", ")
            ));
        }
        warnings
    }

    fn render_plan(&self, header: &Header) -> String {
        let mut lines = vec![describe(header).trim_end().to_owned()];
        let changes = &self.plan.changes;
        lines.extend(
            changes
                .iter()
                .map(|change| format!("{} would be {}", change.resource, change.outcome)),
        );
        let rejected = self.impact.rejected.iter();
        lines.extend(rejected.map(|holder| format!("the token of {holder} would be rejected")));
        lines.extend(self.warnings());
        lines.push(format!(
            "resources that would change: {} (dry run)",
            changes.len()
        ));
        lines.join("\n")
    }
}

/// Quotes `text` for a POSIX shell, if it needs that.
fn shell_word(text: &str) -> String {
    if text
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "/._-:".contains(c))
    {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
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
