//! Creates the dataplane token signing key and the default policies of a new Mesh, in the same
//! revision (resources §4.2).
//!
//! Existing resources are left alone. Updating a Mesh creates none of them (resources §4.1), but
//! deletes the default policies that it now skips. The first use of Kuma's current API deletes those
//! that would change its meaning.

use std::collections::BTreeSet;

use torii_api::resources::system_change::{create, create_secret, remove};
use torii_api::{PlannedWrite, Problem};
use torii_auth::keys::{KeyError, KeyGenerator, SigningKey, TokenFamily};
use torii_cluster::init::INITIAL_KEY_SERIAL;
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::defaults::{
    DEFAULT_POLICY_REVISION, default_policies, is_unmodified, superseded_policies,
};
use torii_resource::kinds::Mesh;
use torii_resource::registry::KINDS;
use torii_resource::{Resource, ResourceKey, Stamp};
use torii_runtime::clock;
use torii_store::Change;

/// Returns the changes to commit together with a Mesh.
///
/// # Errors
/// Fails if the signing key cannot be generated.
pub(super) fn dependent_changes(
    write: &PlannedWrite<'_>,
    spec: &kuma::Mesh,
) -> Result<Vec<Change>, Problem> {
    if let Some(stored) = write.stored {
        return Ok(delete_skipped_policies(write, stored, spec));
    }
    let name = &write.resource.key.name;
    let superseded = superseded_in_request(write);
    let exists = |key: &ResourceKey| write.after.get(key).is_some() || superseded.contains(key);
    // RSA key generation takes about 100 ms, so move the worker's other tasks to another thread.
    tokio::task::block_in_place(|| create_defaults(name, spec, SigningKey::generate, exists))
        .map_err(|error| {
            Problem::unavailable(format!("failed to generate the mesh signing key: {error}"))
        })
}

/// Returns the default policies that a new Mesh, or a resource that is written with it, supersedes.
fn superseded_in_request(write: &PlannedWrite<'_>) -> BTreeSet<ResourceKey> {
    let Resource {
        key, labels, spec, ..
    } = write.resource;
    let no_labels = [].into();
    let kinds = KINDS.iter().filter(|kind| kind.descriptor.is_json());
    let others = kinds
        .flat_map(|kind| write.after.list_in(kind.descriptor.name, &key.name))
        .map(|(key, spec)| (key, write.after.labels(key).unwrap_or(&no_labels), spec));
    let all = others.chain([(key, labels, &**spec)]);
    let superseded =
        all.flat_map(|(key, labels, spec)| superseded_policies(key, labels, spec, None));
    superseded.map(|(key, _)| key).collect()
}

/// Returns deletions of the unmodified default policies that the written resource supersedes.
pub(super) fn delete_superseded_policies(write: &PlannedWrite<'_>) -> Vec<Change> {
    let Resource {
        key, labels, spec, ..
    } = write.resource;
    let superseded = superseded_policies(key, labels, spec, write.stored);
    let unmodified = superseded.into_iter().filter_map(|(key, spec)| {
        let stored = write.after.stored(&key);
        stored.filter(|stored| is_unmodified(stored, &spec))
    });
    unmodified.map(remove).collect()
}

/// Returns deletions of the unmodified default policies that this write starts to skip. A mesh
/// imported over the one created at bootstrap must not be more permissive than it was at its
/// source.
fn delete_skipped_policies(
    write: &PlannedWrite<'_>,
    stored: &Resource,
    spec: &kuma::Mesh,
) -> Vec<Change> {
    let name = &write.resource.key.name;
    let skipped = |skip: &[String]| {
        let enabled = default_policies(name, skip);
        let mut all = default_policies(name, &[]);
        all.retain(|policy| !enabled.contains(policy));
        all
    };
    // Treat a Mesh that cannot be decoded as skipping nothing.
    let before = stored.decode::<Mesh>().unwrap_or_default();
    let before = skipped(&before.skip_creating_initial_policies);
    skipped(&spec.skip_creating_initial_policies)
        .into_iter()
        .filter(|policy| !before.contains(policy))
        .filter_map(|(key, spec)| {
            let policy = write.after.stored(&key)?;
            is_unmodified(policy, &spec).then(|| remove(policy))
        })
        .collect()
}

/// Returns changes that create the missing default resources of a Mesh.
///
/// # Errors
/// Fails if the system provides no randomness for the signing key.
pub(crate) fn create_defaults(
    mesh: &str,
    spec: &kuma::Mesh,
    generate_key: KeyGenerator,
    exists: impl Fn(&ResourceKey) -> bool,
) -> Result<Vec<Change>, KeyError> {
    let mut changes = Vec::new();
    let family = TokenFamily::Dataplane {
        mesh: mesh.to_owned(),
    };
    let key = family.signing_key(INITIAL_KEY_SERIAL);
    if !exists(&key) {
        changes.push(create_secret(key, &generate_key()?.to_pem()?));
    }
    let policies = default_policies(mesh, &spec.skip_creating_initial_policies);
    changes.extend(
        policies
            .into_iter()
            .filter(|(key, _)| !exists(key))
            .map(|(key, spec)| {
                create(Resource {
                    key,
                    // Default policies recorded from Kuma have no labels either.
                    labels: [].into(),
                    spec,
                    created: Stamp {
                        revision: DEFAULT_POLICY_REVISION,
                        time: clock::now(),
                    },
                    modified: Stamp::default(),
                })
            }),
    );
    Ok(changes)
}
