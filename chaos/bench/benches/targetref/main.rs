//! Measures what targetRef policies cost: the latency of a changed MeshHTTPRoute against that of a
//! changed MeshGatewayRoute, and the zone's CPU time for a policy of one service against a mesh-wide
//! one. Prints the medians and writes `target/bench/targetref.json`.
//!
//! Run it with `make bench-targetref`. The candidates alternate.
//!
//! | Variable | Default | Meaning |
//! | --- | --- | --- |
//! | `TORII_BENCH_ROUNDS` | 7 | Rounds of each measurement |
//! | `TORII_BENCH_ROUTES` | 500 | Routes of each gateway |
//! | `TORII_BENCH_PROXIES` | 1,000 | Sidecars, ten for each Service |

mod narrow_policy;
mod route_change;

use std::path::Path;

use torii_bench::results::{Results, quantile};
use torii_bench::zone::{BenchResult, env_number};

fn main() -> BenchResult<()> {
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let runtime = tokio::runtime::Runtime::new()?;
    let rounds = env_number("TORII_BENCH_ROUNDS", 7).max(1);
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench/targetref.json");
    let mut results = Results::default();
    route_change::measure(&runtime, rounds, &mut results)?;
    results.write(&file)?;
    runtime.block_on(narrow_policy::measure(rounds, &mut results))?;
    Ok(results.write(&file)?)
}

/// Returns the median of `value` over the rounds.
fn median<T>(rounds: &[T], value: impl Fn(&T) -> f64) -> f64 {
    let mut values: Vec<f64> = rounds.iter().map(value).collect();
    values.sort_by(f64::total_cmp);
    quantile(&values, 0.5)
}
