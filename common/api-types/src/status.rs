//! Response types of `GET /torii/status` and `GET /torii/propagation/{revision}`. The control
//! planes fill them in and the CLI reads them.

mod code;
mod collect;
mod hostname;
mod policy_effect;
mod problem;
mod propagation;
mod raft;
mod resource;
mod skew;
mod sync_state;
mod zone_kind;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use torii_auth::Validity;
use torii_resource::ResourceKey;
use torii_status_proto::status::v1 as wire;

use crate::rollout::RolloutZoneStatus;
use crate::{is_default, known_or_default};

pub use code::ProblemCode;
pub use collect::proxy_problems;
pub use hostname::{GatewayHostnames, HostnameInZone, HostnameState, RemoteBackend, ReportedDrain};
pub use policy_effect::{PolicyEffect, policy_effects};
pub use problem::{ProblemCategory, ReportedProblem, Severity, original_key, wire_name};
pub use propagation::{PropagationStatus, WaitRequest};
pub use raft::{NodeDisk, RaftTiming};
pub use resource::{
    ResourceStatus, ResourceStatusEvent, ResourceZoneStatus, ServedReason, ServedState, has_status,
};
pub use skew::product_version;
pub use sync_state::{at_revision, is_in_sync};
pub use zone_kind::ZoneKind;

/// Response to `GET /torii/status` on a global or zone control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// The type of the responding control plane.
    pub role: ControlPlaneRole,
    /// Name of the responding node or zone.
    pub name: String,
    /// Torii version.
    pub version: String,
    /// Version of the CLI, which adds it to its output. Empty in a response.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub client_version: String,
    /// The cluster version, which selects the formats that the global nodes write. 0 on a zone.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cluster_version: u32,
    /// Cluster id. Empty if not yet known.
    pub cluster_id: String,
    /// Store epoch, which increases with every restore from a backup.
    pub epoch: u64,
    /// Latest revision in the responding process's store.
    pub revision: u64,
    /// Raft members of the responding control plane's store.
    pub nodes: Vec<ReportedNode>,
    /// Failure tolerance, round-trip times, commit latency and elections. Absent on a zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft: Option<RaftTiming>,
    /// Time of the last manual or scheduled backup. Absent on a zone, and if there has been none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_backup: Option<Timestamp>,
    /// All known zones: those that are connected and those that have a Zone resource.
    pub zones: Vec<ReportedZone>,
    /// Persistent warnings, such as a zone that was admitted without a token.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// All errors and warnings, errors first. It includes `warnings` and the problems of `zones`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<ReportedProblem>,
    /// The next token or certificate of each kind to expire.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expirations: Vec<NextExpiry>,
    /// The Gateways of Gateway API, once for each zone that should serve them. The global control
    /// plane lists only those that were written there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gateways: Vec<crate::gateway_api::GatewayInZone>,
    /// The health of each hostname that has a health endpoint, sorted by hostname and zone. A zone that
    /// is known not to serve a hostname has no entry for it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hostnames: Vec<HostnameInZone>,
}

/// The type of a control plane.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ControlPlaneRole {
    /// A node of the global control plane.
    #[default]
    Global,
    /// A zone control plane.
    Zone,
}

impl ControlPlaneRole {
    /// Returns the name used in JSON and output.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Global => "global",
            Self::Zone => "zone",
        }
    }
}

/// The next credential of one kind to expire.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NextExpiry {
    /// Kind of token or certificate, such as `zone token`.
    pub kind: String,
    /// Resource that holds it, such as `Zone east`.
    pub owner: String,
    /// The key of `owner`, if that is a resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<ResourceKey>,
    /// Expiration time.
    pub expires_at: Timestamp,
}

/// The zones that receive a Secret. An item of `GET /torii/secrets`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SecretPlacement {
    /// `Secret`, `TLSSecret` or `OpaqueSecret`.
    pub kind: String,
    /// Mesh of a `Secret`. Empty for the other kinds.
    pub mesh: String,
    /// Name of the Secret.
    pub name: String,
    /// Zones that the Secret is synced to.
    pub zones: Vec<String>,
}

/// A node of a store's Raft group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedNode {
    /// Node name.
    pub name: String,
    /// Peer address.
    pub address: String,
    /// Whether the node is a voter.
    pub voter: bool,
    /// Whether the responding node considers it the leader.
    pub leader: bool,
    /// Whether the responding node can reach it. `None` if unknown.
    pub reachable: Option<bool>,
    /// Whether its disk accepts writes.
    #[serde(default, deserialize_with = "known_or_default")]
    pub disk: NodeDisk,
    /// Torii version. Empty if unknown.
    #[serde(default)]
    pub version: String,
    /// The newest cluster version that the node supports. 0 if unknown.
    #[serde(default)]
    pub max_cluster_version: u32,
}

/// Status of a zone as seen by the global control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedZone {
    /// Zone name.
    pub name: String,
    /// Whether the zone is connected. `None` if there has been no report since the responding node
    /// started.
    pub connected: Option<bool>,
    /// Whether the zone authenticated with a token.
    pub authenticated: bool,
    /// The product that the zone's control plane runs.
    pub kind: ZoneKind,
    /// Version of the zone's control plane.
    pub version: String,
    /// Global node that the zone is connected to.
    pub node: String,
    /// Id of the cluster that the zone syncs from.
    pub cluster_id: String,
    /// Epoch of `revision`.
    pub epoch: u64,
    /// The zone has durably stored all changes up to this revision.
    pub revision: u64,
    /// Why the zone rejects updates from the global control plane or holds them for approval, or
    /// why a Kuma zone is held. Otherwise empty.
    pub fence_reason: String,
    /// Sync error reported by the zone, such as a full disk. Empty while the sync works.
    #[serde(default)]
    pub error: String,
    /// The nodes of the zone. Empty if it runs without `--raft`, or if its report is not current.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<ReportedNode>,
    /// Proxies of the zone.
    pub proxies: Vec<ReportedProxy>,
    /// Configuration that the zone's gateways cannot serve, or serve differently than its author
    /// may expect.
    pub problems: Vec<ReportedProblem>,
    /// Validity period of the zone's token. `None` without a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Validity>,
    /// Digest of the CA bundle with which the zone verifies the global control plane. Empty until
    /// the first CA rotation.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub trust_bundle_digest: String,
    /// When and why a disconnected zone's last connection ended or was rejected. Empty if unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub disconnect_reason: String,
    /// Start of the last connection, in milliseconds since the Unix epoch. 0 if unknown.
    #[serde(default, skip_serializing_if = "is_default")]
    pub connected_at_unix_ms: u64,
    /// End of the last connection, in milliseconds since the Unix epoch. 0 if still connected or
    /// unknown.
    #[serde(default, skip_serializing_if = "is_default")]
    pub disconnected_at_unix_ms: u64,
    /// The proxies of a Kuma zone, under their names on the global control plane. They say nothing
    /// about revisions, so only `kumactl inspect` shows them.
    #[serde(skip)]
    pub kuma_proxies: Vec<ReportedProxy>,
    /// What a Kuma zone has subscribed to.
    #[serde(skip)]
    pub kuma_support: Option<wire::KumaSupport>,
    /// What each policy changes, by its key in the zone. A policy that changes nothing has no entry.
    #[serde(skip)]
    pub policy_effects: BTreeMap<ResourceKey, PolicyEffect>,
    /// The drain that the zone last reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<ReportedDrain>,
    /// What the zone last reported about its hostnames. `None` if it has not reported, or cannot be
    /// drained.
    #[serde(skip)]
    pub hostnames: Option<Vec<GatewayHostnames>>,
    /// The backends for which the zone relies on other zones.
    #[serde(skip)]
    pub remote_backends: Vec<RemoteBackend>,
    /// What the zone last reported about rollouts. `None` if it has not reported.
    #[serde(skip)]
    pub rollouts: Option<Vec<RolloutZoneStatus>>,
}

impl ReportedZone {
    /// Sets `rollouts`, and the `rollout` of each canary.
    #[must_use]
    pub fn with_rollouts(mut self, rollouts: Option<Vec<RolloutZoneStatus>>) -> Self {
        let canaries: BTreeMap<_, _> = rollouts
            .iter()
            .flatten()
            .flat_map(|report| report.canaries.iter().map(|id| (id, &report.rollout)))
            .collect();
        for proxy in &mut self.proxies {
            proxy.rollout = canaries.get(&proxy.id).map(ToString::to_string);
        }
        Self { rollouts, ..self }
    }
}

/// Sync state of a proxy, relative to one revision or to everything that its zone has stored.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    ToSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum ProxyState {
    /// The proxy's zone is not reporting. Never counted as healthy.
    #[default]
    Unknown,
    /// Connected, and Envoy has acknowledged everything.
    Acknowledged,
    /// An update is in flight or waiting to be sent.
    Pending,
    /// Envoy rejected an update and keeps the last known good configuration.
    Rejected,
    /// Expected to serve traffic, but not connected.
    Disconnected,
}

/// Status of a proxy as reported by its zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedProxy {
    /// `mesh/name` of its Dataplane.
    pub id: String,
    /// Current sync state.
    #[serde(deserialize_with = "known_or_default")]
    pub state: ProxyState,
    /// Latest revision whose configuration was sent.
    pub sent: u64,
    /// Envoy has acknowledged all changes up to this revision.
    pub acknowledged: u64,
    /// Updates that Envoy rejected.
    pub rejections: Vec<ReportedRejection>,
    /// Why an xDS resource is pending. Empty if none is.
    pub pending_reason: String,
    /// Envoy version. Empty if unknown.
    pub envoy_version: String,
    /// Version of `torii dp run`, or `kuma-dp VERSION`. Empty if unknown.
    #[serde(default)]
    pub agent_version: String,
    /// Why the proxy is disconnected, or a note that Envoy is unresponsive. Otherwise empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// When the proxy disconnected, in milliseconds since the Unix epoch. 0 if it is connected or
    /// the time is unknown.
    #[serde(default, skip_serializing_if = "is_default")]
    pub disconnected_since_unix_ms: u64,
    /// When the proxy connected, in milliseconds since the Unix epoch. 0 if it is disconnected or
    /// the time is unknown.
    #[serde(default, skip_serializing_if = "is_default")]
    pub connected_since_unix_ms: u64,
    /// What the proxy does.
    #[serde(default, deserialize_with = "known_or_default")]
    pub r#type: ReportedProxyType,
    /// The Kubernetes namespace of its Gateway, or else of its Dataplane. Empty if it has none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// The services of its inbounds or its gateway.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<String>,
    /// The tags of each inbound, or of its gateway. Omitted for a sidecar that has no problem.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<BTreeMap<String, String>>,
    /// The MeshGateway that it serves, if it is a builtin gateway that one selects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<ReportedGateway>,
    /// The rollout whose candidate it serves. Absent if it serves the stored resources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<String>,
    /// Response counts and certificate. Only `kumactl inspect` shows them.
    #[serde(skip)]
    pub activity: wire::ProxyActivity,
}

/// The role of a proxy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ReportedProxyType {
    /// A proxy next to an application.
    #[default]
    Sidecar,
    /// A gateway that a MeshGateway configures.
    BuiltinGateway,
    /// The proxy next to another product's gateway.
    DelegatedGateway,
    /// A zone ingress.
    Ingress,
    /// A zone egress.
    Egress,
}

/// The MeshGateway that a builtin gateway serves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReportedGateway {
    /// Name of the MeshGateway in the proxy's zone.
    pub name: String,
    /// In the order of `conf.listeners`.
    pub listeners: Vec<ReportedListener>,
    /// The state of the gateway in the proxy's zone.
    #[serde(default)]
    pub state: ServedState,
}

/// A listener of a builtin gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReportedListener {
    /// The port that it listens on.
    #[serde(default)]
    pub port: u32,
    /// The merged tags of the proxy, the MeshGateway and the listener, which routes select.
    pub tags: BTreeMap<String, String>,
    /// Names of the Secrets that hold its certificates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
}

/// An xDS update that Envoy rejected (a NACK).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedRejection {
    /// xDS type URL.
    pub type_url: String,
    /// Names of the rejected resources.
    pub resources: Vec<String>,
    /// Envoy's error detail.
    pub message: String,
    /// Revision that was being sent.
    pub revision: u64,
    /// Whether Envoy has accepted the same version without its logs and tracing.
    #[serde(default)]
    pub is_served_without_logs: bool,
}

impl From<wire::ProxyReport> for ReportedProxy {
    /// Converts a zone's report. The caller must account for the zone itself being disconnected.
    fn from(report: wire::ProxyReport) -> Self {
        Self {
            state: ProxyState::from_report(&report),
            r#type: match report.r#type() {
                wire::ProxyType::Sidecar => ReportedProxyType::Sidecar,
                wire::ProxyType::BuiltinGateway => ReportedProxyType::BuiltinGateway,
                wire::ProxyType::DelegatedGateway => ReportedProxyType::DelegatedGateway,
                wire::ProxyType::Ingress => ReportedProxyType::Ingress,
                wire::ProxyType::Egress => ReportedProxyType::Egress,
            },
            services: report.services,
            tags: report.tags.into_iter().map(|set| set.tags).collect(),
            gateway: report.gateway.map(ReportedGateway::from),
            rollout: None,
            id: report.id,
            sent: report.sent,
            acknowledged: report.acknowledged,
            rejections: report
                .rejections
                .into_iter()
                .map(ReportedRejection::from)
                .collect(),
            pending_reason: report.pending_reason,
            envoy_version: report.envoy_version,
            agent_version: report.agent_version,
            namespace: report.namespace,
            reason: report.reason,
            disconnected_since_unix_ms: report.disconnected_since_unix_ms,
            connected_since_unix_ms: report.connected_since_unix_ms,
            activity: report.activity.unwrap_or_default(),
        }
    }
}

impl From<wire::ServedGateway> for ReportedGateway {
    fn from(gateway: wire::ServedGateway) -> Self {
        let listeners = gateway.listeners.into_iter().map(
            |wire::ServedListener {
                 tags,
                 secrets,
                 port,
             }| ReportedListener {
                port,
                tags,
                secrets,
            },
        );
        Self {
            name: gateway.name,
            listeners: listeners.collect(),
            state: ServedState::Unknown,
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
            is_served_without_logs: rejection.is_served_without_logs,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `make test-upgrade` has no rejection.
    #[test]
    fn reads_rejection_from_older_control_plane() {
        let text = r#"{"typeUrl": "", "resources": [], "message": "invalid", "revision": 7}"#;
        let rejection: ReportedRejection = serde_json::from_str(text).unwrap();
        assert!(!rejection.is_served_without_logs);
    }
}
