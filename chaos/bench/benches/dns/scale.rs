//! Measures a zone's memory use and the cost of a service change with many hostnames and proxies.
//!
//! Runs real global and zone control planes. This process simulates the proxies' xDS streams.
//! Proxies in a group reach the same services, like replicas of one application, and no two groups
//! share a service. A change therefore affects one group.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use torii_api_types::tokens::DataplaneTokenRequest;
use torii_local::{LocalDeployment, LocalOptions, wait_until};
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{ListValue, Struct, Value};
use torii_render::TypeUrl;

use crate::env_number;
use torii_bench::client::{self, PartialResponse, StreamObserver, Target};
use torii_bench::results::Results;
use torii_testing::proc_stats::{cpu_seconds, resident_mib};

const ZONE: &str = "east";
/// Third octet of the loopback addresses, chosen so as not to conflict with a running demo.
const NET: u8 = 72;
/// Number of proxies per group.
const GROUP_SIZE: usize = 10;
/// Number of services that each group reaches.
const SERVICES_PER_GROUP: usize = 10;
/// Number of documents per write.
const BATCH_SIZE: usize = 500;
const CHANGES: usize = 100;
/// Time allowed for earlier work to finish. Also the sampling period for idle CPU usage.
const SETTLE_TIME: Duration = Duration::from_secs(10);
/// Timeout for every wait.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Counters shared by all streams.
#[derive(Debug, Default)]
struct Counters {
    /// Streams that have received listeners.
    ready: AtomicUsize,
    /// EDS responses received.
    eds_responses: AtomicUsize,
    closed: AtomicUsize,
}

impl StreamObserver for Counters {
    fn on_ack(&self, response: &PartialResponse) {
        if response.resource_type() == Some(TypeUrl::Endpoint) {
            self.eds_responses.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn on_synced(&self) {
        self.ready.fetch_add(1, Ordering::Relaxed);
    }

    fn on_closed(&self) {
        self.closed.fetch_add(1, Ordering::Relaxed);
    }
}

pub(crate) fn run(results: &mut Results) -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    runtime.block_on(measure(results))
}

async fn measure(results: &mut Results) -> Result<(), Box<dyn Error>> {
    let names = env_number("TORII_BENCH_NAMES", 10_000);
    let proxies =
        env_number("TORII_BENCH_PROXIES", 1_000).min(names / SERVICES_PER_GROUP * GROUP_SIZE);
    let binary = torii_testing::torii_binary();
    let mut options = LocalOptions::new(&binary)
        .mesh_gateway()
        .nodes(1)
        .zones(&[ZONE])
        .without_gateways();
    options.net = Some(NET);
    options.apps = false;
    let deployment = LocalDeployment::start(options).await?;
    let zone_pid = deployment
        .zone(ZONE)?
        .control_plane
        .id()
        .await
        .ok_or("zone control plane is not running")?;

    let documents: Vec<String> = (0..names)
        .map(|service| instance_dataplane(service, 0))
        .chain((0..proxies).map(proxy_dataplane))
        .collect();
    for batch in documents.chunks(BATCH_SIZE) {
        let client = deployment.zone_client(ZONE)?;
        client
            .apply(batch.join("---\n"), |n, _| n.to_string())
            .await?;
    }
    wait_for_vips(&deployment, names).await?;
    tokio::time::sleep(SETTLE_TIME).await;
    println!(
        "{names} hostnames, no proxies: {:.1} MiB",
        resident_mib(zone_pid)?
    );

    let claims = DataplaneTokenRequest {
        mesh: "default".to_owned(),
        tags: Some([("kuma.io/service".to_owned(), vec!["client".to_owned()])].into()),
        valid_for: "1h".to_owned(),
        ..DataplaneTokenRequest::default()
    };
    let target = Target {
        address: deployment.layout().zone_address(0),
        ca: std::fs::read_to_string(deployment.layout().zone_ca(ZONE))?,
        token: deployment.client()?.issue_dataplane_token(&claims).await?,
        streams_per_connection: 1,
        metadata: node_metadata(),
        route_config: None,
    };
    let counters = Arc::<Counters>::default();
    let ids = (0..proxies).map(|proxy| format!("client-{proxy}"));
    let streams = client::open_streams(&target, ids.collect(), &counters).await?;
    wait_until("all proxies have listeners", TIMEOUT, || async {
        let ready = counters.ready.load(Ordering::Relaxed);
        let closed = counters.closed.load(Ordering::Relaxed);
        let all_ready = ready >= proxies;
        all_ready
            .then_some(())
            .ok_or_else(|| format!("{ready} of {proxies} ready, {closed} closed"))
    })
    .await?;
    tokio::time::sleep(SETTLE_TIME).await;
    results.add("names_zone_mib", resident_mib(zone_pid)?);
    // Keepalives on a thousand connections use CPU even when nothing changes.
    let before = cpu_seconds(zone_pid)?;
    tokio::time::sleep(SETTLE_TIME).await;
    let idle = (cpu_seconds(zone_pid)? - before) / SETTLE_TIME.as_secs_f64();
    results.add("names_zone_idle_cpu_ms_per_s", idle * 1000.0);

    // Changing a service that no proxy reaches measures the cost of the write alone.
    let reached = proxies / GROUP_SIZE * SERVICES_PER_GROUP;
    let cases = [
        ("service_change_cpu_ms_per_class", 0, GROUP_SIZE),
        ("service_change_cpu_ms_unreached", reached, 0),
    ];
    for (key, first, notified) in cases {
        if first == names {
            continue;
        }
        let service_count = if notified > 0 {
            reached
        } else {
            names - reached
        };
        let services = (0..CHANGES).map(|change| first + change % service_count);
        let before = cpu_seconds(zone_pid)?;
        let started = Instant::now();
        add_instances(&deployment, &counters, services, notified).await?;
        let cpu = cpu_seconds(zone_pid)? - before - idle * started.elapsed().as_secs_f64();
        results.add(key, cpu * 1000.0 / CHANGES as f64);
    }
    drop(streams);
    deployment.stop().await;
    Ok(())
}

/// Adds an instance to each service in turn, and waits for `proxies` proxies to receive each
/// update.
async fn add_instances(
    deployment: &LocalDeployment,
    counters: &Counters,
    services: impl Iterator<Item = usize>,
    proxies: usize,
) -> Result<(), Box<dyn Error>> {
    let client = deployment.zone_client(ZONE)?;
    for (change, service) in services.enumerate() {
        let before = counters.eds_responses.load(Ordering::Relaxed);
        client
            .apply(instance_dataplane(service, change + 1), |n, _| {
                n.to_string()
            })
            .await?;
        let started = Instant::now();
        while counters.eds_responses.load(Ordering::Relaxed) < before + proxies {
            if started.elapsed() > TIMEOUT {
                return Err("timed out waiting for a service change to reach its proxies".into());
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }
    // Include any updates that the last change causes for other proxies.
    tokio::time::sleep(Duration::from_secs(1)).await;
    Ok(())
}

/// Waits until the zone has allocated a VIP for every hostname.
async fn wait_for_vips(deployment: &LocalDeployment, names: usize) -> Result<(), Box<dyn Error>> {
    let last = format!("svc-{}.mesh", names - 1);
    let first = ["get", "hostnames", "svc-0.mesh", "-o", "json"];
    let last = ["get", "hostnames", &last, "-o", "json"];
    let all_allocated = || async {
        for args in [&first, &last] {
            let output = deployment
                .torii_in(ZONE, args, "")
                .await
                .map_err(|error| error.to_string())?;
            if !output.contains("240.") {
                return Err(output);
            }
        }
        Ok(())
    };
    Ok(wait_until("all hostnames have VIPs", TIMEOUT, all_allocated).await?)
}

/// Returns the Dataplane of one service instance.
fn instance_dataplane(service: usize, number: usize) -> String {
    let port = 1000 + number;
    format!(
        "type: Dataplane\nmesh: default\nname: svc-{service}-{number}\nnetworking: {{address: 127.0.1.1, inbound: [{{port: {port}, tags: \
         {{kuma.io/service: svc-{service}, kuma.io/protocol: http}}}}]}}\n"
    )
}

/// Returns the Dataplane of a sidecar with transparent proxying.
fn proxy_dataplane(index: usize) -> String {
    let first = index / GROUP_SIZE * SERVICES_PER_GROUP;
    let reached: Vec<String> = (first..first + SERVICES_PER_GROUP)
        .map(|n| format!("svc-{n}"))
        .collect();
    format!(
        "type: Dataplane\nmesh: default\nname: client-{index}\nnetworking:\n  address: 127.0.2.1\n  gateway: {{type: DELEGATED, tags: \
         {{kuma.io/service: client}}}}\n  transparentProxying: {{redirectPortInbound: 15006, redirectPortOutbound: 15001, \
         reachableServices: [{}]}}\n",
        reached.join(", ")
    )
}

/// Returns the node metadata of a `torii dp run` with the embedded DNS server.
fn node_metadata() -> Struct {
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
