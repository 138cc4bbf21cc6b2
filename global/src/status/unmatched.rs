//! Combines the zones' reports of policy references that match nothing.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::status::{ProblemCode, ReportedZone, ZoneKind};
use torii_resource::kinds::Mesh;
use torii_resource::meta::label;
use torii_resource::zone_scope::ZoneSelection;
use torii_resource::{ResourceKey, labels};
use torii_store::View;

/// Removes the reports about a global policy whose reference matches in another zone. Most Gateways
/// and Services exist in only some of the zones that receive the policy. A Kuma zone reports no
/// references, so the top-level target or a client may be one of its proxies.
pub(crate) fn remove_matched_elsewhere(zones: &mut [ReportedZone], view: &View) {
    // The number of reports about each field of each policy.
    let mut reports: BTreeMap<(ResourceKey, String), usize> = BTreeMap::new();
    for problem in zones.iter().flat_map(|zone| &zone.problems) {
        if problem.code == ProblemCode::TargetNotFound
            && let Some(policy) = &problem.resource
        {
            *reports
                .entry((policy.clone(), problem.field.clone()))
                .or_default() += 1;
        }
    }
    let mut matched = BTreeSet::new();
    for ((policy, field), count) in reports {
        if count < count_candidate_zones(zones, &policy, &field, view) {
            matched.insert((policy, field));
        }
    }
    if matched.is_empty() {
        return;
    }
    for zone in zones {
        zone.problems.retain(|problem| match &problem.resource {
            Some(policy) if problem.code == ProblemCode::TargetNotFound => {
                !matched.contains(&(policy.clone(), problem.field.clone()))
            }
            _ => true,
        });
    }
}

/// Counts the zones in which the reference in `field` could match. Returns 0 unless the policy is global.
fn count_candidate_zones(
    zones: &[ReportedZone],
    policy: &ResourceKey,
    field: &str,
    view: &View,
) -> usize {
    let Some(selection) = receiving_zones(policy, view) else {
        return 0;
    };
    // A zone can try a patch's modifications only on the proxies that the patch selects.
    let needs_proxies = field.starts_with("spec.default.appendModifications[");
    zones
        .iter()
        .filter(|zone| {
            selection.contains(&zone.name)
                && may_have_target(zone, field)
                && (!needs_proxies || zone.policy_effects.contains_key(policy))
        })
        .count()
}

/// Returns whether a zone that does not report the reference in `field` may have its target.
fn may_have_target(zone: &ReportedZone, field: &str) -> bool {
    let selects_proxies = field == "spec.targetRef"
        || field.starts_with("spec.from[")
        || field.starts_with("sources[");
    zone.reports_proxies() || zone.kind == ZoneKind::Kuma && selects_proxies
}

/// Returns the zones that receive a policy, if it was written at the global control plane.
fn receiving_zones(policy: &ResourceKey, view: &View) -> Option<ZoneSelection> {
    let mesh = view.get(&ResourceKey::of::<Mesh>("", &policy.mesh))?;
    let policy = view.get(policy)?;
    (policy.label(label::ORIGIN) != Some(labels::ORIGIN_ZONE))
        .then(|| ZoneSelection::from_labels(&mesh.labels))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kuma_zone_may_have_a_client_but_no_unknown_destination() {
        let zone = ReportedZone {
            kind: ZoneKind::Kuma,
            ..ReportedZone::default()
        };
        for (field, expected) in [
            ("spec.from[1].targetRef", true),
            ("sources[0].match", true),
            ("spec.to[0].targetRef", false),
        ] {
            assert_eq!(may_have_target(&zone, field), expected, "{field}");
        }
    }
}
