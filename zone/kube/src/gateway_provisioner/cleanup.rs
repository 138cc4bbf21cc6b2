//! Deletes the objects of a Gateway that has moved to a class of another controller. Kubernetes
//! deletes those of a deleted Gateway.
//!
//! The objects are kept if only the GatewayClass is missing, so that reinstalling the chart does
//! not release a public address. `torii-kube` has no permission to delete Secrets, so it lets
//! Kubernetes delete the token with the Deployment.

use std::fmt::Debug;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Secret, Service};
use kube::api::{ApiResource, DeleteParams, DynamicObject, Patch};
use kube::{Api, Client, Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::desired::CLASS_ANNOTATION;
use crate::cluster::{ApiError, patch_params};
use crate::gateway_instance::{ObservedDeployment, secret_name};

/// Deletes `deployment`, its Service and its token if the class of the Gateway `name` has changed.
///
/// # Errors
/// Fails if a request to the API server fails.
pub(super) async fn delete_if_class_changed(
    client: &Client,
    kind: &ApiResource,
    name: &str,
    deployment: &ObservedDeployment,
) -> Result<(), ApiError> {
    let namespace = deployment.namespace().unwrap_or_default();
    let gateways = Api::<DynamicObject>::namespaced_with(client.clone(), &namespace, kind);
    let Some(gateway) = gateways.get_opt(name).await? else {
        return Ok(());
    };
    let class = deployment.annotations().get(CLASS_ANNOTATION);
    if class.is_none_or(|class| gateway.data["spec"]["gatewayClassName"] == *class) {
        return Ok(());
    }
    let name = deployment.name_any();
    delete_owned::<Service>(client, &gateway, &name).await?;
    match transfer_token(client, &gateway, deployment).await {
        // The admission plugin OwnerReferencesPermissionEnforcement requires the permission to delete.
        Err(error) if error.is_permanent() => {
            let secret = secret_name(&name);
            tracing::warn!(namespace, secret, %error, "failed to delete the token of a Gateway; delete the Secret");
        }
        result => result?,
    }
    // Last, because it is what triggers another attempt after a restart.
    delete_owned::<Deployment>(client, &gateway, &name).await
}

/// Makes `deployment` the owner of the token Secret. Emptying the Secret instead would break the pods
/// if the Gateway returned before the Deployment is deleted.
async fn transfer_token(
    client: &Client,
    gateway: &DynamicObject,
    deployment: &ObservedDeployment,
) -> Result<(), ApiError> {
    let api = Api::<Secret>::namespaced(client.clone(), &gateway.namespace().unwrap_or_default());
    let name = secret_name(&deployment.name_any());
    let secret = api.get_metadata_opt(&name).await?;
    if let Some(secret) = secret.filter(|secret| is_owned_by(secret, gateway)) {
        let patch = json!({ "metadata": {
            "resourceVersion": secret.resource_version(),
            "ownerReferences": [deployment.owner_ref(&())],
        } });
        api.patch_metadata(&name, &patch_params(), &Patch::Merge(patch))
            .await?;
    }
    Ok(())
}

fn is_owned_by(object: &impl Resource, owner: &DynamicObject) -> bool {
    let mut owners = object.owner_references().iter();
    owners.any(|reference| Some(&reference.uid) == owner.metadata.uid.as_ref())
}

async fn delete_owned<K>(client: &Client, owner: &DynamicObject, name: &str) -> Result<(), ApiError>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    K: Clone + Debug + DeserializeOwned,
{
    let api = Api::<K>::namespaced(client.clone(), &owner.namespace().unwrap_or_default());
    let object = api.get_metadata_opt(name).await?;
    if object.is_some_and(|object| is_owned_by(&object, owner)) {
        api.delete(name, &DeleteParams::background()).await?;
    }
    Ok(())
}
