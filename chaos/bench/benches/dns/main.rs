//! Names, from the write of a service to an answer in another zone. Prints figures and adds them to `target/bench/names.json`,
//! beside those of the DNS server.
//!
//! `cargo bench -p torii-cli --bench names`, or `make bench-names`. Two parts, of which `TORII_BENCH_ONLY` runs one:
//!
//! - `way`: a new service of one zone is asked for by name in the other, beside plain changes of a route: the whole way, and its
//!   end alone. Then requests between zones, beside the same without any control plane. An application's connections are led to its proxy by the kernel, so this
//!   part has a network of its own, which takes root. `TORII_BENCH_CHANGES` (100), `TORII_BENCH_REQUESTS` (4,000 a round).
//! - `scale`: many names and proxies in one zone. `TORII_BENCH_NAMES` (10,000), `TORII_BENCH_PROXIES` (1,000).

mod scale;
mod way;

use std::error::Error;
use std::path::Path;

use torii_bench::figures::Figures;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let has = |word: &str| arguments.iter().any(|argument| argument == word);
    // `cargo test --benches` and `cargo bench -- --list` only look at what there is.
    if has("--list") || has("--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let mut figures = Figures::default();
    if has(way::INSIDE) {
        way::run(&mut figures)?;
        return write(&figures);
    }
    let only = std::env::var("TORII_BENCH_ONLY").unwrap_or_default();
    let wanted = |part: &str| only.is_empty() || only == part;
    if wanted("way") {
        way::in_a_network()?;
    }
    if wanted("scale") {
        scale::run(&mut figures)?;
    }
    write(&figures)
}

/// Into the workspace's target folder, whatever folder the benchmark runs in.
fn write(figures: &Figures) -> Result<(), Box<dyn Error>> {
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    figures.write(&target.join("names.json"))?;
    Ok(())
}

/// A number that the user may have set.
fn number(variable: &str, default: usize) -> usize {
    let said = std::env::var(variable).ok();
    said.and_then(|text| text.parse().ok()).unwrap_or(default)
}
