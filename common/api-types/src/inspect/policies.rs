//! Responses that show which policies apply to which proxies (control-plane-api §9.1).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::ResourceMetadata;
use crate::is_default;

/// Name of a mesh-scoped resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeshScopedName {
    /// Mesh of the resource.
    pub mesh: String,
    /// Resource name.
    pub name: String,
}

/// The policies that apply to a Dataplane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind")]
pub enum DataplanePolicies {
    /// Policies of a proxy that is not a builtin gateway.
    SidecarDataplane {
        /// Number of items.
        total: usize,
        /// Attachment points that have at least one policy.
        items: Vec<PolicyAttachment>,
    },
    /// Policies of a builtin gateway.
    MeshGatewayDataplane {
        /// The MeshGateway that selects the proxy.
        gateway: MeshScopedName,
        /// Listeners of the gateway.
        listeners: Vec<InspectedListener>,
        /// Policies that apply to the whole proxy, by kind.
        #[serde(default, skip_serializing_if = "is_default")]
        policies: BTreeMap<String, ResourceMetadata>,
    },
}

/// A part of a sidecar that policies apply to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolicyAttachment {
    /// `dataplane`, `inbound`, `outbound` or `service`.
    pub r#type: String,
    /// Address of the inbound or outbound, or name of the service.
    #[serde(default, skip_serializing_if = "is_default")]
    pub name: String,
    /// Service of the inbound or outbound.
    #[serde(default, skip_serializing_if = "is_default")]
    pub service: String,
    /// The policies by kind. Absent in the response for one policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub matched_policies: Option<BTreeMap<String, Vec<ResourceMetadata>>>,
}

/// A listener of a gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct InspectedListener {
    /// Port number.
    pub port: u32,
    /// Protocol, such as `HTTPS`.
    pub protocol: String,
    /// Hosts that have routes.
    pub hosts: Vec<InspectedHost>,
}

/// A host of a gateway listener.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct InspectedHost {
    /// Hostname, which can be a wildcard.
    pub host_name: String,
    /// Routes of the host.
    pub routes: Vec<InspectedRoute>,
}

/// A route of a gateway host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct InspectedRoute {
    /// Name of the route.
    pub route: String,
    /// Backends of the route.
    pub destinations: Vec<InspectedDestination>,
}

/// A backend of a gateway route.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum InspectedDestination {
    /// The form in the response for a Dataplane.
    WithPolicies {
        /// Tags of the backend.
        tags: BTreeMap<String, String>,
        /// Policies that apply to the backend, by kind.
        policies: BTreeMap<String, ResourceMetadata>,
    },
    /// The form in the response for a policy: only the tags of the backend.
    Tags(BTreeMap<String, String>),
}

/// The Dataplanes that a policy, route or MeshGateway applies to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MatchedDataplanes {
    /// Number of items.
    pub total: usize,
    /// The Dataplanes.
    pub items: Vec<MatchedDataplane>,
}

impl FromIterator<MatchedDataplane> for MatchedDataplanes {
    fn from_iter<I: IntoIterator<Item = MatchedDataplane>>(items: I) -> Self {
        let items: Vec<_> = items.into_iter().collect();
        Self {
            total: items.len(),
            items,
        }
    }
}

/// A Dataplane that a resource applies to. For a route or MeshGateway, only `dataplane` is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MatchedDataplane {
    /// `SidecarDataplane` or `MeshGatewayDataplane`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub kind: String,
    /// The Dataplane.
    pub dataplane: MeshScopedName,
    /// Where the policy applies in a sidecar.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attachments: Option<Vec<PolicyAttachment>>,
    /// The MeshGateway that selects a gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway: Option<MeshScopedName>,
    /// Where the policy applies in a gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listeners: Option<Vec<InspectedListener>>,
}

/// The rules of Kuma's `targetRef` policies for a Dataplane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataplaneRules {
    /// Always 0.
    pub total: usize,
    /// Always empty.
    pub items: Vec<Value>,
}

/// A value that `targetRef` policies give a proxy, and the policy that set it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolicyValue {
    /// `proxy`, `inbound :PORT` or `listener HOSTNAME:PORT`.
    pub part: String,
    /// The traffic that the value applies to, such as `from all` or `to MeshService web:80`. Empty
    /// if the kind has one configuration for the whole part.
    pub traffic: String,
    /// Kind of the policy.
    pub kind: String,
    /// Path of the value in the merged configuration, such as `http.requestTimeout`.
    pub field: String,
    /// The value. `null` for a MeshProxyPatch, which can contain private keys.
    pub value: Value,
    /// Name of the policy that set the value.
    pub policy: String,
    /// Path of the value in that policy, such as `spec.to[0].default.http.requestTimeout`.
    pub policy_field: String,
}
