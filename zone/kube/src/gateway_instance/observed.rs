//! Trimmed Service and Deployment types. The cache can hold thousands of objects, so it keeps only
//! the fields that the controller reads.

use k8s_openapi::api::apps::v1::{Deployment, DeploymentStatus};
use k8s_openapi::api::core::v1::{Service, ServiceStatus};
use kube::core::ObjectMeta;
use kube::{Resource, ResourceExt as _};
use serde::{Deserialize, Deserializer};

use super::template::ServiceType;
use crate::control_plane::ProxyKeys;

/// Observed Service of an instance.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Resource)]
#[resource(inherit = Service)]
#[serde(default)]
pub(crate) struct ObservedGatewayService {
    #[serde(deserialize_with = "observed_metadata")]
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: ObservedClusterIps,
    pub(crate) status: ServiceStatus,
}

impl ObservedGatewayService {
    /// Returns whether kube-proxy replaces the address of each client with that of a node.
    pub(super) fn masquerades_clients(&self) -> bool {
        self.spec.external_traffic_policy == "Cluster"
    }
}

/// Type, cluster IPs and traffic policy of a Service.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct ObservedClusterIps {
    #[serde(deserialize_with = "service_type")]
    pub(crate) r#type: ServiceType,
    #[serde(rename = "clusterIP")]
    pub(crate) cluster_ip: String,
    #[serde(rename = "clusterIPs")]
    pub(crate) cluster_ips: Vec<String>,
    #[serde(rename = "externalTrafficPolicy")]
    pub(crate) external_traffic_policy: String,
}

/// Observed Deployment of an instance.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Resource)]
#[resource(inherit = Deployment)]
#[serde(default)]
pub(crate) struct ObservedDeployment {
    #[serde(deserialize_with = "observed_metadata")]
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: ObservedScale,
    pub(crate) status: DeploymentStatus,
}

/// Desired replica count of a Deployment.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct ObservedScale {
    pub(crate) replicas: Option<i32>,
}

impl ObservedDeployment {
    /// Returns whether all pods have the current template. Those that terminate do not count.
    pub(super) fn is_rolled_out(&self) -> bool {
        let status = &self.status;
        status.observed_generation == self.metadata.generation
            && status.updated_replicas == status.replicas
            && status.ready_replicas > Some(0)
    }

    /// Returns the field managers that own `spec.replicas`.
    pub(super) fn replica_managers(&self) -> impl Iterator<Item = &str> {
        self.managed_fields()
            .iter()
            .filter_map(|entry| entry.manager.as_deref())
    }
}

/// Reads `ExternalName`, which only another writer can have set, as the default. The Service must
/// still be decoded, so that it is restored.
fn service_type<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ServiceType, D::Error> {
    let value = serde_json::Value::deserialize(deserializer)?;
    Ok(ServiceType::deserialize(value).unwrap_or_default())
}

/// Deserializes metadata without labels and with only the `torii.io/` annotations. Of
/// `managedFields`, which is larger than the rest of the object, only the names of the managers of
/// `spec.replicas` remain.
pub(crate) fn observed_metadata<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<ObjectMeta, D::Error> {
    let mut meta = ObjectMeta::deserialize(deserializer)?;
    meta.labels = None;
    let annotations = meta.annotations.get_or_insert_default();
    annotations.retain(|key, _| key.starts_with("torii.io/"));
    let entries = meta.managed_fields.get_or_insert_default();
    entries.retain_mut(|entry| {
        let fields = entry.fields_v1.take();
        fields.is_some_and(|fields| !fields.0["f:spec"]["f:replicas"].is_null())
    });
    entries.shrink_to_fit();
    Ok(meta)
}

/// Observed state of an instance.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObservedInstance {
    pub(crate) service: Option<ObservedGatewayService>,
    /// The Deployment, or a Gateway's DaemonSet in the same form.
    pub(crate) deployment: Option<ObservedDeployment>,
    /// Namespace and name of another instance that serves the same gateway.
    pub(crate) duplicate: Option<(String, String)>,
    /// Whether the Service is to masquerade clients, and must wait for a pod that does not know that.
    pub(crate) has_unaware_pods: bool,
    /// Why the pods are not ready, if they have been inspected.
    pub(crate) pod_failure: Option<String>,
    /// Number of proxies that are connected to the zone, if that is less than the ready pods.
    pub(crate) connected: Option<usize>,
    /// The zone's signing keys for dataplane tokens.
    pub(crate) keys: ProxyKeys,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn observed_deployment_keeps_only_needed_fields() {
        let entry = |manager: &str, fields| json!({ "manager": manager, "operation": "Update", "fieldsV1": fields });
        let object = json!({
            "metadata": {
                "name": "edge", "namespace": "shop", "generation": 7, "resourceVersion": "12", "labels": { "a": "b" },
                "annotations": { "torii.io/replicas": "3", "deployment.kubernetes.io/revision": "1" },
                "managedFields": [
                    entry("torii-kube", json!({ "f:spec": { "f:template": {} } })),
                    entry("kube-controller-manager", json!({ "f:spec": { "f:replicas": {} } })),
                    entry("other", json!({ "f:metadata": { "f:labels": {} } })),
                ],
            },
            "spec": { "replicas": 4, "template": { "spec": { "containers": [] } } },
            "status": { "replicas": 4 },
        });
        let observed: ObservedDeployment = serde_json::from_value(object).unwrap();
        assert!(observed.replica_managers().eq(["kube-controller-manager"]));
        assert_eq!(observed.annotations().len(), 1);
        assert_eq!(observed.metadata.generation, Some(7));
        assert_eq!(observed.spec.replicas, Some(4));
        assert_eq!(observed.status.replicas, Some(4));
    }
}
