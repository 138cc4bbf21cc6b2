//! The MeshGatewayInstance custom resource (kubernetes §1.2).

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use torii_resource::meta::label;
use torii_resource::tags::{SERVICE, Tags, ZONE};

use super::observed::trimmed_metadata;
use crate::crds::{GROUP, VERSION};
use crate::proxy::ProxyAnnotations;

/// A MeshGatewayInstance object.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(from = "StoredInstance")]
pub(crate) struct GatewayInstance {
    /// Standard object metadata.
    pub(crate) metadata: ObjectMeta,
    /// Parsed spec, or the default if parsing failed.
    pub(crate) spec: InstanceSpec,
    /// Error from parsing the spec.
    parse_error: Option<String>,
    /// Last written status.
    pub(crate) status: Value,
}

/// An instance with an unparsed spec. An object admitted by an older CRD can have any shape, and
/// must not fail the whole list.
#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredInstance {
    #[serde(deserialize_with = "trimmed_metadata")]
    metadata: ObjectMeta,
    spec: Value,
    status: Value,
}

impl From<StoredInstance> for GatewayInstance {
    fn from(stored: StoredInstance) -> Self {
        let (spec, parse_error) = match stored.spec {
            Value::Null => (InstanceSpec::default(), None),
            spec => match serde_path_to_error::deserialize(spec) {
                Ok(spec) => (spec, None),
                Err(error) => (InstanceSpec::default(), Some(format!("spec.{error}"))),
            },
        };
        Self {
            metadata: stored.metadata,
            spec,
            parse_error,
            status: stored.status,
        }
    }
}

/// Desired pods and Service of an instance.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct InstanceSpec {
    /// Tags of the gateway proxies.
    pub(crate) tags: Tags,
    /// Number of pods. `None` leaves the count to an autoscaler or a user.
    pub(crate) replicas: Option<i32>,
    /// Type of the Service.
    pub(crate) service_type: ServiceType,
    /// Container resources, which replace the defaults.
    pub(crate) resources: Option<ResourceRequirements>,
    /// Additional Service settings.
    pub(crate) service_template: ServiceTemplate,
    /// Additional pod settings.
    pub(crate) pod_template: PodTemplate,
}

/// Service type, which determines how clients outside the cluster reach the gateway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) enum ServiceType {
    /// Exposed through the cloud provider's load balancer.
    #[default]
    LoadBalancer,
    /// Not exposed outside the cluster.
    #[serde(rename = "ClusterIP")]
    ClusterIp,
    /// Exposed on a port of every node.
    NodePort,
}

impl ServiceType {
    /// Returns the Kubernetes name of the type.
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

/// Additional Service settings.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ServiceTemplate {
    pub(crate) metadata: TemplateMeta,
    pub(crate) spec: ServiceTemplateSpec,
}

/// Spec fields of a [`ServiceTemplate`].
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ServiceTemplateSpec {
    #[serde(rename = "loadBalancerIP")]
    pub(crate) load_balancer_ip: String,
    /// `SingleStack`, `PreferDualStack` or `RequireDualStack`. If empty, the field is left to
    /// Kubernetes or another manager.
    #[serde(rename = "ipFamilyPolicy")]
    pub(crate) ip_family_policy: String,
}

/// Additional pod settings.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PodTemplate {
    pub(crate) metadata: TemplateMeta,
    pub(crate) spec: PodTemplateSpec,
}

/// Spec fields of a [`PodTemplate`].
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

/// Additional container settings.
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

/// Metadata of a Namespace. Its labels and annotations provide defaults for the objects in it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct NamespaceMeta {
    #[serde(deserialize_with = "trimmed_metadata")]
    pub(crate) metadata: ObjectMeta,
}

impl GatewayInstance {
    /// Kubernetes kind name.
    pub(crate) const KIND: &'static str = "MeshGatewayInstance";

    /// Validates the instance without consulting the cluster.
    ///
    /// # Errors
    /// Returns a message that names the invalid field or annotation.
    pub(crate) fn validate(&self) -> Result<(), String> {
        self.proxy_annotations().map(drop)
    }

    /// Parses the annotations that configure the gateway proxies.
    ///
    /// # Errors
    /// Returns a message that names the invalid field or annotation.
    pub(super) fn proxy_annotations(&self) -> Result<ProxyAnnotations, String> {
        match &self.parse_error {
            Some(reason) => Err(reason.clone()),
            None => ProxyAnnotations::parse(|key| self.annotation(key)),
        }
    }

    pub(crate) fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    pub(crate) fn namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// Returns the value of an annotation, if it is set and not empty.
    pub(crate) fn annotation(&self, key: &str) -> Option<&str> {
        non_empty(self.metadata.annotations.as_ref(), key)
    }

    /// Returns the mesh set on the instance, or else on its namespace, or else `default`
    /// (kubernetes §1.4).
    pub(crate) fn mesh<'a>(&'a self, namespace: Option<&'a NamespaceMeta>) -> &'a str {
        let meta = &self.metadata;
        resolve_mesh((meta.labels.as_ref(), meta.annotations.as_ref()), namespace)
    }

    /// Returns the proxy tags, with a generated `kuma.io/service` if none is set and with the zone
    /// tag if `zone` is not empty.
    pub(crate) fn tags(&self, zone: &str) -> Tags {
        let mut tags = self.spec.tags.clone();
        tags.entry(SERVICE.to_owned())
            .or_insert_with(|| format!("{}_{}_svc", self.name(), self.namespace()));
        if !zone.is_empty() {
            tags.insert(ZONE.to_owned(), zone.to_owned());
        }
        tags
    }

    /// Returns the controller owner reference, which makes Kubernetes garbage-collect an object
    /// together with the instance.
    pub(crate) fn owner_reference(&self) -> OwnerReference {
        OwnerReference {
            api_version: format!("{GROUP}/{VERSION}"),
            kind: Self::KIND.to_owned(),
            name: self.name().to_owned(),
            uid: self.metadata.uid.clone().unwrap_or_default(),
            controller: Some(true),
            block_owner_deletion: Some(true),
        }
    }

    /// Returns `true` if `owners` names this instance as the controller.
    pub(crate) fn owns(&self, owners: &[OwnerReference]) -> bool {
        let expected = self.owner_reference();
        owners.iter().any(|owner| {
            owner.controller == Some(true)
                && owner.uid == expected.uid
                && owner.kind == expected.kind
        })
    }
}

/// Optional labels or annotations.
type OptionalMap<'a> = Option<&'a BTreeMap<String, String>>;

/// Returns the mesh from an object's labels or annotations, or else from those of its namespace, or
/// else `default`.
pub(crate) fn resolve_mesh<'a>(
    (labels, annotations): (OptionalMap<'a>, OptionalMap<'a>),
    namespace: Option<&'a NamespaceMeta>,
) -> &'a str {
    let inherited = namespace.map(|namespace| &namespace.metadata);
    let inherited = inherited.map(|meta| [meta.labels.as_ref(), meta.annotations.as_ref()]);
    let maps = [labels, annotations]
        .into_iter()
        .chain(inherited.into_iter().flatten());
    let mut meshes = maps.filter_map(|map| non_empty(map, label::MESH));
    meshes.next().unwrap_or("default")
}

/// Returns the value of `key` if it is set and not empty.
fn non_empty<'a>(map: Option<&'a BTreeMap<String, String>>, key: &str) -> Option<&'a str> {
    map?.get(key)
        .map(String::as_str)
        .filter(|value| !value.is_empty())
}
