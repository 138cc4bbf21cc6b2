//! The `serviceTemplate` and `podTemplate` of a MeshGatewayInstance. They are part of its CRD.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, LocalObjectReference, Toleration, TopologySpreadConstraint,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::crds::schema;

/// Additional annotations and labels.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub(crate) struct TemplateMeta {
    /// Annotations to add.
    pub(crate) annotations: BTreeMap<String, String>,
    /// Labels to add.
    pub(crate) labels: BTreeMap<String, String>,
}

/// Additional Service settings.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub(crate) struct ServiceTemplate {
    pub(crate) metadata: TemplateMeta,
    pub(crate) spec: ServiceTemplateSpec,
}

/// Fields of the Service's spec.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ServiceTemplateSpec {
    /// Address to request from the load balancer.
    #[serde(rename = "loadBalancerIP", skip_serializing_if = "String::is_empty")]
    pub(crate) load_balancer_ip: String,
    /// IP families of the Service. If unset, the field is left to Kubernetes or another manager.
    #[serde(rename = "ipFamilyPolicy", skip_serializing_if = "String::is_empty")]
    #[schemars(extend("enum" = ["SingleStack", "PreferDualStack", "RequireDualStack"]))]
    pub(crate) ip_family_policy: String,
    /// Requires the type `LoadBalancer` or `NodePort`. Defaults to `Local`, which preserves client
    /// addresses. With `Cluster`, address rules and limits see the address of a node instead.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(extend("enum" = ["Cluster", "Local"]))]
    pub(crate) external_traffic_policy: String,
    /// `Local` sends traffic from inside the cluster only to pods on the client's node.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(extend("enum" = ["Cluster", "Local"]))]
    pub(crate) internal_traffic_policy: String,
    /// `ClientIP` sends all connections of a client to one pod.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(extend("enum" = ["None", "ClientIP"]))]
    pub(crate) session_affinity: String,
    /// Load balancer implementation. Kubernetes does not allow changing it on an existing Service.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) load_balancer_class: String,
    /// CIDRs of the clients that the load balancer accepts.
    pub(crate) load_balancer_source_ranges: Option<Vec<String>>,
    /// Whether a `LoadBalancer` Service gets node ports.
    pub(crate) allocate_load_balancer_node_ports: Option<bool>,
}

impl ServiceTemplateSpec {
    /// Checks that a Service of this type can have the fields that are set.
    ///
    /// # Errors
    /// Returns a message that names the first field that it cannot have.
    pub(crate) fn check_type(&self, service_type: ServiceType) -> Result<(), String> {
        let (field, required) = match service_type {
            ServiceType::LoadBalancer => return Ok(()),
            ServiceType::ClusterIp if !self.external_traffic_policy.is_empty() => {
                ("externalTrafficPolicy", "LoadBalancer or NodePort")
            }
            _ if !self.load_balancer_class.is_empty() => ("loadBalancerClass", "LoadBalancer"),
            _ if self.load_balancer_source_ranges.is_some() => {
                ("loadBalancerSourceRanges", "LoadBalancer")
            }
            _ if self.allocate_load_balancer_node_ports.is_some() => {
                ("allocateLoadBalancerNodePorts", "LoadBalancer")
            }
            _ => return Ok(()),
        };
        Err(format!(
            "spec.serviceTemplate.spec.{field}: not allowed with serviceType {}. Remove the field, or set spec.serviceType to {required}",
            service_type.as_str()
        ))
    }
}

/// Additional pod settings.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub(crate) struct PodTemplate {
    pub(crate) metadata: TemplateMeta,
    pub(crate) spec: PodTemplateSpec,
}

/// Fields of the pod's spec.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct PodTemplateSpec {
    /// ServiceAccount of the pods. Its token is not mounted.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) service_account_name: String,
    pub(crate) security_context: PodTemplateSecurity,
    pub(crate) container: PodTemplateContainer,
    /// Labels that a node must have to run the pods.
    pub(crate) node_selector: Option<BTreeMap<String, String>>,
    /// Node and pod affinity, as in a pod's spec.
    #[schemars(schema_with = "schema::undocumented::<Affinity>")]
    pub(crate) affinity: Option<Affinity>,
    /// Tolerations, as in a pod's spec.
    #[schemars(schema_with = "schema::undocumented::<Vec<Toleration>>")]
    pub(crate) tolerations: Option<Vec<Toleration>>,
    /// Topology spread constraints, as in a pod's spec. The pods of a MeshGatewayInstance have
    /// the label `app: NAME`, and those of a Gateway `gateway.networking.k8s.io/gateway-name: NAME`.
    #[schemars(schema_with = "schema::undocumented::<Vec<TopologySpreadConstraint>>")]
    pub(crate) topology_spread_constraints: Option<Vec<TopologySpreadConstraint>>,
    /// PriorityClass of the pods.
    pub(crate) priority_class_name: Option<String>,
    /// RuntimeClass of the pods.
    pub(crate) runtime_class_name: Option<String>,
    /// Scheduler of the pods.
    pub(crate) scheduler_name: Option<String>,
    /// Image pull Secrets, in addition to those that all proxies use.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::undocumented::<Vec<LocalObjectReference>>")]
    pub(crate) image_pull_secrets: Vec<LocalObjectReference>,
}

/// Security context of the pod.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct PodTemplateSecurity {
    /// ID of the group that owns the pod's volumes.
    pub(crate) fs_group: Option<i64>,
}

/// Additional container settings.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct PodTemplateContainer {
    pub(crate) security_context: ContainerTemplateSecurity,
}

/// Security context of the container.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ContainerTemplateSecurity {
    /// Whether the root filesystem is read-only. Defaults to true.
    pub(crate) read_only_root_filesystem: Option<bool>,
}

/// Service type, which determines how clients outside the cluster reach the gateway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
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
