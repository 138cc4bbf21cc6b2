//! Trimmed Pod and Service types. A cluster has many of them, so the cache keeps only the fields
//! that the controller reads.

use std::collections::BTreeMap;
use std::net::IpAddr;

use k8s_openapi::api::core::v1::{Pod, PodSchedulingGate, Service};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::core::ObjectMeta;
use kube::{Resource, ResourceExt as _};
use serde::{Deserialize, Deserializer};
use torii_resource::CompactMap;

/// Labels or annotations.
pub(crate) type StringMap = BTreeMap<String, String>;

/// Name of the sidecar container, as in Kuma.
pub(crate) const SIDECAR: &str = "kuma-sidecar";

/// A pod.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Resource)]
#[resource(inherit = Pod)]
#[serde(default)]
pub(super) struct SlimPod {
    #[serde(deserialize_with = "slim_metadata")]
    pub(super) metadata: ObjectMeta,
    pub(super) spec: SlimPodSpec,
    pub(super) status: SlimPodStatus,
}

/// Containers, scheduling gates and service account of a pod.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimPodSpec {
    pub(super) containers: Vec<SlimContainer>,
    pub(super) init_containers: Vec<SlimContainer>,
    pub(super) scheduling_gates: Vec<PodSchedulingGate>,
    pub(super) service_account_name: String,
}

/// A container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimContainer {
    pub(super) name: String,
    pub(super) args: Vec<String>,
    pub(super) ports: Vec<SlimPort>,
    /// `Always` on an init container makes it a native sidecar.
    pub(super) restart_policy: String,
}

/// A declared container port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimPort {
    pub(super) name: String,
    pub(super) container_port: u32,
    /// 0 if the port is not published on the node.
    pub(super) host_port: u32,
    pub(super) protocol: String,
}

/// Status of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimPodStatus {
    pub(super) phase: String,
    #[serde(rename = "podIP")]
    pub(super) pod_ip: String,
    /// One address per IP family, including `pod_ip`.
    #[serde(rename = "podIPs")]
    pub(super) pod_ips: Vec<SlimPodIp>,
    pub(super) container_statuses: Vec<SlimContainerStatus>,
    pub(super) init_container_statuses: Vec<SlimContainerStatus>,
    pub(super) conditions: Vec<SlimPodCondition>,
}

/// Address of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct SlimPodIp {
    pub(super) ip: String,
}

/// A pod condition, such as `Ready`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct SlimPodCondition {
    pub(super) r#type: String,
    pub(super) status: String,
}

/// Readiness of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct SlimContainerStatus {
    pub(super) name: String,
    pub(super) ready: bool,
}

/// A Service.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Resource)]
#[resource(inherit = Service)]
#[serde(default)]
pub(super) struct SlimService {
    #[serde(deserialize_with = "slim_metadata")]
    pub(super) metadata: ObjectMeta,
    pub(super) spec: SlimServiceSpec,
    pub(super) status: SlimServiceStatus,
    /// Set on the copy for a pod that an EndpointSlice lists, to which the selector does not apply.
    #[serde(skip)]
    pub(super) lists_pod: bool,
}

/// Status of a Service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimServiceStatus {
    pub(super) load_balancer: SlimLoadBalancer,
}

/// Status of a Service's load balancer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct SlimLoadBalancer {
    pub(super) ingress: Vec<SlimLoadBalancerIngress>,
}

/// An address of a load balancer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimLoadBalancerIngress {
    pub(super) ip: String,
    pub(super) ip_mode: String,
}

/// Selector, ports and addresses of a Service.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimServiceSpec {
    pub(super) r#type: String,
    pub(super) selector: CompactMap,
    pub(super) ports: Vec<SlimServicePort>,
    #[serde(rename = "clusterIP")]
    pub(super) cluster_ip: String,
    /// One address per IP family, including `cluster_ip`.
    #[serde(rename = "clusterIPs")]
    pub(super) cluster_ips: Vec<String>,
    #[serde(rename = "externalIPs")]
    pub(super) external_ips: Vec<String>,
    pub(super) ip_families: Vec<String>,
    pub(super) publish_not_ready_addresses: bool,
    pub(super) session_affinity: String,
    pub(super) internal_traffic_policy: String,
}

/// Port of a Service.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimServicePort {
    pub(super) name: String,
    pub(super) port: u32,
    pub(super) protocol: String,
    pub(super) app_protocol: String,
    pub(super) target_port: Option<IntOrString>,
}

/// Deserializes metadata without `managedFields`, and with only the Kuma, Torii and ingress
/// controller annotations.
pub(super) fn slim_metadata<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<ObjectMeta, D::Error> {
    let mut meta = ObjectMeta::deserialize(deserializer)?;
    meta.managed_fields = None;
    let domains = ["kuma.io", "torii.io", "ingress.kubernetes.io"];
    meta.annotations.get_or_insert_default().retain(|key, _| {
        let domain = key.split('/').next().unwrap_or_default();
        domains.iter().any(|suffix| domain.ends_with(suffix))
    });
    Ok(meta)
}

/// Returns the labels of an object that its resource inherits. Those of Kuma and Torii are left
/// out, because they decide the resource's zone, namespace and owner.
pub(super) fn user_labels(labels: &StringMap) -> StringMap {
    let mut labels = labels.clone();
    labels.retain(|key, _| !key.contains("kuma.io/") && !key.starts_with("torii.io/"));
    labels
}

/// Parses a boolean label or annotation with the values that Kuma accepts. Any other value is an
/// error, not `false`.
pub(crate) fn parse_bool(key: &str, map: &StringMap) -> Result<Option<bool>, String> {
    match map.get(key).map(String::as_str) {
        None => Ok(None),
        Some("enabled" | "true" | "yes") => Ok(Some(true)),
        Some("disabled" | "false" | "no") => Ok(Some(false)),
        Some(other) => Err(format!(
            "invalid {key} value {other:?}: expected enabled or disabled"
        )),
    }
}

/// Returns `true` if a Kubernetes port protocol is TCP, which is the default.
pub(super) fn is_tcp(protocol: &str) -> bool {
    matches!(protocol, "" | "TCP")
}

impl SlimPod {
    pub(super) fn namespace_name(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// Returns the regular containers and the native sidecars.
    pub(super) fn long_running_containers(&self) -> impl Iterator<Item = &SlimContainer> {
        let sidecars = self
            .spec
            .init_containers
            .iter()
            .filter(|container| container.restart_policy == "Always");
        self.spec.containers.iter().chain(sidecars)
    }

    /// Returns whether a container is ready, or `None` if it has no status yet.
    pub(super) fn is_ready(&self, container: &str) -> Option<bool> {
        let statuses = &self.status;
        let mut all = statuses
            .container_statuses
            .iter()
            .chain(&statuses.init_container_statuses);
        all.find(|status| status.name == container)
            .map(|status| status.ready)
    }

    /// Returns `true` if the pod is terminating. It finishes its current requests but must not get
    /// new ones.
    pub(super) fn is_terminating(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    /// Returns `true` if the pod is not ready although its containers are: its node is lost, or a
    /// readiness gate is not met.
    pub(super) fn is_marked_unready(&self) -> bool {
        let has_condition = |kind: &str, status: &str| {
            self.status
                .conditions
                .iter()
                .any(|entry| entry.r#type == kind && entry.status == status)
        };
        has_condition("ContainersReady", "True") && has_condition("Ready", "False")
    }

    /// Returns `true` if the pod has an IPv6 address.
    pub(super) fn has_ipv6(&self) -> bool {
        let mut all = self.status.pod_ips.iter().map(|entry| &entry.ip);
        all.any(|ip| ip.contains(':')) || self.status.pod_ip.contains(':')
    }

    /// Returns `true` if the pod is running and has this address.
    pub(super) fn has_address(&self, address: IpAddr) -> bool {
        let others = self.status.pod_ips.iter().map(|entry| &entry.ip);
        let mut all = others.chain([&self.status.pod_ip]);
        !self.has_terminated() && all.any(|ip| ip.parse() == Ok(address))
    }

    /// Returns a dual-stack pod's address other than `podIP`.
    pub(super) fn second_ip(&self) -> Option<&str> {
        let mut all = self.status.pod_ips.iter().map(|entry| entry.ip.as_str());
        all.find(|ip| *ip != self.status.pod_ip)
    }

    /// Returns `true` if the pod has terminated, e.g. a finished Job's pod or an evicted pod.
    pub(super) fn has_terminated(&self) -> bool {
        matches!(self.status.phase.as_str(), "Succeeded" | "Failed")
    }

    /// Returns `true` if the pod has not started or has terminated. A terminated pod still reports
    /// its IP, which another pod may be using.
    pub(super) fn is_not_running(&self) -> bool {
        self.status.pod_ip.is_empty() || self.has_terminated()
    }
}

impl SlimService {
    /// Returns `true` if the Service selects pods with these labels.
    pub(super) fn selects(&self, labels: &StringMap) -> bool {
        self.selects_by(|key| labels.get(key).map(String::as_str))
    }

    /// Like [`Self::selects`], with a function that returns the value of a label.
    pub(super) fn selects_by<'a>(&self, label: impl Fn(&str) -> Option<&'a str>) -> bool {
        let selector = &self.spec.selector;
        !selector.is_empty()
            && selector
                .iter()
                .all(|(key, value)| label(key) == Some(value))
    }

    /// Returns the `kuma.io/service` tag of a port (kubernetes §2.4.1).
    pub(super) fn service_tag(&self, port: u32) -> String {
        let namespace = self.metadata.namespace.as_deref().unwrap_or_default();
        format!("{}_{namespace}_svc_{port}", self.name_any())
    }

    /// Returns `true` if the Service has endpoints in the IP family of `ip`.
    pub(super) fn has_family_of(&self, ip: &str) -> bool {
        let family = if ip.contains(':') { "IPv6" } else { "IPv4" };
        self.spec.ip_families.iter().any(|other| other == family)
    }

    /// Returns `true` for an `ExternalName` Service, which is only a DNS alias.
    pub(super) fn is_external_name(&self) -> bool {
        self.spec.r#type == "ExternalName"
    }

    /// Returns `true` for a headless Service, whose clients connect to the pods directly.
    pub(super) fn is_headless(&self) -> bool {
        self.spec.cluster_ip == "None"
    }

    /// Returns `true` if the `kuma.io/ignore` annotation excludes the Service from the mesh.
    ///
    /// # Errors
    /// Fails if the annotation has an invalid value.
    pub(super) fn is_ignored(&self) -> Result<bool, String> {
        let ignored = parse_bool("kuma.io/ignore", self.annotations());
        Ok(ignored?.unwrap_or_default())
    }
}
