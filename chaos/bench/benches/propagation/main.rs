//! Propagation: how long a change takes from the write to a gateway's first changed answer, on the real processes of
//! the demo, in release builds. Prints a table and writes `target/bench/propagation.json`.
//!
//! `cargo bench -p torii-cli --bench propagation`; `TORII_BENCH_CHANGES` changes how many changes a row has (200).
//! `TORII_BENCH_AGAINST=/path/to/older/torii` has that program take the same changes in turn in a site of its own, and gives
//! ratios: a machine that is slower for a while is so for both.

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

/// Other routes in the second half of the rows.
const OTHERS: usize = 500;
/// Numbers of other routes, each with the ending of its figures' names.
const ROWS: [(usize, &str); 2] = [(0, ""), (OTHERS, "_500")];
/// Time for which idle processes are watched.
const IDLE: Duration = Duration::from_secs(60);

fn main() -> Result<(), Box<dyn Error>> {
    // `cargo test --benches` and `cargo bench -- --list` only look at what there is.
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
        against(&bench, &older, changes, &mut report)?;
        older.stop();
    } else {
        alone(&bench, changes, &mut report)?;
    }
    bench.stop();
    report.print();
    // The workspace's target folder, whatever folder the benchmark runs in.
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    report.write(&target.join("propagation.json"))?;
    Ok(())
}

/// Every row, a floor for each, and what idle processes use.
fn alone(bench: &Bench<'_>, changes: usize, report: &mut Report) -> Result<(), Box<dyn Error>> {
    for (others, suffix) in ROWS {
        bench.others(others)?;
        let header = rows::run(bench, Change::Header, changes)?;
        let backend = rows::run(bench, Change::Backend, changes)?;
        let floor = rows::floor(bench, others, changes)?;
        if others == 0 {
            report.quantiles("commit", "", &header.commits);
        }
        report.quantiles("header", suffix, &header.seen);
        report.quantiles("backend", suffix, &backend.seen);
        report.quantiles("backend_floor", suffix, &floor.seen);
        report.wrong("header", &header);
        report.wrong("backend", &backend);
        report.wrong("floor", &floor);
    }
    report.idle(&usage::idle(bench, IDLE)?);
    Ok(())
}

/// The same rows for two programs.
fn against(
    bench: &Bench<'_>,
    older: &Bench<'_>,
    changes: usize,
    report: &mut Report,
) -> Result<(), Box<dyn Error>> {
    for (others, suffix) in ROWS {
        bench.others(others)?;
        older.others(others)?;
        let [header, before] = rows::in_turn([bench, older], Change::Header, changes)?;
        if others == 0 {
            report.ratio("commit", "", &header.commits, &before.commits);
        }
        report.ratio("header", suffix, &header.seen, &before.seen);
        report.wrong("header", &header);
        let [backend, before] = rows::in_turn([bench, older], Change::Backend, changes)?;
        report.ratio("backend", suffix, &backend.seen, &before.seen);
        report.wrong("backend", &backend);
    }
    Ok(())
}
