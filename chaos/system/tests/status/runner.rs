//! Runs a scenario, and compares each verdict with the oracle's.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use tokio::time::sleep;
use torii_system_tests::support::DEADLINE;

use crate::client::{Outcome, Probe};
use crate::documents::{gateway_name, url};
use crate::generator;
use crate::mesh::TestMesh;
use crate::model::{Action, App, Proxy, Service};
use crate::oracle::{self, Change, Expected};
use crate::site::{REPORT_INTERVAL, Verdict};

/// The results of all scenarios.
#[derive(Default)]
pub(crate) struct Tally {
    scenarios: usize,
    steps: usize,
    /// Number of verdicts, and of wrong ones, by command and expectation.
    verdicts: BTreeMap<(&'static str, Expected), (usize, usize)>,
    pub(crate) failed_seeds: BTreeSet<u64>,
}

impl Tally {
    /// Returns whether each of the three commands had to succeed and had to fail at some point.
    pub(crate) fn has_both_verdicts(&self) -> bool {
        let strict = self
            .verdicts
            .keys()
            .filter(|(_, expected)| *expected != Expected::Either);
        strict.count() == 6
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for ((command, expected), (count, wrong)) in &self.verdicts {
            writeln!(
                f,
                "{command}, expected {expected:?}: {count}, {wrong} wrong"
            )?;
        }
        write!(f, "{} scenarios, {} steps, ", self.scenarios, self.steps)
    }
}

/// A verdict and what it should be.
struct Check {
    command: &'static str,
    expected: Expected,
    verdict: Verdict,
}

impl Check {
    fn error(&self) -> Option<&'static str> {
        match (self.verdict.exit_code, self.expected) {
            (Some(0), Expected::Red) => Some("false green"),
            (Some(3), Expected::Green) => Some("false red"),
            (Some(0 | 3), _) => None,
            _ => Some("no verdict"),
        }
    }
}

/// Runs the scenario of `seed`. It continues after a wrong verdict, so that its repairs leave the
/// mesh ready for the next scenario.
pub(crate) async fn run_scenario(mesh: &mut TestMesh<'_>, seed: u64, tally: &Mutex<Tally>) {
    let actions = generator::scenario(seed);
    let started = Instant::now();
    let mut probes = Vec::new();
    for (step, action) in actions.iter().enumerate() {
        // Rotates the requests that are explained.
        let turn = usize::try_from(seed % 64).unwrap() + step;
        let (settled, checks) = run_step(mesh, action, &probes, turn).await;
        probes = settled;

        let mut tally = tally.lock().unwrap();
        tally.steps += 1;
        let mut errors = Vec::new();
        for check in &checks {
            let counts = tally.verdicts.entry((check.command, check.expected));
            let (count, wrong) = counts.or_default();
            *count += 1;
            if let Some(error) = check.error() {
                *wrong += 1;
                let (command, transcript) = (check.command, &check.verdict.transcript);
                errors.push(format!("{error} from {command}\n{transcript}"));
            }
        }
        let has_no_fault = step == 0 || step + 1 == actions.len();
        if has_no_fault && !oracle::all_served(&probes) {
            errors.push("requests fail without a fault".to_owned());
        }
        for error in errors {
            tally.failed_seeds.insert(seed);
            let history = describe(&actions[..=step], &probes);
            println!("WRONG seed {seed}, step {step}: {error}\n{history}");
        }
    }
    tally.lock().unwrap().scenarios += 1;
    let (steps, seconds) = (actions.len(), started.elapsed().as_secs());
    println!("seed {seed}: {steps} steps in {seconds} s");
}

/// Performs a step. Returns the outcome of requests after it, and the verdicts.
async fn run_step(
    mesh: &mut TestMesh<'_>,
    action: &Action,
    before: &[Probe],
    turn: usize,
) -> (Vec<Probe>, Vec<Check>) {
    // Do not wait long for a change that cannot succeed.
    let is_hopeless = match action {
        Action::UpdateRoute(route) => before
            .iter()
            .any(|probe| probe.route == *route && probe.outcome != Outcome::Served),
        Action::SetBackends(_, backends) => backends.contains(&Service::Unknown),
        _ => false,
    };
    let timeout = Duration::from_secs(if is_hopeless { 2 } else { 30 });
    let waited = mesh.perform(action, timeout).await;
    let immediately = mesh.probe().await;
    let (settled, mut checks) = settle(mesh, immediately.clone(), turn).await;
    if let Some(mut verdict) = waited {
        let change = Change {
            action,
            state: &mesh.state,
            before,
            immediately: &immediately,
            settled: &settled,
            last_seen_failing: &mesh.last_seen_failing,
        };
        if outcomes(&immediately) != outcomes(&settled) {
            verdict.transcript += &format!("\nright after it:\n{}", describe(&[], &immediately));
        }
        checks.push(Check {
            command: "apply --wait",
            expected: change.expected(),
            verdict,
        });
    }
    update_last_seen_failing(mesh, &settled);
    (settled, checks)
}

/// Repeats requests, `status --check` and `explain` until the requests before and after the
/// commands have the same outcome and the commands agree with it. Reports take time to arrive, so a
/// verdict counts as wrong only if it still is at the deadline.
async fn settle(
    mesh: &TestMesh<'_>,
    mut probes: Vec<Probe>,
    turn: usize,
) -> (Vec<Probe>, Vec<Check>) {
    let started = Instant::now();
    loop {
        // The commands must be right once the requests have been reported, not only before that.
        sleep(REPORT_INTERVAL * 2 + started.elapsed() / 4).await;
        let is_late = started.elapsed() > DEADLINE;
        let mut checks = vec![check_status(mesh, &probes).await];
        if checks[0].error().is_none() || is_late {
            checks.extend(check_explain(mesh, &probes, turn).await);
        }
        let previous = std::mem::replace(&mut probes, mesh.probe().await);
        let is_stable = outcomes(&previous) == outcomes(&probes);
        let agrees = checks.iter().all(|check| check.error().is_none());
        let is_overloaded =
            previous.iter().any(Probe::timed_out) && !mesh.state.has_hanging_process();
        if is_stable && !is_overloaded && (agrees || is_late) || started.elapsed() > DEADLINE * 3 {
            return (previous, checks);
        }
    }
}

async fn check_status(mesh: &TestMesh<'_>, probes: &[Probe]) -> Check {
    let name = mesh.names.mesh();
    let is_alone = mesh.site.meshes == 1 && !mesh.state.proxies.contains_key(&Proxy::Unrelated);
    let arguments: &[&str] = if is_alone {
        &["status", "--check"]
    } else {
        &["status", "--check", "--mesh", &name]
    };
    Check {
        command: "status --check",
        expected: oracle::status(&mesh.state, probes),
        verdict: mesh.site.verdict(arguments, "").await,
    }
}

/// Explains one request that is served and one that is not. `turn` selects them, and whether they
/// are addressed to a proxy or to its gateway.
async fn check_explain(mesh: &TestMesh<'_>, probes: &[Probe], turn: usize) -> Vec<Check> {
    let (served, others): (Vec<_>, Vec<_>) = probes
        .iter()
        .partition(|probe| probe.outcome == Outcome::Served);
    let mut checks = Vec::new();
    for group in [served, others].iter().filter(|group| !group.is_empty()) {
        let probe = group[turn % group.len()];
        let proxy = probe.proxy.filter(|_| !turn.is_multiple_of(3));
        let target = match proxy {
            Some(proxy) => format!("--proxy {}", mesh.names.proxy_id(proxy)),
            None => {
                let gateway = gateway_name(probe.route.gateway);
                format!("--gateway {gateway} --mesh {}", mesh.names.mesh())
            }
        };
        let command = format!("explain {} {target}", url(probe.route));
        let arguments: Vec<_> = command.split(' ').collect();
        let candidates = probes.iter().filter(|other| {
            other.route == probe.route && (proxy.is_none() || other.proxy == proxy)
        });
        checks.push(Check {
            command: "explain",
            expected: oracle::explain(&mesh.state, probes, candidates),
            verdict: mesh.site.verdict(&arguments, "").await,
        });
    }
    checks
}

fn update_last_seen_failing(mesh: &mut TestMesh<'_>, probes: &[Probe]) {
    for App { service, .. } in App::ALL {
        let routes = &mesh.state.routes;
        let uses_service = |probe: &&Probe| routes[&probe.route].backends.contains(&service);
        let probes: Vec<_> = probes.iter().filter(uses_service).cloned().collect();
        if !oracle::all_served(&probes) {
            if mesh.state.has_faulty_instance(service) {
                mesh.last_seen_failing.insert(service);
            }
        } else if !probes.is_empty() {
            mesh.last_seen_failing.remove(&service);
        }
    }
}

fn outcomes(probes: &[Probe]) -> Vec<Outcome> {
    probes.iter().map(|probe| probe.outcome).collect()
}

fn describe(actions: &[Action], probes: &[Probe]) -> String {
    let mut text = String::new();
    for (step, action) in actions.iter().enumerate() {
        writeln!(text, "  step {step}: {action:?}").unwrap();
    }
    for probe in probes {
        let (url, proxy, outcome) = (url(probe.route), probe.proxy, probe.outcome);
        writeln!(
            text,
            "  {url} via {proxy:?}: {outcome:?} {:?}",
            probe.failures
        )
        .unwrap();
    }
    text
}
