//! Looks up references among the resources before or after a change. Specs are decoded on demand.

mod objects;

use std::cell::{Cell, OnceCell};
use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{Absence, ObjectReference, Reference, ReferenceCheck, Unmatched};
use crate::format::proto_json::nearest;
use crate::gateway_api::{self, SourceMeta};
use crate::kinds::{Dataplane, ExternalService, MeshGateway, ZoneIngress};
use crate::meta::label;
use crate::policy::first_match;
use crate::tags::{ANY, SERVICE, Tags, ZONE, match_rank};
use crate::targetref::{ResourceIdentity, TargetRef};
use crate::{Kind, Mode, Resource, ResourceKey};

struct Entry<'a> {
    resource: &'a Resource,
    json: OnceCell<Value>,
}

impl Entry<'_> {
    fn json(&self) -> &Value {
        self.json
            .get_or_init(|| serde_json::from_slice(&self.resource.spec).unwrap_or_default())
    }

    /// Returns the listeners of a gateway, the rules of a route or the ports of a service.
    fn sections(&self) -> (&'static str, &[Value]) {
        let (noun, field) = match self.resource.key.kind.as_str() {
            "Gateway" | "ListenerSet" => ("listener", "listeners"),
            "HTTPRoute" | "GRPCRoute" => ("rule", "rules"),
            _ => ("port", "ports"),
        };
        (
            noun,
            self.json()[field]
                .as_array()
                .map(Vec::as_slice)
                .unwrap_or_default(),
        )
    }
}

/// A listener of a MeshGateway.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MeshListener {
    mesh: String,
    gateway: String,
    /// Merged tags (gateway-xds §1.4).
    tags: Tags,
    /// Whether `tags` include those of a proxy. Otherwise a proxy may add any tag.
    has_proxy: bool,
}

impl MeshListener {
    fn may_match(&self, selector: &Tags) -> bool {
        // A gateway may be deployed in a zone after its routes.
        let mut tags = selector.iter().filter(|(key, _)| *key != ZONE);
        tags.all(|(key, wanted)| match self.tags.get(key) {
            Some(value) => value == wanted || value == ANY || wanted == ANY,
            None => !self.has_proxy,
        })
    }
}

/// The mesh and the tags of endpoints, by service.
type Endpoints = BTreeMap<String, BTreeSet<(String, Tags)>>;

pub(super) struct Catalog<'a> {
    input: ReferenceCheck<'a>,
    /// By kind, then by the name that references use.
    entries: BTreeMap<&'a str, BTreeMap<&'a str, Vec<Entry<'a>>>>,
    endpoints: OnceCell<Endpoints>,
    listeners: OnceCell<BTreeSet<MeshListener>>,
    /// Limits the searches for a similar name, each of which reads all names.
    suggestions_left: Cell<usize>,
}

impl<'a> Catalog<'a> {
    pub(super) fn new(
        input: ReferenceCheck<'a>,
        resources: impl Iterator<Item = &'a Resource>,
        max_suggestions: usize,
    ) -> Self {
        let mut catalog = Self {
            input,
            entries: BTreeMap::new(),
            endpoints: OnceCell::new(),
            listeners: OnceCell::new(),
            suggestions_left: Cell::new(max_suggestions),
        };
        for resource in resources {
            let kind = resource.key.kind.as_str();
            let name = if gateway_api::is_kind(kind) {
                gateway_api::original_name(kind, &resource.key.name)
            } else {
                resource.display_name()
            };
            let (names, json) = (catalog.entries.entry(kind).or_default(), OnceCell::new());
            names
                .entry(name)
                .or_default()
                .push(Entry { resource, json });
        }
        catalog
    }

    /// Returns why a reference matches nothing, or `None` if it matches.
    pub(super) fn check(&self, reference: &Reference) -> Option<Unmatched> {
        match reference {
            Reference::Endpoints(mesh, tags) => self.check_endpoints(mesh, tags),
            Reference::Listeners {
                mesh,
                gateway,
                selectors,
            } => self.check_listeners(mesh, gateway.as_deref(), selectors),
            Reference::Target {
                mesh,
                target,
                origin,
            } => self.check_target(mesh, target, origin),
            Reference::Secret(key) => self.check_secret(key),
            Reference::Object(object) => self.check_object(object),
            Reference::Attachment {
                parent,
                namespace,
                hostnames,
            } => self.check_attachment(parent, namespace, hostnames),
            Reference::Grant {
                from,
                group,
                kind,
                to,
            } => self.check_grant(from, group, kind, to),
            Reference::Either(both) => {
                let (mut first, second) = (self.check(&both[0])?, self.check(&both[1])?);
                first.searched.extend(second.searched);
                if first.absence == Absence::Certain {
                    first.absence = second.absence;
                }
                Some(first)
            }
        }
    }

    /// Returns whether an object of Gateway API was written at the global control plane.
    pub(super) fn is_global(&self, object: &Resource) -> bool {
        self.zone().is_none() || SourceMeta::of(object).is_global
    }

    /// Returns the mesh of a Gateway.
    pub(super) fn mesh_of(&self, gateway: &ObjectReference) -> Option<&'a str> {
        let gateway = self.object(gateway)?.resource;
        Some(gateway.label(label::MESH).unwrap_or("default"))
    }

    fn zone(&self) -> Option<&'a str> {
        match self.input.mode {
            Mode::Global => None,
            Mode::Zone(zone) => Some(zone.as_str()),
        }
    }

    fn named(&self, kind: &str, name: &str) -> &[Entry<'a>] {
        let found = self.entries.get(kind).and_then(|names| names.get(name));
        found.map(Vec::as_slice).unwrap_or_default()
    }

    fn all(&self, kind: &str, mesh: &str) -> Vec<&Entry<'a>> {
        let names = self.entries.get(kind).into_iter();
        let all = names.flat_map(BTreeMap::values).flatten();
        all.filter(|entry| includes(mesh, &entry.resource.key.mesh))
            .collect()
    }

    fn decoded<K: Kind>(&self) -> Vec<(&'a Resource, K::Spec)> {
        let all = self.all(K::DESCRIPTOR.name, "").into_iter();
        all.filter_map(|entry| Some((entry.resource, entry.resource.decode::<K>().ok()?)))
            .collect()
    }

    /// Returns the fix for a name that is not among `names`.
    fn fix<'n>(&self, name: &str, names: impl Iterator<Item = &'n str>) -> String {
        let similar = self.suggestions_left.get().checked_sub(1).and_then(|left| {
            self.suggestions_left.set(left);
            nearest(name, names.filter(|other| *other != name))
        });
        match similar {
            Some(similar) => format!("did you mean {similar:?}?"),
            None => "add it, or correct the reference".to_owned(),
        }
    }

    fn not_found(&self, kind: &str, mesh: &str, name: &str) -> String {
        let all = self.all(kind, mesh).into_iter();
        let fix = self.fix(name, all.map(|entry| entry.resource.display_name()));
        format!("{kind} {name:?} is not found: {fix}")
    }

    fn collect_endpoints(&self) -> Endpoints {
        let mut endpoints = Endpoints::new();
        let mut add = |mesh: &str, tags: Tags| {
            let service = tags.get(SERVICE).cloned().unwrap_or_default();
            endpoints
                .entry(service)
                .or_default()
                .insert((mesh.to_owned(), tags));
        };
        for (resource, mut spec) in self.decoded::<Dataplane>() {
            for tags in spec.networking.iter_mut().flat_map(Dataplane::tag_sets_mut) {
                add(&resource.key.mesh, std::mem::take(tags));
            }
        }
        for (resource, spec) in self.decoded::<ExternalService>() {
            add(&resource.key.mesh, spec.tags);
        }
        // An ingress counts only for the Dataplanes that are not stored here, because it still
        // lists what the change removes.
        for (resource, spec) in self.decoded::<ZoneIngress>() {
            let zone = resource.label(label::ZONE).unwrap_or(&spec.zone);
            let is_remote = self.zone().is_some_and(|own| own != zone);
            for service in spec.available_services {
                if is_remote {
                    add(&service.mesh, service.tags);
                }
            }
        }
        endpoints
    }

    fn check_endpoints(&self, mesh: &str, selector: &Tags) -> Option<Unmatched> {
        let service = selector.get(SERVICE).filter(|service| *service != ANY)?;
        let endpoints = self.endpoints.get_or_init(|| self.collect_endpoints());
        let found = endpoints.get(service).into_iter().flatten();
        let mut found = found.filter(|(own, _)| includes(mesh, own)).peekable();
        let exists = found.peek().is_some();
        if found.any(|(_, tags)| match_rank(selector, tags).is_some()) {
            return None;
        }
        let mut searched = whole(&["Dataplane", "ExternalService"], mesh);
        let place = if self.zone().is_some() {
            searched.extend(whole(&["ZoneIngress"], ""));
            "this zone or behind a zone ingress"
        } else {
            "any zone"
        };
        let reason = if exists {
            format!(
                "no endpoint in {place} has the tags {selector:?}: add one, or correct the tags"
            )
        } else {
            let services = endpoints
                .iter()
                .filter(|(_, all)| all.iter().any(|(own, _)| includes(mesh, own)));
            let fix = self.fix(service, services.map(|(name, _)| name.as_str()));
            format!("service {service:?} has no endpoint in {place}: {fix}")
        };
        Some(certain(reason, searched))
    }

    fn collect_listeners(&self) -> BTreeSet<MeshListener> {
        let proxies = self.decoded::<Dataplane>().into_iter();
        let proxies: BTreeSet<(&str, Tags)> = proxies
            .filter_map(|(proxy, spec)| {
                Some((proxy.key.mesh.as_str(), spec.networking?.gateway?.tags))
            })
            .collect();
        let mut listeners = BTreeSet::new();
        for (gateway, spec) in self.decoded::<MeshGateway>() {
            let own = proxies.iter().filter(|(mesh, tags)| {
                *mesh == gateway.key.mesh && first_match(&spec.selectors, tags).is_some()
            });
            let mut bases: Vec<(&Tags, bool)> = own.map(|(_, tags)| (tags, true)).collect();
            for selector in spec.selectors.iter().map(|selector| &selector.r#match) {
                if bases
                    .iter()
                    .all(|(tags, _)| match_rank(selector, *tags).is_none())
                {
                    bases.push((selector, false));
                }
            }
            for listener in spec.conf.iter().flat_map(|conf| &conf.listeners) {
                listeners.extend(bases.iter().map(|&(base, has_proxy)| {
                    MeshListener {
                        mesh: gateway.key.mesh.clone(),
                        gateway: gateway.display_name().to_owned(),
                        tags: [base, &spec.tags, &listener.tags]
                            .into_iter()
                            .flat_map(Tags::clone)
                            .collect(),
                        has_proxy,
                    }
                }));
            }
        }
        listeners
    }

    fn check_listeners(
        &self,
        mesh: &str,
        gateway: Option<&str>,
        selectors: &[Tags],
    ) -> Option<Unmatched> {
        let all = self.listeners.get_or_init(|| self.collect_listeners());
        let candidates = all.iter().filter(|listener| {
            listener.mesh == mesh && gateway.is_none_or(|name| listener.gateway == name)
        });
        let candidates: Vec<_> = candidates.collect();
        if candidates
            .iter()
            .any(|listener| selectors.iter().any(|tags| listener.may_match(tags)))
        {
            return None;
        }
        if let Some(name) = gateway
            && candidates.is_empty()
        {
            let reason = self.not_found("MeshGateway", mesh, name);
            return Some(certain(reason, whole(&["MeshGateway"], mesh)));
        }
        let owner = gateway.map_or_else(
            || "any MeshGateway".to_owned(),
            |name| format!("MeshGateway {name:?}"),
        );
        let reason = format!("no listener of {owner} has these tags: add one, or correct the tags");
        Some(certain(reason, whole(&["MeshGateway", "Dataplane"], mesh)))
    }

    fn check_target(
        &self,
        mesh: &str,
        target: &TargetRef,
        origin: &ResourceIdentity,
    ) -> Option<Unmatched> {
        let (kind, section) = (target.kind.to_string(), target.section_name.as_str());
        let name = target
            .labels
            .get(label::DISPLAY_NAME)
            .unwrap_or(&target.name);
        let mut found = match name.as_str() {
            "" => self.all(&kind, mesh),
            name => self.named(&kind, name).iter().collect(),
        };
        found.retain(|entry| {
            let identity = ResourceIdentity::of(entry.resource);
            // A global resource is resolved in every zone, so a match in one is enough.
            let zone = self.zone().or_else(|| identity.zone()).unwrap_or_default();
            includes(mesh, &entry.resource.key.mesh) && identity.is_referenced(target, origin, zone)
        });
        let has_port = |entry: &&Entry<'_>| {
            let (_, ports) = entry.sections();
            let number = section.parse::<u32>();
            ports.is_empty()
                || ports.iter().any(|port| {
                    port["name"] == section
                        || number.as_ref().is_ok_and(|number| port["port"] == *number)
                })
        };
        let reason = if found.is_empty() && name.is_empty() {
            format!("no {kind} has these labels: add one, or correct the labels")
        } else if found.is_empty() {
            self.not_found(&kind, mesh, name)
        } else if section.is_empty() || found.iter().any(has_port) {
            return None;
        } else {
            format!("the {kind} has no port {section}: add it, or correct the reference")
        };
        Some(certain(reason, whole(&[kind.as_str()], mesh)))
    }

    fn check_secret(&self, key: &ResourceKey) -> Option<Unmatched> {
        let mut secrets = self
            .all("Secret", &key.mesh)
            .into_iter()
            .map(|entry| entry.resource);
        if secrets.any(|secret| secret.key == *key || secret.display_name() == key.name) {
            return None;
        }
        // A zone receives only the Secrets that it already needs.
        let unless = match self.zone() {
            Some(_) => "unless the global control plane has it, ",
            None => UNLESS_IN_ZONES,
        };
        Some(Unmatched {
            reason: format!("{unless}{}", self.not_found("Secret", &key.mesh, &key.name)),
            absence: Absence::Likely,
            searched: vec![key.clone()],
        })
    }
}

const UNLESS_IN_ZONES: &str = "unless the zones have their own, ";

/// Returns whether the mesh of a reference, which is empty for any, includes `other`.
fn includes(mesh: &str, other: &str) -> bool {
    mesh.is_empty() || mesh == other
}

/// Returns the keys that stand for all resources of `kinds` in a mesh.
fn whole(kinds: &[&str], mesh: &str) -> Vec<ResourceKey> {
    kinds
        .iter()
        .map(|kind| ResourceKey::new(kind, mesh, ""))
        .collect()
}

fn certain(reason: String, searched: Vec<ResourceKey>) -> Unmatched {
    Unmatched {
        reason,
        absence: Absence::Certain,
        searched,
    }
}
