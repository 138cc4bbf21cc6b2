//! Runs one proxy for each gateway of the host's zone.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::IpAddr;
use std::sync::Arc;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use torii_agent::START_FROM_SAVED_ENV_VAR;
use torii_api_types::tokens::DataplaneTokenRequest;
use torii_auth::DataplaneRole;
use torii_client::RestClient;
use torii_local::Server;
use torii_resource::Kind as _;
use torii_resource::format;
use torii_resource::gateway_api::{GATEWAY_TAG, Gateway, NamespacedName, service_name};
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::MeshGateway;
use torii_resource::tags::{ANY, MESH, SERVICE};
use torii_runtime::{Backoff, clock};

use super::TOKEN_LIFETIME;
use super::admin::LocalAdmin;
use super::host::TOKEN_FILE;
use super::processes::{Processes, RESTART_DELAY, keep_running};
use crate::error::Failure;
use crate::output::{Terminal, error};

const PROXIES_DIR: &str = "proxies";
/// Holds the [`GatewayProxy`], so that it can start before its zone.
const PROXY_FILE: &str = "proxy.json";

/// The identity of a gateway's proxy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(in crate::commands) struct GatewayProxy {
    pub(super) name: String,
    mesh: String,
    tags: BTreeMap<String, String>,
}

impl GatewayProxy {
    /// Returns the request for a token that only this proxy can use.
    pub(in crate::commands) fn token_request(&self) -> DataplaneTokenRequest {
        let tags = self
            .tags
            .iter()
            .map(|(key, value)| (key.clone(), vec![value.clone()]));
        DataplaneTokenRequest {
            name: self.name.clone(),
            mesh: self.mesh.clone(),
            tags: Some(tags.collect()),
            r#type: DataplaneRole::BuiltinGateway.to_string(),
            valid_for: TOKEN_LIFETIME.to_owned(),
            ..DataplaneTokenRequest::default()
        }
    }

    pub(super) fn dataplane(&self, address: IpAddr, advertised: IpAddr) -> Value {
        let gateway = json!({"type": "BUILTIN", "tags": self.tags});
        let networking =
            json!({"address": address, "advertisedAddress": advertised, "gateway": gateway});
        json!({"type": "Dataplane", "mesh": self.mesh, "name": self.name, "networking": networking})
    }

    /// Returns the path of one of the proxy's files, relative to the data directory.
    pub(super) fn file(&self, name: &str) -> String {
        let gateway = format!("{}_{}", self.mesh, self.name);
        let directory = torii_resource::http_path::encode_segment(&gateway);
        format!("{PROXIES_DIR}/{directory}/{name}")
    }
}

/// A Gateway or MeshGateway that needs a proxy.
#[derive(Debug)]
pub(super) struct WantedProxy {
    /// Kind and name, for messages.
    pub(super) gateway: String,
    /// The ports of its TCP listeners.
    pub(super) ports: BTreeSet<u16>,
    created: String,
    proxy: GatewayProxy,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn tcp_ports(listeners: &Value) -> BTreeSet<u16> {
    let listeners = listeners.as_array().into_iter().flatten();
    let tcp = listeners.filter(|listener| listener["protocol"] != "UDP");
    tcp.filter_map(|listener| listener["port"].as_u64()?.try_into().ok())
        .collect()
}

impl WantedProxy {
    /// Takes a gateway from a file or the REST API. Returns `None` for other kinds, and for a MeshGateway
    /// whose selectors name no service.
    pub(super) fn of(document: &Value) -> Option<Self> {
        let manifest = format::gateway_api::to_manifest(document);
        let document = manifest.as_ref().unwrap_or(document);
        if document["kind"] == Gateway::DESCRIPTOR.name {
            let metadata = &document["metadata"];
            let namespace = metadata["namespace"].as_str().unwrap_or("default");
            let name = NamespacedName::new(namespace, text(&metadata["name"]));
            let tags = [
                (GATEWAY_TAG, name.to_string()),
                (SERVICE, service_name(&name)),
            ];
            return Some(Self {
                gateway: format!("Gateway {name}"),
                ports: tcp_ports(&document["spec"]["listeners"]),
                created: text(&metadata["creationTimestamp"]).to_owned(),
                proxy: GatewayProxy {
                    name: format!("{}.{namespace}", name.name),
                    mesh: metadata["labels"][MESH]
                        .as_str()
                        .unwrap_or("default")
                        .to_owned(),
                    tags: tags.map(|(key, value)| (key.to_owned(), value)).into(),
                },
            });
        }
        if document["type"] != MeshGateway::DESCRIPTOR.name {
            return None;
        }
        let mut selectors = document["selectors"]
            .as_array()?
            .iter()
            .filter_map(|selector| selector["match"].as_object());
        let tags =
            selectors.find(|tags| tags.get(SERVICE).is_some_and(|service| service != ANY))?;
        let tags = tags.iter().map(|(key, value)| match text(value) {
            ANY => (key.clone(), "any".to_owned()),
            value => (key.clone(), value.to_owned()),
        });
        let mesh = text(&document["mesh"]);
        let name = text(&document["name"]);
        Some(Self {
            gateway: format!("MeshGateway {mesh}/{name}"),
            ports: tcp_ports(&document["conf"]["listeners"]),
            created: text(&document["creationTime"]).to_owned(),
            proxy: GatewayProxy {
                // The name of a Gateway's proxy always has a dot.
                name: format!("{}-proxy", name.replace('.', "-")),
                mesh: mesh.to_owned(),
                tags: tags.collect(),
            },
        })
    }
}

/// The gateway that has each port, as in [`WantedProxy::gateway`].
type PortOwners = BTreeMap<u16, String>;

/// Returns the proxies to run, and a warning for each gateway that gets none. Two Envoys can listen on one
/// port, and would then receive each other's connections. The gateway in `held` keeps it, or else the
/// older one gets it. Updates `held`.
fn choose(
    documents: &[Value],
    held: &mut PortOwners,
) -> (BTreeSet<GatewayProxy>, BTreeSet<String>) {
    let mut wanted: Vec<_> = documents.iter().filter_map(WantedProxy::of).collect();
    wanted.sort_by_cached_key(|proxy| {
        let mut holders = proxy.ports.iter().filter_map(|port| held.get(port));
        let wants_other_port = holders.any(|holder| *holder != proxy.gateway);
        (
            wants_other_port,
            proxy.created.clone(),
            proxy.gateway.clone(),
        )
    });
    let mut proxies = BTreeSet::new();
    let mut warnings = BTreeSet::new();
    let mut owners = BTreeMap::new();
    for proxy in &wanted {
        match proxy
            .ports
            .iter()
            .find_map(|port| owners.get_key_value(port))
        {
            Some((port, owner)) => {
                warnings.insert(format!(
                    "{} gets no proxy on this host, because {owner} has its port {port}: add the listener to that gateway, or choose another port",
                    proxy.gateway
                ));
            }
            None => {
                owners.extend(
                    proxy
                        .ports
                        .iter()
                        .map(|port| (*port, proxy.gateway.clone())),
                );
                proxies.insert(proxy.proxy.clone());
            }
        }
    }
    *held = owners;
    (proxies, warnings)
}

/// Returns a further proxy, called `name`, of a Gateway that the control plane has.
pub(in crate::commands) async fn replica(
    client: &RestClient,
    gateway: &NamespacedName,
    name: &str,
) -> Result<GatewayProxy, Failure> {
    let gateways = client.list(&Gateway::DESCRIPTOR, None).await?;
    let title = format!("Gateway {gateway}");
    let wanted = gateways
        .iter()
        .filter_map(WantedProxy::of)
        .find(|proxy| proxy.gateway == title)
        .ok_or_else(|| {
            Failure::Other(format!(
                "{title} not found: `torii get gateways` lists them"
            ))
        })?;
    Ok(GatewayProxy {
        name: name.to_owned(),
        ..wanted.proxy
    })
}

/// A proxy's process, and the task that starts it again whether or not the zone is up.
#[derive(Debug)]
struct RunningProxy {
    server: Arc<Server>,
    task: JoinHandle<()>,
}

impl RunningProxy {
    /// Ends the restarts, and returns the process.
    fn release(&self) -> &Server {
        self.task.abort();
        &self.server
    }
}

/// The proxies that run on this host.
#[derive(Debug)]
pub(super) struct Proxies<'a> {
    processes: &'a Processes,
    running: BTreeMap<GatewayProxy, RunningProxy>,
    ports: PortOwners,
    warnings: BTreeSet<String>,
    terminal: Terminal,
}

impl<'a> Proxies<'a> {
    pub(super) fn new(processes: &'a Processes, terminal: Terminal) -> Self {
        Self {
            processes,
            running: BTreeMap::new(),
            ports: PortOwners::new(),
            warnings: BTreeSet::new(),
            terminal,
        }
    }

    /// Starts the proxies of the previous start. They serve their saved configuration until the zone is up.
    pub(super) fn start_saved(&mut self) -> Result<(), Failure> {
        let entries = fs::read_dir(self.processes.dir.file(PROXIES_DIR));
        let files = entries.into_iter().flatten().flatten();
        let saved = files.filter_map(|entry| fs::read(entry.path().join(PROXY_FILE)).ok());
        for proxy in saved
            .filter_map(|json| serde_json::from_slice(&json).ok())
            .collect::<Vec<_>>()
        {
            let server = self.processes.proxy(&proxy)?;
            // A starting zone accepts connections long before it can configure a large gateway.
            server.set_variable(START_FROM_SAVED_ENV_VAR, Some("true"));
            self.start(proxy, server);
        }
        Ok(())
    }

    fn start(&mut self, proxy: GatewayProxy, server: Server) {
        let server = Arc::new(server);
        let supervised = Arc::clone(&server);
        let terminal = self.terminal;
        let task = tokio::spawn(async move {
            let Err(failure) = keep_running(&supervised, false, terminal).await;
            error::report(&failure, terminal);
        });
        self.running.insert(proxy, RunningProxy { server, task });
    }

    /// Starts and stops proxies as the zone's gateways change.
    pub(super) async fn follow(&mut self, zone: &LocalAdmin) -> ! {
        let mut backoff = Backoff::new(RESTART_DELAY.0, RESTART_DELAY.1);
        loop {
            let started = std::time::Instant::now();
            let result = self.update(zone).await;
            if started.elapsed() > RESTART_DELAY.1 {
                backoff.reset();
            }
            if let Err(failure) = result {
                error::warn(&format!("{failure}; trying again"), self.terminal);
                backoff.wait().await;
            }
        }
    }

    /// Brings the proxies up to date, and waits until a gateway changes.
    async fn update(&mut self, admin: &LocalAdmin) -> Result<(), Failure> {
        let zone = &admin.client().await?;
        let kinds = [&Gateway::DESCRIPTOR, &MeshGateway::DESCRIPTOR];
        let (mut gateways, revision) = zone.list_with_revision(kinds[0]).await?;
        gateways.extend(zone.list(kinds[1], None).await?);
        // The zone is up, so a proxy that exits from now on can miss changes.
        for running in self.running.values() {
            running.server.set_variable(START_FROM_SAVED_ENV_VAR, None);
        }
        let previous = self.ports.clone();
        let (wanted, mut warnings) = choose(&gateways, &mut self.ports);
        for (port, gateway) in &self.ports {
            if previous.get(port) != Some(gateway) {
                error::note(&format!("opening port {port} for {gateway}"), self.terminal);
            }
        }
        let dir = &self.processes.dir;
        for (proxy, running) in self
            .running
            .extract_if(.., |proxy, _| !wanted.contains(proxy))
            .collect::<Vec<_>>()
        {
            running.release().stop().await;
            // What remains is only started and stopped once more.
            let _ = fs::remove_dir_all(dir.file(&proxy.file("")));
        }
        let mut failure = None;
        for proxy in wanted {
            if let Err(error) = self.provide(zone, &proxy).await {
                let name = &proxy.name;
                failure = Some(Failure::Other(format!(
                    "failed to start the proxy {name}: {error}"
                )));
            }
        }
        std::mem::swap(&mut self.warnings, &mut warnings);
        for warning in self.warnings.difference(&warnings) {
            error::warn(warning, self.terminal);
        }
        failure.map_or(Ok(()), Err)?;
        let names = kinds.map(|kind| kind.name);
        let event = zone.next_event(&names, revision, |event| !event.changes.is_empty());
        Ok(event.await.map(drop)?)
    }

    /// Makes sure that a proxy runs and has a token. An old one may have expired while the host was off.
    async fn provide(&mut self, zone: &RestClient, proxy: &GatewayProxy) -> Result<(), Failure> {
        let dir = &self.processes.dir;
        let file = proxy.file(TOKEN_FILE);
        let saved = fs::read_to_string(dir.file(&file)).unwrap_or_default();
        if torii_auth::Validity::from_token(&saved)
            .is_none_or(|validity| !validity.contains(clock::now()))
        {
            dir.write(
                &file,
                &zone.issue_dataplane_token(&proxy.token_request()).await?,
            )?;
        }
        if !self.running.contains_key(proxy) {
            dir.write(&proxy.file(PROXY_FILE), &json!(proxy).to_string())?;
            self.start(proxy.clone(), self.processes.proxy(proxy)?);
        }
        Ok(())
    }

    /// Drains and stops all proxies.
    pub(super) async fn stop(&self) {
        join_all(self.running.values().map(|proxy| proxy.release().stop())).await;
    }

    /// Kills the proxies that have not been stopped.
    pub(super) async fn kill(&self) {
        join_all(self.running.values().map(|proxy| proxy.release().kill9())).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_stays_with_its_holder_or_goes_to_older_gateway() {
        let gateway = |name, created, listeners| {
            let metadata = json!({"name": name, "namespace": "shop", "creationTimestamp": created});
            json!({"kind": "Gateway", "metadata": metadata, "spec": {"listeners": listeners}})
        };
        let mesh_gateway = |name, service, port| {
            let selectors = json!([{"match": {SERVICE: service}}]);
            let conf = json!({"listeners": [{"port": port}]});
            json!({"type": "MeshGateway", "mesh": "default", "name": name, "creationTime": "2026-03", "selectors": selectors, "conf": conf})
        };
        let gateways = [
            gateway("a", "2026-02", json!([{"port": 81}, {"port": 80}])),
            gateway("b", "2026-01", json!([{"port": 80}])),
            gateway("c", "2026-02", json!([{"port": 80, "protocol": "UDP"}])),
            mesh_gateway("d", "edge", 81),
            mesh_gateway("e", ANY, 82),
        ];
        let mut held = PortOwners::from([(80, "Gateway shop/a".to_owned())]);
        let (proxies, _) = choose(&gateways, &mut held);
        let names: Vec<_> = proxies.iter().map(|proxy| &*proxy.name).collect();
        assert_eq!(names, ["a.shop", "c.shop"]);

        let (proxies, warnings) = choose(&gateways, &mut PortOwners::new());
        let names: Vec<_> = proxies.iter().map(|proxy| &*proxy.name).collect();
        assert_eq!(names, ["b.shop", "c.shop", "d-proxy"]);
        let [warning] = &Vec::from_iter(warnings)[..] else {
            panic!("expected one warning");
        };
        assert!(
            warning.starts_with("Gateway shop/a") && warning.contains("shop/b has its port 80")
        );
    }
}
