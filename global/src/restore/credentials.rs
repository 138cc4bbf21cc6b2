//! Decides which signing keys and mesh CAs a restore leaves as they are.
//!
//! Proxies depend on the current ones, and an earlier one may have been retired because it leaked.

use std::collections::BTreeSet;

use torii_auth::TokenFamily;
use torii_auth::keys::KeySecretRole;
use torii_resource::kinds::Mesh;
use torii_resource::mesh_ca::{self, CaDataSource};
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_store::View;

use crate::cluster::cluster_id;

/// Returns the resources that keep their current content, or stay absent, when `backup` is restored.
///
/// There are none for the backup of another cluster, or for a mesh that only one of the states has.
pub(super) fn credential_keys(current: &View, backup: &View) -> BTreeSet<ResourceKey> {
    let mut keys = BTreeSet::new();
    if cluster_id(current) != cluster_id(backup) {
        return keys;
    }
    for resource in current.iter().chain(backup.iter()) {
        let key = &resource.key;
        if let Some((_, role)) = TokenFamily::from_resource_key(key)
            && role != KeySecretRole::Revocations
        {
            let mesh = ResourceKey::of::<Mesh>("", &key.mesh);
            if key.mesh.is_empty() || (current.get(&mesh).is_some() && backup.get(&mesh).is_some())
            {
                keys.insert(key.clone());
            }
        }
    }
    for mesh in current.list(Mesh::DESCRIPTOR.name) {
        let Some(restored) = backup.get(&mesh.key) else {
            continue;
        };
        // The Mesh itself selects the CA if it has switched to another backend or other inline data.
        let keeps_mesh = enabled_ca(mesh)
            .zip(enabled_ca(restored))
            .is_some_and(|(now, then)| now != then);
        if keeps_mesh {
            keys.insert(mesh.key.clone());
        }
        for secrets in secrets_by_backend(mesh)
            .into_iter()
            .chain(secrets_by_backend(restored))
        {
            // A restored Mesh needs the backup's CA if the cluster no longer has one for it.
            if keeps_mesh || secrets.iter().all(|key| current.get(key).is_some()) {
                keys.extend(secrets.iter().map(mesh_ca::next_secret));
                keys.extend(secrets);
            }
        }
    }
    keys
}

/// Returns where the certificate and the key of a Mesh's enabled CA are.
fn enabled_ca(mesh: &Resource) -> Option<[CaDataSource; 2]> {
    let spec = mesh.decode::<Mesh>().ok()?;
    let ca = mesh_ca::parse_backend(&mesh.key.name, 0, mesh_ca::enabled_backend(&spec)?).ok()?;
    Some([ca.certificate, ca.key])
}

fn secrets_by_backend(mesh: &Resource) -> Vec<Vec<ResourceKey>> {
    let mtls = mesh
        .decode::<Mesh>()
        .ok()
        .and_then(|spec| spec.mtls)
        .unwrap_or_default();
    mtls.backends
        .iter()
        .map(|backend| mesh_ca::referenced_secrets(&mesh.key.name, backend))
        .collect()
}

#[cfg(test)]
mod tests {
    use torii_proto::kuma::system::v1alpha1 as proto;
    use torii_resource::Stamp;
    use torii_resource::format::universal;
    use torii_resource::kinds::{Config, Secret};

    use super::*;
    use crate::cluster::CLUSTER_ID;
    use crate::restore::RestorePlan;

    fn secret(name: &str, text: &str) -> Resource {
        let data = Some(text.as_bytes().to_vec());
        Resource::new::<Secret>("a", name, &proto::Secret { data })
    }

    /// Returns a mesh whose CA and signing key are of the given generation.
    fn state(backend: &str, generation: &str) -> Vec<Resource> {
        let yaml = format!(
            "{{type: Mesh, name: a, mtls: {{enabledBackend: {backend}, backends: [{{name: {backend}, type: builtin}}]}}}}"
        );
        let mesh = universal::parse(&yaml, "test").unwrap().remove(0).resource;
        vec![
            Resource {
                key: mesh.key,
                labels: mesh.labels,
                spec: mesh.spec,
                created: Stamp::default(),
                modified: Stamp::default(),
            },
            secret(&format!("a.ca-builtin-cert-{backend}"), generation),
            secret(&format!("a.ca-builtin-key-{backend}"), generation),
            secret(
                &format!("dataplane-token-signing-key-a-{generation}"),
                generation,
            ),
            secret("password", generation),
        ]
    }

    #[test]
    fn rotated_keys_and_ca_stay_unless_taken_from_backup() {
        let mut backup = state("ca", "1");
        backup.push(secret("a.ca-builtin-key-ca.next", "2"));
        for current in [state("ca", "2"), state("other", "2")] {
            let kept = RestorePlan::new(&current, &backup, false);
            let changed: Vec<_> = kept
                .changes
                .iter()
                .map(|change| &*change.resource.name)
                .collect();
            assert_eq!(changed, ["password"]);
            assert!(kept.removed_keys.is_empty());
            let taken = RestorePlan::new(&current, &backup, true);
            assert_eq!(taken.changes.len(), kept.differing_keys.len() + 1);
            assert_eq!(taken.removed_keys.len(), 1);
        }
    }

    #[test]
    fn deleted_mesh_and_other_cluster_get_keys_of_backup() {
        let backup = state("ca", "1");
        assert_eq!(
            RestorePlan::new(&[], &backup, false).changes.len(),
            backup.len()
        );
        let mut other = state("ca", "2");
        let config = "other".to_owned();
        other.push(Resource::new::<Config>(
            "",
            CLUSTER_ID,
            &proto::Config { config },
        ));
        assert_eq!(
            RestorePlan::new(&other, &backup, false).removed_keys.len(),
            1
        );
    }
}
