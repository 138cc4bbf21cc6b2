//! Measures what roles cost, and what one client's bad input costs the others. Prints the results
//! and writes `target/bench/access.json`.
//!
//! Run it with `make bench-access`. The two sides of each ratio of times alternate, and take turns
//! at going first.
//!
//! | Variable | Default | Meaning |
//! | --- | --- | --- |
//! | `TORII_BENCH_ONLY` | All | A comma-separated list of the [`PARTS`] to run |
//! | `TORII_BENCH_ROUNDS` | 10 | Pairs of lists and of applies. Changes have 5 times as many, and writes 50 times. |
//! | `TORII_BENCH_BINARY` | The release build | The `torii` binary to measure |

mod bystander;
#[path = "../shared/many_routes.rs"]
mod many_routes;
mod message_memory;
mod roles;

use std::path::{Path, PathBuf};

use torii_bench::results::Results;
use torii_bench::zone::{BenchResult, env_number};

const PARTS: &str = "roles,message_memory_ratio,bystander_change_ratio";

fn main() -> BenchResult<()> {
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let rounds = env_number("TORII_BENCH_ROUNDS", 10).max(1);
    let binary = std::env::var_os("TORII_BENCH_BINARY")
        .map_or_else(torii_testing::torii_binary, PathBuf::from);
    let parts = std::env::var("TORII_BENCH_ONLY").unwrap_or_else(|_| PARTS.to_owned());
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench/access.json");
    let runtime = tokio::runtime::Runtime::new()?;
    let mut results = Results::default();
    for part in parts.split(',') {
        match part {
            "roles" => runtime.block_on(roles::measure(&mut results, &binary, rounds))?,
            "message_memory_ratio" => {
                runtime.block_on(message_memory::measure(&mut results, &binary))?
            }
            "bystander_change_ratio" => {
                runtime.block_on(bystander::measure(&mut results, rounds))?
            }
            _ => {
                return Err(
                    format!("invalid TORII_BENCH_ONLY: {part} is not one of {PARTS}").into(),
                );
            }
        }
        results.write(&file)?;
    }
    Ok(())
}
