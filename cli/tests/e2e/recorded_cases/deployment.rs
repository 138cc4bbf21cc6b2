//! A global control plane and one zone with the proxies of the recorded cases.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde_json::{Value, json};
use torii_api_types::status::ProxyState;
use torii_local::{LocalDeployment, Server, wait_until};

use super::application::CaseApplications;
use super::case::{CaseAnswer, CaseRequest, RecordedCase};
use crate::{DEADLINE, with_envoy};

/// The zone of a Kuma control plane that has no global control plane.
const ZONE: &str = "default";
/// The policies that Kuma 2.14 gives a new mesh (targetref §1.4), which `torii migrate` would import.
const KUMA_DEFAULTS: &str = include_str!("kuma-defaults.yaml");
/// The only application that has no sidecar.
const EXTERNAL_APPLICATION: (&str, &str) = ("weather", "127.0.0.16:7107");

pub(super) struct CaseDeployment {
    local: LocalDeployment,
    proxies: Vec<Server>,
    dataplanes: Vec<String>,
    applications: CaseApplications,
    /// The addresses of the gateways by service, and of the outbounds by `CLIENT:SERVICE`.
    addresses: BTreeMap<String, String>,
    /// The start of the deployment's loopback addresses, which replaces `127.0.0.1`. The host number
    /// 16 becomes 116.
    prefix: String,
    fixture: String,
}

impl CaseDeployment {
    pub(super) async fn start(fixture: &str, proxies: &str) -> Self {
        let mut options = with_envoy().nodes(1).zones(&[ZONE]).without_gateways();
        options.apps = false;
        let local = LocalDeployment::start(options).await.unwrap();
        let [a, b, c, _] = local.layout().zone_address(0).octets();
        let mut deployment = Self {
            local,
            proxies: Vec::new(),
            dataplanes: Vec::new(),
            applications: CaseApplications::default(),
            addresses: BTreeMap::new(),
            prefix: format!("{a}.{b}.{c}.1"),
            fixture: format!("{KUMA_DEFAULTS}\n---\n{fixture}"),
        };
        deployment.apply(&deployment.fixture).await.unwrap();
        let (name, address) = EXTERNAL_APPLICATION;
        let address = deployment.relocate(address).parse().unwrap();
        deployment.applications.start(name, address).await;
        for document in deployment.relocate(proxies).split("\n---\n") {
            deployment.start_proxy(document).await;
        }
        deployment.wait_until_served().await.unwrap();
        deployment
    }

    /// Moves the recorded addresses 127.0.0.10 to 127.0.0.99 into the deployment's own range.
    fn relocate(&self, text: &str) -> String {
        let mut parts = text.split("127.0.0.");
        let first = parts.next().unwrap_or_default().to_owned();
        parts.fold(first, |text, part| {
            let digits = part.bytes().take_while(u8::is_ascii_digit).count();
            let prefix = if digits == 2 {
                &self.prefix
            } else {
                "127.0.0."
            };
            text + prefix + part
        })
    }

    async fn start_proxy(&mut self, document: &str) {
        let proxy: Value = serde_saphyr::from_str(document).unwrap();
        let networking = &proxy["networking"];
        let list = |name: &str| networking[name].as_array().into_iter().flatten();
        let service = |part: &Value| part["tags"]["kuma.io/service"].as_str().map(str::to_owned);
        let address = networking["address"].as_str().unwrap();
        if let Some(gateway) = service(&networking["gateway"]) {
            self.addresses.insert(gateway, address.to_owned());
        }
        for inbound in list("inbound") {
            let client = service(inbound).unwrap();
            let application = format!("{address}:{}", inbound["servicePort"]);
            self.applications
                .start(&client, application.parse().unwrap())
                .await;
            for outbound in list("outbound") {
                let target = service(outbound);
                let target = target
                    .as_deref()
                    .or_else(|| outbound["backendRef"]["name"].as_str());
                let host = outbound["address"].as_str().unwrap_or("127.0.0.1");
                self.addresses.insert(
                    format!("{client}:{}", target.unwrap()),
                    format!("{host}:{}", outbound["port"]),
                );
            }
        }
        let name = proxy["name"].as_str().unwrap();
        let server = self
            .local
            .stopped_proxy(ZONE, name, document)
            .await
            .unwrap();
        server.set_flag("--drain-time", "1s");
        server.set_flag("--min-drain-time", "0s");
        server.start().await.unwrap();
        if proxy["type"] == "Dataplane" {
            self.dataplanes.push(name.to_owned());
        }
        self.proxies.push(server);
    }

    /// Deletes and applies the resources of a case, and waits until the proxies have them.
    pub(super) async fn set_up(&self, case: &RecordedCase) -> Result<(), String> {
        for resource in &case.delete {
            let (kind, name) = resource.split_once('/').unwrap();
            self.delete(kind, name).await?;
        }
        self.apply(&case.resources).await?;
        self.wait_until_served().await?;
        self.wait_until_drained().await
    }

    /// Waits until no pooled connection between the proxies can have the filters of an earlier case.
    async fn wait_until_drained(&self) -> Result<(), String> {
        let client = self.local.client().unwrap();
        let drained = wait_until("no listener is draining", DEADLINE, || async {
            for name in &self.dataplanes {
                let filter = [("filter", "^listener_manager.total_.*_draining$")];
                let stats = client
                    .envoy_admin("default", name, "stats", &filter)
                    .await
                    .map_err(|error| error.to_string())?;
                if !stats.lines().all(|line| line.ends_with(": 0")) {
                    return Err(format!("{name}: {stats}"));
                }
            }
            Ok(())
        });
        drained.await.map_err(|error| error.to_string())
    }

    /// Restores the fixture after a case.
    pub(super) async fn restore(&self, case: &RecordedCase) {
        self.apply(&self.fixture).await.unwrap();
        for (kind, name) in keys(&case.resources).difference(&keys(&self.fixture)) {
            // The case may have been rejected.
            if let Err(error) = self.delete(kind, name).await {
                println!("       {error}");
            }
        }
        // Otherwise a listener could keep state, such as a token bucket, into the next case.
        self.wait_until_served().await.unwrap();
    }

    /// Applies documents at the global control plane, except MeshServices, which belong to a zone.
    async fn apply(&self, yaml: &str) -> Result<(), String> {
        let yaml = self.relocate(yaml);
        let (services, mut others): (Vec<_>, Vec<_>) = documents(&yaml)
            .into_iter()
            .partition(|document| document["type"] == "MeshService");
        // The recorded mesh has no source/destination policies. `torii migrate` does the same.
        for mesh in others
            .iter_mut()
            .filter(|document| document["type"] == "Mesh")
        {
            mesh["skipCreatingInitialPolicies"] = json!(["*"]);
        }
        if !others.is_empty() {
            let others: Vec<_> = others.iter().map(Value::to_string).collect();
            let applied = self.local.apply(&others.join("\n---\n")).await;
            applied.map_err(|error| error.to_string())?;
        }
        for mut service in services {
            service["labels"]["kuma.io/origin"] = "zone".into();
            let service = service.to_string();
            let applied = self.local.torii_in(ZONE, &["apply", "-f", "-"], &service);
            applied.await.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    async fn delete(&self, kind: &str, name: &str) -> Result<(), String> {
        let arguments = ["delete", kind, name];
        let deleted = match kind {
            "MeshService" => self.local.torii_in(ZONE, &arguments, "").await,
            _ => self.local.torii(&arguments, "").await,
        };
        deleted.map(drop).map_err(|error| error.to_string())
    }

    /// Waits until the zone has generated its MeshServices, and every proxy has acknowledged the
    /// latest revision.
    async fn wait_until_served(&self) -> Result<(), String> {
        let text = |error: torii_local::LocalError| error.to_string();
        let served = wait_until("all proxies are configured", DEADLINE, || async {
            let status = self.local.status().await.map_err(text)?;
            let is_acknowledged = status.zones.iter().all(|zone| {
                let mut proxies = zone.proxies.iter();
                zone.has_revision(status.epoch, status.revision)
                    && zone.proxies.len() == self.proxies.len()
                    && proxies.all(|proxy| proxy.state == ProxyState::Acknowledged)
            });
            is_acknowledged
                .then_some(())
                .ok_or_else(|| format!("{:?}", status.zones))
        });
        self.wait_for_mesh_services().await?;
        served.await.map_err(text)
    }

    async fn wait_for_mesh_services(&self) -> Result<(), String> {
        let get = async |arguments: &[&str]| {
            let arguments = [&["get"], arguments, &["-o", "json"]].concat();
            let output = self.local.torii(&arguments, "").await;
            output.map_err(|error| error.to_string())
        };
        let mesh: Value = serde_json::from_str(&get(&["mesh", "default"]).await?).unwrap();
        if mesh["meshServices"]["mode"]
            .as_str()
            .is_none_or(|mode| mode == "Disabled")
        {
            return Ok(());
        }
        // The zone reports them to the global control plane after it has stored them.
        let generated = wait_until("the MeshServices exist", DEADLINE, || async {
            let services = get(&["meshservices"]).await?;
            let mut targets = self.addresses.keys().filter_map(|via| via.split_once(':'));
            let exist = targets.all(|(_, name)| services.contains(&format!("\"{name}\"")));
            exist.then_some(()).ok_or(services)
        });
        generated.await.map_err(|error| error.to_string())
    }

    pub(super) async fn send(&self, request: &CaseRequest) -> CaseAnswer {
        let via = &request.via;
        let address = self.addresses.get(via).cloned().unwrap_or_else(|| {
            let (gateway, port) = via.split_once(':').unwrap();
            format!("{}:{port}", self.addresses[gateway])
        });
        let address: SocketAddr = address.parse().unwrap();
        self.applications.send(address, request).await
    }

    pub(super) async fn stop(self) {
        drop(self.proxies);
        self.local.stop().await;
    }
}

fn documents(yaml: &str) -> Vec<Value> {
    let mut documents: Vec<Value> = serde_saphyr::from_multiple(yaml).unwrap();
    documents.retain(Value::is_object);
    documents
}

/// Returns the kind and name of each document.
fn keys(yaml: &str) -> BTreeSet<(String, String)> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    documents(yaml)
        .into_iter()
        .map(|one| (text(&one["type"]), text(&one["name"])))
        .collect()
}
