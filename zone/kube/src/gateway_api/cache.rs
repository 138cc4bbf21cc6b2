//! The watched objects, which of them Torii's Gateways need, and what changed since the last round.

mod definition;
mod policies;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use serde_json::{Value, json};
use torii_resource::ResourceKey;
use torii_resource::gateway_api::{CONTROLLER, GatewayClass, KubernetesNamespace};

use super::GatewayPort;
use super::backend_service::{SidecarInbounds, SliceEndpoints, with_endpoints};
use super::key::{WatchedKey, WatchedKind};
use super::object::{ApiObject, CachedObject, SyncTarget};
use super::owner::ResourceOwner;
use super::references::grants_secret;
use super::selection::{ObjectLinks, Selection, neighbors};
use super::watches::ClusterEvent;
use crate::policy_ports::PortTarget;

/// What may be out of date because of changes to the cache.
#[derive(Debug, Default)]
pub(super) struct CacheChanges {
    /// Objects whose resource may have to be written or deleted.
    pub(super) resources: BTreeSet<WatchedKey>,
    /// Objects whose status may have to be written.
    pub(super) statuses: BTreeSet<WatchedKey>,
    /// Gateways whose [definition](ClusterCache::definition) may have changed.
    pub(super) definitions: BTreeSet<WatchedKey>,
}

/// A port of a ListenerSet, and whether it has an HTTPS listener.
type SetPort = (GatewayPort, bool);

/// The cluster as one controller sees it.
pub(super) struct ClusterCache {
    pub(super) target: SyncTarget,
    /// Whether the cluster also has a controller for the other control plane.
    is_shared: bool,
    /// Whether a Gateway may have moved to the other control plane since the last selection.
    have_gateways_changed: bool,
    /// The targets of each ClientTrafficPolicy that turns HTTP/3 on.
    port_targets: BTreeMap<WatchedKey, Vec<PortTarget>>,
    /// The number of accepted listeners that the ListenerSets of each Gateway have on a port.
    set_ports: BTreeMap<WatchedKey, BTreeMap<SetPort, usize>>,
    objects: BTreeMap<WatchedKey, CachedObject>,
    selection: Selection,
    /// This cluster's GatewayClasses in the control plane. One that is deleted still selects its Gateways.
    stored_classes: BTreeSet<WatchedKey>,
    /// Each Service with its slices, and each address with the slices that list it.
    slices: BTreeSet<(WatchedKey, WatchedKey)>,
    addresses: BTreeSet<(IpAddr, WatchedKey)>,
    sidecars: SidecarInbounds,
    /// Each node of a gateway pod with its availability zone, and the slices that say so.
    gateway_nodes: BTreeMap<(String, String), BTreeSet<WatchedKey>>,
    /// Each Service with its slices that have hints for zones.
    hinted_slices: BTreeSet<(WatchedKey, WatchedKey)>,
    /// For each kind that is being listed, the objects that the list has not returned yet.
    unlisted: BTreeMap<WatchedKind, BTreeSet<WatchedKey>>,
    changes: CacheChanges,
}

impl ClusterCache {
    pub(super) fn new(target: SyncTarget, is_shared: bool) -> Self {
        Self {
            target,
            is_shared,
            have_gateways_changed: false,
            port_targets: BTreeMap::new(),
            set_ports: BTreeMap::new(),
            objects: BTreeMap::new(),
            selection: Selection::default(),
            stored_classes: BTreeSet::new(),
            slices: BTreeSet::new(),
            addresses: BTreeSet::new(),
            sidecars: SidecarInbounds::default(),
            gateway_nodes: BTreeMap::new(),
            hinted_slices: BTreeSet::new(),
            unlisted: BTreeMap::new(),
            changes: CacheChanges::default(),
        }
    }

    pub(super) fn apply(&mut self, event: ClusterEvent) {
        if let ClusterEvent::Applied(key, ..) | ClusterEvent::Undecodable(key) = &event
            && let Some(unlisted) = self.unlisted.get_mut(&key.kind)
        {
            unlisted.remove(key);
        }
        match event {
            ClusterEvent::ListStarted(kind) => {
                let keys = self.objects.keys().filter(|key| key.kind == kind);
                self.unlisted.insert(kind, keys.cloned().collect());
            }
            ClusterEvent::ListEnded(kind) => {
                for key in self.unlisted.remove(&kind).unwrap_or_default() {
                    self.set(key, None, ObjectLinks::default());
                }
            }
            ClusterEvent::Applied(key, object, links) => self.set(key, Some(object), links),
            ClusterEvent::Deleted(key) => self.set(key, None, ObjectLinks::default()),
            ClusterEvent::Undecodable(_) => {}
        }
    }

    /// Stores or removes an object, and records what that makes out of date.
    fn set(&mut self, key: WatchedKey, new: Option<CachedObject>, mut links: ObjectLinks) {
        links.is_root |= new.is_none() && self.stored_classes.contains(&key);
        if key.kind == WatchedKind::Gateway {
            self.mark_deleted_class(&key);
        }
        let old = self.objects.remove(&key);
        let is_same = match (&old, &new) {
            (Some(old), Some(new)) => old.has_same_resource(new),
            _ => false,
        };
        if key.kind.has_status() {
            self.changes.statuses.insert(key.clone());
        }
        if key.kind == WatchedKind::ListenerSet && (!is_same || ports(&old) != ports(&new)) {
            let old_parents = self.selection.parents(&key).to_vec();
            self.count_ports(&old_parents, old.as_ref(), false);
            self.count_ports(&links.parents, new.as_ref(), true);
        }
        if !is_same {
            if let Some(CachedObject::Slice(slice)) = &old {
                self.index_slice(&key, slice, false);
            }
            if let Some(CachedObject::Slice(slice)) = &new {
                self.index_slice(&key, slice, true);
            }
            self.move_gateways(&key, gateway_nodes(&old), gateway_nodes(&new));
            if key.kind == WatchedKind::ReferenceGrant {
                self.selection
                    .invalidate(WatchedKind::Secret, &key.namespace);
            }
            if key.kind == WatchedKind::GatewayClass {
                // The copies of global Gateways have a class too, but no link to it.
                self.mark_all_gateways();
            }
            self.mark_data_changed(&key);
            self.selection.set(&key, links);
            self.mark_changed(&key);
            self.update_policies(&key, new.as_ref());
        }
        if let Some(new) = new {
            self.objects.insert(key, new);
        }
    }

    /// Marks the class of a Gateway if it is deleted, because its resource goes with its last Gateway.
    fn mark_deleted_class(&mut self, gateway: &WatchedKey) {
        for class in self.selection.parents(gateway) {
            if self.stored_classes.contains(class) && !self.objects.contains_key(class) {
                self.changes.resources.insert(class.clone());
            }
        }
    }

    fn mark_all_gateways(&mut self) {
        for (key, _) in self.objects.range(WatchedKind::Gateway.key("", "")..) {
            if key.kind != WatchedKind::Gateway {
                break;
            }
            self.changes.statuses.insert(key.clone());
            self.changes.definitions.insert(key.clone());
        }
    }

    fn index_slice(&mut self, key: &WatchedKey, slice: &SliceEndpoints, is_present: bool) {
        let service = WatchedKind::Service.key(&key.namespace, &slice.service);
        self.mark_changed(&service);
        let entry = (service, key.clone());
        if slice.has_zone_hints() {
            set_member(&mut self.hinted_slices, entry.clone(), is_present);
        }
        set_member(&mut self.slices, entry, is_present);
        for address in slice.addresses() {
            set_member(&mut self.addresses, (address, key.clone()), is_present);
        }
    }

    /// Replaces the nodes that a slice lists. Only a node's first and last gateway change the Services with hints.
    fn move_gateways(
        &mut self,
        slice: &WatchedKey,
        old: &[(String, String)],
        new: &[(String, String)],
    ) {
        let mut has_changed = false;
        for node in new {
            has_changed |= !self.gateway_nodes.contains_key(node);
            self.gateway_nodes
                .entry(node.clone())
                .or_default()
                .insert(slice.clone());
        }
        for node in old.iter().filter(|node| !new.contains(node)) {
            let slices = self.gateway_nodes.entry(node.clone()).or_default();
            slices.remove(slice);
            if slices.is_empty() {
                self.gateway_nodes.remove(node);
                has_changed = true;
            }
        }
        if has_changed {
            for (service, _) in self.hinted_slices.clone() {
                self.mark_changed(&service);
            }
        }
    }

    /// Records that the resource of an object changed. An unselected object has none.
    fn mark_changed(&mut self, key: &WatchedKey) {
        if self.selection.contains(key) {
            self.changes.resources.insert(key.clone());
            if key.kind == WatchedKind::Gateway {
                self.changes.definitions.insert(key.clone());
            }
        }
    }

    /// Replaces what a resource that is no object of this cluster needs from it: objects, and
    /// ports.
    pub(super) fn set_global(
        &mut self,
        resource: &ResourceKey,
        references: Vec<WatchedKey>,
        ports: Vec<PortTarget>,
    ) {
        let key = WatchedKind::GlobalResource.key(resource.kind.as_str(), &resource.name);
        self.set_port_targets(&key, ports);
        let links = ObjectLinks {
            is_root: !references.is_empty(),
            parents: Vec::new(),
            references,
        };
        self.selection.set(&key, links);
    }

    /// Records whether the control plane has a resource from this cluster.
    pub(super) fn set_stored(&mut self, resource: &ResourceKey, is_stored: bool) {
        let class =
            WatchedKey::from_resource(resource).filter(|key| key.kind == WatchedKind::GatewayClass);
        if let Some(class) = class {
            set_member(&mut self.stored_classes, class.clone(), is_stored);
            if !self.exists(&class) {
                self.set(class, None, ObjectLinks::default());
            }
        }
    }

    /// Returns whether `key` is a GatewayClass that is deleted, and whose Gateways must keep serving.
    pub(super) fn is_lost_class(&self, key: &WatchedKey) -> bool {
        self.stored_classes.contains(key)
            && !self.exists(key)
            && self
                .selection
                .needs(key)
                .any(|key| key.kind == WatchedKind::Gateway)
    }

    /// Replaces the candidates of the global control plane's rollouts.
    pub(super) fn set_candidates(&mut self, candidates: Vec<ResourceOwner>) {
        let mut links = ObjectLinks::default();
        for owner in candidates {
            if let ResourceOwner::Global(used) = owner {
                links.references.extend(used);
            }
        }
        links.is_root = !links.references.is_empty();
        self.selection
            .set(&WatchedKind::GlobalCandidates.key("", ""), links);
    }

    pub(super) fn clear_global(&mut self) {
        self.selection.clear(WatchedKind::GlobalResource);
        let keys: Vec<_> = self
            .port_targets
            .keys()
            .filter(|key| key.kind == WatchedKind::GlobalResource)
            .cloned()
            .collect();
        for key in keys {
            self.set_port_targets(&key, Vec::new());
        }
    }

    /// Replaces the inbounds of a Dataplane.
    pub(super) fn set_sidecar(&mut self, dataplane: &ResourceKey, inbounds: Vec<SocketAddr>) {
        for address in self.sidecars.set(dataplane, inbounds) {
            let services = neighbors(&self.addresses, &address).filter_map(|key| {
                Some(WatchedKind::Service.key(&key.namespace, &self.slice(key)?.service))
            });
            for service in services.collect::<Vec<_>>() {
                self.mark_changed(&service);
            }
        }
    }

    pub(super) fn clear_sidecars(&mut self) {
        for dataplane in self.sidecars.dataplanes().cloned().collect::<Vec<_>>() {
            self.set_sidecar(&dataplane, Vec::new());
        }
    }

    /// Brings the selection up to date.
    pub(super) fn select(&mut self) {
        if std::mem::take(&mut self.have_gateways_changed) {
            self.reconsider_all_policies();
        }
        let objects = &self.objects;
        let changed = self.selection.update(
            |selection, key| {
                !(self.is_shared && key.kind.is_edge())
                    || policies::belongs_to(self.target, key, objects, selection)
            },
            |from, to| is_permitted(objects, from, to),
        );
        for key in changed {
            self.mark_data_changed(&key);
            if key.kind == WatchedKind::Gateway {
                self.changes.definitions.insert(key.clone());
            }
            // An object that stays selected can still have a status entry for this one.
            for affected in self.selection.needs(&key).chain([&key]) {
                if affected.kind.has_status() {
                    self.changes.statuses.insert(affected.clone());
                }
            }
            self.changes.resources.insert(key);
        }
    }

    pub(super) fn take_changes(&mut self) -> CacheChanges {
        std::mem::take(&mut self.changes)
    }

    pub(super) fn selection(&self) -> &Selection {
        &self.selection
    }

    pub(super) fn api_object(&self, key: &WatchedKey) -> Option<&ApiObject> {
        match self.objects.get(key)? {
            CachedObject::Api(object) => Some(object),
            _ => None,
        }
    }

    fn slice(&self, key: &WatchedKey) -> Option<&SliceEndpoints> {
        match self.objects.get(key)? {
            CachedObject::Slice(slice) => Some(slice),
            _ => None,
        }
    }

    /// Returns whether the cluster has the object.
    pub(super) fn exists(&self, key: &WatchedKey) -> bool {
        match key.kind {
            WatchedKind::ConfigMapData => {
                self.exists(&WatchedKind::ConfigMap.key(&key.namespace, &key.name))
            }
            _ => self.objects.contains_key(key),
        }
    }

    /// Returns the objects of one of [`WatchedKind::custom`] in a namespace, by name.
    pub(super) fn api_objects<'a>(
        &'a self,
        kind: WatchedKind,
        namespace: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a ApiObject)> {
        let all = self.objects.range(kind.key(namespace, "")..);
        all.map_while(move |(key, object)| match object {
            CachedObject::Api(object) if key.kind == kind && *key.namespace == *namespace => {
                Some((&*key.name, &**object))
            }
            _ => None,
        })
    }

    /// Returns whether the control plane should have a resource for the object.
    pub(super) fn is_forwarded(&self, key: &WatchedKey) -> bool {
        self.selection.contains(key)
            && self.exists(key)
            && !self.api_object(key).is_some_and(ApiObject::is_copy)
    }

    /// Returns the spec of an object's resource, or `None` if the cache does not have its data.
    pub(super) fn spec(&self, key: &WatchedKey) -> Option<Value> {
        match self.objects.get(key)? {
            CachedObject::Api(object) => {
                let mut spec: Value = object.spec();
                // The zone has no GatewayParameters, and would not accept the class.
                if (key.kind, self.target) == (WatchedKind::GatewayClass, SyncTarget::Zone) {
                    spec.as_object_mut()?.remove("parametersRef");
                }
                Some(spec)
            }
            CachedObject::Service(service) => {
                let slices: Vec<_> = neighbors(&self.slices, key)
                    .filter_map(|key| self.slice(key))
                    .collect();
                let mut service = with_endpoints(service, &slices, &self.sidecars);
                if slices.iter().any(|slice| slice.has_zone_hints()) {
                    service.gateway_zones = self.gateway_nodes.keys().cloned().collect();
                }
                Some(json!(service))
            }
            CachedObject::Namespace(labels) => Some(json!(KubernetesNamespace {
                labels: labels.clone()
            })),
            CachedObject::Slice(_) | CachedObject::Unread(_) => None,
        }
    }

    /// Returns whether a GatewayClass has Torii's controller name.
    fn is_torii_class(&self, class: &WatchedKey) -> bool {
        let spec = self.api_object(class).map(ApiObject::spec::<GatewayClass>);
        spec.is_some_and(|spec| spec.controller_name == CONTROLLER)
    }

    /// Returns the control plane of a Gateway or ListenerSet, or `None` if it is not Torii's.
    pub(super) fn target_of(&self, key: &WatchedKey) -> Option<SyncTarget> {
        if key.kind == WatchedKind::GatewayClass {
            return self
                .is_torii_class(key)
                .then(|| SyncTarget::of_class(&key.name));
        }
        if self.api_object(key)?.is_copy() {
            return Some(SyncTarget::Zone);
        }
        self.target_of(self.selection.parents(key).first()?)
    }
}

/// Returns whether `from` may cause `to` to be forwarded. The control plane checks all
/// ReferenceGrants, but a private key must not even reach it without one.
fn is_permitted(
    objects: &BTreeMap<WatchedKey, CachedObject>,
    from: &WatchedKey,
    to: &WatchedKey,
) -> bool {
    // These come from the global control plane, and their keys have no namespace.
    let is_from_global = matches!(
        from.kind,
        WatchedKind::GlobalResource | WatchedKind::GlobalCandidates
    );
    if to.kind != WatchedKind::Secret || is_from_global || from.namespace == to.namespace {
        return true;
    }
    let kind = WatchedKind::ReferenceGrant;
    objects
        .range(kind.key(&to.namespace, "")..)
        .take_while(|(key, _)| key.kind == kind && key.namespace == to.namespace)
        .any(|(_, grant)| match grant {
            CachedObject::Api(grant) => grants_secret(&grant.spec(), from, &to.name),
            _ => false,
        })
}

fn ports(object: &Option<CachedObject>) -> &[GatewayPort] {
    match object {
        Some(CachedObject::Api(object)) => &object.ports,
        _ => &[],
    }
}

fn gateway_nodes(object: &Option<CachedObject>) -> &[(String, String)] {
    match object {
        Some(CachedObject::Slice(slice)) => &slice.gateway_nodes,
        _ => &[],
    }
}

fn set_member<T: Ord>(set: &mut BTreeSet<T>, item: T, is_member: bool) {
    if is_member {
        set.insert(item);
    } else {
        set.remove(&item);
    }
}
