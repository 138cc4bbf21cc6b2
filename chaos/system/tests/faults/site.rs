//! A deployment with three global nodes and two zones, in which every connection passes through a
//! fault proxy.
//!
//! Each zone has a gateway, a zone ingress and a sidecar, in a mesh with mTLS. Every service runs in
//! only one zone, so the other zone's gateway reaches it through the ingress.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use torii_api_types::status::ProxyState;
use torii_local::demo_app::{self, Responder};
use torii_local::{LocalDeployment, LocalOptions, Server};

use crate::binary;
use crate::links::{Link, Links};

pub(crate) const NODES: usize = 3;
pub(crate) const ZONES: [&str; 2] = ["east", "west"];
/// Per zone, the service that the changing route uses in turns. Each zone also runs a service with
/// its own name, to which a fixed route leads. A backend responds with the name of its service.
pub(crate) const ALTERNATING_SERVICES: [&str; 2] = ["blue", "green"];
/// The namespace of the Gateway `edge`, its routes and their Services.
pub(crate) const NAMESPACE: &str = "site";
/// The `kuma.io/service` tag of the Gateway's proxies.
pub(crate) const GATEWAY_SERVICE: &str = "edge_site_gateway";
pub(crate) const INGRESS_PORT: u16 = 10_001;

/// The kinds of proxy that each zone runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ProxyRole {
    Gateway,
    Ingress,
    Sidecar,
}

impl ProxyRole {
    pub(crate) const ALL: [Self; 3] = [Self::Gateway, Self::Ingress, Self::Sidecar];
}

/// A `torii` process, by the index of its node or zone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SiteProcess {
    Global(usize),
    Zone(usize),
    /// `torii dp run` and its Envoy.
    Agent(usize, ProxyRole),
}

impl SiteProcess {
    /// Returns the global nodes, then the zones, then the agents.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let zones = 0..ZONES.len();
        let agents = |zone| ProxyRole::ALL.map(|role| Self::Agent(zone, role));
        (0..NODES)
            .map(Self::Global)
            .chain(zones.clone().map(Self::Zone))
            .chain(zones.flat_map(agents))
    }

    pub(crate) fn is_agent(self) -> bool {
        matches!(self, Self::Agent(..))
    }

    /// Returns the name of the process, which is also that of its log and its data directory.
    pub(crate) fn name(self) -> String {
        match self {
            Self::Global(node) => format!("global-{}", node + 1),
            Self::Zone(zone) => ZONES[zone].to_owned(),
            Self::Agent(zone, role) => format!("{role:?}-{}", ZONES[zone]).to_lowercase(),
        }
    }
}

impl fmt::Debug for SiteProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name())
    }
}

/// The running deployment. If a test fails, its logs are copied to `target/chaos`.
pub(crate) struct TwoZoneSite {
    agents: BTreeMap<SiteProcess, Server>,
    pub(crate) deployment: LocalDeployment,
    pub(crate) links: Links,
    _backends: JoinSet<!>,
}

impl TwoZoneSite {
    /// Starts all processes, without waiting for the proxies. `failpoints` applies to all control
    /// planes.
    pub(crate) async fn start(options: LocalOptions, failpoints: &str) -> Self {
        let mut options = options.nodes(NODES).zones(&ZONES).without_gateways();
        options.apps = false;
        // After either timeout, a zone gives up on a proxy whose link has a fault, and requests may
        // fail by design.
        let timeouts = ["--warming-timeout=1h", "--deregistration-delay=1h"];
        options.zone_arguments.extend(timeouts.map(str::to_owned));
        let deployment = LocalDeployment::start(options).await.unwrap();
        deployment.apply(&yaml(&resources())).await.unwrap();
        for zone in deployment.zones() {
            let server = &zone.control_plane;
            server.set_variable("FAILPOINTS", Some(failpoints));
        }
        let links = Links::install(&deployment, failpoints).await;
        let mut backends = JoinSet::new();
        let mut agents = BTreeMap::new();
        for (zone, zone_name) in ZONES.into_iter().enumerate() {
            let address = deployment.layout().zone_address(zone);
            for (service, port) in services(zone) {
                let listener = TcpListener::bind((address, port)).await.unwrap();
                let message = service.into();
                let echo = false;
                backends.spawn(demo_app::serve(listener, Responder { message, echo }));
            }
            for role in ProxyRole::ALL {
                let process = SiteProcess::Agent(zone, role);
                let (kind, body) = proxy_resource(&deployment, &links, zone, role);
                let name = process.name();
                let document = format!("type: {kind}\nname: {name}\n{body}\n");
                let server = deployment
                    .stopped_proxy(zone_name, &name, &document)
                    .await
                    .unwrap();
                let xds = links.address(Link::AgentToZone { zone, role });
                server.set_flag("--cp-address", &format!("https://{xds}"));
                server.set_flag("--drain-time", "3s");
                server.start().await.unwrap();
                agents.insert(process, server);
            }
        }
        Self {
            agents,
            deployment,
            links,
            _backends: backends,
        }
    }

    pub(crate) fn server(&self, process: SiteProcess) -> &Server {
        match process {
            SiteProcess::Global(node) => &self.deployment.globals()[node],
            SiteProcess::Zone(zone) => &self.deployment.zones()[zone].control_plane,
            SiteProcess::Agent(..) => &self.agents[&process],
        }
    }

    /// Returns the URL of a control plane's `/ready`, or `None` for an agent.
    pub(crate) fn ready_url(&self, process: SiteProcess) -> Option<String> {
        let address = match process {
            SiteProcess::Global(node) => self.deployment.layout().node_address(node),
            SiteProcess::Zone(zone) => self.deployment.layout().zone_address(zone),
            SiteProcess::Agent(..) => return None,
        };
        Some(format!("http://{address}:5680/ready"))
    }

    /// Checks that a control plane is ready. Always succeeds for an agent.
    pub(crate) async fn check_ready(&self, process: SiteProcess) -> Result<(), String> {
        let Some(url) = self.ready_url(process) else {
            return Ok(());
        };
        let response = self.deployment.probe().get(&url, None).await?;
        let is_ready = response.status.is_success();
        is_ready
            .then_some(())
            .ok_or_else(|| format!("{process:?} is not ready: {}", response.body))
    }

    /// Checks that all control planes are ready, and that the global control plane reports every
    /// zone at the latest revision and every proxy as acknowledged.
    pub(crate) async fn check_in_sync(&self) -> Result<(), String> {
        for process in SiteProcess::all() {
            self.check_ready(process).await?;
        }
        let status = self
            .deployment
            .status()
            .await
            .map_err(|error| error.to_string())?;
        for name in ZONES {
            let zone = status.zones.iter().find(|zone| zone.name == name);
            let zone = zone.ok_or_else(|| format!("zone {name} is missing from the status"))?;
            let states = zone.proxies.iter().map(|proxy| proxy.state);
            if zone.connected != Some(true)
                || !zone.has_revision(status.epoch, status.revision)
                || !states.eq([ProxyState::Acknowledged; ProxyRole::ALL.len()])
            {
                return Err(format!("at revision {}: {zone:?}", status.revision));
            }
        }
        Ok(())
    }
}

impl Drop for TwoZoneSite {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let dir = output_dir("chaos");
        for process in SiteProcess::all() {
            let log = self.server(process).log();
            // A missing log must not hide the failure.
            let _ = std::fs::copy(log, dir.join(format!("{process:?}.log")));
        }
        println!("the logs are in {}", dir.display());
    }
}

/// Creates a directory for results in `target`.
pub(crate) fn output_dir(name: &str) -> PathBuf {
    let dir = binary().ancestors().nth(2).unwrap().join(name);
    std::fs::create_dir_all(&dir).unwrap();
    dir
}

/// Returns resources as a YAML stream.
pub(crate) fn yaml(resources: &[Value]) -> String {
    resources
        .iter()
        .map(|value| format!("---\n{value}\n"))
        .collect()
}

/// Returns a Mesh with mTLS, whose workload certificates last for `lifetime`.
pub(crate) fn mesh(name: &str, lifetime: &str) -> Value {
    let rotation = json!({"rotation": {"expiration": lifetime}});
    let backend = json!({"name": "ca", "type": "builtin", "dpCert": rotation});
    json!({"type": "Mesh", "name": name, "mtls": {"enabledBackend": "ca", "backends": [backend]}})
}

/// Returns the `kuma.io/service` tag under which Dataplanes offer a Service of the site.
pub(crate) fn service_tag(service: &str) -> String {
    format!("{service}_{NAMESPACE}_svc_80")
}

/// Returns an HTTPRoute of the Gateway from the path `/NAME` to a Service.
pub(crate) fn route(name: &str, service: &str) -> Value {
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {"parentRefs": [{"name": "edge"}], "rules": [{
            "matches": [{"path": {"type": "Exact", "value": format!("/{name}")}}],
            "backendRefs": [{"name": service, "port": 80}],
        }]},
    })
}

fn resources() -> Vec<Value> {
    let listener = json!({"name": "http", "port": 8080, "protocol": "HTTP"});
    let gateway = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway",
        "metadata": {"name": "edge", "namespace": NAMESPACE},
        "spec": {"gatewayClassName": "torii-global", "listeners": [listener]},
    });
    let mut resources = vec![mesh("default", "720h"), gateway];
    resources.extend(ZONES.map(|zone| route(zone, zone)));
    resources
}

/// Returns the services of a zone, with the ports of their backends.
fn services(zone: usize) -> [(&'static str, u16); 2] {
    [(ZONES[zone], 5101), (ALTERNATING_SERVICES[zone], 5102)]
}

/// Returns the type of a proxy's resource, and its other fields except the name as YAML.
fn proxy_resource(
    deployment: &LocalDeployment,
    links: &Links,
    zone: usize,
    role: ProxyRole,
) -> (&'static str, String) {
    let address = deployment.layout().zone_address(zone);
    let dataplane = |networking| {
        let body = format!("mesh: default\nnetworking: {networking}");
        ("Dataplane", body)
    };
    match role {
        ProxyRole::Gateway => {
            let tags = json!({"torii.io/gateway": "site/edge", "kuma.io/service": GATEWAY_SERVICE});
            let gateway = json!({"type": "BUILTIN", "tags": tags});
            dataplane(json!({"address": address, "gateway": gateway}))
        }
        ProxyRole::Sidecar => {
            let inbound = services(zone).map(|(service, port)| {
                json!({
                    "port": port + 100, "servicePort": port, "serviceAddress": address,
                    "tags": {"kuma.io/service": service_tag(service), "kuma.io/protocol": "http"},
                })
            });
            dataplane(json!({"address": address, "inbound": inbound}))
        }
        ProxyRole::Ingress => {
            let advertised = links.address(Link::ToIngress { zone });
            let networking = json!({
                "address": address, "port": INGRESS_PORT,
                "advertisedAddress": advertised.ip(), "advertisedPort": advertised.port(),
            });
            ("ZoneIngress", format!("networking: {networking}"))
        }
    }
}
