//! The status of Gateway API objects: the events of `GET /torii/gateway-api/status`, and what
//! `torii status` shows about them.

mod problems;
mod report;

use std::cmp::Ordering;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use torii_resource::ResourceKey;
use torii_resource::cmp_text;
use torii_resource::gateway_api::status::{
    ApiCondition, ApiConditionStatus, ObjectStatus, PROGRAMMED, ParentStatus, find,
};
use torii_resource::gateway_api::{
    BackendService, EDGE_KINDS, GatewayAddress, MESH_GROUP, NamespacedName, SourceMeta,
};

pub use problems::{configuration_problems, object_problems, waiting_problem};
pub use report::{ReportForm, ReportedObjects, next_report, shared_status};

/// Type of the condition in which a zone says whether its proxies have a usable configuration for a
/// route or listener. It is evidence for `torii.io/Served`, and clients do not see it.
pub const CONFIGURED: &str = "torii.io/Configured";

/// Reasons of the conditions that the control planes add to those of the resolver.
pub mod reason {
    /// With `Unknown`: the answer is expected soon, so a reader may keep the one that it has for the
    /// same generation. With `False`: no proxy is connected.
    pub const PENDING: &str = "Pending";
    /// No proxy of the route's Gateway is connected.
    pub const NO_PROXY: &str = "NoProxy";
    /// The Gateway's Service has no address yet.
    pub const ADDRESS_NOT_ASSIGNED: &str = "AddressNotAssigned";
    /// Envoy rejected configuration that the route uses.
    pub const REJECTED: &str = "Rejected";
    /// The listener is invalid, or Envoy rejected it.
    pub const INVALID: &str = "Invalid";
    /// A zone that should serve the object is disconnected, or cannot receive it.
    pub const ZONE_UNAVAILABLE: &str = "ZoneUnavailable";
    /// No Gateway of the global control plane is a parent of the route.
    pub const NO_MATCHING_PARENT: &str = "NoMatchingParent";
    /// A target of the policy does not exist, or leads to no gateway.
    pub const TARGET_NOT_FOUND: &str = "TargetNotFound";
    /// The policy of a gateway applies instead of this one.
    pub const OVERRIDDEN: &str = "Overridden";
    /// A listener or route of its target does not enforce the policy. The message says what its clients get.
    pub const UNENFORCEABLE: &str = "Unenforceable";
    /// The policy is enforced, but does not apply to some listeners or routes of its target.
    pub const PARTIALLY_PROGRAMMED: &str = "PartiallyProgrammed";
}

/// Identifies a Gateway API object on one control plane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiObjectId {
    /// For example `HTTPRoute`.
    pub kind: Arc<str>,
    /// Its namespace and name.
    pub name: NamespacedName,
    /// Whether it was written at the global control plane.
    pub global: bool,
}

impl Ord for ApiObjectId {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        cmp_text(&self.kind, &other.kind)
            .then_with(|| (&self.name, self.global).cmp(&(&other.name, other.global)))
    }
}

impl PartialOrd for ApiObjectId {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl ApiObjectId {
    /// Returns the ID of a stored object.
    pub fn of(meta: &SourceMeta) -> Self {
        Self {
            kind: meta.key.kind.to_shared(),
            name: meta.name.clone(),
            global: meta.is_global,
        }
    }

    /// Returns the key of the object's resource on the control plane where it was written.
    pub fn key(&self) -> ResourceKey {
        ResourceKey::new(&self.kind, "", &self.name.resource_name())
    }

    /// Returns whether the object is a route of any protocol.
    pub fn is_route(&self) -> bool {
        self.kind.ends_with("Route")
    }

    /// Returns whether the object is an edge policy or an ACMECertificate.
    pub fn is_edge(&self) -> bool {
        EDGE_KINDS.contains(&&*self.kind)
    }
}

/// Returns whether only the control plane writes a kind, to record what it has fetched, ordered or decided.
pub fn is_written_by_control_plane(kind: &str) -> bool {
    ["ACMEStatus", "IssuerMetadata", "RetainedMatches"].contains(&kind)
}

/// Returns whether an ancestor stands for the MeshGateways of a mesh.
pub fn is_in_mesh(ancestor: &ParentStatus) -> bool {
    let namespace = ancestor.gateway.split_once('/').map(|(first, _)| first);
    namespace == Some(MESH_GROUP)
}

/// Returns how messages name a parent or ancestor, such as `Gateway shop/edge` or `MeshGateway edge`.
pub fn parent_title(parent: &ParentStatus) -> String {
    if parent.gateway.is_empty() || is_in_mesh(parent) {
        let kind = parent.parent_ref.kind.as_deref().unwrap_or("Gateway");
        format!("{kind} {}", parent.parent_ref.name)
    } else {
        format!("Gateway {}", parent.gateway)
    }
}

/// The status of every object that has one. A clone takes constant time, and comparing it with a
/// later version takes time in proportion to the changes.
pub type StatusMap = OrdMap<ApiObjectId, Arc<ObjectStatus>>;

/// Returns the entries of `new` that differ from `old`, and with `None` those that it lacks.
pub fn changed_entries<'a, K: Ord, V: PartialEq>(
    old: &'a OrdMap<K, V>,
    new: &'a OrdMap<K, V>,
) -> impl Iterator<Item = (&'a K, Option<&'a V>)> {
    old.diff(new).map(|item| match item {
        DiffItem::Add(key, value)
        | DiffItem::Update {
            new: (key, value), ..
        } => (key, Some(value)),
        DiffItem::Remove(key, _) => (key, None),
    })
}

/// One line of `GET /torii/gateway-api/status`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = GatewayApiStatusEvent)]
pub struct StatusEvent {
    /// Set on the first line, which lists every object that has a status.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub full: bool,
    /// The objects whose status changed since the previous line.
    pub changes: Vec<StatusChange>,
}

impl StatusEvent {
    /// Returns the event for a reader that has `sent`, or nothing yet.
    pub fn between(sent: Option<&StatusMap>, current: &StatusMap) -> Self {
        let empty = StatusMap::new();
        let changes =
            changed_entries(sent.unwrap_or(&empty), current).map(|(id, status)| StatusChange {
                kind: id.kind.to_string(),
                namespace: id.name.namespace.to_string(),
                name: id.name.name.to_string(),
                global: id.global,
                status: status.map(|status| ObjectStatus::clone(status)),
            });
        Self {
            full: sent.is_none(),
            changes: changes.collect(),
        }
    }
}

/// The new status of one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = GatewayApiStatusChange)]
pub struct StatusChange {
    /// For example `HTTPRoute`.
    pub kind: String,
    /// Empty for a GatewayClass.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// The name within the namespace.
    pub name: String,
    /// Whether the object was written at the global control plane. A zone can have an object of its
    /// own with the same name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub global: bool,
    /// Absent if the object no longer has a status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<ObjectStatus>,
}

/// What a Kubernetes cluster runs for a Gateway of the global control plane. An item of
/// `PUT /torii/gateway-api/deployments`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct GatewayDeployment {
    /// Namespace of the Gateway.
    pub namespace: String,
    /// Name of the Gateway.
    pub name: String,
    /// The addresses at which clients reach it in this cluster.
    #[serde(default)]
    pub addresses: Vec<GatewayAddress>,
    /// Why the cluster does not run it, and the fix. Empty otherwise.
    #[serde(default)]
    pub problem: String,
}

/// A Service whose endpoints have changed since it was stored. An item of `PUT /torii/gateway-api/endpoints`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct UnstoredEndpoints {
    /// Name of the BackendService, as `NAME.NAMESPACE`.
    pub name: String,
    /// Its stored spec. The item is ignored if the store has another.
    #[schema(value_type = Object)]
    pub stored: BackendService,
    /// That spec with the present endpoints.
    #[schema(value_type = Object)]
    pub current: BackendService,
}

/// The state of a Gateway in one zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayInZone {
    /// `NAMESPACE/NAME` of the Gateway.
    pub gateway: String,
    /// Name of the zone.
    pub zone: String,
    /// Whether a proxy in the zone serves it.
    pub programmed: ApiConditionStatus,
    /// The reason of the `Programmed` condition.
    pub reason: String,
    /// The names of its listeners that are not programmed.
    #[serde(default)]
    pub invalid_listeners: Vec<String>,
    /// The number of routes of each listener, added up.
    pub attached_routes: u32,
    /// Its addresses in the zone.
    pub addresses: Vec<String>,
}

impl GatewayInZone {
    /// Summarizes the status that a zone gives a Gateway.
    pub fn new(gateway: &NamespacedName, zone: &str, status: &ObjectStatus) -> Self {
        let programmed = find(&status.conditions, PROGRAMMED);
        let mut invalid_listeners = Vec::new();
        for listener in &status.listeners {
            if find(&listener.conditions, PROGRAMMED)
                .is_some_and(|found| found.status == ApiConditionStatus::False)
            {
                invalid_listeners.push(listener.name.clone());
            }
        }
        let listeners = status.listeners.iter();
        let addresses = status.addresses.iter();
        Self {
            gateway: gateway.to_string(),
            zone: zone.to_owned(),
            programmed: programmed.map_or(ApiConditionStatus::Unknown, |found| found.status),
            reason: programmed.map_or_else(String::new, |found| found.reason.clone()),
            invalid_listeners,
            attached_routes: listeners.fold(0, |sum, listener| {
                sum.saturating_add(listener.attached_routes)
            }),
            addresses: addresses.map(|address| address.value.clone()).collect(),
        }
    }
}

/// Creates a condition whose status is `Unknown`.
pub fn unknown(r#type: &str, reason: &str, message: impl Into<String>) -> ApiCondition {
    ApiCondition {
        status: ApiConditionStatus::Unknown,
        ..ApiCondition::new(r#type, false, reason, message)
    }
}

/// Returns whether a condition of this type reports a fault by being `True`.
pub fn is_negative(r#type: &str) -> bool {
    ["Conflicted", "PartiallyInvalid", "OverlappingTLSConfig"].contains(&r#type)
        || r#type == "InsecureFrontendValidationMode"
}

/// Returns whether a condition reports a fault.
pub fn is_fault(condition: &ApiCondition) -> bool {
    if is_negative(&condition.r#type) {
        condition.status == ApiConditionStatus::True
    } else {
        condition.status == ApiConditionStatus::False
    }
}

#[cfg(test)]
mod tests;
