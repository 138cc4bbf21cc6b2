//! Many gateways of one MeshGateway on one zone: a changed route reaches all of them, and what each of them costs.
//!
//! A real global with one node and a real zone; the gateways' streams are this process's ([`client`]). A change is timed
//! from its write at the global until the zone has taken in the last gateway's acknowledgement.

use std::error::Error;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use serde_json::json;
use torii_local::{Playground, PlaygroundOptions, wait_until};
use torii_proto::envoy::google::protobuf::Struct;

use crate::seen::Seen;
use crate::world;
use torii_bench::client::{self, Target};
use torii_bench::figures::{Figures, at, millis};
use torii_testing::proc_stats::{cpu_seconds, resident_mib};

const ZONE: &str = "east";
/// Third byte of the addresses: beside a demo that may run.
const NET: u8 = 71;
const ROUTES: usize = 20;
const SERVICES: usize = 5;
const CHANGES: usize = 7;
/// Documents of one write.
const BATCH: usize = 500;
/// Gateways whose memory is measured, each with a connection of its own as Envoys have.
const MEASURED: usize = 1000;
/// Deadline for anything.
const LOST: Duration = Duration::from_secs(300);

/// Site that is measured.
struct Scale {
    site: Playground,
    zone: u32,
    global: u32,
    address: Ipv4Addr,
    seen: Arc<Seen>,
}

/// Runs it; the simulator has the same two threads as a zone on two cores.
pub(crate) fn run(figures: &mut Figures) -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    runtime.block_on(measure(figures))
}

fn number(variable: &str, default: usize) -> usize {
    let said = std::env::var(variable).ok();
    said.and_then(|text| text.parse().ok()).unwrap_or(default)
}

async fn measure(figures: &mut Figures) -> Result<(), Box<dyn Error>> {
    let streams = number("TORII_BENCH_STREAMS", 10_000);
    let per_connection = number("TORII_BENCH_PER_CONNECTION", 20);
    let scale = Scale::start(streams + MEASURED).await?;
    let mut target = scale.target(1).await?;

    let idle = resident_mib(scale.zone)?;
    let names: Vec<String> = (0..MEASURED).map(|n| format!("gw-{n}")).collect();
    let measured = client::open(&target, names, &scale.seen).await?;
    scale.all_have(MEASURED).await?;
    scale.settled(MEASURED as f64).await?;
    let full = resident_mib(scale.zone)?;
    println!(
        "memory of the zone: {idle:.1} MiB without streams, {full:.1} MiB with {MEASURED}, each on a connection of its own"
    );
    figures.add("kib_per_stream", (full - idle) * 1024.0 / MEASURED as f64);
    drop(measured);

    target.per_connection = per_connection;
    scale.seen.forget();
    let before = resident_mib(scale.zone)?;
    let names: Vec<String> = (MEASURED..MEASURED + streams)
        .map(|n| format!("gw-{n}"))
        .collect();
    let started = Instant::now();
    let _streams = client::open(&target, names, &scale.seen).await?;
    scale.all_have(streams).await?;
    println!(
        "{streams} streams on {} connections hold everything after {:.1} s; the zone has {:.1} MiB more",
        streams.div_ceil(per_connection),
        started.elapsed().as_secs_f64(),
        resident_mib(scale.zone)? - before
    );
    scale.fan_out(streams, figures).await
}

impl Scale {
    async fn start(gateways: usize) -> Result<Self, Box<dyn Error>> {
        let binary = torii_testing::torii_binary();
        let mut options = PlaygroundOptions::new(&binary)
            .nodes(1)
            .zones(&[ZONE])
            .without_gateways();
        options.net = Some(NET);
        options.apps = false;
        let site = Playground::start(options).await?;
        let missing = || "a process does not run";
        let global = site.global(0)?.id().await.ok_or_else(missing)?;
        let zone = site
            .zone(ZONE)?
            .control_plane
            .id()
            .await
            .ok_or_else(missing)?;
        let mut documents = vec![world::gateway()];
        documents.extend((0..ROUTES).map(|n| world::route(n, SERVICES, "old")));
        site.client()?
            .apply(documents.join("---\n"), |n, _| n.to_string())
            .await?;
        let mut local: Vec<String> = (0..SERVICES).map(world::backend).collect();
        local.extend((0..gateways).map(|n| world::proxy(&format!("gw-{n}"))));
        for batch in local.chunks(BATCH) {
            let client = site.zone_client(ZONE)?;
            client
                .apply(batch.join("---\n"), |n, _| n.to_string())
                .await?;
        }
        eprintln!("{gateways} gateways are written");
        Ok(Self {
            address: site.layout().zone_address(0),
            site,
            zone,
            global,
            seen: Arc::default(),
        })
    }

    async fn target(&self, per_connection: usize) -> Result<Target, Box<dyn Error>> {
        let claims = json!({ "mesh": "default", "tags": { "kuma.io/service": [world::SERVICE] }, "validFor": "1h" });
        Ok(Target {
            address: self.address,
            ca: std::fs::read_to_string(self.site.layout().zone_ca(ZONE))?,
            token: self.site.client()?.token("dataplane", &claims).await?,
            per_connection,
            metadata: Struct::default(),
            table: Some("edge-gateway:HTTP:8080:*".to_owned()),
        })
    }

    /// Waits until so many streams have acknowledged a route configuration since the last look.
    async fn all_have(&self, streams: usize) -> Result<(), Box<dyn Error>> {
        let reached = wait_until("all streams have a route configuration", LOST, || async {
            let have: usize = self.seen.versions().values().sum();
            let ended = self.seen.ended.load(Ordering::Relaxed);
            if have >= streams {
                Ok(())
            } else {
                Err(format!("{have} of {streams}; {ended} have ended"))
            }
        });
        Ok(reached.await?)
    }

    /// Waits until the zone has counted so many acknowledged states.
    async fn settled(&self, acknowledged: f64) -> Result<(), Box<dyn Error>> {
        let begun = Instant::now();
        while self.metric("torii_ads_acknowledge_seconds_count")? < acknowledged {
            if begun.elapsed() > LOST {
                return Err("the zone does not take the acknowledgements in".into());
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(())
    }

    async fn fan_out(&self, streams: usize, figures: &mut Figures) -> Result<(), Box<dyn Error>> {
        let client = self.site.client()?;
        let mut times = Vec::new();
        let mut generations = 0.0;
        // What came before comes to rest.
        tokio::time::sleep(Duration::from_secs(10)).await;
        for change in 0..CHANGES {
            self.seen.forget();
            let counted = self.metric("torii_ads_acknowledge_seconds_count")?;
            let classes = self.metric("torii_zone_generations_total")?;
            let ids = [self.zone, self.global, std::process::id()];
            let before = ids.map(|id| cpu_seconds(id).unwrap_or_default());
            let started = Instant::now();
            client
                .apply(world::route(0, SERVICES, &change.to_string()), |n, _| {
                    n.to_string()
                })
                .await?;
            let commit = started.elapsed();
            while self.seen.versions().values().sum::<usize>() < streams {
                if started.elapsed() > LOST {
                    return Err("a change does not reach every stream".into());
                }
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
            let last = self.seen.last().ok_or("nothing was seen")?;
            self.settled(counted + streams as f64).await?;
            let all = started.elapsed();
            let after = ids.map(|id| cpu_seconds(id).unwrap_or_default());
            let [zone, global, own] = [0, 1, 2].map(|n| after[n] - before[n]);
            println!(
                "change {change}: written {:.1} ms, last stream acknowledges {:.0} ms, zone knows {:.0} ms; CPU of the zone {zone:.2} s, \
                 global {global:.2} s, simulator {own:.2} s; {} bytes a stream",
                millis(commit),
                millis(last.saturating_duration_since(started)),
                millis(all),
                self.seen.bytes.load(Ordering::Relaxed) / streams
            );
            if self.seen.versions().len() != 1 || self.seen.others.load(Ordering::Relaxed) > 0 {
                return Err(
                    "streams get something else than the one changed route configuration".into(),
                );
            }
            generations += self.metric("torii_zone_generations_total")? - classes;
            times.push(all.as_secs_f64());
            tokio::time::sleep(Duration::from_secs(3)).await;
        }
        times.sort_by(f64::total_cmp);
        figures.add("generations_per_change", generations / CHANGES as f64);
        figures.add("fanout_10k_s", at(&times, 0.5));
        Ok(())
    }

    /// A figure of the zone's own; the sum over its labels.
    fn metric(&self, name: &str) -> Result<f64, Box<dyn Error>> {
        let mut stream = TcpStream::connect(SocketAddr::from((self.address, 5680)))?;
        stream.write_all(b"GET /metrics HTTP/1.1\r\nhost: bench\r\nconnection: close\r\n\r\n")?;
        let mut text = String::new();
        stream.read_to_string(&mut text)?;
        let lines = text.lines().filter_map(|line| line.strip_prefix(name));
        let lines = lines.filter(|rest| rest.starts_with(['{', ' ']));
        Ok(lines
            .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
            .sum())
    }
}
