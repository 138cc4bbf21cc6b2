//! Command-line parsing and process entry point.

use std::io::{self, Write as _};
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use torii_client::context::without_empty_variables;

use crate::config::{KubeFlags, PrepareFlags, WhileActiveFlags};
use crate::run::RunError;
use crate::{crds, recovery, run, standby};

/// Kubernetes controllers and admission webhooks for the Torii control plane.
#[derive(Debug, Parser)]
#[command(name = "torii-kube", version, arg_required_else_help = true)]
struct ToriiKube {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Print all CustomResourceDefinitions as YAML
    ///
    /// Example: torii-kube crds | kubectl apply --server-side -f -
    Crds,
    /// Run the controllers and webhooks that sync Kubernetes objects to the control plane, manage
    /// gateway pods and inject sidecars
    ///
    /// Example: torii-kube run --control-plane-context ~/.local/share/torii/zone-east/context.yaml
    Run(Box<KubeFlags>),
    /// Wait until a control plane node without data can join the others. If no node has data, restore
    /// the control plane from its Secret
    ///
    /// Example: torii-kube prepare-node --role zone --stateful-set torii --data-dir /data --join-dir /tmp/join
    PrepareNode(Box<PrepareFlags>),
    /// Run a control plane only while its pod is the active replica of a Deployment
    ///
    /// Example: torii-kube while-active --state-file /data/replica --diagnostics-address 0.0.0.0:5680 -- torii global run
    WhileActive(Box<WhileActiveFlags>),
}

/// Returns the definition of the command line, from which the CLI reference is generated.
pub fn command() -> clap::Command {
    ToriiKube::command()
}

/// Parses the command line, runs the command and prints any error to standard error.
pub fn main() -> ExitCode {
    let matches = without_empty_variables(command()).get_matches();
    let parsed = ToriiKube::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    match parsed.command {
        Command::Crds => print(&crds::to_yaml()),
        Command::Run(flags) => block_on(run::run(*flags)),
        Command::PrepareNode(flags) => block_on(recovery::prepare_node(*flags)),
        Command::WhileActive(flags) => block_on(standby::while_active(*flags)),
    }
}

fn block_on(future: impl Future<Output = Result<(), RunError>>) -> ExitCode {
    torii_runtime::memory::disable_huge_pages();
    torii_auth::tls::install_provider();
    // Two threads are enough because the controllers are mostly idle, and each thread costs memory.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build();
    let result = match runtime {
        Ok(runtime) => runtime.block_on(future).map_err(|error| error.to_string()),
        Err(error) => Err(format!("failed to start the runtime: {error}")),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(io::stderr(), "error: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Writes to standard output. A broken pipe is not an error.
fn print(text: &str) -> ExitCode {
    match io::stdout().lock().write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            let _ = writeln!(
                io::stderr(),
                "error: failed to write to standard output: {error}"
            );
            ExitCode::FAILURE
        }
        _ => ExitCode::SUCCESS,
    }
}
