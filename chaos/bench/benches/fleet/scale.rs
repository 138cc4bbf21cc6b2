//! Measures whether reconnects, restarts and bulk writes cost in proportion to the change, against
//! an older binary. Prints the medians and writes `target/bench/scale.json`.
//!
//! Run it with `make bench-scale`. `TORII_BENCH_ROUNDS` (5), `TORII_BENCH_ROUTES` (5,000) and
//! `TORII_BENCH_ZONES` (900) change its size. The restart and the bulk write use ten times as many
//! routes. `TORII_BENCH_PROXIES` (1,000) is the number of sidecars.
//! `TORII_BENCH_ONLY` selects `reconnect`, `storm`, `restart`, `host` or `mesh`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use http::Method;
use serde_json::{Value, json};
use tokio::runtime::{Handle, Runtime};
use tokio::time::sleep;

use torii_bench::results::{Results, millis};
use torii_bench::zone::{BenchResult, ConnectedMesh, env_number, mesh_timeout};
use torii_client::{ConnectVia, HttpRequest, HttpTransport};
use torii_local::{LocalDeployment, LocalOptions, Server, wait_until};
use torii_system_tests::route_api::{RouteApi, RouteSpec, external_service};
use torii_testing::FaultProxy;
use torii_testing::proc_stats::anonymous_mib;

use crate::deployment::Fleet;
use crate::process::ProcessUsage;
use crate::simulated::{SimulatedZone, Storage};
use crate::{Fallible, median};

const ZONE: &str = "east";
const GATEWAY: &str = "edge";
const BACKEND: &str = "app";
/// Number of changes that a reconnecting zone has missed.
const MISSED_CHANGES: usize = 10;
/// Number of routes in one write.
const BATCH_SIZE: usize = 1000;
const ROUTES_PER_HOST: usize = 10;
/// Third octet of the loopback addresses of the zone with sidecars.
const MESH_NET: u8 = 74;
/// Limit of each wait.
const TIMEOUT: Duration = Duration::from_secs(600);
/// A zone is idle if it uses less than `IDLE_CPU` in this time.
const IDLE_WINDOW: Duration = Duration::from_secs(2);
const IDLE_CPU: Duration = Duration::from_millis(60);

/// The keys of each figure: its ratio, its value, and the value of the older binary.
const KEYS: [[&str; 3]; 10] = [
    [
        "reconnect_bytes_ratio",
        "reconnect_bytes",
        "before_reconnect_bytes",
    ],
    [
        "reconnect_download_ratio",
        "reconnect_download",
        "before_reconnect_download",
    ],
    [
        "reconnect_storm_ratio",
        "reconnect_storm_s",
        "before_reconnect_storm_s",
    ],
    [
        "zone_restart_cpu_ratio",
        "zone_restart_cpu_s",
        "before_zone_restart_cpu_s",
    ],
    ["bulk_apply_ratio", "bulk_apply_s", "before_bulk_apply_s"],
    [
        "route_memory_ratio",
        "route_memory_kib",
        "before_route_memory_kib",
    ],
    [
        "mesh_policy_cpu_ratio",
        "mesh_policy_cpu_s",
        "before_mesh_policy_cpu_s",
    ],
    [
        "one_host_change_ratio",
        "one_host_change_ms",
        "before_one_host_change_ms",
    ],
    [
        "mesh_gateway_route_change_ratio",
        "mesh_gateway_route_change_ms",
        "before_mesh_gateway_route_change_ms",
    ],
    [
        "mesh_http_route_change_ratio",
        "mesh_http_route_change_ms",
        "before_mesh_http_route_change_ms",
    ],
];

/// The figures of one candidate in one round.
type Figures = Vec<(&'static str, f64)>;

pub(crate) fn main() -> Fallible<()> {
    let before = std::env::var_os("TORII_BENCH_AGAINST")
        .map(PathBuf::from)
        .ok_or("TORII_BENCH_AGAINST is not set: run `make bench-scale`")?;
    let candidates = [torii_testing::torii_binary(), before];
    let rounds = env_number("TORII_BENCH_ROUNDS", 5).max(1);
    let routes = env_number("TORII_BENCH_ROUTES", 5000).max(MISSED_CHANGES);
    let zones = env_number("TORII_BENCH_ZONES", 900).max(1);
    let runtime = Runtime::new()?;
    let mut samples: BTreeMap<_, Vec<f64>> = BTreeMap::new();
    for round in 0..rounds {
        for side in [round % 2, 1 - round % 2] {
            let binary = &candidates[side];
            eprintln!("round {} of {rounds}: {}", round + 1, binary.display());
            for (name, value) in runtime.block_on(Box::pin(measure(binary, routes, zones)))? {
                eprintln!("  {name}: {value:.3}");
                samples.entry((name, side)).or_default().push(value);
            }
        }
    }
    let mut results = Results::default();
    results.add("rounds", rounds as f64);
    results.add("routes", routes as f64);
    results.add("zones", zones as f64);
    for [ratio, current, before] in KEYS {
        let [now, then] = [0, 1].map(|side| samples.remove(&(current, side)).map(median));
        if let Some((now, then)) = now.zip(then) {
            results.add(current, now);
            results.add(before, then);
            results.add(ratio, now / then);
        }
    }
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    Ok(results.write(&target.join("scale.json"))?)
}

fn is_selected(part: &str) -> bool {
    let only = std::env::var("TORII_BENCH_ONLY").ok();
    only.is_none_or(|only| only.contains(part))
}

async fn measure(binary: &Path, routes: usize, zones: usize) -> Fallible<Figures> {
    let mut figures = Figures::new();
    if is_selected("reconnect") {
        figures.extend(Box::pin(reconnect(binary, routes)).await?);
    }
    if is_selected("storm") {
        figures.extend(Box::pin(storm(binary, routes, zones)).await?);
    }
    if is_selected("restart") {
        figures.extend(Box::pin(apply_and_restart(binary, 10 * routes)).await?);
    }
    if is_selected("host") {
        for (key, api) in [
            ("one_host_change_ms", RouteApi::HTTPRoute),
            ("mesh_gateway_route_change_ms", RouteApi::MeshGatewayRoute),
            ("mesh_http_route_change_ms", RouteApi::MeshHTTPRoute),
        ] {
            figures.push((key, Box::pin(change_one_host(binary, api, routes)).await?));
        }
    }
    if is_selected("mesh") {
        let measured = Box::pin(mesh_policy(binary)).await;
        figures.extend(measured.map_err(|error| error.to_string())?);
    }
    if figures.is_empty() && !is_selected("request") {
        return Err(
            "invalid TORII_BENCH_ONLY: use reconnect, storm, restart, host, mesh or request".into(),
        );
    }
    Ok(figures)
}

/// Counts the bytes of a real zone's connection to another node, including TLS and all streams,
/// until the node knows that the zone is in sync.
async fn reconnect(binary: &Path, routes: usize) -> Fallible<Figures> {
    let site = Site::start(binary, RouteApi::HTTPRoute, 3, ROUTES_PER_HOST).await?;
    site.apply(0..routes, 0).await?;
    site.wait_for_status().await?;
    site.zone()?.kill9().await;
    for change in 0..MISSED_CHANGES {
        let number = change * routes / MISSED_CHANGES;
        site.apply(number..number + 1, 1).await?;
    }
    // The node's certificate is valid only for its own address.
    let node = site.local.layout().node_address(1);
    let listen = SocketAddr::from((node, 15_685));
    let proxy = FaultProxy::start(listen, (node, 5685).into()).await?;
    site.zone()?
        .set_flag("--global-address", &format!("grpcs://{listen}"));
    site.zone()?.start().await?;
    site.wait_for_status().await?;
    let [sent, received] = proxy.bytes().map(|bytes| bytes as f64);
    site.local.stop().await;
    Ok(vec![
        ("reconnect_bytes", sent + received),
        ("reconnect_download", received),
    ])
}

/// Times how long simulated zones need to get back in sync with a restarted node.
async fn storm(binary: &Path, routes: usize, zones: usize) -> Fallible<Figures> {
    let runtime = Handle::current();
    let fleet = Fleet::start(binary, (0, zones), routes).await?;
    fleet.start_global().await?;
    // All simulated zones receive the same resources.
    let record = Arc::new(Mutex::default());
    let storage = Storage::Record(Arc::clone(&record));
    let recorder = SimulatedZone::start(&fleet.simulated[0], storage, &runtime);
    recorder.wait_for(1).await?;
    drop(recorder);
    let stored = Arc::new(record.lock().map_err(|error| error.to_string())?.clone());
    fleet.suspend().await?;
    fleet.start_global().await?;
    let change = fleet.change().await?;

    let started = Instant::now();
    let connect =
        |config| SimulatedZone::start(config, Storage::Resume(Arc::clone(&stored)), &runtime);
    let connected: Vec<_> = fleet.simulated.iter().map(connect).collect();
    for zone in &connected {
        if zone.wait_for(change.revision).await?.routes == 0 {
            return Err("a zone did not receive the changed route".into());
        }
    }
    let elapsed = started.elapsed();
    drop(connected);
    fleet.stop().await;
    Ok(vec![("reconnect_storm_s", elapsed.as_secs_f64())])
}

/// Writes many routes for a running gateway, and then restarts its zone.
async fn apply_and_restart(binary: &Path, routes: usize) -> Fallible<Figures> {
    let site = Site::start(binary, RouteApi::HTTPRoute, 1, ROUTES_PER_HOST).await?;
    let _gateway = site.start_gateway().await?;
    let empty = site.memory_mib().await?;
    let started = Instant::now();
    site.apply(0..routes, 0).await?;
    site.wait_until_served(routes - 1, 0).await?;
    let bulk_apply = started.elapsed();
    site.wait_for_status().await?;
    site.wait_until_idle().await?;
    let full = site.memory_mib().await?;
    let [global_kib, zone_kib] =
        [0, 1].map(|index| (full[index] - empty[index]) * 1024.0 / routes as f64);

    site.zone()?.restart().await?;
    // Only the restarted zone can confirm this write, which changes nothing for the gateway.
    let unused = external_service("unused", "192.0.2.1:80");
    site.local.apply(&unused.to_string()).await?;
    site.wait_for_status().await?;
    let cpu = site.wait_until_idle().await?;
    site.local.stop().await;
    Ok(vec![
        ("bulk_apply_s", bulk_apply.as_secs_f64()),
        ("route_memory_kib", global_kib.max(zone_kib)),
        ("global_route_memory_kib", global_kib),
        ("zone_route_memory_kib", zone_kib),
        ("zone_restart_cpu_s", cpu.as_secs_f64()),
    ])
}

/// Returns the milliseconds from a change among the routes of one host to the first changed response.
async fn change_one_host(binary: &Path, api: RouteApi, routes: usize) -> Fallible<f64> {
    let site = Site::start(binary, api, 1, routes).await?;
    site.apply(0..routes, 0).await?;
    let _gateway = site.start_gateway().await?;
    let mut times = Vec::new();
    for version in 1..=5 {
        // The tables of a split host differ in size, so each change is in another one.
        let number = version * routes / 6;
        site.wait_for_status().await?;
        let started = Instant::now();
        site.apply(number..number + 1, version).await?;
        site.wait_until_served(number, version).await?;
        times.push(millis(started.elapsed()));
    }
    site.local.stop().await;
    Ok(median(times))
}

/// Measures the zone's CPU time for a MeshTimeout that changes every route of every sidecar.
async fn mesh_policy(binary: &Path) -> BenchResult<Figures> {
    let mut connected = ConnectedMesh::start(binary, MESH_NET).await?;
    let mesh = json!({"kind": "Mesh"});
    let policy = mesh_timeout("all", &mesh, &mesh, &json!({"requestTimeout": "100s"}));
    let proxies = connected.zone.clients.len();
    let cpu = connected.apply(&policy, proxies, 0).await?;
    connected.zone.deployment.stop().await;
    Ok(vec![("mesh_policy_cpu_s", cpu)])
}

/// A global control plane with one real zone and one gateway.
struct Site {
    local: LocalDeployment,
    api: RouteApi,
    routes_per_host: usize,
}

impl Site {
    async fn start(
        binary: &Path,
        api: RouteApi,
        nodes: usize,
        routes_per_host: usize,
    ) -> Fallible<Self> {
        let options = LocalOptions::new(&torii_testing::torii_binary())
            .mesh_gateway()
            .binary(binary);
        let options = options.envoy(&torii_testing::envoy()).nodes(nodes);
        let local = LocalDeployment::start(options.zones(&[ZONE]).without_gateways()).await?;
        let (address, port) = local.layout().app_address(0);
        let backend = external_service(BACKEND, &format!("{address}:{port}"));
        local
            .apply(&format!("{backend}\n---\n{}", api.gateway(GATEWAY, false)))
            .await?;
        Ok(Self {
            local,
            api,
            routes_per_host,
        })
    }

    fn zone(&self) -> Fallible<&Server> {
        Ok(&self.local.zone(ZONE)?.control_plane)
    }

    async fn start_gateway(&self) -> Fallible<Server> {
        let (address, _) = self.local.layout().app_address(0);
        let dataplane = self.api.dataplane(GATEWAY, address).to_string();
        let gateway = self.local.proxy(ZONE, GATEWAY, &dataplane).await?;
        let url = self.local.layout().gateway_url(0);
        wait_until("the gateway responds", TIMEOUT, || {
            self.local.probe().get(&url, None)
        })
        .await?;
        Ok(gateway)
    }

    /// Returns the hostname and the path of a version of a route.
    fn location(&self, number: usize, version: usize) -> (String, String) {
        let hostname = format!("host-{}.example.com", number / self.routes_per_host);
        (hostname, format!("/route-{number}/v{version}"))
    }

    async fn apply(&self, numbers: Range<usize>, version: usize) -> Fallible<()> {
        let client = self.local.client()?;
        for batch in Vec::from_iter(numbers).chunks(BATCH_SIZE) {
            let documents = batch
                .iter()
                .map(|number| {
                    let (hostname, prefix) = self.location(*number, version);
                    let route = self.api.route(&RouteSpec {
                        name: &format!("route-{number}"),
                        gateway: GATEWAY,
                        hostname: &hostname,
                        prefix: &prefix,
                        backend: BACKEND,
                    });
                    route.to_string()
                })
                .collect::<Vec<_>>()
                .join("\n---\n");
            client
                .apply(documents, |index, _| index.to_string())
                .await?;
        }
        Ok(())
    }

    async fn wait_until_served(&self, number: usize, version: usize) -> Fallible<()> {
        let (hostname, path) = self.location(number, version);
        let gateway = self.local.layout().gateway_url(0);
        let url = format!("{}{path}", gateway.trim_end_matches('/'));
        let started = Instant::now();
        while started.elapsed() < TIMEOUT {
            let response = self.local.probe().get(&url, Some(&hostname)).await;
            if response.is_ok_and(|response| response.status.is_success()) {
                return Ok(());
            }
            // Often enough for 2% precision, without slowing down a long wait.
            sleep(started.elapsed() / 50).await;
        }
        Err(format!("{hostname}{path} is not served").into())
    }

    /// Waits until the zone and its proxies have confirmed the latest revision. It reads the status as
    /// plain JSON, because the problems of the older binary have another form.
    async fn wait_for_status(&self) -> Fallible<()> {
        let layout = self.local.layout();
        let client = self.local.client()?;
        let url = format!("https://{}:5682", layout.node_address(0)).parse()?;
        let ca = std::fs::read_to_string(layout.global_ca())?;
        let node = HttpTransport::new(&url, &ca, &ConnectVia::Direct)?;
        let request = HttpRequest::new(Method::GET, "/torii/status");
        let confirmed = || async {
            let response = node.send(&request, client.token()).await;
            let body = response.map_err(|error| error.to_string())?.body;
            let status: Value = serde_json::from_slice(&body).map_err(|error| error.to_string())?;
            let zone = &status["zones"][0];
            let mut proxies = zone["proxies"].as_array().into_iter().flatten();
            let is_confirmed = zone["connected"] == true
                && zone["revision"].as_u64() >= status["revision"].as_u64()
                && proxies.all(|proxy| proxy["state"] == "acknowledged");
            is_confirmed.then_some(()).ok_or_else(|| zone.to_string())
        };
        Ok(wait_until("the zone is in sync", TIMEOUT, confirmed).await?)
    }

    /// Returns the CPU time that the zone has used by the time that it is idle.
    async fn wait_until_idle(&self) -> Fallible<Duration> {
        let zone = ProcessUsage::new(self.zone()?.id().await.ok_or("the zone has exited")?);
        let started = Instant::now();
        while started.elapsed() < TIMEOUT {
            let cpu = zone.cpu()?;
            sleep(IDLE_WINDOW).await;
            if zone.cpu()? - cpu < IDLE_CPU {
                return Ok(cpu);
            }
        }
        Err("the zone did not become idle".into())
    }

    /// Returns the anonymous memory of the global node and of the zone.
    async fn memory_mib(&self) -> Fallible<[f64; 2]> {
        let mut memory = [0.0; 2];
        for (mib, server) in memory.iter_mut().zip([self.local.global(0)?, self.zone()?]) {
            let pid = server.id().await.ok_or("a control plane has exited")?;
            *mib = anonymous_mib(pid).map_err(|error| error.to_string())?;
        }
        Ok(memory)
    }
}
