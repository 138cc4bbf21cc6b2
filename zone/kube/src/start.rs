//! From the command line to an exit code.

use std::io::{self, Write as _};
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::config::{FailoverFlags, KubeFlags};
use crate::run::RunError;
use crate::{crds, failover, run};

/// What a Kubernetes cluster needs beside Torii's control plane.
#[derive(Debug, Parser)]
#[command(name = "torii-kube", version, arg_required_else_help = true)]
struct ToriiKube {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Print the definitions of all kinds, for `kubectl apply --server-side -f -`
    Crds,
    /// Connect the cluster with its control plane: what kubectl writes, gateways as pods, and what becomes of both
    Run(Box<KubeFlags>),
    /// Run a zone's control plane in one of several pods: torii-kube lead … -- torii zone run …
    #[command(alias = "lead")]
    Lead(Box<FailoverFlags>),
}

/// Runs the program: parses the arguments of the process, does what they say, prints errors.
pub fn main() -> ExitCode {
    match ToriiKube::parse().command {
        Command::Crds => print(&crds::documents()),
        Command::Run(flags) => work(run::run(*flags)),
        Command::Lead(flags) => work(failover::lead(*flags)),
    }
}

fn work(running: impl Future<Output = Result<(), RunError>>) -> ExitCode {
    torii_runtime::memory::in_small_pages();
    torii_auth::tls::install_provider();
    // It waits most of the time, and each thread has memory of its own.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build();
    let ended = match runtime {
        Ok(runtime) => runtime.block_on(running).map_err(|error| error.to_string()),
        Err(error) => Err(format!("cannot start the runtime: {error}")),
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(io::stderr(), "error: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Writes to standard output; whoever has read enough of it is no error.
fn print(text: &str) -> ExitCode {
    match io::stdout().lock().write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            let _ = writeln!(
                io::stderr(),
                "error: cannot write to standard output: {error}"
            );
            ExitCode::FAILURE
        }
        _ => ExitCode::SUCCESS,
    }
}
