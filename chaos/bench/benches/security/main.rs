//! Cost of strangers: a change's way to the gateway alone, and while connections without a proof stay open and refused calls
//! arrive. Memory is what a process grows by beyond what as many changes cost alone. Real processes, one run. Prints a table
//! and writes `target/bench/hostile.json`.
//!
//! `cargo bench -p torii-cli --bench hostile`; `TORII_BENCH_CHANGES` changes how many changes each half has (200).

#![expect(
    clippy::unwrap_used,
    reason = "what the tests with strangers share with it"
)]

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
use torii_local::{Playground, PlaygroundOptions, StartupObserver, route_with_header};

use torii_bench::probe::{Answer, Probe};
use torii_system_tests::attacks::flood::Refused;
use torii_system_tests::attacks::{Held, idle};
use torii_system_tests::targets::Targets;
use torii_system_tests::usage::Usage;

const ZONE: &str = "east";
const HOST: &str = "foo.example.com";
/// Connections without a proof, half of them at the global.
const CROWD: usize = 2000;
/// Of them, made at a time.
const BATCH: usize = 50;
/// Between refused calls: 200 a second.
const REFUSED: Duration = Duration::from_millis(5);
/// A change that is not seen for this long is lost.
const LOST: Duration = Duration::from_secs(20);

fn main() -> Result<(), Box<dyn Error>> {
    // `cargo test --benches` and `cargo bench -- --list` only look at what there is.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let limit = getrlimit(Resource::Nofile);
    let current = limit.maximum;
    setrlimit(Resource::Nofile, Rlimit { current, ..limit })?;
    let changes = std::env::var("TORII_BENCH_CHANGES").ok();
    let changes = changes.and_then(|text| text.parse().ok()).unwrap_or(200);
    let runtime = Runtime::new()?;
    let site = runtime.block_on(start())?;

    // Everything has been used as often before it is measured: what grows then grows with changes, or with strangers.
    measure(&runtime, &site, 0, changes)?;
    let start = usage(&runtime, &site)?;
    let quiet = measure(&runtime, &site, changes, changes)?;
    let before = usage(&runtime, &site)?;
    let strangers = Strangers::come(&runtime, &site);
    let hostile = measure(&runtime, &site, 2 * changes, changes)?;
    let after = usage(&runtime, &site)?;
    let (changed, grown) = (growth(&start, &before), growth(&before, &after));
    let strange = grown.iter().zip(&changed);
    let strange = strange.map(|(all, changed)| all - changed.max(0.0));

    let mut figures = BTreeMap::from([
        ("rss_growth_mib", strange.fold(0.0, f64::max)),
        ("rss_growth_with_changes_mib", largest(&grown)),
        ("rss_growth_quiet_mib", largest(&changed)),
        ("quiet_cpu_s", cpu(&start, &before)),
        ("hostile_cpu_s", cpu(&before, &after)),
        ("connections", strangers.open.load(Ordering::Relaxed) as f64),
        (
            "refused_calls",
            strangers.refused.load(Ordering::Relaxed) as f64,
        ),
        ("debug_build", f64::from(u8::from(cfg!(debug_assertions)))),
    ]);
    for (names, share) in [
        (["quiet_p50_ms", "hostile_p50_ms", "ratio_p50"], 0.5),
        (["quiet_p99_ms", "hostile_p99_ms", "ratio_p99"], 0.99),
    ] {
        let (quiet, hostile) = (quantile(&quiet, share), quantile(&hostile, share));
        figures.extend(names.into_iter().zip([quiet, hostile, hostile / quiet]));
    }
    strangers.go();
    runtime.block_on(site.stop());
    println!(
        "\nWrite to the gateway's first changed answer, alone and among strangers; {changes} changes each"
    );
    for (name, value) in &figures {
        println!("{name:<27} {value:>10.2}");
    }
    // The workspace's target folder, whatever folder the benchmark runs in.
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    std::fs::create_dir_all(&target)?;
    std::fs::write(
        target.join("hostile.json"),
        serde_json::to_vec_pretty(&figures)?,
    )?;
    Ok(())
}

async fn start() -> Result<Playground, Box<dyn Error>> {
    let binary = torii_testing::torii_binary();
    let named = std::env::var_os("TORII_ENVOY").map(PathBuf::from);
    let envoy = torii_agent::find_envoy(named.as_deref())?;
    let options = PlaygroundOptions::new(&binary)
        .envoy(&envoy)
        .zones(&[ZONE])
        .watcher(StartupObserver::new(|step| eprintln!("{step}")));
    Ok(Playground::start(options).await?)
}

/// Milliseconds from the write to the first changed answer, of so many changes.
fn measure(
    runtime: &Runtime,
    site: &Playground,
    first: usize,
    count: usize,
) -> Result<Vec<f64>, Box<dyn Error>> {
    let client = site.client()?;
    let state = |number: usize| Answer::ok(&number.to_string(), ZONE);
    let document = |number: usize| route_with_header("x-torii-change", &number.to_string());
    runtime.block_on(site.apply_and_wait(&document(first)))?;
    let probe = Probe::start(
        SocketAddr::from((site.layout().zone_address(0), 8080)),
        HOST,
    );
    let mut seen = Vec::new();
    for number in first..first + count {
        // Pauses differ, so that changes do not fall into step with anything.
        std::thread::sleep(Duration::from_millis(20 + (number as u64 * 37) % 41));
        probe.expect(state(number), state(number + 1));
        let started = Instant::now();
        runtime.block_on(client.apply(document(number + 1), |number, _| number.to_string()))?;
        let at = probe
            .wait(LOST)
            .ok_or("a change was not seen within 20 s")?;
        seen.push(at.saturating_duration_since(started).as_secs_f64() * 1000.0);
    }
    let (asked, wrong) = probe.counts();
    if wrong > 0 {
        return Err(format!(
            "{wrong} of {asked} answers are wrong: {:?}",
            probe.last_wrong()
        )
        .into());
    }
    seen.sort_by(f64::total_cmp);
    Ok(seen)
}

/// By nearest rank, of sorted values.
fn quantile(sorted: &[f64], share: f64) -> f64 {
    let rank = (share * sorted.len() as f64).ceil().max(1.0) as usize;
    sorted.get(rank - 1).copied().unwrap_or(f64::NAN)
}

/// Memory and CPU time of each control plane.
fn usage(runtime: &Runtime, site: &Playground) -> Result<Vec<Usage>, Box<dyn Error>> {
    let zones = site.zones().iter().map(|zone| &zone.control_plane);
    let servers = site.globals().iter().chain(zones);
    servers
        .map(|server| {
            let id = runtime.block_on(server.id());
            Ok(Usage::of(id.ok_or("a control plane does not run")?))
        })
        .collect()
}

/// MiB by which each has grown.
fn growth(old: &[Usage], new: &[Usage]) -> Vec<f64> {
    let both = old.iter().zip(new);
    both.map(|(old, new)| new.resident - old.resident).collect()
}

fn largest(values: &[f64]) -> f64 {
    values.iter().copied().fold(0.0, f64::max)
}

/// Seconds of processor time that all took together.
fn cpu(old: &[Usage], new: &[Usage]) -> f64 {
    let both = old.iter().zip(new);
    both.map(|(old, new)| new.cpu - old.cpu).sum()
}

/// Strangers that come, and come again when they are turned out, until they are told to go.
struct Strangers {
    open: Arc<AtomicUsize>,
    refused: Arc<AtomicUsize>,
    tasks: [JoinHandle<()>; 2],
}

impl Strangers {
    /// Returns when all are there, or no more are let in.
    fn come(runtime: &Runtime, site: &Playground) -> Self {
        let (open, refused) = (Arc::<AtomicUsize>::default(), Arc::<AtomicUsize>::default());
        let mut crowd = Crowd::default();
        let targets = Targets::of(site);
        let mut present = 0;
        runtime.block_on(async {
            while present < CROWD {
                crowd
                    .0
                    .push(idle::run(&targets, [&targets.kds, &targets.proxies], BATCH).await);
                let now = crowd.open();
                if now <= present {
                    break;
                }
                present = now;
            }
        });
        let tasks = [
            runtime.spawn(crowding(crowd, Targets::of(site), Arc::clone(&open))),
            runtime.spawn(calling(targets, Arc::clone(&refused))),
        ];
        open.store(present, Ordering::Relaxed);
        Self {
            open,
            refused,
            tasks,
        }
    }

    fn go(self) {
        for task in self.tasks {
            task.abort();
        }
    }
}

/// Idle connections, as they came.
#[derive(Default)]
struct Crowd(Vec<Held>);

impl Crowd {
    /// Counts the connections that have not been closed.
    fn open(&mut self) -> usize {
        let mut open = 0;
        self.0.retain_mut(|held| {
            let left = held.open();
            open += left;
            left > 0
        });
        open
    }
}

async fn crowding(mut crowd: Crowd, targets: Targets, open: Arc<AtomicUsize>) {
    let mut pace = tokio::time::interval(Duration::from_secs(1));
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        pace.tick().await;
        let present = crowd.open();
        open.store(present, Ordering::Relaxed);
        let missing = CROWD.saturating_sub(present);
        crowd.0.push(
            idle::run(
                &targets,
                [&targets.kds, &targets.proxies],
                BATCH.min(missing),
            )
            .await,
        );
    }
}

async fn calling(targets: Targets, refused: Arc<AtomicUsize>) {
    let mut pace = tokio::time::interval(REFUSED);
    let mut caller = Refused::new(&targets);
    loop {
        pace.tick().await;
        caller.call().await;
        refused.fetch_add(1, Ordering::Relaxed);
    }
}
