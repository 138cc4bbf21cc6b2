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

mod documents;
mod sidecars;

use std::error::Error;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use torii_bench::results::Results;
use torii_local::{Playground, PlaygroundOptions};
use torii_testing::proc_stats::{cpu_seconds, resident_mib};

use sidecars::Sidecars;

const ZONE: &str = "east";
/// Third octet of the loopback addresses, chosen so as not to conflict with a running demo.
const NET: u8 = 73;
/// Number of Services in the first measurement.
const BASELINE_SERVICES: usize = 100;
const MAX_RATIO: f64 = 2.0;
/// Number of documents per write, as in `torii-kube`.
const BATCH_SIZE: usize = 200;
/// The zone counts as idle if it uses less than `IDLE_CPU_SHARE` of a core for this long.
const IDLE_WINDOW: Duration = Duration::from_secs(4);
const IDLE_CPU_SHARE: f64 = 0.03;
/// Timeout for every wait. An unoptimized zone takes minutes to configure the sidecars.
const TIMEOUT: Duration = Duration::from_secs(1800);

type Outcome<T> = Result<T, Box<dyn Error>>;

fn main() -> Outcome<()> {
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

async fn run() -> Outcome<()> {
    let binary = torii_testing::torii_binary();
    let options = PlaygroundOptions::new(&binary).nodes(1).zones(&[ZONE]);
    let mut options = options.without_gateways();
    (options.net, options.apps) = (Some(NET), false);
    let playground = Playground::start(options).await?;
    let pid = playground.zone(ZONE)?.control_plane.id().await;
    let pid = pid.ok_or("zone control plane is not running")?;
    playground.apply(documents::MESH).await?;
    let workloads = env_number("TORII_BENCH_WORKLOADS", 20).clamp(1, BASELINE_SERVICES);
    let proxies = 0..env_number("TORII_BENCH_PROXIES", 200);
    let pods: Vec<_> = proxies
        .map(|n| (n % workloads, 1 + n / workloads))
        .collect();
    let zone = Zone {
        playground,
        pid,
        clients: pods
            .iter()
            .copied()
            .map(documents::dataplane_name)
            .collect(),
    };
    zone.write(pods.into_iter().map(documents::dataplane).collect())
        .await?;

    let changes = env_number("TORII_BENCH_CHANGES", 20);
    let first_end = BASELINE_SERVICES + changes;
    let services = env_number("TORII_BENCH_SERVICES", 1_000).max(first_end);
    let small = zone.measure(0..BASELINE_SERVICES, changes).await?;
    let large = zone.measure(first_end..services, changes).await?;
    let mut results = Results::default();
    results.add("add_service_cpu_ms_small", small * 1000.0);
    results.add("add_service_cpu_ms_large", large * 1000.0);
    results.add("add_service_cpu_ratio", large / small);
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    results.write(&target.join("services.json"))?;
    zone.playground.stop().await;
    if large > MAX_RATIO * small {
        return Err(format!("the ratio is above the target of {MAX_RATIO}").into());
    }
    Ok(())
}

/// The zone under test.
struct Zone {
    playground: Playground,
    pid: u32,
    /// Names of the Dataplanes whose sidecars connect.
    clients: Vec<String>,
}

impl Zone {
    /// Creates the Services with the `missing` numbers and connects the sidecars. Then adds `changes`
    /// Services one at a time, and returns the zone's CPU seconds for each.
    async fn measure(&self, missing: Range<usize>, changes: usize) -> Outcome<f64> {
        let existing = missing.end;
        self.write(missing.flat_map(documents::service).collect())
            .await?;
        self.wait_until_idle().await?;
        let before = cpu_seconds(self.pid)?;
        let sidecars = Sidecars::connect(&self.playground, &self.clients).await?;
        sidecars.wait_for(existing - 1).await?;
        let idle = self.wait_until_idle().await?;
        println!(
            "{existing} Services, {} sidecars: connected with {:.1} s of CPU, {:.0} MiB, idle {:.1} ms/s",
            self.clients.len(),
            cpu_seconds(self.pid)? - before,
            resident_mib(self.pid)?,
            idle * 1000.0,
        );
        let (before, started) = (cpu_seconds(self.pid)?, Instant::now());
        for number in existing..existing + changes {
            self.write(documents::service(number).into()).await?;
            sidecars.wait_for(number).await?;
        }
        // Include the last ACKs and the status report.
        self.wait_until_idle().await?;
        let cpu = cpu_seconds(self.pid)? - before - idle * started.elapsed().as_secs_f64();
        Ok(cpu / changes as f64)
    }

    async fn write(&self, documents: Vec<String>) -> Outcome<()> {
        let client = self.playground.zone_client(ZONE)?;
        for batch in documents.chunks(BATCH_SIZE) {
            client
                .apply(batch.join("\n---\n"), |n, _| n.to_string())
                .await?;
        }
        Ok(())
    }

    /// Waits until the zone is idle, and returns the share of a core that it then uses.
    async fn wait_until_idle(&self) -> Outcome<f64> {
        let started = Instant::now();
        while started.elapsed() < TIMEOUT {
            let before = cpu_seconds(self.pid)?;
            tokio::time::sleep(IDLE_WINDOW).await;
            let share = (cpu_seconds(self.pid)? - before) / IDLE_WINDOW.as_secs_f64();
            if share < IDLE_CPU_SHARE {
                return Ok(share);
            }
        }
        Err("timed out waiting for the zone to become idle".into())
    }
}

/// Reads a number from an environment variable, or returns `default`.
fn env_number(variable: &str, default: usize) -> usize {
    let value = std::env::var(variable).ok();
    value.and_then(|text| text.parse().ok()).unwrap_or(default)
}
