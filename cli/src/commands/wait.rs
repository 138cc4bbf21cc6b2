//! `--wait`: asks the control plane whether a change is in effect, and prints its answer
//! (decision 034).

use std::time::Duration;

use clap::Args;
use torii_api_types::rollout::RolloutStatus;
use torii_api_types::status::{
    ProblemCode, PropagationStatus, ProxyState, ReportedProblem, WaitRequest, ZoneKind,
};
use torii_client::{BatchResponse, RestClient};
use torii_resource::ResourceKey;
use torii_resource::duration::DurationArg;
use torii_resource::text::short_list;

use crate::error::{Exit, Failure};
use crate::output::error::{note, print_stderr};
use crate::output::progress::Progress;
use crate::output::{Terminal, issue, print};

use super::rollout::follow::{follow, require_completed};

/// Help text for the exit codes, shared by all commands with `--wait`.
pub(super) const EXIT_CODES: &str = "\
Exit codes with --wait:
  0  the change is in effect on every proxy that it affects, in every connected zone
  1  nothing was stored: the change was rejected or the control plane is unreachable
  3  the change was stored, but one of its listeners, routes, certificates or backends does not work, a proxy that it
     affects does not have it, or it caused another error; the output gives the details";

const DEFAULT_TIMEOUT: DurationArg = DurationArg(Duration::from_secs(30));

/// Zones publish their failover ports only once they serve a policy, so a new warning about one is checked
/// again: this often, and after this time.
const FAILOVER_CHECKS: usize = 10;
const FAILOVER_INTERVAL: Duration = Duration::from_millis(300);

/// Maximum number of proxies that the success message names.
const MAX_NAMED_PROXIES: usize = 8;

/// The flags of a command that can wait for its change.
#[derive(Args, Debug)]
pub(crate) struct WaitArgs {
    /// Wait until the change is in effect, for at most this long (30s if no value is given)
    #[arg(
        id = "wait",
        long = "wait",
        value_name = "DURATION",
        require_equals = true
    )]
    #[allow(clippy::option_option, reason = "clap's type for an optional value")]
    limit: Option<Option<DurationArg>>,

    /// With --wait, fail instead of skipping a zone that is disconnected or runs Kuma
    #[arg(long, requires = "wait")]
    require_all_zones: bool,
}

impl WaitArgs {
    /// Returns how long to wait for a revision, or `None` without `--wait`.
    pub(crate) fn timeout(&self) -> Option<DurationArg> {
        Some(self.limit?.unwrap_or(DEFAULT_TIMEOUT))
    }

    /// Updates `rollout` until it ends, and then waits for its revision. Returns `None` without `--wait`.
    ///
    /// # Errors
    /// Fails if the rollout does not complete.
    pub(super) async fn for_rollout(
        &self,
        client: &RestClient,
        rollout: &mut RolloutStatus,
        terminal: Terminal,
    ) -> Result<Option<WaitResult>, Failure> {
        let Some(limit) = self.limit else {
            return Ok(None);
        };
        follow(client, rollout, limit, terminal).await?;
        require_completed(rollout)?;
        let Some(revision) = rollout.revision.map(|revision| revision.0) else {
            let text = "its revision is from before a restore or failover, so the proxies were not checked; see `torii status`";
            note(text, terminal);
            return Ok(None);
        };
        // No status from before the rollout, or it would be blamed for every change since then.
        let change = WaitRequest {
            require_all_zones: self.require_all_zones,
            ..WaitRequest::default()
        };
        let wait = Wait {
            timeout: DEFAULT_TIMEOUT,
            change,
        };
        let keys: Vec<_> = rollout
            .resources
            .iter()
            .map(|staged| staged.resource.clone())
            .collect();
        Ok(Some(wait.run(client, revision, keys, terminal).await))
    }

    /// Records the status before a write, to tell what the write causes. Returns `None` without
    /// `--wait`. A failed status request does not block the write.
    pub(super) async fn prepare(&self, client: &RestClient) -> Option<Wait> {
        let timeout = self.timeout()?;
        let before = client.status().await.ok();
        let (after, problems) = before
            .map(|status| (status.revision, status.problems))
            .unzip();
        // The reasons are long, and do not identify a problem.
        let shorten = |problem| ReportedProblem {
            reason: String::new(),
            ..problem
        };
        let change = WaitRequest {
            after,
            resources: Vec::new(),
            known_problems: problems.map(|problems| problems.into_iter().map(shorten).collect()),
            require_all_zones: self.require_all_zones,
        };
        Some(Wait { timeout, change })
    }
}

/// A wait whose change has yet to be written.
#[derive(Debug)]
pub(super) struct Wait {
    timeout: DurationArg,
    change: WaitRequest,
}

/// The result of waiting for a revision.
#[derive(Debug)]
pub(super) struct WaitResult {
    timeout: DurationArg,
    terminal: Terminal,
    pub(super) status: PropagationStatus,
}

impl Wait {
    /// Returns a wait for the current version of its resources, whenever that was written.
    pub(super) fn for_current_version(timeout: DurationArg) -> Self {
        let change = WaitRequest {
            after: Some(0),
            ..WaitRequest::default()
        };
        Self { timeout, change }
    }

    /// Like [`Self::run`], for all documents of a batch.
    pub(super) async fn for_batch(
        self,
        client: &RestClient,
        batch: &BatchResponse,
        terminal: Terminal,
    ) -> WaitResult {
        let keys = batch
            .outcomes
            .iter()
            .map(|item| ResourceKey::new(&item.kind, &item.mesh, &item.name));
        self.run(client, batch.revision, keys.collect(), terminal)
            .await
    }

    /// Waits until `revision` is in effect, until it is certain to fail, or until the timeout.
    pub(super) async fn run(
        self,
        client: &RestClient,
        revision: u64,
        resources: Vec<ResourceKey>,
        terminal: Terminal,
    ) -> WaitResult {
        let Self { timeout, change } = self;
        let change = WaitRequest {
            resources,
            ..change
        };
        let mut progress = terminal.progress.then(|| Progress::new(terminal));
        let on_status = |status: &PropagationStatus| {
            if let Some(progress) = &mut progress {
                progress.set_message(&progress_text(status));
            }
            false
        };
        // The change is already stored, so a failed request only makes the outcome unknown.
        let mut status = match client
            .watch_propagation(revision, &change, timeout.0, on_status)
            .await
        {
            Ok(Some(status)) => status,
            Ok(None) => unknown(revision, "no response"),
            Err(error) => unknown(revision, &error.to_string()),
        };
        for _ in 0..FAILOVER_CHECKS {
            if !status.done || !has_new_failover_warning(&status, &change) {
                break;
            }
            tokio::time::sleep(FAILOVER_INTERVAL).await;
            let check = client.watch_propagation(revision, &change, FAILOVER_INTERVAL, |_| false);
            if let Ok(Some(later)) = Box::pin(check).await
                && later.done
            {
                status = later;
            }
        }
        if let Some(progress) = &mut progress {
            progress.done();
        }
        WaitResult {
            timeout,
            terminal,
            status,
        }
    }
}

fn has_new_failover_warning(status: &PropagationStatus, change: &WaitRequest) -> bool {
    let Some(known) = &change.known_problems else {
        return false;
    };
    status.problems.iter().any(|problem| {
        problem.code == ProblemCode::FailoverUnavailable
            && !known
                .iter()
                .any(|old| old.code == problem.code && old.resource == problem.resource)
    })
}

fn unknown(revision: u64, cause: &str) -> PropagationStatus {
    let reason = format!("revision {revision} was stored, but its status is unknown: {cause}");
    PropagationStatus {
        revision,
        settled: true,
        problems: vec![ReportedProblem::error(
            ProblemCode::StatusUnavailable,
            reason,
        )],
        ..PropagationStatus::default()
    }
}

impl WaitResult {
    /// Prints the result and converts it to an exit status. `print_success` enables the success
    /// message on standard output.
    pub(super) fn finish(self, print_success: bool) -> Result<Exit, Failure> {
        let Self {
            timeout,
            terminal,
            mut status,
        } = self;
        status.problems.sort_by_key(|problem| problem.severity);
        for problem in &status.problems {
            print_stderr(&issue::line(problem, terminal.color_stderr));
        }
        if !status.done {
            if !status.settled {
                note(
                    &format!(
                        "stopped waiting after {timeout}; revision {} stays stored",
                        status.revision
                    ),
                    terminal,
                );
            }
            return Err(Failure::NotServed);
        }
        if print_success {
            let has_kuma_zone = status.zones.iter().any(|zone| zone.kind == ZoneKind::Kuma);
            if has_kuma_zone && status.served_by.is_empty() {
                print(&format!(
                    "revision {} is stored in every connected zone that receives it\n",
                    status.revision
                ))?;
            } else {
                print(&success_message(status.revision, &status.served_by))?;
            }
        }
        Ok(Exit::Success)
    }
}

fn success_message(revision: u64, served: &[String]) -> String {
    if served.is_empty() {
        return format!(
            "revision {revision} is stored in every connected zone; it changes no running proxy\n"
        );
    }
    let proxies = short_list(served, ", ", MAX_NAMED_PROXIES);
    format!("revision {revision} is served by: {proxies}\n")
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
    if let Some(first) = propagation
        .problems
        .first()
        .filter(|first| first.is_error() && first.resource.is_some())
    {
        return format!("waiting for {}", first.title());
    }
    format!(
        "revision {}: acknowledged by {ready} of {} proxies",
        propagation.revision,
        proxies().count()
    )
}

#[cfg(test)]
mod tests;
