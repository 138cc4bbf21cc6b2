//! Benchmarks the store against etcd. Each runs as three processes on the same disk, with every
//! write fsynced and the same client. Prints tables and writes `target/bench/store.json`.
//!
//! `make bench-store` builds etcd and runs this benchmark. `TORII_ETCD` is the path of the etcd
//! binary. Without it, no ratios are reported. This process is the client. It re-executes itself
//! for the Torii nodes ([`node`]), which serve a subset of etcd's API ([`api`]).
//!
//! `TORII_BENCH_ONLY` selects one part: `race` (the comparison with etcd), `scale` or `failover`.
//! Lower `TORII_BENCH_ROUNDS` (default 5), `TORII_BENCH_RESOURCES` (100,000) or `TORII_BENCH_KILLS`
//! (100) for a shorter run.
//!
//! `make bench-wan` runs two other parts, which need etcd and write `target/bench/wan.json`: `wan`
//! and `elections` ([`wan`]). `TORII_BENCH_SECONDS` (4) is the duration of each load, and
//! `TORII_BENCH_ELECTION_SECONDS` (600) is how long elections are counted.

mod api;
mod cluster;
mod failover;
mod load;
mod node;
mod race;
mod results;
mod scale;
mod wan;

use std::error::Error;
use std::path::{Path, PathBuf};

use torii_store::Member;

use crate::results::BenchResults;

/// Same allocator as the `torii` binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    // `cargo test --benches` and `cargo bench -- --list` only enumerate benchmarks.
    if arguments
        .iter()
        .any(|argument| argument == "--list" || argument == "--test")
    {
        return Ok(());
    }
    let runtime = tokio::runtime::Runtime::new()?;
    match arguments.as_slice() {
        [
            role,
            name,
            dir,
            client_address,
            peer_address,
            join,
            members @ ..,
        ] if role == "node" => {
            let (members, _) = members.as_chunks();
            runtime.block_on(node::run(node::NodeArgs {
                name,
                data_dir: Path::new(dir),
                client_address,
                peer_address,
                members: members
                    .iter()
                    .map(|[name, address]| Member::new(name, address))
                    .collect(),
                join: join.parse()?,
            }))
        }
        _ => runtime.block_on(measure()),
    }
}

async fn measure() -> Result<(), Box<dyn Error>> {
    let etcd = std::env::var_os("TORII_ETCD")
        .filter(|path| !path.is_empty())
        .map(PathBuf::from);
    let only = std::env::var("TORII_BENCH_ONLY").unwrap_or_default();
    let named = |part: &str| only.split(',').any(|named| named == part);
    let selected = |part: &str| only.is_empty() || named(part);
    // Use the workspace's target directory regardless of the working directory. The system temp
    // directory may be in memory, where fsync is free.
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    std::fs::create_dir_all(&target)?;
    let temp_dir = || tempfile::tempdir_in(&target);
    let mut results = BenchResults::default();
    println!(
        "values of {} bytes; both systems wait for fdatasync",
        load::VALUE_BYTES
    );
    if named("wan") || named("elections") {
        let etcd = etcd.ok_or("TORII_ETCD is not set: run `make bench-wan`")?;
        if named("wan") {
            wan::run(&etcd, temp_dir()?.path(), &mut results).await?;
        }
        if named("elections") {
            wan::count_elections(&etcd, temp_dir()?.path(), &mut results).await?;
        }
        return Ok(results.write(&target.join("wan.json"))?);
    }
    if selected("race") {
        race::run(etcd.as_deref(), temp_dir()?.path(), &mut results).await?;
    }
    if selected("scale") {
        scale::run(temp_dir()?.path(), &mut results).await?;
    }
    if selected("failover") {
        failover::run(temp_dir()?.path(), &mut results).await?;
    }
    results.write(&target.join("store.json"))?;
    Ok(())
}

/// Reads a number from an environment variable, or returns `default` if it is unset.
fn env_number(name: &str, default: u64) -> Result<u64, Box<dyn Error>> {
    match std::env::var(name) {
        Ok(text) => text
            .parse()
            .map_err(|error| format!("invalid {name} value {text:?}: {error}").into()),
        Err(_) => Ok(default),
    }
}
