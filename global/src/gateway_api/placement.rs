//! Decides which zones receive each Gateway API object. Pure: no I/O, clock or randomness.
//!
//! | Object | Sent to |
//! | --- | --- |
//! | Gateway | The zones of its mesh, narrowed by its `torii.io/zones` label |
//! | ListenerSet, route | The zones of its Gateways |
//! | TLSSecret | The zones of the Gateways that refer to it and are permitted to, or that order it for a route |
//! | Edge policy | The zones of its targets, and of the routes that name it in a filter |
//! | OpaqueSecret, ConfigMapData | The zones of the policies that refer to it |
//! | RetainedMatches, and its policy | The zones of the gateways that had the matches |
//! | ACMECertificate, ACMEStatus | The zones of the Gateways that use its Secret, or those of its `mesh` |
//! | CABundle | Every zone that has a Gateway, and the zones of the policies that refer to it |
//! | ReferenceGrant | Every zone that has a Gateway, and the zones of the policies that it names |
//! | Other kinds, which hold no secrets | Every zone that has a Gateway |
//!
//! Only objects of the global control plane count, so a zone cannot ask for a certificate.

mod edge;
mod gateways;
mod graph;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use serde::Deserialize;

use torii_resource::edge::{ROUTES_WITH_FILTERS, filter_references, policy_kind};
use torii_resource::gateway_api::{
    self, EDGE_KINDS, GROUP, Gateway, Listener, ListenerSet, NamespacedName, ObjectRef, ParentRef,
    ReferenceGrant, SourceMeta,
};
use torii_resource::kinds::Mesh;
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{JsonKind as _, Resource, ResourceKey, ZoneSelection};
use torii_store::View;

use graph::{Ancestor, Graph, Link, Node};

pub(super) use edge::restricts;

/// The zones of one Gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GatewayZones {
    /// From the Gateway's own label.
    pub(crate) selected: ZoneSelection,
    /// `None` if the mesh does not exist. Deleting a mesh must not send the certificates of its
    /// Gateways to zones outside of it.
    pub(crate) mesh: Option<ZoneSelection>,
}

impl GatewayZones {
    pub(crate) fn contains(&self, zone: &str) -> bool {
        self.selected.contains(zone)
            && self
                .mesh
                .as_ref()
                .is_some_and(|selection| selection.contains(zone))
    }
}

/// The zones of the MeshGateways of a mesh that does not exist.
static NO_MESH: GatewayZones = GatewayZones {
    selected: ZoneSelection::All,
    mesh: None,
};

/// The objects whose zones or parents an [update](GatewayPlacement::update) may have changed, apart from
/// those that were written.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Moved {
    All,
    /// Some may not exist.
    Only(BTreeSet<ResourceKey>),
}

/// What decides the zones of all objects of one view. A clone takes constant time.
#[derive(Clone, Debug, Default)]
pub(crate) struct GatewayPlacement {
    view: View,
    gateways: OrdMap<NamespacedName, GatewayZones>,
    /// The values of `gateways`, each once.
    distinct_zones: Arc<[GatewayZones]>,
    meshes: Arc<BTreeMap<String, GatewayZones>>,
    /// The ReferenceGrants for Secrets.
    grants: Arc<[(NamespacedName, ReferenceGrant)]>,
    /// The Gateway of each ListenerSet.
    listener_sets: OrdMap<NamespacedName, NamespacedName>,
    graph: Graph,
}

impl GatewayPlacement {
    pub(crate) fn new(view: &View) -> Self {
        let mut placement = Self {
            view: view.clone(),
            grants: view
                .list("ReferenceGrant")
                .filter_map(secret_grant)
                .collect(),
            ..Self::default()
        };
        placement.read_zones();
        for resource in view.iter() {
            placement.put_listener_set(resource, true);
            for link in placement.links(resource) {
                placement.graph.count(&link, true);
            }
        }
        placement
    }

    pub(crate) const fn view(&self) -> &View {
        &self.view
    }

    /// Moves on to a view that differs only in the `changed` resources.
    pub(crate) fn update(&mut self, view: &View, changed: &BTreeSet<&ResourceKey>) -> Moved {
        let old = self.clone();
        let has_secret_grant = changed
            .iter()
            .filter(|key| key.kind.as_str() == "ReferenceGrant")
            .flat_map(|key| [old.view.get(key), view.get(key)])
            .any(|grant| grant.and_then(secret_grant).is_some());
        self.view = view.clone();
        let mut moved = Vec::new();
        if has_secret_grant || !self.add_gateways(&old.view, changed, &mut moved) {
            *self = Self::new(view);
            return Moved::All;
        }
        let mut targets = BTreeSet::new();
        for key in changed {
            let before = old.view.get(key);
            let after = view.get(key);
            if let Some(resource) = before {
                self.put_listener_set(resource, false);
            }
            if let Some(resource) = after {
                self.put_listener_set(resource, true);
            }
            let old_links = before
                .map(|resource| self.links(resource))
                .unwrap_or_default();
            let new_links = after
                .map(|resource| self.links(resource))
                .unwrap_or_default();
            for link in old_links.symmetric_difference(&new_links) {
                if self.graph.count(link, new_links.contains(link)) {
                    moved.push(link.0.clone());
                }
            }
            // A policy can start or cease to restrict a target that it keeps.
            for (_, source) in old_links.union(&new_links) {
                if let Node::Target(target) = source {
                    targets.insert(target.clone());
                }
            }
        }
        let mut moves_all = targets
            .iter()
            .any(|key| old.is_protected(key) != self.is_protected(key));
        for &key in changed {
            let dependents = self.graph.dependents(&Node::Target(key.clone()));
            let is_parent = key.kind.as_str() == "ListenerSet";
            if (is_parent || !dependents.is_empty())
                && old.target_ancestors(key) != self.target_ancestors(key)
            {
                moved.push(Node::Target(key.clone()));
                moves_all |= old.is_protected(key) != self.is_protected(key);
            }
            if key.kind.as_str() == "Mesh"
                && mesh_zones(&old.view, &key.name) != mesh_zones(view, &key.name)
            {
                moves_all |= EDGE_KINDS
                    .iter()
                    .any(|kind| view.list(kind).next().is_some());
            }
        }
        if changed.iter().any(|key| key.kind.as_str() == "Mesh") {
            self.read_zones();
            moves_all |= self.gateways != old.gateways;
        }
        if moves_all {
            Moved::All
        } else {
            Moved::Only(self.graph.with_dependents(moved))
        }
    }

    fn put_listener_set(&mut self, resource: &Resource, is_present: bool) {
        if resource.key.kind.as_str() != "ListenerSet" {
            return;
        }
        let name = SourceMeta::of(resource).name;
        if is_present
            && let Ok(set) = ListenerSet::decode(&resource.spec)
            && let Some(("Gateway", gateway)) = set.parent_ref.target(&name.namespace)
        {
            self.listener_sets.insert(name, gateway);
        } else {
            self.listener_sets.remove(&name);
        }
    }

    /// Returns the links that a resource of any kind makes.
    fn links(&self, resource: &Resource) -> BTreeSet<Link> {
        match resource.key.kind.as_str() {
            "Gateway" => {
                let name = SourceMeta::of(resource).name;
                let gateway = Gateway::decode(&resource.spec).unwrap_or_default();
                let backend = gateway.tls.as_ref().and_then(|tls| tls.backend.as_ref());
                let client = backend.and_then(|backend| backend.client_certificate_ref.as_ref());
                self.secret_links(
                    &name,
                    "Gateway",
                    &name,
                    certificates(&gateway.listeners).chain(client),
                )
            }
            "ListenerSet" => {
                let name = SourceMeta::of(resource).name;
                let set = ListenerSet::decode(&resource.spec).unwrap_or_default();
                let mut links = self.parent_links(resource);
                if let Some(("Gateway", gateway)) = set.parent_ref.target(&name.namespace) {
                    let secrets = certificates(&set.listeners);
                    links.extend(self.secret_links(&gateway, "ListenerSet", &name, secrets));
                }
                links
            }
            "ACMECertificate" => edge::certificate_links(resource),
            "ReferenceGrant" => edge::grant_links(resource),
            "RetainedMatches" => edge::retained_links(resource),
            kind if has_parents(kind) && gateway_api::is_kind(kind) => self.parent_links(resource),
            kind if policy_kind(kind).is_some() => edge::policy_links(resource),
            _ => BTreeSet::new(),
        }
    }

    /// A route or ListenerSet has a link to a Gateway only while that is missing, which saves memory.
    /// All objects move when an existing Gateway does.
    fn parent_links(&self, child: &Resource) -> BTreeSet<Link> {
        let mut links = BTreeSet::new();
        let policies = if ROUTES_WITH_FILTERS.contains(&child.key.kind.as_str()) {
            filter_references(child)
        } else {
            BTreeSet::new()
        };
        let namespace = SourceMeta::of(child).name.namespace;
        for reference in parent_refs(child) {
            let Some((kind @ ("Gateway" | "ListenerSet"), name)) = reference.target(&namespace)
            else {
                continue;
            };
            let parent = Node::Target(ResourceKey::new(kind, "", &name.resource_name()));
            for policy in &policies {
                links.insert((Node::Object(policy.clone()), parent.clone()));
            }
            if kind == "ListenerSet" {
                links.insert((Node::Target(child.key.clone()), parent));
            } else if !self.gateways.contains_key(&name) {
                let missing = Node::Ancestor(Ancestor::Gateway(name));
                links.insert((Node::Target(child.key.clone()), missing));
            }
        }
        links
    }

    fn secret_links<'a>(
        &self,
        gateway: &NamespacedName,
        kind: &str,
        owner: &NamespacedName,
        references: impl Iterator<Item = &'a ObjectRef>,
    ) -> BTreeSet<Link> {
        let mut links = BTreeSet::new();
        let is_secret = |reference: &&ObjectRef| {
            reference.group.is_empty()
                && reference
                    .kind
                    .as_deref()
                    .is_none_or(|kind| kind == "Secret")
        };
        for reference in references.filter(is_secret) {
            let namespace = reference.namespace.as_deref().unwrap_or(&owner.namespace);
            let permits = |(name, grant): &(NamespacedName, ReferenceGrant)| {
                *name.namespace == *namespace
                    && grant.from.iter().any(|from| {
                        (&*from.group, &*from.kind, &*from.namespace)
                            == (GROUP, kind, &*owner.namespace)
                    })
                    && grant.to.iter().any(|to| {
                        (&*to.group, &*to.kind) == ("", "Secret")
                            && to.name.as_ref().is_none_or(|name| *name == reference.name)
                    })
            };
            if *namespace == *owner.namespace || self.grants.iter().any(permits) {
                let secret = Node::Secret(secret_key(namespace, &reference.name));
                links.insert((secret, Node::Ancestor(Ancestor::Gateway(gateway.clone()))));
            }
        }
        links
    }

    /// Returns the ancestors of a gateway, ListenerSet or route of this control plane.
    fn target_ancestors(&self, key: &ResourceKey) -> Vec<Ancestor> {
        let Some(target) = self
            .view
            .get(key)
            .filter(|stored| stored.label(label::ORIGIN) != Some(ORIGIN_ZONE))
        else {
            return Vec::new();
        };
        if !key.mesh.is_empty() {
            return vec![Ancestor::Mesh(key.mesh.clone())];
        }
        let name = SourceMeta::of(target).name;
        if key.kind.as_str() == "Gateway" {
            return vec![Ancestor::Gateway(name)];
        }
        let parents = parent_refs(target).into_iter();
        let found =
            parents.filter_map(|parent| Some(self.parent(&parent, &name.namespace)?.0.clone()));
        found.map(Ancestor::Gateway).collect()
    }

    /// Returns the zones of each ancestor of a policy, of a certificate, or of data that others read.
    fn linked_zones(&self, key: &ResourceKey) -> Vec<&GatewayZones> {
        let mut pending = self.graph.sources(&Node::Object(key.clone()));
        pending.extend(self.graph.sources(&Node::Secret(key.clone())));
        let mut ancestors = BTreeSet::new();
        while let Some(node) = pending.pop() {
            match node {
                Node::Ancestor(ancestor) => {
                    ancestors.insert(ancestor.clone());
                }
                Node::Target(target) => ancestors.extend(self.target_ancestors(target)),
                Node::Secret(_) | Node::Policies { .. } | Node::Object(_) => {
                    pending.extend(self.graph.sources(node))
                }
            }
        }
        ancestors
            .iter()
            .filter_map(|ancestor| self.ancestor_zones(ancestor))
            .collect()
    }

    fn ancestor_zones(&self, ancestor: &Ancestor) -> Option<&GatewayZones> {
        match ancestor {
            Ancestor::Gateway(name) => self.gateways.get(name),
            Ancestor::Mesh(name) => Some(self.meshes.get(name).unwrap_or(&NO_MESH)),
        }
    }

    /// Returns the Gateway behind a reference in `namespace`, if the global control plane has it.
    pub(crate) fn parent(
        &self,
        parent: &ParentRef,
        namespace: &str,
    ) -> Option<(&NamespacedName, &GatewayZones)> {
        match parent.target(namespace)? {
            ("Gateway", name) => self.gateways.get_key_value(&name),
            ("ListenerSet", name) => self.gateways.get_key_value(self.listener_sets.get(&name)?),
            _ => None,
        }
    }

    /// Returns the zones of each Gateway that a resource goes with.
    pub(crate) fn zones_of(&self, resource: &Resource) -> Vec<&GatewayZones> {
        let name = SourceMeta::of(resource).name;
        match resource.key.kind.as_str() {
            "Gateway" => self.gateways.get(&name).into_iter().collect(),
            kind if has_parents(kind) => {
                self.zones_of_parents(&parent_refs(resource), &name.namespace)
            }
            "ACMEStatus" | "ConfigMapData" | "OpaqueSecret" | "RetainedMatches" | "TLSSecret" => {
                self.linked_zones(&resource.key)
            }
            kind if EDGE_KINDS.contains(&kind) => self.linked_zones(&resource.key),
            _ => self
                .distinct_zones
                .iter()
                .chain(self.linked_zones(&resource.key))
                .collect(),
        }
    }

    /// Like [`Self::zones_of`], for an object in `namespace` whose [`parent_refs`] are known.
    pub(super) fn zones_of_parents(
        &self,
        parents: &[ParentRef],
        namespace: &str,
    ) -> Vec<&GatewayZones> {
        let gateways = parents
            .iter()
            .filter_map(|parent| self.parent(parent, namespace));
        gateways.map(|(_, zones)| zones).collect()
    }

    /// Returns whether `zone` receives a resource of a Gateway API kind.
    pub(crate) fn includes(&self, zone: &str, resource: &Resource) -> bool {
        let gateways = self.zones_of(resource);
        gateways.iter().any(|zones| zones.contains(zone))
    }
}

/// Returns whether the objects of a kind go with their parents.
pub(super) fn has_parents(kind: &str) -> bool {
    kind == "ListenerSet" || kind.ends_with("Route")
}

/// Returns the parents of a route or ListenerSet.
pub(super) fn parent_refs(resource: &Resource) -> Vec<ParentRef> {
    #[derive(Default, Deserialize)]
    #[serde(default, rename_all = "camelCase")]
    struct Parents {
        parent_refs: Vec<ParentRef>,
        parent_ref: Option<ParentRef>,
    }
    let parents: Parents = serde_json::from_slice(&resource.spec).unwrap_or_default();
    let all = parents.parent_refs.into_iter().chain(parents.parent_ref);
    all.collect()
}

fn mesh_zones(view: &View, name: &str) -> Option<ZoneSelection> {
    let mesh = view.get(&ResourceKey::of::<Mesh>("", name))?;
    Some(ZoneSelection::from_labels(&mesh.labels))
}

fn certificates(listeners: &[Listener]) -> impl Iterator<Item = &ObjectRef> {
    let tls = listeners
        .iter()
        .filter_map(|listener| listener.tls.as_ref());
    tls.flat_map(|tls| &tls.certificate_refs)
}

fn secret_key(namespace: &str, name: &str) -> ResourceKey {
    ResourceKey::new(
        "TLSSecret",
        "",
        &NamespacedName::new(namespace, name).resource_name(),
    )
}

/// Decodes a ReferenceGrant, if it grants Secrets.
fn secret_grant(resource: &Arc<Resource>) -> Option<(NamespacedName, ReferenceGrant)> {
    let grant = ReferenceGrant::decode(&resource.spec).ok()?;
    let has_secret = grant.to.iter().any(|to| &*to.kind == "Secret");
    has_secret.then(|| (SourceMeta::of(resource).name, grant))
}
