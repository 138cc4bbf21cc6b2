//! Reports the resources that mean something else in the Kuma zones that receive them.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_api_types::status::ReportedProblem;
use torii_resource::kinds::Mesh;
use torii_resource::{Kind as _, Resource, ResourceKey, ZoneSelection};
use torii_runtime::blocking_pool;
use torii_status::kuma_differences::{self, CONTEXT_KINDS, checked_kinds, mesh_of};
use torii_store::View;

use crate::authn::request::AuthenticatedRequest;
use crate::resources::gateway_warnings::project;
use crate::resources::plan::WriteIntent;

/// Returns the problems of the stored resources that these Kuma zones receive.
pub fn problems(view: &View, zones: &[String]) -> Vec<ReportedProblem> {
    let meshes = view.list(Mesh::DESCRIPTOR.name);
    let mut problems = Vec::new();
    for mesh in meshes.filter(|mesh| is_received(mesh, zones)) {
        let name = &mesh.key.name;
        let resources = checked_kinds().flat_map(|kind| view.list_in(kind, name));
        problems.extend(kuma_differences::problems(
            context(view, name).map(Arc::as_ref),
            resources.map(Arc::as_ref),
        ));
    }
    problems
}

/// Returns the warnings about the resources that `intents` write. Call it before or after the write.
pub(crate) async fn warnings(
    request: &AuthenticatedRequest,
    intents: &[WriteIntent],
) -> Vec<String> {
    let view = request.api.store.view();
    let zones = request.api.admission_hooks.kuma_zones(&view);
    if zones.is_empty() {
        return Vec::new();
    }
    let mut meshes: BTreeMap<String, BTreeMap<ResourceKey, Resource>> = BTreeMap::new();
    let mut size = 0;
    for resource in intents.iter().filter_map(|intent| project(&view, intent)) {
        size += resource.spec.len();
        let mesh = meshes.entry(mesh_of(&resource.key).to_owned()).or_default();
        mesh.insert(resource.key.clone(), resource);
    }
    let check = move || {
        let mut warnings = Vec::new();
        for (mesh, written) in &meshes {
            let stored = context(&view, mesh)
                .map(Arc::as_ref)
                .filter(|stored| !written.contains_key(&stored.key));
            let written_context = written
                .values()
                .filter(|resource| CONTEXT_KINDS.contains(&resource.key.kind.as_str()));
            let context: Vec<&Resource> = stored.chain(written_context).collect();
            let is_mesh = |resource: &Resource| resource.key.kind.as_str() == Mesh::DESCRIPTOR.name;
            if context
                .iter()
                .any(|one| is_mesh(one) && is_received(one, &zones))
            {
                let checked = written.values().filter(|resource| {
                    checked_kinds().any(|kind| kind == resource.key.kind.as_str())
                });
                let problems = kuma_differences::problems(context.into_iter(), checked);
                warnings.extend(problems.into_iter().filter_map(|problem| {
                    Some(format!("{}: {}", problem.resource?, problem.reason))
                }));
            }
        }
        warnings
    };
    blocking_pool::run(size, check).await.unwrap_or_else(|_| {
        vec!["the effect on Kuma zones was not checked because this node is overloaded: see `torii status`".to_owned()]
    })
}

fn is_received(mesh: &Resource, zones: &[String]) -> bool {
    let selection = ZoneSelection::from_labels(&mesh.labels);
    zones.iter().any(|zone| selection.contains(zone))
}

/// Returns the Mesh and its other resources of the [`CONTEXT_KINDS`].
fn context<'a>(view: &'a View, mesh: &'a str) -> impl Iterator<Item = &'a Arc<Resource>> {
    let stored = CONTEXT_KINDS
        .into_iter()
        .flat_map(move |kind| view.list(kind));
    stored.filter(move |resource| mesh_of(&resource.key) == mesh)
}
