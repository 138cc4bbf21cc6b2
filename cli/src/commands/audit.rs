//! `torii audit`.

mod events;

use std::path::PathBuf;

use clap::Args;
use jiff::Timestamp;
use torii_resource::{ResourceKey, Revision};
use torii_store::state::audit::{self, AuditRecord};
use torii_store::{Digest, Outcome};

use crate::error::{Exit, Failure};
use crate::output::wrap::{INDENT, wrap};
use crate::output::{OutputFormat, Terminal, error, print, print_document};
use torii_client::RestClient;
use torii_client::context::ConnectionFlags;
use torii_resource::duration::DurationArg;

use super::resource_arg::{ScopeArgs, split};
use super::{connect, kind_arg};

const EXAMPLES: &str = "\
Every change is recorded with its revision, time, actor and affected resources. Each record includes a hash of all
earlier records, so tampering is detectable. This command always verifies the hash chain and exits with code 1 if it is
broken. Store the latest hash elsewhere, and pass it to --verify-hash later to check that history was not rewritten.

Logins, denials, backups and reads of secrets are audit events, which each control plane process writes to a file of its
own, with the token ID and the source address. The default is audit.log in its data directory. --events reads such files.

Examples:
  torii audit                                 show the latest changes
  torii audit gateway edge                    for one resource; `torii get … --revision N` shows an earlier version
  torii audit --actor 'user ann' --since 2h
  torii audit -o json > audit.json            export all retained records
  torii audit --verify-hash 5f0c…             check that the chain contains this hash
  torii audit secret tls --events audit.log   who read or changed a Secret
  kubectl logs POD -c zone | torii audit --events - --since 1h";

/// Show who changed or read what, and verify the audit log's integrity
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Audit {
    /// Show only changes to this kind, or to KIND/NAME
    #[arg(value_name = "KIND")]
    kind: Option<String>,

    /// Show only changes to this resource
    #[arg(value_name = "NAME", requires = "kind")]
    name: Option<String>,

    #[command(flatten)]
    scope: ScopeArgs,

    /// Show only changes by this actor, e.g. 'user ann' or 'zone east'
    #[arg(long, value_name = "ACTOR")]
    actor: Option<String>,

    /// Show the audit events in these files instead, merged by time. `-` is standard input
    #[arg(long, value_name = "FILE", num_args = 1.., conflicts_with_all = ["after", "verify_hash", "stale"])]
    events: Vec<PathBuf>,

    /// Show only changes after this revision
    #[arg(long, value_name = "REVISION", default_value_t = 0)]
    after: u64,

    /// Show only changes within this duration, e.g. 2h or 7d
    #[arg(long, value_name = "DURATION")]
    since: Option<DurationArg>,

    /// Maximum number of records, keeping the newest [default: 50; all with -o json or yaml]
    #[arg(long, value_name = "NUMBER")]
    limit: Option<usize>,

    /// Hash that the audit chain must contain
    #[arg(long, value_name = "HASH")]
    verify_hash: Option<Digest>,

    /// Read from a single node, which may be behind; works without a quorum
    #[arg(long)]
    stale: bool,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Default number of records in table output.
const DEFAULT_LIMIT: usize = 50;
/// Continuation lines get the deepest indentation, so a crafted name cannot pass as a separate change.
const CONTINUATION: &str = "        ";

impl Audit {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let filter = self.filter()?;
        let limit = match (self.limit, self.output) {
            (Some(limit), _) => limit,
            (None, OutputFormat::Table) => DEFAULT_LIMIT,
            (None, _) => usize::MAX,
        };
        if !self.events.is_empty() {
            return events::show(&self.events, &filter, limit, self.output, terminal);
        }
        let client = connect(&self.connection, terminal)?.stale(self.stale);
        let log = AuditLog::read(&client, Revision(self.after)).await?;
        let verified = audit::verify(log.previous_hash, &log.records);
        let records: Vec<&AuditRecord> = log
            .records
            .iter()
            .filter(|record| filter.matches(record))
            .collect();
        let records = &records[records.len().saturating_sub(limit)..];
        match self.output {
            OutputFormat::Table if records.is_empty() => {
                error::print_stderr("no matching audit records found")
            }
            OutputFormat::Table => print(&render(records))?,
            format => print_document(&records, format)?,
        }
        verified.map_err(|error| {
            Failure::Other(format!(
                "the audit log was tampered with: {error}; compare the nodes with each other and with the latest backup"
            ))
        })?;
        if let Some(hash) = self.verify_hash
            && !log.contains(hash)
        {
            return Err(Failure::Other(format!(
                "hash {hash} not found in the audit chain: history was rewritten, or the record is no longer retained"
            )));
        }
        error::note(&log.summary(), terminal);
        Ok(Exit::Success)
    }

    fn filter(&self) -> Result<AuditFilter, Failure> {
        let (kind, name) = match &self.kind {
            Some(kind) => {
                let (kind, name) = split(kind, self.name.as_deref())?;
                (Some(kind_arg::find(kind)?), name)
            }
            None => (None, None),
        };
        Ok(AuditFilter {
            kind: kind.map(|kind| kind.name),
            key: kind
                .zip(name)
                .map(|(kind, name)| self.scope.key(kind, name)),
            actor: self.actor.clone(),
            not_before: self.since.map(|span| {
                let from = Timestamp::now().checked_sub(span.0);
                from.unwrap_or(Timestamp::MIN)
            }),
        })
    }
}

/// Selects the records to show.
struct AuditFilter {
    kind: Option<&'static str>,
    key: Option<ResourceKey>,
    actor: Option<String>,
    not_before: Option<Timestamp>,
}

impl AuditFilter {
    fn matches(&self, record: &AuditRecord) -> bool {
        let actor = self.actor.as_deref().is_none_or(|actor| {
            let rest = record.by.strip_prefix(actor);
            rest.is_some_and(|rest| {
                rest.is_empty()
                    || rest.starts_with(" (emergency: ")
                    || rest.starts_with(" (allow-unprotected)")
            })
        });
        let kind = self.kind.is_none() || record.affects(|changed| self.selects(changed));
        actor && kind && self.not_before.is_none_or(|from| record.time >= from)
    }

    /// Returns whether `key` is of the selected kind or, if there is one, the selected resource.
    fn selects(&self, key: &ResourceKey) -> bool {
        match &self.key {
            Some(selected) => key == selected,
            None => Some(key.kind.as_str()) == self.kind,
        }
    }
}

/// Audit records after a revision, with the chain hash that precedes them.
struct AuditLog {
    previous_hash: Digest,
    records: Vec<AuditRecord>,
}

impl AuditLog {
    async fn read(client: &RestClient, after: Revision) -> Result<Self, Failure> {
        let mut page = client.audit(after).await?;
        let mut log = Self {
            previous_hash: page.before,
            records: std::mem::take(&mut page.records),
        };
        while page.more {
            let last_revision = log.records.last().map_or(after, |record| record.revision);
            page = client.audit(last_revision).await?;
            log.records.append(&mut page.records);
        }
        Ok(log)
    }

    fn contains(&self, hash: Digest) -> bool {
        self.previous_hash == hash || self.records.iter().any(|record| record.chain == hash)
    }

    fn summary(&self) -> String {
        match (self.records.first(), self.records.last()) {
            (Some(first), Some(last)) => format!(
                "verified {} records, revisions {} to {}; hash {}",
                self.records.len(),
                first.revision,
                last.revision,
                last.chain
            ),
            _ => format!("no records; hash {}", self.previous_hash),
        }
    }
}

/// Renders a header line per record followed by its changes, wrapped to the terminal width.
fn render(records: &[&AuditRecord]) -> String {
    let mut text = String::new();
    for record in records {
        let actor = match record.by.as_str() {
            "" => "the control plane",
            by => by,
        };
        let time = record.time.strftime("%Y-%m-%d %H:%M:%SZ");
        let header = format!("{:<8}  {time}  {actor}", record.revision.to_string());
        wrap(&header, ["", CONTINUATION], &mut text);
        let note = Some(record.note.clone()).filter(|note| !note.is_empty());
        let changes = record.changes.iter().map(|change| {
            let outcome = match change.outcome {
                Outcome::Created => "created",
                Outcome::Updated => "updated",
                Outcome::Deleted => "deleted",
                Outcome::Unchanged => "unchanged",
            };
            format!("{} {outcome}", change.key)
        });
        for line in note.into_iter().chain(changes) {
            wrap(&line, [INDENT, CONTINUATION], &mut text);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use torii_store::state::audit::AuditEntry;

    use super::*;

    #[derive(Debug, Parser)]
    struct TestCli {
        #[command(flatten)]
        audit: Audit,
    }

    #[test]
    fn since_before_minimum_timestamp_matches_everything() {
        for since in ["5000000d", "200000000000d"] {
            let cli = TestCli::try_parse_from(["audit", "--since", since]).unwrap();
            let from = cli.audit.filter().unwrap().not_before;
            assert_eq!(from, Some(Timestamp::MIN), "{since}");
        }
    }

    #[test]
    fn long_record_wraps_to_terminal_width() {
        let token = "7c9e6679-7425-40de-944b-e07fc1f90ae7 of user jo (mesh-system:admin) until 2027-03-01T12:00:00Z";
        let change = |kind: &str, mesh: &str, name: &str| AuditEntry {
            key: ResourceKey::new(kind, mesh, name),
            outcome: Outcome::Created,
            content: None,
        };
        let record = AuditRecord {
            revision: Revision(1207),
            time: "2027-02-28T12:00:00.123456Z".parse().unwrap(),
            by: "user mesh-system:admin".to_owned(),
            node: 1,
            changes: vec![
                change("MeshGatewayRoute", "default", "edge-gateway-route"),
                change("Token", "", token),
            ],
            note: String::new(),
            chain: Digest::default(),
        };
        assert_eq!(
            render(&[&record]),
            "1207      2027-02-28 12:00:00Z  user mesh-system:admin\n    \
             MeshGatewayRoute default/edge-gateway-route created\n    \
             Token 7c9e6679-7425-40de-944b-e07fc1f90ae7 of user jo (mesh-system:admin)\n        \
             until 2027-03-01T12:00:00Z created\n"
        );
    }
}
