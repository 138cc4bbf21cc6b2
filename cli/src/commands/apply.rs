//! `torii apply`.

use clap::Args;
use serde::Serialize;
use torii_api_types::status::PropagationStatus;
use torii_resource::format::ParseMode;

use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, error, print, print_document};
use torii_client::BatchResponse;
use torii_client::context::ConnectionFlags;
use torii_runtime::duration::DurationArg;

use super::manifests::{ManifestArgs, Manifests};
use super::wait::{Baseline, EXIT_CODES, WaitGoal};
use super::{connect, diff, wait};

const EXAMPLES: &str = "\
Examples:
  torii apply -f gateway.yaml                 create or update what the file has
  torii apply -f gateway.yaml --wait          and return when every gateway in every connected zone serves it
  torii apply -f gateway.yaml --dry-run       say what it would do; `torii diff` shows the lines
  torii apply -f gateways/ -f routes.yaml --wait=2m
  kustomize build . | torii apply -f -

All documents are written as one change, or none, and stay stored whatever --wait sees. Zones that were not connected
before are listed as unknown and not waited for, and so are Kuma zones, which do not tell.";

/// Create or update resources from files
#[derive(Args, Debug)]
#[command(after_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"))]
pub(crate) struct Apply {
    #[command(flatten)]
    files: ManifestArgs,

    /// Check everything and say what would be done, but do nothing
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,

    /// Return when every gateway serves the change, or after this time
    #[arg(long, value_name = "TIME", num_args = 0..=1, require_equals = true, default_missing_value = "30s")]
    pub(crate) wait: Option<DurationArg>,

    /// How to print the answer
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Serialize)]
struct AppliedAnswer<'a> {
    #[serde(flatten)]
    applied: &'a BatchResponse,
    #[serde(skip_serializing_if = "Option::is_none")]
    receipt: Option<&'a PropagationStatus>,
}

impl Apply {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let sources = Manifests::read(&self.files.paths(), ParseMode::Write)?;
        let client = connect(&self.connection, terminal)?;
        let before = match self.wait {
            Some(_) => Baseline::ask(&client).await?,
            None => Baseline::default(),
        };
        let body = sources.body.clone();
        let place = |number, field: &str| sources.place(number, field);
        let applied = if self.dry_run {
            without_secrets(client.foresee(body, place).await?)
        } else {
            client.apply(body, place).await?
        };
        for warning in &applied.warnings {
            error::warn(warning, terminal);
        }
        let table = self.output == OutputFormat::Table;
        if table {
            print(&text(&applied, self.dry_run))?;
        }
        let waited = match self.wait {
            Some(span) => Some(wait::wait(&client, applied.revision, before, span, terminal).await),
            None => None,
        };
        let receipt = waited.as_ref().and_then(|waited| waited.receipt.as_ref());
        if !table {
            let answer = AppliedAnswer {
                applied: &applied,
                receipt,
            };
            print_document(&answer, self.output)?;
        }
        waited.map_or(Ok(Exit::Success), |waited| {
            waited.finish(WaitGoal::Serve, table)
        })
    }
}

/// Each resource as it is and would be, as `torii diff` shows it: a dry run is for pipelines, whose logs have more readers than Secrets.
fn without_secrets(mut foreseen: BatchResponse) -> BatchResponse {
    for outcome in &mut foreseen.outcomes {
        outcome.before = outcome.before.take().map(diff::shown);
        outcome.after = outcome.after.take().map(diff::shown);
    }
    foreseen
}

pub(super) fn text(applied: &BatchResponse, dry_run: bool) -> String {
    let mut text = String::new();
    for outcome in &applied.outcomes {
        text.push_str(&format!("{outcome}\n"));
    }
    text.push_str(&match dry_run {
        true => "dry run: nothing was written\n".to_owned(),
        false => format!("revision {}\n", applied.revision),
    });
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use torii_client::DocumentOutcome;

    use super::*;

    #[test]
    fn a_dry_run_tells_no_secret_to_programs_either() {
        let secret = |data: &str| Some(json!({"type": "Secret", "name": "a", "data": data}));
        let outcome = DocumentOutcome {
            outcome: "updated".to_owned(),
            before: secret("b25l"),
            after: secret("dHdv"),
            ..DocumentOutcome::default()
        };
        let foreseen = without_secrets(BatchResponse {
            outcomes: vec![outcome],
            ..BatchResponse::default()
        });
        let told = json!(foreseen).to_string();
        assert!(!told.contains("b25l") && !told.contains("dHdv"), "{told}");
        assert!(told.contains("updated"), "{told}");
    }
}
