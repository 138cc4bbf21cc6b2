//! Brings Envoy's config dump and Torii's rendered resources into one form.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::Value;
use torii_index::{Index, ProxyId};
use torii_pipeline::{ConfigDocument, RedactionMode};

use crate::migrate::{items, text};

/// Listeners that serve no traffic of applications, such as admin, DNS and metrics, and those that
/// repeat an IPv4 listener. Offline rendering assumes a host without IPv6.
const IGNORED_LISTENERS: [&str; 6] = [
    "kuma:",
    "_kuma:",
    "system_",
    "probe:",
    "inbound:passthrough:ipv6",
    "outbound:passthrough:ipv6",
];

/// The xDS resources of a proxy, without secrets, with all keys in camel case.
pub(crate) struct EnvoyConfig {
    /// By [`listener_key`].
    pub(super) listeners: BTreeMap<String, Value>,
    pub(super) routes: BTreeMap<String, Value>,
    pub(super) clusters: BTreeMap<String, Value>,
    pub(super) endpoints: BTreeMap<String, Value>,
    /// The zone of the proxy.
    pub(super) zone: String,
}

impl EnvoyConfig {
    /// Reads a response of Envoy's `/config_dump?include_eds`.
    ///
    /// # Errors
    /// Fails if it has no listeners, or one that Envoy has not activated.
    pub(crate) fn from_dump(dump: &Value, zone: &str) -> Result<Self, String> {
        let entries = |list: &'static str| {
            let sections = items(&dump["configs"]).iter();
            sections.flat_map(move |section| items(&section[list]))
        };
        let by_name = |lists: [&'static str; 2], field: &str, name: &str| -> BTreeMap<_, _> {
            let resources = lists
                .into_iter()
                .flat_map(entries)
                .map(|entry| &entry[field]);
            let named =
                resources.map(|resource| (text(&resource[name]).to_owned(), resource.clone()));
            named.collect()
        };
        let mut listeners = BTreeMap::new();
        for entry in entries("dynamic_listeners") {
            let (name, listener) = (text(&entry["name"]), &entry["active_state"]["listener"]);
            if listener.is_null() {
                return Err(format!("Envoy has not activated the listener {name}"));
            }
            listeners.insert(name.to_owned(), listener.clone());
        }
        if listeners.is_empty() {
            return Err("the config dump has no listeners".to_owned());
        }
        let document = ConfigDocument {
            listeners,
            routes: by_name(
                ["static_route_configs", "dynamic_route_configs"],
                "route_config",
                "name",
            ),
            clusters: by_name(
                ["static_clusters", "dynamic_active_clusters"],
                "cluster",
                "name",
            ),
            endpoints: by_name(
                ["static_endpoint_configs", "dynamic_endpoint_configs"],
                "endpoint_config",
                "cluster_name",
            ),
            ..ConfigDocument::default()
        };
        Ok(Self::new(document, zone))
    }

    /// Renders what Torii would send to a proxy.
    ///
    /// # Errors
    /// Fails if it would send nothing.
    pub(crate) fn render(index: &Index, id: &ProxyId, zone: &str) -> Result<Self, String> {
        let rendered = torii_offline::render_proxy(index, id);
        let rendered =
            rendered.ok_or("Torii would not serve it; check that its mesh is imported")?;
        let document = ConfigDocument::from_snapshot(&rendered.snapshot, RedactionMode::Shown);
        let document = document.map_err(|error| error.to_string())?;
        Ok(Self::new(document, zone))
    }

    /// Returns the names of the clusters that have endpoints, all of which are in `zone`.
    pub(crate) fn clusters_only_in(&self, zone: &str) -> Vec<String> {
        let found = self.endpoints.iter().filter(|(_, assignment)| {
            let groups = items(&assignment["endpoints"]).iter();
            let mut groups = groups
                .filter(|group| !items(&group["lbEndpoints"]).is_empty())
                .peekable();
            groups.peek().is_some() && groups.all(|group| group["locality"]["zone"] == zone)
        });
        found.map(|(name, _)| name.clone()).collect()
    }

    fn new(mut document: ConfigDocument, zone: &str) -> Self {
        document.inline_slots();
        let convert = |resources: BTreeMap<String, Value>| -> BTreeMap<_, _> {
            let resources = resources.into_iter();
            resources
                .map(|(name, value)| (name, normalize(value)))
                .collect()
        };
        let listeners = convert(document.listeners).into_iter();
        let listeners = listeners
            .filter(|(name, _)| !IGNORED_LISTENERS.iter().any(|own| name.starts_with(own)))
            .map(|(_, listener)| (listener_key(&listener), listener));
        Self {
            listeners: listeners.collect(),
            routes: convert(document.routes),
            clusters: convert(document.clusters),
            endpoints: convert(document.endpoints),
            zone: zone.to_owned(),
        }
    }

    pub(super) fn listener(&self, key: &str) -> &Value {
        self.listeners.get(key).unwrap_or(&Value::Null)
    }

    pub(super) fn is_outbound(&self, key: &str) -> bool {
        self.listener(key)["trafficDirection"] == "OUTBOUND"
    }

    pub(super) fn is_inbound_passthrough(&self, key: &str) -> bool {
        self.listener(key)["useOriginalDst"] == true && !self.is_outbound(key)
    }

    /// Returns the route configuration of an HTTP connection manager.
    pub(super) fn route_table<'a>(&'a self, manager: &'a Value) -> Result<&'a Value, String> {
        let named = || self.routes.get(text(&manager["rds"]["routeConfigName"]));
        let table = manager.get("routeConfig").or_else(named);
        table.ok_or_else(|| "its routes are missing or scoped".to_owned())
    }
}

/// Returns whether an address is in 240.0.0.0/4, from which both products take their VIPs.
pub(super) fn is_vip(address: IpAddr) -> bool {
    matches!(address.to_canonical(), IpAddr::V4(address) if address.octets()[0] >= 240)
}

/// Identifies a listener by its address. The products allocate different VIPs, so the service and
/// its tags stand for a VIP.
fn listener_key(listener: &Value) -> String {
    let Some(socket) = listener["address"].get("socketAddress") else {
        return text(&listener["name"]).to_owned();
    };
    let (address, port) = (text(&socket["address"]), &socket["portValue"]);
    if !address.parse().is_ok_and(is_vip) {
        return format!("{address}:{port}");
    }
    let last = items(&listener["filterChains"][0]["filters"]).last();
    let service = last.map_or("", |filter| text(&filter["typedConfig"]["statPrefix"]));
    let tags = listener["metadata"]["filterMetadata"]["io.kuma.tags"].as_object();
    let tags = tags.into_iter().flatten();
    let mut tags: Vec<_> = tags
        .filter(|(key, _)| !["kuma.io/service", "kuma.io/unified-name"].contains(&key.as_str()))
        .map(|(key, value)| format!(",{key}={}", text(value)))
        .collect();
    tags.sort();
    format!("{service}{}:{port}", tags.concat())
}

/// Converts a field name as the protobuf JSON mapping does. The keys of maps change too, in both
/// configurations alike.
pub(super) fn camel(key: &str) -> String {
    let mut words = key.split('_');
    let mut converted = words.next().unwrap_or_default().to_owned();
    for mut letters in words.map(str::chars) {
        converted.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        converted.extend(letters);
    }
    converted
}

fn normalize(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields.into_iter();
            fields
                .map(|(key, value)| (camel(&key), normalize(value)))
                .collect()
        }
        Value::Array(list) => list.into_iter().map(normalize).collect(),
        // The YAML parsers of the products end the last block scalar of a patch differently.
        Value::String(text) => text.trim_end_matches('\n').into(),
        other => other,
    }
}

/// Returns the values of all fields with this name, at any depth.
pub(super) fn find_all<'a>(value: &'a Value, name: &str) -> Vec<&'a Value> {
    let fields = value.as_object().into_iter().flat_map(|map| map.values());
    let below = fields
        .chain(items(value))
        .flat_map(|child| find_all(child, name));
    value.get(name).into_iter().chain(below).collect()
}

/// Fails if an object has another field than these, because it could change the decision.
pub(super) fn only_fields(object: &Value, known: &[&str]) -> Result<(), String> {
    let mut fields = object.as_object().into_iter().flat_map(|map| map.keys());
    match fields.find(|field| !known.contains(&field.as_str())) {
        Some(field) => Err(format!("cannot evaluate the field {field}")),
        None => Ok(()),
    }
}
