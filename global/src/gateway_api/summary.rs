//! Keeps the summed status of every object, and recomputes only those that a change affects. Pure:
//! no I/O, clock or randomness.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_api_types::gateway_api::{
    ApiObjectId, GatewayInZone, ReportedObjects, StatusMap, changed_entries, object_problems,
    reason, waiting_problem,
};
use torii_api_types::status::{ProblemCategory, ReportedProblem, Severity};
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ObjectStatus, PROGRAMMED, ParentStatus, SERVED,
};
use torii_resource::gateway_api::{self, GatewayClass, ParentRef, SourceMeta};
use torii_resource::meta::label;
use torii_resource::{Resource, ResourceKey, ZoneSelection};
use torii_store::View;

use super::placement::{GatewayPlacement, GatewayZones, parent_refs};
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
}

#[derive(Debug)]
struct Object {
    resource: Arc<Resource>,
    generation: i64,
    parents: Vec<ParentRef>,
}

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Summary {
    view: Option<View>,
    placement: GatewayPlacement,
    zones: BTreeMap<String, ZoneObjects>,
    ids: BTreeMap<ResourceKey, ApiObjectId>,
    objects: BTreeMap<ApiObjectId, Object>,
    /// The objects that a connected zone has yet to report on.
    behind: BTreeSet<ApiObjectId>,
    statuses: StatusMap,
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
        let changed = self.view.as_ref().and_then(|old| view.changed_since(old));
        let mut is_all_dirty = false;
        let may_move = |key: &&ResourceKey| GatewayPlacement::depends_on(key.kind.as_str());
        if changed
            .as_ref()
            .is_none_or(|keys| keys.iter().any(may_move))
        {
            let placement = GatewayPlacement::new(&view);
            is_all_dirty = placement != self.placement;
            self.placement = placement;
        }
        let keys: Vec<ResourceKey> = match changed {
            Some(keys) => keys
                .into_iter()
                .filter(|key| gateway_api::KINDS.contains(&key.kind.as_str()))
                .cloned()
                .collect(),
            None => gateway_api::KINDS
                .iter()
                .flat_map(|kind| view.list(kind))
                .map(|resource| &resource.key)
                .chain(self.ids.keys())
                .cloned()
                .collect(),
        };
        let mut dirty = std::mem::take(&mut self.behind);
        for key in keys {
            if let Some(id) = self.ids.remove(&key) {
                self.objects.remove(&id);
                dirty.insert(id);
            }
            if let Some(resource) = view.get(&key) {
                dirty.insert(self.insert(resource));
            }
        }
        is_all_dirty |= !zones.keys().eq(self.zones.keys());
        for (after, before) in zones.values().zip(self.zones.values()) {
            is_all_dirty |= after.link != before.link || after.position < before.position;
            if !is_all_dirty {
                let changes = changed_entries(&before.objects.statuses, &after.objects.statuses);
                dirty.extend(changes.map(|(id, _)| id.clone()));
            }
        }
        (self.view, self.zones) = (Some(view), zones);
        if is_all_dirty {
            dirty.extend(self.objects.keys().cloned());
        }
        for id in dirty {
            self.recompute(id);
        }
    }

    fn insert(&mut self, resource: &Arc<Resource>) -> ApiObjectId {
        let meta = SourceMeta::of(resource);
        let id = ApiObjectId {
            global: true,
            ..ApiObjectId::of(&meta)
        };
        let object = Object {
            resource: Arc::clone(resource),
            generation: meta.generation,
            parents: parent_refs(resource),
        };
        self.ids.insert(meta.key, id.clone());
        self.objects.insert(id.clone(), object);
        id
    }

    fn recompute(&mut self, id: ApiObjectId) {
        let status = self.objects.get(&id).and_then(|object| {
            let answers = self.answers(&id, object, &self.placement.zones_of(&object.resource));
            let status = ObjectStatus {
                observed_generation: object.generation,
                ..self.sum(&id, object, &answers)?
            };
            Some((
                status,
                answers
                    .iter()
                    .any(|answer| answer.freshness == Freshness::Behind),
            ))
        });
        let Some((status, is_behind)) = status else {
            self.statuses.remove(&id);
            return;
        };
        if self.statuses.get(&id).is_none_or(|old| **old != status) {
            self.statuses.insert(id.clone(), Arc::new(status));
        }
        if is_behind {
            self.behind.insert(id);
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
        let named = gateways
            .iter()
            .filter_map(|gateway| match &gateway.selected {
                ZoneSelection::Named(zones) => Some(zones),
                ZoneSelection::All => None,
            });
        let named: BTreeSet<&String> = named.flatten().collect();
        let names: BTreeSet<&String> = self.zones.keys().chain(named.iter().copied()).collect();
        let epoch = self.view.as_ref().map_or(0, View::epoch);
        let written = (epoch, object.resource.modified.revision.0);
        let answer = |name: &'a String| {
            let zone = self.zones.get(name);
            let value = zone.and_then(|zone| zone.objects.statuses.get(id));
            let freshness = match zone.map(|zone| (zone, zone.link)) {
                _ if gateways.iter().all(|gateway| gateway.mesh.is_none()) => {
                    Freshness::Unsupported(NO_MESH)
                }
                _ if !gateways.iter().any(|gateway| gateway.contains(name)) => {
                    Freshness::Unsupported("is outside the zones of the Gateway's mesh")
                }
                None => Freshness::Unsupported("does not exist; check torii.io/zones"),
                Some((_, ZoneLink::Unsupported(why))) => Freshness::Unsupported(why),
                Some((_, ZoneLink::Silent | ZoneLink::Disconnected)) => Freshness::Disconnected,
                Some((zone, _)) if zone.position < written => Freshness::Behind,
                // A later change to its Gateway may be what places the object in the zone.
                Some((zone, _)) if value.is_none() && !self.has_placement(zone) => {
                    Freshness::Behind
                }
                Some(_) => Freshness::Current,
            };
            let counts = named.contains(name) || !matches!(freshness, Freshness::Unsupported(_));
            counts.then_some(ZoneAnswer {
                zone: name,
                freshness,
                value: value.map(Arc::as_ref),
            })
        };
        names.into_iter().filter_map(answer).collect()
    }

    fn has_placement(&self, zone: &ZoneObjects) -> bool {
        let latest = self
            .view
            .as_ref()
            .map(|view| (view.epoch(), view.revision().0));
        !zone.objects.is_incomplete && Some(zone.position) >= latest
    }

    fn sum(
        &self,
        id: &ApiObjectId,
        object: &Object,
        answers: &[ZoneAnswer<'_, &ObjectStatus>],
    ) -> Option<ObjectStatus> {
        let mut status = ObjectStatus::default();
        let no_parent = |r#type, reason| ApiCondition::new(r#type, false, reason, NO_PARENT);
        match &*id.kind {
            "GatewayClass" => status.conditions.push(accept_class(&object.resource)?),
            "ListenerSet" if self.is_orphan(id, object) => {
                let types = [ACCEPTED, PROGRAMMED];
                status.conditions = types
                    .map(|r#type| no_parent(r#type, "ParentNotAccepted"))
                    .into();
            }
            "Gateway" | "ListenerSet" => status = sum::gateway(answers, &[ACCEPTED, PROGRAMMED]),
            "BackendTLSPolicy" => status.parents = ancestors(answers),
            _ if self.is_orphan(id, object) => {
                status.parents = Vec::from_iter(object.parents.iter().map(|parent| {
                    let target = parent.target(&id.name.namespace);
                    ParentStatus {
                        parent_ref: parent.clone(),
                        gateway: target.map_or_else(String::new, |(_, name)| name.to_string()),
                        conditions: vec![no_parent(ACCEPTED, reason::NO_MATCHING_PARENT)],
                    }
                }));
            }
            _ if id.is_route() => {
                let parents = object.parents.iter();
                status.parents =
                    Vec::from_iter(parents.filter_map(|parent| self.parent(id, object, parent)));
            }
            _ => return None,
        }
        Some(status)
    }

    /// Returns whether the object is a route or ListenerSet without a Gateway on this control plane.
    fn is_orphan(&self, id: &ApiObjectId, object: &Object) -> bool {
        let mut parents = object.parents.iter();
        (id.is_route() || &*id.kind == "ListenerSet")
            && parents.all(|parent| self.placement.parent(parent, &id.name.namespace).is_none())
    }

    /// Returns a message for each parent that this control plane does not have. In a Kubernetes
    /// cluster, such a parent can be a Gateway of another class.
    fn missing_parents(&self, id: &ApiObjectId, object: &Object) -> impl Iterator<Item = String> {
        let namespace = &id.name.namespace;
        let is_applied = object.resource.label(label::CLUSTER).is_none();
        let parents = object.parents.iter().enumerate();
        let missing = parents.filter(move |(_, parent)| {
            is_applied && self.placement.parent(parent, namespace).is_none()
        });
        missing.filter_map(|(index, parent)| {
            let (kind, name) = parent.target(namespace)?;
            Some(format!(
                "spec.parentRefs[{index}]: the global control plane has no {kind} {name}. Apply it there, or correct the reference"
            ))
        })
    }

    /// Sums up one parent of a route over the zones of that parent.
    fn parent(
        &self,
        id: &ApiObjectId,
        object: &Object,
        parent: &ParentRef,
    ) -> Option<ParentStatus> {
        let namespace = &id.name.namespace;
        let (gateway, zones) = self.placement.parent(parent, namespace)?;
        let is_same = |other: &ParentRef| {
            (other.target(namespace), &other.section_name, other.port)
                == (parent.target(namespace), &parent.section_name, parent.port)
        };
        let answers = self.answers(id, object, &[zones]);
        let answers = Vec::from_iter(answers.iter().map(|answer| {
            answer.part(|status| {
                Some(
                    &*status
                        .parents
                        .iter()
                        .find(|entry| is_same(&entry.parent_ref))?
                        .conditions,
                )
            })
        }));
        Some(ParentStatus {
            parent_ref: parent.clone(),
            gateway: gateway.to_string(),
            conditions: sum::conditions(&answers, &[ACCEPTED, SERVED]),
        })
    }

    /// Returns the Gateways in each of their zones, and the problems of all objects.
    pub(super) fn report(&self) -> (Vec<GatewayInZone>, Vec<ReportedProblem>) {
        let (mut gateways, mut problems) = (Vec::new(), Vec::new());
        for (id, object) in &self.objects {
            let problem = |severity, category, reason: String| ReportedProblem {
                severity,
                category,
                resource: object.resource.key.to_string(),
                reason,
                ..ReportedProblem::default()
            };
            let error = |reason| problem(Severity::Error, ProblemCategory::Configuration, reason);
            let is_gateway = &*id.kind == "Gateway";
            if self.is_orphan(id, object) {
                problems.push(error(NO_PARENT.to_owned()));
            } else {
                problems.extend(self.missing_parents(id, object).map(|reason| {
                    problem(Severity::Warning, ProblemCategory::Configuration, reason)
                }));
            }
            let zones = self.placement.zones_of(&object.resource);
            let answers = self.answers(id, object, &zones);
            for answer in &answers {
                let zone = answer.zone;
                match (answer.freshness, answer.value) {
                    (Freshness::Current, Some(status)) => {
                        problems.extend(object_problems(zone, id, status));
                    }
                    (Freshness::Current, None) if is_gateway => problems.push(error(format!(
                        "zone {zone} could not read it; see the problems of that zone"
                    ))),
                    (Freshness::Behind, _) if is_gateway || id.is_route() => {
                        problems.push(waiting_problem(zone, id));
                    }
                    (Freshness::Unsupported(why), _) if is_gateway && why != NO_MESH => {
                        problems.push(error(format!("zone {zone} {why}")));
                    }
                    _ => {}
                }
                if is_gateway {
                    let status = sum::gateway(&[*answer], &[PROGRAMMED]);
                    gateways.push(GatewayInZone::new(&id.name, zone, &status));
                }
            }
            if !is_gateway {
                continue;
            }
            if zones.iter().all(|placement| placement.mesh.is_none()) {
                let mesh = object.resource.label(label::MESH).unwrap_or("default");
                problems.push(error(format!(
                    "no zone receives it, because Mesh {mesh} does not exist. Create the Mesh, or correct {}",
                    label::MESH
                )));
            } else if answers.is_empty() {
                let reason = "no zone that supports Gateway API is selected".to_owned();
                problems.push(problem(Severity::Error, ProblemCategory::NoEffect, reason));
            }
            let skipped = self.zones.iter().filter(|(name, _)| {
                zones.iter().any(|placement| {
                    placement.selected == ZoneSelection::All && placement.contains(name)
                })
            });
            for (name, zone) in skipped {
                if let ZoneLink::Unsupported(why) = zone.link {
                    let reason = format!("is not served in zone {name}, which {why}");
                    problems.push(problem(
                        Severity::Warning,
                        ProblemCategory::Configuration,
                        reason,
                    ));
                }
            }
        }
        (gateways, problems)
    }
}

/// Returns `Accepted` for a class of Torii. It needs no zone, because it has no settings.
fn accept_class(resource: &Resource) -> Option<ApiCondition> {
    let class: GatewayClass = serde_json::from_slice(&resource.spec).ok()?;
    let message = "Torii's classes take no parameters; remove spec.parametersRef";
    (class.controller_name == gateway_api::CONTROLLER).then(|| match class.parameters_ref {
        Some(_) => ApiCondition::new(ACCEPTED, false, "InvalidParameters", message),
        None => ApiCondition::ok(ACCEPTED),
    })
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
    let sum = |(ancestor, zones): (&ParentStatus, Vec<_>)| ParentStatus {
        conditions: sum::conditions(&zones, &[]),
        ..ancestor.clone()
    };
    ancestors.into_values().map(sum).collect()
}
