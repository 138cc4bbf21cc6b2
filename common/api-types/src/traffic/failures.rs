//! Query and response of `GET /torii/traffic/failures`.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::RouteName;

/// Selects recent failed requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct FailureQuery {
    /// Includes only the request with this `x-request-id`, even if it was refused.
    pub request_id: Option<String>,
    /// Includes only gateways with this resource name.
    pub gateway: Option<String>,
    /// Includes only routes with this resource name.
    pub route: Option<String>,
    /// Includes only this zone.
    pub zone: Option<String>,
    /// Also includes the requests that a gateway has refused, such as those without a route or credentials.
    #[param(required = false)]
    pub refused: bool,
    /// Returns only this many of the newest requests. Defaults to 30.
    pub limit: Option<u32>,
}

impl FailureQuery {
    /// Returns `limit`, or its default.
    pub fn limit(&self) -> usize {
        self.limit.unwrap_or(30) as usize
    }
}

/// Some of the requests that have failed in the last hour. A zone keeps them only in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailureList {
    /// Newest first.
    pub requests: Vec<RequestFailure>,
    /// The zones that have not answered. Their requests are missing.
    pub unknown_zones: Vec<String>,
}

/// A request that failed or was refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestFailure {
    /// When its zone learned of it, about a second after it ended.
    pub time: Timestamp,
    /// Its `x-request-id`.
    pub request_id: String,
    /// Name of the zone.
    pub zone: String,
    /// Mesh of the gateway's proxies.
    pub mesh: String,
    /// Resource name of the gateway.
    pub gateway: String,
    /// Name of the proxy.
    pub proxy: String,
    /// Port of the listener.
    pub listener: u32,
    /// Its method. This and the next two are empty if the zone has turned samples off.
    pub method: String,
    /// Its authority.
    pub host: String,
    /// Its path, without the query.
    pub path: String,
    /// The status of the response. 0 if the client got none.
    pub status: u32,
    /// The time until it ended.
    pub duration_ms: u64,
    /// `KIND/MESH/NAME/rule/N/match/N`, as `torii explain` shows it. Empty or a single word if it had no route.
    pub route: String,
    /// The address of its last endpoint. Empty if it had none.
    pub endpoint: String,
    /// The policies of the route that refuse requests for this cause, as of now.
    pub policies: Vec<FailurePolicy>,
    /// The cause as a constant, such as `CERTIFICATE_NAME`.
    pub code: String,
    /// The cause in words.
    pub cause: String,
    /// What to do about it.
    pub advice: String,
}

/// A policy that may have refused a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FailurePolicy {
    /// Its kind.
    pub kind: String,
    /// Its resource name.
    pub name: String,
}

impl RequestFailure {
    /// Returns the method, host and path on one line.
    pub fn request_line(&self) -> String {
        format!("{} {}{}", self.method, self.host, self.path)
            .trim()
            .to_owned()
    }

    /// Returns the route and the index of the rule in words. Empty if it had no route.
    pub fn rule(&self) -> String {
        match RouteName::parse(&self.route) {
            RouteName { kind: "", .. } => String::new(),
            RouteName {
                kind, name, rule, ..
            } => format!("{kind} {name} rule {rule}"),
        }
    }

    /// Returns what the request failed at: its policies, or else its endpoint.
    pub fn place(&self) -> String {
        if self.policies.is_empty() {
            return self.endpoint.clone();
        }
        let names: Vec<_> = self
            .policies
            .iter()
            .map(|policy| format!("{} {}", policy.kind, policy.name))
            .collect();
        names.join(", ")
    }
}
