//! `torii edit`.

use std::env;
use std::fs;
use std::process::Command;
use std::time::Duration;

use clap::Args;
use serde_json::Value;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print, to_yaml};
use torii_client::ClientError;
use torii_client::context::ConnectionFlags;

use super::kind_arg::missing;
use super::resource_arg::{MeshArg, ResourceArg};
use super::{connect, kind_arg};

const EXAMPLES: &str = "\
Examples:
  torii edit meshgateway edge-gateway
  VISUAL='code --wait' torii edit meshgatewayroute edge-gateway-route

What somebody else has changed meanwhile is not overwritten: then nothing is stored. When the control plane refuses the
text, it is kept in a file that the error names.";

/// Change a resource in your editor
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Edit {
    #[command(flatten)]
    named: ResourceArg,

    #[command(flatten)]
    within: MeshArg,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Edit {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let (kind, key) = self.named.find(&self.within)?;
        let title = kind_arg::title(kind, &key.mesh, &key.name);
        let client = connect(&self.connection, terminal)?;
        let found = client.get_tagged(kind, &key.mesh, &key.name).await;
        let (resource, tag) = found.map_err(|error| missing(error, kind, &key))?;
        let before = to_yaml(&written(resource))?;
        let file = tempfile::Builder::new()
            .prefix("torii-")
            .suffix(".yaml")
            .tempfile()
            .map_err(Failure::Output)?;
        fs::write(file.path(), &before).map_err(Failure::Output)?;
        // An editor has a use of its own for them.
        let editors = stops()?;
        edit(file.path())?;
        // The runtime hands out signals when it next looks for events, which it does before any timer fires: those of the editor's
        // time must not reach whoever listens later.
        tokio::time::sleep(Duration::from_millis(1)).await;
        drop(editors);
        let after = fs::read_to_string(file.path()).map_err(|source| Failure::Read {
            path: file.path().to_owned(),
            source,
        })?;
        if after == before {
            error::note(&format!("{title} stays as it is"), terminal);
            return Ok(Exit::Success);
        }
        // Without a snippet: it may be a Secret's.
        let options = serde_saphyr::options! { with_snippet: false };
        let stored = match serde_saphyr::from_str_with_options::<Value>(&after, options) {
            Ok(resource) => {
                let replaced = client.replace(kind, &key.mesh, &key.name, &resource, tag);
                until_stopped(replaced).await
            }
            Err(error) => Err(Failure::Other(format!("the text is no YAML: {error}"))),
        };
        if let Err(refused) = stored {
            let (_, path) = file.keep().map_err(|error| Failure::Output(error.error))?;
            error::warn(&format!("your text is in {}", path.display()), terminal);
            return Err(refused);
        }
        print(&format!("{title} updated"))?;
        Ok(Exit::Success)
    }
}

/// A resource as people write it: without what only a control plane adds.
pub(super) fn written(mut resource: Value) -> Value {
    if let Value::Object(fields) = &mut resource {
        for field in ["creationTime", "modificationTime", "kri"] {
            fields.remove(field);
        }
    }
    resource
}

/// Ctrl-C and Ctrl-\, which a terminal sends to all programs that run in it. While somebody listens, they do not end this one.
fn stops() -> Result<[Signal; 2], Failure> {
    let listen = |kind| {
        signal(kind).map_err(|error| Failure::Other(format!("cannot listen to signals: {error}")))
    };
    Ok([
        listen(SignalKind::interrupt())?,
        listen(SignalKind::quit())?,
    ])
}

/// Waits for an answer as long as the user does.
async fn until_stopped(
    replaced: impl Future<Output = Result<(), ClientError>>,
) -> Result<(), Failure> {
    let [mut interrupt, mut quit] = stops()?;
    tokio::select! {
        replaced = replaced => return replaced.map_err(Failure::from),
        _ = interrupt.recv() => {}
        _ = quit.recv() => {}
    }
    Err(Failure::Other(
        "stopped before there was an answer: look whether it is stored".to_owned(),
    ))
}

/// Runs the user's editor and waits for its end.
fn edit(path: &std::path::Path) -> Result<(), Failure> {
    let named = ["VISUAL", "EDITOR"]
        .iter()
        .filter_map(|name| env::var(name).ok())
        .find(|editor| !editor.trim().is_empty());
    let editor = named.unwrap_or_else(|| "vi".to_owned());
    // With its arguments, as the shell would split simple ones.
    let mut words = editor.split_whitespace();
    let program = words.next().unwrap_or("vi");
    let ended = Command::new(program).args(words).arg(path).status();
    match ended {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(Failure::Other(format!(
            "the editor {editor:?} ended with {status}: nothing was changed"
        ))),
        Err(error) => Err(Failure::Other(format!(
            "the editor {editor:?} cannot be started: {error}; set VISUAL or EDITOR"
        ))),
    }
}
