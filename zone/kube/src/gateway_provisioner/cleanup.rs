//! Deletes the objects of a Gateway that has moved to a class of another controller. Kubernetes
//! deletes those of a deleted Gateway.
//!
//! The objects are kept if only the GatewayClass is missing, so that reinstalling the chart does
//! not release a public address. The token stays until the Gateway is deleted, because `torii-kube`
//! has no permission to delete Secrets.

use std::fmt::Debug;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Service;
use kube::api::{ApiResource, DeleteParams, DynamicObject};
use kube::{Api, Client, Resource, ResourceExt as _};
use serde::de::DeserializeOwned;

use super::desired::CLASS_ANNOTATION;
use crate::cluster::ApiError;
use crate::gateway_instance::ObservedDeployment;

/// Deletes `deployment` and its Service if the class of the Gateway `name` has changed.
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
    // Last, because it is what triggers another attempt after a restart.
    delete_owned::<Deployment>(client, &gateway, &name).await
}

async fn delete_owned<K>(client: &Client, owner: &DynamicObject, name: &str) -> Result<(), ApiError>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    K: Clone + Debug + DeserializeOwned,
{
    let api = Api::<K>::namespaced(client.clone(), &owner.namespace().unwrap_or_default());
    let object = api.get_metadata_opt(name).await?;
    let mut owners = object.iter().flat_map(|object| object.owner_references());
    if owners.any(|reference| Some(&reference.uid) == owner.metadata.uid.as_ref()) {
        api.delete(name, &DeleteParams::background()).await?;
    }
    Ok(())
}
