//! Measures what a change to one route costs Envoy, with Torii's route configurations and with
//! their equivalent in Kuma's form (decision 011).
//!
//! Torii's form has one route configuration per host, or a matcher tree for one large host.
//! Both forms are pushed as pre-rendered snapshots to the same Envoy binary, one after the other on
//! one host. The benchmark then measures a zone control plane's memory use. It prints a table and
//! writes ratios to `target/bench/tables.json`.
//!
//! Part of `make bench`. To run it alone, use `cargo build --release -p torii-cli` and then
//! `cargo bench -p torii-bench --bench tables`. `TORII_BENCH_CHANGES` sets the number of changes
//! per row (default 40).

mod kuma_form;
mod memory;
mod scenario;

use std::collections::BTreeMap;
use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use torii_render::{RouteTrees, ScopedListeners, ScopedRouteTables, XdsSnapshot};

use torii_bench::envoy::Envoy;
use torii_bench::envoy_baseline::BaselineServer;
use torii_bench::probe::{BenchResponse, Probe};
use torii_testing::proc_stats;

/// Address of the xDS server, Envoy and the backend, chosen so as not to conflict with a running
/// demo.
const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 71, 41);
/// Maximum time for a change to take effect.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay between changes, so that Envoy has freed the old route configuration.
const CHANGE_INTERVAL: Duration = Duration::from_millis(200);

/// Measurements for one form of route configuration.
#[derive(Debug)]
struct Row {
    /// Median latency from the push to the first changed response.
    latency: Duration,
    /// Envoy's mean CPU time per change until the first changed response, in seconds.
    cpu: f64,
    rss_mib: f64,
    changed_kib: usize,
    unexpected: u64,
}

fn main() -> Result<(), Box<dyn Error>> {
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    let envoy_override = std::env::var_os("TORII_ENVOY").map(PathBuf::from);
    let envoy = torii_agent::find_envoy(envoy_override.as_deref())?;
    let changes = std::env::var("TORII_BENCH_CHANGES")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(40);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let mut app = Command::new(torii_testing::torii_binary())
        .args(["demo-app", "--message", scenario::SERVICE, "--address"])
        .arg(format!("{ADDRESS}:{}", scenario::PORT))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;

    println!("hosts routes  form      KiB   p50 ms          Envoy CPU ms  MiB");
    let mut results = BTreeMap::new();
    let mut unexpected = 0;
    for (port, hosts, routes, name) in [(5781, 1, 500, "500"), (5783, 500, 10, "5000")] {
        let snapshots = [0, 1].map(|change| scenario::render(ADDRESS, hosts, routes, change));
        let [first, second] = snapshots;
        let torii_snapshots = [first?, second?];
        let [first, second] = &torii_snapshots;
        let kuma_snapshots = [kuma_form::convert(first)?, kuma_form::convert(second)?];
        let mut scoped_tables = ScopedRouteTables::default();
        let mut listeners = ScopedListeners::default();
        let torii_snapshots = torii_snapshots.map(|snapshot| {
            RouteTrees::default().convert(&scoped_tables.convert(&snapshot, &mut listeners))
        });
        let mut rows = Vec::new();
        for (port, form, snapshots) in [
            (port, "kuma", kuma_snapshots),
            (port + 1, "torii", torii_snapshots),
        ] {
            let server = SocketAddr::from((ADDRESS, port));
            let snapshots = snapshots.map(Arc::new);
            let baseline = runtime.block_on(BaselineServer::start(server, snapshots[0].clone()))?;
            let row = measure(
                &Envoy::start(&envoy, server)?,
                &baseline,
                &snapshots,
                changes,
            )?;
            println!(
                "{hosts:>5} {:>6}  {form:<6} {:>6} {:>8.1} {:>21.1} {:>4.0}",
                hosts * routes,
                row.changed_kib,
                row.latency.as_secs_f64() * 1000.0,
                row.cpu * 1000.0,
                row.rss_mib
            );
            unexpected += row.unexpected;
            rows.push(row);
        }
        let [kuma_row, torii_row] = &rows[..] else {
            continue;
        };
        let latency = torii_row.latency.as_secs_f64() / kuma_row.latency.as_secs_f64();
        results.insert(format!("header_{name}_ratio"), latency);
        results.insert(
            format!("envoy_cpu_{name}_ratio"),
            torii_row.cpu / kuma_row.cpu,
        );
        results.insert(
            format!("rss_gateway_{name}_ratio"),
            torii_row.rss_mib / kuma_row.rss_mib,
        );
    }
    let _ = app.kill();
    let _ = app.wait();
    println!("unexpected responses: {unexpected}");
    let [idle, busy] = memory::measure_zone(&runtime, &envoy)?;
    println!("zone control plane: {idle:.1} MiB idle, {busy:.1} MiB with 500 routes");
    results.insert("rss_zone_mib".to_owned(), idle);
    results.insert("rss_zone_500_mib".to_owned(), busy);
    #[expect(clippy::cast_precision_loss, reason = "request counts are small")]
    results.insert("wrong_answers".to_owned(), unexpected as f64);
    // Use the workspace's target directory, regardless of the working directory.
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    std::fs::create_dir_all(&dir)?;
    std::fs::write(
        dir.join("tables.json"),
        serde_json::to_vec_pretty(&results)?,
    )?;
    Ok(())
}

/// Pushes the two snapshots alternately and measures each change.
fn measure(
    envoy: &Envoy,
    baseline: &BaselineServer,
    snapshots: &[Arc<XdsSnapshot>; 2],
    changes: usize,
) -> Result<Row, Box<dyn Error>> {
    let response = |change: usize| BenchResponse::ok(&change.to_string(), scenario::SERVICE);
    let probe = Probe::start(SocketAddr::from((ADDRESS, 8080)), &scenario::host(0));
    // Exclude Envoy's startup from the measurement.
    probe.expect(BenchResponse::ok("", ""), response(0));
    probe
        .wait(CHANGE_TIMEOUT)
        .ok_or("timed out after 60s waiting for Envoy to respond")?;
    let unexpected = probe.counts().1;
    let mut latencies = Vec::with_capacity(changes);
    let mut cpu = 0.0;
    for change in 0..changes {
        std::thread::sleep(CHANGE_INTERVAL);
        let old = change % 2;
        let new = (change + 1) % 2;
        probe.expect(response(old), response(new));
        let started = Instant::now();
        let before = proc_stats::cpu_seconds(envoy.child.id())?;
        baseline.push(snapshots[new].clone());
        let observed_at = probe
            .wait(CHANGE_TIMEOUT)
            .ok_or("timed out after 60s waiting for a change")?;
        latencies.push(observed_at.saturating_duration_since(started));
        cpu += proc_stats::cpu_seconds(envoy.child.id())? - before;
    }
    let unexpected = probe.counts().1 - unexpected;
    if unexpected > 0
        && let Some(response) = probe.last_unexpected()
    {
        println!("last unexpected response: {response:?}");
    }
    latencies.sort_unstable();
    #[expect(clippy::cast_precision_loss, reason = "the number of changes is small")]
    let cpu = cpu / changes as f64;
    Ok(Row {
        latency: latencies[changes / 2],
        cpu,
        rss_mib: proc_stats::resident_mib(envoy.child.id())?,
        changed_kib: scenario::changed_bytes(&snapshots[0], &snapshots[1]) / 1024,
        unexpected,
    })
}
