//! The status of Gateway API objects, without the timestamps that Kubernetes adds.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::ResourceKey;

use super::budget::BudgetUsage;
use super::{GatewayAddress, ParentRef};

/// The object is valid and attached.
pub const ACCEPTED: &str = "Accepted";
/// All references of the object are valid and permitted.
pub const RESOLVED_REFS: &str = "ResolvedRefs";
/// A proxy has the configuration of the Gateway, ListenerSet or listener.
pub const PROGRAMMED: &str = "Programmed";
/// The listener cannot be served together with another one.
pub const CONFLICTED: &str = "Conflicted";
/// Some rules of the route are not served as written.
pub const PARTIALLY_INVALID: &str = "PartiallyInvalid";
/// The route or Gateway is in effect: acknowledged, with usable backends, and not failing.
pub const SERVED: &str = "torii.io/Served";

/// The last fetch of the keys of an AuthenticationPolicy succeeded. Present only while it does not hold.
pub const KEYS_CURRENT: &str = "torii.io/KeysCurrent";
/// The `failover` of a GlobalTrafficPolicy works as written. Present only while it does not hold.
pub const FAILOVER: &str = "torii.io/Failover";
/// The reasons of [`FAILOVER`] with which some backends or zones still fail over.
pub const PARTIAL_FAILOVER: [&str; 2] = ["UnknownZone", "UnsupportedBackend"];
/// The annotations that set the budget of a Gateway are valid. Present only while it does not hold.
pub const BUDGET_VALID: &str = "torii.io/BudgetValid";
/// The Secret of an ACMECertificate has a certificate, and the last order succeeded.
pub const ISSUED: &str = "torii.io/Issued";

/// Returns the [`ParentStatus::gateway`] that stands for all MeshGateways of a mesh. No namespace has
/// a dot.
pub fn mesh_gateways(mesh: &str) -> String {
    format!("{}/{mesh}", super::MESH_GROUP)
}

/// The status of an object of any kind. Fields that its kind does not have are empty.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema,
)]
#[serde(default, rename_all = "camelCase")]
pub struct ObjectStatus {
    /// The generation that all conditions are about.
    pub observed_generation: i64,
    /// Of a GatewayClass, Gateway or ListenerSet, or of an edge policy or ACMECertificate without
    /// ancestors.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<ApiCondition>,
    /// Of a Gateway or ListenerSet, in the order of its spec.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<ListenerStatus>,
    /// Number of accepted ListenerSets of a Gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attached_listener_sets: Option<u32>,
    /// Of a Gateway.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<GatewayAddress>,
    /// Of a Gateway that other namespaces use. Kubernetes has no such field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub budget: Option<Box<BudgetUsage>>,
    /// The parents of a route that Torii serves, or the ancestors of a policy or ACMECertificate.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub parents: Vec<ParentStatus>,
}

/// The status of one listener.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListenerStatus {
    /// Name of the listener.
    pub name: String,
    /// The route kinds that may attach. All are in the group `gateway.networking.k8s.io`.
    pub supported_kinds: Vec<String>,
    /// Number of accepted routes, even if the listener itself is invalid.
    pub attached_routes: u32,
    /// Its conditions.
    pub conditions: Vec<ApiCondition>,
}

/// The status of a route or policy with respect to one parent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ParentStatus {
    /// The reference as a route has it, or the Gateway that uses a policy.
    pub parent_ref: ParentRef,
    /// The Gateway of that parent, as `NAMESPACE/NAME`. For an edge policy, it is `kuma.io/MESH` if the
    /// target is one of Kuma's, and empty if the target leads to no gateway. Kubernetes has no such field.
    pub gateway: String,
    /// Its conditions.
    pub conditions: Vec<ApiCondition>,
}

/// A Kubernetes condition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
pub struct ApiCondition {
    /// For example [`ACCEPTED`].
    pub r#type: String,
    /// Whether the condition holds.
    pub status: ApiConditionStatus,
    /// A word that Gateway API defines for the type.
    pub reason: String,
    /// The cause and the fix.
    pub message: String,
    /// The TLSSecrets and CABundles whose content causes a fault. Kubernetes has no such field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub related: Vec<ResourceKey>,
}

/// Whether a condition holds.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema,
)]
pub enum ApiConditionStatus {
    /// It holds.
    True,
    /// It does not hold.
    False,
    /// It is not known yet.
    Unknown,
}

impl ApiCondition {
    /// Creates a condition that is known to hold or not to hold.
    pub fn new(r#type: &str, holds: bool, reason: &str, message: impl Into<String>) -> Self {
        Self {
            r#type: r#type.to_owned(),
            status: if holds {
                ApiConditionStatus::True
            } else {
                ApiConditionStatus::False
            },
            reason: reason.to_owned(),
            message: message.into(),
            related: Vec::new(),
        }
    }

    /// Creates a condition that holds, whose reason is its type.
    pub fn ok(r#type: &str) -> Self {
        Self::new(r#type, true, r#type, "")
    }

    /// Returns whether the status is `True`.
    pub fn holds(&self) -> bool {
        self.status == ApiConditionStatus::True
    }
}

/// Returns the condition of this type.
pub fn find<'a>(conditions: &'a [ApiCondition], r#type: &str) -> Option<&'a ApiCondition> {
    conditions.iter().find(|found| found.r#type == r#type)
}
