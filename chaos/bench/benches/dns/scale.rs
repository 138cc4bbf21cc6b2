//! Many names and many proxies in one zone: its memory, and what a changed service costs it.
//!
//! A real global and a real zone; the proxies' streams are this process's. Proxies of a class reach the same services, as the
//! instances of one application do, and no two classes have one in common. So a change concerns one class.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde_json::json;
use torii_local::{Playground, PlaygroundOptions, wait_until};
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{ListValue, Struct, Value};
use torii_render::TypeUrl;

use crate::number;
use torii_bench::client::{self, Audience, Head, Target};
use torii_bench::figures::Figures;
use torii_testing::proc_stats::{cpu_seconds, resident_mib};

const ZONE: &str = "east";
/// Third byte of the addresses: beside a demo that may run.
const NET: u8 = 72;
/// Proxies of a class.
const CLASS: usize = 10;
/// Services that each class reaches.
const REACHED: usize = 10;
/// Documents of one write.
const BATCH: usize = 500;
const CHANGES: usize = 100;
/// Time in which what came before comes to rest, and for which a zone is watched to which nothing happens.
const REST: Duration = Duration::from_secs(10);
/// Deadline for anything.
const LOST: Duration = Duration::from_secs(600);

/// Counts of what all streams have seen.
#[derive(Debug, Default)]
struct Seen {
    /// Streams that have listeners.
    ready: AtomicUsize,
    /// Sets of endpoints.
    endpoints: AtomicUsize,
    ended: AtomicUsize,
}

impl Audience for Seen {
    fn acknowledged(&self, response: &Head) {
        if response.of() == Some(TypeUrl::Endpoint) {
            self.endpoints.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn opened(&self) {
        self.ready.fetch_add(1, Ordering::Relaxed);
    }

    fn ended(&self) {
        self.ended.fetch_add(1, Ordering::Relaxed);
    }
}

pub(crate) fn run(figures: &mut Figures) -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    runtime.block_on(measure(figures))
}

async fn measure(figures: &mut Figures) -> Result<(), Box<dyn Error>> {
    let names = number("TORII_BENCH_NAMES", 10_000);
    let proxies = number("TORII_BENCH_PROXIES", 1_000).min(names / REACHED * CLASS);
    let binary = torii_testing::torii_binary();
    let mut options = PlaygroundOptions::new(&binary)
        .nodes(1)
        .zones(&[ZONE])
        .without_gateways();
    options.net = Some(NET);
    options.apps = false;
    let site = Playground::start(options).await?;
    let zone = site.zone(ZONE)?.control_plane.id().await;
    let zone = zone.ok_or("the zone does not run")?;

    let all = (0..names).map(|service| instance(service, 0));
    let all: Vec<String> = all.chain((0..proxies).map(proxy)).collect();
    for batch in all.chunks(BATCH) {
        let client = site.zone_client(ZONE)?;
        client
            .apply(batch.join("---\n"), |n, _| n.to_string())
            .await?;
    }
    known(&site, names).await?;
    tokio::time::sleep(REST).await;
    println!(
        "{names} names without proxies: {:.1} MiB",
        resident_mib(zone)?
    );

    let claims =
        json!({ "mesh": "default", "tags": { "kuma.io/service": ["client"] }, "validFor": "1h" });
    let target = Target {
        address: site.layout().zone_address(0),
        ca: std::fs::read_to_string(site.layout().zone_ca(ZONE))?,
        token: site.client()?.token("dataplane", &claims).await?,
        per_connection: 1,
        metadata: metadata(),
        table: None,
    };
    let seen = Arc::<Seen>::default();
    let ids = (0..proxies).map(|proxy| format!("client-{proxy}"));
    let streams = client::open(&target, ids.collect(), &seen).await?;
    wait_until("all proxies have listeners", LOST, || async {
        let ready = seen.ready.load(Ordering::Relaxed);
        let ended = seen.ended.load(Ordering::Relaxed);
        let all = ready >= proxies;
        all.then_some(())
            .ok_or_else(|| format!("{ready} of {proxies}; {ended} have ended"))
    })
    .await?;
    tokio::time::sleep(REST).await;
    figures.add("names_zone_mib", resident_mib(zone)?);
    // A thousand connections are asked whether they live, whatever else happens.
    let before = cpu_seconds(zone)?;
    tokio::time::sleep(REST).await;
    let idle = (cpu_seconds(zone)? - before) / REST.as_secs_f64();
    figures.add("names_zone_idle_cpu_ms_per_s", idle * 1000.0);

    // What nobody reaches tells what the write itself costs.
    let reached = proxies / CLASS * REACHED;
    let classes = [
        ("service_change_cpu_ms_per_class", 0, CLASS),
        ("service_change_cpu_ms_unreached", reached, 0),
    ];
    for (figure, first, told) in classes {
        if first == names {
            continue;
        }
        let all = if told > 0 { reached } else { names - reached };
        let services = (0..CHANGES).map(|change| first + change % all);
        let (before, started) = (cpu_seconds(zone)?, Instant::now());
        change(&site, &seen, services, told).await?;
        let cpu = cpu_seconds(zone)? - before - idle * started.elapsed().as_secs_f64();
        figures.add(figure, cpu * 1000.0 / CHANGES as f64);
    }
    drop(streams);
    site.stop().await;
    Ok(())
}

/// Gives each of these services another instance, of which so many proxies are told before the next one.
async fn change(
    site: &Playground,
    seen: &Seen,
    services: impl Iterator<Item = usize>,
    proxies: usize,
) -> Result<(), Box<dyn Error>> {
    let client = site.zone_client(ZONE)?;
    for (change, service) in services.enumerate() {
        let told = seen.endpoints.load(Ordering::Relaxed);
        client
            .apply(instance(service, change + 1), |n, _| n.to_string())
            .await?;
        let started = Instant::now();
        while seen.endpoints.load(Ordering::Relaxed) < told + proxies {
            if started.elapsed() > LOST {
                return Err("a changed service does not reach its proxies".into());
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }
    // What others are told of the last one.
    tokio::time::sleep(Duration::from_secs(1)).await;
    Ok(())
}

/// Waits until the zone has an address for each name.
async fn known(site: &Playground, names: usize) -> Result<(), Box<dyn Error>> {
    let last = format!("svc-{}.mesh", names - 1);
    let first = ["get", "names", "svc-0.mesh", "-o", "json"];
    let last = ["get", "names", &last, "-o", "json"];
    let all_known = || async {
        for asked in [&first, &last] {
            let said = site.torii_in(ZONE, asked, "").await;
            let said = said.map_err(|error| error.to_string())?;
            if !said.contains("240.") {
                return Err(said);
            }
        }
        Ok(())
    };
    Ok(wait_until("all names have addresses", LOST, all_known).await?)
}

/// An instance of a service.
fn instance(service: usize, number: usize) -> String {
    let port = 1000 + number;
    format!(
        "type: Dataplane\nmesh: default\nname: svc-{service}-{number}\nnetworking: {{address: 127.0.1.1, inbound: [{{port: {port}, tags: \
         {{kuma.io/service: svc-{service}, kuma.io/protocol: http}}}}]}}\n"
    )
}

/// A proxy beside an application, whose connections are led to it.
fn proxy(index: usize) -> String {
    let first = index / CLASS * REACHED;
    let reached: Vec<String> = (first..first + REACHED)
        .map(|n| format!("svc-{n}"))
        .collect();
    format!(
        "type: Dataplane\nmesh: default\nname: client-{index}\nnetworking:\n  address: 127.0.2.1\n  gateway: {{type: DELEGATED, tags: \
         {{kuma.io/service: client}}}}\n  transparentProxying: {{redirectPortInbound: 15006, redirectPortOutbound: 15001, \
         reachableServices: [{}]}}\n",
        reached.join(", ")
    )
}

/// Node metadata of a `torii dp run` that answers questions for names.
fn metadata() -> Struct {
    let value = |kind| Value { kind: Some(kind) };
    let text = |text: &str| value(Kind::StringValue(text.to_owned()));
    let features = ListValue {
        values: vec![text("feature-embedded-dns")],
    };
    let fields = [
        ("dataplane.dns.port", text("15054")),
        ("workdir", text("/w")),
        ("features", value(Kind::ListValue(features))),
    ];
    Struct {
        fields: fields
            .map(|(key, value)| (key.to_owned(), value))
            .into_iter()
            .collect(),
    }
}
