//! Relevant part of Pods and Services: there are many of them, and most of what they say is for others.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::{Deserialize, Deserializer};

/// Labels or annotations.
pub(crate) type StringMap = BTreeMap<String, String>;

/// The proxy beside an application, by the name that Kuma gives its container.
pub(crate) const SIDECAR: &str = "kuma-sidecar";

/// Metadata of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimMeta {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) uid: String,
    pub(super) labels: StringMap,
    /// Of these only what is for the mesh, or for what stands before it.
    #[serde(deserialize_with = "for_us")]
    pub(super) annotations: StringMap,
    pub(super) creation_timestamp: Option<String>,
    pub(super) deletion_timestamp: Option<String>,
    pub(super) owner_references: Vec<SlimOwner>,
}

/// Owner of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct SlimOwner {
    pub(super) kind: String,
    pub(super) name: String,
}

/// A pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct SlimPod {
    pub(super) metadata: SlimMeta,
    pub(super) spec: SlimPodSpec,
    pub(super) status: SlimPodStatus,
}

/// Containers of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimPodSpec {
    pub(super) containers: Vec<SlimContainer>,
    pub(super) init_containers: Vec<SlimContainer>,
}

/// A container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimContainer {
    pub(super) name: String,
    pub(super) args: Vec<String>,
    pub(super) ports: Vec<SlimPort>,
    /// `Always` of an init container: it runs as long as the pod.
    pub(super) restart_policy: String,
}

/// A port that a container says it has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimPort {
    pub(super) name: String,
    pub(super) container_port: u32,
    pub(super) protocol: String,
}

/// Status of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimPodStatus {
    pub(super) phase: String,
    #[serde(rename = "podIP")]
    pub(super) pod_ip: String,
    /// Addresses of both families, if it has both; `pod_ip` is among them.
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

/// Condition of a whole pod, such as `Ready`.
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
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct SlimService {
    pub(super) metadata: SlimMeta,
    pub(super) spec: SlimServiceSpec,
}

/// Spec of a Service: the pods and ports that it leads to.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimServiceSpec {
    pub(super) r#type: String,
    pub(super) selector: StringMap,
    pub(super) ports: Vec<SlimServicePort>,
    #[serde(rename = "clusterIP")]
    pub(super) cluster_ip: String,
}

/// Port of a Service.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SlimServicePort {
    pub(super) port: u32,
    pub(super) protocol: String,
    pub(super) app_protocol: String,
    pub(super) target_port: Option<IntOrString>,
}

fn for_us<'de, D: Deserializer<'de>>(deserializer: D) -> Result<StringMap, D::Error> {
    let mut annotations = StringMap::deserialize(deserializer)?;
    let ends = ["kuma.io", "torii.io", "ingress.kubernetes.io"];
    annotations.retain(|key, _| {
        let domain = key.split('/').next().unwrap_or_default();
        ends.iter().any(|end| domain.ends_with(end))
    });
    Ok(annotations)
}

/// Kuma's words for yes and no; any other is an error of the user's, and no no.
pub(crate) fn switch(key: &str, texts: &StringMap) -> Result<Option<bool>, String> {
    match texts.get(key).map(String::as_str) {
        None => Ok(None),
        Some("enabled" | "true" | "yes") => Ok(Some(true)),
        Some("disabled" | "false" | "no") => Ok(Some(false)),
        Some(other) => Err(format!(
            "{key} is {other:?}: it must be enabled or disabled"
        )),
    }
}

/// Whether a protocol of Kubernetes is TCP, which it is when nobody says.
pub(super) fn is_tcp(protocol: &str) -> bool {
    matches!(protocol, "" | "TCP")
}

impl SlimPod {
    /// The containers that run as long as the pod: those, and native sidecars.
    pub(super) fn lasting(&self) -> impl Iterator<Item = &SlimContainer> {
        let sidecars = self.spec.init_containers.iter();
        let sidecars = sidecars.filter(|container| container.restart_policy == "Always");
        self.spec.containers.iter().chain(sidecars)
    }

    /// Whether a container serves; `None`: nobody has looked yet.
    pub(super) fn is_ready(&self, container: &str) -> Option<bool> {
        let statuses = &self.status;
        let mut all = (statuses.container_statuses.iter()).chain(&statuses.init_container_statuses);
        all.find(|status| status.name == container)
            .map(|status| status.ready)
    }

    /// Whether it is being deleted: it answers what it has, and gets no more.
    pub(super) fn is_leaving(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    /// Whether nobody is to come although all containers have served when they were last seen: the pod's node is lost, or
    /// somebody else's condition (`readinessGates`) is not met.
    pub(super) fn is_kept_out(&self) -> bool {
        let is = |kind: &str, status: &str| {
            let mut conditions = self.status.conditions.iter();
            conditions.any(|one| one.r#type == kind && one.status == status)
        };
        is("ContainersReady", "True") && is("Ready", "False")
    }

    /// Whether it is reached over IPv6.
    pub(super) fn has_ipv6(&self) -> bool {
        let mut all = self.status.pod_ips.iter().map(|one| &one.ip);
        all.any(|ip| ip.contains(':')) || self.status.pod_ip.contains(':')
    }

    /// Whether all of it has ended: a Job's pod, or one that was evicted.
    pub(super) fn has_ended(&self) -> bool {
        matches!(self.status.phase.as_str(), "Succeeded" | "Failed")
    }

    /// Whether nothing of it runs. An ended pod keeps its address while another may get it.
    pub(super) fn is_away(&self) -> bool {
        self.status.pod_ip.is_empty() || self.has_ended()
    }
}

impl SlimService {
    /// Whether it leads to pods with these labels.
    pub(super) fn selects(&self, labels: &StringMap) -> bool {
        let selector = &self.spec.selector;
        !selector.is_empty() && (selector.iter()).all(|(key, value)| labels.get(key) == Some(value))
    }

    /// Whether it only gives a name to something else.
    pub(super) fn is_external_name(&self) -> bool {
        self.spec.r#type == "ExternalName"
    }

    /// Whether its clients find its pods themselves.
    pub(super) fn is_headless(&self) -> bool {
        self.spec.cluster_ip == "None"
    }

    /// Whether somebody has taken it out of the mesh.
    ///
    /// # Errors
    /// When the annotation has a word that is none.
    pub(super) fn is_ignored(&self) -> Result<bool, String> {
        let ignored = switch("kuma.io/ignore", &self.metadata.annotations);
        Ok(ignored?.unwrap_or_default())
    }
}
