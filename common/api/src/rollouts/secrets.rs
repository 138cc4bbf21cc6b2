//! Which secrets a rollout can change, and how long its record keeps their values.

use torii_resource::edge::ACMECertificate;
use torii_resource::kinds::{Mesh, Secret};
use torii_resource::secret_refs::{is_builtin_ca_secret, is_token_secret, referenced_by};
use torii_resource::{JsonKind as _, Kind as _, ResourceKey, mesh_ca};
use torii_rollout::{Record as _, RolloutDocuments};
use torii_store::{Change, View};

/// Returns whether a control plane itself acts on a secret, so that no canary could try another version:
/// the keys and revocations of tokens, a mesh's CA, and the order of a certificate.
pub(super) fn is_used_by_control_plane(view: &View, key: &ResourceKey) -> bool {
    if key.kind.as_str() != Secret::DESCRIPTOR.name {
        return key.kind.as_str() == ACMECertificate::DESCRIPTOR.name;
    }
    if is_token_secret(&key.name) || is_builtin_ca_secret(&key.name) {
        return true;
    }
    let Some(mesh) = view.get(&ResourceKey::of::<Mesh>("", &key.mesh)) else {
        return false;
    };
    referenced_by(&mesh.key, &mesh.spec).keys().any(|name| {
        let current = ResourceKey::of::<Secret>(&key.mesh, name);
        *key == current || *key == mesh_ca::next_secret(&current)
    })
}

/// Returns the change that removes the values of secrets from a rollout that completes. Its record can
/// outlive them.
pub(super) fn erase(view: &View, rollout: &str) -> Option<Change> {
    let mut documents = RolloutDocuments::get(view, rollout)?;
    let mut has_changed = false;
    for document in &mut documents.0 {
        has_changed |= document.erase_secret();
    }
    has_changed.then(|| documents.put(view, rollout))
}
