//! The default resources that a control plane creates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::defaults::default_policies;
use torii_resource::kinds::Mesh;
use torii_resource::{Kind, Resource, ResourceKey, Stamp};

/// Returns the `default` Mesh and each Mesh's default policies, except those that a document
/// defines. All are older than every document.
///
/// If a Mesh is defined more than once, its last document selects the default policies.
pub(super) fn default_resources(
    stored: &BTreeMap<ResourceKey, Resource>,
    meshes: &BTreeSet<&str>,
) -> Vec<Arc<Resource>> {
    let mut created = Vec::new();
    for mesh in meshes {
        let key = ResourceKey::of::<Mesh>("", mesh);
        // Stored resources are validated, so decoding succeeds.
        let spec = stored
            .get(&key)
            .and_then(|mesh| mesh.decode::<Mesh>().ok())
            .unwrap_or_default();
        let policies = default_policies(mesh, &spec.skip_creating_initial_policies);
        created.push(Resource::new::<Mesh>(
            "",
            mesh,
            &<Mesh as Kind>::Spec::default(),
        ));
        created.extend(policies.into_iter().map(|(key, spec)| Resource {
            key,
            spec,
            labels: [].into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        }));
    }
    created
        .into_iter()
        .filter(|resource| !stored.contains_key(&resource.key))
        .map(Arc::new)
        .collect()
}
