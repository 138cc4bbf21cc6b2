//! Benchmarks xDS at scale: rendering, incremental changes, fan-out and memory per stream. Prints
//! tables and writes `target/bench/xds.json`.
//!
//! Run with `make bench-xds`. A full render and a change to one of many routes are measured in this
//! process, from the mesh index to the bytes on the stream ([`generate`], [`change`]). Fan-out and
//! memory are measured on real global and zone control planes, to which this process opens
//! thousands of delta ADS streams over TLS ([`scale`]). This process's own CPU time is reported
//! separately.
//!
//! - `TORII_BENCH_STREAMS`: number of streams (default 10,000).
//! - `TORII_BENCH_PER_CONNECTION`: streams per connection (default 20).
//! - `TORII_BENCH_ONLY`: runs only one part: `generate`, `change` or `scale`.

mod change;
mod counters;
mod generate;
mod rounds;
mod scale;
mod scenario;

use std::error::Error;
use std::path::Path;

use torii_bench::results::Results;

fn main() -> Result<(), Box<dyn Error>> {
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let only = std::env::var("TORII_BENCH_ONLY").unwrap_or_default();
    let selected = |part: &str| only.is_empty() || only == part;
    let mut results = Results::default();
    if selected("generate") {
        generate::run(&mut results)?;
    }
    if selected("change") {
        change::run(&mut results)?;
    }
    if selected("scale") {
        scale::run(&mut results)?;
    }
    // Use the workspace's target directory, regardless of the working directory.
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    results.write(&target.join("xds.json"))?;
    Ok(())
}
