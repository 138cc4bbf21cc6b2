//! What Torii stores of the Namespaces, Services, Secrets and ConfigMaps that Gateway API objects
//! refer to.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::descriptor;
use crate::json_kind::JsonKind;
use crate::kind::{Access, Descriptor, SyncFlags};

/// A Namespace. One that is not stored has only the label `kubernetes.io/metadata.name`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct KubernetesNamespace {
    /// Its labels, which `allowedRoutes` and `allowedListeners` select.
    pub labels: BTreeMap<String, String>,
}

impl JsonKind for KubernetesNamespace {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor {
        namespaced: false,
        ..descriptor("KubernetesNamespace", "kubernetesnamespaces", &[])
    };
}

/// A Service and its EndpointSlices. It never leaves its zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct BackendService {
    /// The DNS name, if the type is `ExternalName`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub external_name: Option<String>,
    /// The ports of the Service.
    pub ports: Vec<BackendPort>,
    /// `ClientIP`, if the Service asks for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session_affinity: Option<String>,
    /// The availability zone of each node that runs a gateway. Empty unless an endpoint has hints for zones.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub gateway_zones: BTreeMap<String, String>,
}

impl BackendService {
    /// Takes `spec.sessionAffinity` of a Service.
    #[must_use]
    pub fn with_affinity(self, affinity: Option<String>) -> Self {
        Self {
            session_affinity: affinity.filter(|affinity| affinity != "None"),
            ..self
        }
    }
}

impl JsonKind for BackendService {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor {
        sync: SyncFlags::ZONE_ONLY,
        ..descriptor("BackendService", "backendservices", &[])
    };
}

/// A port of a Service, with the endpoints that its slices list under the same port name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct BackendPort {
    /// Empty if the port has no name.
    pub name: String,
    /// The port that routes refer to.
    pub port: u32,
    /// `TCP` (the default), `UDP` or `SCTP`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<String>,
    /// For example `kubernetes.io/h2c`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_protocol: Option<String>,
    /// Those that are serving, sorted and without duplicates.
    pub endpoints: Vec<BackendEndpoint>,
}

impl BackendPort {
    /// Replaces the endpoints. An endpoint is in two slices while it moves, and is ready if either
    /// says so.
    pub fn set_endpoints(&mut self, mut endpoints: Vec<BackendEndpoint>) {
        endpoints.sort_unstable();
        endpoints.dedup_by_key(|endpoint| (endpoint.address, endpoint.port));
        self.endpoints = endpoints;
    }
}

/// The `conditions` of an endpoint in an EndpointSlice.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
pub struct EndpointConditions {
    /// True if absent.
    pub ready: Option<bool>,
    /// True if absent.
    pub serving: Option<bool>,
    /// False if absent.
    pub terminating: Option<bool>,
}

impl EndpointConditions {
    /// Returns the address at which the endpoint gets traffic, if any, and whether it is terminating.
    /// As in kube-proxy, only the first of its `addresses` counts, and a hostname is ignored.
    pub fn serving_address(self, addresses: &[String]) -> Option<(IpAddr, bool)> {
        let is_ready = self.ready != Some(false);
        let is_draining = self.terminating == Some(true) && self.serving != Some(false);
        let address = addresses.first()?.parse().ok()?;
        (is_ready || is_draining).then_some((address, !is_ready))
    }
}

/// An endpoint that is ready, or that is terminating but still serves.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackendEndpoint {
    /// The address of the pod.
    pub address: IpAddr,
    /// The port on that address.
    pub port: u32,
    /// If true, it gets traffic only while no other endpoint is ready.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_terminating: bool,
    /// The mesh of the pod's sidecar, if this port is redirected to one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mesh: Option<String>,
    /// Which clients should prefer it. Kubernetes derives that from `trafficDistribution`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hints: Option<Box<EndpointHints>>,
}

/// The `hints` of an endpoint in an EndpointSlice.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(default, rename_all = "camelCase")]
pub struct EndpointHints {
    /// Names of availability zones.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub for_zones: Vec<String>,
    /// Names of nodes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub for_nodes: Vec<String>,
}

/// A Secret of type `kubernetes.io/tls`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TLSSecret {
    /// `tls.crt`: the chain in PEM format.
    pub certificate: String,
    /// `tls.key`: the private key in PEM format.
    pub key: String,
}

impl fmt::Debug for TLSSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TLSSecret").finish_non_exhaustive()
    }
}

impl JsonKind for TLSSecret {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor {
        access: Access::Admin,
        ..descriptor("TLSSecret", "tlssecrets", &[])
    };
}

/// A ConfigMap that is referred to for its CA certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct CABundle {
    /// `ca.crt` in PEM format. Empty if the ConfigMap lacks the key.
    pub certificates: String,
}

impl JsonKind for CABundle {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = descriptor("CABundle", "cabundles", &[]);
}

/// A Secret of type `Opaque` that an edge policy refers to.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct OpaqueSecret {
    /// Its entries, as text. From a cluster, only those that policies use.
    pub data: BTreeMap<String, String>,
}

impl fmt::Debug for OpaqueSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpaqueSecret").finish_non_exhaustive()
    }
}

impl JsonKind for OpaqueSecret {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;

    const DESCRIPTOR: Descriptor = Descriptor {
        access: Access::Admin,
        ..descriptor("OpaqueSecret", "opaquesecrets", &[])
    };
}

/// A ConfigMap with pages or response bodies that an edge policy refers to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ConfigMapData {
    /// Its entries. From a cluster, only those that policies use.
    pub data: BTreeMap<String, String>,
}

impl JsonKind for ConfigMapData {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;

    const DESCRIPTOR: Descriptor = descriptor("ConfigMapData", "configmapdata", &[]);
}
