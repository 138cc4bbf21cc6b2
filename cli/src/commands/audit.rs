//! `torii audit`.

use clap::Args;
use jiff::Timestamp;
use torii_resource::{ResourceKey, Revision};
use torii_store::state::audit::{self, AuditRecord};
use torii_store::{Digest, Outcome};

use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, error, print, print_document, sanitize};
use torii_api::admin::audit::AuditPage;
use torii_client::RestClient;
use torii_client::context::ConnectionFlags;
use torii_runtime::duration::DurationArg;

use super::resource_arg::{MeshArg, split};
use super::{connect, kind_arg};

const EXAMPLES: &str = "\
Every change is recorded in the log entry that makes it: revision, time, who asked for it, and what was changed. Each
record contains a fingerprint of all before it, so that nothing can be altered later without being seen. This command
always checks them; it ends with code 1 when the chain is broken. Note the last fingerprint somewhere else, and
--contains shows later that history has not been rewritten.

Examples:
  torii audit                                 the newest changes
  torii audit meshgateway edge-gateway        of one resource; `torii get … --revision N` shows it as it was
  torii audit --by 'user ann' --since 2h
  torii audit -o json > audit.json            everything that is kept
  torii audit --contains 5f0c…                whether the present chain goes on from that fingerprint";

/// Show who changed what, and verify that nothing was altered
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Audit {
    /// Only changes of this kind, or of KIND/NAME
    #[arg(value_name = "KIND")]
    kind: Option<String>,

    /// Only changes of this resource
    #[arg(value_name = "NAME", requires = "kind")]
    name: Option<String>,

    #[command(flatten)]
    within: MeshArg,

    /// Only what this identity asked for, e.g. 'user ann' or 'zone east'
    #[arg(long, alias = "by", value_name = "WHO")]
    by: Option<String>,

    /// Only changes after this revision
    #[arg(long, value_name = "REVISION", default_value_t = 0)]
    after: u64,

    /// Only changes of this last time, e.g. 2h or 7d
    #[arg(long, value_name = "TIME")]
    since: Option<DurationArg>,

    /// At most this many, the newest; all with -o json and yaml unless given
    #[arg(long, alias = "last", value_name = "NUMBER")]
    last: Option<usize>,

    /// Fingerprint that must be in the chain
    #[arg(long, alias = "contains", value_name = "FINGERPRINT")]
    contains: Option<Digest>,

    /// Take what one node has, though it may be behind; works without a majority of the nodes
    #[arg(long)]
    stale: bool,

    /// How to print it
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Records that are shown unless told otherwise.
const USUAL: usize = 50;
/// Width that every terminal has, in characters.
const WIDTH: usize = 80;
/// Of what belongs to the line above.
const INDENT: &str = "    ";

impl Audit {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let wanted = self.wanted()?;
        let client = connect(&self.connection, terminal)?.stale(self.stale);
        let trail = Trail::read(&client, Revision(self.after)).await?;
        let verified = audit::verify(trail.before, &trail.records);
        let last = match (self.last, self.output) {
            (Some(last), _) => last,
            (None, OutputFormat::Table) => USUAL,
            (None, _) => usize::MAX,
        };
        let shown: Vec<&AuditRecord> = trail
            .records
            .iter()
            .filter(|record| wanted.takes(record))
            .collect();
        let shown = &shown[shown.len().saturating_sub(last)..];
        match self.output {
            OutputFormat::Table if shown.is_empty() => error::tell("no such change is kept"),
            OutputFormat::Table => print(&text(shown))?,
            format => print_document(&shown, format)?,
        }
        verified.map_err(|broken| {
            Failure::Other(format!(
                "the audit trail was altered: {broken}; compare the nodes and the newest backup"
            ))
        })?;
        if let Some(fingerprint) = self.contains
            && !trail.contains(fingerprint)
        {
            return Err(Failure::Other(format!(
                "the fingerprint {fingerprint} is not in the chain: history was rewritten, or the record is not kept any more"
            )));
        }
        error::note(&trail.summary(), terminal);
        Ok(Exit::Success)
    }

    fn wanted(&self) -> Result<Wanted, Failure> {
        let (kind, name) = match &self.kind {
            Some(kind) => {
                let (kind, name) = split(kind, self.name.as_deref())?;
                (Some(kind_arg::find(kind)?), name)
            }
            None => (None, None),
        };
        Ok(Wanted {
            kind: kind.map(|kind| kind.name),
            key: kind
                .zip(name)
                .map(|(kind, name)| self.within.key(kind, name)),
            by: self.by.clone(),
            from: self.since.map(|span| {
                let from = Timestamp::now().checked_sub(span.0);
                from.unwrap_or(Timestamp::MIN)
            }),
        })
    }
}

/// Choice of the records that are shown.
struct Wanted {
    kind: Option<&'static str>,
    key: Option<ResourceKey>,
    by: Option<String>,
    from: Option<Timestamp>,
}

impl Wanted {
    fn takes(&self, record: &AuditRecord) -> bool {
        let by = self.by.as_ref().is_none_or(|by| *by == record.by);
        let kind = self.kind.is_none_or(|kind| {
            record.concerns(|changed| match &self.key {
                Some(key) => changed == key,
                None => changed.kind.as_str() == kind,
            })
        });
        by && kind && self.from.is_none_or(|from| record.time >= from)
    }
}

/// Audit records after a revision, with the fingerprint of the chain before them.
struct Trail {
    before: Digest,
    records: Vec<AuditRecord>,
}

impl Trail {
    async fn read(client: &RestClient, after: Revision) -> Result<Self, Failure> {
        let mut page = client.audit::<AuditPage>(after).await?;
        let mut trail = Self {
            before: page.before,
            records: std::mem::take(&mut page.records),
        };
        while page.more {
            let last = trail.records.last().map_or(after, |record| record.revision);
            page = client.audit::<AuditPage>(last).await?;
            trail.records.append(&mut page.records);
        }
        Ok(trail)
    }

    fn contains(&self, fingerprint: Digest) -> bool {
        self.before == fingerprint
            || self
                .records
                .iter()
                .any(|record| record.chain == fingerprint)
    }

    fn summary(&self) -> String {
        match (self.records.first(), self.records.last()) {
            (Some(first), Some(last)) => format!(
                "{} records, revisions {} to {}, nothing was altered; fingerprint {}",
                self.records.len(),
                first.revision,
                last.revision,
                last.chain
            ),
            _ => format!("no records; fingerprint {}", self.before),
        }
    }
}

/// A line for each record, and under it what changed: within the width of a terminal as long as words are.
fn text(records: &[&AuditRecord]) -> String {
    let mut text = String::new();
    for record in records {
        let by = match record.by.as_str() {
            "" => "the control plane",
            by => by,
        };
        let time = record.time.strftime("%Y-%m-%d %H:%M:%SZ");
        let head = format!("{:<8}  {time}  {by}", record.revision.to_string());
        wrap(&head, "", &mut text);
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
            wrap(&line, INDENT, &mut text);
        }
    }
    text
}

/// Writes a text on lines that fit, broken between words. Those after the first are indented deeper than any other: no name can
/// look like a change of its own.
fn wrap(line: &str, indent: &str, text: &mut String) {
    let mut used = indent.len();
    text.push_str(indent);
    for (number, word) in sanitize::word(line).split(' ').enumerate() {
        let length = word.chars().count();
        if number > 0 && used + 1 + length > WIDTH {
            used = 2 * INDENT.len();
            text.push('\n');
            text.push_str(&INDENT.repeat(2));
        } else if number > 0 {
            used += 1;
            text.push(' ');
        }
        used += length;
        text.push_str(word);
    }
    text.push('\n');
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use torii_store::state::audit::AuditEntry;

    use super::*;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        audit: Audit,
    }

    #[test]
    fn a_time_before_all_clocks_leaves_nothing_out() {
        for since in ["5000000d", "200000000000d"] {
            let line = Line::try_parse_from(["audit", "--since", since]).unwrap();
            let from = line.audit.wanted().unwrap().from;
            assert_eq!(from, Some(Timestamp::MIN), "{since}");
        }
    }

    #[test]
    fn a_record_fits_a_terminal_whoever_made_it() {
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
            text(&[&record]),
            "1207      2027-02-28 12:00:00Z  user mesh-system:admin\n    \
             MeshGatewayRoute default/edge-gateway-route created\n    \
             Token 7c9e6679-7425-40de-944b-e07fc1f90ae7 of user jo (mesh-system:admin)\n        \
             until 2027-03-01T12:00:00Z created\n"
        );
    }
}
