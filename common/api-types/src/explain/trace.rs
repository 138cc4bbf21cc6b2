//! Result types of an explanation: what each step selected, why the alternatives were not selected,
//! and the outcome.
//!
//! These types are shown to users and serialized as JSON.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::explain::request::GatewayRequest;

/// Step-by-step explanation of how a gateway handles a request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    /// The zone of the proxy, if the global control plane chose it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// The proxy, as `MESH/NAME`.
    pub proxy: String,
    /// The rollout whose candidate the proxy serves. Absent if it serves the stored resources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<String>,
    /// The proxy's MeshGateway. `None` means that the proxy has no listeners.
    pub gateway: Option<String>,
    /// The request as route matching sees it.
    pub request: NormalizedRequest,
    /// Selection of the Envoy listener, by port.
    pub listener: TraceStep,
    /// Selection of the filter chain, by SNI.
    pub filter_chain: TraceStep,
    /// Selection of the virtual host, by the Host header.
    pub virtual_host: TraceStep,
    /// Selection of the route, rule and match.
    pub route: RouteStep,
    /// The edge policies of the request, in the order in which they see it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<PolicyTrace>,
    /// Outcome of the request.
    pub outcome: RequestOutcome,
    /// Additional notes, such as omitted resources and headers that Envoy sets itself.
    pub notes: Vec<String>,
}

/// A request as route matching sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NormalizedRequest {
    /// `http` or `https`.
    pub scheme: String,
    /// SNI of the TLS handshake.
    pub server_name: Option<String>,
    /// HTTP method.
    pub method: String,
    /// Host header.
    pub host: String,
    /// Normalized path and query. Unmodified if the request fails before normalization.
    pub path: String,
}

impl NormalizedRequest {
    /// Describes a request before normalization.
    pub fn from_request(request: &GatewayRequest) -> Self {
        Self {
            scheme: request.scheme().to_owned(),
            server_name: request.server_name.clone(),
            method: request.method.clone(),
            host: request.authority.clone(),
            path: request.target.clone(),
        }
    }
}

/// A candidate of a selection step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Choice {
    /// Name of the candidate.
    pub name: String,
    /// Why the candidate was or was not selected.
    pub reason: String,
}

/// The result of a selection step. Both fields are empty if the request did not reach the step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TraceStep {
    /// The selected candidate.
    pub chosen: Option<Choice>,
    /// The other candidates, in order.
    pub others: Vec<Choice>,
}

/// One match of a route rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RouteChoice {
    /// The route resource.
    pub route: String,
    /// Index of the rule in the route.
    pub rule: usize,
    /// Index of the match in the rule.
    pub r#match: usize,
    /// Human-readable match conditions.
    pub condition: String,
    /// Why the match was or was not selected.
    pub reason: String,
}

/// The result of route selection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RouteStep {
    /// The selected match.
    pub chosen: Option<RouteChoice>,
    /// The other matches, in Envoy's matching order.
    pub others: Vec<RouteChoice>,
}

/// One part of an edge policy, and what it does with the request. It contains no credential.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicyTrace {
    /// The policy, as `KIND NAME`. Empty if the rule itself or several policies cause the effect.
    pub policy: String,
    /// What the policy requires or does.
    pub effect: String,
    /// What that means for this request.
    pub result: PolicyResult,
    /// The reason for the result. Empty if the effect says it all.
    pub reason: String,
}

/// What an edge policy does with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum PolicyResult {
    /// It takes effect, and refuses no request.
    Applies,
    /// The request meets it.
    Passes,
    /// It depends on something that is not known here. The outcome assumes that the request passes.
    NotChecked,
    /// It refuses the request.
    Denies,
    /// An earlier policy answers the request.
    NotReached,
    /// Another policy sets the field.
    Overridden,
    /// A value from a later version of Torii.
    #[serde(other)]
    Unknown,
}

impl fmt::Display for PolicyResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Applies => "applies",
            Self::Passes => "passes",
            Self::NotChecked => "not checked",
            Self::Denies => "denies",
            Self::NotReached => "not reached",
            Self::Overridden => "overridden",
            Self::Unknown => "unknown",
        })
    }
}

/// Outcome of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum RequestOutcome {
    /// The connection is refused or closed.
    Closed {
        /// Why the connection fails.
        reason: String,
    },
    /// The configuration that should handle the request is not in effect, so the response is
    /// unknown.
    NotServed {
        /// The cause and the fix.
        reason: String,
    },
    /// The gateway responds without contacting a backend.
    Answered(LocalReply),
    /// The request is forwarded to a backend.
    Forwarded(Forwarded),
    /// A TCP or TLS listener proxies the connection to a backend without inspecting it.
    Connected {
        /// The backends with their traffic shares, ordered by cluster name.
        backends: Vec<BackendTrace>,
    },
    /// A value from a later version of Torii.
    #[serde(other)]
    Unknown,
}

impl Default for RequestOutcome {
    fn default() -> Self {
        Self::Closed {
            reason: String::new(),
        }
    }
}

impl RequestOutcome {
    /// Returns the backends that the request can reach.
    pub fn backends(&self) -> &[BackendTrace] {
        match self {
            Self::Forwarded(Forwarded { backends, .. }) | Self::Connected { backends } => backends,
            Self::Closed { .. } | Self::NotServed { .. } | Self::Answered(_) | Self::Unknown => &[],
        }
    }

    /// Like [`Self::backends`], for changing them.
    pub fn backends_mut(&mut self) -> &mut [BackendTrace] {
        match self {
            Self::Forwarded(Forwarded { backends, .. }) | Self::Connected { backends } => backends,
            Self::Closed { .. } | Self::NotServed { .. } | Self::Answered(_) | Self::Unknown => {
                &mut []
            }
        }
    }

    /// Returns `true` if a route responds itself, or at least one of its backends can.
    pub fn is_served(&self) -> bool {
        let mut backends = self.backends().iter();
        matches!(self, Self::Answered(reply) if reply.by == ResponseSource::Route && reply.status < 500)
            || backends.any(|backend| backend.problem.is_none())
    }
}

/// The origin of a local reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ResponseSource {
    /// A route, such as a redirect.
    Route,
    /// An edge policy that refuses the request.
    Policy,
    /// The default page of a virtual host without routes.
    Gateway,
    /// Envoy's built-in behavior.
    Envoy,
    /// A value from a later version of Torii.
    #[serde(other)]
    Unknown,
}

/// A response that the gateway generates itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalReply {
    /// HTTP status code.
    pub status: u16,
    /// Origin of the response.
    pub by: ResponseSource,
    /// Why this response is sent.
    pub reason: String,
    /// The Location header.
    pub location: Option<String>,
    /// Mutations of the response headers.
    pub response_edits: Vec<EditTrace>,
}

impl LocalReply {
    /// Creates a reply that Envoy generates without a route.
    pub fn by_envoy(status: u16, reason: impl Into<String>) -> Self {
        Self {
            status,
            by: ResponseSource::Envoy,
            reason: reason.into(),
            location: None,
            response_edits: Vec::new(),
        }
    }
}

/// A request that is forwarded to a backend.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Forwarded {
    /// The backends with their traffic shares, ordered by cluster name.
    pub backends: Vec<BackendTrace>,
    /// Where the request is mirrored to, if anywhere.
    pub mirror: Option<MirrorTrace>,
    /// Host header that the backend receives.
    pub host: String,
    /// Path and query that the backend receives.
    pub path: String,
    /// Headers that the backend receives, with lowercase names. Excludes those that Envoy adds
    /// itself.
    pub headers: Vec<HeaderLine>,
    /// Timeouts, retries, rate limit and fault injection.
    #[serde(default)]
    pub limits: Box<RequestLimits>,
    /// Mutations of the request headers.
    pub request_edits: Vec<EditTrace>,
    /// Mutations of the response headers.
    pub response_edits: Vec<EditTrace>,
}

/// Timeouts, retries, rate limit and fault injection of a request. Durations use policy syntax, and
/// `None` means no limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestLimits {
    /// Maximum time from the end of the request to the end of the response.
    pub request_timeout: Option<String>,
    /// Maximum time without data in either direction.
    pub stream_idle_timeout: Option<String>,
    /// Maximum time to connect to an endpoint.
    pub connect_timeout: Option<String>,
    /// Maximum number of retries.
    pub retries: u32,
    /// Envoy's `retry_on` conditions.
    pub retry_on: Vec<String>,
    /// Timeout of each attempt.
    pub per_try_timeout: Option<String>,
    /// Description of the rate limit and the policy that sets it.
    pub rate: Option<String>,
    /// Description of the injected faults and the policy that sets them.
    pub faults: Option<String>,
    /// Descriptions of the request hash, and of the circuit breakers, health checks and load
    /// balancing that targetRef policies give the backends.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub upstream: Vec<String>,
    /// The items of targetRef policies that set these values, each with its fields that apply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub set_by: Vec<String>,
}

/// A backend of a route.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackendTrace {
    /// Name of the Envoy cluster.
    pub cluster: String,
    /// Name of the service. Empty if the destination has no service tag.
    pub service: String,
    /// Tags of the destination, as `key=value`.
    pub tags: Vec<String>,
    /// Relative weight among the route's backends.
    pub weight: u32,
    /// Share of the requests, in percent.
    pub percentage: f64,
    /// Number of endpoints.
    pub endpoints: usize,
    /// Address and health of each endpoint.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<EndpointTrace>,
    /// The zone that would serve a request now, because no local endpoint can. Empty otherwise.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// Why requests to this backend fail, or `None` if it can serve them.
    pub problem: Option<BackendProblem>,
    /// Set if the backend is a cross-mesh gateway, which routes the request again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<CrossMeshTrace>,
}

/// The cross-mesh listener that a request is sent to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CrossMeshTrace {
    /// Mesh of the MeshGateway.
    pub mesh: String,
    /// Name of the MeshGateway.
    pub name: String,
    /// Port of the listener.
    pub port: u16,
    /// A zone that runs the gateway, preferably the client's. Empty if there are no zones.
    pub zone: String,
}

/// An endpoint of a backend.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EndpointTrace {
    /// Host and port.
    pub address: String,
    /// The remote zone that this endpoint forwards to. Empty for the local zone or if there is no
    /// zone.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// Whether the endpoint accepts connections. `None` if unknown.
    pub answers: Option<bool>,
    /// Health as reported by the gateway's Envoy. Empty if it was not queried.
    pub health: String,
}

/// Why a backend cannot serve a request, and how Envoy responds instead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackendProblem {
    /// HTTP status code. `None` if the connection is closed or the response is unknown.
    pub status: Option<u16>,
    /// Cause of the failure.
    pub reason: String,
    /// Mutations of the response headers.
    pub response_edits: Vec<EditTrace>,
}

impl BackendProblem {
    /// Creates a problem that does not determine the response.
    pub fn new(reason: impl Into<String>) -> Self {
        Self {
            status: None,
            reason: reason.into(),
            response_edits: Vec::new(),
        }
    }
}

/// Destination of mirrored requests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MirrorTrace {
    /// Name of the Envoy cluster.
    pub cluster: String,
    /// Name of the service.
    pub service: String,
    /// Share of the requests that are mirrored, in percent.
    pub percentage: f64,
}

/// Kind of header mutation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum EditKind {
    /// Removes the header.
    Remove,
    /// Replaces any existing values.
    Set,
    /// Appends to any existing values.
    Add,
    /// Adds the header only if it is absent.
    Default,
    /// Does nothing, because the value would be empty.
    Skip,
    /// A value from a later version of Torii.
    #[serde(other)]
    Unknown,
}

/// An evaluated header mutation.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EditTrace {
    /// Kind of mutation.
    pub kind: EditKind,
    /// Header name.
    pub name: String,
    /// Value for this request. Format operators that depend on the response or the connection are
    /// left unexpanded.
    pub value: Option<String>,
}

impl fmt::Debug for EditTrace {
    /// Omits the value, which can be derived from a credential.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.kind, self.name)
    }
}

/// A header name and value.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HeaderLine {
    /// Header name.
    pub name: String,
    /// Header value.
    pub value: String,
}

impl fmt::Debug for HeaderLine {
    /// Omits the value, which can be a credential.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}
