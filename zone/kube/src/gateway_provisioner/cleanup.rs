//! Deletes the objects of a Gateway that has moved to a class of another controller. Kubernetes
//! deletes those of a deleted Gateway.
//!
//! The objects are kept if only the GatewayClass is missing, so that reinstalling the chart does
//! not release a public address. `torii-kube` has no permission to delete Secrets, so it lets
//! Kubernetes delete the token with the Deployment or DaemonSet.

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::{Secret, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::{ApiResource, DeleteParams, DynamicObject, Patch};
use kube::{Api, Client, Resource, ResourceExt as _};
use serde_json::json;

use super::access_log::MeshAccessLog;
use super::desired::CLASS_ANNOTATION;
use crate::cluster::{ApiError, NamespacedName, namespaced_name, patch_params};
use crate::gateway_instance::{AppliedKind, secret_name};

/// Deletes the objects of the Gateway `name` if its class has changed. `workload` is its Deployment
/// or DaemonSet.
///
/// # Errors
/// Fails if a request to the API server fails.
pub(super) async fn delete_if_class_changed(
    client: &Client,
    kind: &ApiResource,
    name: &str,
    workload: &impl Resource<DynamicType = ()>,
) -> Result<(), ApiError> {
    let id = namespaced_name(workload);
    let gateways = Api::<DynamicObject>::namespaced_with(client.clone(), &id.0, kind);
    let Some(gateway) = gateways.get_opt(name).await? else {
        return Ok(());
    };
    let class = workload.annotations().get(CLASS_ANNOTATION);
    if class.is_none_or(|class| gateway.data["spec"]["gatewayClassName"] == *class) {
        return Ok(());
    }
    let uid = gateway.uid().unwrap_or_default();
    delete_owned::<Service>(client, &id, &uid).await?;
    delete_owned::<PodDisruptionBudget>(client, &id, &uid).await?;
    delete_owned::<MeshAccessLog>(client, &id, &uid).await?;
    match transfer_token(client, &id, &uid, workload.owner_ref(&())).await {
        // The admission plugin OwnerReferencesPermissionEnforcement requires the permission to delete.
        Err(error) if error.is_permanent() => {
            let namespace = &id.0;
            let secret = secret_name(&id.1);
            tracing::warn!(namespace, secret, %error, "failed to delete the token of a Gateway; delete the Secret");
        }
        result => result?,
    }
    // Last, because they are what triggers another attempt after a restart.
    delete_owned::<DaemonSet>(client, &id, &uid).await?;
    delete_owned::<Deployment>(client, &id, &uid).await
}

/// Makes the `workload` the owner of the token Secret. Emptying the Secret instead would break the
/// pods if the Gateway returned before the workload is deleted.
async fn transfer_token(
    client: &Client,
    (namespace, name): &NamespacedName,
    gateway_uid: &str,
    workload: Option<OwnerReference>,
) -> Result<(), ApiError> {
    let api = Api::<Secret>::namespaced(client.clone(), namespace);
    let name = secret_name(name);
    let secret = api.get_metadata_opt(&name).await?;
    if let Some(secret) = secret.filter(|secret| is_owned_by(secret, gateway_uid)) {
        let patch = json!({ "metadata": {
            "resourceVersion": secret.resource_version(),
            "ownerReferences": [workload],
        } });
        api.patch_metadata(&name, &patch_params(), &Patch::Merge(patch))
            .await?;
    }
    Ok(())
}

fn is_owned_by(object: &impl Resource, uid: &str) -> bool {
    let mut owners = object.owner_references().iter();
    owners.any(|reference| reference.uid == uid)
}

/// Deletes an object if it exists and the Gateway with this UID owns it.
///
/// # Errors
/// Fails if a request to the API server fails.
pub(super) async fn delete_owned<K: AppliedKind>(
    client: &Client,
    (namespace, name): &NamespacedName,
    gateway_uid: &str,
) -> Result<(), ApiError> {
    let api = Api::<K>::namespaced(client.clone(), namespace);
    let object = api.get_metadata_opt(name).await?;
    if object.is_some_and(|object| is_owned_by(&object, gateway_uid)) {
        Box::pin(api.delete(name, &DeleteParams::background())).await?;
    }
    Ok(())
}
