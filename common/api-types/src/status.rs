//! The documents of `GET /torii/status` and `GET /torii/receipts/{revision}`: what the planes tell and the CLI reads.
//!
//! Data only; the planes fill them in.

mod sync_state;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use torii_auth::Validity;
use torii_proto::torii::status::v1 as wire;

pub use sync_state::{at_revision, is_settled};

/// Answer of `GET /torii/status`, at the global and in a zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// `global` or `zone`.
    pub role: String,
    /// Name of the node or zone that answers.
    pub name: String,
    /// Torii's version.
    pub version: String,
    /// Id of the cluster; empty while unknown.
    pub cluster_id: String,
    /// Grows with every restore from a backup.
    pub epoch: u64,
    /// Newest revision of the answering process's own store.
    pub revision: u64,
    /// Nodes of the global; in a zone its own store's.
    pub nodes: Vec<ReportedNode>,
    /// Every zone that is known: connected ones, and those that a Zone resource names.
    pub zones: Vec<ReportedZone>,
    /// Standing warnings of the process, e.g. a zone admitted without a token.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Problems of the control plane itself and of what only it knows of; those that zones tell are in `zones`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<ReportedProblem>,
    /// Of each sort of token and certificate the first to end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ends: Vec<NextExpiry>,
}

/// The first of its sort to end.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NextExpiry {
    /// Sort of token or certificate, e.g. `zone token`.
    pub what: String,
    /// Resource that has it, e.g. `Zone east`.
    pub of: String,
    /// Expiry.
    pub at: Timestamp,
}

/// A Secret, and where it is: an item of `GET /torii/secrets`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretPlacement {
    /// Mesh of the Secret.
    pub mesh: String,
    /// Name of the Secret.
    pub name: String,
    /// The zones that get it.
    pub zones: Vec<String>,
}

/// A node of a store's Raft group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportedNode {
    /// Node name.
    pub name: String,
    /// Peer address.
    pub address: String,
    /// Whether it votes.
    pub voter: bool,
    /// Whether the answering node believes it to be the leader.
    pub leader: bool,
    /// Whether the answering node hears from it; `None` = unknown.
    pub reachable: Option<bool>,
}

/// A zone as its global sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportedZone {
    /// Zone name.
    pub name: String,
    /// Connected now; `None` = unknown (not heard of since the answering node started).
    pub connected: Option<bool>,
    /// Whether it proved its name with a token.
    pub authenticated: bool,
    /// `torii` or `kuma`; empty while unknown.
    pub kind: String,
    /// Version of the zone's control plane.
    pub version: String,
    /// Global node that it is connected to.
    pub node: String,
    /// Cluster that it follows.
    pub cluster_id: String,
    /// Epoch of `revision`.
    pub epoch: u64,
    /// Everything up to here is durably stored in the zone.
    pub revision: u64,
    /// Why the zone refuses or holds what the global sends; empty when it does not.
    pub guard: String,
    /// Why the zone does not follow its global, in its own words, e.g. a full disk; empty while it does.
    #[serde(default)]
    pub error: String,
    /// Proxies of the zone.
    pub proxies: Vec<ReportedProxy>,
    /// Problems of its gateways: what they cannot serve, or serve otherwise than its writer may expect.
    pub problems: Vec<ReportedProblem>,
    /// From when until when its token is good; `None` without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Validity>,
    /// Digest of the authorities that it trusts as its global; empty while that has had only one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub authorities: String,
    /// While it is not connected: when and why its last connection ended, or it was not let in; empty while unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub ended: String,
    /// Start of its last connection, in milliseconds since 1970; 0 while unknown.
    #[serde(default, skip_serializing_if = "is_default")]
    pub connected_at_unix_ms: u64,
    /// End of that connection, in milliseconds since 1970; 0 while it lasts, or unknown.
    #[serde(default, skip_serializing_if = "is_default")]
    pub ended_at_unix_ms: u64,
}

/// State of a proxy with regard to a revision, or to everything that its zone has ([`ProxyState::of`] is the rule).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum ProxyState {
    /// Proxy whose zone is not heard of: never shown as fine.
    #[default]
    Unknown,
    /// Connected proxy whose Envoy has acknowledged everything. Only of these is "served" said.
    Acknowledged,
    /// Something is on its way, or waits.
    Pending,
    /// Proxy whose Envoy rejected something; the last good version stays.
    Rejected,
    /// Proxy that should serve and is not connected.
    Missing,
}

/// A proxy as its zone reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportedProxy {
    /// `mesh/name` of its Dataplane.
    pub id: String,
    /// Present state.
    pub state: ProxyState,
    /// Newest revision whose effect was sent.
    pub sent: u64,
    /// Everything up to here is acknowledged.
    pub acknowledged: u64,
    /// Envoy's words for what it rejected.
    pub rejections: Vec<ReportedRejection>,
    /// Why a part waits; empty otherwise.
    pub waiting: String,
    /// Envoy's version, empty while unknown.
    pub envoy_version: String,
    /// Why it is missing, or that its Envoy does not answer; empty when there is nothing to say.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Since when it is missing, in milliseconds since 1970; 0 = it is not, or its zone cannot tell.
    #[serde(default, skip_serializing_if = "is_default")]
    pub away_since_unix_ms: u64,
    /// Since when it is connected, in milliseconds since 1970; 0 = it is not, or its zone cannot tell.
    #[serde(default, skip_serializing_if = "is_default")]
    pub connected_since_unix_ms: u64,
}

/// Something that an Envoy rejected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportedRejection {
    /// Envoy's type URL.
    pub type_url: String,
    /// Names of the rejected resources.
    pub resources: Vec<String>,
    /// Envoy's own words.
    pub message: String,
    /// Revision that was being sent.
    pub revision: u64,
}

/// Severity of a problem for those who send requests.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Nothing is missing, but something has no effect, or will be missing soon.
    #[default]
    Notice,
    /// Some requests are not answered as they should be, or something small is left out.
    Degraded,
    /// A whole listener, gateway or service is not served.
    Outage,
}

/// Something that is not served as its writer may expect, or will not be soon.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportedProblem {
    /// Severity for those who send requests.
    #[serde(default)]
    pub severity: Severity,
    /// `MeshGatewayRoute default/edge-gateway-route`
    pub resource: String,
    /// Field path.
    pub field: String,
    /// Reason.
    pub reason: String,
    /// `mesh/name` of the proxy concerned, of several the first; empty when it concerns no proxy alone.
    pub proxy: String,
    /// Number of other proxies that it concerns as well.
    #[serde(default, skip_serializing_if = "is_default")]
    pub others: u32,
}

/// Answer of `GET /torii/receipts/{revision}`: one JSON line for each change, the last one with `done`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PropagationStatus {
    /// The revision asked for.
    pub revision: u64,
    /// Epoch of the revision; 0 from a global of an earlier version.
    #[serde(default)]
    pub epoch: u64,
    /// Whether there are proxies, and every proxy of every connected zone has the revision.
    pub done: bool,
    /// Some proxy's Envoy rejected something of it.
    pub rejected: bool,
    /// Zone by zone; a zone that is not connected is listed with its proxies unknown, and not waited for.
    pub zones: Vec<ReportedZone>,
}

impl From<wire::ProxyReport> for ReportedProxy {
    /// State of a proxy as its zone tells it; whether the zone itself is heard of is the caller's to know.
    fn from(report: wire::ProxyReport) -> Self {
        Self {
            state: ProxyState::of(&report),
            id: report.id,
            sent: report.sent,
            acknowledged: report.acknowledged,
            rejections: report
                .rejections
                .into_iter()
                .map(ReportedRejection::from)
                .collect(),
            waiting: report.waiting,
            envoy_version: report.envoy_version,
            reason: report.reason,
            away_since_unix_ms: report.away_since_unix_ms,
            connected_since_unix_ms: report.connected_since_unix_ms,
        }
    }
}

impl From<wire::Rejection> for ReportedRejection {
    fn from(rejection: wire::Rejection) -> Self {
        Self {
            type_url: rejection.type_url,
            resources: rejection.resources,
            message: rejection.message,
            revision: rejection.revision,
        }
    }
}

impl From<wire::Severity> for Severity {
    fn from(severity: wire::Severity) -> Self {
        match severity {
            wire::Severity::Notice => Self::Notice,
            wire::Severity::Degraded => Self::Degraded,
            wire::Severity::Outage => Self::Outage,
        }
    }
}

impl From<wire::Problem> for ReportedProblem {
    fn from(problem: wire::Problem) -> Self {
        let severity = problem.severity().into();
        let resource = if problem.mesh.is_empty() {
            format!("{} {}", problem.kind, problem.name)
        } else {
            format!("{} {}/{}", problem.kind, problem.mesh, problem.name)
        };
        Self {
            severity,
            resource,
            field: problem.field,
            reason: problem.reason,
            proxy: problem.proxy,
            others: problem.others,
        }
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
