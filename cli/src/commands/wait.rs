//! `--wait`: waits until a change is in effect on the proxies that it affects (decision 008).

mod target;

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde_json::Value;
use torii_api_types::status::{
    ControlPlaneRole, PropagationStatus, ProxyState, ResourceScope, Status,
};
use torii_client::RestClient;
use torii_resource::duration::DurationArg;
use torii_resource::format::{self, ReadOptions, Strictness};

use crate::error::{Exit, Failure};
use crate::output::error::print_stderr;
use crate::output::progress::Progress;
use crate::output::{Terminal, issue, print};

use target::WaitOutcome;
pub(super) use target::WaitTarget;

/// Help text for the exit codes, shared by all commands with `--wait`.
pub(super) const EXIT_CODES: &str = "\
Exit codes with --wait:
  0  the change is in effect on every proxy that it affects, in every connected zone
  1  nothing was stored: the change was rejected or the control plane is unreachable
  2  nothing was stored: the context is a zone, and --wait requires the global control plane
  3  the change was stored, but one of its listeners, routes, certificates or backends does not work, a proxy that it
     affects does not have it, or it caused another error; the output gives the details";

/// How often to check again while a backend or gateway may still be starting.
const RECHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of proxies that the success message names.
const MAX_NAMED_PROXIES: usize = 8;

/// The status before a change, used to tell what the change caused.
#[derive(Debug, Default)]
pub(super) struct Baseline(Status);

impl Baseline {
    /// Fetches the baseline. A failed status request does not block the write.
    ///
    /// # Errors
    /// Fails if the control plane is a zone, because zones do not track propagation.
    pub(super) async fn fetch(client: &RestClient) -> Result<Self, Failure> {
        let status = client.status().await.unwrap_or_default();
        if status.role == ControlPlaneRole::Zone {
            return Err(Failure::Usage(format!(
                "--wait requires the global control plane, but this is zone {}; nothing was stored. Remove --wait and use `torii status` to see what is served",
                status.name
            )));
        }
        Ok(Self(status))
    }
}

/// Returns the scope of a resource that the REST API returned.
pub(super) fn scope_of(resource: &Value) -> Option<ResourceScope> {
    let options = ReadOptions {
        strictness: Strictness::Lenient,
        ..ReadOptions::default()
    };
    let document = format::from_json(resource.to_string().as_bytes(), "resource", &options);
    Some(ResourceScope::from_parsed(&document.ok()?.resource))
}

/// The result of waiting for a revision.
#[derive(Debug)]
pub(super) struct WaitResult {
    revision: u64,
    color: bool,
    outcome: WaitOutcome,
    pub(super) propagation: Option<PropagationStatus>,
}

/// Waits until `revision` is in effect, until it is certain to fail, or until `timeout` elapses.
pub(super) async fn wait(
    client: &RestClient,
    revision: u64,
    target: &WaitTarget,
    timeout: DurationArg,
    terminal: Terminal,
) -> WaitResult {
    let deadline = Instant::now() + timeout.0;
    let remaining = || deadline.saturating_duration_since(Instant::now());
    let mut progress = terminal.progress.then(|| Progress::new(terminal));
    let (outcome, propagation) = loop {
        let on_status = |propagation: &PropagationStatus| {
            if let Some(progress) = &mut progress {
                progress.set_message(&progress_text(propagation));
            }
            target.is_settled(propagation, now_unix_ms())
        };
        let limit = remaining().max(RECHECK_INTERVAL.min(timeout.0));
        // The change is already stored, so a failed request only makes the outcome unknown.
        let propagation = match client.watch_propagation(revision, limit, on_status).await {
            Ok(Some(propagation)) => propagation,
            Ok(None) => break (WaitOutcome::unknown(revision, "no response"), None),
            Err(error) => break (WaitOutcome::unknown(revision, &error.to_string()), None),
        };
        let outcome = match client.status().await {
            Ok(status) => target.evaluate(&propagation, &status, timeout),
            Err(error) => WaitOutcome::unknown(revision, &error.to_string()),
        };
        if !outcome.may_recover() || remaining() <= RECHECK_INTERVAL {
            break (outcome, Some(propagation));
        }
        if let (Some(progress), Some(first)) = (&mut progress, outcome.errors.first()) {
            progress.set_message(&format!("waiting for {}", first.title()));
        }
        tokio::time::sleep(RECHECK_INTERVAL).await;
    };
    if let Some(progress) = &mut progress {
        progress.done();
    }
    WaitResult {
        revision,
        color: terminal.color_stderr,
        outcome,
        propagation,
    }
}

fn now_unix_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let since = since.map(|since| since.as_millis()).unwrap_or_default();
    since.try_into().unwrap_or_default()
}

impl WaitResult {
    /// Prints the result and converts it to an exit status. `print_success` enables the success
    /// message on standard output.
    pub(super) fn finish(self, print_success: bool) -> Result<Exit, Failure> {
        let WaitOutcome {
            served,
            warnings,
            errors,
        } = &self.outcome;
        for problem in warnings.iter().chain(errors) {
            print_stderr(&issue::line(problem, self.color));
        }
        if !errors.is_empty() {
            return Err(Failure::NotServed);
        }
        if print_success {
            print(&success_message(self.revision, served))?;
        }
        Ok(Exit::Success)
    }
}

fn success_message(revision: u64, served: &[String]) -> String {
    if served.is_empty() {
        return format!(
            "revision {revision} is stored in every connected zone; it selects no running proxy\n"
        );
    }
    let (named, others) = served.split_at(served.len().min(MAX_NAMED_PROXIES));
    let others = match others.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    format!(
        "revision {revision} is served by: {}{others}\n",
        named.join(", ")
    )
}

fn progress_text(propagation: &PropagationStatus) -> String {
    let zones = propagation
        .zones
        .iter()
        .filter(|zone| zone.reports_proxies());
    let proxies = || zones.clone().flat_map(|zone| &zone.proxies);
    let ready = proxies()
        .filter(|proxy| proxy.state == ProxyState::Acknowledged)
        .count();
    format!(
        "revision {}: acknowledged by {ready} of {} proxies",
        propagation.revision,
        proxies().count()
    )
}

#[cfg(test)]
mod tests;
