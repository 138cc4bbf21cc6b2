//! KubernetesService: the addresses of a Kubernetes Service, which `torii-kube` reports to its zone
//! so that sidecars route them through the mesh (decision 021).
//!
//! Kuma has no such kind, so the spec is JSON and the resource is never synced over KDS.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::json_kind::JsonKind;
use crate::kind::{Access, Descriptor, Scope, SyncFlags};
use crate::tags::TagSet;

/// The addresses and ports of a Kubernetes Service, which sidecars route through the mesh.
/// `torii-kube` writes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct KubernetesService {
    /// The addresses that Kubernetes allocated, one per IP family.
    #[serde(rename = "clusterIPs")]
    pub cluster_ips: BTreeSet<IpAddr>,
    /// The `externalIPs` and load balancer addresses that kube-proxy also routes to the pods.
    #[serde(rename = "externalIPs")]
    pub external_ips: BTreeSet<IpAddr>,
    /// The TCP ports.
    pub ports: Vec<KubernetesServicePort>,
    /// The meshes of the selected pods that receive traffic through a sidecar.
    pub meshes: BTreeSet<String>,
    /// Number of selected pods that do not receive traffic through a sidecar.
    pub other_pods: u32,
    /// The MeshServices that the zone creates unless `meshServices.mode` is `Disabled`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mesh_services: Vec<MeshServiceTemplate>,
}

/// A MeshService derived from a Kubernetes Service (targetref §5.1).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MeshServiceTemplate {
    /// Mesh of the Service.
    pub mesh: String,
    /// Display name.
    pub name: String,
    /// Namespace of the Service.
    pub namespace: String,
    /// Labels other than those that the zone computes.
    pub labels: BTreeMap<String, String>,
    /// The selector and the ports.
    pub spec: serde_json::Value,
}

impl MeshServiceTemplate {
    /// Returns the name of the MeshService in its zone.
    pub fn resource_name(&self) -> String {
        format!("{}.{}", self.name, self.namespace)
    }
}

/// A TCP port of a Kubernetes Service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KubernetesServicePort {
    /// The port that clients connect to.
    pub port: u16,
    /// The `kuma.io/service` tag of the inbounds behind the port.
    pub service: String,
}

impl JsonKind for KubernetesService {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Self::DESCRIPTOR;
}

impl KubernetesService {
    /// Static properties of the kind.
    pub const DESCRIPTOR: Descriptor = Descriptor {
        name: "KubernetesService",
        plural: "kubernetesservices",
        aliases: &[],
        short_names: &["ksvc"],
        scope: Scope::Global,
        sync: SyncFlags::ZONE_ONLY,
        access: Access::Open,
        message: "",
        hashed: false,
        namespaced: true,
    };

    /// Decodes a stored spec.
    ///
    /// # Errors
    /// Fails if a field has the wrong type, or an address or port is invalid.
    pub fn decode(spec: &[u8]) -> Result<Self, serde_json::Error> {
        serde_json::from_slice(spec)
    }

    /// Returns whether the Service selects pods that clients in `mesh` cannot reach over mTLS.
    pub fn has_pods_outside(&self, mesh: &str) -> bool {
        self.other_pods > 0 || self.meshes.iter().any(|other| other != mesh)
    }
}

/// What an inbound of a pod stands for. Determines the addresses at which sidecars reach it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodInboundRole {
    /// An endpoint of a Service. Reached at the addresses of the Service and of the pod.
    Endpoint,
    /// An endpoint's port at the pod's address of the second IP family. Reached only there.
    SecondAddress,
    /// A container port that no Service targets. Reached only at the pod's address.
    ContainerPort,
    /// An endpoint whose port is not redirected to the sidecar, and so cannot accept mTLS.
    Excluded,
}

impl PodInboundRole {
    /// The inbound tag that holds the role. Absent for [`Self::Endpoint`].
    pub const TAG: &str = "torii.io/inbound-role";
    /// The inbound tag that names the Kubernetes Service (kubernetes §2.4.1).
    pub const SERVICE_NAME_TAG: &str = "k8s.kuma.io/service-name";

    /// Returns the role of an inbound, or `None` if it does not belong to a port of a pod.
    pub fn from_tags(tags: &impl TagSet) -> Option<Self> {
        let Some(value) = tags.tag(Self::TAG) else {
            return tags.tag(Self::SERVICE_NAME_TAG).map(|_| Self::Endpoint);
        };
        [Self::SecondAddress, Self::ContainerPort, Self::Excluded]
            .into_iter()
            .find(|role| role.tag_value() == Some(value))
    }

    /// Returns the value of [`Self::TAG`].
    pub const fn tag_value(self) -> Option<&'static str> {
        match self {
            Self::Endpoint => None,
            Self::SecondAddress => Some("second-address"),
            Self::ContainerPort => Some("container-port"),
            Self::Excluded => Some("excluded"),
        }
    }

    /// Returns whether an inbound with these tags receives a share of its service's traffic.
    pub fn is_load_balanced(tags: &impl TagSet) -> bool {
        !matches!(
            Self::from_tags(tags),
            Some(Self::SecondAddress | Self::ContainerPort)
        )
    }
}
