//! Companions of a new Mesh, in the same revision (resources §4.2): the key that its data plane tokens are signed
//! with, and its default policies. Only what is missing; an update adds none of them anew (resources §4.1), and
//! takes away those that the mesh does not want any more.

use torii_api::resources::system_change::{create, create_secret, remove};
use torii_api::{PlannedWrite, Problem};
use torii_auth::keys::{KeyError, SigningKey, TokenFamily};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::defaults::default_policies;
use torii_resource::kinds::Mesh;
use torii_resource::{Resource, ResourceKey, Revision, Stamp};
use torii_runtime::clock;
use torii_store::Change;

use crate::init::FIRST;

/// Revision of default policies. All that users write, with a new mesh or ever, is newer: of equal policies theirs counts.
const OLDEST: Revision = Revision(1);

/// Returns the changes that go with the write of a Mesh.
///
/// # Errors
/// When no key can be made.
pub(super) fn companions(
    write: &PlannedWrite<'_>,
    spec: &kuma::Mesh,
) -> Result<Vec<Change>, Problem> {
    if let Some(stored) = write.stored {
        return Ok(unwanted(write, stored, spec));
    }
    let name = &write.resource.key.name;
    let exists = |key: &ResourceKey| write.after.get(key).is_some();
    // Making an RSA key takes a tenth of a second: let other tasks of this worker move on.
    tokio::task::block_in_place(|| created(name, spec, exists))
        .map_err(|error| Problem::unavailable(format!("no signing key for the mesh: {error}")))
}

/// Default policies that the mesh says it does not want, since this write: a mesh that is imported over one that was made
/// at the first start must not be more open than it was. Only what is as it was made.
fn unwanted(write: &PlannedWrite<'_>, stored: &Resource, spec: &kuma::Mesh) -> Vec<Change> {
    let name = &write.resource.key.name;
    let skipped = |skip: &[String]| {
        let wanted = default_policies(name, skip);
        let mut all = default_policies(name, &[]);
        all.retain(|policy| !wanted.contains(policy));
        all
    };
    // One that cannot be read skipped nothing.
    let before = stored.decode::<Mesh>().unwrap_or_default();
    let before = skipped(&before.skip_creating_initial_policies);
    skipped(&spec.skip_creating_initial_policies)
        .into_iter()
        .filter(|policy| !before.contains(policy))
        .filter_map(|(key, spec)| {
            let policy = write.after.stored(&key)?;
            (policy.spec == spec && policy.created.revision == OLDEST).then(|| remove(policy))
        })
        .collect()
}

/// Makes the resources that are created with a Mesh, as far as they do not exist.
///
/// # Errors
/// When the system has no randomness for a key.
pub(crate) fn created(
    mesh: &str,
    spec: &kuma::Mesh,
    exists: impl Fn(&ResourceKey) -> bool,
) -> Result<Vec<Change>, KeyError> {
    let mut changes = Vec::new();
    let family = TokenFamily::Dataplane {
        mesh: mesh.to_owned(),
    };
    let key = family.signing_key(FIRST);
    if !exists(&key) {
        changes.push(create_secret(key, &SigningKey::generate()?.to_pem()?));
    }
    let policies = default_policies(mesh, &spec.skip_creating_initial_policies);
    changes.extend(
        policies
            .into_iter()
            .filter(|(key, _)| !exists(key))
            .map(|(key, spec)| {
                create(Resource {
                    key,
                    // Kuma's have none either (recorded).
                    labels: [].into(),
                    spec,
                    created: Stamp {
                        revision: OLDEST,
                        time: clock::now(),
                    },
                    modified: Stamp::default(),
                })
            }),
    );
    Ok(changes)
}
