//! The health of hostnames in each zone, and the drain of a zone (decision 046).

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use torii_resource::ResourceKey;
use torii_status_proto::status::v1 as wire;

use crate::known_or_default;

/// What a zone does with the requests to a hostname. The variants are ordered from best to worst.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "camelCase")]
pub enum HostnameState {
    /// Its health endpoint answers 200.
    Healthy,
    /// It answers 503, because the zone is drained. Requests are still served.
    Drained,
    /// It answers 503, and other zones serve the requests.
    FailingOver,
    /// There is no current report. Never counted as healthy.
    #[default]
    Unknown,
    /// It answers 503, and requests may fail.
    Unhealthy,
}

impl HostnameState {
    /// All states.
    pub const ALL: [Self; 5] = [
        Self::Healthy,
        Self::Drained,
        Self::FailingOver,
        Self::Unknown,
        Self::Unhealthy,
    ];

    /// Returns the name used in JSON, reports and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Drained => "drained",
            Self::FailingOver => "failingOver",
            Self::Unknown => "unknown",
            Self::Unhealthy => "unhealthy",
        }
    }
}

/// The health of one hostname in one zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostnameInZone {
    /// A hostname or wildcard of a gateway that has a GlobalTrafficPolicy.
    pub hostname: String,
    /// Name of the zone.
    pub zone: String,
    /// The worst state on any listener or gateway.
    #[serde(deserialize_with = "known_or_default")]
    pub state: HostnameState,
    /// The zones that serve the requests in the state `failingOver`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failover_zones: Vec<String>,
    /// Why the state is not `healthy` or `drained`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// The resources that a user must be allowed to read to see the entry.
    #[serde(skip)]
    pub resources: Vec<ResourceKey>,
}

impl HostnameInZone {
    /// Reads an entry of the report of `zone`.
    pub fn from_report(health: &wire::HostnameHealth, zone: &str) -> Self {
        Self {
            hostname: health.hostname.clone(),
            zone: zone.to_owned(),
            state: HostnameState::ALL
                .into_iter()
                .find(|state| state.as_str() == health.state)
                .unwrap_or_default(),
            failover_zones: health.failover_zones.clone(),
            reason: health.reason.clone(),
            resources: health
                .resources
                .iter()
                .map(|name| ResourceKey::new(&name.kind, &name.mesh, &name.name))
                .collect(),
        }
    }

    /// Describes the state for a table.
    pub fn summary(&self) -> String {
        match self.state {
            HostnameState::FailingOver => {
                format!("failing over to {}", self.failover_zones.join(", "))
            }
            state => state.as_str().to_owned(),
        }
    }
}

/// The hostnames of one gateway, as its zone reports them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GatewayHostnames {
    /// The IDs of the proxies that serve them.
    pub proxies: Vec<String>,
    /// Without regard to the state of the proxies or the zone.
    pub hostnames: Vec<HostnameInZone>,
}

/// A backend of a route that has no working endpoint in the zone that reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemoteBackend {
    /// The resource and the field that refer to it, for display.
    pub reference: String,
    /// A hostname of the route that has a health endpoint. May be empty.
    pub hostname: String,
    /// The other zones that get its traffic. Empty if it fails.
    pub zones: Vec<String>,
}

/// The drain that a zone has applied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedDrain {
    /// What the operator gave as the reason. May be empty.
    pub reason: String,
    /// Whether it was ordered at the global control plane.
    pub global: bool,
    /// Whether it was ordered in the zone, which the global control plane cannot undo.
    pub local: bool,
    /// When the zone's health endpoints began to answer 503.
    pub since: Timestamp,
    /// When its gateways begin to ask clients to reconnect.
    pub close_connections_at: Timestamp,
}

impl ReportedDrain {
    /// Describes the drain, to follow the name of its zone.
    pub fn summary(&self) -> String {
        let place = if self.local {
            " in its own context"
        } else {
            ""
        };
        let colon = if self.reason.is_empty() { "" } else { ": " };
        format!(
            "was drained{place} at {}, and asks clients to reconnect from {}{colon}{}",
            self.since, self.close_connections_at, self.reason
        )
    }
}

impl super::ReportedZone {
    /// Sets `drain`, `hostnames` and `remote_backends` from the zone's report, if it has one.
    #[must_use]
    pub fn with_hostnames(mut self, report: Option<&wire::HostnameReport>) -> Self {
        let Some(report) = report else {
            return self;
        };
        let time = |seconds| Timestamp::from_second(seconds).unwrap_or_default();
        self.drain = report.drain.as_ref().map(|drain| ReportedDrain {
            reason: drain.reason.clone(),
            global: drain.global,
            local: drain.local,
            since: time(drain.since_unix_s),
            close_connections_at: time(drain.close_connections_unix_s),
        });
        let hostname =
            |health: &wire::HostnameHealth| HostnameInZone::from_report(health, &self.name);
        let gateways = report.gateways.iter().map(|gateway| GatewayHostnames {
            proxies: gateway.proxies.clone(),
            hostnames: gateway.hostnames.iter().map(hostname).collect(),
        });
        self.hostnames = Some(gateways.collect());
        let backends = report.remote_backends.iter().map(|backend| RemoteBackend {
            reference: backend.reference.clone(),
            hostname: backend.hostname.clone(),
            zones: backend.zones.clone(),
        });
        self.remote_backends = backends.collect();
        self
    }
}
