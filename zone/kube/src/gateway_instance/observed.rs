//! Trimmed Service and Deployment types. The cache can hold thousands of objects, so it keeps only
//! the fields that the controller reads.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::DeploymentStatus;
use k8s_openapi::api::core::v1::ServiceStatus;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

/// Identity, owners and Torii annotations of an object.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ObservedMeta {
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) resource_version: String,
    pub(crate) generation: u64,
    pub(crate) owner_references: Vec<OwnerReference>,
    /// Only the `torii.io/` annotations.
    #[serde(deserialize_with = "torii_annotations")]
    pub(crate) annotations: BTreeMap<String, String>,
    /// Field managers that own `spec.replicas`.
    #[serde(rename = "managedFields", deserialize_with = "replica_managers")]
    pub(crate) replica_managers: Vec<String>,
}

/// Observed Service of an instance.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct ObservedService {
    pub(crate) metadata: ObservedMeta,
    pub(crate) spec: ObservedClusterIps,
    pub(crate) status: ServiceStatus,
}

/// Cluster IPs of a Service.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct ObservedClusterIps {
    #[serde(rename = "clusterIP")]
    pub(crate) cluster_ip: String,
    #[serde(rename = "clusterIPs")]
    pub(crate) cluster_ips: Vec<String>,
}

/// Observed Deployment of an instance.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct ObservedDeployment {
    pub(crate) metadata: ObservedMeta,
    pub(crate) spec: ObservedScale,
    pub(crate) status: DeploymentStatus,
}

/// Desired replica count of a Deployment.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct ObservedScale {
    pub(crate) replicas: Option<i32>,
}

fn torii_annotations<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    let mut annotations = BTreeMap::deserialize(deserializer)?;
    annotations.retain(|key: &String, _| key.starts_with("torii.io/"));
    Ok(annotations)
}

/// Extracts the managers of `spec.replicas` from `managedFields`, which is larger than the rest of
/// the object.
fn replica_managers<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct ManagedFieldsEntry {
        manager: String,
        #[serde(rename = "fieldsV1")]
        fields: Fields,
    }
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Fields {
        #[serde(rename = "f:spec")]
        spec: Spec,
    }
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Spec {
        #[serde(rename = "f:replicas")]
        replicas: Option<IgnoredAny>,
    }
    let entries = Vec::<ManagedFieldsEntry>::deserialize(deserializer)?.into_iter();
    let scalers = entries.filter(|entry| entry.fields.spec.replicas.is_some());
    Ok(scalers.map(|entry| entry.manager).collect())
}

/// Deserializes metadata without `managedFields` and without the annotations that `kubectl apply`
/// adds.
pub(super) fn trimmed_metadata<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<ObjectMeta, D::Error> {
    let mut meta = ObjectMeta::deserialize(deserializer)?;
    meta.managed_fields = None;
    if let Some(annotations) = &mut meta.annotations {
        annotations.retain(|key, _| !key.starts_with("kubectl.kubernetes.io/"));
    }
    Ok(meta)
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
        let meta = &observed.metadata;
        assert_eq!(meta.replica_managers, ["kube-controller-manager"]);
        assert_eq!(meta.annotations.len(), 1);
        assert_eq!((meta.generation, observed.spec.replicas), (7, Some(4)));
        assert_eq!(observed.status.replicas, Some(4));
    }
}
