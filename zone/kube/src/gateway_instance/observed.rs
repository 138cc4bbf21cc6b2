//! Relevant part of the objects that instances have: there may be thousands, and most of what they say is for others.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::DeploymentStatus;
use k8s_openapi::api::core::v1::ServiceStatus;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

/// Metadata of an object: which one it is, whose, and what we have noted on it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ObservedMeta {
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) resource_version: String,
    pub(crate) generation: u64,
    pub(crate) owner_references: Vec<OwnerReference>,
    /// Our own alone.
    #[serde(deserialize_with = "our_notes")]
    pub(crate) annotations: BTreeMap<String, String>,
    /// Field managers of `spec.replicas`: those who have said how many pods there shall be.
    #[serde(rename = "managedFields", deserialize_with = "scalers")]
    pub(crate) scaled_by: Vec<String>,
}

/// The Service of an instance.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct ObservedService {
    pub(crate) metadata: ObservedMeta,
    pub(crate) spec: ObservedClusterIps,
    pub(crate) status: ServiceStatus,
}

/// Addresses of a Service inside of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct ObservedClusterIps {
    #[serde(rename = "clusterIP")]
    pub(crate) cluster_ip: String,
    #[serde(rename = "clusterIPs")]
    pub(crate) cluster_ips: Vec<String>,
}

/// The Deployment of an instance.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct ObservedDeployment {
    pub(crate) metadata: ObservedMeta,
    pub(crate) spec: ObservedScale,
    pub(crate) status: DeploymentStatus,
}

/// Number of pods that a Deployment shall have.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct ObservedScale {
    pub(crate) replicas: Option<i32>,
}

fn our_notes<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    let mut notes = BTreeMap::deserialize(deserializer)?;
    notes.retain(|key: &String, _| key.starts_with("torii.io/"));
    Ok(notes)
}

/// Of the record of who has written each field, which is longer than all the rest.
fn scalers<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Writer {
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
    let writers = Vec::<Writer>::deserialize(deserializer)?.into_iter();
    let scalers = writers.filter(|writer| writer.fields.spec.replicas.is_some());
    Ok(scalers.map(|writer| writer.manager).collect())
}

/// The same of what people write: without the record, and without the copy that `kubectl apply` makes of it.
pub(super) fn said<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ObjectMeta, D::Error> {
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
    fn of_an_object_only_what_wishes_are_made_from_is_kept() {
        let writer = |manager: &str, fields| json!({ "manager": manager, "operation": "Update", "fieldsV1": fields });
        let object = json!({
            "metadata": {
                "name": "edge", "namespace": "shop", "generation": 7, "resourceVersion": "12", "labels": { "a": "b" },
                "annotations": { "torii.io/replicas": "3", "deployment.kubernetes.io/revision": "1" },
                "managedFields": [
                    writer("torii-kube", json!({ "f:spec": { "f:template": {} } })),
                    writer("kube-controller-manager", json!({ "f:spec": { "f:replicas": {} } })),
                    writer("other", json!({ "f:metadata": { "f:labels": {} } })),
                ],
            },
            "spec": { "replicas": 4, "template": { "spec": { "containers": [] } } },
            "status": { "replicas": 4 },
        });
        let live: ObservedDeployment = serde_json::from_value(object).unwrap();
        let meta = &live.metadata;
        assert_eq!(meta.scaled_by, ["kube-controller-manager"]);
        assert_eq!(meta.annotations.len(), 1);
        assert_eq!((meta.generation, live.spec.replicas), (7, Some(4)));
        assert_eq!(live.status.replicas, Some(4));
    }
}
