//! Measures the CPU time that a zone spends on one more Kubernetes Service, first with 100 and then
//! with 1,000 Services. Fails if the second is more than twice the first.
//!
//! Run with `make bench-services`. The control planes are real and use mTLS. This process writes what
//! `torii-kube` would, and simulates the sidecars' xDS streams. Every sidecar can reach every Service.
//!
//! | Variable | Default | Meaning |
//! | --- | --- | --- |
//! | `TORII_BENCH_SERVICES` | 1,000 | Services in the second measurement |
//! | `TORII_BENCH_PROXIES` | 200 | Sidecars |
//! | `TORII_BENCH_WORKLOADS` | 20 | Deployments that the sidecars are replicas of, at most 100 |
//! | `TORII_BENCH_CHANGES` | 20 | Services added in each measurement |

use std::ops::Range;
use std::path::Path;
use std::time::Instant;

use torii_bench::pods;
use torii_bench::results::Results;
use torii_bench::sidecars::Sidecars;
use torii_bench::zone::{BenchResult, SidecarZone, env_number};
use torii_testing::proc_stats::{cpu_seconds, resident_mib};

/// Third octet of the loopback addresses, chosen so as not to conflict with a running demo.
const NET: u8 = 73;
/// Number of Services in the first measurement.
const BASELINE_SERVICES: usize = 100;
const MAX_RATIO: f64 = 2.0;
fn main() -> BenchResult<()> {
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime
        .worker_threads(2)
        .enable_all()
        .build()?
        .block_on(run())
}

async fn run() -> BenchResult<()> {
    let workloads = env_number("TORII_BENCH_WORKLOADS", 20).clamp(1, BASELINE_SERVICES);
    let proxies = env_number("TORII_BENCH_PROXIES", 200);
    let zone = SidecarZone::start(&torii_testing::torii_binary(), NET, workloads, proxies).await?;

    let changes = env_number("TORII_BENCH_CHANGES", 20);
    let first_end = BASELINE_SERVICES + changes;
    let services = env_number("TORII_BENCH_SERVICES", 1_000).max(first_end);
    let small = measure(&zone, 0..BASELINE_SERVICES, changes).await?;
    let large = measure(&zone, first_end..services, changes).await?;
    let mut results = Results::default();
    results.add("add_service_cpu_ms_small", small * 1000.0);
    results.add("add_service_cpu_ms_large", large * 1000.0);
    results.add("add_service_cpu_ratio", large / small);
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    results.write(&target.join("services.json"))?;
    zone.deployment.stop().await;
    if large > MAX_RATIO * small {
        return Err(format!("the ratio is above the target of {MAX_RATIO}").into());
    }
    Ok(())
}

/// Creates the Services with the `missing` numbers and connects the sidecars. Then adds `changes`
/// Services one at a time, and returns the zone's CPU seconds for each.
async fn measure(zone: &SidecarZone, missing: Range<usize>, changes: usize) -> BenchResult<f64> {
    let existing = missing.end;
    zone.write(missing.flat_map(pods::service).collect())
        .await?;
    zone.wait_until_idle().await?;
    let before = cpu_seconds(zone.pid)?;
    let sidecars = Sidecars::connect(&zone.deployment, &zone.clients).await?;
    sidecars.wait_for(existing - 1).await?;
    let idle = zone.wait_until_idle().await?;
    println!(
        "{existing} Services, {} sidecars: connected with {:.1} s of CPU, {:.0} MiB, idle {:.1} ms/s",
        zone.clients.len(),
        cpu_seconds(zone.pid)? - before,
        resident_mib(zone.pid)?,
        idle * 1000.0,
    );
    let before = cpu_seconds(zone.pid)?;
    let started = Instant::now();
    for number in existing..existing + changes {
        zone.write(pods::service(number).into()).await?;
        sidecars.wait_for(number).await?;
    }
    // Include the last ACKs and the status report.
    zone.wait_until_idle().await?;
    let cpu = cpu_seconds(zone.pid)? - before - idle * started.elapsed().as_secs_f64();
    Ok(cpu / changes as f64)
}
