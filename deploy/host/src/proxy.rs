//! Decides which gateways get a proxy on this host. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use torii_api_types::tokens::DataplaneTokenRequest;
use torii_auth::DataplaneRole;
use torii_resource::Kind as _;
use torii_resource::format;
use torii_resource::gateway_api::{GATEWAY_TAG, Gateway, NamespacedName, service_name};
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::MeshGateway;
use torii_resource::tags::{ANY, MESH, SERVICE};

use crate::data_dir::PROXIES_DIR;

/// Lifetime of the token of a proxy. A short one would protect nothing, because its signing key is on the same disk.
const TOKEN_LIFETIME: &str = "87600h";
/// The file with a proxy's Dataplane.
pub(crate) const DATAPLANE_FILE: &str = "dataplane.json";

/// The identity of a gateway's proxy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct GatewayProxy {
    pub(crate) name: String,
    pub(crate) mesh: String,
    tags: BTreeMap<String, String>,
}

impl GatewayProxy {
    /// Returns the request for a token that only this proxy can use.
    pub(crate) fn token_request(&self) -> DataplaneTokenRequest {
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

    /// Returns its Dataplane. The addresses are variables, so that a host can get a new one without a write.
    pub(crate) fn dataplane(&self) -> Value {
        let gateway = json!({"type": "BUILTIN", "tags": self.tags});
        let networking = json!({"address": "{{address}}", "advertisedAddress": "{{advertised}}", "gateway": gateway});
        json!({"type": "Dataplane", "mesh": self.mesh, "name": self.name, "networking": networking})
    }

    /// Returns the path of one of the proxy's files, relative to the data directory.
    pub(crate) fn file(&self, name: &str) -> String {
        let gateway = format!("{}_{}", self.mesh, self.name);
        let directory = torii_resource::http_path::encode_segment(&gateway);
        format!("{PROXIES_DIR}/{directory}/{name}")
    }
}

/// A Gateway or MeshGateway that needs a proxy.
#[derive(Debug)]
pub struct WantedProxy {
    /// Kind and name, for messages.
    pub gateway: String,
    /// The ports of its TCP listeners.
    pub ports: BTreeSet<u16>,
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
    pub fn of(document: &Value) -> Option<Self> {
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
pub(crate) type PortOwners = BTreeMap<u16, String>;

/// Returns the proxies to run, and a warning for each gateway that gets none. Two Envoys can listen on one
/// port, and would then receive each other's connections. The gateway in `held` keeps it, or else the
/// older one gets it. Updates `held`.
pub(crate) fn choose(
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
