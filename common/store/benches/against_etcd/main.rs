//! The store against etcd: three processes each, on the same disk, each write synced, the same client. Prints tables and
//! writes `target/bench/store.json`.
//!
//! `make bench-store` builds etcd and runs this; without etcd (`TORII_ETCD` names the program) there are no ratios. The
//! client is this process; our nodes are this program again ([`node`]), and answer as etcd does ([`api`]).
//! `TORII_BENCH_ONLY` runs one part: `race`, `scale` or `failover`. `TORII_BENCH_ROUNDS` (5), `TORII_BENCH_RESOURCES`
//! (100,000) and `TORII_BENCH_KILLS` (100) make it shorter.

mod api;
mod failover;
mod figures;
mod load;
mod node;
mod race;
mod scale;
mod site;

use std::error::Error;
use std::path::{Path, PathBuf};

use torii_store::Member;

use crate::figures::Figures;

/// Allocator, as in `torii`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    // `cargo test --benches` and `cargo bench -- --list` only look at what there is.
    if arguments
        .iter()
        .any(|argument| argument == "--list" || argument == "--test")
    {
        return Ok(());
    }
    let runtime = tokio::runtime::Runtime::new()?;
    match arguments.as_slice() {
        [role, name, folder, door, join, members @ ..] if role == "node" => {
            let members = members.chunks_exact(2);
            runtime.block_on(node::run(node::Start {
                name,
                folder: Path::new(folder),
                door,
                members: members
                    .map(|pair| Member::new(&pair[0], &pair[1]))
                    .collect(),
                join: join.parse()?,
            }))
        }
        _ => runtime.block_on(measure()),
    }
}

async fn measure() -> Result<(), Box<dyn Error>> {
    let etcd = std::env::var_os("TORII_ETCD").filter(|path| !path.is_empty());
    let etcd = etcd.map(PathBuf::from);
    let only = std::env::var("TORII_BENCH_ONLY").unwrap_or_default();
    let wanted = |part: &str| only.is_empty() || only == part;
    // The workspace's target folder, whatever folder the benchmark runs in. A temporary folder may be in memory, where
    // a sync costs nothing.
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    std::fs::create_dir_all(&target)?;
    let folder = || tempfile::tempdir_in(&target);
    let mut figures = Figures::default();
    println!(
        "values of {} bytes; both systems wait for fdatasync",
        load::VALUE
    );
    if wanted("race") {
        race::run(etcd.as_deref(), folder()?.path(), &mut figures).await?;
    }
    if wanted("scale") {
        scale::run(folder()?.path(), &mut figures).await?;
    }
    if wanted("failover") {
        failover::run(folder()?.path(), &mut figures).await?;
    }
    figures.write(&target.join("store.json"))?;
    Ok(())
}

/// A number from the environment.
fn setting(name: &str, otherwise: u64) -> Result<u64, Box<dyn Error>> {
    match std::env::var(name) {
        Ok(text) => text
            .parse()
            .map_err(|error| format!("{name} is {text:?}: {error}").into()),
        Err(_) => Ok(otherwise),
    }
}
