//! The MeshGatewayInstance custom resource (kubernetes §1.2, §1.3).
//!
//! The CRD is derived from these types, and `kubectl explain` shows their doc comments. After a
//! change, run `torii-kube crds > deploy/helm/torii/files/crds.yaml`.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{LoadBalancerStatus, Namespace, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, OwnerReference};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use torii_resource::gateway_api::GATEWAY_TAG;
use torii_resource::meta::label;
use torii_resource::namespace::check_proxy_tags;
use torii_resource::tags::{SERVICE, Tags, ZONE};

use super::template::{PodTemplate, ServiceTemplate, ServiceType};
use crate::crds::{GROUP, VERSION, schema};
use crate::proxy::ProxyAnnotations;

/// Desired pods and Service of an instance.
#[derive(Clone, Debug, Default, PartialEq, CustomResource, Deserialize, Serialize, JsonSchema)]
#[allow(clippy::duplicated_attributes, reason = "printer columns share a type")]
#[kube(
    group = "kuma.io",
    version = "v1alpha1",
    kind = "MeshGatewayInstance",
    root = "GatewayInstance",
    doc = "MeshGatewayInstance manages a Deployment and a Service that serve a MeshGateway.",
    namespaced,
    category = "kuma",
    shortname = "mgi",
    status = "InstanceStatus",
    derive = "Default",
    derive = "PartialEq",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Gateway", type_ = "string", json_path = ".status.gateway"),
    printcolumn(name = "Address", type_ = "string", json_path = ".status.address"),
    printcolumn(name = "Serving", type_ = "string", json_path = ".status.serving"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].status"#
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].reason"#
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    )
)]
#[serde(remote = "Self", rename_all = "camelCase", default)]
#[schemars(rename = "InstanceSpec")]
pub(crate) struct InstanceSpec {
    /// Tags of the gateway proxies, which a MeshGateway uses to select them. `kuma.io/service`
    /// defaults to `NAME_NAMESPACE_svc`.
    pub(crate) tags: Tags,
    /// Number of gateway pods. If unset, one pod runs unless an autoscaler changes the count.
    #[schemars(range(min = 1))]
    pub(crate) replicas: Option<i32>,
    /// Type of the Service that exposes the gateway pods.
    pub(crate) service_type: ServiceType,
    /// Seconds that the load balancer needs to notice that a node has gained or lost a gateway pod: the
    /// interval of its health checks times their threshold. Pods stop and are replaced that much more
    /// slowly. Defaults to 20. Not used with the Service type `ClusterIP`.
    #[schemars(range(min = 0, max = 3600))]
    pub(crate) load_balancer_delay_seconds: Option<i32>,
    /// Resource requests and limits of the gateway container. Replaces the defaults.
    #[schemars(schema_with = "schema::resource_requirements")]
    pub(crate) resources: Option<ResourceRequirements>,
    /// Additional settings for the Service.
    pub(crate) service_template: ServiceTemplate,
    /// Additional settings for the gateway pods.
    pub(crate) pod_template: PodTemplate,
    /// Why the stored spec could not be parsed. The other fields then have their defaults.
    #[serde(skip)]
    pub(crate) parse_error: Option<String>,
}

/// Accepts any spec, including a missing one. An object admitted by an older CRD can have any
/// shape. It must not fail the whole list, and its status must name the invalid field.
impl<'de> Deserialize<'de> for InstanceSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Some(spec) = Option::<Value>::deserialize(deserializer)? else {
            return Ok(Self::default());
        };
        let mut track = serde_path_to_error::Track::new();
        // `remote = "Self"` turns the derived implementations into inherent functions.
        let parsed = Self::deserialize(serde_path_to_error::Deserializer::new(spec, &mut track));
        Ok(parsed.unwrap_or_else(|error| Self {
            parse_error: Some(format!("spec.{}: {error}", track.path())),
            ..Self::default()
        }))
    }
}

impl Serialize for InstanceSpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
}

/// Observed state of an instance.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(remote = "Self", rename_all = "camelCase", default)]
#[schemars(rename = "InstanceStatus")]
pub(crate) struct InstanceStatus {
    /// Whether the instance is ready, and why not.
    #[schemars(schema_with = "schema::conditions")]
    pub(crate) conditions: Vec<Condition>,
    /// Load balancer status, copied from the Service.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::any_object")]
    pub(crate) load_balancer: Option<LoadBalancerStatus>,
    /// Name of the MeshGateway that this instance serves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) gateway: Option<String>,
    /// Address at which clients reach the gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<String>,
    /// Number of ready pods out of the desired number, e.g. `2/3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) serving: Option<String>,
    /// Current number of pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) replicas: Option<i32>,
    /// Label selector of the pods, used by autoscalers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) selector: Option<String>,
}

/// Reads a malformed status as empty, so that it is replaced and does not fail the whole list.
impl<'de> Deserialize<'de> for InstanceStatus {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::deserialize(Value::deserialize(deserializer)?).unwrap_or_default())
    }
}

impl Serialize for InstanceStatus {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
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

    /// Validates the spec, and parses the annotations that configure the gateway proxies.
    ///
    /// # Errors
    /// Returns a message that names the invalid field or annotation.
    pub(super) fn proxy_annotations(&self) -> Result<ProxyAnnotations, String> {
        match &self.spec.parse_error {
            Some(reason) => Err(reason.clone()),
            // Otherwise an instance would get the token and the keys of a Gateway in any namespace.
            None if self.spec.tags.contains_key(GATEWAY_TAG) => Err(format!(
                "spec.tags: {GATEWAY_TAG} is reserved for the pods of a Gateway. Remove the tag"
            )),
            None => {
                let violations = check_proxy_tags("spec.tags", &self.spec.tags, self.namespace());
                if !violations.is_empty() {
                    return Err(violations.to_string());
                }
                self.spec
                    .service_template
                    .spec
                    .check_type(self.spec.service_type)?;
                ProxyAnnotations::parse(|key| self.annotation(key))
            }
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
    pub(crate) fn mesh<'a>(&'a self, namespace: Option<&'a Namespace>) -> &'a str {
        let meta = &self.metadata;
        let namespace = namespace.map(|namespace| &namespace.metadata);
        resolve_mesh(meta.labels.as_ref(), meta.annotations.as_ref(), namespace)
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
}

/// Optional labels or annotations.
type OptionalMap<'a> = Option<&'a BTreeMap<String, String>>;

/// Returns the mesh from an object's labels or annotations, or else from those of its namespace, or
/// else `default`.
pub(crate) fn resolve_mesh<'a>(
    labels: OptionalMap<'a>,
    annotations: OptionalMap<'a>,
    namespace: Option<&'a ObjectMeta>,
) -> &'a str {
    let inherited = namespace.map(|meta| [meta.labels.as_ref(), meta.annotations.as_ref()]);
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
