//! The health endpoint of a virtual host, and the drain of a zone (decision 046).

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;

use torii_core::hostname::{covers, specificity};

use crate::{Endpoint, Gateway, RouteId, Source, Upstream, is_default};

/// Tells a global load balancer whether the zone can serve the hostnames of a virtual host. It is
/// answered before any route, and without any policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HealthEndpoint {
    /// The GlobalTrafficPolicy.
    pub source: Source,
    /// The exact path of the endpoint.
    pub path: Arc<str>,
    /// The share of the endpoints of each [probe cluster](RequiredRule::probe) that must be healthy, from
    /// 1 to 100.
    pub min_healthy_percent: u32,
    /// Whether the answer is 503 for all hostnames, because the zone is drained.
    #[serde(skip_serializing_if = "is_default")]
    pub is_drained: bool,
    /// For the host's own domain, and for each listed hostname that this covers.
    pub hostnames: BTreeMap<Arc<str>, HealthCondition>,
}

/// When a hostname is healthy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum HealthCondition {
    /// Never, for this reason.
    Unserved(String),
    /// While all these rules are.
    Requires(Vec<RequiredRule>),
}

/// The rule that serves a required path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RequiredRule {
    /// The required path.
    pub path: String,
    /// The match that serves it.
    pub route: RouteId,
    /// The clusters of its backends that have a weight, sorted. Empty if the gateway answers itself.
    #[serde(skip_serializing_if = "is_default")]
    pub clusters: Vec<Arc<str>>,
    /// Whether all backends are mesh services.
    #[serde(skip_serializing_if = "is_default")]
    pub is_in_mesh: bool,
    /// The cluster that has the local endpoints of all `clusters`, if there are any of those. It gets no
    /// requests, and checks its endpoints itself.
    #[serde(skip_serializing_if = "is_default")]
    pub probe: Option<Arc<str>>,
}

/// The drain of the proxies' zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Drain {
    /// What the operator gave as the reason. May be empty.
    pub reason: String,
    /// Whether it was ordered at the global control plane.
    pub is_global: bool,
    /// Whether it was ordered in the zone.
    pub is_local: bool,
    /// When the zone stored it, in Unix seconds.
    pub since: i64,
    /// When the proxies start to ask clients to reconnect, in Unix seconds.
    pub close_connections_at: i64,
}

impl Drain {
    /// The key in a gateway's runtime layer from which its agent reads `close_connections_at`.
    pub const RUNTIME_KEY: &str = "torii.drain.close_connections_at";
}

/// What the health endpoint answers for one hostname, as far as the control plane knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HealthAnswer {
    /// 200.
    Healthy,
    /// 503, because the zone is drained.
    Drained,
    /// 503.
    Unhealthy {
        /// The first cause.
        reason: String,
        /// The other zones that serve the required paths instead, sorted. Empty if any path fails.
        failover_zones: Vec<String>,
    },
}

impl HealthCondition {
    /// Returns the required rules.
    pub fn rules(&self) -> &[RequiredRule] {
        match self {
            Self::Unserved(_) => &[],
            Self::Requires(rules) => rules,
        }
    }
}

impl HealthEndpoint {
    /// The name of its routes in Envoy.
    pub const ROUTE: &str = "zone-health";

    /// Returns the hostnames in the order in which they are matched.
    pub fn by_specificity(&self) -> Vec<(&Arc<str>, &HealthCondition)> {
        let mut all: Vec<_> = self.hostnames.iter().collect();
        all.sort_by_key(|(name, _)| specificity(name));
        all
    }

    /// Returns the condition for the requests to a lowercase hostname of the virtual host.
    pub fn condition(&self, hostname: &str) -> Option<&HealthCondition> {
        let mut all = self.by_specificity().into_iter();
        let found = all.find(|(name, _)| covers(name, hostname));
        found.map(|(_, condition)| condition)
    }

    /// Returns the required rules of all hostnames.
    pub fn rules(&self) -> impl Iterator<Item = &RequiredRule> {
        self.hostnames.values().flat_map(HealthCondition::rules)
    }

    /// Predicts the answer for one of its conditions. `fails` says whether an endpoint of the cluster
    /// with a name is known to fail.
    pub fn answer(
        &self,
        condition: &HealthCondition,
        gateway: &Gateway,
        fails: impl Fn(&str, &Endpoint) -> bool,
    ) -> HealthAnswer {
        let rules = match condition {
            _ if self.is_drained => return HealthAnswer::Drained,
            HealthCondition::Unserved(reason) => {
                return HealthAnswer::Unhealthy {
                    reason: reason.clone(),
                    failover_zones: Vec::new(),
                };
            }
            HealthCondition::Requires(rules) => rules,
        };
        let failing = rules.iter().filter(|rule| rule.probe.is_some());
        let (reasons, zones): (Vec<_>, Vec<_>) = failing
            .filter_map(|rule| self.failure(rule, gateway, &fails))
            .unzip();
        let Some(reason) = reasons.into_iter().next() else {
            return HealthAnswer::Healthy;
        };
        let zones: Option<Vec<String>> = zones.into_iter().collect();
        let mut failover_zones = zones.unwrap_or_default();
        failover_zones.sort_unstable();
        failover_zones.dedup();
        HealthAnswer::Unhealthy {
            reason,
            failover_zones,
        }
    }

    /// Returns why a rule is not healthy, and the zone that serves its requests instead.
    fn failure(
        &self,
        rule: &RequiredRule,
        gateway: &Gateway,
        fails: &impl Fn(&str, &Endpoint) -> bool,
    ) -> Option<(String, Option<String>)> {
        let endpoints = rule.clusters.iter().flat_map(|cluster| {
            let endpoints = gateway.endpoints_of(cluster).into_iter();
            endpoints.map(move |endpoint| (cluster, endpoint))
        });
        let (local, others): (Vec<_>, Vec<_>) =
            endpoints.partition(|(_, endpoint)| endpoint.counts_for_health(&gateway.zone));
        let works = |(cluster, endpoint): &&(&Arc<str>, &Endpoint)| {
            !endpoint.is_disconnected() && !fails(cluster, endpoint)
        };
        let healthy = local.iter().filter(works).count();
        if healthy > 0 && healthy * 100 >= local.len() * self.min_healthy_percent as usize {
            return None;
        }
        let state = match (healthy, local.len()) {
            (_, 0) => "has no ready endpoint in this zone".to_owned(),
            (0, _) => "has no healthy endpoint in this zone".to_owned(),
            _ => format!(
                "has less than {} % healthy endpoints in this zone",
                self.min_healthy_percent
            ),
        };
        let remote = others
            .iter()
            .filter(works)
            .filter_map(|(cluster, endpoint)| {
                let zone = endpoint.zone().filter(|zone| *zone != &*gateway.zone)?;
                Some((priority(gateway, cluster, zone), zone))
            });
        let zone = if healthy == 0 { remote.min() } else { None };
        Some((
            format!("{}, which serves {}, {state}", rule.route, rule.path),
            zone.map(|(_, zone)| zone.to_owned()),
        ))
    }
}

impl Endpoint {
    /// The tag, with the value `true`, of a Service's endpoint whose pod is stopping.
    pub const TERMINATING_TAG: &str = "torii.io/terminating";

    /// Returns whether the health endpoints of the proxies in `zone` count the endpoint.
    pub fn counts_for_health(&self, zone: &str) -> bool {
        let is_local = zone.is_empty()
            || self
                .zone()
                .is_none_or(|endpoint_zone| endpoint_zone == zone);
        is_local && !self.tags.contains_key(Self::TERMINATING_TAG)
    }
}

/// Returns the priority of another zone in a cluster. Lower values are preferred.
fn priority(gateway: &Gateway, cluster: &str, zone: &str) -> Option<u32> {
    if let Upstream::External { endpoints, .. } = &gateway.clusters.get(cluster)?.upstream {
        let found = endpoints
            .iter()
            .find(|external| external.endpoint.zone() == Some(zone))?;
        return Some(found.failover_order);
    }
    let localities = gateway.endpoints.get(cluster)?.localities.as_ref()?;
    localities.priorities.get(zone).copied()
}
