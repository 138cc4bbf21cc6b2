//! `--wait`: from a revision to the word of every Envoy (docs/decisions/018-what-wait-says.md).

use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use torii_api_types::status::{
    PropagationStatus, ProxyState, ReportedProblem, ReportedProxy, ReportedZone, Severity, Status,
};

use crate::error::{Exit, Failure};
use crate::output::error::tell;
use crate::output::progress::Progress;
use crate::output::status::proxy_state;
use crate::output::terminal::TextStyle;
use crate::output::{Terminal, issue, print};
use torii_client::RestClient;
use torii_runtime::duration::DurationArg;

/// Meaning of the exit codes of `--wait`; a part of the help of its commands.
pub(super) const EXIT_CODES: &str = "\
Exit codes with --wait:
  0  every gateway of every connected zone has the change, and at least one serves it
  1  nothing is written: the change is refused, or nobody answers
  2  nothing is written: the context is a zone, and only the global can wait
  3  the change is stored, and not served everywhere: an Envoy rejects something, a listener is left out, a gateway or a
     zone is missing or does not answer, the time is over, or no gateway is there at all; who and why is printed";

/// Purpose of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitGoal {
    /// Something is to be served.
    Serve,
    /// Something is to be served no more: that nothing is left is no failure.
    Remove,
}

/// State before a change: what is lost afterwards, and what is new, is known from it.
#[derive(Debug, Default)]
pub(super) struct Baseline {
    zones: Vec<ReportedZone>,
    /// Problems that the control plane itself knew of, such as certificates that have ended.
    problems: Vec<ReportedProblem>,
}

impl Baseline {
    /// Asks for it. A control plane that does not tell is no reason not to write; a zone is one, for it has no receipts.
    pub(super) async fn ask(client: &RestClient) -> Result<Self, Failure> {
        let status: Option<Status> = client.status().await.ok();
        let status = status.unwrap_or_default();
        if status.role == "zone" {
            return Err(Failure::Usage(format!(
                "--wait needs the global, and this is zone {}: nothing was written; leave --wait out, `torii status` shows what is served",
                status.name
            )));
        }
        Ok(Self {
            zones: status.zones,
            problems: status.problems,
        })
    }

    /// Returns those of the present problems that were not there before.
    fn news(&self, now: Vec<ReportedProblem>) -> Vec<ReportedProblem> {
        let known: BTreeSet<_> = self.problems.iter().map(key).collect();
        let news = now.into_iter();
        news.filter(|problem| !known.contains(&key(problem)))
            .collect()
    }

    fn was_connected(&self, zone: &str) -> bool {
        let mut zones = self.zones.iter();
        zones.any(|before| before.name == zone && before.connected == Some(true))
    }

    fn problems(&self, zone: &str) -> BTreeSet<(&str, &str, &str)> {
        let zones = self.zones.iter().filter(|before| before.name == zone);
        zones.flat_map(|zone| &zone.problems).map(key).collect()
    }
}

/// Identity of a problem, whoever it concerns: resource, field and reason.
fn key(problem: &ReportedProblem) -> (&str, &str, &str) {
    (&problem.resource, &problem.field, &problem.reason)
}

/// Result of waiting.
#[derive(Debug)]
pub(super) struct WaitResult {
    revision: u64,
    span: DurationArg,
    paint: bool,
    before: Baseline,
    /// New ones among the problems that the control plane knows of itself.
    news: Vec<ReportedProblem>,
    pub(super) receipt: Option<PropagationStatus>,
}

/// Follows a revision until every Envoy has spoken, or the time is over.
pub(super) async fn wait(
    client: &RestClient,
    revision: u64,
    before: Baseline,
    span: DurationArg,
    terminal: Terminal,
) -> WaitResult {
    let mut progress = terminal.progress.then(|| Progress::new(terminal));
    let seen = |receipt: &PropagationStatus| {
        if let Some(progress) = &mut progress {
            progress.text(&waiting_for(receipt));
        }
        receipt.is_settled(now())
    };
    let receipt = client.follow(revision, span.0, seen).await;
    if let Some(progress) = &mut progress {
        progress.done();
    }
    // The change is stored, whatever becomes of the question.
    let receipt = receipt.unwrap_or_else(|error| {
        tell(&format!(
            "{} {error}",
            TextStyle::Doubt.on("unknown:", terminal.paint_err)
        ));
        None
    });
    let now: Option<Status> = client.status().await.ok();
    WaitResult {
        revision,
        span,
        paint: terminal.paint_err,
        news: before.news(now.unwrap_or_default().problems),
        before,
        receipt,
    }
}

fn now() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let since = since.map(|since| since.as_millis()).unwrap_or_default();
    since.try_into().unwrap_or_default()
}

impl WaitResult {
    /// Prints what came out, and turns it into the command's end. `print_success`: on standard output, for people.
    pub(super) fn finish(self, purpose: WaitGoal, print_success: bool) -> Result<Exit, Failure> {
        let Some(receipt) = &self.receipt else {
            tell(&format!(
                "{} revision {} is stored, and nothing was heard of it since",
                TextStyle::Bad.on("not served:", self.paint),
                self.revision
            ));
            return Err(Failure::NotServed);
        };
        let outcome = Outcome::of(receipt, &self.before, purpose, self.span, self.paint);
        let news = self.news.iter();
        let news: Vec<_> = news
            .map(|problem| issue::of_problem("", problem).line(self.paint))
            .collect();
        for line in news.iter().chain(&outcome.doubts).chain(&outcome.failures) {
            tell(line);
        }
        if !outcome.failures.is_empty() {
            return Err(Failure::NotServed);
        }
        if print_success {
            print(&outcome.success(receipt.revision))?;
        }
        Ok(Exit::Success)
    }
}

/// Meaning of a receipt. PURE.
#[derive(Debug, Default)]
struct Outcome {
    /// `ZONE MESH/NAME` of those who serve the revision.
    served: Vec<String>,
    /// Lines that are good to know, and no reason to fail.
    doubts: Vec<String>,
    /// Why the change is not served: none, and it is.
    failures: Vec<String>,
}

impl Outcome {
    fn of(
        receipt: &PropagationStatus,
        before: &Baseline,
        purpose: WaitGoal,
        span: DurationArg,
        paint: bool,
    ) -> Self {
        let mut outcome = Self::default();
        let late = TextStyle::Bad.on("not served:", paint);
        let unknown = TextStyle::Doubt.on("unknown:", paint);
        for zone in &receipt.zones {
            let name = &zone.name;
            if zone.connected != Some(true) {
                if before.was_connected(name) {
                    let line = format!("{late} zone {name} has lost its connection meanwhile");
                    outcome.failures.push(line);
                } else {
                    let line = format!("{unknown} zone {name} is not connected: not waited for");
                    outcome.doubts.push(line);
                }
                continue;
            }
            if !zone.tells() {
                let line = format!(
                    "{unknown} zone {name} is a Kuma zone, which does not tell what its gateways have: not waited for"
                );
                outcome.doubts.push(line);
                continue;
            }
            if !zone.has(receipt.epoch, receipt.revision) {
                let reasons = [&zone.guard, &zone.error];
                let reasons = reasons.iter().filter(|reason| !reason.is_empty());
                let reasons: String = reasons.map(|reason| format!(": {reason}")).collect();
                outcome.failures.push(format!(
                    "{late} zone {name} has revision {} after {span}{reasons}",
                    zone.revision
                ));
            }
            for proxy in &zone.proxies {
                outcome.judge(zone, proxy, span, paint);
            }
            let known = before.problems(name);
            for problem in &zone.problems {
                let line = || issue::of_problem(name, problem).line(paint);
                // What is not served at all fails each time, or the second run of a pipeline would be green.
                // After a removal a listener may well be left out: of whom its last route was taken, say.
                if problem.severity == Severity::Outage && purpose == WaitGoal::Serve {
                    outcome.failures.push(line());
                } else if !known.contains(&key(problem)) {
                    outcome.doubts.push(line());
                }
            }
        }
        if outcome.served.is_empty() && outcome.failures.is_empty() && purpose == WaitGoal::Serve {
            outcome.failures.push(format!(
                "{late} no gateway serves revision {}",
                receipt.revision
            ));
        }
        outcome
    }

    fn judge(
        &mut self,
        zone: &ReportedZone,
        proxy: &ReportedProxy,
        span: DurationArg,
        paint: bool,
    ) {
        let complaints = issue::of_proxy(&zone.name, proxy);
        let complaints = complaints.iter().map(|one| one.line(paint));
        if proxy.state == ProxyState::Acknowledged {
            self.doubts.extend(complaints);
            if proxy.serves() {
                self.served.push(format!("{} {}", zone.name, proxy.id));
            }
            return;
        }
        let told = complaints.len() > 0;
        self.failures.extend(complaints);
        let final_state = matches!(proxy.state, ProxyState::Rejected | ProxyState::Missing);
        if !told || !final_state {
            self.failures.push(format!(
                "{} zone {}, {} is {} after {span} (sent {}, acknowledged {})",
                TextStyle::Bad.on("not served:", paint),
                zone.name,
                proxy.id,
                proxy_state(proxy.state).0,
                proxy.sent,
                proxy.acknowledged
            ));
        }
    }

    fn success(&self, revision: u64) -> String {
        if self.served.is_empty() {
            return format!("no gateway serves anything at revision {revision}\n");
        }
        let served = self.served.join(", ");
        format!("revision {revision} is served by: {served}\n")
    }
}

fn waiting_for(receipt: &PropagationStatus) -> String {
    let zones = receipt.zones.iter().filter(|zone| zone.tells());
    let proxies = || zones.clone().flat_map(|zone| &zone.proxies);
    let ready = proxies()
        .filter(|proxy| proxy.state == ProxyState::Acknowledged)
        .count();
    format!(
        "revision {}: {ready} of {} gateways have it",
        receipt.revision,
        proxies().count()
    )
}

#[cfg(test)]
mod tests;
