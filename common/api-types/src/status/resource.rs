//! Whether one resource is in effect. The control plane decides that (`torii-status`), and clients
//! only display it.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use torii_resource::kinds::{Dataplane, Mesh, Secret};
use torii_resource::{Kind as _, ResourceKey, Scope, gateway_api, registry};

use super::{PolicyEffect, ProblemCode, ReportedProblem};

/// Maximum number of problems in [`ResourceStatus::message`].
const MAX_LISTED_PROBLEMS: usize = 5;

/// Returns whether resources of a kind have a [`ResourceStatus`]: Meshes, gateways, routes and
/// policies. Proxies and zones have their own entries in a status.
pub fn has_status(kind: &str) -> bool {
    if gateway_api::is_kind(kind) {
        return gateway_api::is_object_kind(kind)
            && !["GatewayClass", "ReferenceGrant"].contains(&kind);
    }
    registry::by_name(kind).is_some_and(|entry| {
        let is_older_kind = entry.descriptor.scope == Scope::Mesh
            && !entry.descriptor.is_json()
            && ![Dataplane::DESCRIPTOR.name, Secret::DESCRIPTOR.name].contains(&kind);
        is_older_kind || entry.is_target_ref_policy() || kind == Mesh::DESCRIPTOR.name
    })
}

/// Whether a resource or a change is in effect. Ordered from best to worst.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
pub enum ServedState {
    /// Its proxies have acknowledged it, and neither they nor the traffic show a failure.
    Served,
    /// Evidence is expected soon. This state has a time limit.
    Pending,
    /// Evidence is missing or stale. Never counted as healthy.
    #[default]
    Unknown,
    /// All or a part of it does not work.
    #[serde(other)]
    NotServed,
}

impl ServedState {
    /// All states.
    pub const ALL: [Self; 4] = [Self::Served, Self::Pending, Self::Unknown, Self::NotServed];

    /// Returns the name used in JSON, output and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Served => "Served",
            Self::Pending => "Pending",
            Self::Unknown => "Unknown",
            Self::NotServed => "NotServed",
        }
    }
}

/// The main cause of a state. Of several causes, the last one in this list is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub enum ServedReason {
    /// Nothing is wrong.
    Served,
    /// A zone or proxy has yet to confirm it.
    Pending,
    /// A report is invalid, or a confirmation did not arrive in time.
    NoEvidence,
    /// A zone does not report, or does not take changes.
    ZoneUnavailable,
    /// Most of its requests fail.
    RequestsFailing,
    /// A backend has no usable endpoint.
    BackendUnavailable,
    /// An expected proxy is disconnected or unresponsive.
    ProxyDisconnected,
    /// No running proxy uses it.
    NoProxies,
    /// A reference of the policy matches nothing, and it changes no proxy.
    TargetNotFound,
    /// Envoy rejected its configuration.
    RejectedByEnvoy,
    /// It cannot be served as written. Also stands for a reason of a newer version.
    #[serde(other)]
    ConfigurationError,
}

impl ServedReason {
    /// Returns the name used in JSON and in conditions.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Served => "Served",
            Self::Pending => "Pending",
            Self::NoEvidence => "NoEvidence",
            Self::ZoneUnavailable => "ZoneUnavailable",
            Self::RequestsFailing => "RequestsFailing",
            Self::BackendUnavailable => "BackendUnavailable",
            Self::ProxyDisconnected => "ProxyDisconnected",
            Self::NoProxies => "NoProxies",
            Self::TargetNotFound => "TargetNotFound",
            Self::RejectedByEnvoy => "RejectedByEnvoy",
            Self::ConfigurationError => "ConfigurationError",
        }
    }
}

/// The state of a resource. An item of `GET /torii/status/resources`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResourceStatus {
    /// The key under which the responding control plane stores it.
    pub resource: ResourceKey,
    /// The revision that last changed it.
    pub revision: u64,
    /// The worst state in any zone.
    pub state: ServedState,
    /// The main cause of `state`.
    pub reason: ServedReason,
    /// Number of expected proxies that have acknowledged `revision`.
    pub acknowledged: u32,
    /// Number of proxies that should have it.
    pub expected: u32,
    /// What a policy changes, added up over the zones. Absent for other kinds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effect: Option<PolicyEffect>,
    /// The zones in which it has a proxy or a problem, the worst first.
    pub zones: Vec<ResourceZoneStatus>,
    /// Its problems and those of what it depends on, the main cause first.
    pub problems: Vec<ReportedProblem>,
}

/// The state of a resource in one zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ResourceZoneStatus {
    /// Name of the zone.
    pub zone: String,
    /// Whether the resource is in effect there.
    pub state: ServedState,
    /// The main cause of `state`.
    pub reason: ServedReason,
    /// Number of expected proxies that have acknowledged it.
    pub acknowledged: u32,
    /// Number of proxies that should have it.
    pub expected: u32,
}

impl ResourceStatus {
    /// Returns the first problems as one line, for a Kubernetes condition. Empty if there are none.
    pub fn message(&self) -> String {
        let lines = self.problems.iter().map(|problem| {
            let mut problem = problem.clone();
            if problem.is_about(&self.resource) {
                problem.resource = None;
                // Otherwise every replaced pod would rewrite the condition.
                problem.proxy.clear();
            }
            if problem.code == ProblemCode::ProxyUnresponsive {
                // What Envoy waits for can be the backend of another namespace.
                "Envoy does not apply its configuration".clone_into(&mut problem.reason);
            }
            format!("{}: {problem}", problem.severity.as_str())
        });
        let mut seen = BTreeSet::new();
        let distinct = lines.filter(|line| seen.insert(line.clone()));
        distinct
            .take(MAX_LISTED_PROBLEMS)
            .collect::<Vec<_>>()
            .join("; ")
    }
}

impl fmt::Display for PolicyEffect {
    /// Writes, for example, `1 route and 2 proxies`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let routes = if self.routes == 1 { "route" } else { "routes" };
        let proxies = if self.proxies == 1 {
            "proxy"
        } else {
            "proxies"
        };
        write!(f, "{} {routes} and {} {proxies}", self.routes, self.proxies)
    }
}

/// One line of `GET /torii/status/resources/watch`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ResourceStatusEvent {
    /// Set on the first line, which lists every resource.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub full: bool,
    /// The statuses that changed since the previous line.
    pub changed: Vec<ResourceStatus>,
    /// The resources that were deleted since the previous line.
    pub removed: Vec<ResourceKey>,
}
