//! Reports proxies that run in a zone outside their mesh's scope. This happens when a proxy starts
//! while the scope is being narrowed.

use torii_api_types::status::{ProblemCode, ReportedProblem, Severity};
use torii_resource::kinds::{Dataplane, Mesh};
use torii_resource::meta::label;
use torii_resource::{Kind as _, ZoneSelection};
use torii_store::View;

/// Returns one problem for each such proxy, sorted by mesh and name.
pub(crate) fn problems(view: &View) -> Vec<ReportedProblem> {
    let meshes = view.list(Mesh::DESCRIPTOR.name);
    let scoped = meshes.filter(|mesh| mesh.label(label::ZONES).is_some());
    let outside = scoped.flat_map(|mesh| {
        let scope = ZoneSelection::from_labels(&mesh.labels);
        let proxies = view.list_in(Dataplane::DESCRIPTOR.name, &mesh.key.name);
        proxies.filter_map(move |proxy| {
            let zone = proxy.label(label::ZONE)?;
            (!scope.contains(zone)).then(|| (zone, &proxy.key))
        })
    });
    let problem = |(zone, key): (&str, &torii_resource::ResourceKey)| ReportedProblem {
        severity: Severity::Error,
        code: ProblemCode::ProxyExcluded,
        resource: Some(key.clone()),
        reason: format!(
            "runs in zone {zone}, which is outside the scope of Mesh {}, and receives no updates. Add the zone to the Mesh's {} label, or stop the proxy",
            key.mesh,
            label::ZONES
        ),
        ..ReportedProblem::default()
    };
    outside.map(problem).collect()
}
