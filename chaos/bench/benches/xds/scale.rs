//! Measures route fan-out and memory per stream for many gateways of one MeshGateway in one zone.
//!
//! Runs a real single-node global control plane and a real zone. This process simulates the
//! gateways' streams ([`client`]). A change is timed from its write at the global control plane
//! until the zone has processed the last gateway's ACK.

use std::error::Error;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use torii_api_types::tokens::DataplaneTokenRequest;
use torii_local::{LocalDeployment, LocalOptions, wait_until};
use torii_proto::envoy::google::protobuf::Struct;

use crate::counters::Counters;
use crate::scenario;
use torii_bench::client::{self, Target};
use torii_bench::results::{Results, millis, quantile};
use torii_testing::proc_stats::{cpu_seconds, resident_mib};

const ZONE: &str = "east";
/// Third octet of the loopback addresses, chosen so as not to conflict with a running demo.
const NET: u8 = 71;
const ROUTES: usize = 20;
const SERVICES: usize = 5;
const CHANGES: usize = 7;
/// Number of documents per write.
const BATCH_SIZE: usize = 500;
/// Number of gateways in the memory measurement. Each has its own connection, like a real Envoy.
const MEMORY_STREAMS: usize = 1000;
/// Timeout for every wait.
const TIMEOUT: Duration = Duration::from_secs(300);

/// The deployment under test.
struct Fixture {
    deployment: LocalDeployment,
    zone_pid: u32,
    global_pid: u32,
    address: Ipv4Addr,
    counters: Arc<Counters>,
}

/// Runs the benchmark. The simulator uses two threads, like a zone on two cores.
pub(crate) fn run(results: &mut Results) -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    runtime.block_on(measure(results))
}

fn env_number(variable: &str, default: usize) -> usize {
    let value = std::env::var(variable).ok();
    value.and_then(|text| text.parse().ok()).unwrap_or(default)
}

async fn measure(results: &mut Results) -> Result<(), Box<dyn Error>> {
    let streams = env_number("TORII_BENCH_STREAMS", 10_000);
    let streams_per_connection = env_number("TORII_BENCH_PER_CONNECTION", 20);
    let fixture = Fixture::start(streams + MEMORY_STREAMS).await?;
    let mut target = fixture.target(1).await?;

    let idle = resident_mib(fixture.zone_pid)?;
    let names: Vec<String> = (0..MEMORY_STREAMS).map(|n| format!("gw-{n}")).collect();
    let measured = client::open_streams(&target, names, &fixture.counters).await?;
    fixture.wait_for_routes(MEMORY_STREAMS).await?;
    fixture.wait_for_acks(MEMORY_STREAMS as f64).await?;
    let full = resident_mib(fixture.zone_pid)?;
    println!(
        "zone memory: {idle:.1} MiB without streams, {full:.1} MiB with {MEMORY_STREAMS} streams on separate connections"
    );
    results.add(
        "kib_per_stream",
        (full - idle) * 1024.0 / MEMORY_STREAMS as f64,
    );
    drop(measured);

    target.streams_per_connection = streams_per_connection;
    fixture.counters.reset();
    let before = resident_mib(fixture.zone_pid)?;
    let names: Vec<String> = (MEMORY_STREAMS..MEMORY_STREAMS + streams)
        .map(|n| format!("gw-{n}"))
        .collect();
    let started = Instant::now();
    let _streams = client::open_streams(&target, names, &fixture.counters).await?;
    fixture.wait_for_routes(streams).await?;
    println!(
        "{streams} streams on {} connections synced in {:.1} s; zone memory grew by {:.1} MiB",
        streams.div_ceil(streams_per_connection),
        started.elapsed().as_secs_f64(),
        resident_mib(fixture.zone_pid)? - before
    );
    fixture.measure_fan_out(streams, results).await
}

impl Fixture {
    async fn start(gateways: usize) -> Result<Self, Box<dyn Error>> {
        let binary = torii_testing::torii_binary();
        let mut options = LocalOptions::new(&binary)
            .mesh_gateway()
            .nodes(1)
            .zones(&[ZONE])
            .without_gateways();
        options.net = Some(NET);
        options.apps = false;
        let deployment = LocalDeployment::start(options).await?;
        let missing = || "control plane is not running";
        let global_pid = deployment.global(0)?.id().await.ok_or_else(missing)?;
        let zone_pid = deployment
            .zone(ZONE)?
            .control_plane
            .id()
            .await
            .ok_or_else(missing)?;
        let mut documents = vec![scenario::gateway()];
        documents.extend((0..ROUTES).map(|n| scenario::route(n, SERVICES, "old")));
        deployment
            .client()?
            .apply(documents.join("---\n"), |n, _| n.to_string())
            .await?;
        let mut local: Vec<String> = (0..SERVICES).map(scenario::backend).collect();
        local.extend((0..gateways).map(|n| scenario::proxy(&format!("gw-{n}"))));
        for batch in local.chunks(BATCH_SIZE) {
            let client = deployment.zone_client(ZONE)?;
            client
                .apply(batch.join("---\n"), |n, _| n.to_string())
                .await?;
        }
        eprintln!("created {gateways} gateways");
        Ok(Self {
            address: deployment.layout().zone_address(0),
            deployment,
            zone_pid,
            global_pid,
            counters: Arc::default(),
        })
    }

    async fn target(&self, streams_per_connection: usize) -> Result<Target, Box<dyn Error>> {
        let claims = DataplaneTokenRequest {
            mesh: "default".to_owned(),
            tags: Some(
                [(
                    "kuma.io/service".to_owned(),
                    vec![scenario::SERVICE.to_owned()],
                )]
                .into(),
            ),
            r#type: "builtin-gateway".to_owned(),
            valid_for: "1h".to_owned(),
            ..DataplaneTokenRequest::default()
        };
        Ok(Target {
            address: self.address,
            ca: std::fs::read_to_string(self.deployment.layout().zone_ca(ZONE))?,
            token: self
                .deployment
                .client()?
                .issue_dataplane_token(&claims)
                .await?,
            streams_per_connection,
            metadata: Struct::default(),
            route_config: Some("edge-gateway:HTTP:8080:*".to_owned()),
        })
    }

    /// Waits until `streams` streams have ACKed a route configuration since the counters were last
    /// reset.
    async fn wait_for_routes(&self, streams: usize) -> Result<(), Box<dyn Error>> {
        let reached = wait_until(
            "all streams have a route configuration",
            TIMEOUT,
            || async {
                let synced: usize = self.counters.versions().values().sum();
                let closed = self.counters.closed.load(Ordering::Relaxed);
                if synced >= streams {
                    Ok(())
                } else {
                    Err(format!("{synced} of {streams} synced, {closed} closed"))
                }
            },
        );
        Ok(reached.await?)
    }

    /// Waits until the zone has counted the given number of ACKed configurations.
    async fn wait_for_acks(&self, acknowledged: f64) -> Result<(), Box<dyn Error>> {
        let started = Instant::now();
        while self.metric("torii_ads_ack_duration_seconds_count")? < acknowledged {
            if started.elapsed() > TIMEOUT {
                return Err("timed out waiting for the zone to process ACKs".into());
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(())
    }

    async fn measure_fan_out(
        &self,
        streams: usize,
        results: &mut Results,
    ) -> Result<(), Box<dyn Error>> {
        let client = self.deployment.client()?;
        let mut times = Vec::new();
        let mut renders = 0.0;
        // Let earlier work finish.
        tokio::time::sleep(Duration::from_secs(10)).await;
        for change in 0..CHANGES {
            self.counters.reset();
            let acks_before = self.metric("torii_ads_ack_duration_seconds_count")?;
            let renders_before = self.metric("torii_zone_renders_total")?;
            let ids = [self.zone_pid, self.global_pid, std::process::id()];
            let before = ids.map(|id| cpu_seconds(id).unwrap_or_default());
            let started = Instant::now();
            client
                .apply(scenario::route(0, SERVICES, &change.to_string()), |n, _| {
                    n.to_string()
                })
                .await?;
            let commit = started.elapsed();
            while self.counters.versions().values().sum::<usize>() < streams {
                if started.elapsed() > TIMEOUT {
                    return Err("timed out waiting for a change to reach every stream".into());
                }
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
            let last = self
                .counters
                .last_route_ack()
                .ok_or("no stream received the change")?;
            self.wait_for_acks(acks_before + streams as f64).await?;
            let total = started.elapsed();
            let after = ids.map(|id| cpu_seconds(id).unwrap_or_default());
            let [zone, global, simulator] = [0, 1, 2].map(|n| after[n] - before[n]);
            println!(
                "change {change}: committed {:.1} ms, last ACK sent {:.0} ms, last ACK processed {:.0} ms; CPU: zone {zone:.2} s, global {global:.2} s, simulator {simulator:.2} s; {} bytes per stream",
                millis(commit),
                millis(last.saturating_duration_since(started)),
                millis(total),
                self.counters.bytes.load(Ordering::Relaxed) / streams
            );
            if self.counters.versions().len() != 1
                || self.counters.other_responses.load(Ordering::Relaxed) > 0
            {
                return Err("streams received more than the changed route configuration".into());
            }
            renders += self.metric("torii_zone_renders_total")? - renders_before;
            times.push(total.as_secs_f64());
            tokio::time::sleep(Duration::from_secs(3)).await;
        }
        times.sort_by(f64::total_cmp);
        results.add("generations_per_change", renders / CHANGES as f64);
        results.add("fanout_10k_s", quantile(&times, 0.5));
        Ok(())
    }

    /// Returns the value of a zone metric, summed over its labels.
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
