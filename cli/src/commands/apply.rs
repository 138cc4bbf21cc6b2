//! `torii apply`.

use clap::Args;
use serde::Serialize;
use torii_api_types::status::{PropagationStatus, ResourceScope};
use torii_resource::format::ParseMode;

use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, error, print, print_document};
use torii_client::BatchResponse;
use torii_client::context::ConnectionFlags;
use torii_resource::duration::DurationArg;

use super::manifests::{ManifestArgs, Manifests};
use super::wait::{Baseline, EXIT_CODES, WaitTarget};
use super::{connect, diff, wait};

const EXAMPLES: &str = "\
Examples:
  torii apply -f gateway.yaml                 create or update the resources in a file
  torii apply -f gateway.yaml --wait          also wait until they are in effect in every connected zone
  torii apply -f gateway.yaml --dry-run       preview the result; `torii diff` shows the changed lines
  torii apply -f gateways/ -f routes.yaml --wait=2m
  kustomize build . | torii apply -f -

All documents are applied atomically and stay stored even if --wait fails. --wait skips zones that were already
disconnected and Kuma zones, which do not report propagation. They are listed as unknown.";

/// Create or update resources from files
#[derive(Args, Debug)]
#[command(after_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"))]
pub(crate) struct Apply {
    #[command(flatten)]
    files: ManifestArgs,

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
        let manifests = Manifests::read(&self.files.paths(), ParseMode::Write)?;
        let client = connect(&self.connection, terminal)?;
        let baseline = match self.wait {
            Some(_) => Baseline::fetch(&client).await?,
            None => Baseline::default(),
        };
        let body = manifests.body.clone();
        let locate = |number, field: &str| manifests.locate(number, field);
        let applied = if self.dry_run {
            redact_secrets(client.apply_dry_run(body, locate).await?)
        } else {
            client.apply(body, locate).await?
        };
        for warning in &applied.warnings {
            error::warn(warning, terminal);
        }
        let is_table = self.output == OutputFormat::Table;
        if is_table {
            print(&render(&applied, self.dry_run))?;
        }
        let waited = match self.wait {
            Some(timeout) => {
                let scopes = manifests
                    .documents()
                    .iter()
                    .map(|document| ResourceScope::from_parsed(&document.resource));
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

/// Redacts secrets as `torii diff` does. Dry runs are common in CI, where more people can read the
/// logs than the Secrets.
fn redact_secrets(mut preview: BatchResponse) -> BatchResponse {
    for outcome in &mut preview.outcomes {
        outcome.before = outcome.before.take().map(diff::redacted);
        outcome.after = outcome.after.take().map(diff::redacted);
    }
    preview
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use torii_client::DocumentOutcome;

    use super::*;

    #[test]
    fn dry_run_redacts_secrets_in_json_output() {
        let secret = |data: &str| Some(json!({"type": "Secret", "name": "a", "data": data}));
        let outcome = DocumentOutcome {
            outcome: "updated".to_owned(),
            before: secret("b25l"),
            after: secret("dHdv"),
            ..DocumentOutcome::default()
        };
        let preview = redact_secrets(BatchResponse {
            outcomes: vec![outcome],
            ..BatchResponse::default()
        });
        let output = json!(preview).to_string();
        assert!(
            !output.contains("b25l") && !output.contains("dHdv"),
            "{output}"
        );
        assert!(output.contains("updated"), "{output}");
    }
}
