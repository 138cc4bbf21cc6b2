//! Warns about writes that make a gateway behave unexpectedly in combination with other resources.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::gateway_warnings::{self, KINDS};
use torii_resource::{Resource, ResourceKey, Revision, Stamp};
use torii_runtime::blocking_pool;
use torii_store::View;

use crate::authn::request::AuthenticatedRequest;
use crate::resources::plan::{WriteIntent, WriteOp};

/// Returns the warnings that involve the resources that `intents` write. Call it before or after
/// the write. Resources that the caller may not read are not considered.
pub(crate) async fn for_intents(
    request: &AuthenticatedRequest,
    intents: &[WriteIntent],
) -> Vec<String> {
    let view = request.api.store.view();
    let permissions = request.permissions();
    let changes: BTreeMap<ResourceKey, Option<Arc<Resource>>> = intents
        .iter()
        .filter(|intent| KINDS.contains(&intent.key().kind.as_str()))
        .map(|intent| (intent.key().clone(), project(&view, intent).map(Arc::new)))
        .collect();
    let meshes: BTreeSet<&str> = changes.keys().map(|key| &*key.mesh).collect();
    let stored = meshes
        .into_iter()
        .flat_map(|mesh| KINDS.map(|kind| view.list_in(kind, mesh)));
    let mut resources: Vec<Arc<Resource>> = stored
        .flatten()
        .filter(|stored| !changes.contains_key(&stored.key))
        .chain(changes.values().flatten())
        .cloned()
        .collect();
    let size = resources.iter().map(|resource| resource.spec.len()).sum();
    let check = move || {
        resources.sort_by(|a, b| (&a.key.mesh, &a.key).cmp(&(&b.key.mesh, &b.key)));
        let is_written = |key: &ResourceKey| changes.contains_key(key);
        let find = |resources: &[Arc<Resource>]| -> Vec<String> {
            resources
                .chunk_by(|a, b| a.key.mesh == b.key.mesh)
                .flat_map(|mesh| gateway_warnings::for_mesh(mesh, &is_written))
                .map(|warning| warning.to_string())
                .collect()
        };
        let warnings = find(&resources);
        // Deciding on every route costs more than the check, and most writes have no warning.
        if warnings.is_empty() || permissions.can_read_everything() {
            return warnings;
        }
        resources.retain(|resource| is_written(&resource.key) || permissions.can_read(resource));
        find(&resources)
    };
    blocking_pool::run(size, check).await.unwrap_or_else(|_| {
        vec!["the effect on gateways was not checked because this node is overloaded: see `torii status`".to_owned()]
    })
}

/// Returns the resource as it will be stored, or `None` for a delete.
pub(super) fn project(view: &View, intent: &WriteIntent) -> Option<Resource> {
    let WriteOp::Put(written) = &intent.op else {
        return None;
    };
    let newest = Stamp {
        revision: Revision(u64::MAX),
        ..Stamp::default()
    };
    Some(Resource {
        key: written.key.clone(),
        labels: written.labels.clone(),
        spec: written.spec.clone(),
        created: view
            .get(&written.key)
            .map_or(newest, |stored| stored.created),
        modified: newest,
    })
}
