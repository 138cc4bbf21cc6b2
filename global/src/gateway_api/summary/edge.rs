//! Sums up the ancestors of edge policies and ACMECertificates, and finds the targets that no zone has.

use std::collections::BTreeMap;

use torii_api_types::gateway_api::{ApiObjectId, is_in_mesh, object_problems, reason};
use torii_api_types::status::{ProblemCode, ReportedProblem};
use torii_resource::Resource;
use torii_resource::edge::{self, EdgeTarget};
use torii_resource::gateway_api::ParentRef;
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ObjectStatus, PROGRAMMED, ParentStatus, find, mesh_gateways,
};

use super::{Object, Summary, ZoneLink};
use crate::gateway_api::placement::restricts;
use crate::gateway_api::sum::{self, Freshness, ZoneAnswer};

impl Summary {
    pub(super) fn sum_edge(
        &self,
        id: &ApiObjectId,
        object: &Object,
        answers: &[ZoneAnswer<'_, &ObjectStatus>],
    ) -> ObjectStatus {
        let mut status = self.unplaced(id, object);
        let reported = answers.iter().filter_map(|answer| answer.value);
        let ancestors: BTreeMap<_, _> = reported
            .flat_map(|status| &status.parents)
            .filter(|ancestor| !ancestor.gateway.is_empty())
            .map(|ancestor| (identify(ancestor), ancestor))
            .collect();
        let summed = ancestors
            .into_values()
            .map(|ancestor| self.sum_ancestor(ancestor, answers));
        status.parents.splice(..0, summed);
        if status.parents.is_empty() && status.conditions.is_empty() {
            let zone_conditions = answers
                .iter()
                .map(|answer| answer.part(|status| Some(&*status.conditions)));
            status.conditions = sum::conditions(&zone_conditions.collect::<Vec<_>>(), &[ACCEPTED]);
        }
        status
    }

    fn sum_ancestor(
        &self,
        ancestor: &ParentStatus,
        answers: &[ZoneAnswer<'_, &ObjectStatus>],
    ) -> ParentStatus {
        let placed = self.placement.ancestor(&ancestor.gateway);
        let mut zones: Vec<_> = answers
            .iter()
            .map(|answer| {
                answer.part(|status| {
                    let mut all = status.parents.iter();
                    Some(
                        &*all
                            .find(|reported| identify(reported) == identify(ancestor))?
                            .conditions,
                    )
                })
            })
            .collect();
        zones.retain(|answer| {
            answer.value.is_some()
                || answer.freshness != Freshness::Current
                    && placed.is_some_and(|placed| placed.contains(answer.zone))
        });
        // Most MeshGateways run in only some of the zones that receive them.
        let lacks_proxy = |answer: &ZoneAnswer<'_, &[ApiCondition]>| {
            let programmed = answer.value.and_then(|all| find(all, PROGRAMMED));
            programmed.is_some_and(|condition| condition.reason == reason::NO_PROXY)
        };
        if is_in_mesh(ancestor) && !zones.iter().all(lacks_proxy) {
            zones.retain(|answer| !lacks_proxy(answer));
        }
        ParentStatus {
            conditions: sum::conditions(&zones, &[]),
            ..ancestor.clone()
        }
    }

    /// Returns the part of a status that no zone can report, because it leads to no zone.
    fn unplaced(&self, id: &ApiObjectId, object: &Object) -> ObjectStatus {
        let targets = edge::targets(&object.resource).into_iter();
        let parents: Vec<_> = targets
            .filter(|target| target.is_forbidden || !self.placement.has_target(&target.key))
            .map(|target| unusable_target(&target, &id.name.namespace))
            .collect();
        let is_unused = parents.is_empty() && self.placement.zones_of(&object.resource).is_empty();
        let accepted = is_unused.then(|| match edge::policy_kind(&id.kind) {
            Some(_) => ApiCondition::ok(ACCEPTED),
            None => {
                let message = "spec.secretName: no Gateway of the global control plane uses this Secret, so none answers the challenge: name it in the certificateRefs of a listener";
                ApiCondition::new(ACCEPTED, false, reason::TARGET_NOT_FOUND, message)
            }
        });
        ObjectStatus {
            conditions: accepted.into_iter().collect(),
            parents,
            ..ObjectStatus::default()
        }
    }

    /// Returns the problems that only this control plane knows: missing targets, and zones that cannot
    /// enforce the policy.
    pub(super) fn edge_problems(&self, id: &ApiObjectId, object: &Object) -> Vec<ReportedProblem> {
        let mut problems = object_problems("", id, &self.unplaced(id, object));
        for target in edge::targets(&object.resource) {
            let is_used =
                target.is_kuma() && !target.is_forbidden && self.placement.has_target(&target.key);
            if !is_used {
                continue;
            }
            let Some(placed) = self.placement.ancestor(&mesh_gateways(&target.key.mesh)) else {
                continue;
            };
            for (name, zone) in &self.zones {
                if placed.contains(name) && matches!(zone.link, ZoneLink::Unsupported(_)) {
                    problems.push(unenforced(id, &object.resource, &target, name));
                }
            }
        }
        problems
    }
}

/// Several of Kuma's targets can stand for the gateways of one mesh.
fn identify(ancestor: &ParentStatus) -> (&str, Option<&str>, &str) {
    let reference = &ancestor.parent_ref;
    (
        &ancestor.gateway,
        reference.kind.as_deref(),
        &reference.name,
    )
}

fn unusable_target(target: &EdgeTarget, namespace: &str) -> ParentStatus {
    let reference = &target.reference;
    let field = target.field();
    let kind = &reference.kind;
    let name = &reference.name;
    let accepted = if target.is_forbidden {
        let message =
            format!("{field}: only an administrator of all MeshGateways may target a {kind}");
        ApiCondition::new(ACCEPTED, false, reason::INVALID, message)
    } else {
        let message = format!(
            "{field}: {kind} {name} was not found at the global control plane, or belongs to no gateway: create it, or write the policy where it was written"
        );
        ApiCondition::new(ACCEPTED, false, reason::TARGET_NOT_FOUND, message)
    };
    ParentStatus {
        parent_ref: ParentRef {
            group: Some(reference.group().to_owned()),
            kind: Some(kind.clone()),
            namespace: (!target.is_kuma()).then(|| namespace.to_owned()),
            name: name.clone(),
            section_name: reference.section_name.clone(),
            port: None,
        },
        gateway: String::new(),
        conditions: vec![accepted],
    }
}

/// Returns the problem of a Kuma zone that is in the mesh of a target. It is an error if the zone does not
/// get the target.
fn unenforced(
    id: &ApiObjectId,
    policy: &Resource,
    target: &EdgeTarget,
    zone: &str,
) -> ReportedProblem {
    let key = &target.key;
    let cause = format!("zone {zone} cannot enforce edge policies, and therefore");
    let problem = if restricts(policy) {
        let reason = format!(
            "{cause} does not receive {key}. Migrate the zone to Torii, or remove it from the mesh"
        );
        ReportedProblem::error(ProblemCode::PolicyNotApplied, reason)
    } else {
        let reason = format!("{cause} serves {key} without it");
        ReportedProblem::warning(ProblemCode::PolicyNotApplied, reason)
    };
    ReportedProblem {
        field: target.field(),
        related: vec![key.clone()],
        ..problem.about(&id.key())
    }
}
