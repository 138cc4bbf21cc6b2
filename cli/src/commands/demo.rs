//! `torii demo`.

use std::env;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use clap::Args;
use torii_agent::find_envoy;
use torii_runtime::StopSignals;

use self::shop::Shop;
use crate::error::{Exit, Failure};
use crate::output::error::print_stderr;
use crate::output::progress::Progress;
use crate::output::{Terminal, print, status};
use torii_local::{LocalDeployment, LocalError, LocalOptions, StartupObserver};

const DEADLINE: Duration = Duration::from_secs(60);

mod activity;
mod check;
mod cross_mesh;
pub(super) mod hints;
mod rollout;
mod shop;

const EXAMPLES: &str = "\
Starts a three-node global control plane and the zones east and west, each with an application and an Envoy gateway.
They serve a shop: one Gateway and three HTTPRoutes, with a redirect and a traffic split that crosses zones over mTLS.
One Service fails over to the other zone, and the demo's clients follow the health endpoint, so you can drain a zone.
It also prepares a bad route, which a staged rollout rolls back.
Every component is a separate process on a loopback address. Ctrl-C stops them all and removes their files.
The demo sends a few requests per second to each gateway, and prints a login link for the web console.

Examples:
  torii demo
  torii demo --check            inject failures; exit with 0 if the gateways keep serving
  torii demo --guides           run the deployment of the how-to guides
  torii demo --dir my-demo      keep files and logs in a directory";

/// Run a local demo: a replicated global control plane, two zones and two gateways
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Demo {
    /// Inject a series of failures, verify that the gateways keep serving, and exit
    #[arg(long)]
    check: bool,

    /// In place of the shop, run the deployment that the how-to guides and examples start from
    #[arg(long, conflicts_with = "check")]
    guides: bool,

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
        let mut signals = StopSignals::listen().map_err(|error| {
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
        let Some((mut deployment, shop)) = outcome? else {
            return Ok(Exit::Success);
        };
        let failure = tokio::select! {
            error = activity::supervise(&deployment, shop.as_ref()) => Some(error),
            never = activity::send_traffic(&deployment, shop.as_ref()) => match never {},
            name = signals.next() => {
                print_stderr(&format!("{name}: stopping all processes"));
                None
            }
        };
        drop(shop);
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

    /// Starts the deployment and its shop, and returns them. With `--check`, runs the check, stops
    /// them and returns `None`.
    async fn start(
        &self,
        progress: &SharedProgress,
        terminal: Terminal,
    ) -> Result<Option<(LocalDeployment, Option<Shop>)>, Failure> {
        let observer = progress.clone();
        let options = LocalOptions {
            envoy: Some(find_envoy(self.envoy.as_deref()).map_err(LocalError::from)?),
            // The shop starts its own.
            gateways: self.guides,
            dir: self.dir.clone(),
            net: Some(self.net),
            // Browsers do not trust the cluster's CA, so the console uses plain HTTP on loopback.
            global_arguments: vec!["--http".to_owned()],
            zone_arguments: vec!["--http".to_owned()],
            observer: StartupObserver::new(move |description| observer.step(description)),
            ..LocalOptions::new(&current_binary()?).mesh_gateway()
        };
        let started = LocalDeployment::start(options).await;
        let mut deployment = started.inspect_err(|_| progress.with(Progress::failed))?;
        let served = self.serve(&deployment, progress, terminal).await;
        let shop = served.inspect_err(|_| {
            progress.with(Progress::failed);
            keep_files(&mut deployment);
        })?;
        if !self.check {
            print(&hints::render(&deployment, shop.as_ref()).await?)?;
            return Ok(Some((deployment, shop)));
        }
        drop(shop);
        deployment.stop().await;
        progress.with(Progress::done);
        print("all checks passed")?;
        Ok(None)
    }

    /// Starts the shop unless `--guides` is given, prints the status, and runs any check.
    async fn serve(
        &self,
        deployment: &LocalDeployment,
        progress: &SharedProgress,
        terminal: Terminal,
    ) -> Result<Option<Shop>, Failure> {
        let shop = if self.guides {
            None
        } else {
            Some(Shop::start(deployment, progress).await?)
        };
        progress.step("fetching the status from the global control plane");
        let document = check::wait_until_synced(deployment).await?;
        progress.with(Progress::done);
        print(&format!(
            "\n{}",
            status::render(&document, terminal.color_stdout)
        ))?;
        if self.check
            && let Some(shop) = &shop
        {
            check::check(deployment, shop, progress).await?;
        }
        Ok(shop)
    }
}

/// Returns the hostname that the gateways serve.
fn host(shop: Option<&Shop>) -> &'static str {
    shop.map_or("foo.example.com", |_| shop::HOST)
}

/// Returns the path of this binary, for starting child processes.
fn current_binary() -> Result<PathBuf, Failure> {
    env::current_exe()
        .map_err(|error| Failure::Other(format!("failed to locate the torii binary: {error}")))
}

/// Keeps the deployment's files for troubleshooting and prints their location.
fn keep_files(deployment: &mut LocalDeployment) {
    let dir = deployment.keep_files().display().to_string();
    print_stderr(&format!("files and logs were kept in {dir}"));
}
