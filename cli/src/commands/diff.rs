//! `torii diff`.

use clap::Args;
use serde_json::Value;
use similar::{ChangeTag, TextDiff};
use torii_resource::format::ParseMode;
use torii_resource::kinds::{GlobalSecret, Secret};
use torii_resource::{Kind as _, redact};

use crate::error::{Exit, Failure};
use crate::output::terminal::TextStyle;
use crate::output::{Terminal, error, print, to_yaml};
use torii_client::context::ConnectionFlags;
use torii_client::{BatchResponse, DocumentOutcome};

use super::connect;
use super::edit::written;
use super::manifests::{ManifestArgs, Manifests};

const EXAMPLES: &str = "\
Examples:
  torii diff -f gateway.yaml
  torii diff --revision 1207                  what that revision changed; `torii audit` lists them
  torii diff --revision 1207..1300            what came after it, up to 1300
  torii get meshgateway edge --revision 1207 -o yaml | torii diff -f -       how to come back to that

The control plane checks the documents and fills in defaults as for `torii apply`, and writes nothing.

Exit codes: 0 done, whether there are differences or not; 1 a document would be refused.";

/// Lines that stay around a change.
const CONTEXT: usize = 3;

/// Show what files would change, or what a revision has changed, line by line
#[derive(Args, Debug)]
#[command(
    name = "diff",
    after_help = EXAMPLES,
    mut_arg("files", |files| files.required_unless_present_any(["more", "revision"]))
)]
pub(crate) struct ShowDiff {
    #[command(flatten)]
    files: ManifestArgs,

    /// Show what this revision has changed, or all after one up to another, e.g. 12..20
    #[arg(long, value_name = "REVISION", conflicts_with_all = ["files", "more"])]
    revision: Option<String>,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl ShowDiff {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        if let Some(revision) = &self.revision {
            let client = connect(&self.connection, terminal)?;
            let changes = client.changes(revision).await?;
            let nothing = "no resource was changed that you can see";
            return show(&changes, nothing, terminal);
        }
        let sources = Manifests::read(&self.files.paths(), ParseMode::Write)?;
        let client = connect(&self.connection, terminal)?;
        let foreseen = client
            .foresee(sources.body.clone(), |number, field| {
                sources.place(number, field)
            })
            .await?;
        show(&foreseen, "everything is as in the files already", terminal)
    }
}

/// Prints the changed lines of all resources, or says that there are none.
pub(super) fn show(
    changes: &BatchResponse,
    nothing: &str,
    terminal: Terminal,
) -> Result<Exit, Failure> {
    for warning in &changes.warnings {
        error::warn(warning, terminal);
    }
    let mut differs = false;
    for outcome in &changes.outcomes {
        let text = difference(outcome, terminal.paint_out)?;
        if !text.is_empty() {
            differs = true;
            print(&text)?;
        }
    }
    if !differs {
        error::note(nothing, terminal);
    }
    Ok(Exit::Success)
}

/// The changed lines of one resource; empty when nothing changes.
fn difference(outcome: &DocumentOutcome, paint: bool) -> Result<String, Failure> {
    let states = [&outcome.before, &outcome.after].map(|state| state.clone().map(written));
    if states[0] == states[1] {
        return Ok(String::new());
    }
    let shown = states.clone().map(|state| state.map(shown));
    let mut text = format!("{outcome}\n");
    if shown != states {
        text.push_str("  (private keys and the data of secrets are not shown)\n");
    }
    let document = |state: &Option<Value>| state.as_ref().map_or(Ok(String::new()), to_yaml);
    let (before, after) = (document(&shown[0])?, document(&shown[1])?);
    let lines = TextDiff::from_lines(&before, &after);
    for (number, group) in lines.grouped_ops(CONTEXT).iter().enumerate() {
        if number > 0 {
            text.push_str("  …\n");
        }
        for change in group.iter().flat_map(|change| lines.iter_changes(change)) {
            let (sign, tone) = match change.tag() {
                ChangeTag::Delete => ('-', Some(TextStyle::Bad)),
                ChangeTag::Insert => ('+', Some(TextStyle::Good)),
                ChangeTag::Equal => (' ', None),
            };
            let line = format!("{sign} {}", change.value().trim_end());
            let line = tone.map_or_else(|| line.clone(), |tone| tone.on(&line, paint));
            text.push_str(&line);
            text.push('\n');
        }
    }
    Ok(text)
}

/// A resource as people look at it: nobody needs a private key on a screen, or in the log of a pipeline.
pub(super) fn shown(mut resource: Value) -> Value {
    redact::hide(&mut resource);
    let secrets = [Secret::DESCRIPTOR.name, GlobalSecret::DESCRIPTOR.name];
    if secrets.iter().any(|kind| resource["type"] == *kind)
        && let Some(data) = resource.get_mut("data")
    {
        *data = redact::MASK.into();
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
            outcome: "updated".to_owned(),
            before,
            after: Some(after),
        }
    }

    #[test]
    fn only_changed_lines_and_what_is_around_them_are_shown() {
        let gateway = |port: u16, time: &str| json!({"type": "MeshGateway", "creationTime": time, "port": port});
        let changed = outcome(Some(gateway(80, "a")), gateway(81, "b"));
        assert_eq!(
            difference(&changed, false).unwrap(),
            "MeshGateway default/edge updated\n  type: MeshGateway\n- port: 80\n+ port: 81\n"
        );
        let same = outcome(Some(gateway(80, "a")), gateway(80, "b"));
        assert_eq!(difference(&same, false).unwrap(), "");
        let secret = |data: &str| json!({"type": "Secret", "data": data});
        assert_eq!(
            difference(&outcome(Some(secret("b25l")), secret("dHdv")), false).unwrap(),
            "MeshGateway default/edge updated\n  (private keys and the data of secrets are not shown)\n"
        );
        let new = outcome(None, json!({"type": "MeshGateway"}));
        assert!(
            difference(&new, false)
                .unwrap()
                .contains("+ type: MeshGateway")
        );
    }
}
