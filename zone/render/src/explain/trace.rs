//! The answer: each step with what was chosen and why the others were not, and what is done in the end.
//!
//! For people and, written down by serde, for programs. Decides nothing.

use std::fmt;

use serde::{Deserialize, Serialize};

use torii_mesh::UpstreamView;
use torii_resource::tags::ZONE;

use crate::explain::request::GatewayRequest;
use crate::upstream::cluster::ClusterEndpoint;

/// Explanation of what a gateway does with a request, step by step.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    /// The proxy, `MESH/NAME`.
    pub proxy: String,
    /// MeshGateway of the proxy; none: it has no listeners.
    pub gateway: Option<String>,
    /// The request, as routes see it.
    pub request: NormalizedRequest,
    /// The Envoy listener, a port.
    pub listener: TraceStep,
    /// The filter chain, by the server name of TLS.
    pub filter_chain: TraceStep,
    /// The virtual host, by the Host header.
    pub virtual_host: TraceStep,
    /// The match of a rule of a route.
    pub route: RouteStep,
    /// Outcome of the request.
    pub outcome: RequestOutcome,
    /// Notes on whatever else is worth knowing: resources that are left out, headers that Envoy writes itself.
    pub notes: Vec<String>,
}

/// A request as routes see it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NormalizedRequest {
    /// `http` or `https`.
    pub scheme: String,
    /// Server name of TLS.
    pub server_name: Option<String>,
    /// Method.
    pub method: String,
    /// Host header.
    pub host: String,
    /// Path and query in canonical form; as given, when the request does not come that far.
    pub path: String,
}

impl NormalizedRequest {
    pub(super) fn of(request: &GatewayRequest) -> Self {
        Self {
            scheme: request.scheme().to_owned(),
            server_name: request.server_name.clone(),
            method: request.method.clone(),
            host: request.authority.clone(),
            path: request.target.clone(),
        }
    }
}

/// A candidate that was or was not chosen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Choice {
    /// Name of the candidate.
    pub name: String,
    /// Why, or why not.
    pub reason: String,
}

/// A step: what was chosen, and the others in their order. Both empty: the request did not come that far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceStep {
    /// Candidate that was chosen.
    pub chosen: Option<Choice>,
    /// All others.
    pub others: Vec<Choice>,
}

/// A match of a rule of a route.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteChoice {
    /// The resource.
    pub route: String,
    /// Position of the rule in it.
    pub rule: usize,
    /// Position of the match in the rule.
    pub r#match: usize,
    /// Condition of the match, in words.
    pub condition: String,
    /// Why it was chosen, or why not.
    pub reason: String,
}

/// The step that chooses a route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteStep {
    /// Match that was chosen.
    pub chosen: Option<RouteChoice>,
    /// All others, in the order in which Envoy looks at them.
    pub others: Vec<RouteChoice>,
}

/// Outcome of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum RequestOutcome {
    /// No connection is made, or it is closed.
    Closed {
        /// Why.
        reason: String,
    },
    /// The gateway answers by itself.
    Answered(LocalReply),
    /// A backend answers.
    Forwarded(Forwarded),
    /// The connection goes to a backend as it is, whatever is said on it: a TCP or TLS listener.
    Connected {
        /// Backends that connections go to, each with its share; by name of the cluster.
        backends: Vec<BackendTrace>,
    },
}

impl Default for RequestOutcome {
    fn default() -> Self {
        Self::Closed {
            reason: String::new(),
        }
    }
}

/// Author of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ResponseSource {
    /// A route says so.
    Route,
    /// The page of a virtual host that has no routes.
    Gateway,
    /// Envoy, by itself.
    Envoy,
}

/// An answer of the gateway itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LocalReply {
    /// Status code.
    pub status: u16,
    /// Author of the answer.
    pub by: ResponseSource,
    /// Why.
    pub reason: String,
    /// The Location header.
    pub location: Option<String>,
    /// Edits of the answer's headers.
    pub response_edits: Vec<EditTrace>,
}

impl LocalReply {
    pub(super) fn by_envoy(status: u16, reason: impl Into<String>) -> Self {
        Self {
            status,
            by: ResponseSource::Envoy,
            reason: reason.into(),
            location: None,
            response_edits: Vec::new(),
        }
    }
}

/// A request that goes to a backend.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Forwarded {
    /// Backends that the request may go to, each with its share; by name of the cluster.
    pub backends: Vec<BackendTrace>,
    /// Destination of a copy of the request.
    pub mirror: Option<MirrorTrace>,
    /// Host header that the backend gets.
    pub host: String,
    /// Path and query that the backend gets.
    pub path: String,
    /// Headers that the backend gets, beside those that Envoy adds by itself. Names in lower case.
    pub headers: Vec<HeaderLine>,
    /// Limits of the request: how long it may take, and what else.
    #[serde(default)]
    pub limits: Box<RequestLimits>,
    /// Edits that led to them.
    pub request_edits: Vec<EditTrace>,
    /// Edits of the headers of a backend's answer.
    pub response_edits: Vec<EditTrace>,
}

/// Limits of a request: how long it may take, and what else. Times are written as in policies; none: no limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RequestLimits {
    /// From the end of the request to the end of the answer.
    pub request_timeout: Option<String>,
    /// Without any byte, in either direction.
    pub stream_idle_timeout: Option<String>,
    /// Until there is a connection to an endpoint.
    pub connect_timeout: Option<String>,
    /// Number of times that the request is made again when it fails.
    pub retries: u32,
    /// For what, in Envoy's words.
    pub retry_on: Vec<String>,
    /// The same as for the request, for each try.
    pub per_try_timeout: Option<String>,
    /// Rate limit: how many requests there may be, and the policy that says so.
    pub rate: Option<String>,
    /// Faults that are injected, and the policy that says so.
    pub faults: Option<String>,
}

/// A backend of a route.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackendTrace {
    /// Envoy's cluster.
    pub cluster: String,
    /// The service; empty: none is named.
    pub service: String,
    /// Tags of the destination, as `key=value`.
    pub tags: Vec<String>,
    /// Weight.
    pub weight: u32,
    /// Share of the requests, in percent.
    pub percentage: f64,
    /// Number of endpoints.
    pub endpoints: usize,
    /// The endpoints.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<EndpointTrace>,
    /// Problem because of which nobody can answer, with the answer in their place; none: somebody can.
    pub problem: Option<BackendProblem>,
}

/// An endpoint of a backend.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EndpointTrace {
    /// Host and port.
    pub address: String,
    /// The other zone whose instances are behind it; empty: the own zone, or none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// Whether it takes connections; `None`: nobody can tell.
    pub answers: Option<bool>,
    /// Health of the endpoint, as the gateway's Envoy has told it; empty when nobody asked.
    pub health: String,
}

impl EndpointTrace {
    /// Trace of a backend that nobody has told anything of, for proxies that reach this.
    pub(super) fn of(stop: ClusterEndpoint<'_>, reach: &UpstreamView) -> Self {
        let zone = stop.tags.get(ZONE).filter(|zone| **zone != *reach.zone);
        Self {
            address: stop.address,
            zone: zone
                .filter(|_| !reach.zone.is_empty())
                .unwrap_or_default()
                .to_owned(),
            ..Self::default()
        }
    }
}

/// Why a backend cannot answer, and what Envoy answers in its place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackendProblem {
    /// The status; none where there are no requests: the connection is closed.
    pub status: Option<u16>,
    /// Why.
    pub reason: String,
    /// Edits of the answer's headers.
    pub response_edits: Vec<EditTrace>,
}

/// Destination of copies of requests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MirrorTrace {
    /// Envoy's cluster.
    pub cluster: String,
    /// The service.
    pub service: String,
    /// Share of the requests that are copied.
    pub percentage: f64,
}

/// Kind of a header's edit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum EditKind {
    /// Taken away.
    Remove,
    /// Set: whatever was there is replaced.
    Set,
    /// Added to what is there.
    Add,
    /// Added where there is none.
    Default,
    /// Left alone: the value would be empty.
    Skip,
}

/// An edit of a header.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditTrace {
    /// Kind of the edit.
    pub kind: EditKind,
    /// Name.
    pub name: String,
    /// Value for this request; Envoy's operators stand where only the response or the connection knows the value.
    pub value: Option<String>,
}

impl fmt::Debug for EditTrace {
    /// Without the value: it may come from a credential.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.kind, self.name)
    }
}

/// A line of headers.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeaderLine {
    /// Name.
    pub name: String,
    /// Value.
    pub value: String,
}

impl fmt::Debug for HeaderLine {
    /// Without the value: it may be a credential.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}
