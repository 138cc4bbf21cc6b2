//! Measures what a gateway costs: Envoy's CPU time per request, the latency of a change among many
//! routes, and the memory of the agent and of Envoy. Prints the medians and writes
//! `target/bench/dataplane.json`.
//!
//! Run it with `make bench-dataplane`. The candidates alternate, so that a temporary slowdown of the
//! host affects all of them.
//!
//! - `TORII_BENCH_AGAINST`: the older `torii` binary.
//! - `TORII_BENCH_ONLY`: a comma-separated list of the [`PARTS`] to run.
//! - `TORII_BENCH_ROUNDS`: the number of rounds (default 7).
//! - `TORII_BENCH_ROUTES`: the number of routes or clusters in the large cases (default 5,000).

mod change;
mod deployment;
mod documents;
mod memory;
mod request;

use std::error::Error;
use std::path::{Path, PathBuf};

use tokio::runtime::Runtime;

use torii_bench::results::{Results, quantile};

type Fallible<T> = Result<T, Box<dyn Error>>;
type Part = fn(&Run, &mut Results) -> Fallible<()>;

/// The parts of the benchmark, each named by its main result.
const PARTS: [(&str, Part); 5] = [
    ("request_cpu_ratio", request::default_gateway),
    ("request_cpu_5000_ratio", request::large_table),
    ("change_5000_hosts_ratio", change::many_hosts),
    ("agent_memory_ratio", memory::agent),
    ("envoy_memory_5000_ratio", memory::envoy),
];

/// The settings that all parts share.
struct Run {
    runtime: Runtime,
    envoy: PathBuf,
    current: PathBuf,
    older: PathBuf,
    rounds: usize,
    routes: usize,
}

fn main() -> Fallible<()> {
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    let Some(older) = std::env::var_os("TORII_BENCH_AGAINST") else {
        eprintln!("skipped, because TORII_BENCH_AGAINST is not set. Run `make bench-dataplane`");
        return Ok(());
    };
    torii_auth::tls::install_provider();
    let envoy = std::env::var_os("TORII_ENVOY").map(PathBuf::from);
    let run = Run {
        runtime: Runtime::new()?,
        envoy: torii_agent::find_envoy(envoy.as_deref())?,
        current: torii_testing::torii_binary(),
        older: older.into(),
        rounds: number("TORII_BENCH_ROUNDS", 7)?,
        routes: number("TORII_BENCH_ROUTES", 5000)?,
    };
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench/dataplane.json");
    let mut results = Results::default();
    for part in selected_parts()? {
        part(&run, &mut results)?;
        results.write(&file)?;
    }
    Ok(())
}

fn selected_parts() -> Fallible<Vec<Part>> {
    let Ok(only) = std::env::var("TORII_BENCH_ONLY") else {
        return Ok(PARTS.map(|(_, part)| part).into());
    };
    let find = |name: &str| {
        let found = PARTS.into_iter().find(|(key, _)| *key == name);
        let keys = PARTS.map(|(key, _)| key).join(", ");
        let unknown = || format!("invalid TORII_BENCH_ONLY: {name} is not one of {keys}");
        Ok(found.ok_or_else(unknown)?.1)
    };
    only.split(',').map(find).collect()
}

fn number(name: &str, default: usize) -> Fallible<usize> {
    let Ok(text) = std::env::var(name) else {
        return Ok(default);
    };
    let number = text.parse().ok().filter(|number| *number > 0);
    Ok(number.ok_or_else(|| format!("invalid {name}: must be a positive integer"))?)
}

/// The value of each of `N` candidates in each round.
struct Rounds<const N: usize>(Vec<[f64; N]>);

impl<const N: usize> Rounds<N> {
    fn measure(run: &Run, mut round: impl FnMut() -> Fallible<[f64; N]>) -> Fallible<Self> {
        let rounds = (0..run.rounds).map(|_| round().inspect(|values| eprintln!("  {values:.1?}")));
        rounds.collect::<Fallible<_>>().map(Self)
    }

    /// Returns the median over the rounds of `value`.
    fn median(&self, value: impl Fn([f64; N]) -> f64) -> f64 {
        let mut values: Vec<f64> = self.0.iter().copied().map(value).collect();
        values.sort_by(f64::total_cmp);
        quantile(&values, 0.5)
    }
}
