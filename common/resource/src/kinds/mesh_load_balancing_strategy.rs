//! MeshLoadBalancingStrategy: load balancing algorithms, request hashes and locality awareness
//! (targetref §4.10).

mod validate;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::json_kind::{GoDuration, IntOrString, JsonKind};
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::TargetRules;
use crate::targetref::{TargetItem, TargetRef, TargetRefKind};
use crate::validation::check_spec;
use crate::violation::Violations;

/// The MeshLoadBalancingStrategy kind.
#[derive(Debug)]
pub struct MeshLoadBalancingStrategy;

/// How a proxy chooses between the endpoints of a service.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshLoadBalancingStrategySpec {
    /// The proxies to configure. Defaults to the whole mesh.
    pub target_ref: Option<TargetRef>,
    /// The strategy by destination.
    pub to: Vec<TargetItem<MeshLoadBalancingStrategyConf>>,
}

/// A load balancing strategy.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshLoadBalancingStrategyConf {
    /// Which endpoints are preferred. By default, those in the proxy's zone.
    pub locality_awareness: Option<LocalityAwareness>,
    /// The algorithm. Defaults to round robin.
    pub load_balancer: Option<LoadBalancerChoice>,
    /// The parts of a request that `RingHash` and `Maglev` hash.
    pub hash_policies: Option<Vec<HashPolicySpec>>,
}

/// Which endpoints are preferred. With `localZone` or `crossZone`, only the zones that a failover
/// rule admits get traffic.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct LocalityAwareness {
    /// Whether all zones share the traffic. Ignored with `localZone` or `crossZone`.
    pub disabled: bool,
    /// Preferences within the proxy's zone.
    pub local_zone: Option<LocalZoneAffinity>,
    /// The use of other zones.
    pub cross_zone: Option<CrossZoneFailover>,
}

/// Preferences within the proxy's zone.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct LocalZoneAffinity {
    /// Endpoints that have the proxy's value of one of these tags get more traffic. The first tag
    /// that matches counts.
    pub affinity_tags: Vec<AffinityTag>,
}

/// A tag that preferred endpoints share with the proxy.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AffinityTag {
    /// The name of the tag.
    pub key: String,
    /// The share of these endpoints, relative to a weight of 1 for the endpoints that match no tag.
    /// Defaults to 9 for the last tag, 90 for the one before it, and so on.
    pub weight: Option<u32>,
}

/// The use of other zones when too few local endpoints are healthy.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct CrossZoneFailover {
    /// The zones to use, in order of preference.
    pub failover: Vec<ZoneFailoverRule>,
    /// When traffic starts to move.
    pub failover_threshold: Option<ZoneFailoverThreshold>,
}

/// Zones of equal preference.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneFailoverRule {
    /// The zones whose proxies use this rule. Defaults to all.
    pub from: Option<FailoverSourceZones>,
    /// The zones that get the traffic.
    pub to: FailoverTargetZones,
}

/// The zones whose proxies use a rule.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailoverSourceZones {
    /// The names of the zones.
    pub zones: Vec<String>,
}

/// The zones that get the traffic.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailoverTargetZones {
    /// How `zones` is read.
    #[serde(rename = "type")]
    pub selection: FailoverZoneSelection,
    /// The names for `Only` and `AnyExcept`.
    #[serde(default)]
    pub zones: Vec<String>,
}

/// Which zones a failover rule admits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum FailoverZoneSelection {
    /// No zone.
    None,
    /// The listed zones.
    Only,
    /// All zones.
    Any,
    /// All but the listed zones.
    AnyExcept,
}

/// When traffic starts to move to the next zones.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneFailoverThreshold {
    /// The share of healthy endpoints below which it does. Defaults to 50.
    pub percentage: IntOrString,
}

/// A load balancing algorithm. Only the settings of the selected type apply.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoadBalancerChoice {
    /// The algorithm.
    #[serde(rename = "type")]
    pub algorithm: LoadBalancerAlgorithm,
    /// Has no settings.
    pub round_robin: Option<NoBalancerSettings>,
    /// The settings of `LeastRequest`.
    pub least_request: Option<LeastRequestSettings>,
    /// The settings of `RingHash`.
    pub ring_hash: Option<RingHashSettings>,
    /// Has no settings.
    pub random: Option<NoBalancerSettings>,
    /// The settings of `Maglev`.
    pub maglev: Option<MaglevSettings>,
}

/// A load balancing algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum LoadBalancerAlgorithm {
    /// Each endpoint in turn.
    RoundRobin,
    /// The least busy of several random endpoints.
    LeastRequest,
    /// Consistent hashing on a ring.
    RingHash,
    /// A random endpoint.
    Random,
    /// Maglev consistent hashing.
    Maglev,
}

/// An algorithm without settings.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct NoBalancerSettings {}

/// The settings of `LeastRequest`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct LeastRequestSettings {
    /// The number of endpoints to compare, at least 2. Defaults to 2.
    pub choice_count: Option<u32>,
    /// How much active requests reduce an endpoint's weight if the weights differ. Defaults to 1.
    pub active_request_bias: Option<IntOrString>,
}

/// The settings of `RingHash`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RingHashSettings {
    /// Defaults to `XXHash`.
    pub hash_function: Option<RingHashFunction>,
    /// From 1 to 8,000,000. Defaults to 1,024.
    pub min_ring_size: Option<u32>,
    /// From 1 to 8,000,000.
    pub max_ring_size: Option<u32>,
    /// Deprecated: use `hashPolicies` next to `loadBalancer`.
    pub hash_policies: Option<Vec<HashPolicySpec>>,
}

/// The function that places endpoints on the ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum RingHashFunction {
    /// xxHash.
    #[serde(rename = "XXHash")]
    XxHash,
    /// MurmurHash2.
    MurmurHash2,
}

/// The settings of `Maglev`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MaglevSettings {
    /// A prime number up to 5,000,011. Defaults to 65,537.
    pub table_size: Option<u32>,
    /// Deprecated: use `hashPolicies` next to `loadBalancer`.
    pub hash_policies: Option<Vec<HashPolicySpec>>,
}

/// A part of a request that is hashed.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HashPolicySpec {
    /// Which of the other fields applies.
    #[serde(rename = "type")]
    pub input: HashPolicyInput,
    /// Whether later entries are skipped if the request has this part.
    #[serde(default)]
    pub terminal: bool,
    /// The header to hash.
    pub header: Option<HashedName>,
    /// The cookie to hash.
    pub cookie: Option<HashedCookie>,
    /// The properties of the connection to hash.
    pub connection: Option<HashedConnection>,
    /// The query parameter to hash.
    pub query_parameter: Option<HashedName>,
    /// The object in Envoy's filter state to hash.
    pub filter_state: Option<HashedFilterState>,
}

/// The kind of part that is hashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum HashPolicyInput {
    /// A header.
    Header,
    /// A cookie.
    Cookie,
    /// Properties of the connection.
    Connection,
    /// The deprecated name of `Connection`.
    #[serde(rename = "SourceIP")]
    SourceIp,
    /// A query parameter.
    QueryParameter,
    /// An object in Envoy's filter state.
    FilterState,
}

/// A header or query parameter to hash.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HashedName {
    /// Its name.
    pub name: String,
}

/// A cookie to hash.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HashedCookie {
    /// Its name.
    pub name: String,
    /// If set, the proxy creates a missing cookie with this lifetime. `0s` creates a session
    /// cookie.
    pub ttl: Option<GoDuration>,
    /// The absolute path of a created cookie.
    pub path: Option<String>,
}

/// The properties of a connection to hash.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HashedConnection {
    /// Whether the client's IP address is hashed.
    #[serde(rename = "sourceIP")]
    pub source_ip: bool,
}

/// An object in Envoy's filter state to hash.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HashedFilterState {
    /// Its key.
    pub key: String,
}

impl LoadBalancerChoice {
    /// Returns the hash policies in the settings of the selected algorithm, with their path below
    /// `default`.
    pub fn hash_policies(&self) -> Option<(&'static str, &[HashPolicySpec])> {
        let (path, policies) = match self.algorithm {
            LoadBalancerAlgorithm::RingHash => (
                "loadBalancer.ringHash.hashPolicies",
                &self.ring_hash.as_ref()?.hash_policies,
            ),
            LoadBalancerAlgorithm::Maglev => (
                "loadBalancer.maglev.hashPolicies",
                &self.maglev.as_ref()?.hash_policies,
            ),
            _ => return None,
        };
        Some((path, policies.as_deref()?))
    }
}

impl LocalZoneAffinity {
    /// Returns each tag with its weight.
    pub fn weights(&self) -> impl Iterator<Item = (&str, u64)> {
        let defaults = std::iter::successors(Some(9_u64), |weight| Some(weight.saturating_mul(10)));
        let weights: Vec<_> = self
            .affinity_tags
            .iter()
            .rev()
            .zip(defaults)
            .map(|(tag, default)| (&*tag.key, tag.weight.map_or(default, u64::from)))
            .collect();
        weights.into_iter().rev()
    }
}

impl JsonKind for MeshLoadBalancingStrategy {
    type Spec = MeshLoadBalancingStrategySpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshLoadBalancingStrategy",
        "meshloadbalancingstrategies",
        &["mlbs"],
        SyncFlags::BOTH,
    );

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            let top = checker.top_level(spec.target_ref.as_ref(), TargetRules::LISTENERS);
            checker.each("to", &spec.to, |item, checker| {
                validate::item(item, top, checker)
            });
        })
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        Self::unusable_values(spec)
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_spec(|checker| {
            checker.defaults("to", &spec.to, validate::deprecations);
            checker.deprecated_target(spec.target_ref.as_ref());
        })
    }
}

impl TargetRefKind for MeshLoadBalancingStrategy {
    type Conf = MeshLoadBalancingStrategyConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = false;

    fn check_producer(spec: &Self::Spec, _: &str) -> Violations {
        check_spec(|checker| checker.defaults("to", &spec.to, validate::producer))
    }

    fn unusable_values(spec: &Self::Spec) -> Violations {
        check_spec(|checker| checker.defaults("to", &spec.to, validate::usable))
    }
}

#[cfg(test)]
mod tests;
