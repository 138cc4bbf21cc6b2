//! Applies a workload's objects when they differ from what was last applied.

use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use k8s_openapi::NamespaceResourceScope;
use kube::api::Patch;
use kube::core::ObjectMeta;
use kube::{Api, Client, Resource, ResourceExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::status::InstanceError;
use super::workload::{GatewayWorkload, is_controlled_by};
use crate::cluster::{self, ApiError, FIELD_MANAGER, patch_params};

/// Annotation with the digest of the manifest that was last applied.
const DIGEST_ANNOTATION: &str = "torii.io/manifest-digest";

/// A kind of object that a workload can own.
pub(crate) trait AppliedKind:
    k8s_openapi::Metadata<Ty = ObjectMeta, Scope = NamespaceResourceScope>
    + Clone
    + Debug
    + Serialize
    + DeserializeOwned
{
}

impl<K> AppliedKind for K where
    K: k8s_openapi::Metadata<Ty = ObjectMeta, Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + Serialize
        + DeserializeOwned
{
}

/// Record of an applied object.
#[derive(Clone, Debug)]
pub(crate) struct AppliedManifest {
    /// Digest of the applied manifest.
    digest: u64,
    uid: Option<String>,
    /// Version of the object after the apply. A later version means that another writer changed it.
    version: u64,
}

/// Why an instance did not reach its desired state.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReconcileError {
    /// The user has to act, so the cause is reported in the status.
    #[error("{0:?}")]
    Reported(InstanceError),
    /// A request failed that may succeed when it is retried.
    #[error(transparent)]
    Transient(ApiError),
}

impl ReconcileError {
    /// Classifies the error from writing an object of this kind.
    pub(crate) fn from_write(kind: &'static str, error: ApiError) -> Self {
        if error.is_permanent() {
            Self::Reported(InstanceError::ApplyFailed(kind, error.to_string()))
        } else {
            Self::Transient(error)
        }
    }
}

/// Adds the digest of `object` to its annotations, so that it is not applied again after a restart.
pub(crate) fn record_digest(object: &mut (impl Resource + Serialize)) {
    let digest = format!("{:016x}", digest(object));
    object
        .annotations_mut()
        .insert(DIGEST_ANNOTATION.to_owned(), digest);
}

fn recorded_digest(meta: &ObjectMeta) -> Option<&String> {
    meta.annotations.as_ref()?.get(DIGEST_ANNOTATION)
}

/// Applies `object` unless `last` shows that neither it nor the stored object has changed.
/// `cached` is the metadata of the stored object, if the cache has it and `workload` owns it.
pub(crate) async fn apply_if_changed<K: AppliedKind>(
    client: &Client,
    workload: &GatewayWorkload,
    object: &K,
    cached: Option<&ObjectMeta>,
    last: &mut Option<AppliedManifest>,
) -> Result<(), ReconcileError> {
    let failed = |error| ReconcileError::from_write(K::KIND, error);
    let api = Api::<K>::namespaced(client.clone(), &workload.namespace);
    let stored = match cached {
        Some(cached) => Some(cached.clone()),
        // The cache may be behind, or the object has another owner.
        None => {
            let stored = api
                .get_metadata_opt(&workload.name)
                .await
                .map_err(|error| failed(error.into()))?;
            stored.map(|stored| stored.metadata)
        }
    };
    let digest = digest(object);
    if let Some(stored) = &stored {
        let owners = stored.owner_references.as_deref().unwrap_or_default();
        if !is_controlled_by(owners, &workload.owner) {
            // Server-side apply would silently take the object over.
            return Err(ReconcileError::Reported(InstanceError::NameConflict(
                K::KIND,
            )));
        }
        let recorded = recorded_digest(stored);
        if last.is_none() && recorded.is_some() && recorded == recorded_digest(object.meta()) {
            // The object may have been edited while no controller was running.
            let whole = api
                .get_opt(&workload.name)
                .await
                .map_err(|error| failed(error.into()))?;
            let unedited = whole.filter(|whole| has_fields(&json!(whole), &json!(object)));
            *last = unedited.map(|whole| AppliedManifest {
                digest,
                uid: whole.uid(),
                version: version(whole.meta()),
            });
        }
        if last.as_ref().is_some_and(|last| {
            last.digest == digest && last.uid == stored.uid && version(stored) <= last.version
        }) {
            return Ok(());
        }
    }
    let mut applied = cluster::apply(client, object).await;
    if stored.is_some() && applied.as_ref().is_err_and(ApiError::is_invalid) {
        // Another manager's change can make the merged object invalid, e.g. by adding a port with a
        // duplicate name.
        overwrite_spec(&api, object).await.map_err(failed)?;
        applied = cluster::apply(client, object).await;
    }
    let applied = applied.map_err(failed)?;
    *last = Some(AppliedManifest {
        digest,
        uid: applied.uid(),
        version: version(applied.meta()),
    });
    Ok(())
}

/// Returns whether `stored` has every field of `manifest`. A value that the API server has
/// normalized, such as a quantity, counts as different, which costs an apply without effect.
fn has_fields(stored: &Value, manifest: &Value) -> bool {
    match (stored, manifest) {
        (_, Value::Object(fields)) => fields
            .iter()
            .all(|(name, value)| has_fields(&stored[name], value)),
        (Value::Array(stored), Value::Array(items)) => {
            stored.len() == items.len() && stored.iter().zip(items).all(|(a, b)| has_fields(a, b))
        }
        _ => stored == manifest,
    }
}

/// Returns the generation. A Service has none, so every change to it counts.
fn version(meta: &ObjectMeta) -> u64 {
    let resource_version = || meta.resource_version.as_ref()?.parse().ok();
    let generation = meta.generation.map(i64::unsigned_abs);
    generation.or_else(resource_version).unwrap_or_default()
}

/// Replaces the lists in the stored spec with those in `object`, dropping items that other field
/// managers added.
///
/// Server-side apply only merges list items, and the API server may reject the merged result on
/// every attempt.
async fn overwrite_spec<K>(api: &Api<K>, object: &K) -> Result<(), ApiError>
where
    K: Resource + Clone + Debug + Serialize + DeserializeOwned,
{
    let name = object.name_any();
    let params = patch_params();
    let spec = Patch::Merge(json!({ "spec": json!(object)["spec"] }));
    let mut stored = api.patch(&name, &params, &spec).await?;
    // Remove the managed fields entry of the merge patch. A later apply can only prune fields that
    // it alone owns.
    stored.managed_fields_mut().retain(|entry| {
        entry.manager.as_deref() != Some(FIELD_MANAGER)
            || entry.operation.as_deref() == Some("Apply")
    });
    let metadata = ObjectMeta {
        resource_version: stored.resource_version(),
        managed_fields: stored.meta_mut().managed_fields.take(),
        ..ObjectMeta::default()
    };
    let fields = Patch::Merge(json!({ "metadata": metadata }));
    api.patch(&name, &params, &fields).await?;
    Ok(())
}

fn digest(object: &impl Serialize) -> u64 {
    let mut hasher = DefaultHasher::new();
    serde_json::to_string(object)
        .unwrap_or_default()
        .hash(&mut hasher);
    hasher.finish()
}
