//! Finds the pods that custom EndpointSlices add to a Service, which usually has no selector.
//!
//! The slices that Kubernetes derives from selectors are not watched, because the pods have the same
//! information.

use std::net::IpAddr;

use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::core::ObjectMeta;
use kube::{Resource, ResourceExt as _};
use serde::Deserialize;

use super::observed::{SlimPod, SlimService, SlimServicePort, slim_metadata};
use crate::cluster::NamespacedName;

/// Label selector of the slices that users and operators write, directly or as Endpoints.
pub(super) const CUSTOM_SLICES: &str = "kubernetes.io/service-name,endpointslice.kubernetes.io/managed-by!=endpointslice-controller.k8s.io";
const SERVICE_LABEL: &str = "kubernetes.io/service-name";

/// An EndpointSlice. The API server sends an empty list as `null`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Resource)]
#[resource(inherit = EndpointSlice)]
#[serde(default)]
pub(super) struct SlimSlice {
    #[serde(deserialize_with = "slim_metadata")]
    metadata: ObjectMeta,
    endpoints: Option<Vec<SlimEndpoint>>,
    ports: Option<Vec<SlimSlicePort>>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
struct SlimEndpoint {
    addresses: Vec<String>,
    conditions: SlimEndpointConditions,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
struct SlimEndpointConditions {
    ready: Option<bool>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
struct SlimSlicePort {
    name: String,
    port: Option<i32>,
}

impl SlimSlice {
    /// Returns the Service that the slice belongs to.
    pub(super) fn service_id(&self) -> NamespacedName {
        let name = self.labels().get(SERVICE_LABEL).cloned();
        (
            self.namespace().unwrap_or_default(),
            name.unwrap_or_default(),
        )
    }

    /// Returns the addresses that kube-proxy sends to: the first of each ready endpoint.
    pub(super) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        let endpoints = self.endpoints.iter().flatten();
        let ready = endpoints.filter(|endpoint| endpoint.conditions.ready != Some(false));
        ready.filter_map(|endpoint| endpoint.addresses.first()?.parse().ok())
    }

    /// Returns `true` if the pod is running and is a ready endpoint.
    pub(super) fn lists(&self, pod: &SlimPod) -> bool {
        self.addresses().any(|address| pod.has_address(address))
    }
}

/// Returns the Service as it applies to a pod that it does not select but that its `slices` list, or
/// `None` if they do not. The target ports are those of the slices.
pub(super) fn resolve_for_pod<'a>(
    service: &SlimService,
    slices: impl Iterator<Item = &'a SlimSlice>,
    pod: &SlimPod,
) -> Option<SlimService> {
    let slices: Vec<_> = slices.filter(|slice| slice.lists(pod)).collect();
    if slices.is_empty() {
        return None;
    }
    let ports = service.spec.ports.iter().filter_map(|port| {
        let mut targets = slices.iter().flat_map(|slice| slice.ports.iter().flatten());
        let target = targets.find(|target| target.name == port.name)?.port?;
        Some(SlimServicePort {
            target_port: Some(IntOrString::Int(target)),
            ..port.clone()
        })
    });
    let mut resolved = service.clone();
    resolved.spec.ports = ports.collect();
    // The slice decides on readiness, not the pod's containers.
    resolved.spec.publish_not_ready_addresses = true;
    resolved.lists_pod = true;
    Some(resolved)
}
