//! The Gateways and problems that `torii status` shows for the objects of the global control plane.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_api_types::gateway_api::{ApiObjectId, GatewayInZone, object_problems, waiting_problem};
use torii_api_types::status::{ProblemCode, ReportedProblem, Severity};
use torii_resource::gateway_api::status::{ObjectStatus, PROGRAMMED};
use torii_resource::meta::label;
use torii_resource::{Resource, ZoneSelection};
use torii_store::{Batch, View};

use super::{NO_MESH, NO_PARENT, Object, Summary, ZoneLink};
use crate::gateway_api::placement::{GatewayPlacement, GatewayZones, Moved};
use crate::gateway_api::sum::{self, Freshness, ZoneAnswer};

/// Returns the problems that a change adds and that no zone can find: missing parents and targets.
pub(crate) fn added_problems(before: &View, after: &View, batch: &Batch) -> Vec<ReportedProblem> {
    let mut old = Summary {
        placement: GatewayPlacement::new(before),
        ..Summary::default()
    };
    let mut new = Summary {
        placement: old.placement.clone(),
        ..Summary::default()
    };
    let written: BTreeSet<_> = batch.changes.iter().map(|change| &change.key).collect();
    let moved = new.placement.update(after, &written);
    let changed = match &moved {
        Moved::All => None,
        Moved::Only(keys) => Some(keys.iter().chain(written).collect()),
    };
    let mut added = Vec::new();
    for key in new.changed_objects(after, changed) {
        let mut problems = new.own_problems(after.get(&key));
        if !problems.is_empty() {
            let known = old.own_problems(before.get(&key));
            problems.retain(|problem| !known.contains(problem));
        }
        added.extend(problems);
    }
    added
}

impl Summary {
    fn own_problems(&mut self, resource: Option<&Arc<Resource>>) -> Vec<ReportedProblem> {
        let Some(id) = resource.map(|stored| self.insert(stored)) else {
            return Vec::new();
        };
        self.reference_problems(&id, &self.objects[&id])
    }

    fn reference_problems(&self, id: &ApiObjectId, object: &Object) -> Vec<ReportedProblem> {
        let mut problems = self.parent_problems(id, object);
        if id.is_edge() {
            problems.extend(self.edge_problems(id, object));
        }
        problems
    }

    /// Returns the Gateways in each of their zones, and the problems of all objects.
    pub(in crate::gateway_api) fn report(&self) -> (Vec<GatewayInZone>, Vec<ReportedProblem>) {
        let gateways = self.reports.values().flat_map(|(gateways, _)| gateways);
        let problems = self.reports.values().flat_map(|(_, problems)| problems);
        (gateways.cloned().collect(), problems.cloned().collect())
    }

    pub(super) fn update_report(&mut self, id: &ApiObjectId) {
        self.reports.remove(id);
        let Some(object) = self.objects.get(id) else {
            return;
        };
        let zones = self.zones_of(id, object);
        let answers = self.answers(id, object, &zones);
        let mut problems = self.reference_problems(id, object);
        for answer in &answers {
            problems.extend(zone_problems(id, object, answer));
        }
        if &*id.kind == "BackendTLSPolicy" {
            let status = ObjectStatus {
                parents: Vec::from_iter(super::unused_host(object, &answers)),
                ..ObjectStatus::default()
            };
            problems.extend(object_problems("", id, &status));
        }
        let mut gateways = Vec::new();
        if is_gateway(id) {
            problems.extend(unserved_problem(object, &zones, &answers));
            problems.extend(self.skipped_zone_problems(object, &zones));
            for (zone, count) in sum::addresses(&answers, |zone| self.is_drained(zone)).omitted {
                let reason = format!(
                    "status.addresses lacks {count} of the addresses of zone {zone}, because it holds at most {}. Put a load balancer with fewer addresses in front of the proxies",
                    sum::MAX_ADDRESSES
                );
                problems.push(warning(object, reason));
            }
            for answer in answers {
                let status = sum::gateway(&[answer], &[PROGRAMMED], |_| false);
                gateways.push(GatewayInZone::new(&id.name, answer.zone, &status));
            }
        }
        if !gateways.is_empty() || !problems.is_empty() {
            self.reports.insert(id.clone(), (gateways, problems));
        }
    }

    pub(super) fn is_drained(&self, zone: &str) -> bool {
        self.zones.get(zone).is_some_and(|zone| zone.is_drained)
    }

    /// Returns the problems with parents that this control plane does not have.
    fn parent_problems(&self, id: &ApiObjectId, object: &Object) -> Vec<ReportedProblem> {
        if self.is_orphan(id, object) {
            return vec![error(object, NO_PARENT.to_owned())];
        }
        // In a Kubernetes cluster, such a parent can be a Gateway of another class.
        if object.resource.label(label::CLUSTER).is_some() {
            return Vec::new();
        }
        let namespace = &id.name.namespace;
        let mut problems = Vec::new();
        for (index, parent) in object.parents.iter().enumerate() {
            if self.placement.parent(parent, namespace).is_none()
                && let Some((kind, name)) = parent.target(namespace)
            {
                let reason = format!(
                    "spec.parentRefs[{index}]: the global control plane has no {kind} {name}. Apply it there, or correct the reference"
                );
                problems.push(warning(object, reason));
            }
        }
        problems
    }

    /// Returns a warning for each zone that cannot serve a Gateway that is meant for all zones.
    fn skipped_zone_problems(
        &self,
        gateway: &Object,
        placements: &[&GatewayZones],
    ) -> Vec<ReportedProblem> {
        let mut problems = Vec::new();
        for (name, zone) in &self.zones {
            let is_selected = placements.iter().any(|placement| {
                placement.selected == ZoneSelection::All && placement.contains(name)
            });
            if is_selected && let ZoneLink::Unsupported(why) = zone.link {
                let reason = format!("is not served in zone {name}, which {why}");
                problems.push(warning(gateway, reason));
            }
        }
        problems
    }
}

/// Returns the problems of an object in the zone that gave `answer`.
fn zone_problems(
    id: &ApiObjectId,
    object: &Object,
    answer: &ZoneAnswer<'_, &ObjectStatus>,
) -> Vec<ReportedProblem> {
    let zone = answer.zone;
    let mut problems = Vec::new();
    match (answer.freshness, answer.value) {
        (Freshness::Current, Some(status)) => problems.extend(object_problems(zone, id, status)),
        (Freshness::Current, None) if is_gateway(id) => {
            let reason = format!("zone {zone} could not read it; see the problems of that zone");
            problems.push(error(object, reason));
        }
        (Freshness::Behind, _) if is_gateway(id) || id.is_route() || id.is_edge() => {
            problems.push(waiting_problem(zone, id));
        }
        // A missing mesh is reported once for the Gateway, and not for each zone.
        (Freshness::Unsupported(why), _) if is_gateway(id) && why != NO_MESH => {
            problems.push(error(object, format!("zone {zone} {why}")));
        }
        _ => {}
    }
    problems
}

/// Returns why no zone receives a Gateway, if none does.
fn unserved_problem(
    gateway: &Object,
    placements: &[&GatewayZones],
    answers: &[ZoneAnswer<'_, &ObjectStatus>],
) -> Option<ReportedProblem> {
    if placements.iter().all(|placement| placement.mesh.is_none()) {
        let mesh = gateway.resource.label(label::MESH).unwrap_or("default");
        let reason = format!(
            "no zone receives it, because Mesh {mesh} does not exist. Create the Mesh, or correct {}",
            label::MESH
        );
        Some(error(gateway, reason))
    } else if answers.is_empty() {
        let reason = "no zone that supports Gateway API is selected".to_owned();
        Some(ReportedProblem {
            code: ProblemCode::NoProxies,
            ..error(gateway, reason)
        })
    } else {
        None
    }
}

fn is_gateway(id: &ApiObjectId) -> bool {
    &*id.kind == "Gateway"
}

fn error(object: &Object, reason: String) -> ReportedProblem {
    ReportedProblem::error(ProblemCode::InvalidConfiguration, reason).about(&object.resource.key)
}

fn warning(object: &Object, reason: String) -> ReportedProblem {
    ReportedProblem {
        severity: Severity::Warning,
        ..error(object, reason)
    }
}
