//! Users: one who writes the changes, and those who ask the gateways all the time.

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
/// The route that the site begins with.
const ROUTE: &str = "edge-gateway-route";
/// The services that the route moves between, and the port of each.
const SERVICES: [(&str, u16); 2] = [("blue", 5101), ("green", 5102)];
/// Changes that a fault lasts.
const SOME: u64 = 12;
/// Between two writes, and between two questions to one gateway.
const PACE: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(5)];

/// The writer and the probers of a site, with the applications behind its gateways.
pub(super) struct Users {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
    _apps: Vec<App>,
}

struct Shared {
    rest: Rest,
    /// Number of the newest change that is committed.
    committed: AtomicU64,
    gateways: Vec<Gateway>,
    /// The first thing that no user may see.
    wrong: Mutex<Option<String>>,
    writing: AtomicBool,
    stop: AtomicBool,
}

/// Gateway, with the newest change that it has served.
struct Gateway {
    zone: String,
    url: String,
    newest: AtomicU64,
    answers: AtomicU64,
}

impl Users {
    /// Starts the applications and the users, and waits until every gateway serves a change.
    pub(super) async fn start(site: &Playground) -> Self {
        let mut apps = Vec::new();
        for zone in site.zones() {
            for (service, port) in SERVICES {
                apps.push(App::start(site, zone.control_plane.name(), service, port).await);
            }
        }
        let gateways = site.zones().iter().map(|zone| Gateway {
            zone: zone.control_plane.name().to_owned(),
            url: site.layout().gateway_url(zone.index),
            newest: AtomicU64::new(0),
            answers: AtomicU64::new(0),
        });
        let shared = Arc::new(Shared {
            rest: Rest::of(site),
            committed: AtomicU64::new(0),
            gateways: gateways.collect(),
            wrong: Mutex::default(),
            writing: AtomicBool::new(true),
            stop: AtomicBool::new(false),
        });
        let mut tasks = JoinSet::new();
        tasks.spawn(write(Arc::clone(&shared)));
        for number in 0..shared.gateways.len() {
            tasks.spawn(ask(Arc::clone(&shared), number));
        }
        let users = Self {
            shared,
            tasks,
            _apps: apps,
        };
        users.served(users.committed() + 1).await;
        users
    }

    /// Number of the newest change that is committed.
    pub(super) fn committed(&self) -> u64 {
        self.shared.committed.load(Ordering::Relaxed)
    }

    /// The newest change that the gateway of a zone, by its number, has served.
    pub(super) fn newest(&self, zone: usize) -> u64 {
        self.shared.gateways[zone].newest.load(Ordering::Relaxed)
    }

    /// Waits until more changes are committed.
    pub(super) async fn progress(&self) {
        let enough = self.committed() + SOME;
        wait_until("changes are committed", DEADLINE, || async {
            let now = self.committed();
            (now >= enough).then_some(()).ok_or_else(|| now.to_string())
        })
        .await
        .unwrap();
    }

    /// Waits until every gateway has served this change, or a newer one.
    pub(super) async fn served(&self, change: u64) {
        wait_until(&format!("change {change} is served"), DEADLINE, || async {
            let late = (0..self.shared.gateways.len()).find(|zone| self.newest(*zone) < change);
            late.map_or(Ok(()), |zone| {
                let zone = &self.shared.gateways[zone];
                let newest = zone.newest.load(Ordering::Relaxed);
                Err(format!("{} is at {newest}", zone.zone))
            })
        })
        .await
        .unwrap();
    }

    /// Ends the writing, and waits until every gateway serves the last change.
    pub(super) async fn settle(&self) {
        self.shared.writing.store(false, Ordering::Relaxed);
        wait_until("every gateway serves the last change", DEADLINE, || async {
            // One that was under way may still come.
            let (last, _) = newest(&self.shared.rest, 0).await?;
            let served: Vec<u64> = (0..self.shared.gateways.len())
                .map(|zone| self.newest(zone))
                .collect();
            let all = served.iter().all(|served| *served == last);
            all.then_some(())
                .ok_or_else(|| format!("{last} is the last, {served:?} are served"))
        })
        .await
        .unwrap();
    }

    /// Returns something that a user saw and no user may see.
    pub(super) fn wrong(&self) -> Option<String> {
        self.shared.wrong.lock().unwrap().clone()
    }

    /// Ends all users; says what they did.
    pub(super) async fn end(mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        while let Some(ended) = self.tasks.join_next().await {
            ended.unwrap();
        }
        println!("{} changes", self.committed());
        for gateway in &self.shared.gateways {
            let answers = gateway.answers.load(Ordering::Relaxed);
            println!("{}: {answers} answers, each from a service", gateway.zone);
            assert!(answers > 100, "hardly anybody asked");
        }
    }
}

/// Writes one change after the other, each on the condition that it follows the one before: one whose outcome is not
/// known can then not come late.
async fn write(shared: Arc<Shared>) {
    let mut node = 0;
    while !shared.stop.load(Ordering::Relaxed) {
        tokio::time::sleep(PACE[0]).await;
        if !shared.writing.load(Ordering::Relaxed) {
            continue;
        }
        node = (node + 1) % shared.rest.nodes();
        let Ok((number, tag)) = newest(&shared.rest, node).await else {
            continue;
        };
        shared.committed.fetch_max(number, Ordering::Relaxed);
        let number = number + 1;
        let condition = Condition::Tag(&tag);
        let route = route(number);
        let put = shared.rest.put(node, ROUTE, condition, &route).await;
        if let Reply::Answer(answer) = put
            && answer.status == 200
        {
            shared.committed.fetch_max(number, Ordering::Relaxed);
        }
    }
}

/// The number of the newest change, and its tag.
async fn newest(rest: &Rest, node: usize) -> Result<(u64, String), String> {
    match rest.get(node, ROUTE).await {
        Reply::Answer(answer) if answer.status == 200 => {
            let header = &answer.body["conf"]["http"]["rules"][0]["filters"][0];
            let number = header["responseHeader"]["set"][0]["value"].as_str();
            let number = number.and_then(|number| number.parse().ok());
            Ok((number.unwrap_or(0), answer.tag))
        }
        other => Err(format!("{other:?}")),
    }
}

/// Every second change moves to the other service.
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

/// Asks one gateway, one question after the other.
async fn ask(shared: Arc<Shared>, number: usize) {
    let gateway = &shared.gateways[number];
    let probe = HttpProbe::new();
    while !shared.stop.load(Ordering::Relaxed) {
        tokio::time::sleep(PACE[1]).await;
        // Without an answer nothing is served: the gateway was killed.
        let Ok(answer) = probe.get(&gateway.url, Some(HOST)).await else {
            continue;
        };
        gateway.answers.fetch_add(1, Ordering::Relaxed);
        if let Err(wrong) = gateway.judge(&answer) {
            let mut first = shared.wrong.lock().unwrap();
            first.get_or_insert(format!("{}: {wrong}", gateway.zone));
        }
    }
}

impl Gateway {
    fn judge(&self, answer: &ProbeResponse) -> Result<(), String> {
        let newest = self.newest.load(Ordering::Relaxed);
        let change = answer.header("x-change");
        if answer.status.as_u16() != 200 || (change.is_empty() && newest > 0) {
            return Err(format!(
                "{answer:?} after change {newest}: nobody removed the route or its service"
            ));
        }
        // Before the first change: the route that the site begins with.
        let Ok(change) = change.parse::<u64>() else {
            return Ok(());
        };
        if change < newest {
            return Err(format!("change {change} after change {newest}"));
        }
        if answer.body != service(change) {
            return Err(format!(
                "change {change} with an answer of {:?}",
                answer.body
            ));
        }
        self.newest.store(change, Ordering::Relaxed);
        Ok(())
    }
}

/// An application that says the name of its service.
struct App(Child);

impl App {
    async fn start(site: &Playground, zone: &str, service: &str, port: u16) -> Self {
        let address = site.layout().zone_address(site.zone(zone).unwrap().index);
        let child = Command::new(binary())
            .args(["demo-app", "--say", service, "--address"])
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
        wait_until(&format!("{service} answers"), DEADLINE, || {
            probe.get(&url, None)
        })
        .await
        .unwrap();
        site.torii_in(zone, &["apply", "-f", "-"], &dataplane)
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
