//! Black-box tests of what Torii reports. They generate scenarios from seeds, and send real requests
//! through real Envoys.
//!
//! - `make test-status` injects faults of the environment, and checks every surface. See
//!   [`environment`].
//! - `make test-status-changes` generates sequences of changes and faults, and checks
//!   `torii apply --wait`, `torii status --check` and `torii explain` after each. See [`runner`].
//!
//! The expected verdict comes from the requests alone. Reporting success while they fail is a false
//! green, and reporting failure while they succeed is a false red.
//!
//! | Variable | Meaning |
//! | --- | --- |
//! | `TORII_STATUS_SEED` | First seed. If set, the default is to run only this scenario, or its round. |
//! | `TORII_STATUS_SCENARIOS` | Number of consecutive seeds. |
//! | `TORII_STATUS_MESHES` | Number of sequences of changes that run at a time, each in its own mesh. |
//! | `TORII_STATUS_UNTIMED` | If 1, `make test-status` has generous deadlines and writes no results. |

#![expect(clippy::unwrap_used, reason = "tests and test helpers")]

mod application;
mod certificates;
mod client;
mod documents;
mod environment;
mod generator;
mod mesh;
mod model;
mod oracle;
mod runner;
mod site;

use std::sync::Mutex;
use std::time::Instant;

use futures::future::join_all;

use crate::environment::{Limits, ROUND_SIZE};
use crate::mesh::TestMesh;
use crate::runner::Tally;
use crate::site::Site;

/// Seeds of the short form. Their first faults are one of each family.
const SHORT_SEEDS: [u64; 6] = [21, 1, 3, 6, 13, 23];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn verdicts_match_requests_in_fixed_scenarios() {
    let tally = run(SHORT_SEEDS.to_vec(), 3).await;
    assert!(tally.has_both_verdicts(), "a verdict was never tested");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by `make test-status-changes`"]
async fn verdicts_match_requests_in_generated_scenarios() {
    let seed = number("TORII_STATUS_SEED");
    let default_count = if seed.is_some() { 1 } else { 200 };
    let count = number("TORII_STATUS_SCENARIOS").unwrap_or(default_count);
    let meshes = number("TORII_STATUS_MESHES").unwrap_or(8).min(count);
    let first = seed.unwrap_or(0);
    run((first..first + count).collect(), meshes.try_into().unwrap()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy, root"]
async fn surfaces_follow_faults_in_first_round() {
    let report = environment::run(0..ROUND_SIZE, Limits::UNTIMED).await;
    report.assert_no_violations();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by `make test-status`"]
async fn surfaces_follow_faults_in_generated_rounds() {
    let seed = number("TORII_STATUS_SEED");
    let default_count = if seed.is_some() { 1 } else { 300 };
    let count = number("TORII_STATUS_SCENARIOS").unwrap_or(default_count);
    let [first, count] = [seed.unwrap_or(0), count].map(|value| usize::try_from(value).unwrap());
    let is_timed = number("TORII_STATUS_UNTIMED") != Some(1);
    let limits = if is_timed {
        Limits::TIMED
    } else {
        Limits::UNTIMED
    };
    let report = environment::run(first..first + count, limits).await;
    if is_timed {
        report.write();
    }
    report.assert_no_violations();
}

/// Reads an environment variable.
fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok().filter(|text| !text.is_empty())?;
    Some(text.parse().unwrap())
}

/// Runs the scenarios on one control plane. Each mesh takes the next seed when it is done with the
/// last, and keeps its proxies.
///
/// # Panics
/// Panics if a verdict was wrong.
async fn run(seeds: Vec<u64>, meshes: u8) -> Tally {
    let started = Instant::now();
    let mut site = Site::start(meshes).await;
    let (seeds, tally) = (Mutex::new(seeds.into_iter()), Mutex::new(Tally::default()));
    let next_seed = || seeds.lock().unwrap().next();
    let workers = (0..meshes).map(async |index| {
        let mut mesh = TestMesh::start(&site, index).await;
        while let Some(seed) = next_seed() {
            Box::pin(runner::run_scenario(&mut mesh, seed, &tally)).await;
        }
    });
    join_all(workers).await;
    site.deployment.check().await.unwrap();
    let tally = tally.into_inner().unwrap();
    println!("{tally}in {} s", started.elapsed().as_secs());
    assert!(
        tally.failed_seeds.is_empty(),
        "wrong verdicts for seeds {:?}. Replay one with `make test-status-changes SEED=n`. The logs are in {}",
        tally.failed_seeds,
        site.deployment.keep_files().display()
    );
    tally
}
