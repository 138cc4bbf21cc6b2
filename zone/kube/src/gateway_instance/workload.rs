//! The Deployment, Service and token of a set of gateway proxies, for a MeshGatewayInstance or a
//! Gateway.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use torii_resource::tags::Tags;

use super::spec::{GatewayInstance, InstanceSpec};
use super::template::TemplateMeta;

/// A set of gateway proxies, and the object that they run for.
#[derive(Clone, Debug)]
pub(crate) struct GatewayWorkload {
    /// Name of the Deployment and the Service.
    pub(crate) name: String,
    pub(crate) namespace: String,
    /// Makes Kubernetes garbage-collect the objects together with their owner.
    pub(crate) owner: OwnerReference,
    /// Pod selector of the Deployment and the Service.
    pub(crate) selector: BTreeMap<String, String>,
    /// Tags of the proxies and their token. They replace those of `spec`.
    pub(crate) tags: Tags,
    /// Labels and annotations of all objects and the pods. The templates override them.
    pub(crate) metadata: TemplateMeta,
    pub(crate) spec: InstanceSpec,
    /// Number of pods of a new Deployment if `spec` has none. `None` leaves it to Kubernetes.
    pub(crate) initial_replicas: Option<i32>,
}

impl GatewayWorkload {
    /// Returns whether the Service is to replace the address of each client with that of a node.
    pub(super) fn masquerades_clients(&self) -> bool {
        self.spec.service_template.spec.external_traffic_policy == "Cluster"
    }
}

/// Returns `true` if `owners` names `expected` as the controller.
pub(super) fn is_controlled_by(owners: &[OwnerReference], expected: &OwnerReference) -> bool {
    owners.iter().any(|owner| {
        owner.controller == Some(true) && owner.uid == expected.uid && owner.kind == expected.kind
    })
}

impl GatewayInstance {
    /// Returns the proxies that run for this instance.
    pub(crate) fn workload(&self) -> GatewayWorkload {
        GatewayWorkload {
            name: self.name().to_owned(),
            namespace: self.namespace().to_owned(),
            owner: self.owner_reference(),
            selector: BTreeMap::from([("app".to_owned(), self.name().to_owned())]),
            tags: self.tags(""),
            metadata: TemplateMeta::default(),
            spec: self.spec.clone(),
            initial_replicas: None,
        }
    }
}
