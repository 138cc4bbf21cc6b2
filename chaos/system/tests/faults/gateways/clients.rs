//! Test workload: one writer that changes a route, and one prober per gateway that sends requests
//! continuously.

use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::task::JoinSet;
use torii_local::{HttpProbe, Playground, ProbeResponse, wait_until};

use crate::rest::{Condition, Reply, Rest};
use crate::{DEADLINE, binary};

const HOST: &str = "foo.example.com";
/// The route that the deployment starts with.
const ROUTE: &str = "edge-gateway-route";
/// The services that the route alternates between, with their ports.
const SERVICES: [(&str, u16); 2] = [("blue", 5101), ("green", 5102)];
/// Number of changes to commit during each fault.
const CHANGES_PER_FAULT: u64 = 12;
/// Intervals between writes, and between requests to one gateway.
const INTERVALS: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(5)];

/// The writer, the probers, and the backends behind the gateways.
pub(super) struct Clients {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
    _apps: Vec<App>,
}

struct Shared {
    rest: Rest,
    /// Number of the latest committed change.
    committed: AtomicU64,
    gateways: Vec<Gateway>,
    /// The first invariant violation that a prober observed.
    violation: Mutex<Option<String>>,
    writing: AtomicBool,
    stop: AtomicBool,
}

/// A gateway and the latest change that it has served.
struct Gateway {
    zone: String,
    url: String,
    latest: AtomicU64,
    responses: AtomicU64,
}

impl Clients {
    /// Starts the backends, the writer and the probers, and waits until every gateway serves a
    /// change.
    pub(super) async fn start(playground: &Playground) -> Self {
        let mut apps = Vec::new();
        for zone in playground.zones() {
            for (service, port) in SERVICES {
                apps.push(App::start(playground, zone.control_plane.name(), service, port).await);
            }
        }
        let gateways = playground.zones().iter().map(|zone| Gateway {
            zone: zone.control_plane.name().to_owned(),
            url: playground.layout().gateway_url(zone.index),
            latest: AtomicU64::new(0),
            responses: AtomicU64::new(0),
        });
        let shared = Arc::new(Shared {
            rest: Rest::for_playground(playground),
            committed: AtomicU64::new(0),
            gateways: gateways.collect(),
            violation: Mutex::default(),
            writing: AtomicBool::new(true),
            stop: AtomicBool::new(false),
        });
        let mut tasks = JoinSet::new();
        tasks.spawn(write_changes(Arc::clone(&shared)));
        for number in 0..shared.gateways.len() {
            tasks.spawn(probe_gateway(Arc::clone(&shared), number));
        }
        let clients = Self {
            shared,
            tasks,
            _apps: apps,
        };
        clients.wait_until_served(clients.committed() + 1).await;
        clients
    }

    /// Returns the number of the latest committed change.
    pub(super) fn committed(&self) -> u64 {
        self.shared.committed.load(Ordering::Relaxed)
    }

    /// Returns the latest change served by the gateway of the zone with this index.
    pub(super) fn latest(&self, zone: usize) -> u64 {
        self.shared.gateways[zone].latest.load(Ordering::Relaxed)
    }

    /// Waits until several more changes are committed.
    pub(super) async fn wait_for_progress(&self) {
        let target = self.committed() + CHANGES_PER_FAULT;
        wait_until("changes are committed", DEADLINE, || async {
            let now = self.committed();
            (now >= target).then_some(()).ok_or_else(|| now.to_string())
        })
        .await
        .unwrap();
    }

    /// Waits until every gateway has served this change or a later one.
    pub(super) async fn wait_until_served(&self, change: u64) {
        wait_until(&format!("change {change} is served"), DEADLINE, || async {
            let lagging = (0..self.shared.gateways.len()).find(|zone| self.latest(*zone) < change);
            lagging.map_or(Ok(()), |zone| {
                let zone = &self.shared.gateways[zone];
                let latest = zone.latest.load(Ordering::Relaxed);
                Err(format!("{} is at change {latest}", zone.zone))
            })
        })
        .await
        .unwrap();
    }

    /// Stops the writer and waits until every gateway serves the last change.
    pub(super) async fn wait_until_converged(&self) {
        self.shared.writing.store(false, Ordering::Relaxed);
        wait_until("every gateway serves the last change", DEADLINE, || async {
            // Read the route again each time, because an in-flight write may still commit.
            let (last, _) = read_latest(&self.shared.rest, 0).await?;
            let served: Vec<u64> = (0..self.shared.gateways.len())
                .map(|zone| self.latest(zone))
                .collect();
            let converged = served.iter().all(|served| *served == last);
            converged
                .then_some(())
                .ok_or_else(|| format!("last change is {last}, gateways serve {served:?}"))
        })
        .await
        .unwrap();
    }

    /// Returns the first invariant violation, if any.
    pub(super) fn violation(&self) -> Option<String> {
        self.shared.violation.lock().unwrap().clone()
    }

    /// Stops all tasks and prints their counts.
    pub(super) async fn stop(mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        while let Some(result) = self.tasks.join_next().await {
            result.unwrap();
        }
        println!("{} changes", self.committed());
        for gateway in &self.shared.gateways {
            let responses = gateway.responses.load(Ordering::Relaxed);
            println!(
                "{}: {responses} responses, all from a backend",
                gateway.zone
            );
            assert!(responses > 100, "too few requests completed");
        }
    }
}

/// Writes changes sequentially. Each write is conditional on the previous version, so a write with
/// an unknown outcome cannot overwrite a later one.
async fn write_changes(shared: Arc<Shared>) {
    let mut node = 0;
    while !shared.stop.load(Ordering::Relaxed) {
        tokio::time::sleep(INTERVALS[0]).await;
        if !shared.writing.load(Ordering::Relaxed) {
            continue;
        }
        node = (node + 1) % shared.rest.node_count();
        let Ok((number, etag)) = read_latest(&shared.rest, node).await else {
            continue;
        };
        shared.committed.fetch_max(number, Ordering::Relaxed);
        let number = number + 1;
        let condition = Condition::Etag(&etag);
        let route = route(number);
        let put = shared.rest.put(node, ROUTE, condition, &route).await;
        if let Reply::Response(response) = put
            && response.status == 200
        {
            shared.committed.fetch_max(number, Ordering::Relaxed);
        }
    }
}

/// Reads the number and ETag of the latest change from a node.
async fn read_latest(rest: &Rest, node: usize) -> Result<(u64, String), String> {
    match rest.get(node, ROUTE).await {
        Reply::Response(response) if response.status == 200 => {
            let header = &response.body["conf"]["http"]["rules"][0]["filters"][0];
            let number = header["responseHeader"]["set"][0]["value"].as_str();
            let number = number.and_then(|number| number.parse().ok());
            Ok((number.unwrap_or(0), response.etag))
        }
        other => Err(format!("{other:?}")),
    }
}

/// Returns the backend of a change. Every second change switches to the other service.
fn service(number: u64) -> &'static str {
    SERVICES[usize::from(number / 2 % 2 == 1)].0
}

fn route(number: u64) -> Value {
    json!({
        "type": "MeshGatewayRoute", "mesh": "default", "name": ROUTE,
        "selectors": [{ "match": { "kuma.io/service": "edge-gateway", "port": "http-8080" } }],
        "conf": { "http": { "rules": [{
            "matches": [{ "path": { "match": "PREFIX", "value": "/" } }],
            "filters": [{ "responseHeader": { "set": [{ "name": "x-change", "value": number.to_string() }] } }],
            "backends": [{ "destination": { "kuma.io/service": service(number) } }],
        }] } },
    })
}

/// Sends sequential requests to one gateway and checks each response.
async fn probe_gateway(shared: Arc<Shared>, number: usize) {
    let gateway = &shared.gateways[number];
    let probe = HttpProbe::new();
    while !shared.stop.load(Ordering::Relaxed) {
        tokio::time::sleep(INTERVALS[1]).await;
        // A failed connection is not a violation, because the gateway may have been killed.
        let Ok(response) = probe.get(&gateway.url, Some(HOST)).await else {
            continue;
        };
        gateway.responses.fetch_add(1, Ordering::Relaxed);
        if let Err(violation) = gateway.check_response(&response) {
            let mut first = shared.violation.lock().unwrap();
            first.get_or_insert(format!("{}: {violation}", gateway.zone));
        }
    }
}

impl Gateway {
    fn check_response(&self, response: &ProbeResponse) -> Result<(), String> {
        let latest = self.latest.load(Ordering::Relaxed);
        let change = response.header("x-change");
        if response.status.as_u16() != 200 || (change.is_empty() && latest > 0) {
            return Err(format!(
                "{response:?} after change {latest}, but neither the route nor its service was deleted"
            ));
        }
        // The initial route, which is served until the first change, sets no header.
        let Ok(change) = change.parse::<u64>() else {
            return Ok(());
        };
        if change < latest {
            return Err(format!("change {change} after change {latest}"));
        }
        if response.body != service(change) {
            return Err(format!(
                "change {change} was served by the wrong backend {:?}",
                response.body
            ));
        }
        self.latest.store(change, Ordering::Relaxed);
        Ok(())
    }
}

/// A backend that responds with its service name.
struct App(Child);

impl App {
    async fn start(playground: &Playground, zone: &str, service: &str, port: u16) -> Self {
        let address = playground
            .layout()
            .zone_address(playground.zone(zone).unwrap().index);
        let child = Command::new(binary())
            .args(["demo-app", "--message", service, "--address"])
            .arg(format!("{address}:{port}"))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let dataplane = format!(
            "{{type: Dataplane, mesh: default, name: {service}-{zone}, networking: {{address: {address}, inbound: \
             [{{port: {port}, tags: {{kuma.io/service: {service}, kuma.io/protocol: http}}}}]}}}}"
        );
        let app = Self(child);
        let (url, probe) = (format!("http://{address}:{port}/"), HttpProbe::new());
        wait_until(&format!("{service} responds"), DEADLINE, || {
            probe.get(&url, None)
        })
        .await
        .unwrap();
        playground
            .torii_in(zone, &["apply", "-f", "-"], &dataplane)
            .await
            .unwrap();
        app
    }
}

impl Drop for App {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
