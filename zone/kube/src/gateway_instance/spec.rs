//! MeshGatewayInstance, as people write it and the API server has it (kubernetes §1.2).

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use torii_resource::meta::label;
use torii_resource::tags::{SERVICE, Tags, ZONE};

use super::observed::said;
use crate::crds::{GROUP, VERSION};
use crate::proxy::ProxyAnnotations;

/// An instance.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(from = "StoredInstance")]
pub(crate) struct GatewayInstance {
    /// Name, namespace, annotations and the like.
    pub(crate) metadata: ObjectMeta,
    /// Spec that people have written; the default when it cannot be read.
    pub(crate) spec: InstanceSpec,
    /// Why nobody can tell what is wanted.
    unreadable: Option<String>,
    /// Status that was written last.
    pub(crate) status: Value,
}

/// Instance as it is stored: what an older definition let in may be anything, and must not keep all others from being read.
#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredInstance {
    #[serde(deserialize_with = "said")]
    metadata: ObjectMeta,
    spec: Value,
    status: Value,
}

impl From<StoredInstance> for GatewayInstance {
    fn from(stored: StoredInstance) -> Self {
        let (spec, unreadable) = match stored.spec {
            Value::Null => (InstanceSpec::default(), None),
            spec => match serde_path_to_error::deserialize(spec) {
                Ok(spec) => (spec, None),
                Err(error) => (InstanceSpec::default(), Some(format!("spec.{error}"))),
            },
        };
        Self {
            metadata: stored.metadata,
            spec,
            unreadable,
            status: stored.status,
        }
    }
}

/// Spec of an instance: its pods, and the Service in front of them.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct InstanceSpec {
    /// Tags of its proxies.
    pub(crate) tags: Tags,
    /// Number of pods; `None` leaves it to others.
    pub(crate) replicas: Option<i32>,
    /// Type of the Service.
    pub(crate) service_type: ServiceType,
    /// In the place of the defaults.
    pub(crate) resources: Option<ResourceRequirements>,
    /// For the Service.
    pub(crate) service_template: ServiceTemplate,
    /// For the pods.
    pub(crate) pod_template: PodTemplate,
}

/// Type of the Service: the way in for clients outside of the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) enum ServiceType {
    /// By an address that the cluster's cloud gives.
    #[default]
    LoadBalancer,
    /// Not at all.
    #[serde(rename = "ClusterIP")]
    ClusterIp,
    /// By a port of every node.
    NodePort,
}

impl ServiceType {
    /// Returns the type as Kubernetes writes it.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::LoadBalancer => "LoadBalancer",
            Self::ClusterIp => "ClusterIP",
            Self::NodePort => "NodePort",
        }
    }
}

/// Annotations and labels of a template.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct TemplateMeta {
    pub(crate) annotations: BTreeMap<String, String>,
    pub(crate) labels: BTreeMap<String, String>,
}

/// Additions to the Service.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ServiceTemplate {
    pub(crate) metadata: TemplateMeta,
    pub(crate) spec: ServiceTemplateSpec,
}

/// The part of it that is for the Service's own spec.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ServiceTemplateSpec {
    #[serde(rename = "loadBalancerIP")]
    pub(crate) load_balancer_ip: String,
    /// `SingleStack`, `PreferDualStack` or `RequireDualStack`; empty: the cluster's choice, or somebody else's.
    #[serde(rename = "ipFamilyPolicy")]
    pub(crate) ip_family_policy: String,
}

/// Additions to the pods.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PodTemplate {
    pub(crate) metadata: TemplateMeta,
    pub(crate) spec: PodTemplateSpec,
}

/// The part of it that is for the pods' own spec.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct PodTemplateSpec {
    pub(crate) service_account_name: String,
    pub(crate) security_context: PodTemplateSecurity,
    pub(crate) container: PodTemplateContainer,
}

/// Security context of the pod.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct PodTemplateSecurity {
    pub(crate) fs_group: Option<i64>,
}

/// Additions to the pods' container.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct PodTemplateContainer {
    pub(crate) security_context: ContainerTemplateSecurity,
}

/// Security context of the container.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ContainerTemplateSecurity {
    pub(crate) read_only_root_filesystem: Option<bool>,
}

/// Metadata of a Namespace, whose labels and annotations count for what is in it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct NamespaceMeta {
    #[serde(deserialize_with = "said")]
    pub(crate) metadata: ObjectMeta,
}

impl GatewayInstance {
    /// Name of the kind.
    pub(crate) const KIND: &'static str = "MeshGatewayInstance";

    /// Checks the instance by itself, without the cluster.
    ///
    /// # Errors
    /// A sentence that names the field.
    pub(crate) fn check(&self) -> Result<(), String> {
        self.words().map(drop)
    }

    /// Reads the annotations about its proxies.
    ///
    /// # Errors
    /// The same.
    pub(super) fn words(&self) -> Result<ProxyAnnotations, String> {
        match &self.unreadable {
            Some(reason) => Err(reason.clone()),
            None => ProxyAnnotations::read(|key| self.annotation(key)),
        }
    }

    pub(crate) fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    pub(crate) fn namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// An annotation of its own, with a value.
    pub(crate) fn annotation(&self, key: &str) -> Option<&str> {
        filled(self.metadata.annotations.as_ref(), key)
    }

    /// Returns the mesh: what the instance says itself, else its namespace, else `default` (kubernetes §1.4).
    pub(crate) fn mesh<'a>(&'a self, namespace: Option<&'a NamespaceMeta>) -> &'a str {
        let meta = &self.metadata;
        mesh_of((meta.labels.as_ref(), meta.annotations.as_ref()), namespace)
    }

    /// The tags of its proxies: a service of its own unless it names one, and its zone.
    pub(crate) fn tags(&self, zone: &str) -> Tags {
        let mut tags = self.spec.tags.clone();
        tags.entry(SERVICE.to_owned())
            .or_insert_with(|| format!("{}_{}_svc", self.name(), self.namespace()));
        if !zone.is_empty() {
            tags.insert(ZONE.to_owned(), zone.to_owned());
        }
        tags
    }

    /// Returns the owner reference that makes an object the instance's own: it goes with it.
    pub(crate) fn owner(&self) -> OwnerReference {
        OwnerReference {
            api_version: format!("{GROUP}/{VERSION}"),
            kind: Self::KIND.to_owned(),
            name: self.name().to_owned(),
            uid: self.metadata.uid.clone().unwrap_or_default(),
            controller: Some(true),
            block_owner_deletion: Some(true),
        }
    }

    /// Whether an object with these owners is its own.
    pub(crate) fn owns(&self, owners: &[OwnerReference]) -> bool {
        let own = self.owner();
        owners.iter().any(|owner| {
            owner.controller == Some(true) && owner.uid == own.uid && owner.kind == own.kind
        })
    }
}

/// Labels or annotations, if there are any.
type Said<'a> = Option<&'a BTreeMap<String, String>>;

/// The mesh of what has these labels and annotations: what they say, else those of its namespace, else `default`.
pub(crate) fn mesh_of<'a>(
    (labels, annotations): (Said<'a>, Said<'a>),
    namespace: Option<&'a NamespaceMeta>,
) -> &'a str {
    let above = namespace.map(|namespace| &namespace.metadata);
    let above = above.map(|meta| [meta.labels.as_ref(), meta.annotations.as_ref()]);
    let places = [labels, annotations]
        .into_iter()
        .chain(above.into_iter().flatten());
    let mut said = places.filter_map(|place| filled(place, label::MESH));
    said.next().unwrap_or("default")
}

/// A value that is there and says something.
fn filled<'a>(texts: Option<&'a BTreeMap<String, String>>, key: &str) -> Option<&'a str> {
    texts?
        .get(key)
        .map(String::as_str)
        .filter(|value| !value.is_empty())
}
