//! Run of a seed: a phase under faults, a phase without, and the verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use crate::invariants::{self, BrokenInvariant};
use crate::oracle::{linearizability, revisions};
use crate::sim::cluster::SimCluster;
use crate::sim::nemesis::{FAULTS, Fault, Nemesis};
use crate::sim::trace::Trace;

/// Simulated milliseconds between two looks at all nodes.
const LOOK: u64 = 2;
/// Simulated time in which a cluster without faults must have taken a fresh write at every node.
const CONVERGENCE: Duration = Duration::from_secs(40);

/// Nodes of a cluster that grows as far as any.
pub(super) const MOST: usize = 7;

/// Parameters of a run.
#[derive(Clone, Debug)]
pub struct RunPlan {
    /// Everything follows from it.
    pub seed: u64,
    /// Simulated time under faults.
    pub storm: Duration,
    /// Nodes; by default three, sometimes five.
    pub nodes: usize,
    /// Nodes that wait to be added, when voters may change.
    pub spare: usize,
    /// Clients on each node.
    pub clients: u32,
    /// Faults that may happen.
    pub faults: Vec<Fault>,
    /// Whether the trace keeps every line.
    pub whole_trace: bool,
}

impl RunPlan {
    /// The usual run of a seed.
    pub fn new(seed: u64) -> Self {
        // Each node costs time: of seven, none has many clients.
        let (nodes, spare, clients) = match seed % 3 {
            0 => (5, 1, 2),
            1 => (3, MOST - 3, 1),
            _ => (3, 1, 2),
        };
        Self {
            seed,
            storm: Duration::from_secs(8),
            nodes,
            spare,
            clients,
            faults: FAULTS.to_vec(),
            whole_trace: false,
        }
    }
}

/// Verdict on a run, with figures of what was injected and checked.
#[derive(Clone, Debug)]
pub struct RunOutcome {
    /// The seed.
    pub seed: u64,
    /// Invariant that was broken, if any.
    pub violation: Option<BrokenInvariant>,
    /// Injected faults.
    pub faults: BTreeMap<Fault, u64>,
    /// Datagrams lost and doubled.
    pub damage: (u64, u64),
    /// Numbers of voters that there were at some time under faults.
    pub sizes: BTreeSet<usize>,
    /// Looks at all nodes.
    pub looks: u64,
    /// Acknowledged writes.
    pub acknowledged: usize,
    /// Writes with an unknown outcome.
    pub unknown: usize,
    /// Result of the linearizability checker.
    pub linear: linearizability::CheckResult,
    /// Revisions that watchers saw, and snapshots that they got.
    pub feed: (usize, u64),
    /// Hash of the trace, and its length.
    pub trace: (u64, u64),
    /// The trace's last lines, or all.
    pub text: String,
}

/// Runs a plan.
pub fn run(plan: &RunPlan) -> RunOutcome {
    let trace = Trace::new(plan.whole_trace);
    let mut outcome = RunOutcome {
        seed: plan.seed,
        violation: None,
        faults: BTreeMap::new(),
        damage: (0, 0),
        sizes: BTreeSet::new(),
        looks: 0,
        acknowledged: 0,
        unknown: 0,
        linear: linearizability::CheckResult::default(),
        feed: (0, 0),
        trace: (0, 0),
        text: String::new(),
    };
    // A panic in a process of the simulation is a finding as well.
    let ran = catch_unwind(AssertUnwindSafe(|| {
        let mut running = Running::new(plan, trace.clone());
        let verdict = running.all(plan);
        running.report(&mut outcome);
        verdict
    }));
    outcome.violation = match ran {
        Ok(verdict) => verdict.err(),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
            Some(BrokenInvariant {
                rule: "nothing panics",
                detail: text.unwrap_or_default(),
            })
        }
    };
    outcome.trace = trace.sum();
    outcome.text = trace.text();
    outcome
}

struct Running {
    cluster: SimCluster,
    nemesis: Nemesis,
    rules: Vec<Box<dyn invariants::Invariant>>,
    sizes: BTreeSet<usize>,
    looks: u64,
    linear: linearizability::CheckResult,
}

fn broken(rule: &'static str) -> impl FnOnce(String) -> BrokenInvariant {
    move |detail| BrokenInvariant { rule, detail }
}

impl Running {
    fn new(plan: &RunPlan, trace: Trace) -> Self {
        let nemesis = Nemesis::new(plan.seed, &plan.faults);
        let churns = nemesis.may(Fault::Churn);
        let spare = if churns { plan.spare } else { 0 };
        Self {
            cluster: SimCluster::start(plan.seed, plan.nodes, spare, plan.clients, trace),
            nemesis,
            rules: invariants::all(),
            sizes: BTreeSet::new(),
            looks: 0,
            linear: linearizability::CheckResult::default(),
        }
    }

    fn all(&mut self, plan: &RunPlan) -> Result<(), BrokenInvariant> {
        while self.cluster.elapsed() < plan.storm {
            self.nemesis.act(&mut self.cluster);
            self.step()?;
            if self.looks.is_multiple_of(LOOK * 10) {
                let voters = self.cluster.voting();
                self.sizes.extend(voters.map(|voters| voters.len()));
            }
        }
        if self.nemesis.injected.is_empty() {
            return Err(broken("a run injects faults")("none was injected".into()));
        }
        self.cluster.note(format_args!("calm"));
        self.nemesis.calm(&mut self.cluster);
        self.cluster.end_clients();
        self.converge()?;
        self.judge()
    }

    fn step(&mut self) -> Result<(), BrokenInvariant> {
        self.cluster.step().map_err(broken("nothing fails"))?;
        self.looks += 1;
        if self.looks.is_multiple_of(LOOK) {
            let nodes = self.cluster.look();
            if self.looks.is_multiple_of(LOOK * 10) {
                for node in &nodes {
                    self.cluster.note(format_args!("{:?}", node.probe));
                }
            }
            invariants::check(&mut self.rules, &nodes)?;
            if let Some(objection) = self.cluster.objection() {
                return Err(broken("clients and watchers see what was committed")(
                    objection,
                ));
            }
        }
        Ok(())
    }

    /// Without faults every node serves, and all hold the same.
    fn converge(&mut self) -> Result<(), BrokenInvariant> {
        let end = self.cluster.elapsed() + CONVERGENCE;
        self.cluster.finish();
        while self.cluster.finished().is_none() {
            if self.cluster.elapsed() > end {
                let nodes = self.cluster.look();
                let probes: Vec<_> = nodes.iter().map(|node| &node.probe).collect();
                return Err(broken("without faults the cluster converges and serves")(
                    format!("it did not within {CONVERGENCE:?}: {probes:#?}"),
                ));
            }
            self.step()?;
            self.nemesis.keep_up(&mut self.cluster);
        }
        let finished = self.cluster.finished().unwrap_or_default();
        let newest = finished.iter().max_by_key(|(revision, _)| *revision);
        let Some((revision, contents)) = newest.cloned() else {
            return Ok(());
        };
        // All follow to the newest revision.
        while !self
            .cluster
            .nodes
            .iter()
            .all(|node| node.seat.follower().seen.0 >= revision)
        {
            if self.cluster.elapsed() > end {
                return Err(broken("every watcher catches up")(format!(
                    "not within {CONVERGENCE:?}"
                )));
            }
            self.step()?;
            self.nemesis.keep_up(&mut self.cluster);
        }
        self.acknowledged_is_there(&contents)
    }

    /// Checks that the fresh write of each node, acknowledged after the faults, is in the newest state. Earlier writes are for
    /// [`linear`] to judge.
    fn acknowledged_is_there(
        &self,
        contents: &BTreeMap<String, String>,
    ) -> Result<(), BrokenInvariant> {
        let rule = "no acknowledged write is lost";
        for node in &self.cluster.nodes {
            let name = format!("last-{}", node.member.name);
            if contents.get(&name) != Some(&node.member.name) {
                return Err(broken(rule)(format!("{name} is missing")));
            }
        }
        Ok(())
    }

    fn judge(&mut self) -> Result<(), BrokenInvariant> {
        let history = self.cluster.recorder.history().clone();
        revisions::check(&history, &self.cluster.batches)
            .map_err(broken("revisions follow the order of events"))?;
        self.linear = linearizability::check(&history.operations)
            .map_err(broken("operations are linearizable"))?;
        Ok(())
    }

    fn report(&self, outcome: &mut RunOutcome) {
        let history = self.cluster.recorder.history();
        outcome.faults = self.nemesis.injected.clone();
        outcome.damage = self.cluster.weather.damage();
        outcome.sizes.clone_from(&self.sizes);
        outcome.looks = self.looks;
        outcome.acknowledged = history.acknowledged.len();
        let unknown = |operation: &&crate::oracle::history::Operation| operation.end.is_none();
        outcome.unknown = history.operations.iter().filter(unknown).count();
        outcome.linear = self.linear;
        outcome.feed = self.cluster.batches.counts();
    }
}
