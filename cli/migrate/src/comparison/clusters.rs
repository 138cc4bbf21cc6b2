//! Rewrites clusters and the references to them. The products name clusters differently, so two
//! clusters are compared if the same field refers to them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use torii_pipeline::ConfigDocument;

use super::ConfigError;
use super::json::{entries, find_all, set, take, take_items};
use super::part::{Part, Scope};
use crate::{items, text};

/// The fields of Envoy's API whose value is the name of a cluster.
pub(super) const REFERENCES: [&str; 3] = ["cluster", "clusterName", "collectorCluster"];
const GENERATED_PREFIXES: [&str; 6] = [
    "_kuma:",
    "kuma:",
    "inbound:",
    "outbound:",
    "self_",
    "system_",
];
const COLLECTOR_PREFIXES: [&str; 3] = ["meshtrace:", "system_meshtrace_", "tracing:"];
/// The fields of an outlier detection that Envoy reads only with `splitExternalLocalOriginErrors`.
const LOCAL_ORIGIN_FIELDS: [&str; 3] = [
    "enforcingConsecutiveLocalOriginFailure",
    "enforcingFailurePercentageLocalOrigin",
    "enforcingLocalOriginSuccessRate",
];
const HTTP_OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
/// The sum of the shares of a route's backends.
const WHOLE: u64 = 10_000;

/// The clusters of a proxy, by name.
pub(super) struct Clusters {
    /// Each with its `loadAssignment`.
    messages: BTreeMap<String, Value>,
    /// Also has a cluster for each subset that is used.
    pub(super) parts: BTreeMap<String, Part>,
    /// The zone of the proxy.
    pub(super) zone: String,
}

impl Clusters {
    pub(super) fn new(document: &ConfigDocument, zone: &str) -> Result<Self, ConfigError> {
        let mut messages = document.clusters.clone();
        let mut parts = BTreeMap::new();
        for (name, cluster) in &mut messages {
            if cluster["type"] == "EDS" {
                let service = cluster["edsClusterConfig"]["serviceName"].as_str();
                let found = document.endpoints.get(service.unwrap_or(name));
                let assignment = found.ok_or_else(|| ConfigError::Missing {
                    kind: "endpoints of the cluster",
                    name: name.clone(),
                })?;
                set(cluster, "loadAssignment", assignment.clone());
            }
            parts.insert(name.clone(), convert(cluster.clone(), &Value::Null, zone));
        }
        Ok(Self {
            messages,
            parts,
            zone: zone.to_owned(),
        })
    }

    /// Returns the clusters that no field refers to. A script can still call them by name.
    pub(super) fn unreferenced(&self, document: &ConfigDocument) -> Vec<Part> {
        let mut used = BTreeSet::new();
        for resource in document.listeners.values().chain(document.routes.values()) {
            used.extend(referenced(resource));
        }
        let unused = self
            .parts
            .iter()
            .filter(|(name, _)| !used.contains(name.as_str()));
        unused.map(|(_, part)| part.clone()).collect()
    }

    pub(super) fn only_in(&self, zone: &str) -> Vec<String> {
        let key = zone_key(zone);
        let found = self.parts.iter().filter(|(_, part)| {
            entries(&part.fields["endpoints"])
                .map(|(key, _)| key)
                .eq([&key])
        });
        found.map(|(name, _)| name.clone()).collect()
    }

    fn fields(&self, name: &str) -> &Value {
        self.parts
            .get(name)
            .map_or(&Value::Null, |part| &part.fields)
    }

    /// Returns whether a message has backends, all of which are services of the mesh.
    pub(super) fn are_proxies(&self, message: &Value) -> bool {
        let mut actions = find_all(message, "route");
        actions.extend(
            find_all(message, "filters")
                .into_iter()
                .flat_map(items)
                .map(|filter| &filter["typedConfig"]),
        );
        let mut names = Vec::new();
        for action in actions {
            names.extend(action["cluster"].as_str());
            names.extend(
                items(&action["weightedClusters"]["clusters"])
                    .iter()
                    .map(|entry| text(&entry["name"])),
            );
        }
        !names.is_empty()
            && names
                .iter()
                .map(|name| self.fields(name))
                .all(|cluster| cluster["type"] == "EDS" || is_for_pods(cluster))
    }

    /// Returns whether an entry of `backends` can reach anything.
    pub(super) fn serves(&self, backend: &Value) -> bool {
        let cluster = self.fields(text(&backend["cluster"]));
        cluster["type"] == "ORIGINAL_DST"
            || cluster.get("clusterType").is_some()
            || cluster.get("endpoints").is_some()
    }

    /// Returns whether `autoHostRewrite` certainly does nothing for a cluster, such as one of egresses.
    fn lacks_hostnames(&self, name: &str) -> bool {
        self.messages.get(name).is_some_and(|cluster| {
            cluster["type"] == "EDS" && find_all(cluster, "hostname").is_empty()
        })
    }

    /// Replaces the cluster, the weighted clusters and the subset of a route or TCP proxy with a
    /// list of `backends`, each with its share in hundredths of a percent.
    pub(super) fn rewrite_backends(&mut self, action: &mut Value) {
        let mut split = take(action, "weightedClusters");
        let mut listed = take_items(&mut split, "clusters");
        take(&mut split, "totalWeight");
        set(action, "weightedClusters", split);
        if let Value::String(name) = take(action, "cluster") {
            listed.push(json!({"name": name, "weight": 1}));
        }
        if !listed.is_empty()
            && listed
                .iter()
                .all(|backend| self.lacks_hostnames(text(&backend["name"])))
        {
            take(action, "autoHostRewrite");
        }
        let subset = take(action, "metadataMatch");
        let mut weighted: Vec<(Value, u64)> = Vec::new();
        for mut backend in listed {
            let weight = take(&mut backend, "weight").as_u64().unwrap_or_default();
            let name = take(&mut backend, "name");
            let cluster = self.select(text(&name), &subset["filterMetadata"]["envoy.lb"]);
            set(&mut backend, "cluster", json!(cluster));
            match weighted.iter_mut().find(|(other, _)| *other == backend) {
                Some((_, sum)) => *sum += weight,
                None if weight > 0 => weighted.push((backend, weight)),
                None => {}
            }
        }
        weighted.sort_by_cached_key(|(backend, weight)| {
            let cluster = self.fields(text(&backend["cluster"]));
            let addresses: Vec<_> = entries(&cluster["endpoints"])
                .map(|(key, _)| key.clone())
                .collect();
            let server_name = text(&cluster["transportSocket"]["typedConfig"]["sni"]);
            (server_name.to_owned(), addresses, *weight)
        });
        let total: u64 = weighted.iter().map(|(_, weight)| weight).sum();
        let backends = weighted.into_iter().map(|(mut backend, weight)| {
            set(
                &mut backend,
                "share",
                ((weight * WHOLE + total / 2) / total).into(),
            );
            backend
        });
        set(action, "backends", backends.collect());
    }

    /// Returns the name of the part that has the endpoints of a cluster with these tags, or `None`
    /// if there is no such cluster.
    fn select(&mut self, name: &str, tags: &Value) -> Option<String> {
        let cluster = self.messages.get(name)?;
        if tags.is_null() {
            return Some(name.to_owned());
        }
        let key = format!("{name}{tags}");
        self.parts
            .insert(key.clone(), convert(cluster.clone(), tags, &self.zone));
        Some(key)
    }
}

fn referenced(message: &Value) -> Vec<&str> {
    let direct = REFERENCES
        .into_iter()
        .flat_map(|field| find_all(message, field));
    let splits = find_all(message, "weightedClusters").into_iter();
    let weighted = splits.flat_map(|split| items(&split["clusters"]));
    direct
        .chain(weighted.map(|entry| &entry["name"]))
        .map(text)
        .collect()
}

fn zone_key(zone: &str) -> String {
    format!("zone {zone}")
}

fn has_tags(tags: &Value, wanted: &Value) -> bool {
    entries(wanted).all(|(key, value)| tags[key] == *value)
}

fn convert(mut cluster: Value, subset: &Value, zone: &str) -> Part {
    let name = take(&mut cluster, "name");
    let is_discovered = cluster["type"] == "EDS";
    let mut options = take(&mut cluster, "typedExtensionProtocolOptions");
    let mut http = take(&mut options, HTTP_OPTIONS);
    take(&mut http, "@type");
    set(&mut cluster, "http", http);
    set(&mut cluster, "typedExtensionProtocolOptions", options);
    if let Some(detection) = cluster.get_mut("outlierDetection")
        && detection["splitExternalLocalOriginErrors"] != true
    {
        for field in LOCAL_ORIGIN_FIELDS {
            take(detection, field);
        }
    }

    let sockets = take_items(&mut cluster, "transportSocketMatches");
    let mut assignment = take(&mut cluster, "loadAssignment");
    let mut groups = take_items(&mut assignment, "endpoints");
    groups.retain(|group| group.get("lbEndpoints").is_some());
    take(&mut assignment, "clusterName");
    set(&mut cluster, "loadAssignment", assignment);
    let priorities: BTreeSet<_> = groups
        .iter()
        .map(|group| group["priority"].as_u64())
        .collect();
    let mut endpoints = BTreeMap::new();
    for mut group in groups {
        let priority = take(&mut group, "priority").as_u64();
        set(
            &mut group,
            "priority",
            priorities.range(..priority).count().into(),
        );
        // Envoy dumps a missing weight as 0.
        if group["loadBalancingWeight"] == 0 {
            take(&mut group, "loadBalancingWeight");
        }
        let locality = take(&mut group, "locality");
        for mut entry in take_items(&mut group, "lbEndpoints") {
            // The tags select the subset and the transport socket.
            let metadata = take(&mut entry, "metadata");
            let tags = &metadata["filterMetadata"];
            if !has_tags(&tags["envoy.lb"], subset) {
                continue;
            }
            let key = match text(&locality["zone"]) {
                other if is_discovered && !other.is_empty() && other != zone => zone_key(other),
                _ => address(&entry["endpoint"]["address"]),
            };
            // Envoy dumps the state of a discovered endpoint, and not what it has received.
            if is_discovered {
                entry = json!({});
            }
            set(&mut entry, "group", group.clone());
            let selects =
                |socket: &&Value| has_tags(&tags["envoy.transportSocketMatch"], &socket["match"]);
            if let Some(socket) = sockets.iter().find(selects) {
                set(
                    &mut entry,
                    "transportSocket",
                    socket["transportSocket"].clone(),
                );
            }
            endpoints.insert(key, entry);
        }
    }
    let first = endpoints
        .values()
        .next()
        .map(|entry| entry["transportSocket"].clone());
    if let Some(socket) = first
        && endpoints
            .values()
            .all(|entry| entry["transportSocket"] == socket)
    {
        for entry in endpoints.values_mut() {
            take(entry, "transportSocket");
        }
        set(&mut cluster, "transportSocket", socket);
    }
    set(&mut cluster, "endpoints", endpoints.into_iter().collect());

    let mut part = Part::new("cluster", text(&name), cluster);
    let has_prefix = |prefixes: &[&str]| {
        prefixes
            .iter()
            .any(|prefix| text(&name).starts_with(prefix))
    };
    part.scope_if(
        is_discovered || is_for_pods(&part.fields) || has_prefix(&GENERATED_PREFIXES),
        Scope::Generated,
    );
    part.scope_if(has_prefix(&COLLECTOR_PREFIXES), Scope::Collector);
    part
}

/// Formats an `Address`.
pub(super) fn address(address: &Value) -> String {
    match address.get("socketAddress") {
        Some(socket) => format!("{}:{}", text(&socket["address"]), socket["portValue"]),
        None => text(&address["pipe"]["path"]).to_owned(),
    }
}

/// Returns whether a cluster reaches the sidecar of the pod that the application addressed, which must
/// present an identity of the mesh.
fn is_for_pods(cluster: &Value) -> bool {
    let names = find_all(&cluster["transportSocket"], "matchTypedSubjectAltNames");
    cluster["type"] == "ORIGINAL_DST"
        && names
            .into_iter()
            .flat_map(items)
            .any(|name| name["sanType"] == "URI")
}
