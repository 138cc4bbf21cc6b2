//! The processes, disks and links that all rounds share, and the injection of faults.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use torii_client::RestClient;
use torii_local::Server;
use torii_resource::Kind as _;
use torii_resource::kinds::Mesh;
use torii_system_tests::disk::SmallDisk;
use torii_system_tests::route_api::{RouteApi, external_service, selector};
use torii_system_tests::support::with_envoy;
use torii_testing::{ConnectionFault, FaultProxy};

use super::dns::NameServer;
use super::scenario::{APIS, GATEWAYS, RoundFault, RouteFault, Scenario};
use super::workload::Workload;
use crate::application::{Application, Extent};
use crate::client::Client;
use crate::documents::{UNRELATED_MESH, gateway_name};
use crate::model::{AppState, Certificate, Hostname};
use crate::site::{Site, ZONE, yaml};

/// The last octets of addresses.
const FIRST_GATEWAY: usize = 30;
const BACKENDS: usize = 40;
const UNUSED: usize = 41;
const NAME_SERVER: usize = 53;

const WRITE_PERIOD: Duration = Duration::from_secs(1);
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Fixture {
    gateways: Vec<Server>,
    pub(super) site: Site,
    dns: NameServer,
    zone_link: FaultProxy,
    global_disk: SmallDisk,
    zone_disk: SmallDisk,
}

impl Fixture {
    /// Starts a deployment in `dir`. It has the default intervals, because the test measures times.
    pub(super) async fn start(dir: &Path) -> Self {
        let mount = |name| SmallDisk::mount(dir.join("data").join(name));
        let [global_disk, zone_disk] = ["global-1", ZONE].map(mount);
        let mut options = with_envoy();
        options.dir = Some(dir.to_owned());
        options.global_arguments.push("--http".to_owned());
        let site = Site::with_options(options, 1).await;
        let deployment = &site.deployment;

        let node = deployment.layout().node_address(0);
        let zone_link = FaultProxy::start((node, 15_685).into(), (node, 5685).into());
        let zone_link = zone_link.await.unwrap();
        let zone = &deployment.zones()[0].control_plane;
        zone.set_flag(
            "--global-address",
            &format!("grpcs://{}", zone_link.address()),
        );
        zone.restart().await.unwrap();
        deployment.wait_zone_ready(ZONE).await.unwrap();

        let dns = NameServer::start(address(&site, NAME_SERVER)).await;
        let envoy = dns.wrap_envoy(dir).display().to_string();
        let mut gateways = Vec::new();
        for index in 0..GATEWAYS {
            let (api, name) = (RouteApi::ALL[index % APIS], gateway_name(index));
            let resources = [
                secret(&site, index, Certificate::Valid),
                api.gateway(&name, true),
            ];
            deployment.apply(&yaml(&resources)).await.unwrap();
            let dataplane = api
                .dataplane(&name, address(&site, FIRST_GATEWAY + index))
                .to_string();
            let proxy = deployment.stopped_proxy(ZONE, &name, &dataplane).await;
            let proxy = proxy.unwrap();
            proxy.set_flag("--envoy", &envoy);
            proxy.start().await.unwrap();
            gateways.push(proxy);
        }
        Self {
            gateways,
            site,
            dns,
            zone_link,
            global_disk,
            zone_disk,
        }
    }

    pub(super) fn client(&self, gateway: usize) -> Client {
        Client::new(
            address(&self.site, FIRST_GATEWAY + gateway),
            self.site.ca.root(),
        )
    }

    /// Starts the backend of a scenario. Returns it with its ExternalService and policies.
    pub(super) async fn start_backend(&self, scenario: Scenario) -> (Application, Vec<Value>) {
        let (name, hostname) = (scenario.backend(), scenario.backend_hostname());
        let ip = address(&self.site, BACKENDS);
        let port = 20_000 + u16::try_from(scenario.seed % 1000).unwrap();
        self.dns.set(&hostname, Some(ip));
        let host = if scenario.backend_has_hostname {
            hostname
        } else {
            ip.to_string()
        };
        let mut service = external_service(&name, &format!("{host}:{port}"));
        if scenario.backend_uses_tls {
            let ca = BASE64_STANDARD.encode(self.site.ca.root_pem());
            service["networking"]["tls"] = json!({"enabled": true, "caCert": {"inline": ca}});
        }
        let policy = match scenario.fault {
            RouteFault::RateLimited => {
                Some(("RateLimit", json!({"requests": 1, "interval": "5s"})))
            }
            // The gateway must give up before the client does.
            RouteFault::Backend(AppState::Hanging, _) => {
                Some(("Timeout", json!({"requestTimeout": "2s"})))
            }
            _ => None,
        };
        let mut resources = vec![service];
        resources.extend(policy.map(|(kind, http)| {
            json!({"type": kind, "mesh": "default", "name": name, "sources": selector("*"),
                "destinations": selector(&name), "conf": {"http": http}})
        }));
        let tls = scenario
            .backend_uses_tls
            .then(|| self.backend_tls(Certificate::Valid));
        let backend = Application::start(name, SocketAddr::from((ip, port)), tls).await;
        (backend, resources)
    }

    fn backend_tls(&self, kind: Certificate) -> TlsAcceptor {
        self.site
            .ca
            .issue(kind, Hostname::WildcardOnListeners)
            .acceptor()
    }

    /// Injects or repairs the fault of one route.
    pub(super) async fn set_route_fault(
        &self,
        scenario: Scenario,
        backend: &mut Application,
        is_active: bool,
    ) {
        let set_record = |octet: Option<usize>| {
            let ip = octet.map(|octet| address(&self.site, octet));
            self.dns.set(&scenario.backend_hostname(), ip);
        };
        match scenario.fault {
            RouteFault::None | RouteFault::Scanner | RouteFault::RateLimited => {}
            RouteFault::Backend(state, extent) if is_active => backend.restart(state, extent).await,
            RouteFault::Backend(..) => backend.restart(AppState::Healthy, Extent::All).await,
            RouteFault::BackendCertificateExpired => {
                let kind = if is_active {
                    Certificate::Expired
                } else {
                    Certificate::Valid
                };
                backend.tls = Some(self.backend_tls(kind));
                backend.restart(AppState::Healthy, Extent::All).await;
            }
            RouteFault::DnsRecordRemoved if is_active => set_record(None),
            RouteFault::DnsRecordWrong if is_active => set_record(Some(UNUSED)),
            RouteFault::DnsRecordRemoved | RouteFault::DnsRecordWrong => set_record(Some(BACKENDS)),
        }
    }

    /// Injects or repairs the fault of a round.
    pub(super) async fn set_round_fault(&self, fault: RoundFault, is_active: bool) {
        let deployment = &self.site.deployment;
        match fault {
            RoundFault::GatewayKilled => {
                for gateway in &self.gateways[APIS..] {
                    set_killed(gateway, is_active).await;
                }
            }
            RoundFault::GatewayFrozen => {
                for gateway in &self.gateways[APIS..] {
                    gateway.freeze(is_active).await;
                }
            }
            RoundFault::GatewayCertificateExpires => {
                let kind = if is_active {
                    Certificate::ExpiresWhileServed
                } else {
                    Certificate::Valid
                };
                let secrets =
                    Vec::from_iter((APIS..GATEWAYS).map(|index| secret(&self.site, index, kind)));
                deployment.apply(&yaml(&secrets)).await.unwrap();
            }
            RoundFault::ZoneLink(fault) if is_active => self.zone_link.set(fault),
            RoundFault::ZoneLink(_) => self.zone_link.set(ConnectionFault::None),
            RoundFault::ZoneKilled => {
                set_killed(&deployment.zones()[0].control_plane, is_active).await
            }
            RoundFault::ZoneDiskFull if is_active => self.zone_disk.fill(),
            RoundFault::ZoneDiskFull => self.zone_disk.free(),
            RoundFault::GlobalDiskFull if is_active => self.global_disk.fill(),
            RoundFault::GlobalDiskFull => self.global_disk.free(),
        }
    }

    /// Starts writes at the global control plane. A write succeeds if the zone then returns it.
    pub(super) fn start_writes(&self) -> Workload {
        let deployment = &self.site.deployment;
        let clients = Arc::new((
            deployment.client().unwrap(),
            deployment.zone_client(ZONE).unwrap(),
        ));
        Workload::start(WRITE_PERIOD, move |_| {
            let clients = clients.clone();
            async move {
                let written = timeout(WRITE_TIMEOUT, write(&clients.0, &clients.1)).await;
                matches!(written, Ok(Some(())))
            }
        })
    }
}

async fn write(global: &RestClient, zone: &RestClient) -> Option<()> {
    let time = jiff::Timestamp::now().as_millisecond().to_string();
    let mesh = json!({"type": "Mesh", "name": UNRELATED_MESH, "labels": {"written": time}});
    global
        .apply(mesh.to_string(), |_, _| String::new())
        .await
        .ok()?;
    loop {
        sleep(Duration::from_millis(200)).await;
        let copy = zone.get(&Mesh::DESCRIPTOR, "", UNRELATED_MESH).await.ok()?;
        if copy["labels"]["written"].as_str() >= Some(time.as_str()) {
            return Some(());
        }
    }
}

async fn set_killed(server: &Server, is_killed: bool) {
    if is_killed {
        server.kill9().await;
    } else {
        server.start().await.unwrap();
    }
}

fn address(site: &Site, last_octet: usize) -> Ipv4Addr {
    let net = site.deployment.layout().net;
    Ipv4Addr::new(127, 0, net, last_octet.try_into().unwrap())
}

fn secret(site: &Site, gateway: usize, kind: Certificate) -> Value {
    let issued = site.ca.issue(kind, Hostname::OnRoutes);
    RouteApi::ALL[gateway % APIS].secret(&gateway_name(gateway), &issued.pem)
}
