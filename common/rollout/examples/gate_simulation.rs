//! Feeds the health gate with simulated traffic, and prints its rates and times for `make bench-rollout`.
//!
//! The model is an assumption, and a harsh one: a canary with 100 requests per second and a control of
//! two replicas, 0.1% errors with drift, and every ten minutes a burst in the backend and one on each
//! replica. The strategy is the shipped one.

use std::collections::BTreeSet;
use std::error::Error;

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use rand_distr::{Binomial, LogNormal, Poisson};
use torii_api_types::rollout::{GateScope, RolloutZoneState as State};
use torii_resource::ResourceKey;
use torii_rollout::gate::{GateInput, HealthGate, ProxyCounts, StageGoal};
use torii_status_proto::traffic::v1::Counts;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const RUNS: u64 = 1_000;
const RATE: f64 = 100.0;
const BASELINE: usize = 60;
const BAKE: usize = 300;
const END: usize = 2_000;
/// Seconds from the end of a request until a rollback is in force.
const REACTION: usize = 2;

/// Returns the failing share of each second, for bursts that start every `interval` seconds on average.
fn bursts(rng: &mut StdRng, interval: f64, length: f64, low: f64, high: f64) -> Result<Vec<f64>> {
    let mut shares = vec![0.0_f64; END];
    for _ in 0..rng.sample(Poisson::new(END as f64 / interval)?) as usize {
        let start = rng.random_range(0..END);
        let length = rng.sample(LogNormal::new(length.ln(), 0.7)?).round() as usize;
        let level = rng.random_range(low.ln()..high.ln()).exp();
        for share in shares.iter_mut().skip(start).take(length.max(1)) {
            *share = share.max(level);
        }
    }
    Ok(shares)
}

fn backend(rng: &mut StdRng, has_outage: bool) -> Result<Vec<f64>> {
    let drift = LogNormal::new(-0.125, 0.5)?;
    let drift: Vec<f64> = (0..END / 30 + 2).map(|_| rng.sample(drift)).collect();
    let mut shares = bursts(rng, 600.0, 5.0, 0.05, 1.0)?;
    for (second, share) in shares.iter_mut().enumerate() {
        let (from, to) = (drift[second / 30], drift[second / 30 + 1]);
        *share = share.max(0.001 * (from + (to - from) * (second % 30) as f64 / 30.0));
    }
    if has_outage {
        let start = BASELINE + rng.random_range(0..BAKE - 20);
        shares[start..start + 120].fill(1.0);
    }
    Ok(shares)
}

fn requests(rng: &mut StdRng, is_canary: bool, failing: f64) -> Result<ProxyCounts> {
    let total = rng.sample(Poisson::new(if is_canary { RATE } else { 2.0 * RATE })?) as u64;
    let failed = rng.sample(Binomial::new(total, failing)?);
    Ok(ProxyCounts {
        proxy: is_canary.to_string(),
        is_canary,
        counts: Counts {
            outcomes: vec![total - failed, 0, 0, failed],
            ..Counts::default()
        },
    })
}

/// The result of a stage. Times are seconds since it began, or [`END`] for never.
struct Stage {
    has_passed: bool,
    first_rollback: usize,
    failed: usize,
}

/// Runs a stage of a change that breaks the share `fault` of the requests.
fn run(seed: u64, fault: f64, has_outage: bool) -> Result<Stage> {
    let rng = &mut StdRng::seed_from_u64(seed);
    let backend = backend(rng, has_outage)?;
    let canary = bursts(rng, 600.0, 10.0, 0.05, 0.5)?;
    let control = bursts(rng, 300.0, 10.0, 0.025, 0.25)?;
    let scope = GateScope {
        gateway: ResourceKey::new("Gateway", "", "edge.default"),
        port: Some(443),
    };
    let mut gate = HealthGate::new(BASELINE as u64, &BTreeSet::new());
    let (mut served_until, mut first_rollback, mut failed) = (0, END, END);
    for second in 0..END {
        if second == BASELINE {
            gate.start_stage(StageGoal {
                bake_seconds: BAKE as u64,
                min_requests: 300,
            });
        }
        if gate.serves_candidate() {
            served_until = second + 1 + REACTION;
        }
        let broken = if second < served_until { fault } else { 0.0 };
        let working = (1.0 - backend[second].max(canary[second])) * (1.0 - broken);
        let proxies = vec![
            requests(rng, true, 1.0 - working)?,
            requests(rng, false, backend[second].max(control[second]))?,
        ];
        gate.record(GateInput {
            scopes: [(scope.clone(), proxies)].into(),
            required: [scope.clone()].into(),
            is_complete: true,
        });
        match gate.state() {
            State::Baseline | State::Baking => {}
            State::RolledBack => first_rollback = first_rollback.min(served_until - BASELINE),
            State::Failed => {
                failed = served_until - BASELINE;
                break;
            }
            _ => break,
        }
    }
    Ok(Stage {
        has_passed: gate.state() == State::Passed,
        first_rollback,
        failed,
    })
}

fn runs(fault: f64, has_outage: bool) -> Result<Vec<Stage>> {
    (0..RUNS).map(|seed| run(seed, fault, has_outage)).collect()
}

fn share(stages: &[Stage], counts: impl Fn(&Stage) -> bool) -> f64 {
    stages.iter().filter(|own| counts(own)).count() as f64 / stages.len() as f64
}

fn median(stages: &[Stage], time: impl Fn(&Stage) -> usize) -> usize {
    let mut times = Vec::from_iter(stages.iter().map(time));
    *times.select_nth_unstable(stages.len() / 2).1
}

fn main() -> Result<()> {
    let (healthy, all) = (runs(0.0, false)?, runs(1.0, false)?);
    let (five, one) = (runs(0.05, false)?, runs(0.01, false)?);
    let figures = serde_json::json!({
        "runs": RUNS,
        "rollback_s": median(&all, |own| own.first_rollback),
        "verdict_s": median(&all, |own| own.failed),
        "caught_5_percent": share(&five, |own| own.first_rollback <= 10),
        "caught_1_percent": share(&one, |own| own.first_rollback <= 45),
        "stopped_100_percent": share(&all, |own| !own.has_passed),
        "stopped_5_percent": share(&five, |own| !own.has_passed),
        "stopped_1_percent": share(&one, |own| !own.has_passed),
        "healthy_stopped": share(&healthy, |own| !own.has_passed),
        "healthy_rolled_back": share(&healthy, |own| own.first_rollback < END),
        "outage_blamed": share(&runs(0.0, true)?, |own| !own.has_passed),
    });
    println!("{figures:#}");
    Ok(())
}
