//! Reads Envoy's config dump and Torii's rendered resources.

use std::collections::BTreeMap;

use prost::Message as _;
use serde_json::Value;
use torii_ads::FirstRequest;
use torii_index::{Index, ProxyId};
use torii_pipeline::{ConfigDocument, RedactionMode};
use torii_proto::descriptor;
use torii_proto::envoy::config::core::v3::Node;
use torii_render::DataplaneFeatures;

use super::clusters::Clusters;
use super::json::{entries, normalize, take};
use super::part::{Part, Scope};
use super::{ConfigError, listeners};
use crate::{items, text};

const NODE_TYPE: &str = "type.googleapis.com/envoy.config.core.v3.Node";

/// The xDS resources of a proxy, in the form in which they are compared.
pub struct EnvoyConfig {
    /// Has the listeners, the hostnames, and the clusters that no field refers to.
    pub(super) root: Part,
    pub(super) clusters: Clusters,
}

/// Returns what a proxy has told Kuma about its host, on which Torii's configuration depends too.
///
/// # Errors
/// Fails if the node in the config dump is invalid.
pub fn agent_features(dump: &Value) -> Result<DataplaneFeatures, ConfigError> {
    let node = &dump["configs"][0]["bootstrap"]["node"];
    let known: Value = entries(node)
        .filter(|(field, _)| ["id", "metadata"].contains(&field.as_str()))
        .map(|(field, value)| (field.clone(), value.clone()))
        .collect();
    let decoded = Node::decode(descriptor::from_json(NODE_TYPE, &known)?.as_slice())?;
    let request = FirstRequest {
        node_id: decoded.id,
        metadata: decoded.metadata,
        envoy_version: String::new(),
    };
    Ok(request.dataplane_features())
}

impl EnvoyConfig {
    /// Reads a response of Envoy's `/config_dump?include_eds`. What is in the bootstrap is left out,
    /// because a running proxy keeps it.
    ///
    /// # Errors
    /// Fails unless Envoy has a complete configuration.
    pub fn from_dump(dump: &Value, id: &ProxyId, zone: &str) -> Result<Self, ConfigError> {
        let listed = |list: &'static str| {
            let sections = items(&dump["configs"]).iter();
            sections.flat_map(move |section| items(&section[list]))
        };
        let by_name = |list: &'static str, field: &str, name: &str| -> BTreeMap<_, _> {
            let resources = listed(list).map(|entry| &entry[field]);
            resources
                .map(|resource| (text(&resource[name]).to_owned(), resource.clone()))
                .collect()
        };
        let mut document = ConfigDocument {
            routes: by_name("dynamic_route_configs", "route_config", "name"),
            clusters: by_name("dynamic_active_clusters", "cluster", "name"),
            endpoints: by_name(
                "dynamic_endpoint_configs",
                "endpoint_config",
                "cluster_name",
            ),
            secrets: by_name("dynamic_active_secrets", "secret", "name"),
            ..ConfigDocument::default()
        };
        for entry in listed("dynamic_listeners") {
            let name = text(&entry["name"]).to_owned();
            match entry["active_state"].get("listener") {
                Some(listener) => {
                    document.listeners.insert(name, listener.clone());
                }
                None if entry.get("draining_state").is_some()
                    && entry["warming_state"].is_null() => {}
                None => return Err(ConfigError::InactiveListener(name)),
            }
        }
        if document.listeners.is_empty() {
            return Err(ConfigError::NoListeners);
        }
        Self::new(document, id, zone)
    }

    /// Renders what Torii would send to a proxy. Without `features`, it assumes a default agent.
    ///
    /// # Errors
    /// Fails if it would send nothing, or an incomplete configuration.
    pub fn render(
        index: &Index,
        id: &ProxyId,
        zone: &str,
        features: Option<&DataplaneFeatures>,
    ) -> Result<Self, ConfigError> {
        let rendered = torii_offline::render_proxy(index, id, features);
        let snapshot = rendered.ok_or(ConfigError::NotServed)?.snapshot;
        let document = ConfigDocument::from_snapshot(&snapshot, RedactionMode::Shown)?;
        let mut config = Self::new(document, id, zone)?;
        config.root.scopes.push(if id.is_zone_proxy() {
            Scope::ZoneProxy
        } else if index.view(id).is_some() {
            Scope::Gateway
        } else {
            Scope::Sidecar
        });
        Ok(config)
    }

    /// Returns the names of the clusters that have endpoints, all of which are in another `zone`.
    pub fn clusters_only_in(&self, zone: &str) -> Vec<String> {
        self.clusters.only_in(zone)
    }

    fn new(mut document: ConfigDocument, id: &ProxyId, zone: &str) -> Result<Self, ConfigError> {
        document.inline_slots();
        for resources in [
            &mut document.listeners,
            &mut document.routes,
            &mut document.clusters,
            &mut document.endpoints,
            &mut document.secrets,
        ] {
            for resource in resources.values_mut() {
                take(resource, "@type");
                *resource = normalize(resource.take());
            }
        }
        for resource in document
            .listeners
            .values_mut()
            .chain(document.clusters.values_mut())
        {
            inline_secrets(resource, &document.secrets)?;
        }

        let mut clusters = Clusters::new(&document, zone)?;
        let mut root = Part::default();
        for cluster in clusters.unreferenced(&document) {
            root.add(cluster.label.clone(), cluster);
        }
        let mut reader = listeners::Reader {
            routes: &document.routes,
            clusters: &mut clusters,
            is_zone_proxy: id.is_zone_proxy(),
        };
        let hostnames = listeners::hostnames(&document.listeners);
        for listener in document.listeners.values() {
            let Some(part) = reader.listener(listener.clone())? else {
                continue;
            };
            for (address, name) in listeners::addresses(listener) {
                for hostname in hostnames.get(&address).into_iter().flatten() {
                    let entry = Part::new("hostname", &format!("{hostname} ({name})"), Value::Null);
                    root.children.insert(entry.label.clone(), entry);
                }
                listeners::add(&mut root, &name, part.clone());
            }
        }
        Ok(Self { root, clusters })
    }
}

/// Replaces each reference to an SDS secret with its content, because the names are generated.
fn inline_secrets(value: &mut Value, secrets: &BTreeMap<String, Value>) -> Result<(), ConfigError> {
    if value["sdsConfig"].get("ads").is_some() {
        let name = text(&value["name"]);
        // Each control plane issues the proxy's certificate, from the CA that is compared.
        if name.starts_with("identity_cert:") || name.starts_with("system_mtls_identity_") {
            *value = "identity".into();
            return Ok(());
        }
        let secret = secrets.get(name).ok_or_else(|| ConfigError::Missing {
            kind: "secret",
            name: name.to_owned(),
        })?;
        value.clone_from(secret);
        take(value, "name");
        return Ok(());
    }
    match value {
        Value::Object(fields) => fields
            .values_mut()
            .try_for_each(|child| inline_secrets(child, secrets)),
        Value::Array(list) => list
            .iter_mut()
            .try_for_each(|child| inline_secrets(child, secrets)),
        _ => Ok(()),
    }
}
