//! Combines the zones' reports of policy references that match nothing.

use std::collections::BTreeMap;

use torii_api_types::status::{ProblemCode, ReportedZone, ZoneKind};
use torii_resource::kinds::Mesh;
use torii_resource::meta::label;
use torii_resource::zone_scope::ZoneSelection;
use torii_resource::{ResourceKey, labels};
use torii_store::View;

/// Removes the reports about a global policy whose reference matches in another zone. Most Gateways
/// and Services exist in only some of the zones that receive the policy. A Kuma zone reports no
/// references, so the top-level target may be one of its proxies.
pub(crate) fn remove_matched_elsewhere(zones: &mut [ReportedZone], view: &View) {
    let mut reports: BTreeMap<(Option<ResourceKey>, String), usize> = BTreeMap::new();
    let problems = zones.iter().flat_map(|zone| &zone.problems);
    for problem in problems.filter(|problem| problem.code == ProblemCode::TargetNotFound) {
        let reference = (problem.resource.clone(), problem.field.clone());
        *reports.entry(reference).or_default() += 1;
    }
    reports.retain(|(resource, field), count| {
        let selection = resource.as_ref().and_then(|key| receiving_zones(key, view));
        selection.is_some_and(|selection| {
            // A zone can try a patch's modifications only on the proxies that the patch selects.
            let patch = resource
                .as_ref()
                .filter(|_| field.starts_with("spec.default.appendModifications["));
            let receivers = zones.iter().filter(|zone| {
                selection.contains(&zone.name)
                    && patch.is_none_or(|key| zone.policy_effects.contains_key(key))
            });
            receivers
                .filter(|zone| may_have_target(zone, field))
                .count()
                > *count
        })
    });
    for zone in zones.iter_mut().filter(|_| !reports.is_empty()) {
        zone.problems.retain(|problem| {
            problem.code != ProblemCode::TargetNotFound
                || !reports.contains_key(&(problem.resource.clone(), problem.field.clone()))
        });
    }
}

/// Returns whether a zone that does not report the reference in `field` may have its target.
fn may_have_target(zone: &ReportedZone, field: &str) -> bool {
    zone.reports_proxies() || zone.kind == ZoneKind::Kuma && field == "spec.targetRef"
}

/// Returns the zones that receive a policy, if it was written at the global control plane.
fn receiving_zones(policy: &ResourceKey, view: &View) -> Option<ZoneSelection> {
    let mesh = view.get(&ResourceKey::of::<Mesh>("", &policy.mesh))?;
    let policy = view.get(policy)?;
    (policy.label(label::ORIGIN) != Some(labels::ORIGIN_ZONE))
        .then(|| ZoneSelection::from_labels(&mesh.labels))
}
