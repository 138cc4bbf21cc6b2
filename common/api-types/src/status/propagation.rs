//! The request and the response of `/torii/propagation/{revision}`, which waits for a change.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use torii_resource::ResourceKey;

use super::{ReportedProblem, ReportedZone, ServedState};

/// Describes the change to wait for. Every field is optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct WaitRequest {
    /// The revision before the change. Default: the one before the requested revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
    /// The resources that were applied or deleted, including unchanged ones. Default: all that
    /// changed since `after`.
    pub resources: Vec<ResourceKey>,
    /// The `problems` of `GET /torii/status` before the change. With them, a new error in another
    /// resource fails the change too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_problems: Option<Vec<ReportedProblem>>,
    /// Whether a zone that would be skipped fails the change.
    pub require_all_zones: bool,
}

/// How far a change has got. A line is sent whenever that changes, until `settled` is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PropagationStatus {
    /// The requested revision.
    pub revision: u64,
    /// Epoch of the revision.
    #[serde(default)]
    pub epoch: u64,
    /// Whether the change is in effect.
    #[serde(default)]
    pub state: ServedState,
    /// Whether the change has succeeded: `state` is `Served`, or only the target of a policy is missing.
    pub done: bool,
    /// Whether waiting longer would not help.
    #[serde(default)]
    pub settled: bool,
    /// Whether any Envoy rejected part of the revision.
    pub rejected: bool,
    /// The errors say why `done` is not set, or not yet. Older errors of other resources are
    /// warnings here.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<ReportedProblem>,
    /// `ZONE MESH/NAME` of each proxy that the change selects and that has acknowledged it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub served_by: Vec<String>,
    /// Each zone, with the state of its proxies relative to the requested revision.
    pub zones: Vec<ReportedZone>,
}
