//! `torii apply`.

use std::collections::BTreeSet;

use clap::Args;
use serde::Serialize;
use torii_api_types::rollout::{RolloutParameters, RolloutStatus};
use torii_api_types::status::PropagationStatus;

use crate::error::{Exit, Failure};
use crate::output::rollout::headline;
use crate::output::{OutputFormat, Terminal, error, print, print_document};
use torii_client::context::ConnectionFlags;
use torii_client::{BatchResponse, RestClient};
use torii_resource::ResourceKey;

use super::batch_arg::BatchArgs;
use super::manifests::Manifests;
use super::rollout::flags::{EmergencyArg, RolloutArgs};
use super::rollout::follow::require_completed;
use super::unprotected_arg::UnprotectedArg;
use super::wait::{EXIT_CODES, WaitArgs, WaitResult};
use super::{connect, diff};

const EXAMPLES: &str = "\
Examples:
  torii apply -f gateway.yaml                 create or update the resources in a file
  torii apply -f gateway.yaml --wait          also wait until they are in effect in every connected zone
  torii apply -f gateway.yaml --dry-run       preview the result; `torii diff` shows the changed lines
  torii apply -f gateways/ -f routes.yaml --wait=2m
  torii apply -f shop/ --prune --owner shop   also delete what this owner applied earlier and shop/ no longer has
  torii apply -f shop/ --rollout --wait       serve the change from a few replicas first, and roll back on errors
  torii apply -f login.yaml --rollout=careful --expect refused
  kustomize build . | torii apply -f -

All documents are applied atomically and stay stored even if --wait fails. --wait skips Kuma zones, and those that
have been disconnected for over a minute and have no gateway that the change targets. A warning names them.

With --rollout, the change is stored only after its last stage. --wait without a value waits until the rollout ends or
stays paused. The exit code is 3 if the change was rolled back, now or before, and 5 if the rollout is paused or still runs.";

/// Create, update or prune resources from files
#[derive(Args, Debug)]
#[command(after_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"))]
pub(crate) struct Apply {
    #[command(flatten)]
    batch: BatchArgs,

    #[command(flatten)]
    rollout: RolloutArgs,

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

    #[command(flatten)]
    emergency: EmergencyArg,

    #[command(flatten)]
    unprotected: UnprotectedArg,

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
    rollout: Option<RolloutStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    receipt: Option<&'a PropagationStatus>,
}

impl Apply {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let manifests = self.batch.read(terminal)?;
        let rollout = self.rollout.parameters();
        self.submit
            .run(&self.batch, &manifests, rollout, terminal)
            .await
    }
}

impl SubmitArgs {
    /// Applies, previews or stages `manifests`, prints the outcome, and waits if asked to.
    pub(super) async fn run(
        self,
        batch: &BatchArgs,
        manifests: &Manifests,
        staging: Option<RolloutParameters>,
        terminal: Terminal,
    ) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?
            .with_confirmations(self.unprotected.confirmations())
            .with_emergency(self.emergency.reason.clone());
        let wait = self.wait.prepare(&client).await;
        let (applied, mut rollout) = if let Some(parameters) = &staging {
            let started = batch.start_rollout(&client, manifests, parameters, terminal);
            started.await?
        } else {
            let sent = batch.send(&client, manifests, self.dry_run, terminal);
            (sent.await?, None)
        };
        let mut applied = diff::redact_secrets(applied);
        let is_table = self.output == OutputFormat::Table;
        if is_table {
            print(&match &rollout {
                Some(rollout) => render_staged(&applied, rollout),
                None => render(&applied, self.dry_run),
            })?;
        }
        if staging.is_some() && rollout.is_none() {
            error::note(
                "no rollout was started: nothing needs to be staged",
                terminal,
            );
        }
        let waited = match (&mut rollout, wait) {
            (Some(rollout), _) => self.report_rollout(&client, rollout, terminal).await,
            (None, Some(wait)) => Ok(Some(wait.for_batch(&client, &applied, terminal).await)),
            (None, None) => Ok(None),
        };
        if !is_table {
            // Scripts pass this revision to `torii undo`.
            if let Some(rollout) = &rollout {
                applied.revision = rollout.revision.map_or(0, |revision| revision.0);
            }
            let document = ApplyOutput {
                applied: &applied,
                rollout,
                receipt: waited.iter().flatten().next().map(|waited| &waited.status),
            };
            print_document(&document, self.output)?;
        }
        waited?.map_or(Ok(Exit::Success), |waited| waited.finish(is_table))
    }

    /// Waits for a rollout if asked to, and prints its state. Fails if it was rolled back.
    async fn report_rollout(
        &self,
        client: &RestClient,
        rollout: &mut RolloutStatus,
        terminal: Terminal,
    ) -> Result<Option<WaitResult>, Failure> {
        if rollout.phase.is_finished() {
            let warning = "no rollout was started: an earlier one has the same change";
            error::warn(warning, terminal);
        }
        let waited = self.wait.for_rollout(client, rollout, terminal).await;
        if self.output == OutputFormat::Table {
            print(&headline(rollout))?;
        }
        for text in &rollout.unverified {
            error::warn(&format!("not verified: {text}"), terminal);
        }
        if rollout.phase.is_finished() {
            require_completed(rollout)?;
        } else if self.wait.timeout().is_none() {
            let hint = format!(
                "to follow it, run `torii rollout status {} --wait`",
                rollout.name
            );
            error::note(&hint, terminal);
        }
        waited
    }
}

/// Tells the documents that are stored at completion from those that are stored already.
fn render_staged(applied: &BatchResponse, rollout: &RolloutStatus) -> String {
    let staged: BTreeSet<_> = rollout
        .resources
        .iter()
        .map(|change| &change.resource)
        .collect();
    let lines = applied.outcomes.iter().map(|document| {
        let is_staged = staged.contains(&ResourceKey::new(
            &document.kind,
            &document.mesh,
            &document.name,
        ));
        format!("{document}{}\n", if is_staged { " (staged)" } else { "" })
    });
    lines.collect()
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
