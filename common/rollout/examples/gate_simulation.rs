//! Feeds the health gate with simulated traffic, and prints its rates and times for `make bench-rollout`.
//!
//! The model is an assumption, and a harsh one: a canary with 100 requests per second and a control of
//! two replicas, 0.1% errors with drift, and every ten minutes a burst in the backend and one on each
//! replica. The strategy is the shipped one.
//!
//! With 100 changed routes, the same requests are spread over them by Zipf's law, so the smallest has one in
//! five seconds. Each answers up to 30% of its requests with client errors, in both versions.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;

use rand::distr::weighted::WeightedIndex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rand_distr::{Binomial, LogNormal, Poisson};
use torii_api_types::rollout::{GateScope, RolloutZoneState as State, ScopePart};
use torii_api_types::traffic::{OutcomeCounts, count_request};
use torii_resource::ResourceKey;
use torii_rollout::gate::{GateInput, HealthGate, ProxyCounts, StageGoal};
use torii_status_proto::traffic::v1::{Counts, Outcome};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const RUNS: u64 = 1_000;
const ROUTES: usize = 100;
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
        let from = drift[second / 30];
        let to = drift[second / 30 + 1];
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

/// What a change does.
#[derive(Clone, Copy)]
enum Change {
    /// It breaks this share of the requests.
    Breaks(f64),
    /// It changes [`ROUTES`] routes, of which the smallest may then answer 404.
    ManyRoutes { breaks_smallest: bool },
}

/// Spreads the requests of a port over the routes, and adds their client errors to both.
fn spread(
    rng: &mut StdRng,
    port: &GateScope,
    proxies: &mut [ProxyCounts],
    is_smallest_broken: bool,
) -> Result<BTreeMap<GateScope, Vec<ProxyCounts>>> {
    let ranks = WeightedIndex::<f64>::new((1..=ROUTES).map(|rank| 1.0 / rank as f64))?;
    let mut scopes = BTreeMap::<_, Vec<_>>::new();
    for proxy in proxies {
        let outcomes = OutcomeCounts::from(&std::mem::take(&mut proxy.counts));
        let mut by_route = BTreeMap::<usize, Counts>::new();
        for request in 0..outcomes.requests() {
            let route: usize = rng.sample(&ranks);
            let is_broken = is_smallest_broken && proxy.is_canary && route == ROUTES - 1;
            let outcome = if request < outcomes.errors() {
                Outcome::ServerError
            } else if is_broken || rng.random_bool([0.0, 0.01, 0.3, 0.05][route % 4]) {
                Outcome::ClientError
            } else {
                Outcome::Success
            };
            count_request(&mut proxy.counts, outcome, None);
            count_request(by_route.entry(route).or_default(), outcome, None);
        }
        for (route, counts) in by_route {
            let name = format!("route-{route}.default");
            let scope = GateScope {
                gateway: port.gateway.clone(),
                port: None,
                part: Some(ScopePart::Rule {
                    route: ResourceKey::new("HTTPRoute", "", name.as_str()),
                    rule: 0,
                    path: "/".to_owned(),
                }),
            };
            scopes.entry(scope).or_default().push(ProxyCounts {
                proxy: proxy.proxy.clone(),
                is_canary: proxy.is_canary,
                counts,
            });
        }
    }
    Ok(scopes)
}

/// The result of a stage. Times are seconds since it began, or [`END`] for never.
struct Stage {
    has_passed: bool,
    first_rollback: usize,
    failed: usize,
}

/// Runs a stage of a change.
fn run(seed: u64, change: Change, has_outage: bool) -> Result<Stage> {
    let rng = &mut StdRng::seed_from_u64(seed);
    let backend = backend(rng, has_outage)?;
    let canary = bursts(rng, 600.0, 10.0, 0.05, 0.5)?;
    let control = bursts(rng, 300.0, 10.0, 0.025, 0.25)?;
    let scope = GateScope {
        gateway: ResourceKey::new("Gateway", "", "edge.default"),
        port: Some(443),
        part: None,
    };
    let mut gate = HealthGate::new(BASELINE as u64, &BTreeSet::new());
    let mut served_until = 0;
    let mut first_rollback = END;
    let mut failed = END;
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
        let is_served = second < served_until;
        let broken = match change {
            Change::Breaks(fault) if is_served => fault,
            _ => 0.0,
        };
        let working = (1.0 - backend[second].max(canary[second])) * (1.0 - broken);
        let mut proxies = vec![
            requests(rng, true, 1.0 - working)?,
            requests(rng, false, backend[second].max(control[second]))?,
        ];
        let mut scopes = match change {
            Change::Breaks(_) => BTreeMap::new(),
            Change::ManyRoutes { breaks_smallest } => {
                spread(rng, &scope, &mut proxies, breaks_smallest && is_served)?
            }
        };
        scopes.insert(scope.clone(), proxies);
        gate.record(GateInput {
            scopes,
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
    (0..RUNS)
        .map(|seed| run(seed, Change::Breaks(fault), has_outage))
        .collect()
}

fn runs_with_routes(breaks_smallest: bool, has_outage: bool) -> Result<Vec<Stage>> {
    let change = Change::ManyRoutes { breaks_smallest };
    (0..RUNS)
        .map(|seed| run(seed, change, has_outage))
        .collect()
}

fn share(stages: &[Stage], counts: impl Fn(&Stage) -> bool) -> f64 {
    stages.iter().filter(|stage| counts(stage)).count() as f64 / stages.len() as f64
}

fn median(stages: &[Stage], time: impl Fn(&Stage) -> usize) -> usize {
    let mut times: Vec<_> = stages.iter().map(time).collect();
    *times.select_nth_unstable(stages.len() / 2).1
}

fn main() -> Result<()> {
    let healthy = runs(0.0, false)?;
    let all = runs(1.0, false)?;
    let five = runs(0.05, false)?;
    let one = runs(0.01, false)?;
    let many = runs_with_routes(false, false)?;
    let figures = serde_json::json!({
        "runs": RUNS,
        "rollback_s": median(&all, |stage| stage.first_rollback),
        "verdict_s": median(&all, |stage| stage.failed),
        "caught_5_percent": share(&five, |stage| stage.first_rollback <= 10),
        "caught_1_percent": share(&one, |stage| stage.first_rollback <= 45),
        "stopped_100_percent": share(&all, |stage| !stage.has_passed),
        "stopped_5_percent": share(&five, |stage| !stage.has_passed),
        "stopped_1_percent": share(&one, |stage| !stage.has_passed),
        "healthy_stopped": share(&healthy, |stage| !stage.has_passed),
        "healthy_rolled_back": share(&healthy, |stage| stage.first_rollback < END),
        "outage_blamed": share(&runs(0.0, true)?, |stage| !stage.has_passed),
        "healthy_stopped_100_routes": share(&many, |stage| !stage.has_passed),
        "healthy_rolled_back_100_routes": share(&many, |stage| stage.first_rollback < END),
        "outage_blamed_100_routes": share(&runs_with_routes(false, true)?, |stage| !stage.has_passed),
        "stopped_smallest_of_100_routes": share(&runs_with_routes(true, false)?, |stage| !stage.has_passed),
    });
    println!("{figures:#}");
    Ok(())
}
