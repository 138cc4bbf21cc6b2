//! Benchmarks hostname propagation and scale. Prints the results and merges them into
//! `target/bench/names.json`, which also holds the DNS server's results.
//!
//! Run with `make bench-dns`. Set `TORII_BENCH_ONLY` to run only one of the two parts:
//!
//! - `propagation`: time until a new service in one zone responds under its hostname in the other
//!   zone, compared with a plain route change. Both are timed end to end and for the last hop
//!   alone. Also compares cross-zone request latency with and without running control planes. The
//!   kernel redirects connections to the sidecar, so this part runs in its own network namespace
//!   and requires root. Configured by `TORII_BENCH_CHANGES` (default 100) and
//!   `TORII_BENCH_REQUESTS` (default 4,000 per round).
//! - `scale`: many hostnames and proxies in one zone. Configured by `TORII_BENCH_NAMES` (default
//!   10,000) and `TORII_BENCH_PROXIES` (default 1,000).

mod propagation;
mod scale;

use std::error::Error;
use std::path::Path;

use torii_bench::results::Results;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let has_flag = |flag: &str| arguments.iter().any(|argument| argument == flag);
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if has_flag("--list") || has_flag("--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let mut results = Results::default();
    if has_flag(propagation::IN_NAMESPACE_FLAG) {
        propagation::run(&mut results)?;
        return write_results(&results);
    }
    let only = std::env::var("TORII_BENCH_ONLY").unwrap_or_default();
    let selected = |part: &str| only.is_empty() || only == part;
    if selected("propagation") {
        propagation::run_in_namespace()?;
    }
    if selected("scale") {
        scale::run(&mut results)?;
    }
    write_results(&results)
}

/// Writes the results to the workspace's target directory, regardless of the working directory.
fn write_results(results: &Results) -> Result<(), Box<dyn Error>> {
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    results.write(&target.join("names.json"))?;
    Ok(())
}

/// Reads a number from an environment variable, or returns `default`.
fn env_number(variable: &str, default: usize) -> usize {
    let value = std::env::var(variable).ok();
    value.and_then(|text| text.parse().ok()).unwrap_or(default)
}
