//! Measures what each zone costs the global control plane, against an older binary, and how a change
//! reaches a thousand zones. Prints the medians and writes `target/bench/fleet.json`.
//!
//! Run it with `make bench-fleet`. Without an older binary in `TORII_BENCH_AGAINST`, the two ratios
//! to it are omitted. [`FleetSize`] lists the variables that change its size.
//!
//! Each round restarts the global node of each candidate, so that its peak memory starts over, and
//! then reconnects the small fleet all at once. The current binary goes on to the large fleet, for
//! which the older one would need several GiB.
//!
//! With the argument `scale`, it runs the benchmark in [`scale`] instead.

mod deployment;
mod process;
mod scale;
mod simulated;

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Handle};

use torii_bench::results::{Results, millis, quantile};

use crate::deployment::{Fleet, connect};
use crate::process::ProcessUsage;
use crate::simulated::SimulatedZone;

type Fallible<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// Limit of each wait.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Number of timed changes for each fleet size in a round.
const CHANGES: usize = 5;
/// Pause before each timed change, so that it does not overlap the previous one.
const CHANGE_INTERVAL: Duration = Duration::from_millis(100);

/// The size of a run.
#[derive(Clone, Copy, Debug)]
struct FleetSize {
    /// `TORII_BENCH_ROUNDS`
    rounds: usize,
    /// `TORII_BENCH_ROUTES`
    routes: usize,
    /// `TORII_BENCH_REAL_ZONES`. Both fleets include them.
    real: usize,
    /// `TORII_BENCH_ZONES`
    large: usize,
    /// A tenth of `large`.
    small: usize,
}

impl FleetSize {
    fn from_env() -> Fallible<Self> {
        let number = |name: &str, default| match std::env::var(name) {
            Ok(text) => text
                .parse()
                .map_err(|error| format!("invalid {name}: {error}")),
            Err(_) => Ok(default),
        };
        let large = number("TORII_BENCH_ZONES", 1000)?;
        let real = number("TORII_BENCH_REAL_ZONES", 20)?;
        if real >= large / 10 {
            return Err(
                "invalid TORII_BENCH_REAL_ZONES: must be below a tenth of the zones".into(),
            );
        }
        Ok(Self {
            rounds: number("TORII_BENCH_ROUNDS", 7)?,
            routes: number("TORII_BENCH_ROUTES", 5000)?,
            real,
            large,
            small: large / 10,
        })
    }
}

/// The value of each figure in each round.
#[derive(Debug, Default)]
struct Samples(BTreeMap<&'static str, Vec<f64>>);

impl Samples {
    fn add(&mut self, name: &'static str, value: f64) {
        eprintln!("  {name}: {value:.3}");
        self.0.entry(name).or_default().push(value);
    }

    fn median(&self, name: &str) -> Option<f64> {
        self.0.get(name).cloned().map(median)
    }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    quantile(&values, 0.5)
}

fn main() -> Fallible<()> {
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    torii_runtime::fd_limit::raise_limit();
    if std::env::args().any(|argument| argument == "scale") {
        return scale::main();
    }
    let size = FleetSize::from_env()?;
    let runtime = || {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(1).enable_all().build()
    };
    // The zones of the storm have their own thread, so that the others do not queue behind them in
    // this process.
    let storm = runtime()?;
    let samples = runtime()?.block_on(Box::pin(run(size, storm.handle())))?;

    let mut results = Results::default();
    results.add("routes", size.routes as f64);
    results.add("zones", size.large as f64);
    results.add("cores", std::thread::available_parallelism()?.get() as f64);
    for (name, values) in &samples.0 {
        results.add(name, median(values.clone()));
    }
    for (ratio, dividend, divisor) in [
        (
            "memory_per_zone_ratio",
            "memory_per_zone_mib",
            "before_memory_per_zone_mib",
        ),
        ("sync_cpu_ratio", "sync_cpu_ms", "before_sync_cpu_ms"),
        ("fanout_1000_growth", "fanout_1000_ms", "fanout_100_ms"),
    ] {
        if let Some((dividend, divisor)) = samples.median(dividend).zip(samples.median(divisor)) {
            results.add(ratio, dividend / divisor);
        }
    }
    add_extrapolation(&samples, size, &mut results);
    // Use the workspace's target directory, regardless of the working directory.
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    Ok(results.write(&target.join("fleet.json"))?)
}

/// Applies the formulas of `docs/install/sizing.md` to 10,000 zones on one node.
fn add_extrapolation(samples: &Samples, size: FleetSize, results: &mut Results) {
    const ZONES: f64 = 10_000.0;
    let figure = |name| samples.median(name).unwrap_or(f64::NAN);
    let more = ZONES - size.large as f64;
    let memory = figure("memory_1000_mib") + more * figure("memory_per_further_zone_mib");
    results.add("memory_10000_mib", memory);
    results.add(
        "storm_cpu_10000_s",
        ZONES * figure("storm_sync_cpu_ms") / 1000.0,
    );
    results.add("storm_10000_gib", ZONES * figure("sync_mib") / 1024.0);
    results.add(
        "change_cpu_10000_ms",
        ZONES * figure("change_cpu_per_zone_ms"),
    );
}

async fn run(size: FleetSize, storm: &Handle) -> Fallible<Samples> {
    let start = async |binary: &Path, zones: usize| {
        eprintln!("starting {} with {zones} zones", binary.display());
        Fleet::start(binary, (size.real, zones - size.real), size.routes).await
    };
    let before = match std::env::var_os("TORII_BENCH_AGAINST").map(PathBuf::from) {
        Some(binary) => Some(start(&binary, size.small).await?),
        None => None,
    };
    let current = start(&torii_testing::torii_binary(), size.large).await?;
    let mut samples = Samples::default();
    for round in 1..=size.rounds {
        eprintln!("round {round} of {}", size.rounds);
        if let Some(before) = &before {
            let small = reconnect_small_fleet(before, size).await?;
            samples.add("before_memory_per_zone_mib", small.memory_per_zone_mib);
            samples.add("before_sync_cpu_ms", small.sync_cpu_ms);
            before.suspend().await?;
        }
        measure_current(&current, size, storm, &mut samples).await?;
        current.suspend().await?;
    }
    for fleet in before.into_iter().chain([current]) {
        fleet.stop().await;
    }
    Ok(samples)
}

/// The small fleet after it has reconnected.
struct SmallFleet {
    global: ProcessUsage,
    zones: Vec<SimulatedZone>,
    idle_mib: f64,
    memory_per_zone_mib: f64,
    sync_cpu_ms: f64,
    sync_mib: f64,
}

/// Starts the global node and connects the small fleet. The cost per zone includes a share of the
/// work that the node does once for all zones.
async fn reconnect_small_fleet(fleet: &Fleet, size: FleetSize) -> Fallible<SmallFleet> {
    let global = ProcessUsage::new(fleet.start_global().await?);
    // A real zone that has this change has completed its sync.
    let change = fleet.change().await?;
    let idle_mib = global.reset_peak().await?;
    let cpu = global.cpu()?;
    fleet.resume_zones().await;
    let simulated = &fleet.simulated[..size.small - size.real];
    let zones = connect(simulated, &Handle::current());
    let bytes = wait_for_sync(&zones, change.revision, size).await?;
    fleet.wait_for_real(&change).await?;
    // Include the handling of the last acknowledgments.
    tokio::time::sleep(CHANGE_INTERVAL).await;
    Ok(SmallFleet {
        memory_per_zone_mib: (global.peak_mib()? - idle_mib) / size.small as f64,
        sync_cpu_ms: millis(global.cpu()? - cpu) / size.small as f64,
        sync_mib: bytes as f64 / f64::from(1 << 20),
        global,
        zones,
        idle_mib,
    })
}

/// Waits until each zone has confirmed `revision` and checks that it received every route. Returns
/// the bytes that one zone received.
async fn wait_for_sync(zones: &[SimulatedZone], revision: u64, size: FleetSize) -> Fallible<usize> {
    let mut bytes = 0;
    for zone in zones {
        let confirmed = zone.wait_for(revision).await?;
        if confirmed.routes < size.routes {
            return Err(format!("a zone did not receive all routes: {confirmed:?}").into());
        }
        bytes = confirmed.bytes;
    }
    Ok(bytes)
}

async fn measure_current(
    fleet: &Fleet,
    size: FleetSize,
    storm: &Handle,
    samples: &mut Samples,
) -> Fallible<()> {
    let small = reconnect_small_fleet(fleet, size).await?;
    let global = &small.global;
    samples.add("memory_idle_mib", small.idle_mib);
    samples.add("memory_per_zone_mib", small.memory_per_zone_mib);
    samples.add("sync_cpu_ms", small.sync_cpu_ms);
    samples.add("sync_mib", small.sync_mib);
    samples.add("fanout_100_ms", time_fanout(fleet, size.small).await?);

    let mut quiet = Vec::new();
    for _ in 0..CHANGES {
        quiet.push(time_delivery(fleet, &small.zones).await?);
    }
    samples.add("quiet_change_ms", median(quiet));

    let peak_mib = global.peak_mib()?;
    let cpu = global.cpu()?;
    let started = Instant::now();
    let further = connect(&fleet.simulated[small.zones.len()..], storm);
    let mut latencies = Vec::new();
    while !further.iter().all(SimulatedZone::is_synced) && started.elapsed() < TIMEOUT {
        latencies.push(time_delivery(fleet, &small.zones).await?);
    }
    wait_for_sync(&further, 1, size).await?;
    let count = further.len() as f64;
    samples.add("storm_s", started.elapsed().as_secs_f64());
    samples.add("storm_sync_cpu_ms", millis(global.cpu()? - cpu) / count);
    let slowest = latencies.iter().copied().fold(0.0, f64::max);
    samples.add("storm_change_max_ms", slowest);
    samples.add("storm_change_ms", median(latencies));

    // Let the zones of the storm catch up before the timed changes.
    let change = fleet.change().await?;
    fleet.wait_for_status(&change, size.large).await?;
    samples.add("fanout_1000_ms", time_fanout(fleet, size.large).await?);
    let cpu = global.cpu()?;
    for _ in 0..CHANGES {
        time_delivery(fleet, &further).await?;
    }
    let deliveries = (CHANGES * size.large) as f64;
    samples.add(
        "change_cpu_per_zone_ms",
        millis(global.cpu()? - cpu) / deliveries,
    );
    let large_mib = global.peak_mib()?;
    samples.add("memory_1000_mib", large_mib);
    samples.add(
        "memory_per_further_zone_mib",
        (large_mib - peak_mib) / count,
    );
    Ok(())
}

/// Returns the median time in milliseconds from the start of a write until the global node reports
/// that `zones` zones have confirmed it.
async fn time_fanout(fleet: &Fleet, zones: usize) -> Fallible<f64> {
    let mut times = Vec::new();
    for _ in 0..CHANGES {
        tokio::time::sleep(CHANGE_INTERVAL).await;
        let started = Instant::now();
        fleet.wait_for_status(&fleet.change().await?, zones).await?;
        times.push(millis(started.elapsed()));
    }
    Ok(median(times))
}

/// Returns the time in milliseconds from the start of a write until the real zones and `zones` have
/// it.
async fn time_delivery(fleet: &Fleet, zones: &[SimulatedZone]) -> Fallible<f64> {
    tokio::time::sleep(CHANGE_INTERVAL).await;
    let started = Instant::now();
    let change = fleet.change().await?;
    for zone in zones {
        zone.wait_for(change.revision).await?;
    }
    fleet.wait_for_real(&change).await?;
    Ok(millis(started.elapsed()))
}
