//! A Gateway with a GlobalTrafficPolicy in both zones, and the checks of its failover and its health endpoint.
//!
//! Only east is drained or loses a Service, and no fault stops these proxies. So no request may ever fail.

use std::convert::Infallible;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use torii_local::demo_app::{self, Responder};
use torii_local::{LocalDeployment, Server, wait_until};

use crate::DEADLINE;
use crate::site::{self, TwoZoneSite, ZONES};
use crate::workload::{BrokenPromise, SiteWorkload};

pub(super) const EAST: usize = 0;
pub(super) const WEST: usize = 1;
/// A Service that a fault scales to zero in east.
pub(super) const SCALED: &str = "scaled";
/// A Service that only west has.
pub(super) const REMOTE: &str = "remote";
/// The Service of `/`, which the health endpoint requires.
const STEADY: &str = "steady";
const HEALTH_PATH: &str = ".well-known/torii/health";
const PORT: u16 = 8090;
const BACKEND_PORT: u16 = 5103;
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);

/// The proxies, their backends and their clients.
pub(super) struct GlobalTraffic {
    tasks: JoinSet<Infallible>,
    client: reqwest::Client,
    /// The URL of the Gateway in east.
    url: String,
    /// The status that east's health endpoint must have, or `None` while a drain begins or ends.
    health: watch::Sender<Option<u16>>,
    _proxies: Vec<Server>,
}

impl GlobalTraffic {
    /// Starts the proxies, and waits until east fails over.
    pub(super) async fn start(site: &mut TwoZoneSite) -> Self {
        site.proxies_per_zone += 1;
        let deployment = &site.deployment;
        deployment.apply(&site::yaml(&resources())).await.unwrap();
        let (mut tasks, mut proxies) = (JoinSet::new(), Vec::new());
        for (zone, name) in ZONES.into_iter().enumerate() {
            let address = deployment.layout().zone_address(zone);
            let listener = TcpListener::bind((address, BACKEND_PORT)).await.unwrap();
            let (message, echo) = (name.into(), false);
            tasks.spawn(demo_app::serve(listener, Responder { message, echo }));
            for service in [STEADY, SCALED] {
                scale(deployment, zone, service, 1).await;
            }
            let proxy = format!("edge-{name}");
            let tags =
                json!({"torii.io/gateway": "shop/edge", "kuma.io/service": "edge_shop_gateway"});
            let document = json!({
                "type": "Dataplane", "mesh": "default", "name": proxy,
                "networking": {"address": address, "gateway": {"type": "BUILTIN", "tags": tags}},
            });
            proxies.push(
                deployment
                    .proxy(name, &proxy, &document.to_string())
                    .await
                    .unwrap(),
            );
        }
        scale(deployment, WEST, REMOTE, 1).await;
        let client = torii_client::direct_client("").unwrap();
        let traffic = Self {
            tasks,
            client: client.timeout(DEADLINE).build().unwrap(),
            url: format!("http://{}:{PORT}", deployment.layout().zone_address(EAST)),
            health: watch::Sender::new(Some(200)),
            _proxies: proxies,
        };
        traffic.wait_for_zone(SCALED, EAST).await;
        traffic.wait_for_zone(REMOTE, WEST).await;
        traffic.expect_health(200).await;
        traffic
    }

    /// Starts the clients, which report to `workload`.
    pub(super) fn send_requests(&mut self, workload: &SiteWorkload) {
        for path in ["", SCALED, REMOTE, HEALTH_PATH] {
            let (client, url) = (self.client.clone(), format!("{}/{path}", self.url));
            let (mut health, report) = (self.health.subscribe(), workload.reporter());
            self.tasks.spawn(async move {
                loop {
                    sleep(REQUEST_INTERVAL).await;
                    let expected = *health.borrow_and_update();
                    let response = get(&client, &url).await;
                    let status = response.as_ref().ok().map(|(status, _)| *status);
                    let promise = if path == HEALTH_PATH {
                        let is_known =
                            expected.is_some() && matches!(health.has_changed(), Ok(false));
                        (is_known && status != expected).then_some(BrokenPromise::WrongHealth)
                    } else {
                        (status != Some(200)).then_some(BrokenPromise::FailedGlobalRequest)
                    };
                    if let Some(promise) = promise {
                        report(promise, format!("{url}: {response:?}"));
                    }
                }
            });
        }
    }

    /// Runs a command that begins or ends a drain. From its first answer with `status`, the health
    /// endpoint must keep that status.
    pub(super) async fn change_health(&self, command: impl Future<Output = ()>, status: u16) {
        self.health.send_replace(None);
        command.await;
        self.expect_health(status).await;
    }

    async fn expect_health(&self, status: u16) {
        self.wait_for(HEALTH_PATH, |response| response.0 == status)
            .await;
        self.health.send_replace(Some(status));
    }

    /// Waits until `zone` answers a request in east for a Service.
    pub(super) async fn wait_for_zone(&self, service: &str, zone: usize) {
        self.wait_for(service, |response| response.1 == ZONES[zone])
            .await;
    }

    async fn wait_for(&self, path: &str, is_expected: impl Fn(&(u16, String)) -> bool) {
        let url = format!("{}/{path}", self.url);
        wait_until(&format!("{url} changes"), DEADLINE, || async {
            let response = get(&self.client, &url).await?;
            is_expected(&response)
                .then_some(())
                .ok_or_else(|| format!("{response:?}"))
        })
        .await
        .unwrap();
    }
}

/// Gives a Service in a zone 0 or 1 endpoints, as soon as the zone takes writes.
pub(super) async fn scale(deployment: &LocalDeployment, zone: usize, service: &str, count: usize) {
    let endpoint = json!({"address": deployment.layout().zone_address(zone), "port": BACKEND_PORT});
    let spec = json!({"ports": [{"port": 80, "endpoints": vec![endpoint; count]}]});
    let document =
        json!({"type": "BackendService", "name": format!("{service}.shop"), "spec": spec})
            .to_string();
    wait_until("the Service is scaled", DEADLINE, || async {
        let applied = deployment
            .torii_in(ZONES[zone], &["apply", "-f", "-"], &document)
            .await;
        applied.map_err(|error| error.to_string())
    })
    .await
    .unwrap();
}

async fn get(client: &reqwest::Client, url: &str) -> Result<(u16, String), String> {
    let cause = |error: reqwest::Error| torii_client::root_cause(&error);
    let response = client.get(url).send().await.map_err(cause)?;
    let status = response.status().as_u16();
    Ok((status, response.text().await.map_err(cause)?))
}

fn resources() -> [Value; 3] {
    let rules = [("", STEADY), (SCALED, SCALED), (REMOTE, REMOTE)].map(|(path, service)| {
        json!({"matches": [{"path": {"value": format!("/{path}")}}], "backendRefs": [{"name": service, "port": 80}]})
    });
    let metadata = json!({"name": "edge", "namespace": "shop"});
    let version = "gateway.networking.k8s.io/v1";
    [
        json!({
            "apiVersion": version, "kind": "Gateway", "metadata": metadata,
            "spec": {"gatewayClassName": "torii-global", "listeners": [{"name": "http", "protocol": "HTTP", "port": PORT}]},
        }),
        json!({
            "apiVersion": version, "kind": "HTTPRoute", "metadata": metadata,
            "spec": {"parentRefs": [{"name": "edge"}], "rules": rules},
        }),
        json!({
            "apiVersion": "torii.io/v1alpha1", "kind": "GlobalTrafficPolicy", "metadata": metadata,
            "spec": {
                "targetRefs": [{"kind": "Gateway", "name": "edge"}],
                "failover": {"zones": [{"from": [ZONES[EAST]], "to": [ZONES[WEST]]}]},
            },
        }),
    ]
}
