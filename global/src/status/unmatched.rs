//! Combines the zones' reports of policy references that match nothing.

use std::collections::BTreeMap;

use torii_api_types::status::ReportedZone;
use torii_resource::kinds::Mesh;
use torii_resource::meta::label;
use torii_resource::zone_scope::ZoneSelection;
use torii_resource::{ResourceKey, labels};
use torii_store::View;

/// Removes the reports about a global policy whose reference matches in another zone. Most Gateways
/// and Services exist in only some of the zones that receive the policy.
pub(crate) fn remove_matched_elsewhere(zones: &mut [ReportedZone], view: &View) {
    let mut reports: BTreeMap<(String, String), usize> = BTreeMap::new();
    let problems = zones.iter().flat_map(|zone| &zone.problems);
    for problem in problems.filter(|problem| problem.is_unmatched_reference()) {
        let reference = (problem.resource.clone(), problem.field.clone());
        *reports.entry(reference).or_default() += 1;
    }
    reports.retain(|(resource, _), count| {
        receiving_zones(resource, view).is_some_and(|selection| {
            let receivers = zones.iter().filter(|zone| selection.contains(&zone.name));
            receivers.filter(|zone| zone.reports_proxies()).count() > *count
        })
    });
    for zone in zones.iter_mut().filter(|_| !reports.is_empty()) {
        zone.problems.retain(|problem| {
            !problem.is_unmatched_reference()
                || !reports.contains_key(&(problem.resource.clone(), problem.field.clone()))
        });
    }
}

/// Returns the zones that receive the policy `KIND MESH/NAME`, if it was written at the global
/// control plane.
fn receiving_zones(policy: &str, view: &View) -> Option<ZoneSelection> {
    let (kind, rest) = policy.split_once(' ')?;
    let (mesh, name) = rest.split_once('/')?;
    let policy = view.get(&ResourceKey::new(kind, mesh, name))?;
    let mesh = view.get(&ResourceKey::of::<Mesh>("", mesh))?;
    (policy.label(label::ORIGIN) != Some(labels::ORIGIN_ZONE))
        .then(|| ZoneSelection::from_labels(&mesh.labels))
}
