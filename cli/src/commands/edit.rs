//! `torii edit`.

use std::env;
use std::fs;
use std::process::Command;
use std::time::Duration;

use clap::Args;
use futures::FutureExt as _;
use serde_json::Value;
use tokio::signal::unix::{Signal, SignalKind, signal};
use torii_resource::format::gateway_api::to_manifest;

use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print, to_yaml};
use torii_client::ClientError;
use torii_client::context::ConnectionFlags;

use super::kind_arg::read_failure;
use super::resource_arg::{ResourceArg, ScopeArgs, locate};
use super::rollout::flags::EmergencyArg;
use super::unprotected_arg::UnprotectedArg;
use super::wait::{EXIT_CODES, WaitArgs};
use super::{connect, kind_arg};

const EXAMPLES: &str = "\
Examples:
  torii edit gateway edge
  torii edit httproute shop -n sales --wait
  VISUAL='code --wait' torii edit httproute shop

If the resource changes while you edit it, nothing is stored. If the control plane rejects your changes, they are saved
to a file whose path is printed.";

/// Edit a resource in your editor
#[derive(Args, Debug)]
#[command(after_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"))]
pub(crate) struct Edit {
    #[command(flatten)]
    resource: ResourceArg,

    #[command(flatten)]
    scope: ScopeArgs,

    #[command(flatten)]
    wait: WaitArgs,

    #[command(flatten)]
    emergency: EmergencyArg,

    #[command(flatten)]
    unprotected: UnprotectedArg,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Edit {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let named = self.resource.find(&self.scope)?;
        let client = connect(&self.connection, terminal)?
            .with_confirmations(self.unprotected.confirmations())
            .with_emergency(self.emergency.reason);
        let (kind, key) = locate(&client, &self.scope, named).await;
        let title = kind_arg::title(kind, &key.mesh, &key.name);
        let found = client.get_with_etag(kind, &key.mesh, &key.name).await;
        let (resource, etag) = found.map_err(|error| read_failure(error, kind, &key))?;
        let before = to_yaml(&as_written(strip_generated_fields(resource)))?;
        let file = tempfile::Builder::new()
            .prefix("torii-")
            .suffix(".yaml")
            .tempfile()
            .map_err(Failure::Output)?;
        fs::write(file.path(), &before).map_err(Failure::Output)?;
        // Ignore these signals while the editor runs, because editors use them.
        let signal_guard = listen_for_interrupts()?;
        run_editor(file.path())?;
        // Tokio dispatches pending signals on its next poll, before any timer fires. Sleep so that
        // signals meant for the editor do not reach a later listener.
        tokio::time::sleep(Duration::from_millis(1)).await;
        drop(signal_guard);
        let after = fs::read_to_string(file.path()).map_err(|source| Failure::Read {
            path: file.path().to_owned(),
            source,
        })?;
        if after == before {
            error::note(&format!("{title} unchanged"), terminal);
            return Ok(Exit::Success);
        }
        // Omit the source snippet from errors because it may contain secret data.
        let options = serde_saphyr::options! { with_snippet: false };
        let stored = match serde_saphyr::from_str_with_options::<Value>(&after, options) {
            Ok(resource) => {
                let write = async {
                    let wait = self.wait.prepare(&client).await;
                    let replaced = client.replace(kind, &key.mesh, &key.name, &resource, etag);
                    Ok((wait, replaced.await?))
                };
                until_interrupted(write, "check whether the change was stored").await
            }
            Err(error) => Err(Failure::Other(format!("invalid YAML: {error}"))),
        };
        let (wait, (revision, warnings)) = match stored {
            Ok(stored) => stored,
            Err(failure) => {
                let (_, path) = file.keep().map_err(|error| Failure::Output(error.error))?;
                error::warn(
                    &format!("your changes were saved to {}", path.display()),
                    terminal,
                );
                return Err(failure);
            }
        };
        for warning in warnings {
            error::warn(&format!("{title}: {warning}"), terminal);
        }
        print(&format!("{title} updated"))?;
        let Some((wait, revision)) = wait.zip(revision) else {
            return Ok(Exit::Success);
        };
        let waited = wait.run(&client, revision, vec![key], terminal);
        let hint = "the change is stored, but may not be in effect";
        until_interrupted(waited.map(Ok), hint).await?.finish(true)
    }
}

/// Converts a Gateway API object from Universal format to its own. Other resources are unchanged.
pub(super) fn as_written(resource: Value) -> Value {
    to_manifest(&resource).unwrap_or(resource)
}

/// Removes the fields that the control plane generates.
pub(super) fn strip_generated_fields(mut resource: Value) -> Value {
    if let Value::Object(fields) = &mut resource {
        for field in ["creationTime", "modificationTime", "kri"] {
            fields.remove(field);
        }
    }
    resource
}

/// Listens for SIGINT and SIGQUIT, which the terminal sends to the whole foreground process group.
/// While the listeners exist, these signals do not terminate this process.
fn listen_for_interrupts() -> Result<[Signal; 2], Failure> {
    let listen = |kind| {
        signal(kind)
            .map_err(|error| Failure::Other(format!("failed to install signal handlers: {error}")))
    };
    Ok([
        listen(SignalKind::interrupt())?,
        listen(SignalKind::quit())?,
    ])
}

/// Waits for the request to complete, or for the user to interrupt it. Once they have had a listener,
/// the signals no longer terminate the process.
async fn until_interrupted<T>(
    request: impl Future<Output = Result<T, ClientError>>,
    hint: &str,
) -> Result<T, Failure> {
    let [mut interrupt, mut quit] = listen_for_interrupts()?;
    tokio::select! {
        response = request => return response.map_err(Failure::from),
        _ = interrupt.recv() => {}
        _ = quit.recv() => {}
    }
    Err(Failure::Other(format!(
        "interrupted before a response; {hint}"
    )))
}

/// Runs the user's editor and waits for it to exit.
fn run_editor(path: &std::path::Path) -> Result<(), Failure> {
    let configured = ["VISUAL", "EDITOR"]
        .iter()
        .filter_map(|name| env::var(name).ok())
        .find(|editor| !editor.trim().is_empty());
    let editor = configured.unwrap_or_else(|| "vi".to_owned());
    // Split on whitespace to support simple arguments.
    let mut words = editor.split_whitespace();
    let program = words.next().unwrap_or("vi");
    let result = Command::new(program).args(words).arg(path).status();
    match result {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(Failure::Other(format!(
            "editor {editor:?} failed ({status}); nothing was changed"
        ))),
        Err(error) => Err(Failure::Other(format!(
            "failed to start editor {editor:?}: {error}; set VISUAL or EDITOR"
        ))),
    }
}
