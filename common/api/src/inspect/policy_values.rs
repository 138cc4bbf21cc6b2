//! Lists the values that targetRef policies give a proxy, each with the policy field that set it
//! (targetref §2.5, §2.6).

use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::sync::Arc;

use serde_json::Value;
use torii_api_types::inspect::policies::PolicyValue;
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::targetref::{
    Destination, Layer, MatchedPolicies, Merged, ResourceIdentity, TargetKind, TargetRef,
    TargetRefPolicy,
};
use torii_store::View;

/// The kinds of stored services.
const SERVICE_KINDS: [(&str, TargetKind); 3] = [
    ("MeshService", TargetKind::MeshService),
    ("MeshExternalService", TargetKind::MeshExternalService),
    ("MeshMultiZoneService", TargetKind::MeshMultiZoneService),
];

/// A port of a stored service.
struct ServicePort {
    /// `KIND NAME:PORT`.
    label: String,
    kind: TargetKind,
    identity: ResourceIdentity,
    port: u32,
    name: String,
}

/// Collects the values of one proxy.
pub(super) struct PolicyValueCollector<'a> {
    zone: &'a str,
    ports: Vec<ServicePort>,
    pub(super) values: Vec<PolicyValue>,
}

impl<'a> PolicyValueCollector<'a> {
    pub(super) fn new(view: &View, mesh: &str, zone: &'a str) -> Self {
        let mut ports = Vec::new();
        for (kind_name, kind) in SERVICE_KINDS {
            for service in view.list_in(kind_name, mesh) {
                let spec: Value = serde_json::from_slice(&service.spec).unwrap_or_default();
                let listed = spec["ports"].as_array().into_iter().flatten();
                ports.extend(listed.chain(spec.get("match")).filter_map(|entry| {
                    let port = u32::try_from(entry["port"].as_u64()?).ok()?;
                    let name = entry["name"].as_str().map(str::to_owned);
                    Some(ServicePort {
                        label: format!("{kind_name} {}:{port}", service.key.name),
                        kind,
                        identity: ResourceIdentity::of(service),
                        port,
                        name: name.unwrap_or_else(|| port.to_string()),
                    })
                }));
            }
        }
        Self {
            zone,
            ports,
            values: Vec::new(),
        }
    }

    /// Adds the values of a Gateway, of each listener that a policy names, and of the policies
    /// `for_routes`, which override them.
    pub(super) fn add_api_gateway(
        &mut self,
        all: &MatchedPolicies,
        for_routes: &[&Arc<TargetRefPolicy>],
    ) {
        let listeners = all.iter().map(|policy| policy.listener_name());
        for listener in listeners.collect::<BTreeSet<_>>() {
            let part =
                listener.map_or_else(|| "gateway".to_owned(), |name| format!("listener {name}"));
            let applicable =
                all.filter(|policy| [None, listener].contains(&policy.listener_name()));
            self.add_inbound(&part, &applicable);
            self.add_outbound(&part, &applicable);
        }
        let mut by_route: BTreeMap<_, Vec<Layer<'_>>> = BTreeMap::new();
        for policy in for_routes {
            let layers = by_route.entry((&policy.target, policy.kind)).or_default();
            layers.extend(Layer::all(policy, &policy.to));
        }
        for ((route, _), layers) in by_route {
            add(
                &mut self.values,
                "gateway",
                &format!("by {}", describe(route)),
                layers,
            );
        }
    }

    /// Adds the values of single `default`s and of `to` items. `part` names the proxy or listener.
    pub(super) fn add_outbound(&mut self, part: &str, policies: &MatchedPolicies) {
        let zone = self.zone;
        let tagged = |service| Destination::Tagged { service, zone };
        for kind in kinds(policies) {
            let defaults = policies
                .named(kind)
                .iter()
                .flat_map(|policy| Layer::all(policy, policy.default.as_slice()));
            add(&mut self.values, part, "", defaults.collect());

            let general = policies.to_layers(kind, Destination::Any, &[]);
            let general_count = general.len();
            add(&mut self.values, part, "to all", general);
            // Other destinations are listed only if an item names them.
            let mut add_specific = |traffic: String, layers: Vec<Layer<'_>>| {
                if layers.len() > general_count {
                    add(&mut self.values, part, &traffic, layers);
                }
            };
            let items = policies.named(kind).iter().flat_map(|policy| &policy.to);
            let targets = items.map(|item| &item.target_ref);
            let services = targets
                .clone()
                .filter(|target| target.kind == TargetKind::Service);
            for target in services.collect::<BTreeSet<_>>() {
                let name = &target.name;
                let namespace = &target.namespace;
                let port = &target.section_name;
                let tag = format!("{name}_{namespace}_svc_{port}");
                let service = tag.trim_end_matches('_');
                let layers = policies.to_layers(kind, Destination::Tagged { service, zone }, &[]);
                add_specific(format!("to {}", describe(target)), layers);
            }
            let services: BTreeSet<&str> = targets
                .filter(|target| target.kind == TargetKind::MeshService)
                .map(|target| &*target.name)
                .collect();
            for service in services.into_iter().filter(|name| !name.is_empty()) {
                let layers = policies.to_layers(kind, tagged(service), &[]);
                add_specific(format!("to {SERVICE}={service}"), layers);
            }
            for port in &self.ports {
                let destination = Destination::Resource {
                    kind: port.kind,
                    identity: &port.identity,
                    port: port.port,
                    port_name: &port.name,
                    zone,
                };
                let layers = policies.to_layers(kind, destination, &[]);
                add_specific(format!("to {}", port.label), layers);
            }
            for route in policies.named("MeshHTTPRoute") {
                // No service has this name, so only items for Mesh and for the route apply.
                let layers = policies.to_layers(kind, tagged("*"), slice::from_ref(route));
                add_specific(format!("by MeshHTTPRoute {}", route.key.name), layers);
            }
        }
    }

    /// Adds the values of `from` and `rules` items. `part` names the inbound or listener.
    pub(super) fn add_inbound(&mut self, part: &str, policies: &MatchedPolicies) {
        for kind in kinds(policies) {
            // These rules add to each other instead of merging.
            let is_separate = |layer: &Layer<'_>| {
                !layer.item.matches.is_empty()
                    || kind == "MeshTrafficPermission" && !layer.policy.rules.is_empty()
            };
            let (separate, merging): (Vec<_>, Vec<_>) = policies
                .inbound_layers(kind)
                .into_iter()
                .partition(is_separate);
            let clients = |layer: &Layer<'_>| client_tags(&layer.item.target_ref);
            for tags in merging.iter().map(clients).collect::<BTreeSet<_>>() {
                let applying = merging.iter().filter(|layer| {
                    let required = clients(layer);
                    required
                        .iter()
                        .all(|(tag, value)| tags.get(tag) == Some(value))
                });
                let listed = tags.iter().map(|(tag, value)| format!("{tag}={value}"));
                let traffic = if tags.is_empty() {
                    "from all".to_owned()
                } else {
                    format!("from {}", Vec::from_iter(listed).join(","))
                };
                add(
                    &mut self.values,
                    part,
                    &traffic,
                    applying.copied().collect(),
                );
            }
            for layer in separate {
                add(&mut self.values, part, "from matching", vec![layer]);
            }
        }
    }
}

/// Formats a reference to a Kubernetes object as `KIND NAMESPACE/NAME[:SECTION]`.
fn describe(target: &TargetRef) -> String {
    let section = &target.section_name;
    let colon = if section.is_empty() { "" } else { ":" };
    format!("{} {}{colon}{section}", target.kind, target.object_name())
}

/// Returns the kinds that have values. Routes have rules instead.
fn kinds(policies: &MatchedPolicies) -> BTreeSet<&'static str> {
    let policies = policies.iter().filter(|policy| !policy.is_route());
    policies.map(|policy| policy.kind).collect()
}

/// Returns the tags of the clients that a `from` item selects.
fn client_tags(target: &TargetRef) -> Tags {
    let service = (!target.name.is_empty()).then(|| (SERVICE.to_owned(), target.name.clone()));
    target.tags.clone().into_iter().chain(service).collect()
}

/// Merges `layers` and adds each resulting value.
fn add(values: &mut Vec<PolicyValue>, part: &str, traffic: &str, layers: Vec<Layer<'_>>) {
    let Some(merged) = Merged::<Value>::new(layers) else {
        return;
    };
    let mut fields = BTreeMap::new();
    flatten(String::new(), &merged.conf, &mut fields);
    for (field, value) in fields {
        // Every layer contributes to a list whose name starts with `append`.
        let appended = merged.layers().iter().filter_map(|layer| {
            let layer_value = layer.item.default.get(&field)?;
            Some((layer.origin(&field), layer_value))
        });
        let origins = if field.starts_with("append") {
            appended.collect()
        } else {
            vec![(merged.origin(&field), value)]
        };
        values.extend(origins.into_iter().map(|(origin, value)| PolicyValue {
            part: part.to_owned(),
            traffic: traffic.to_owned(),
            kind: origin.policy.kind.to_owned(),
            field: field.clone(),
            value: match origin.policy.kind {
                // A patch can contain a private key.
                "MeshProxyPatch" => Value::Null,
                _ => value.clone(),
            },
            policy: origin.policy.key.name.clone(),
            policy_field: origin.field,
        }));
    }
}

/// Collects the values below `path` by their paths. Lists and maps of tags stay whole.
fn flatten<'v>(path: String, value: &'v Value, fields: &mut BTreeMap<String, &'v Value>) {
    match value.as_object() {
        Some(object) if !object.is_empty() && !object.keys().any(|key| key.contains('.')) => {
            let dot = if path.is_empty() { "" } else { "." };
            for (name, value) in object {
                flatten(format!("{path}{dot}{name}"), value, fields);
            }
        }
        _ => {
            fields.insert(path, value);
        }
    }
}
