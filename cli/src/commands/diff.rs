//! `torii diff`.

use clap::Args;
use serde_json::Value;
use similar::{ChangeTag, TextDiff};
use torii_resource::gateway_api::TLSSecret;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::{GlobalSecret, Secret};
use torii_resource::{Kind as _, Outcome, redact};

use crate::error::{Exit, Failure};
use crate::output::terminal::TextStyle;
use crate::output::{OutputFormat, Terminal, TextFormat, error, print, print_document, to_yaml};
use torii_client::context::ConnectionFlags;
use torii_client::{BatchResponse, DocumentOutcome};

use super::batch_arg::BatchArgs;
use super::connect;
use super::edit::{as_written, strip_generated_fields};
use super::unprotected_arg::UnprotectedArg;

const EXAMPLES: &str = "\
Examples:
  torii diff -f gateway.yaml
  torii diff -f shop/ --prune --owner shop    also show what `torii apply --prune` would delete
  torii diff --revision 1207                  show the changes in a revision; `torii audit` lists revisions
  torii diff --revision 1207..1300            show the changes after 1207, up to and including 1300
  torii get gateway edge --revision 1207 -o yaml | torii diff -f -       preview a rollback

The control plane validates the documents and applies defaults as for `torii apply`, but stores nothing. Read access
is enough.

Exit codes:
  0  the files match the stored resources, or --revision was shown
  1  a document would be rejected, or the control plane is unreachable
  2  the command line is invalid, or the files have no resources
  3  applying the files would change something";

/// Number of context lines around a change.
const CONTEXT_LINES: usize = 3;

/// Show the changes that files would make, or that a revision made
#[derive(Args, Debug)]
#[command(
    name = "diff",
    after_help = EXAMPLES,
    mut_arg("files", |files| files.required_unless_present_any(["more", "revision"]))
)]
pub(crate) struct ShowDiff {
    #[command(flatten)]
    batch: BatchArgs,

    #[command(flatten)]
    unprotected: UnprotectedArg,

    /// Show the changes in this revision, or in a range that excludes its start, e.g. 12..20
    #[arg(long, value_name = "REVISION", conflicts_with_all = ["files", "more", "owner", "prune", "take_over"])]
    revision: Option<String>,

    /// Output format; JSON and YAML have each changed resource before and after
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: TextFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl ShowDiff {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let (mut changes, empty_message) = if let Some(revision) = &self.revision {
            let client = connect(&self.connection, terminal)?;
            let changes = client.changes(revision).await?;
            (changes, "no changes to resources that you can read")
        } else {
            let manifests = self.batch.read(terminal)?;
            let client = connect(&self.connection, terminal)?
                .with_confirmations(self.unprotected.confirmations());
            let preview = self.batch.send(&client, &manifests, true, terminal).await?;
            (preview, "no changes")
        };
        changes.outcomes.retain(is_change);
        let differs = self.revision.is_none() && !changes.outcomes.is_empty();
        let printed = match self.output {
            TextFormat::Text => print_diff(&changes, empty_message, terminal),
            TextFormat::Json => print_document(&redact_secrets(changes), OutputFormat::Json),
            TextFormat::Yaml => print_document(&redact_secrets(changes), OutputFormat::Yaml),
        };
        match printed {
            // A reader that closes the pipe early must not turn a difference into success.
            Err(failure) if !failure.is_silent() => Err(failure),
            _ if differs => Ok(Exit::Differs),
            _ => Ok(Exit::Success),
        }
    }
}

/// The contents cannot tell, because they may differ only in a key that the caller cannot read.
pub(super) fn is_change(outcome: &DocumentOutcome) -> bool {
    outcome.outcome != Outcome::Unchanged
}

/// Redacts the secrets of every resource. Dry runs are common in CI, where more people can read the
/// logs than the Secrets.
pub(super) fn redact_secrets(mut preview: BatchResponse) -> BatchResponse {
    for outcome in &mut preview.outcomes {
        outcome.before = outcome.before.take().map(redacted);
        outcome.after = outcome.after.take().map(redacted);
    }
    preview
}

/// Prints the diff of every resource, or `empty_message` if nothing differs.
pub(super) fn print_diff(
    changes: &BatchResponse,
    empty_message: &str,
    terminal: Terminal,
) -> Result<(), Failure> {
    let mut differs = false;
    for outcome in &changes.outcomes {
        let text = render_diff(outcome, terminal.color_stdout)?;
        if !text.is_empty() {
            differs = true;
            print(&text)?;
        }
    }
    if !differs {
        error::note(empty_message, terminal);
    }
    Ok(())
}

/// Returns the diff of one resource, or an empty string if it is unchanged.
pub(super) fn render_diff(outcome: &DocumentOutcome, color: bool) -> Result<String, Failure> {
    if !is_change(outcome) {
        return Ok(String::new());
    }
    let states =
        [&outcome.before, &outcome.after].map(|state| state.clone().map(strip_generated_fields));
    let masked = states.clone().map(|state| state.map(redacted));
    let mut text = format!("{outcome}\n");
    if masked != states || states[0] == states[1] {
        text.push_str("  (private keys and secret data are redacted)\n");
    }
    let document = |state: &Option<Value>| {
        let state = state.clone().map(as_written);
        state.as_ref().map_or(Ok(String::new()), to_yaml)
    };
    let before = document(&masked[0])?;
    let after = document(&masked[1])?;
    Ok(text + &changed_lines(&before, &after, color))
}

/// Returns the lines that differ between two texts, with their context.
pub(super) fn changed_lines(before: &str, after: &str, color: bool) -> String {
    let lines = TextDiff::from_lines(before, after);
    let mut text = String::new();
    for (number, group) in lines.grouped_ops(CONTEXT_LINES).iter().enumerate() {
        if number > 0 {
            text.push_str("  …\n");
        }
        for change in group.iter().flat_map(|change| lines.iter_changes(change)) {
            let (sign, style) = match change.tag() {
                ChangeTag::Delete => ('-', Some(TextStyle::Bad)),
                ChangeTag::Insert => ('+', Some(TextStyle::Good)),
                ChangeTag::Equal => (' ', None),
            };
            let line = format!("{sign} {}", change.value().trim_end());
            let line = style.map_or_else(|| line.clone(), |style| style.apply(&line, color));
            text.push_str(&line);
            text.push('\n');
        }
    }
    text
}

/// Redacts private keys and secret data so that they do not appear on screens or in CI logs.
pub(super) fn redacted(mut resource: Value) -> Value {
    redact::mask_document(&mut resource);
    let secrets = [Secret::DESCRIPTOR.name, GlobalSecret::DESCRIPTOR.name];
    if secrets.iter().any(|kind| resource["type"] == *kind)
        && let Some(data) = resource.get_mut("data")
    {
        *data = redact::MASK.into();
    }
    // A key in an unknown format is not recognized by its content.
    if resource["type"] == TLSSecret::DESCRIPTOR.name
        && let Some(key) = resource.pointer_mut("/spec/key")
    {
        *key = redact::MASK.into();
    }
    resource
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn outcome(before: Option<Value>, after: Value) -> DocumentOutcome {
        DocumentOutcome {
            kind: "MeshGateway".to_owned(),
            mesh: "default".to_owned(),
            name: "edge".to_owned(),
            outcome: Outcome::Updated,
            before,
            after: Some(after),
        }
    }

    #[test]
    fn dry_run_redacts_secrets_in_json_output() {
        let secret = |data: &str| Some(json!({"type": "Secret", "name": "a", "data": data}));
        let outcome = DocumentOutcome {
            outcome: Outcome::Updated,
            before: secret("b25l"),
            after: secret("dHdv"),
            ..outcome(None, Value::Null)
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

    #[test]
    fn diff_shows_changed_lines_with_context_and_redacts_secrets() {
        let gateway = |port: u16, time: &str| json!({"type": "MeshGateway", "creationTime": time, "port": port});
        let changed = outcome(Some(gateway(80, "a")), gateway(81, "b"));
        assert_eq!(
            render_diff(&changed, false).unwrap(),
            "MeshGateway default/edge updated\n  type: MeshGateway\n- port: 80\n+ port: 81\n"
        );
        let same = DocumentOutcome {
            outcome: Outcome::Unchanged,
            ..outcome(Some(gateway(80, "a")), gateway(80, "b"))
        };
        assert_eq!(render_diff(&same, false).unwrap(), "");
        let secret = |data: &str| json!({"type": "Secret", "data": data});
        assert_eq!(
            render_diff(&outcome(Some(secret("b25l")), secret("dHdv")), false).unwrap(),
            "MeshGateway default/edge updated\n  (private keys and secret data are redacted)\n"
        );
        let tls = |key: &str| json!({"type": "TLSSecret", "name": "a.b", "spec": {"key": key}});
        assert_eq!(
            render_diff(&outcome(Some(tls("one")), tls("two")), false).unwrap(),
            "MeshGateway default/edge updated\n  (private keys and secret data are redacted)\n"
        );
        let new = outcome(None, json!({"type": "MeshGateway"}));
        assert!(
            render_diff(&new, false)
                .unwrap()
                .contains("+ type: MeshGateway")
        );
    }
}
