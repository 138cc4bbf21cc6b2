//! `torii demo`.

use std::env;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use clap::Args;
use torii_runtime::StopSignals;

use crate::error::{Exit, Failure};
use crate::output::error::print_stderr;
use crate::output::progress::Progress;
use crate::output::{Terminal, print, status};
use torii_local::{LocalDeployment, LocalOptions, StartupObserver};

const DEADLINE: Duration = Duration::from_secs(60);

mod activity;
mod check;
mod cross_zone;
pub(super) mod hints;

const EXAMPLES: &str = "\
Starts a three-node global control plane and the zones east and west, each with an application and an Envoy gateway.
Every component is a separate process on a loopback address. Ctrl-C stops them all and removes their files.
The demo sends a few requests per second to each gateway, and prints a login link for the web console.

Examples:
  torii demo
  torii demo --check            inject failures; exit with 0 if the gateways keep serving
  torii demo --dir my-demo      keep files and logs in a directory";

/// Run a local demo: a replicated global control plane, two zones and two gateways
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Demo {
    /// Inject a series of failures, verify that the gateways keep serving, and exit
    #[arg(long)]
    check: bool,

    /// Envoy binary [default: envoy on PATH, or .envoy/bin/envoy in this or a parent directory]
    #[arg(long, value_name = "PATH", env = "TORII_ENVOY")]
    envoy: Option<PathBuf>,

    /// Directory in which to keep files and logs [default: a temporary directory, removed on exit]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    /// Third octet of the addresses (127.0.NET.x), for running several demos concurrently
    #[arg(long, value_name = "NET", default_value_t = 0)]
    net: u8,
}

/// Progress display shared by the deployment and the check.
#[derive(Clone)]
struct SharedProgress(Arc<Mutex<Progress>>);

impl SharedProgress {
    fn with<T>(&self, update: impl FnOnce(&mut Progress) -> T) -> T {
        update(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn step(&self, description: &str) {
        self.with(|progress| progress.step(description));
    }
}

impl Demo {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let signals = StopSignals::listen();
        let mut signals = signals.map_err(|error| {
            Failure::Other(format!("failed to install signal handlers: {error}"))
        })?;
        let progress = SharedProgress(Arc::new(Mutex::new(Progress::new(terminal))));
        // Cancelling this future drops the deployment, which kills all of its processes.
        let outcome = tokio::select! {
            outcome = self.start(&progress, terminal) => outcome,
            name = signals.next() => {
                progress.with(Progress::failed);
                print_stderr(&format!("{name}: stopped"));
                return Ok(Exit::Code(130));
            }
        };
        let Some(mut deployment) = outcome? else {
            return Ok(Exit::Success);
        };
        let failure = tokio::select! {
            error = activity::supervise(&deployment) => Some(error),
            never = activity::send_traffic(&deployment) => match never {},
            name = signals.next() => {
                print_stderr(&format!("{name}: stopping all processes"));
                None
            }
        };
        if failure.is_some() {
            keep_files(&mut deployment);
        }
        tokio::select! {
            () = deployment.stop() => {}
            // A second signal kills the processes without waiting.
            _ = signals.next() => {}
        }
        failure.map_or(Ok(Exit::Success), |error| Err(error.into()))
    }

    /// Starts the deployment and returns it. With `--check`, runs the check, stops the deployment
    /// and returns `None`.
    async fn start(
        &self,
        progress: &SharedProgress,
        terminal: Terminal,
    ) -> Result<Option<LocalDeployment>, Failure> {
        let observer = progress.clone();
        let options = LocalOptions {
            envoy: self.envoy.clone(),
            dir: self.dir.clone(),
            net: Some(self.net),
            // Browsers do not trust the cluster's CA, so the console uses plain HTTP on loopback.
            global_arguments: vec!["--http".to_owned()],
            zone_arguments: vec!["--http".to_owned()],
            observer: StartupObserver::new(move |description| observer.step(description)),
            ..LocalOptions::new(&current_binary()?)
        };
        let started = LocalDeployment::start(options).await;
        let mut deployment = started.inspect_err(|_| progress.with(Progress::failed))?;
        let served = self.print_status(&deployment, progress, terminal).await;
        let checked = match served {
            Ok(()) if self.check => check::check(&deployment, progress)
                .await
                .map_err(Failure::from),
            other => other,
        };
        if let Err(failure) = checked {
            progress.with(Progress::failed);
            keep_files(&mut deployment);
            return Err(failure);
        }
        if !self.check {
            print(&hints::render(&deployment).await?)?;
            return Ok(Some(deployment));
        }
        deployment.stop().await;
        progress.with(Progress::done);
        print("all checks passed")?;
        Ok(None)
    }

    async fn print_status(
        &self,
        deployment: &LocalDeployment,
        progress: &SharedProgress,
        terminal: Terminal,
    ) -> Result<(), Failure> {
        progress.step("fetching the status from the global control plane");
        let document = check::wait_until_synced(deployment).await?;
        progress.with(Progress::done);
        print(&format!(
            "\n{}",
            status::render(&document, terminal.color_stdout)
        ))
    }
}

/// Returns the path of this binary, for starting child processes.
pub(super) fn current_binary() -> Result<PathBuf, Failure> {
    env::current_exe()
        .map_err(|error| Failure::Other(format!("failed to locate the torii binary: {error}")))
}

/// Keeps the deployment's files for troubleshooting and prints their location.
fn keep_files(deployment: &mut LocalDeployment) {
    let dir = deployment.keep_files().display().to_string();
    print_stderr(&format!("files and logs were kept in {dir}"));
}
