//! Places the edge policies and ACMECertificates, and the data that they read.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use torii_resource::edge::{ACMECertificate, RetainedMatches};
use torii_resource::gateway_api::{EDGE_KINDS, MESH_GROUP, NamespacedName, SourceMeta};
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{JsonKind as _, Resource, ResourceKey, ZoneSelection, edge};
use torii_store::View;

use super::{GatewayPlacement, GatewayZones, mesh_zones, parent_refs};

/// A Gateway, or the MeshGateways of a mesh.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Ancestor {
    Gateway(NamespacedName),
    Mesh(String),
}

impl Ancestor {
    fn of(gateway: &ResourceKey) -> Self {
        match gateway.name.rsplit_once('.') {
            Some((name, namespace)) if gateway.mesh.is_empty() => {
                Self::Gateway(NamespacedName::new(namespace, name))
            }
            _ => Self::Mesh(gateway.mesh.clone()),
        }
    }
}

/// The ancestors of each object. A change to a route that has no policy leaves it as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct EdgePlacement {
    /// Includes data that does not exist yet.
    ancestors: BTreeMap<ResourceKey, BTreeSet<Ancestor>>,
    /// The ancestors that a policy has only through its retained matches. No set is empty.
    only_retained: BTreeMap<ResourceKey, BTreeSet<Ancestor>>,
    meshes: BTreeMap<String, GatewayZones>,
    /// Whether each target of a policy has an ancestor.
    targets: BTreeMap<ResourceKey, bool>,
    /// Kuma's gateways and routes that a policy restricts.
    protected: BTreeSet<ResourceKey>,
}

impl EdgePlacement {
    /// `gateways` has everything but this.
    pub(super) fn new(view: &View, gateways: &GatewayPlacement) -> Self {
        let mut placement = Self::default();
        let objects = || EDGE_KINDS.iter().flat_map(|kind| view.list(kind));
        if objects().next().is_none() {
            return placement;
        }
        let mut by_filters = BTreeMap::<ResourceKey, BTreeSet<Ancestor>>::new();
        for route in edge::ROUTES_WITH_FILTERS
            .iter()
            .flat_map(|kind| view.list(kind))
        {
            for policy in edge::filter_references(route) {
                let all = by_filters.entry(policy).or_default();
                all.extend(ancestors_of(route, gateways));
            }
        }
        for stored in view.list(RetainedMatches::DESCRIPTOR.name) {
            for (policy, ancestor) in retained_on(stored) {
                let all = placement.only_retained.entry(policy).or_default();
                all.insert(ancestor);
            }
        }
        for object in objects() {
            if edge::policy_kind(object.key.kind.as_str()).is_some() {
                let named_by = by_filters.remove(&object.key).unwrap_or_default();
                placement.add_policy(object, named_by, view, gateways);
            } else {
                placement.add_certificate(object, gateways);
            }
        }
        for ancestor in placement.ancestors.values().flatten() {
            if let Ancestor::Mesh(mesh) = ancestor {
                let zones = GatewayZones {
                    selected: ZoneSelection::All,
                    mesh: mesh_zones(view, mesh),
                };
                placement.meshes.insert(mesh.clone(), zones);
            }
        }
        placement
    }

    /// An invalid policy is placed too, because its routes must then fail closed.
    fn add_policy(
        &mut self,
        policy: &Resource,
        mut ancestors: BTreeSet<Ancestor>,
        view: &View,
        gateways: &GatewayPlacement,
    ) {
        let targets = edge::targets(policy).into_iter();
        for target in targets.filter(|target| !target.is_forbidden) {
            let stored = view.get(&target.key);
            let stored = stored.filter(|own| own.label(label::ORIGIN) != Some(ORIGIN_ZONE));
            let own = stored.map_or_else(Vec::new, |own| ancestors_of(own, gateways));
            if stored.is_some()
                && target.is_kuma()
                && edge::is_restriction(policy.key.kind.as_str())
            {
                self.protected.insert(target.key.clone());
            }
            self.targets.insert(target.key, !own.is_empty());
            ancestors.extend(own);
        }
        if let Some(mut retained) = self.only_retained.remove(&policy.key) {
            retained.retain(|ancestor| !ancestors.contains(ancestor));
            if !retained.is_empty() {
                ancestors.extend(retained.iter().cloned());
                self.only_retained.insert(policy.key.clone(), retained);
            }
        }
        let namespace = SourceMeta::of(policy).name.namespace;
        let spec = serde_json::from_slice(&policy.spec).unwrap_or_default();
        for reference in edge::references(&spec) {
            let all = self.ancestors.entry(reference.resource(&namespace));
            all.or_default().extend(ancestors.iter().cloned());
        }
        self.ancestors.insert(policy.key.clone(), ancestors);
    }

    /// Returns whether a target or a filter gives a policy this ancestor.
    fn is_attached(&self, policy: &ResourceKey, ancestor: &Ancestor) -> bool {
        let has_ancestor = |all: &BTreeSet<Ancestor>| all.contains(ancestor);
        self.ancestors.get(policy).is_some_and(has_ancestor)
            && !self.only_retained.get(policy).is_some_and(has_ancestor)
    }

    /// Only this control plane orders the certificate, so no zone gets what it refers to.
    fn add_certificate(&mut self, certificate: &Resource, gateways: &GatewayPlacement) {
        let spec: Value = serde_json::from_slice(&certificate.spec).unwrap_or_default();
        let ancestors: BTreeSet<_> = if let Some(mesh) = spec["mesh"].as_str() {
            [Ancestor::Mesh(mesh.to_owned())].into()
        } else {
            let namespace = SourceMeta::of(certificate).name.namespace;
            let secret = spec["secretName"].as_str().unwrap_or_default();
            let users = gateways
                .secrets
                .get(&NamespacedName::new(&namespace, secret));
            users
                .into_iter()
                .flatten()
                .cloned()
                .map(Ancestor::Gateway)
                .collect()
        };
        if let Ok(spec) = ACMECertificate::decode(&certificate.spec)
            && spec.mesh.is_none()
            && spec.route_hostname().is_some()
        {
            let namespace = SourceMeta::of(certificate).name.namespace;
            let secret = NamespacedName::new(&namespace, &spec.written_secret());
            let key = ResourceKey::new("TLSSecret", "", &secret.resource_name());
            self.ancestors.insert(key, ancestors.clone());
        }
        let status = ResourceKey::new("ACMEStatus", "", &certificate.key.name);
        self.ancestors.insert(status, ancestors.clone());
        self.ancestors.insert(certificate.key.clone(), ancestors);
    }
}

impl GatewayPlacement {
    /// Returns whether a change can move an edge policy to other zones. `None` means that the resource
    /// does not exist before or after it.
    pub(crate) fn policies_depend_on(
        &self,
        key: &ResourceKey,
        before: Option<&Resource>,
        after: Option<&Resource>,
    ) -> bool {
        let kind = key.kind.as_str();
        if kind == RetainedMatches::DESCRIPTOR.name {
            let old = before.map(retained_on).unwrap_or_default();
            let new = after.map(retained_on).unwrap_or_default();
            return old
                .symmetric_difference(&new)
                .any(|(policy, ancestor)| !self.edge.is_attached(policy, ancestor));
        }
        let filters = |route: Option<&Resource>| {
            let route = route.filter(|_| edge::ROUTES_WITH_FILTERS.contains(&kind));
            route.map(edge::filter_references).unwrap_or_default()
        };
        let named = filters(after);
        let has_policy = self.edge.targets.contains_key(key) || !named.is_empty();
        EDGE_KINDS.contains(&kind)
            || named != filters(before)
            || has_policy && before.map(parent_refs) != after.map(parent_refs)
    }

    /// Returns the zones of each ancestor of a policy, of a certificate, or of data that they read.
    pub(super) fn edge_zones(&self, key: &ResourceKey) -> impl Iterator<Item = &GatewayZones> {
        let ancestors = self.edge.ancestors.get(key).into_iter().flatten();
        ancestors.filter_map(|ancestor| self.ancestor_zones(ancestor))
    }

    /// Returns the zones of each gateway that had some of the matches of a RetainedMatches.
    pub(super) fn retained_zones(&self, stored: &Resource) -> Vec<&GatewayZones> {
        retained_on(stored)
            .into_iter()
            .filter_map(|(_, ancestor)| self.ancestor_zones(&ancestor))
            .collect()
    }

    fn ancestor_zones(&self, ancestor: &Ancestor) -> Option<&GatewayZones> {
        match ancestor {
            Ancestor::Gateway(name) => self.gateways.get(name),
            Ancestor::Mesh(name) => self.edge.meshes.get(name),
        }
    }

    /// Returns the zones of the ancestor that a status names as `NAMESPACE/NAME` or `kuma.io/MESH`.
    pub(crate) fn ancestor(&self, name: &str) -> Option<&GatewayZones> {
        let name = NamespacedName::parse(name)?;
        match &*name.namespace {
            MESH_GROUP => self.edge.meshes.get(&*name.name),
            _ => self.gateways.get(&name),
        }
    }

    /// Returns whether the target of a policy exists and leads to a gateway.
    pub(crate) fn has_target(&self, key: &ResourceKey) -> bool {
        self.edge.targets.get(key) == Some(&true)
    }

    /// Returns the MeshGateways and routes that only a zone which enforces edge policies may receive.
    pub(crate) fn protected(&self) -> &BTreeSet<ResourceKey> {
        &self.edge.protected
    }
}

/// Returns the policy of a RetainedMatches with each ancestor that had some of the matches.
fn retained_on(stored: &Resource) -> BTreeSet<(ResourceKey, Ancestor)> {
    let retained = RetainedMatches::decode(&stored.spec).unwrap_or_default();
    let mut found = BTreeSet::new();
    for entry in &retained.matches {
        let ancestor = Ancestor::of(&entry.requests.port.gateway);
        found.insert((retained.policy(), ancestor));
    }
    found
}

fn ancestors_of(target: &Resource, gateways: &GatewayPlacement) -> Vec<Ancestor> {
    if !target.key.mesh.is_empty() {
        return vec![Ancestor::Mesh(target.key.mesh.clone())];
    }
    let name = SourceMeta::of(target).name;
    if target.key.kind.as_str() == "Gateway" {
        return vec![Ancestor::Gateway(name)];
    }
    let parents = parent_refs(target).into_iter();
    let found =
        parents.filter_map(|parent| Some(gateways.parent(&parent, &name.namespace)?.0.clone()));
    found.map(Ancestor::Gateway).collect()
}
