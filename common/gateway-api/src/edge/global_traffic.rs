//! Resolves a GlobalTrafficPolicy, and decides which of several applies.

use std::cmp::Reverse;
use std::sync::Arc;

use torii_ir::Source;
use torii_resource::edge::{self as spec, Failover, ZoneList};
use torii_resource::hostname;

use super::{AttachedPolicy, PolicyContent, PolicyLevel};

/// A valid GlobalTrafficPolicy, with its defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GlobalTraffic {
    /// The policy's `spec`.
    pub source: Source,
    /// The path of the health endpoint.
    pub health_path: Arc<str>,
    /// From 1 to 100.
    pub min_healthy_percent: u32,
    /// The listed hostnames in lowercase, the most specific first, each with its required paths.
    pub required_paths: Vec<(Arc<str>, Vec<String>)>,
    /// `None` if the policy has no `failover`.
    pub failover: Option<Failover>,
}

impl GlobalTraffic {
    /// The kind of the policy.
    pub const KIND: &str = "GlobalTrafficPolicy";

    pub(super) fn new(spec: spec::GlobalTrafficPolicy, source: Source) -> Self {
        let health = spec.health.unwrap_or_default();
        let hosts = health.hosts.into_iter();
        let mut required_paths: Vec<(Arc<str>, _)> = hosts
            .filter_map(|host| Some((hostname::normalize(&host.hostname)?.into(), host.requires)))
            .collect();
        required_paths.sort_by(|(left, _), (right, _)| {
            hostname::specificity(left).cmp(&hostname::specificity(right))
        });
        let path = health.path.as_deref();
        Self {
            source,
            health_path: path.unwrap_or(spec::HealthEndpoint::DEFAULT_PATH).into(),
            min_healthy_percent: health.min_healthy_percent.unwrap_or(1),
            required_paths,
            failover: spec.failover,
        }
    }

    /// Returns the policy of the gateway among those of a listener or rule: the oldest valid one.
    pub fn of_gateway<'a>(
        attached: impl IntoIterator<Item = &'a AttachedPolicy>,
    ) -> Option<&'a Arc<Self>> {
        let on_gateway = attached
            .into_iter()
            .filter(|attached| attached.level == PolicyLevel::Gateway);
        let valid = on_gateway
            .filter_map(|attached| Some((&attached.policy.precedence, Self::of(attached)?)));
        let oldest = valid.min_by_key(|(precedence, _)| *precedence);
        oldest.map(|(_, policy)| policy)
    }

    /// Returns the policy of a rule's route among `attached`, valid or not: the most specific, and then
    /// the oldest.
    pub fn of_rule<'a>(
        attached: impl IntoIterator<Item = &'a AttachedPolicy>,
    ) -> Option<&'a AttachedPolicy> {
        let on_route = attached.into_iter().filter(|attached| {
            attached.policy.kind == Self::KIND && attached.level.owner() == PolicyLevel::Route
        });
        on_route.min_by_key(|attached| (Reverse(attached.level), &attached.policy.precedence))
    }

    /// Returns the content of a valid GlobalTrafficPolicy.
    pub fn of(attached: &AttachedPolicy) -> Option<&Arc<Self>> {
        match &attached.policy.content {
            Ok(PolicyContent::GlobalTraffic(policy)) => Some(policy),
            _ => None,
        }
    }

    /// Returns where this policy lets the requests of the zone `from` go. The list may have that zone.
    pub fn zones_from(&self, from: &str) -> ZoneList {
        let failover = self.failover.as_ref();
        failover.map_or(ZoneList::NONE, |failover| failover.zones_from(from).clone())
    }
}
