//! xDS at scale: what it costs to generate, to change, to fan out and to hold. Prints tables and writes
//! `target/bench/xds.json`.
//!
//! `cargo bench -p torii-cli --bench xds`, or `make bench-xds`. Generation and the change of one route of many run in this
//! process, from the mesh index to the bytes of the stream ([`generate`], [`change`]). Fan-out and memory are measured on
//! a real global and a real zone, to which this process opens thousands of real delta ADS streams over TLS
//! ([`scale`], [`client`]); what this process itself uses is shown apart. `TORII_BENCH_STREAMS` changes how many streams
//! there are (10,000), `TORII_BENCH_PER_CONNECTION` how many of them share a connection (20), `TORII_BENCH_ONLY` runs one
//! part: `generate`, `change` or `scale`.

mod change;
mod generate;
mod rounds;
mod scale;
mod seen;
mod world;

use std::error::Error;
use std::path::Path;

use torii_bench::figures::Figures;

fn main() -> Result<(), Box<dyn Error>> {
    // `cargo test --benches` and `cargo bench -- --list` only look at what there is.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let only = std::env::var("TORII_BENCH_ONLY").unwrap_or_default();
    let wanted = |part: &str| only.is_empty() || only == part;
    let mut figures = Figures::default();
    if wanted("generate") {
        generate::run(&mut figures)?;
    }
    if wanted("change") {
        change::run(&mut figures)?;
    }
    if wanted("scale") {
        scale::run(&mut figures)?;
    }
    // The workspace's target folder, whatever folder the benchmark runs in.
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    figures.write(&target.join("xds.json"))?;
    Ok(())
}
