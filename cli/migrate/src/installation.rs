//! Combines Kuma's proxies with Torii's configuration, as each Torii zone would hold them.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use torii_index::ProxyId;
use torii_resource::format::Strictness;
use torii_resource::labels::{ORIGIN_GLOBAL, ORIGIN_ZONE};
use torii_resource::meta::label;
use torii_resource::namespace::is_producer_policy;
use torii_resource::{Access, Resource, Stamp, ZoneSelection, name, registry};

use super::comparison::{MeshClient, Peers};
use super::options::ZoneRename;
use super::ownership::{is_configuration, is_multi_zone, zone_of};
use super::source::KumaDocument;
use super::{imported, items, text};

/// A proxy of a Kuma zone.
pub struct KumaProxy {
    /// Its id in its zone.
    pub id: ProxyId,
    /// Its name in the REST API that was read.
    pub listed_name: String,
}

/// The resources of all control planes.
#[derive(Default)]
pub struct Installation {
    /// Each with the zone in which it was written, or `None` for the global control plane.
    resources: Vec<(Option<String>, Resource)>,
    /// By zone.
    pub proxies: BTreeMap<String, Vec<KumaProxy>>,
    /// The clients and gateways of all zones.
    pub peers: Peers,
}

impl Installation {
    /// Takes the proxies and the generated services from Kuma, and the configuration from Torii. What
    /// was written in a zone comes from Kuma until that zone is among `torii_zones`, which maps the
    /// names of Torii's zones to Kuma's.
    ///
    /// # Errors
    /// Fails if a resource cannot be parsed.
    pub fn new(
        kuma: &[KumaDocument],
        torii: &[KumaDocument],
        torii_zones: &BTreeMap<String, String>,
    ) -> Result<Self, String> {
        let mut installation = Self::default();
        let is_multi_zone = is_multi_zone(kuma);
        let local_zone = local_zone(kuma);
        for document in kuma {
            let zone = match zone_of(document, is_multi_zone) {
                // A zone does not label an egress that registers itself.
                Some("") if !document.is_copy() => local_zone,
                Some(zone) => zone,
                None => continue,
            };
            if is_reported(document) || !torii_zones.values().any(|known| known == zone) {
                installation.add(document, Some(zone))?;
            }
        }
        for document in torii.iter().filter(|document| !is_reported(document)) {
            let zone = zone_of(document, true)
                .map(|zone| torii_zones.get(zone).map_or(zone, String::as_str));
            installation.add(document, zone)?;
        }
        Ok(installation)
    }

    fn add(&mut self, document: &KumaDocument, zone: Option<&str>) -> Result<(), String> {
        let kind = registry::by_name(document.kind());
        if kind.is_none_or(|kind| kind.descriptor.access == Access::Internal) {
            return Ok(());
        }
        let parsed = imported::parse(&document.value, Strictness::Lenient)
            .map_err(|errors| format!("{}: {}", document.key, errors.join("; ")))?;
        let stamp = Stamp {
            time: document.created.unwrap_or_default(),
            ..Stamp::default()
        };
        let mut resource = Resource {
            key: parsed.key,
            labels: parsed.labels,
            spec: parsed.spec,
            created: stamp,
            modified: stamp,
        };
        if let Some(zone) = zone {
            if document.is_copy() {
                let namespace = document
                    .label(label::NAMESPACE)
                    .map(|namespace| format!(".{namespace}"));
                resource.key.name =
                    format!("{}{}", document.key.name, namespace.unwrap_or_default());
            }
            // As `torii-kube` does, so that the name does not stand for an application namespace.
            if ["ZoneIngress", "ZoneEgress"].contains(&document.kind()) {
                resource.labels.remove(label::NAMESPACE);
            }
            resource.labels.insert(label::ZONE, zone);
            resource.labels.insert(label::ORIGIN, ORIGIN_ZONE);
            self.add_proxy(document, &resource, zone);
        }
        self.resources.push((zone.map(str::to_owned), resource));
        Ok(())
    }

    fn add_proxy(&mut self, document: &KumaDocument, resource: &Resource, zone: &str) {
        let Some(id) = ProxyId::from_key(&resource.key) else {
            return;
        };
        let networking = &document.value["networking"];
        if id.is_zone_proxy() {
            // A zone knows the clients of other zones only from their ingresses.
            let services = items(&document.value["availableServices"]).iter();
            let clients =
                services.map(|service| MeshClient::new(text(&service["mesh"]), [&service["tags"]]));
            self.peers.clients.extend(clients);
        } else {
            let gateway = &networking["gateway"];
            if gateway["type"] == "BUILTIN" {
                let service = text(&gateway["tags"]["kuma.io/service"]);
                self.peers.gateways.insert(service.to_owned());
            }
            let holders = items(&networking["inbound"]).iter().chain([gateway]);
            self.peers.clients.insert(MeshClient::new(
                &id.mesh,
                holders.map(|holder| &holder["tags"]),
            ));
        }
        if document.label(label::ORIGIN) != Some(ORIGIN_GLOBAL) {
            let listed_name = text(&document.value["name"]).to_owned();
            let proxies = self.proxies.entry(zone.to_owned()).or_default();
            proxies.push(KumaProxy { id, listed_name });
        }
    }

    /// Returns the resources that KDS would leave in the store of `zone`.
    pub fn resources_in(&self, zone: &str) -> Vec<Arc<Resource>> {
        let resources = self.resources.iter().filter_map(|(owner, resource)| {
            let mut copy = resource.clone();
            let key = &resource.key;
            match owner {
                Some(owner) if owner == zone => return Some(copy),
                Some(owner) => {
                    let sync = registry::by_name(key.kind.as_str())?.descriptor.sync;
                    if !sync.is_forwarded() && !is_producer_policy(resource) {
                        return None;
                    }
                    let name = resource.display_name();
                    let extra: Vec<_> = [owner.as_str()]
                        .into_iter()
                        .chain(resource.label(label::NAMESPACE))
                        .collect();
                    copy.key.name = name::hashed(&key.mesh, name, &extra);
                    copy.labels.insert(label::DISPLAY_NAME, name);
                }
                None => {}
            }
            copy.labels.insert(label::ORIGIN, ORIGIN_GLOBAL);
            let is_synced = resource.label(label::KDS_SYNC) != Some("disabled")
                && ZoneSelection::from_labels(&resource.labels).contains(zone);
            is_synced.then_some(copy)
        });
        resources.map(Arc::new).collect()
    }
}

/// Returns the name of the zone whose API lists these documents.
fn local_zone(documents: &[KumaDocument]) -> &str {
    let mut local = documents.iter().filter(|document| !document.is_copy());
    let name = local.find_map(|document| match document.kind() {
        "Zone" => Some(document.key.name.as_str()),
        "Dataplane" => document.label(label::ZONE),
        _ => None,
    });
    name.unwrap_or_default()
}

/// Returns whether the Torii zone `successor` lacks a resource of the Kuma zone `zone`, unless it is
/// imported. The objects of a cluster are not imported, and each zone creates its HostnameGenerators.
pub fn is_lost_with(document: &KumaDocument, zone: &str, successor: &str) -> bool {
    // A Torii zone with the same name lists its own resources under that name too.
    let is_kumas = document.is_copy() || zone != successor;
    is_kumas
        && zone_of(document, true) == Some(zone)
        && !is_reported(document)
        && document.namespace.is_none()
        && document.kind() != "HostnameGenerator"
}

/// Returns the resources with the two names exchanged wherever a spec selects a zone. Under its old
/// name, the zone then gets what it will get under the new one, and all generated names stay equal.
pub fn renamed(documents: &[KumaDocument], rename: ZoneRename<'_>) -> Vec<KumaDocument> {
    let mut documents = documents.to_vec();
    for document in &mut documents {
        let fields = document.value.as_object_mut().into_iter().flatten();
        for (_, value) in fields.filter(|(field, _)| *field != "labels") {
            exchange_zones(value, false, rename);
        }
    }
    documents
}

fn exchange_zones(value: &mut Value, is_zone: bool, rename: ZoneRename<'_>) {
    match value {
        Value::String(name) if is_zone && name == rename.old => rename.new.clone_into(name),
        Value::String(name) if is_zone && name == rename.new => rename.old.clone_into(name),
        Value::Array(list) => {
            for item in list {
                exchange_zones(item, is_zone, rename);
            }
        }
        Value::Object(fields) => {
            for (field, value) in fields {
                exchange_zones(value, field == label::ZONE || field == "zones", rename);
            }
        }
        _ => {}
    }
}

/// Returns whether a resource comes from the running proxies, and not from an import.
pub fn is_reported(document: &KumaDocument) -> bool {
    document.kind() == "Dataplane" || !is_configuration(document)
}
