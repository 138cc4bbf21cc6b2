//! Measures how unauthenticated traffic affects configuration propagation.
//!
//! Times changes from the write to the gateway twice: on an otherwise idle deployment, and while
//! unauthenticated connections are held open and rejected calls arrive. Memory growth is reported
//! net of what the same number of changes costs without that traffic. Runs real processes once,
//! prints a table and writes `target/bench/hostile.json`.
//!
//! Part of `make bench`. To run it alone, use `cargo build --release -p torii-cli` and then
//! `cargo bench -p torii-bench --bench security`. `TORII_BENCH_CHANGES` sets the number of changes
//! per phase (default 200).

use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;
use torii_local::{LocalDeployment, LocalOptions, StartupObserver, route_with_header};

use torii_bench::probe::{BenchResponse, Probe};
use torii_system_tests::attacks::flood::ForgedTokenClient;
use torii_system_tests::attacks::{HeldConnections, idle};
use torii_system_tests::targets::Targets;
use torii_system_tests::usage::Usage;

const ZONE: &str = "east";
const HOST: &str = "foo.example.com";
/// Number of unauthenticated connections. Half of them go to the global control plane.
const CONNECTIONS: usize = 2000;
/// Number of connections opened at a time.
const BATCH_SIZE: usize = 50;
/// Interval between rejected calls (200 per second).
const REJECTED_CALL_INTERVAL: Duration = Duration::from_millis(5);
/// Maximum time for a change to reach the gateway.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);

fn main() -> Result<(), Box<dyn Error>> {
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let limit = getrlimit(Resource::Nofile);
    let current = limit.maximum;
    setrlimit(Resource::Nofile, Rlimit { current, ..limit })?;
    let changes = std::env::var("TORII_BENCH_CHANGES")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(200);
    let runtime = Runtime::new()?;
    let deployment = runtime.block_on(start())?;

    // Warm up with the same number of changes, so that later growth is due to changes or to
    // unauthenticated traffic.
    measure(&runtime, &deployment, 0, changes)?;
    let start = usage(&runtime, &deployment)?;
    let quiet = measure(&runtime, &deployment, changes, changes)?;
    let before = usage(&runtime, &deployment)?;
    let attackers = Attackers::start(&runtime, &deployment);
    let under_attack = measure(&runtime, &deployment, 2 * changes, changes)?;
    let after = usage(&runtime, &deployment)?;
    let quiet_growth = growth(&start, &before);
    let attack_growth = growth(&before, &after);
    let net_growth = attack_growth
        .iter()
        .zip(&quiet_growth)
        .map(|(all, quiet_growth)| all - quiet_growth.max(0.0));

    let mut results = BTreeMap::from([
        ("rss_growth_mib", net_growth.fold(0.0, f64::max)),
        ("rss_growth_with_changes_mib", largest(&attack_growth)),
        ("rss_growth_quiet_mib", largest(&quiet_growth)),
        ("quiet_cpu_s", cpu_seconds_used(&start, &before)),
        ("hostile_cpu_s", cpu_seconds_used(&before, &after)),
        ("connections", attackers.open.load(Ordering::Relaxed) as f64),
        (
            "refused_calls",
            attackers.rejected.load(Ordering::Relaxed) as f64,
        ),
        ("debug_build", f64::from(u8::from(cfg!(debug_assertions)))),
    ]);
    for (names, fraction) in [
        (["quiet_p50_ms", "hostile_p50_ms", "ratio_p50"], 0.5),
        (["quiet_p99_ms", "hostile_p99_ms", "ratio_p99"], 0.99),
    ] {
        let quiet = quantile(&quiet, fraction);
        let under_attack = quantile(&under_attack, fraction);
        results.extend(
            names
                .into_iter()
                .zip([quiet, under_attack, under_attack / quiet]),
        );
    }
    attackers.stop();
    runtime.block_on(deployment.stop());
    println!(
        "\nLatency from write to first changed gateway response, without and with unauthenticated traffic; {changes} changes each"
    );
    for (name, value) in &results {
        println!("{name:<27} {value:>10.2}");
    }
    // Use the workspace's target directory, regardless of the working directory.
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    std::fs::create_dir_all(&target)?;
    std::fs::write(
        target.join("hostile.json"),
        serde_json::to_vec_pretty(&results)?,
    )?;
    Ok(())
}

async fn start() -> Result<LocalDeployment, Box<dyn Error>> {
    let binary = torii_testing::torii_binary();
    let envoy_override = std::env::var_os("TORII_ENVOY").map(PathBuf::from);
    let envoy = torii_agent::find_envoy(envoy_override.as_deref())?;
    let options = LocalOptions::new(&binary)
        .envoy(&envoy)
        .zones(&[ZONE])
        .observer(StartupObserver::new(|step| eprintln!("{step}")));
    Ok(LocalDeployment::start(options).await?)
}

/// Applies `count` changes and returns the sorted latencies from write to first changed response,
/// in milliseconds.
fn measure(
    runtime: &Runtime,
    deployment: &LocalDeployment,
    first: usize,
    count: usize,
) -> Result<Vec<f64>, Box<dyn Error>> {
    let client = deployment.client()?;
    let state = |number: usize| BenchResponse::ok(&number.to_string(), ZONE);
    let document = |number: usize| route_with_header("x-torii-change", &number.to_string());
    runtime.block_on(deployment.apply_and_wait(&document(first)))?;
    let probe = Probe::start(
        SocketAddr::from((deployment.layout().zone_address(0), 8080)),
        HOST,
    );
    let mut latencies = Vec::new();
    for number in first..first + count {
        // Vary the delay so that changes do not synchronize with a periodic task.
        std::thread::sleep(Duration::from_millis(20 + (number as u64 * 37) % 41));
        probe.expect(state(number), state(number + 1));
        let started = Instant::now();
        runtime.block_on(client.apply(document(number + 1), |number, _| number.to_string()))?;
        let observed_at = probe
            .wait(CHANGE_TIMEOUT)
            .ok_or("timed out after 20s waiting for a change to reach the gateway")?;
        latencies.push(observed_at.saturating_duration_since(started).as_secs_f64() * 1000.0);
    }
    let (requests, unexpected) = probe.counts();
    if unexpected > 0 {
        return Err(format!(
            "{unexpected} of {requests} responses were unexpected; last: {:?}",
            probe.last_unexpected()
        )
        .into());
    }
    latencies.sort_by(f64::total_cmp);
    Ok(latencies)
}

/// Returns the nearest-rank quantile of sorted values.
fn quantile(sorted: &[f64], fraction: f64) -> f64 {
    let rank = (fraction * sorted.len() as f64).ceil().max(1.0) as usize;
    sorted.get(rank - 1).copied().unwrap_or(f64::NAN)
}

/// Returns the memory and CPU usage of each control plane process.
fn usage(runtime: &Runtime, deployment: &LocalDeployment) -> Result<Vec<Usage>, Box<dyn Error>> {
    let zones = deployment.zones().iter().map(|zone| &zone.control_plane);
    let servers = deployment.globals().iter().chain(zones);
    servers
        .map(|server| {
            let id = runtime.block_on(server.id());
            Ok(Usage::for_pid(id.ok_or("control plane is not running")?))
        })
        .collect()
}

/// Returns the resident memory growth of each process, in MiB.
fn growth(old: &[Usage], new: &[Usage]) -> Vec<f64> {
    let pairs = old.iter().zip(new);
    pairs
        .map(|(old, new)| new.resident - old.resident)
        .collect()
}

fn largest(values: &[f64]) -> f64 {
    values.iter().copied().fold(0.0, f64::max)
}

/// Returns the CPU time used by all processes together, in seconds.
fn cpu_seconds_used(old: &[Usage], new: &[Usage]) -> f64 {
    let pairs = old.iter().zip(new);
    pairs.map(|(old, new)| new.cpu - old.cpu).sum()
}

/// Unauthenticated clients that reconnect whenever the server closes their connections.
struct Attackers {
    open: Arc<AtomicUsize>,
    rejected: Arc<AtomicUsize>,
    tasks: [JoinHandle<()>; 2],
}

impl Attackers {
    /// Starts the clients. Returns once all connections are open or the servers accept no more.
    fn start(runtime: &Runtime, deployment: &LocalDeployment) -> Self {
        let open = Arc::<AtomicUsize>::default();
        let rejected = Arc::<AtomicUsize>::default();
        let mut connections = IdleConnections::default();
        let targets = Targets::new(deployment);
        let mut open_count = 0;
        runtime.block_on(async {
            while open_count < CONNECTIONS {
                connections
                    .0
                    .push(idle::run(&targets, [&targets.kds, &targets.xds], BATCH_SIZE).await);
                let now = connections.count_open();
                if now <= open_count {
                    break;
                }
                open_count = now;
            }
        });
        let tasks = [
            runtime.spawn(maintain_connections(
                connections,
                Targets::new(deployment),
                Arc::clone(&open),
            )),
            runtime.spawn(send_rejected_calls(targets, Arc::clone(&rejected))),
        ];
        open.store(open_count, Ordering::Relaxed);
        Self {
            open,
            rejected,
            tasks,
        }
    }

    fn stop(self) {
        for task in self.tasks {
            task.abort();
        }
    }
}

/// Batches of idle connections, oldest first.
#[derive(Default)]
struct IdleConnections(Vec<HeldConnections>);

impl IdleConnections {
    /// Returns the number of connections that are still open.
    fn count_open(&mut self) -> usize {
        let mut open = 0;
        self.0.retain_mut(|held| {
            let left = held.count_open();
            open += left;
            left > 0
        });
        open
    }
}

async fn maintain_connections(
    mut connections: IdleConnections,
    targets: Targets,
    open: Arc<AtomicUsize>,
) {
    let mut ticker = tokio::time::interval(Duration::from_secs(1));
    ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticker.tick().await;
        let open_count = connections.count_open();
        open.store(open_count, Ordering::Relaxed);
        let missing = CONNECTIONS.saturating_sub(open_count);
        connections.0.push(
            idle::run(
                &targets,
                [&targets.kds, &targets.xds],
                BATCH_SIZE.min(missing),
            )
            .await,
        );
    }
}

async fn send_rejected_calls(targets: Targets, rejected: Arc<AtomicUsize>) {
    let mut ticker = tokio::time::interval(REJECTED_CALL_INTERVAL);
    let mut caller = ForgedTokenClient::new(&targets);
    loop {
        ticker.tick().await;
        caller.call().await;
        rejected.fetch_add(1, Ordering::Relaxed);
    }
}
