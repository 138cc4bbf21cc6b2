//! `--wait`: waits until every Envoy has acknowledged a revision (decision 008).

use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use torii_api_types::status::{
    PropagationStatus, ProxyState, ReportedProblem, ReportedProxy, ReportedZone, Severity, Status,
};

use crate::error::{Exit, Failure};
use crate::output::error::print_stderr;
use crate::output::progress::Progress;
use crate::output::status::proxy_state;
use crate::output::terminal::TextStyle;
use crate::output::{Terminal, issue, print};
use torii_client::RestClient;
use torii_resource::duration::DurationArg;

/// Help text for the exit codes, shared by all commands with `--wait`.
pub(super) const EXIT_CODES: &str = "\
Exit codes with --wait:
  0  every gateway in every connected zone has acknowledged the change, and at least one serves it
  1  nothing was stored: the change was rejected or the control plane is unreachable
  2  nothing was stored: the context is a zone, and --wait requires the global control plane
  3  the change was stored but is not served everywhere: Envoy rejected it, a listener was omitted, a gateway or zone is
     disconnected or unresponsive, the wait timed out, or there are no gateways; the output gives the details";

/// What the change is meant to achieve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitGoal {
    /// At least one gateway must serve the change.
    Serve,
    /// The change removes configuration, so it is not a failure if nothing is served afterwards.
    Remove,
}

/// The status before a change, used to detect zones that disconnect and problems that are new.
#[derive(Debug, Default)]
pub(super) struct Baseline {
    zones: Vec<ReportedZone>,
    /// Problems that the control plane reported about itself, such as expired certificates.
    problems: Vec<ReportedProblem>,
}

impl Baseline {
    /// Fetches the baseline. A failed status request does not block the write.
    ///
    /// # Errors
    /// Fails if the control plane is a zone, because zones do not track propagation.
    pub(super) async fn fetch(client: &RestClient) -> Result<Self, Failure> {
        let status: Option<Status> = client.status().await.ok();
        let status = status.unwrap_or_default();
        if status.role == "zone" {
            return Err(Failure::Usage(format!(
                "--wait requires the global control plane, but this is zone {}; nothing was stored. Remove --wait and use `torii status` to see what is served",
                status.name
            )));
        }
        Ok(Self {
            zones: status.zones,
            problems: status.problems,
        })
    }

    /// Returns the problems in `current` that are not in the baseline.
    fn new_problems(&self, current: Vec<ReportedProblem>) -> Vec<ReportedProblem> {
        let existing: BTreeSet<_> = self.problems.iter().map(problem_key).collect();
        let new_problems = current.into_iter();
        new_problems
            .filter(|problem| !existing.contains(&problem_key(problem)))
            .collect()
    }

    fn was_connected(&self, zone: &str) -> bool {
        let mut zones = self.zones.iter();
        zones.any(|reported| reported.name == zone && reported.connected == Some(true))
    }

    fn problems(&self, zone: &str) -> BTreeSet<(&str, &str, &str)> {
        let zones = self.zones.iter().filter(|reported| reported.name == zone);
        zones
            .flat_map(|zone| &zone.problems)
            .map(problem_key)
            .collect()
    }
}

/// Identifies a problem by resource, field and reason, regardless of the affected proxies.
fn problem_key(problem: &ReportedProblem) -> (&str, &str, &str) {
    (&problem.resource, &problem.field, &problem.reason)
}

/// The result of waiting for a revision.
#[derive(Debug)]
pub(super) struct WaitResult {
    revision: u64,
    timeout: DurationArg,
    color: bool,
    baseline: Baseline,
    /// Control plane problems that appeared after the change.
    new_problems: Vec<ReportedProblem>,
    pub(super) propagation: Option<PropagationStatus>,
}

/// Waits until every Envoy has acknowledged or rejected `revision`, or until `timeout` elapses.
pub(super) async fn wait(
    client: &RestClient,
    revision: u64,
    baseline: Baseline,
    timeout: DurationArg,
    terminal: Terminal,
) -> WaitResult {
    let mut progress = terminal.progress.then(|| Progress::new(terminal));
    let on_status = |propagation: &PropagationStatus| {
        if let Some(progress) = &mut progress {
            progress.set_message(&progress_text(propagation));
        }
        propagation.is_settled(now_unix_ms())
    };
    let propagation = client
        .watch_propagation(revision, timeout.0, on_status)
        .await;
    if let Some(progress) = &mut progress {
        progress.done();
    }
    // The change is already stored, so a failed watch only makes the outcome unknown.
    let propagation = propagation.unwrap_or_else(|error| {
        print_stderr(&format!(
            "{} {error}",
            TextStyle::Warning.apply("unknown:", terminal.color_stderr)
        ));
        None
    });
    let status: Option<Status> = client.status().await.ok();
    WaitResult {
        revision,
        timeout,
        color: terminal.color_stderr,
        new_problems: baseline.new_problems(status.unwrap_or_default().problems),
        baseline,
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
    pub(super) fn finish(self, goal: WaitGoal, print_success: bool) -> Result<Exit, Failure> {
        let Some(propagation) = &self.propagation else {
            print_stderr(&format!(
                "{} revision {} was stored, but its propagation status is unknown",
                TextStyle::Bad.apply("not served:", self.color),
                self.revision
            ));
            return Err(Failure::NotServed);
        };
        let outcome =
            WaitOutcome::evaluate(propagation, &self.baseline, goal, self.timeout, self.color);
        let new_problems = self.new_problems.iter();
        let new_problems: Vec<_> = new_problems
            .map(|problem| issue::from_problem("", problem).line(self.color))
            .collect();
        for line in new_problems
            .iter()
            .chain(&outcome.warnings)
            .chain(&outcome.failures)
        {
            print_stderr(line);
        }
        if !outcome.failures.is_empty() {
            return Err(Failure::NotServed);
        }
        if print_success {
            print(&outcome.success_message(propagation.revision))?;
        }
        Ok(Exit::Success)
    }
}

/// The evaluation of a propagation status.
#[derive(Debug, Default)]
struct WaitOutcome {
    /// `ZONE MESH/NAME` of each proxy that serves the revision.
    served: Vec<String>,
    /// Warnings that do not fail the command.
    warnings: Vec<String>,
    /// Reasons why the change is not served; empty on success.
    failures: Vec<String>,
}

impl WaitOutcome {
    fn evaluate(
        propagation: &PropagationStatus,
        baseline: &Baseline,
        goal: WaitGoal,
        timeout: DurationArg,
        color: bool,
    ) -> Self {
        let mut outcome = Self::default();
        let not_served = TextStyle::Bad.apply("not served:", color);
        let unknown = TextStyle::Warning.apply("unknown:", color);
        for zone in &propagation.zones {
            let name = &zone.name;
            if zone.connected != Some(true) {
                if baseline.was_connected(name) {
                    let line = format!("{not_served} zone {name} disconnected during the wait");
                    outcome.failures.push(line);
                } else {
                    let line = format!("{unknown} zone {name} is not connected; skipped");
                    outcome.warnings.push(line);
                }
                continue;
            }
            if !zone.reports_proxies() {
                let line = format!(
                    "{unknown} zone {name} is a Kuma zone and does not report gateway status; skipped"
                );
                outcome.warnings.push(line);
                continue;
            }
            if !zone.has_revision(propagation.epoch, propagation.revision) {
                let reasons = [&zone.fence_reason, &zone.error];
                let reasons = reasons.iter().filter(|reason| !reason.is_empty());
                let reasons: String = reasons.map(|reason| format!(": {reason}")).collect();
                outcome.failures.push(format!(
                    "{not_served} zone {name} is at revision {} after {timeout}{reasons}",
                    zone.revision
                ));
            }
            for proxy in &zone.proxies {
                outcome.evaluate_proxy(zone, proxy, timeout, color);
            }
            let existing = baseline.problems(name);
            for problem in &zone.problems {
                let line = || issue::from_problem(name, problem).line(color);
                // An outage fails every time, even if it is not new. Otherwise rerunning a pipeline
                // would succeed. A removal is exempt because deleting a listener's last route
                // legitimately omits the listener.
                if problem.severity == Severity::Outage && goal == WaitGoal::Serve {
                    outcome.failures.push(line());
                } else if !existing.contains(&problem_key(problem)) {
                    outcome.warnings.push(line());
                }
            }
        }
        if outcome.served.is_empty() && outcome.failures.is_empty() && goal == WaitGoal::Serve {
            outcome.failures.push(format!(
                "{not_served} no gateway serves revision {}",
                propagation.revision
            ));
        }
        outcome
    }

    fn evaluate_proxy(
        &mut self,
        zone: &ReportedZone,
        proxy: &ReportedProxy,
        timeout: DurationArg,
        color: bool,
    ) {
        let issues = issue::for_proxy(&zone.name, proxy);
        let issues = issues.iter().map(|issue| issue.line(color));
        if proxy.state == ProxyState::Acknowledged {
            self.warnings.extend(issues);
            if proxy.is_serving() {
                self.served.push(format!("{} {}", zone.name, proxy.id));
            }
            return;
        }
        let has_issues = issues.len() > 0;
        self.failures.extend(issues);
        let final_state = matches!(proxy.state, ProxyState::Rejected | ProxyState::Disconnected);
        if !has_issues || !final_state {
            self.failures.push(format!(
                "{} zone {}, {} is {} after {timeout} (sent {}, acknowledged {})",
                TextStyle::Bad.apply("not served:", color),
                zone.name,
                proxy.id,
                proxy_state(proxy.state).0,
                proxy.sent,
                proxy.acknowledged
            ));
        }
    }

    fn success_message(&self, revision: u64) -> String {
        if self.served.is_empty() {
            return format!("no gateway serves anything at revision {revision}\n");
        }
        let served = self.served.join(", ");
        format!("revision {revision} is served by: {served}\n")
    }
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
        "revision {}: acknowledged by {ready} of {} gateways",
        propagation.revision,
        proxies().count()
    )
}

#[cfg(test)]
mod tests;
