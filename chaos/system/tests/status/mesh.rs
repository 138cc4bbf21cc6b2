//! The real processes and resources of one mesh, which follow the model. A mesh runs one scenario
//! after another.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use serde_json::Value;
use tokio::time::sleep;
use torii_api_types::status::ProxyState as SyncState;
use torii_local::{Server, wait_until};
use torii_system_tests::support::DEADLINE;
use torii_testing::FaultProxy;

use crate::application::{Application, Extent};
use crate::certificates::{Issued, SHORT_LIFETIME};
use crate::client::{Client, Outcome, Probe};
use crate::documents::{Names, UNRELATED_MESH};
use crate::model::{Action, App, Certificate, Deployment, Protocol, Proxy, ProxyState, Service};
use crate::site::{Site, Verdict, ZONE, yaml};

/// The proxies that run unless they have a fault.
const RUNNING: [Proxy; 4] = [
    Proxy::Gateway1,
    Proxy::Gateway2,
    Proxy::Sidecar1,
    Proxy::Sidecar2,
];

pub(crate) struct TestMesh<'a> {
    pub(crate) site: &'a Site,
    pub(crate) names: Names,
    pub(crate) state: Deployment,
    /// Services whose instances failed requests and have not served any since. Torii cannot know
    /// that they were repaired.
    pub(crate) last_seen_failing: BTreeSet<Service>,
    /// The Secret of each gateway.
    secrets: Vec<Option<Issued>>,
    proxies: BTreeMap<Proxy, Server>,
    /// Each proxy connects to its zone through one of these.
    links: BTreeMap<Proxy, FaultProxy>,
    apps: BTreeMap<App, Application>,
    clients: BTreeMap<Proxy, Client>,
}

impl<'a> TestMesh<'a> {
    pub(crate) async fn start(site: &'a Site, index: u8) -> Self {
        let net = site.deployment.layout().net;
        let names = Names { net, index };
        let client = |proxy| Client::new(names.address(Some(proxy)), site.ca.root());
        let clients = [Proxy::Gateway1, Proxy::Gateway2].map(|proxy| (proxy, client(proxy)));
        let mut mesh = Self {
            site,
            names,
            state: Deployment::default(),
            last_seen_failing: BTreeSet::new(),
            secrets: Vec::new(),
            proxies: BTreeMap::new(),
            links: BTreeMap::new(),
            apps: BTreeMap::new(),
            clients: clients.into(),
        };
        site.deployment.apply(&yaml(&names.base())).await.unwrap();
        for app in App::ALL {
            let application =
                Application::start(app.service.name(), names.app_address(app), None).await;
            mesh.apps.insert(app, application);
        }
        for proxy in RUNNING {
            mesh.start_proxy(proxy).await;
        }
        mesh.wait_until_connected(&RUNNING).await;
        mesh
    }

    /// Carries out a step. Returns the verdict of `apply --wait` if the step has one.
    pub(crate) async fn perform(&mut self, action: &Action, timeout: Duration) -> Option<Verdict> {
        let mut before = self.resources();
        let previous = self.state.clone();
        self.state = previous.after(action);
        match *action {
            Action::Deploy(_) => {
                self.delete(&before.split_off(1)).await;
                let gateways = 0..self.state.gateways.len();
                self.secrets = gateways.map(|gateway| self.issue(gateway)).collect();
            }
            Action::SetCertificate(gateway, _) => self.secrets[gateway] = self.issue(gateway),
            Action::SetApp(app, state) => {
                let application = self.apps.get_mut(&app).unwrap();
                application.restart(state, Extent::All).await;
            }
            Action::SetProxy(proxy, state) => {
                self.set_proxy(proxy, previous.proxy_state(proxy), state)
                    .await;
            }
            _ => {}
        }
        let mut changed = self.resources();
        if let Action::SetCertificate(_, Certificate::Deleted) = action {
            before.retain(|resource| !changed.contains(resource));
            self.delete(&before).await;
            return None;
        }
        changed.retain(|resource| !before.contains(resource));
        let deployment = &self.site.deployment;
        match action {
            _ if changed.is_empty() => {}
            Action::SetProxy(..) => drop(deployment.apply(&yaml(&changed)).await.unwrap()),
            Action::SetCertificate(_, Certificate::ExpiresWhileServed) => {
                deployment.apply(&yaml(&changed)).await.unwrap();
                sleep(SHORT_LIFETIME + Duration::from_secs(1)).await;
            }
            _ => {
                let wait = format!("--wait={}s", timeout.as_secs());
                let arguments = ["apply", "-f", "-", &wait];
                return Some(self.site.verdict(&arguments, &yaml(&changed)).await);
            }
        }
        None
    }

    /// Sends requests for every route through every proxy that clients are meant to use.
    pub(crate) async fn probe(&self) -> Vec<Probe> {
        let paths = self.state.routes.keys().flat_map(|route| {
            let proxies = self.state.gateways[route.gateway].proxies.iter().copied();
            let in_use = |proxy: &Proxy| self.state.proxy_state(*proxy) != ProxyState::Stopped;
            let mut proxies: Vec<_> = proxies.filter(in_use).map(Some).collect();
            if proxies.is_empty() {
                proxies.push(None);
            }
            proxies.into_iter().map(move |proxy| (*route, proxy))
        });
        let probes = paths.map(async |(route, proxy)| {
            let spec = &self.state.routes[&route];
            let secret = self.secrets[route.gateway].as_ref();
            let certificate = secret.map(|issued| &*issued.leaf);
            let (outcome, failures) = match proxy {
                Some(proxy) => self.clients[&proxy].probe(route, spec, certificate).await,
                None => (Outcome::Failed, ["no proxy is running".to_owned()].into()),
            };
            Probe {
                route,
                proxy,
                outcome,
                failures,
            }
        });
        join_all(probes).await
    }

    fn resources(&self) -> Vec<Value> {
        self.names.resources(&self.state, &self.secrets)
    }

    /// Returns the Secret that the model declares for a gateway, if any.
    fn issue(&self, gateway: usize) -> Option<Issued> {
        let spec = &self.state.gateways[gateway];
        let mut protocols = self.state.protocols(gateway);
        let exists = protocols.any(|protocol| protocol == Protocol::Https)
            && spec.certificate != Certificate::Deleted;
        exists.then(|| self.site.ca.issue(spec.certificate, spec.hostname))
    }

    async fn delete(&self, resources: &[Value]) {
        if !resources.is_empty() {
            let (deployment, input) = (&self.site.deployment, yaml(resources));
            let deleted = deployment.torii(&["delete", "-f", "-"], &input).await;
            deleted.unwrap();
        }
    }

    async fn set_proxy(&mut self, proxy: Proxy, from: ProxyState, to: ProxyState) {
        let (deployment, name) = (&self.site.deployment, self.names.proxy(proxy));
        match (proxy, from, to) {
            (Proxy::Unrelated, _, ProxyState::Running) => {
                let arguments = ["delete", "dataplane", &name, "--mesh", UNRELATED_MESH];
                deployment.torii_in(ZONE, &arguments, "").await.unwrap();
                return;
            }
            (Proxy::Unrelated, ..) => {
                self.start_proxy(proxy).await;
                self.wait_until_connected(&[proxy]).await;
                self.proxies[&proxy].kill9().await;
            }
            (_, _, ProxyState::Stopped) => self.proxies[&proxy].stop().await,
            (_, _, ProxyState::Killed) => self.proxies[&proxy].kill9().await,
            (_, _, ProxyState::Frozen) => self.proxies[&proxy].freeze(true).await,
            (_, _, ProxyState::StaleCa) => {
                // The global control plane's certificate is from another CA than the zone's.
                let other = (deployment.layout().node_address(0), 5682);
                self.link(proxy, other.into()).await;
            }
            (_, ProxyState::Frozen, _) => self.proxies[&proxy].freeze(false).await,
            (_, ProxyState::StaleCa, _) => drop(self.link(proxy, self.zone_address()).await),
            _ => self.proxies[&proxy].start().await.unwrap(),
        }
        if to == ProxyState::Running {
            self.wait_until_connected(&[proxy]).await;
        }
    }

    fn zone_address(&self) -> SocketAddr {
        (self.site.deployment.layout().zone_address(0), 5678).into()
    }

    async fn start_proxy(&mut self, proxy: Proxy) {
        let (name, dataplane) = (self.names.proxy(proxy), self.names.dataplane(proxy));
        let (deployment, document) = (&self.site.deployment, dataplane.to_string());
        let server = deployment.stopped_proxy(ZONE, &name, &document).await;
        let server = server.unwrap();
        let link = self.link(proxy, self.zone_address()).await;
        server.set_flag("--cp-address", &format!("https://{link}"));
        // Connections that predate a change would otherwise hide its effect for 30 s.
        server.set_flag("--drain-time", "1s");
        server.start().await.unwrap();
        self.proxies.insert(proxy, server);
    }

    /// Closes a proxy's connections to its control plane and sends new ones to `target`. Returns
    /// the address that the proxy connects to, which the zone's certificate is valid for.
    async fn link(&mut self, proxy: Proxy, target: SocketAddr) -> SocketAddr {
        let port = 6000 + u16::from(self.names.index) * 8 + proxy as u16;
        let address = SocketAddr::new(self.zone_address().ip(), port);
        self.links.remove(&proxy);
        let link = wait_until("the previous link is closed", DEADLINE, || async {
            let link = FaultProxy::start(address, target).await;
            link.map_err(|error| error.to_string())
        });
        self.links.insert(proxy, link.await.unwrap());
        address
    }

    /// Waits until proxies are up, so that the next step does not race with their start. This is
    /// not a verdict: requests check the result.
    async fn wait_until_connected(&self, proxies: &[Proxy]) {
        let ids: Vec<_> = proxies.iter().map(|id| self.names.proxy_id(*id)).collect();
        let condition = format!("{ids:?} are connected");
        let connected = wait_until(&condition, DEADLINE * 2, || async {
            sleep(Duration::from_millis(500)).await;
            let status = self.site.deployment.status().await;
            let status = status.map_err(|error| error.to_string())?;
            let reported = status.zones.iter().flat_map(|zone| &zone.proxies);
            let reported: Vec<_> = reported.filter(|proxy| ids.contains(&proxy.id)).collect();
            let synced = reported.iter().filter(|proxy| {
                matches!(proxy.state, SyncState::Acknowledged | SyncState::Rejected)
            });
            if synced.count() == ids.len() {
                Ok(())
            } else {
                Err(format!("{reported:?}"))
            }
        });
        connected.await.unwrap();
    }
}
