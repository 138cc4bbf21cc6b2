//! `torii apply`.

use clap::Args;
use serde::Serialize;
use torii_api_types::status::PropagationStatus;

use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, print, print_document};
use torii_client::BatchResponse;
use torii_client::context::ConnectionFlags;

use super::batch_arg::BatchArgs;
use super::manifests::Manifests;
use super::wait::{EXIT_CODES, WaitArgs};
use super::{connect, diff};

const EXAMPLES: &str = "\
Examples:
  torii apply -f gateway.yaml                 create or update the resources in a file
  torii apply -f gateway.yaml --wait          also wait until they are in effect in every connected zone
  torii apply -f gateway.yaml --dry-run       preview the result; `torii diff` shows the changed lines
  torii apply -f gateways/ -f routes.yaml --wait=2m
  torii apply -f shop/ --prune --owner shop   also delete what this owner applied earlier and shop/ no longer has
  kustomize build . | torii apply -f -

All documents are applied atomically and stay stored even if --wait fails. --wait skips zones that have been
disconnected for over a minute and Kuma zones, which do not report propagation. A warning names them.";

/// Create, update or prune resources from files
#[derive(Args, Debug)]
#[command(after_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"))]
pub(crate) struct Apply {
    #[command(flatten)]
    batch: BatchArgs,

    #[command(flatten)]
    pub(crate) submit: SubmitArgs,
}

/// How a command sends documents to the control plane and reports the result.
#[derive(Args, Debug)]
pub(crate) struct SubmitArgs {
    /// Validate the resources and show the result without applying them
    #[arg(long, conflicts_with = "wait")]
    pub(super) dry_run: bool,

    #[command(flatten)]
    pub(crate) wait: WaitArgs,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    pub(super) output: OutputFormat,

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
        self.submit.run(&self.batch, &manifests, terminal).await
    }
}

impl SubmitArgs {
    /// Applies or previews `manifests`, prints the outcome, and waits if asked to.
    pub(super) async fn run(
        self,
        batch: &BatchArgs,
        manifests: &Manifests,
        terminal: Terminal,
    ) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        let wait = self.wait.prepare(&client).await;
        let sent = batch.send(&client, manifests, self.dry_run, terminal);
        let applied = diff::redact_secrets(sent.await?);
        let is_table = self.output == OutputFormat::Table;
        if is_table {
            print(&render(&applied, self.dry_run))?;
        }
        let waited = match wait {
            Some(wait) => Some(wait.for_batch(&client, &applied, terminal).await),
            None => None,
        };
        let receipt = waited.as_ref().map(|waited| &waited.status);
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
