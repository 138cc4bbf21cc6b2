//! Runs one seed: a phase with faults, a phase without, and the final checks.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use crate::invariants::{self, InvariantViolation};
use crate::oracle::{linearizability, revisions};
use crate::sim::cluster::SimCluster;
use crate::sim::nemesis::{FAULTS, Fault, MAX_NODES, Nemesis};
use crate::sim::trace::Trace;

/// Simulated milliseconds between invariant checks.
const CHECK_INTERVAL_MS: u64 = 2;
/// Simulated time within which every node must accept a new write after the faults end.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(40);

/// Parameters of a run.
#[derive(Clone, Debug)]
pub struct RunPlan {
    /// Seed of all random choices in the run.
    pub seed: u64,
    /// Simulated duration of the fault phase.
    pub fault_duration: Duration,
    /// Initial number of nodes: three or five by default.
    pub nodes: usize,
    /// Number of nodes that wait to be added, if membership changes are enabled.
    pub spare: usize,
    /// Number of clients per node.
    pub clients: u32,
    /// Faults that may be injected.
    pub faults: Vec<Fault>,
    /// Whether the trace keeps every line.
    pub full_trace: bool,
}

impl RunPlan {
    /// Returns the default plan for a seed.
    pub fn new(seed: u64) -> Self {
        // Each node slows the run down, so seven-node clusters get fewer clients.
        let (nodes, spare, clients) = match seed % 3 {
            0 => (5, 1, 2),
            1 => (3, MAX_NODES - 3, 1),
            _ => (3, 1, 2),
        };
        Self {
            seed,
            fault_duration: Duration::from_secs(8),
            nodes,
            spare,
            clients,
            faults: FAULTS.to_vec(),
            full_trace: false,
        }
    }
}

/// Result of a run, with counts of what was injected and checked.
#[derive(Clone, Debug)]
pub struct RunOutcome {
    /// Seed of the run.
    pub seed: u64,
    /// The violated invariant, if any.
    pub violation: Option<InvariantViolation>,
    /// Number of injections of each fault.
    pub faults: BTreeMap<Fault, u64>,
    /// Number of dropped and duplicated datagrams.
    pub packet_faults: (u64, u64),
    /// Voter counts observed during the fault phase.
    pub voter_counts: BTreeSet<usize>,
    /// Number of simulation steps.
    pub steps: u64,
    /// Number of acknowledged writes.
    pub acknowledged: usize,
    /// Number of operations with an unknown outcome.
    pub unknown: usize,
    /// Result of the linearizability checker.
    pub linearizability: linearizability::CheckResult,
    /// Number of revisions seen by watchers, and number of snapshots that they received.
    pub watch_counts: (usize, u64),
    /// Hash and line count of the trace.
    pub trace: (u64, u64),
    /// The last lines of the trace, or all lines if the plan keeps the full trace.
    pub trace_text: String,
}

/// Runs a plan and returns its outcome.
pub fn run(plan: &RunPlan) -> RunOutcome {
    let trace = Trace::new(plan.full_trace);
    let mut outcome = RunOutcome {
        seed: plan.seed,
        violation: None,
        faults: BTreeMap::new(),
        packet_faults: (0, 0),
        voter_counts: BTreeSet::new(),
        steps: 0,
        acknowledged: 0,
        unknown: 0,
        linearizability: linearizability::CheckResult::default(),
        watch_counts: (0, 0),
        trace: (0, 0),
        trace_text: String::new(),
    };
    // A panic in a simulated process is also a violation.
    let result = catch_unwind(AssertUnwindSafe(|| {
        let mut simulation = Simulation::new(plan, trace.clone());
        let check_result = simulation.run_phases(plan);
        simulation.report(&mut outcome);
        check_result
    }));
    outcome.violation = match result {
        Ok(check_result) => check_result.err(),
        Err(panic) => {
            let text = panic
                .downcast_ref::<String>()
                .cloned()
                .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
            Some(InvariantViolation {
                invariant: "no panics",
                detail: text.unwrap_or_default(),
            })
        }
    };
    outcome.trace = trace.digest();
    outcome.trace_text = trace.text();
    outcome
}

struct Simulation {
    cluster: SimCluster,
    nemesis: Nemesis,
    invariants: Vec<Box<dyn invariants::Invariant>>,
    voter_counts: BTreeSet<usize>,
    steps: u64,
    linearizability: linearizability::CheckResult,
}

fn violation(invariant: &'static str) -> impl FnOnce(String) -> InvariantViolation {
    move |detail| InvariantViolation { invariant, detail }
}

impl Simulation {
    fn new(plan: &RunPlan, trace: Trace) -> Self {
        let nemesis = Nemesis::new(plan.seed, &plan.faults);
        let churns = nemesis.is_enabled(Fault::Churn);
        let spare = if churns { plan.spare } else { 0 };
        Self {
            cluster: SimCluster::start(plan.seed, plan.nodes, spare, plan.clients, trace),
            nemesis,
            invariants: invariants::all(),
            voter_counts: BTreeSet::new(),
            steps: 0,
            linearizability: linearizability::CheckResult::default(),
        }
    }

    fn run_phases(&mut self, plan: &RunPlan) -> Result<(), InvariantViolation> {
        while self.cluster.elapsed() < plan.fault_duration {
            self.nemesis.tick(&mut self.cluster);
            self.step()?;
            if self.steps.is_multiple_of(CHECK_INTERVAL_MS * 10) {
                let voters = self.cluster.current_voters();
                self.voter_counts.extend(voters.map(|voters| voters.len()));
            }
        }
        if self.nemesis.injected.is_empty() {
            return Err(violation("faults are injected")(
                "no fault was injected".into(),
            ));
        }
        self.cluster.log(format_args!("all faults healed"));
        self.nemesis.heal(&mut self.cluster);
        self.cluster.stop_clients();
        self.converge()?;
        self.check_history()
    }

    fn step(&mut self) -> Result<(), InvariantViolation> {
        self.cluster.step().map_err(violation("no process fails"))?;
        self.steps += 1;
        if self.steps.is_multiple_of(CHECK_INTERVAL_MS) {
            let nodes = self.cluster.observe();
            if self.steps.is_multiple_of(CHECK_INTERVAL_MS * 10) {
                for node in &nodes {
                    self.cluster.log(format_args!("{:?}", node.probe));
                }
            }
            invariants::check(&mut self.invariants, &nodes)?;
            if let Some(detail) = self.cluster.violation() {
                return Err(violation("clients and watchers see committed state")(
                    detail,
                ));
            }
        }
        Ok(())
    }

    /// Checks that, once the faults end, every node serves requests and all nodes reach the same
    /// state.
    fn converge(&mut self) -> Result<(), InvariantViolation> {
        let end = self.cluster.elapsed() + CONVERGENCE_TIMEOUT;
        self.cluster.finish();
        while self.cluster.final_states().is_none() {
            if self.cluster.elapsed() > end {
                let nodes = self.cluster.observe();
                let probes: Vec<_> = nodes.iter().map(|node| &node.probe).collect();
                return Err(violation("cluster converges after faults end")(format!(
                    "timed out after {CONVERGENCE_TIMEOUT:?}: {probes:#?}"
                )));
            }
            self.step()?;
            self.nemesis.restart_all(&mut self.cluster);
        }
        let final_states = self.cluster.final_states().unwrap_or_default();
        let newest = final_states.iter().max_by_key(|(revision, _)| *revision);
        let Some((revision, contents)) = newest.cloned() else {
            return Ok(());
        };
        // Wait for all watchers to reach the newest revision.
        while !self
            .cluster
            .nodes
            .iter()
            .all(|node| node.handle.replica().revision.0 >= revision)
        {
            if self.cluster.elapsed() > end {
                return Err(violation("every watcher catches up")(format!(
                    "timed out after {CONVERGENCE_TIMEOUT:?}"
                )));
            }
            self.step()?;
            self.nemesis.restart_all(&mut self.cluster);
        }
        self.check_final_writes(&contents)
    }

    /// Checks that each node's final write, acknowledged after the faults, is in the newest state.
    /// The linearizability checker covers earlier writes.
    fn check_final_writes(
        &self,
        contents: &BTreeMap<String, String>,
    ) -> Result<(), InvariantViolation> {
        let invariant = "no acknowledged write is lost";
        for node in &self.cluster.nodes {
            let name = format!("last-{}", node.member.name);
            if contents.get(&name) != Some(&node.member.name) {
                return Err(violation(invariant)(format!("{name} is missing")));
            }
        }
        Ok(())
    }

    fn check_history(&mut self) -> Result<(), InvariantViolation> {
        let history = self.cluster.recorder.history().clone();
        revisions::check(&history, &self.cluster.batches)
            .map_err(violation("revisions follow the order of events"))?;
        self.linearizability = linearizability::check(&history.operations)
            .map_err(violation("operations are linearizable"))?;
        Ok(())
    }

    fn report(&self, outcome: &mut RunOutcome) {
        let history = self.cluster.recorder.history();
        outcome.faults = self.nemesis.injected.clone();
        outcome.packet_faults = self.cluster.packet_faults.counts();
        outcome.voter_counts.clone_from(&self.voter_counts);
        outcome.steps = self.steps;
        outcome.acknowledged = history.acknowledged.len();
        let unknown = |operation: &&crate::oracle::history::Operation| operation.end.is_none();
        outcome.unknown = history.operations.iter().filter(unknown).count();
        outcome.linearizability = self.linearizability;
        outcome.watch_counts = self.cluster.batches.counts();
    }
}
