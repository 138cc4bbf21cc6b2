//! `torii apply`.

use clap::Args;
use serde::Serialize;
use torii_api_types::status::{PropagationStatus, ResourceScope};
use torii_resource::Outcome;

use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, error, print, print_document};
use torii_client::context::ConnectionFlags;
use torii_client::{BatchResponse, RestClient};
use torii_resource::duration::DurationArg;

use super::batch_arg::BatchArgs;
use super::wait::{Baseline, EXIT_CODES, WaitTarget};
use super::{connect, diff, wait};

const EXAMPLES: &str = "\
Examples:
  torii apply -f gateway.yaml                 create or update the resources in a file
  torii apply -f gateway.yaml --wait          also wait until they are in effect in every connected zone
  torii apply -f gateway.yaml --dry-run       preview the result; `torii diff` shows the changed lines
  torii apply -f gateways/ -f routes.yaml --wait=2m
  torii apply -f shop/ --prune --owner shop   also delete what this owner applied earlier and shop/ no longer has
  kustomize build . | torii apply -f -

All documents are applied atomically and stay stored even if --wait fails. --wait skips zones that were already
disconnected and Kuma zones, which do not report propagation. They are listed as unknown.";

/// Create, update or prune resources from files
#[derive(Args, Debug)]
#[command(after_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"))]
pub(crate) struct Apply {
    #[command(flatten)]
    batch: BatchArgs,

    /// Validate the resources and show the result without applying them
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,

    /// Wait until every gateway serves the change, for at most this long (30s if no value is given)
    #[arg(long, value_name = "DURATION", num_args = 0..=1, require_equals = true, default_missing_value = "30s")]
    pub(crate) wait: Option<DurationArg>,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Serialize)]
struct ApplyOutput<'a> {
    #[serde(flatten)]
    applied: &'a BatchResponse,
    #[serde(skip_serializing_if = "Option::is_none")]
    receipt: Option<&'a PropagationStatus>,
}

impl Apply {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let manifests = self.batch.read(terminal)?;
        let client = connect(&self.connection, terminal)?;
        let baseline = match self.wait {
            Some(_) => Baseline::fetch(&client).await?,
            None => Baseline::default(),
        };
        let sent = self.batch.send(&client, &manifests, self.dry_run, terminal);
        let applied = diff::redact_secrets(sent.await?);
        let is_table = self.output == OutputFormat::Table;
        if is_table {
            print(&render(&applied, self.dry_run))?;
        }
        let waited = match self.wait {
            Some(timeout) => {
                let scopes = manifests
                    .documents()
                    .iter()
                    .map(|document| ResourceScope::from_parsed(&document.resource))
                    .chain(pruned_scopes(&client, &applied, terminal).await?);
                let target = WaitTarget::new(baseline, scopes, &applied.outcomes);
                Some(wait::wait(&client, applied.revision, &target, timeout, terminal).await)
            }
            None => None,
        };
        let receipt = waited
            .as_ref()
            .and_then(|waited| waited.propagation.as_ref());
        if !is_table {
            let document = ApplyOutput {
                applied: &applied,
                receipt,
            };
            print_document(&document, self.output)?;
        }
        waited.map_or(Ok(Exit::Success), |waited| waited.finish(is_table))
    }
}

/// Returns the scopes of the resources that a batch deleted.
async fn pruned_scopes(
    client: &RestClient,
    applied: &BatchResponse,
    terminal: Terminal,
) -> Result<Vec<ResourceScope>, Failure> {
    if !applied
        .outcomes
        .iter()
        .any(|item| item.outcome == Outcome::Deleted)
    {
        return Ok(Vec::new());
    }
    let revision = applied.revision.to_string();
    let changes = client.changes(&revision).await.map_err(|error| {
        let message = format!("revision {revision} was stored, but its status is unknown: {error}");
        error::warn(&message, terminal);
        Failure::NotServed
    })?;
    let deleted = changes.outcomes.iter().filter(|item| item.after.is_none());
    let deleted = deleted.filter_map(|item| item.before.as_ref());
    Ok(deleted.filter_map(wait::scope_of).collect())
}

pub(super) fn render(applied: &BatchResponse, dry_run: bool) -> String {
    let mut text = String::new();
    for outcome in &applied.outcomes {
        text.push_str(&format!("{outcome}\n"));
    }
    text.push_str(&if dry_run {
        "dry run: nothing was written\n".to_owned()
    } else {
        format!("revision {}\n", applied.revision)
    });
    text
}
