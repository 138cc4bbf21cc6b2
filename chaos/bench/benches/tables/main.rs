//! Route tables of gateways: what a change of one route costs an Envoy, with our tables and with the same in the words that
//! Kuma uses (decision 027). Ours have a table for each host, as `torii zone run --host-tables` makes them. Both are pushed from
//! prepared bytes to the same Envoy, one after the other on one machine. Then what a zone needs for itself.
//! Prints a table and writes ratios to `target/bench/tables.json`.
//!
//! `cargo bench -p torii-cli --bench tables`; `TORII_BENCH_CHANGES` changes how many changes a row has (40).

mod long;
mod memory;
mod world;

use std::collections::BTreeMap;
use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use torii_render::{ScopedListeners, ScopedRouteTables, XdsSnapshot};

use torii_bench::envoy::Envoy;
use torii_bench::floor::Floor;
use torii_bench::probe::{Answer, Probe};
use torii_testing::proc_stats;

/// Address of server, Envoy and application: beside a demo that may run.
const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 71, 41);
/// A change that is not seen for this long is lost.
const LOST: Duration = Duration::from_secs(60);
/// Between two changes, so that Envoy has thrown the old table away.
const PAUSE: Duration = Duration::from_millis(200);

/// Measurements with one form of tables.
#[derive(Debug)]
struct Row {
    /// From the push to the first changed answer, median.
    seen: Duration,
    /// Processor time of Envoy for a change, until then, in seconds.
    cpu: f64,
    rss_mib: f64,
    kib: usize,
    wrong: u64,
}

fn main() -> Result<(), Box<dyn Error>> {
    // `cargo test --benches` and `cargo bench -- --list` only look at what there is.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    let named = std::env::var_os("TORII_ENVOY").map(PathBuf::from);
    let envoy = torii_agent::find_envoy(named.as_deref())?;
    let changes = std::env::var("TORII_BENCH_CHANGES").ok();
    let changes = changes.and_then(|text| text.parse().ok()).unwrap_or(40);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let mut app = Command::new(torii_testing::torii_binary())
        .args(["demo-app", "--say", world::SERVICE, "--address"])
        .arg(format!("{ADDRESS}:{}", world::PORT))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;

    println!("hosts routes  form      KiB  seen ms  Envoy's processor ms  MiB");
    let mut figures = BTreeMap::new();
    let mut wrong = 0;
    for (port, hosts, routes, name) in [(5781, 1, 500, "500"), (5783, 500, 10, "5000")] {
        let tables = [0, 1].map(|change| world::parts(ADDRESS, hosts, routes, change));
        let [first, second] = tables;
        let ours = [first?, second?];
        let [first, second] = &ours;
        let theirs = [long::of(first)?, long::of(second)?];
        let (mut divided, mut listeners) =
            (ScopedRouteTables::default(), ScopedListeners::default());
        let ours = ours.map(|parts| divided.divide(&parts, &mut listeners));
        let mut rows = Vec::new();
        for (port, form, tables) in [(port, "before", theirs), (port + 1, "now", ours)] {
            let server = SocketAddr::from((ADDRESS, port));
            let tables = tables.map(Arc::new);
            let floor = runtime.block_on(Floor::start(server, tables[0].clone()))?;
            let row = measure(&Envoy::start(&envoy, server)?, &floor, &tables, changes)?;
            println!(
                "{hosts:>5} {:>6}  {form:<6} {:>6} {:>8.1} {:>21.1} {:>4.0}",
                hosts * routes,
                row.kib,
                row.seen.as_secs_f64() * 1000.0,
                row.cpu * 1000.0,
                row.rss_mib
            );
            wrong += row.wrong;
            rows.push(row);
        }
        let [before, now] = &rows[..] else {
            continue;
        };
        let seen = now.seen.as_secs_f64() / before.seen.as_secs_f64();
        figures.insert(format!("header_{name}_ratio"), seen);
        figures.insert(format!("envoy_cpu_{name}_ratio"), now.cpu / before.cpu);
        figures.insert(
            format!("rss_gateway_{name}_ratio"),
            now.rss_mib / before.rss_mib,
        );
    }
    let _ = app.kill();
    let _ = app.wait();
    println!("wrong answers: {wrong}");
    let [idle, busy] = memory::of_zone(&runtime, &envoy)?;
    println!("a zone: {idle:.1} MiB, with 500 routes {busy:.1} MiB");
    figures.insert("rss_zone_mib".to_owned(), idle);
    figures.insert("rss_zone_500_mib".to_owned(), busy);
    #[expect(clippy::cast_precision_loss, reason = "a count of requests")]
    figures.insert("wrong_answers".to_owned(), wrong as f64);
    // The workspace's target folder, whatever folder the benchmark runs in.
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    std::fs::create_dir_all(&folder)?;
    std::fs::write(
        folder.join("tables.json"),
        serde_json::to_vec_pretty(&figures)?,
    )?;
    Ok(())
}

/// Pushes one of two tables after the other.
fn measure(
    envoy: &Envoy,
    floor: &Floor,
    tables: &[Arc<XdsSnapshot>; 2],
    changes: usize,
) -> Result<Row, Box<dyn Error>> {
    let answer = |change: usize| Answer::ok(&change.to_string(), world::SERVICE);
    let probe = Probe::start(SocketAddr::from((ADDRESS, 8080)), &world::host(0));
    // The start of Envoy is not measured.
    probe.expect(Answer::ok("", ""), answer(0));
    probe
        .wait(LOST)
        .ok_or("Envoy does not answer within a minute")?;
    let wrong = probe.counts().1;
    let mut seen = Vec::with_capacity(changes);
    let mut cpu = 0.0;
    for change in 0..changes {
        std::thread::sleep(PAUSE);
        let (old, new) = (change % 2, (change + 1) % 2);
        probe.expect(answer(old), answer(new));
        let (started, before) = (Instant::now(), proc_stats::cpu_seconds(envoy.child.id())?);
        floor.push(tables[new].clone());
        let at = probe
            .wait(LOST)
            .ok_or("a change was not seen within a minute")?;
        seen.push(at.saturating_duration_since(started));
        cpu += proc_stats::cpu_seconds(envoy.child.id())? - before;
    }
    let wrong = probe.counts().1 - wrong;
    if let Some(answer) = probe.last_wrong().filter(|_| wrong > 0) {
        println!("a wrong answer: {answer:?}");
    }
    seen.sort_unstable();
    #[expect(clippy::cast_precision_loss, reason = "some dozens")]
    let cpu = cpu / changes as f64;
    Ok(Row {
        seen: seen[changes / 2],
        cpu,
        rss_mib: proc_stats::resident_mib(envoy.child.id())?,
        kib: world::changed(&tables[0], &tables[1]) / 1024,
        wrong,
    })
}
