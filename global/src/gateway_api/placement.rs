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
//! | Other kinds, which hold no secrets | Every zone that has a Gateway |
//!
//! Only objects of the global control plane count, so a zone cannot ask for a certificate.

mod edge;

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use torii_resource::gateway_api::{
    EDGE_KINDS, GROUP, Gateway, Listener, ListenerSet, NamespacedName, ObjectRef, ParentRef,
    ReferenceGrant, SourceMeta,
};
use torii_resource::kinds::Mesh;
use torii_resource::meta::label;
use torii_resource::{JsonKind, Resource, ResourceKey, ZoneSelection};
use torii_store::View;

use edge::EdgePlacement;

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

/// What decides the zones of all objects. It changes only with routes that have a policy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GatewayPlacement {
    gateways: BTreeMap<NamespacedName, GatewayZones>,
    /// The Gateway of each ListenerSet.
    listener_sets: BTreeMap<NamespacedName, NamespacedName>,
    /// The Gateways that use each TLSSecret.
    secrets: BTreeMap<NamespacedName, BTreeSet<NamespacedName>>,
    edge: EdgePlacement,
}

impl GatewayPlacement {
    pub(crate) fn new(view: &View) -> Self {
        let mut placement = Self::default();
        let grants: Vec<_> = decode_all::<ReferenceGrant>(view).collect();
        for resource in view.list("Gateway") {
            let mesh = resource.label(label::MESH).unwrap_or("default");
            let zones = GatewayZones {
                selected: ZoneSelection::from_labels(&resource.labels),
                mesh: mesh_zones(view, mesh),
            };
            placement
                .gateways
                .insert(SourceMeta::of(resource).name, zones);
        }
        for (name, gateway) in decode_all::<Gateway>(view) {
            let backend = gateway.tls.as_ref().and_then(|tls| tls.backend.as_ref());
            let client = backend.and_then(|backend| backend.client_certificate_ref.as_ref());
            let references = certificates(&gateway.listeners).chain(client);
            placement.add_secrets(&name, "Gateway", &name, references, &grants);
        }
        for (name, set) in decode_all::<ListenerSet>(view) {
            if let Some(("Gateway", gateway)) = set.parent_ref.target(&name.namespace) {
                let references = certificates(&set.listeners);
                placement.add_secrets(&gateway, "ListenerSet", &name, references, &grants);
                placement.listener_sets.insert(name, gateway);
            }
        }
        placement.edge = EdgePlacement::new(view, &placement);
        placement
    }

    /// Returns whether a change to a resource of this kind can change the placement. See also
    /// [`Self::policies_depend_on`].
    pub(crate) fn depends_on(kind: &str) -> bool {
        ["Gateway", "ListenerSet", "ReferenceGrant", "Mesh"].contains(&kind)
    }

    fn add_secrets<'a>(
        &mut self,
        gateway: &NamespacedName,
        kind: &str,
        owner: &NamespacedName,
        references: impl Iterator<Item = &'a ObjectRef>,
        grants: &[(NamespacedName, ReferenceGrant)],
    ) {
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
            if *namespace == *owner.namespace || grants.iter().any(permits) {
                let secret = NamespacedName::new(namespace, &reference.name);
                self.secrets
                    .entry(secret)
                    .or_default()
                    .insert(gateway.clone());
            }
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
            "TLSSecret" => {
                let users = self.secrets.get(&name).into_iter().flatten();
                users
                    .filter_map(|user| self.gateways.get(user))
                    .chain(self.edge_zones(&resource.key))
                    .collect()
            }
            "RetainedMatches" => self.retained_zones(resource),
            kind if has_parents(kind) => {
                self.zones_of_parents(&parent_refs(resource), &name.namespace)
            }
            kind if EDGE_KINDS.contains(&kind)
                || ["ACMEStatus", "ConfigMapData", "OpaqueSecret"].contains(&kind) =>
            {
                self.edge_zones(&resource.key).collect()
            }
            _ => self
                .gateways
                .values()
                .chain(self.edge_zones(&resource.key))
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

fn decode_all<K: JsonKind>(view: &View) -> impl Iterator<Item = (NamespacedName, K::Spec)> {
    view.list(K::DESCRIPTOR.name).filter_map(|resource| {
        let spec = K::decode(&resource.spec).ok()?;
        Some((SourceMeta::of(resource).name, spec))
    })
}
