//! Proxies in zones that their mesh is not for: they came while it was taken from there. PURE.

use torii_api_types::status::{ReportedProblem, Severity};
use torii_resource::kinds::{Dataplane, Mesh};
use torii_resource::meta::label;
use torii_resource::{Kind as _, ZoneSelection};
use torii_store::View;

/// Returns the problems of such proxies, by mesh and name.
pub(crate) fn proxies(view: &View) -> Vec<ReportedProblem> {
    let meshes = view.list(Mesh::DESCRIPTOR.name);
    let of_some = meshes.filter(|mesh| mesh.label(label::ZONES).is_some());
    let outside = of_some.flat_map(|mesh| {
        let audience = ZoneSelection::of(&mesh.labels);
        let proxies = view.list_in(Dataplane::DESCRIPTOR.name, &mesh.key.name);
        proxies.filter_map(move |proxy| {
            let zone = proxy.label(label::ZONE)?;
            (!audience.has(zone)).then(|| (zone, &proxy.key))
        })
    });
    let problem = |(zone, key): (&str, &torii_resource::ResourceKey)| ReportedProblem {
        severity: Severity::Degraded,
        resource: key.to_string(),
        reason: format!(
            "runs in zone {zone}, which Mesh {} is not for, and gets nothing new there: name the zone in the Mesh's label {}, or \
             stop the proxy",
            key.mesh,
            label::ZONES
        ),
        ..ReportedProblem::default()
    };
    outside.map(problem).collect()
}
