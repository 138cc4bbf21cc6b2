//! Query and response of `GET /torii/traffic`, and the arithmetic of traffic counters
//! (decision 025).

mod counts;
mod failures;

use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use torii_resource::{ResourceKey, gateway_api};

pub use counts::{DURATION_BOUNDS_US, OUTCOMES, add_counts, count_request, outcome_label};
pub use failures::{FailureList, FailurePolicy, FailureQuery, RequestFailure};

/// The time between two reports of a zone, and between two points of a history.
pub const STEP: Duration = Duration::from_secs(5);
/// Number of steps over which rates and percentiles are computed.
pub const WINDOW_STEPS: usize = 6;
/// Number of steps in a full history.
pub const HISTORY_STEPS: usize = 120;
/// The route and backend of the requests that exceed a limit on the number of series.
pub const OTHER_SERIES: &str = "(other)";

/// What each row of a traffic report stands for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum TrafficLevel {
    /// A gateway.
    #[default]
    Gateway,
    /// A port of a gateway.
    Listener,
    /// One match of a route, on one port of a gateway.
    Route,
    /// A service that a gateway forwards to.
    Backend,
}

/// Selects and groups traffic counters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct TrafficQuery {
    /// What each row stands for.
    #[param(inline, required = false)]
    pub level: TrafficLevel,
    /// Includes only this mesh.
    pub mesh: Option<String>,
    /// Includes only gateways with this resource name.
    pub gateway: Option<String>,
    /// Includes only this zone.
    pub zone: Option<String>,
    /// Includes only routes with one of these resource names, separated by commas.
    pub route: Option<String>,
    /// Returns a row for each zone instead of their sum.
    #[param(required = false)]
    pub by_zone: bool,
    /// Adds the recent history to each gateway's row. Has no effect at other levels, or with `route`.
    #[param(required = false)]
    pub history: bool,
    /// Returns only this many of the busiest rows.
    pub limit: Option<u32>,
}

/// The recent traffic of gateways.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficReport {
    /// The time over which rates and percentiles are computed.
    pub window_seconds: u64,
    /// The time between two points of a history.
    pub step_seconds: u64,
    /// The selected zones, sorted by name.
    pub zones: Vec<TrafficZone>,
    /// Busiest first. Something that has had no request recently has no row.
    pub rows: Vec<TrafficRow>,
    /// Number of rows that `limit` removed.
    pub omitted: usize,
}

/// How current the counters of a zone are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficZone {
    /// Name of the zone.
    pub name: String,
    /// Whether the zone is not reporting. Its traffic is then unknown, not zero.
    pub stale: bool,
    /// When its last report arrived. Absent if there is none, as for a Kuma zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub updated_at: Option<Timestamp>,
    /// Age of that report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_seconds: Option<u64>,
}

/// What a row counts. Fields that the query does not group by are absent.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
pub struct TrafficKey {
    /// Mesh of the gateway's proxies.
    pub mesh: String,
    /// Resource name of the gateway.
    pub gateway: String,
    /// `MeshGateway` or `Gateway`.
    pub kind: String,
    /// Port of the listener.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listener: Option<u32>,
    /// `KIND/MESH/NAME/rule/N/match/N`, as `torii explain` shows it. Empty for requests without a
    /// route and for TCP connections. `(other)` for the routes beyond the zone's limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub route: Option<String>,
    /// Name of the service. Empty for requests that had none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backend: Option<String>,
    /// Name of the zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

/// The traffic of a gateway, listener, route or backend.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficRow {
    /// What is counted.
    #[serde(flatten)]
    pub key: TrafficKey,
    /// Requests per second within the window.
    pub rate: f64,
    /// Requests within the window.
    pub recent: OutcomeCounts,
    /// Absent if no HTTP request was completed within the window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency: Option<LatencyPercentiles>,
    /// Requests since the zones began to count them. Includes stale zones. Starts again when a zone
    /// control plane restarts.
    pub total: OutcomeCounts,
    /// One point per step, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history: Vec<TrafficPoint>,
    /// Whether every zone of this row is stale, so that it shows their last known values.
    pub stale: bool,
    /// The stale zones that had such traffic. Unless the row is `stale`, only `total` includes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stale_zones: Vec<String>,
}

/// Numbers of requests by how they ended. A TCP connection counts as one request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct OutcomeCounts {
    /// A backend responded with 1xx or 2xx, or accepted the TCP connection.
    pub success: u64,
    /// A backend or the route responded with 3xx.
    pub redirect: u64,
    /// A backend responded with 4xx.
    pub client_error: u64,
    /// A backend responded with 5xx.
    pub server_error: u64,
    /// Envoy responded with 404 because no route matched.
    pub no_route: u64,
    /// Envoy responded with 403 because the client has no permission.
    pub denied: u64,
    /// Envoy responded because of a rate limit.
    pub rate_limited: u64,
    /// Envoy responded with another 4xx, for example to a malformed request.
    pub rejected: u64,
    /// Envoy responded with 5xx, for example because the backend was unreachable or timed out, or
    /// the backend broke off its response.
    pub failed: u64,
    /// The client left before a response began.
    pub canceled: u64,
}

impl OutcomeCounts {
    /// Returns the number of all requests.
    pub fn requests(&self) -> u64 {
        let responses = [self.success, self.redirect, self.client_error];
        let local_replies = [self.no_route, self.denied, self.rate_limited, self.rejected];
        let all = responses
            .into_iter()
            .chain(local_replies)
            .chain([self.errors(), self.canceled]);
        all.fold(0, u64::saturating_add)
    }

    /// Returns the number of requests that a backend or Envoy answered with 5xx.
    pub fn errors(&self) -> u64 {
        self.server_error.saturating_add(self.failed)
    }
}

/// Times from the first byte of a request to the last byte of its response, in milliseconds,
/// estimated from a histogram.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LatencyPercentiles {
    /// The median.
    pub p50_ms: f64,
    /// The 95th percentile.
    pub p95_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
}

/// The traffic of one step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TrafficPoint {
    /// Requests within the step.
    pub counts: OutcomeCounts,
    /// Absent if no HTTP request was completed within the step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency: Option<LatencyPercentiles>,
}

/// Returns the key of the resource of a route. Its kind is empty if there is none.
pub fn route_key(mesh: &str, route: &str) -> ResourceKey {
    let RouteName { kind, name, .. } = RouteName::parse(route);
    ResourceKey::new(
        kind,
        if gateway_api::is_kind(kind) { "" } else { mesh },
        name,
    )
}

/// The parts of a route's name in Envoy, `KIND/MESH/NAME/rule/N/match/N`. A Gateway API route has
/// no mesh.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RouteName<'a> {
    /// Kind of the route resource.
    pub kind: &'a str,
    /// Name of the route resource.
    pub name: &'a str,
    /// Index of the rule.
    pub rule: &'a str,
    /// Index of the match in the rule.
    pub r#match: &'a str,
}

impl<'a> RouteName<'a> {
    /// Splits a name. One of another form, such as that of a route from a patch, is all `name`.
    pub fn parse(name: &'a str) -> Self {
        let parts = || {
            let (rest, r#match) = name.rsplit_once("/match/")?;
            let (rest, rule) = rest.rsplit_once("/rule/")?;
            let (kind, rest) = rest.split_once('/')?;
            let name = rest.split_once('/').map_or(rest, |(_mesh, name)| name);
            Some(Self {
                kind,
                name,
                rule,
                r#match,
            })
        };
        parts().unwrap_or_else(|| Self {
            name,
            ..Self::default()
        })
    }
}
