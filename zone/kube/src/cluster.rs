//! Access to the Kubernetes API server, on top of the `kube` crate's client and runtime.

mod cache;
mod client;
mod connector;
mod error;
mod guard;
mod leadership;
mod namespaces;
mod pool;
mod queue;
mod scope;
mod watch;

use std::fmt::Debug;

use k8s_openapi::NamespaceResourceScope;
use kube::api::{Patch, PatchParams, PostParams};
use kube::core::ObjectMeta;
use kube::{Api, Client, Resource, ResourceExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) use cache::{CachedObjectChange, ObjectCache};
#[cfg(test)]
pub(crate) use client::stub_client;
pub(crate) use client::{ClientPurpose, ConnectError, connect};
pub(crate) use error::ApiError;
pub(crate) use guard::{Guarded, GuardedEvent};
pub(crate) use leadership::{Leadership, NotLeader};
pub(crate) use namespaces::NamespaceCache;
pub(crate) use queue::{BatchQueue, MAX_CONCURRENT_WRITES, MAX_WRITES_PER_ROUND, Role};
pub(crate) use scope::WatchScope;
pub(crate) use watch::{
    RECOVERY_TIME, ReadinessHold, WatchReadiness, list_all, watch, watch_config, watch_named,
};

/// Field manager name for all writes.
pub(crate) const FIELD_MANAGER: &str = "torii-kube";
/// Label whose value is [`FIELD_MANAGER`] on the objects that `torii-kube` creates.
pub(crate) const MANAGED_BY_LABEL: &str = "app.kubernetes.io/managed-by";

/// Namespace and name. The namespace is empty for a cluster-scoped object.
pub(crate) type NamespacedName = (String, String);

/// Returns the namespace and name of an object.
pub(crate) fn namespaced_name(object: &impl Resource) -> NamespacedName {
    (object.namespace().unwrap_or_default(), object.name_any())
}

/// Drops `managedFields` and the annotations that `kubectl apply` adds, which are larger than the
/// rest of a cached object.
pub(crate) fn trim_metadata(meta: &mut ObjectMeta) {
    meta.managed_fields = None;
    if let Some(annotations) = &mut meta.annotations {
        annotations.retain(|key, _| !key.starts_with("kubectl.kubernetes.io/"));
    }
}

/// Server-side applies `object`, forcing ownership of conflicting fields.
pub(crate) async fn apply<K>(client: &Client, object: &K) -> Result<K, ApiError>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    K: Clone + Debug + Serialize + DeserializeOwned,
{
    let (namespace, name) = namespaced_name(object);
    let api = Api::namespaced(client.clone(), &namespace);
    let params = PatchParams::apply(FIELD_MANAGER).force();
    Ok(api.patch(&name, &params, &Patch::Apply(object)).await?)
}

/// Returns the parameters of a merge patch.
pub(crate) fn patch_params() -> PatchParams {
    PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PatchParams::default()
    }
}

/// Returns the parameters of a create or a replace.
pub(crate) fn post_params() -> PostParams {
    PostParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PostParams::default()
    }
}
