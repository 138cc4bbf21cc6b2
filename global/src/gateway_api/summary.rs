//! Keeps the summed status of every object, and recomputes only those that a change affects. Pure:
//! no I/O, clock or randomness.

mod edge;
pub(super) mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_api_types::gateway_api::{
    ApiObjectId, CONFIGURED, GatewayInZone, ReportedObjects, StatusMap, changed_entries, reason,
};
use torii_api_types::status::ReportedProblem;
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ObjectStatus, PROGRAMMED, ParentStatus,
};
use torii_resource::gateway_api::{self, BackendTLSPolicy, GatewayClass, ParentRef, SourceMeta};
use torii_resource::{Interner, Resource, ResourceKey, ZoneSelection};
use torii_store::View;

use super::placement::{GatewayPlacement, GatewayZones, Moved, has_parents, parent_refs};
use super::sum::{self, Freshness, ZoneAnswer};

const NO_PARENT: &str = "no parent is a Gateway of the global control plane, so no zone receives it. Apply the Gateway there, or correct the reference";
const NO_MESH: &str = "does not receive a Gateway whose mesh does not exist";

/// Whether a zone reports on Gateway API objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ZoneLink {
    /// It has not reported since this node started.
    #[default]
    Silent,
    Connected,
    Disconnected,
    /// It cannot receive them, for this reason.
    Unsupported(&'static str),
}

/// What one zone has reported.
#[derive(Clone, Debug, Default)]
pub(crate) struct ZoneObjects {
    pub(crate) link: ZoneLink,
    /// The epoch and revision that `objects` are about.
    pub(crate) position: (u64, u64),
    pub(crate) objects: ReportedObjects,
    /// Whether its Zone has a drain, or it reports one that was ordered there.
    pub(crate) is_drained: bool,
}

/// A stored object, with the fields that its status depends on.
#[derive(Debug)]
struct Object {
    resource: Arc<Resource>,
    generation: i64,
    parents: Arc<[ParentRef]>,
}

/// The Gateway API objects of the global control plane, and their status across zones.
#[derive(Debug, Default)]
pub(super) struct Summary {
    view: Option<View>,
    placement: GatewayPlacement,
    zones: BTreeMap<String, ZoneObjects>,
    objects: BTreeMap<ApiObjectId, Object>,
    /// The objects that a connected zone has yet to report on.
    behind: BTreeSet<ApiObjectId>,
    statuses: StatusMap,
    /// What `torii status` shows, for the objects that have anything to show.
    reports: BTreeMap<ApiObjectId, (Vec<GatewayInZone>, Vec<ReportedProblem>)>,
    namespaces: Interner<str>,
    shared_parents: Interner<[ParentRef]>,
    shared_statuses: Interner<ObjectStatus>,
}

impl Summary {
    pub(super) fn statuses(&self) -> &StatusMap {
        &self.statuses
    }

    /// Returns whether no status lacks the report of a zone.
    pub(super) fn has_all_reports(&self) -> bool {
        self.objects.is_empty()
            || self
                .zones
                .values()
                .all(|zone| zone.link != ZoneLink::Silent)
    }

    /// Applies a newer view and the current reports of all zones.
    pub(super) fn update(&mut self, view: View, zones: BTreeMap<String, ZoneObjects>) {
        // `None` means that any resource may have changed.
        let changed = self.view.as_ref().and_then(|old| view.changed_since(old));
        let moved = if let Some(keys) = &changed {
            self.placement.update(&view, keys)
        } else {
            self.placement = GatewayPlacement::new(&view);
            Moved::All
        };
        let changed_objects = self.changed_objects(&view, changed);

        // A zone may have caught up with an object without changing its report on it.
        let mut dirty = std::mem::take(&mut self.behind);
        for key in changed_objects {
            if let Some(before) = self.view.as_ref().and_then(|old| old.get(&key)) {
                let id = global_id(&SourceMeta::of(before));
                self.objects.remove(&id);
                dirty.insert(id);
            }
            if let Some(resource) = view.get(&key) {
                dirty.insert(self.insert(resource));
            }
        }
        if let Moved::Only(keys) = moved
            && !affects_all_objects(&self.zones, &zones)
        {
            let stored = keys.iter().filter_map(|key| view.get(key));
            dirty.extend(stored.map(|resource| global_id(&SourceMeta::of(resource))));
            for (before, after) in self.zones.values().zip(zones.values()) {
                let changes = changed_entries(&before.objects.statuses, &after.objects.statuses);
                dirty.extend(changes.map(|(id, _)| id.clone()));
            }
        } else {
            dirty.extend(self.objects.keys().cloned());
        }

        self.view = Some(view);
        self.zones = zones;
        for id in dirty {
            self.update_report(&id);
            self.recompute(id);
        }
    }

    /// Returns the keys of the Gateway API objects that may have been written or deleted.
    fn changed_objects(
        &self,
        view: &View,
        changed: Option<BTreeSet<&ResourceKey>>,
    ) -> Vec<ResourceKey> {
        match changed {
            Some(keys) => keys
                .into_iter()
                .filter(|key| gateway_api::is_object_kind(key.kind.as_str()))
                .cloned()
                .collect(),
            None => gateway_api::KINDS
                .iter()
                .chain(&gateway_api::EDGE_KINDS)
                .flat_map(|kind| view.list(kind))
                .chain(self.objects.values().map(|object| &object.resource))
                .map(|resource| resource.key.clone())
                .collect(),
        }
    }

    fn insert(&mut self, resource: &Arc<Resource>) -> ApiObjectId {
        let meta = SourceMeta::of(resource);
        let mut id = global_id(&meta);
        id.name.namespace = self.namespaces.intern(id.name.namespace);
        let object = Object {
            resource: Arc::clone(resource),
            generation: meta.generation,
            parents: self.shared_parents.intern(parent_refs(resource)),
        };
        self.objects.insert(id.clone(), object);
        id
    }

    /// Updates the status of an object. Removes it if the object is gone or has no status.
    fn recompute(&mut self, id: ApiObjectId) {
        let Some(object) = self.objects.get(&id) else {
            self.statuses.remove(&id);
            return;
        };
        let gateways = self.zones_of(&id, object);
        let answers = self.answers(&id, object, &gateways);
        let is_behind = answers
            .iter()
            .any(|answer| answer.freshness == Freshness::Behind);
        let Some(mut status) = self.sum(&id, object, &answers) else {
            self.statuses.remove(&id);
            return;
        };
        status.observed_generation = object.generation;
        if self.statuses.get(&id).is_none_or(|old| **old != status) {
            let status = self.shared_statuses.intern(status);
            self.statuses.insert(id.clone(), status);
        }
        if is_behind {
            self.behind.insert(id);
        }
    }

    /// Returns the zones of each Gateway that an object goes with, without decoding its parents again.
    fn zones_of(&self, id: &ApiObjectId, object: &Object) -> Vec<&GatewayZones> {
        if has_parents(&id.kind) {
            self.placement
                .zones_of_parents(&object.parents, &id.name.namespace)
        } else {
            self.placement.zones_of(&object.resource)
        }
    }

    /// Returns the answer of each zone of `gateways`. A zone that cannot receive the object counts
    /// only if a Gateway names it.
    fn answers<'a>(
        &'a self,
        id: &ApiObjectId,
        object: &Object,
        gateways: &[&'a GatewayZones],
    ) -> Vec<ZoneAnswer<'a, &'a ObjectStatus>> {
        let mut named: BTreeSet<&String> = BTreeSet::new();
        for gateway in gateways {
            if let ZoneSelection::Named(zones) = &gateway.selected {
                named.extend(zones);
            }
        }
        let candidates: BTreeSet<&String> =
            self.zones.keys().chain(named.iter().copied()).collect();

        let mut answers = Vec::new();
        for name in candidates {
            let reported = self
                .zones
                .get(name)
                .and_then(|zone| zone.objects.statuses.get(id));
            let freshness = self.freshness(name, object, gateways, reported.is_some());
            if named.contains(name) || !matches!(freshness, Freshness::Unsupported(_)) {
                answers.push(ZoneAnswer {
                    zone: name,
                    freshness,
                    value: reported.map(Arc::as_ref),
                });
            }
        }
        answers
    }

    /// Returns whether the zone `name` receives `object` through one of `gateways`, and whether its
    /// report is about the current version. `is_reported` says whether the report has the object.
    fn freshness(
        &self,
        name: &str,
        object: &Object,
        gateways: &[&GatewayZones],
        is_reported: bool,
    ) -> Freshness {
        if gateways.iter().all(|gateway| gateway.mesh.is_none()) {
            return Freshness::Unsupported(NO_MESH);
        }
        if !gateways.iter().any(|gateway| gateway.contains(name)) {
            return Freshness::Unsupported("is outside the zones of the Gateway's mesh");
        }
        let Some(zone) = self.zones.get(name) else {
            return Freshness::Unsupported("does not exist; check torii.io/zones");
        };
        let epoch = self.view.as_ref().map_or(0, View::epoch);
        let written_at = (epoch, object.resource.modified.revision.0);
        match zone.link {
            ZoneLink::Unsupported(why) => Freshness::Unsupported(why),
            ZoneLink::Silent | ZoneLink::Disconnected => Freshness::Disconnected,
            ZoneLink::Connected if zone.position < written_at => Freshness::Behind,
            // A later change to its Gateway may be what places the object in the zone.
            ZoneLink::Connected if !is_reported && !self.is_up_to_date(zone) => Freshness::Behind,
            ZoneLink::Connected => Freshness::Current,
        }
    }

    /// Returns whether the report of `zone` is complete and about the latest revision.
    fn is_up_to_date(&self, zone: &ZoneObjects) -> bool {
        let has_latest = self
            .view
            .as_ref()
            .is_none_or(|view| zone.position >= (view.epoch(), view.revision().0));
        has_latest && !zone.objects.is_incomplete
    }

    /// Sums up the status of an object over its zones. Returns `None` if Torii gives it no status.
    fn sum(
        &self,
        id: &ApiObjectId,
        object: &Object,
        answers: &[ZoneAnswer<'_, &ObjectStatus>],
    ) -> Option<ObjectStatus> {
        let mut status = ObjectStatus::default();
        match &*id.kind {
            "GatewayClass" => status.conditions.push(accept_class(&object.resource)?),
            "ListenerSet" if self.is_orphan(id, object) => {
                status.conditions = vec![
                    no_parent(ACCEPTED, "ParentNotAccepted"),
                    no_parent(PROGRAMMED, "ParentNotAccepted"),
                ];
            }
            "Gateway" | "ListenerSet" => {
                status = sum::gateway(answers, &[ACCEPTED, PROGRAMMED], |zone| {
                    self.is_drained(zone)
                });
            }
            "BackendTLSPolicy" => {
                status.parents = ancestors(answers);
                status.parents.extend(unused_host(object, answers));
            }
            _ if id.is_edge() => status = self.sum_edge(id, object, answers),
            _ if id.is_route() => status.parents = self.route_parents(id, object),
            _ => return None,
        }
        Some(status)
    }

    /// Returns whether the object is a route or ListenerSet without a Gateway on this control plane.
    fn is_orphan(&self, id: &ApiObjectId, object: &Object) -> bool {
        let exists = |parent| self.placement.parent(parent, &id.name.namespace).is_some();
        has_parents(&id.kind) && !object.parents.iter().any(exists)
    }

    /// Returns the status of each parent of a route that this control plane has. If it has none,
    /// every parent is reported as missing.
    fn route_parents(&self, id: &ApiObjectId, route: &Object) -> Vec<ParentStatus> {
        let parents = route.parents.iter();
        if self.is_orphan(id, route) {
            parents
                .map(|parent| missing_parent(parent, &id.name.namespace))
                .collect()
        } else {
            parents
                .filter_map(|parent| self.sum_parent(id, route, parent))
                .collect()
        }
    }

    /// Sums up one parent of a route over the zones of that parent.
    fn sum_parent(
        &self,
        id: &ApiObjectId,
        route: &Object,
        parent: &ParentRef,
    ) -> Option<ParentStatus> {
        let namespace = &id.name.namespace;
        let (gateway, zones) = self.placement.parent(parent, namespace)?;
        let answers: Vec<_> = self
            .answers(id, route, &[zones])
            .iter()
            .map(|answer| answer.part(|status| parent_conditions(status, parent, namespace)))
            .collect();
        Some(ParentStatus {
            parent_ref: parent.clone(),
            gateway: gateway.to_string(),
            conditions: sum::conditions(&answers, &[ACCEPTED, CONFIGURED]),
        })
    }
}

fn global_id(meta: &SourceMeta) -> ApiObjectId {
    ApiObjectId {
        global: true,
        ..ApiObjectId::of(meta)
    }
}

/// Returns whether the zones changed in more than their reports on single objects: a zone was added
/// or removed, its link changed, or it went back to an earlier revision.
fn affects_all_objects(
    before: &BTreeMap<String, ZoneObjects>,
    after: &BTreeMap<String, ZoneObjects>,
) -> bool {
    !before.keys().eq(after.keys())
        || before.values().zip(after.values()).any(|(before, after)| {
            (after.link, after.is_drained) != (before.link, before.is_drained)
                || after.position < before.position
        })
}

fn no_parent(r#type: &str, reason: &str) -> ApiCondition {
    ApiCondition::new(r#type, false, reason, NO_PARENT)
}

fn missing_parent(parent: &ParentRef, namespace: &str) -> ParentStatus {
    let target = parent.target(namespace);
    ParentStatus {
        parent_ref: parent.clone(),
        gateway: target.map_or_else(String::new, |(_, name)| name.to_string()),
        conditions: vec![no_parent(ACCEPTED, reason::NO_MATCHING_PARENT)],
    }
}

/// Returns the conditions for `parent` in the status of a route in `namespace`.
fn parent_conditions<'a>(
    status: &'a ObjectStatus,
    parent: &ParentRef,
    namespace: &str,
) -> Option<&'a [ApiCondition]> {
    let entry = status.parents.iter().find(|entry| {
        let other = &entry.parent_ref;
        other.target(namespace) == parent.target(namespace)
            && other.section_name == parent.section_name
            && other.port == parent.port
    })?;
    Some(&entry.conditions)
}

/// Returns `Accepted` for a class of Torii. It needs no zone, because it has no settings.
fn accept_class(resource: &Resource) -> Option<ApiCondition> {
    let class: GatewayClass = serde_json::from_slice(&resource.spec).ok()?;
    if class.controller_name != gateway_api::CONTROLLER {
        return None;
    }
    let message = "a global class takes no parameters; set spec.parametersRef on the class torii of each cluster";
    Some(match class.parameters_ref {
        Some(_) => ApiCondition::new(ACCEPTED, false, "InvalidParameters", message),
        None => ApiCondition::ok(ACCEPTED),
    })
}

/// Returns the status entry of a BackendTLSPolicy for a Host, once every zone has said that no Gateway uses it.
fn unused_host(object: &Object, answers: &[ZoneAnswer<'_, &ObjectStatus>]) -> Option<ParentStatus> {
    let is_unused = |answer: &ZoneAnswer<'_, &ObjectStatus>| {
        answer.freshness == Freshness::Current
            && answer.value.is_none_or(|status| status.parents.is_empty())
    };
    if !answers.iter().all(is_unused) {
        return None;
    }
    let policy: BackendTLSPolicy = serde_json::from_slice(&object.resource.spec).ok()?;
    policy.unused_host()
}

/// Sums up each ancestor of a policy over the zones in which that Gateway uses the policy.
fn ancestors(answers: &[ZoneAnswer<'_, &ObjectStatus>]) -> Vec<ParentStatus> {
    let mut ancestors = BTreeMap::<&str, (&ParentStatus, Vec<_>)>::new();
    for answer in answers {
        for ancestor in answer.value.iter().flat_map(|status| &status.parents) {
            let entry = ancestors.entry(&ancestor.gateway);
            let (_, zones) = entry.or_insert_with(|| (ancestor, Vec::new()));
            zones.push(answer.part(|_| Some(&*ancestor.conditions)));
        }
    }
    ancestors
        .into_values()
        .map(|(ancestor, zones)| ParentStatus {
            conditions: sum::conditions(&zones, &[]),
            ..ancestor.clone()
        })
        .collect()
}
