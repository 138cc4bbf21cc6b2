//! Runs the store simulation over a range of seeds and prints what was injected and checked. On a
//! violation, prints the seed and exits with an error.
//!
//! Usage: `chaos [--minutes N | --busy-minutes N] [--jobs N] [--seed S] [--count N] [--trace]`.
//!
//! Each job is a thread that runs its own seeds. `--busy-minutes` counts CPU time, so the number of
//! runs does not depend on the load of the host.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use torii_chaos::sim::{RunOutcome, RunPlan, run};

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let flag_value = |name: &str| -> Option<u64> {
        let at = arguments.iter().position(|argument| argument == name)?;
        arguments.get(at + 1)?.parse().ok()
    };
    let single_seed = flag_value("--seed");
    let first_seed = single_seed.unwrap_or_else(time_based_seed);
    let (minutes, cpu_minutes) = (flag_value("--minutes"), flag_value("--busy-minutes"));
    let time = minutes.or(cpu_minutes);
    let count = flag_value("--count").unwrap_or(match (single_seed, time) {
        (Some(_), None) => 1,
        _ => u64::MAX,
    });
    let campaign = Campaign {
        next_seed: AtomicU64::new(first_seed),
        last_seed: first_seed.saturating_add(count - 1),
        started_at: Instant::now(),
        time_limit: (count == u64::MAX)
            .then(|| Duration::from_secs(60 * cpu_minutes.or(minutes).unwrap_or(1))),
        use_cpu_time: cpu_minutes.is_some(),
        full_trace: arguments.iter().any(|argument| argument == "--trace"),
        failed: AtomicBool::new(false),
        total: Mutex::default(),
    };
    println!("first seed: {first_seed}");
    thread::scope(|scope| {
        for _ in 0..flag_value("--jobs").unwrap_or(1) {
            scope.spawn(|| campaign.run_seeds());
        }
    });
    campaign.total().print();
    if campaign.failed.into_inner() {
        ExitCode::FAILURE
    } else {
        ExitCode::SUCCESS
    }
}

/// Derives a seed from the current time.
fn time_based_seed() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    now.map_or(0, |now| now.as_secs() * 1000)
}

/// Returns the CPU time of all threads of this process. Linux reports it in hundredths of a second.
fn cpu_time() -> Option<Duration> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The process name is in parentheses and may contain spaces.
    let (_, fields) = stat.rsplit_once(')')?;
    let mut times = fields.split_whitespace().skip(11).map(str::parse::<u64>);
    let user = times.next()?.ok()?;
    let system = times.next()?.ok()?;
    Some(Duration::from_millis((user + system) * 10))
}

/// State shared by all jobs.
struct Campaign {
    next_seed: AtomicU64,
    last_seed: u64,
    started_at: Instant,
    time_limit: Option<Duration>,
    /// Whether the time limit is CPU time instead of wall-clock time.
    use_cpu_time: bool,
    full_trace: bool,
    failed: AtomicBool,
    total: Mutex<Totals>,
}

impl Campaign {
    /// Runs seeds in sequence until the time limit is reached or a run fails.
    fn run_seeds(&self) {
        while !self.failed.load(Ordering::Relaxed)
            && self
                .time_limit
                .is_none_or(|time_limit| self.elapsed() < time_limit)
        {
            let seed = self.next_seed.fetch_add(1, Ordering::Relaxed);
            if seed > self.last_seed {
                return;
            }
            let plan = RunPlan {
                full_trace: self.full_trace,
                ..RunPlan::new(seed)
            };
            let outcome = run(&plan);
            let mut total = self.total();
            total.add(&outcome);
            if self.full_trace || outcome.violation.is_some() {
                println!("{}", outcome.trace_text);
            }
            if let Some(violation) = &outcome.violation {
                println!("seed {seed}: VIOLATION: {violation}");
                println!("reproduce with: make chaos SEED={seed}");
                self.failed.store(true, Ordering::Relaxed);
            }
        }
    }

    fn elapsed(&self) -> Duration {
        let cpu_elapsed = self.use_cpu_time.then(cpu_time).flatten();
        cpu_elapsed.unwrap_or_else(|| self.started_at.elapsed())
    }

    fn total(&self) -> std::sync::MutexGuard<'_, Totals> {
        self.total.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Totals over all runs.
#[derive(Default)]
struct Totals {
    runs: u64,
    steps: u64,
    acknowledged_writes: usize,
    unknown_writes: usize,
    operations: usize,
    undecided_keys: usize,
    revisions: usize,
    snapshots: u64,
    datagrams_lost: u64,
    datagrams_duplicated: u64,
    faults: BTreeMap<String, u64>,
    /// For each voter count, the number of runs that had it at some point.
    runs_by_voter_count: BTreeMap<usize, u64>,
    /// Number of runs that went through three, five and seven voters.
    runs_with_all_sizes: u64,
}

impl Totals {
    fn add(&mut self, outcome: &RunOutcome) {
        self.runs += 1;
        self.steps += outcome.steps;
        self.acknowledged_writes += outcome.acknowledged;
        self.unknown_writes += outcome.unknown;
        self.operations += outcome.linearizability.operations;
        self.undecided_keys += outcome.linearizability.undecided;
        self.revisions += outcome.watch_counts.0;
        self.snapshots += outcome.watch_counts.1;
        self.datagrams_lost += outcome.packet_faults.0;
        self.datagrams_duplicated += outcome.packet_faults.1;
        for (fault, count) in &outcome.faults {
            *self.faults.entry(format!("{fault:?}")).or_default() += count;
        }
        for size in &outcome.voter_counts {
            *self.runs_by_voter_count.entry(*size).or_default() += 1;
        }
        let has_all_sizes = [3, 5, 7]
            .iter()
            .all(|size| outcome.voter_counts.contains(size));
        self.runs_with_all_sizes += u64::from(has_all_sizes);
    }

    fn print(&self) {
        println!("runs: {}, each with its own seed", self.runs);
        println!("faults injected: {:?}", self.faults);
        println!(
            "datagrams lost: {}, duplicated: {}",
            self.datagrams_lost, self.datagrams_duplicated
        );
        println!(
            "runs by voter count reached: {:?}; {} reached three, five and seven",
            self.runs_by_voter_count, self.runs_with_all_sizes
        );
        println!("simulation steps: {}", self.steps);
        println!(
            "writes acknowledged: {}, unknown: {}; operations verified as linearizable: {}, keys undecided: {}",
            self.acknowledged_writes, self.unknown_writes, self.operations, self.undecided_keys
        );
        println!(
            "revisions seen by watchers: {}, snapshots sent to watchers: {}",
            self.revisions, self.snapshots
        );
    }
}
