//! Measures propagation latency from a write to the first changed gateway response, using release
//! builds of the demo's processes. Prints a table and writes `target/bench/propagation.json`.
//!
//! Part of `make bench`. To run it alone, use `cargo build --release -p torii-cli` and then
//! `cargo bench -p torii-bench --bench propagation`. `TORII_BENCH_CHANGES` sets the number of
//! changes per row (default 200).
//!
//! `TORII_BENCH_AGAINST=/path/to/older/torii` runs that binary in a second deployment and reports
//! ratios. Changes alternate between the two, so a temporary slowdown of the host affects both
//! equally.

mod rows;
mod setup;
mod stats;
mod usage;

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::rows::Change;
use crate::setup::{Bench, NET};
use crate::stats::Report;

/// Number of unrelated routes in the second half of the rows.
const OTHER_ROUTES: usize = 500;
/// Numbers of unrelated routes, each with the suffix of its result keys.
const ROWS: [(usize, &str); 2] = [(0, ""), (OTHER_ROUTES, "_500")];
/// Sampling period for idle resource usage.
const IDLE_PERIOD: Duration = Duration::from_secs(60);

fn main() -> Result<(), Box<dyn Error>> {
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let changes = std::env::var("TORII_BENCH_CHANGES")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(200);
    let mut report = Report::default();
    let bench = Bench::start(&runtime, &torii_testing::torii_binary(), NET)?;
    if let Some(older) = std::env::var_os("TORII_BENCH_AGAINST").map(PathBuf::from) {
        let older = Bench::start(&runtime, &older, NET + 1)?;
        run_comparison(&bench, &older, changes, &mut report)?;
        older.stop();
    } else {
        run_single(&bench, changes, &mut report)?;
    }
    bench.stop();
    report.print();
    // Use the workspace's target directory, regardless of the working directory.
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    report.write(&target.join("propagation.json"))?;
    Ok(())
}

/// Measures every row, its Envoy baseline, and idle resource usage.
fn run_single(
    bench: &Bench<'_>,
    changes: usize,
    report: &mut Report,
) -> Result<(), Box<dyn Error>> {
    for (other_routes, suffix) in ROWS {
        bench.add_other_routes(other_routes)?;
        let header = rows::run(bench, Change::Header, changes)?;
        let backend = rows::run(bench, Change::Backend, changes)?;
        let baseline = rows::run_baseline(bench, other_routes, changes)?;
        if other_routes == 0 {
            report.add_quantiles("commit", "", &header.commits);
        }
        report.add_quantiles("header", suffix, &header.latencies);
        report.add_quantiles("backend", suffix, &backend.latencies);
        report.add_quantiles("backend_floor", suffix, &baseline.latencies);
        report.add_unexpected("header", &header);
        report.add_unexpected("backend", &backend);
        report.add_unexpected("floor", &baseline);
    }
    report.add_idle(&usage::measure_idle(bench, IDLE_PERIOD)?);
    Ok(())
}

/// Measures the same rows and the memory of a zone for two binaries and reports their ratios.
fn run_comparison(
    bench: &Bench<'_>,
    older: &Bench<'_>,
    changes: usize,
    report: &mut Report,
) -> Result<(), Box<dyn Error>> {
    for (other_routes, suffix) in ROWS {
        bench.add_other_routes(other_routes)?;
        older.add_other_routes(other_routes)?;
        let [header, before] = rows::run_interleaved([bench, older], Change::Header, changes)?;
        if other_routes == 0 {
            report.add_ratio("commit", "", &header.commits, &before.commits);
        }
        report.add_ratio("header", suffix, &header.latencies, &before.latencies);
        report.add_unexpected("header", &header);
        let [backend, before] = rows::run_interleaved([bench, older], Change::Backend, changes)?;
        report.add_ratio("backend", suffix, &backend.latencies, &before.latencies);
        report.add_unexpected("backend", &backend);
        report.add_zone_rss(suffix, usage::zone_rss(bench)?, usage::zone_rss(older)?);
    }
    Ok(())
}
