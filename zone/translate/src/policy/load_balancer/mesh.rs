//! Applies the algorithm and the hash policies of MeshLoadBalancingStrategy (targetref §4.10).

use torii_ir::{self as ir, Balancer, HashInput};
use torii_resource::kinds::mesh_load_balancing_strategy::{
    HashPolicyInput, HashPolicySpec, LoadBalancerAlgorithm, LoadBalancerChoice, LocalityAwareness,
    MeshLoadBalancingStrategyConf, MeshLoadBalancingStrategyConf as Conf, RingHashFunction,
};
use torii_resource::targetref::Merged;

use super::legacy::{DEFAULT_MIN_RING_SIZE, MAX_RING_SIZE, MIN_CHOICE_COUNT};
use crate::policy::mesh::{duration, source, sources};

pub(crate) type MergedStrategy<'a> = Merged<'a, MeshLoadBalancingStrategyConf>;

/// Sets the load balancer of a cluster. The algorithm overrides that of a TrafficRoute.
pub(super) fn apply(merged: &MergedStrategy<'_>, cluster: &mut ir::Cluster) {
    if let Some(choice) = &merged.conf.load_balancer {
        cluster.balancer = balancer(choice);
        cluster.balancer_sources = sources(merged, "loadBalancer");
    }
    // The inline endpoints of an external cluster have no localities.
    if has_affinity(&merged.conf) && matches!(cluster.upstream, ir::Upstream::Mesh { .. }) {
        cluster.weighs_localities = true;
        cluster
            .balancer_sources
            .push(source(merged, "localityAwareness.localZone.affinityTags"));
    }
}

/// Translates the algorithm. Returns `None` for round robin.
pub(super) fn balancer(choice: &LoadBalancerChoice) -> Option<Balancer> {
    Some(match choice.algorithm {
        LoadBalancerAlgorithm::RoundRobin => return None,
        LoadBalancerAlgorithm::Random => Balancer::Random,
        LoadBalancerAlgorithm::Maglev => Balancer::Maglev {
            table_size: choice.maglev.as_ref().and_then(|maglev| maglev.table_size),
        },
        LoadBalancerAlgorithm::LeastRequest => {
            let settings = choice.least_request.clone().unwrap_or_default();
            let bias = settings.active_request_bias.and_then(|bias| bias.to_f64());
            Balancer::LeastRequest {
                choice_count: settings
                    .choice_count
                    .filter(|count| *count >= MIN_CHOICE_COUNT),
                active_request_bias: bias.filter(|bias| *bias >= 0.0),
            }
        }
        LoadBalancerAlgorithm::RingHash => {
            let ring = choice.ring_hash.clone().unwrap_or_default();
            let size = |size: u32| u64::from(size).clamp(1, MAX_RING_SIZE);
            let min_size = ring.min_ring_size.map(size);
            let max_size = ring.max_ring_size.map(size);
            Balancer::RingHash {
                hash_function: match ring.hash_function {
                    Some(RingHashFunction::MurmurHash2) => ir::HashFunction::MurmurHash2,
                    Some(RingHashFunction::XxHash) | None => ir::HashFunction::XxHash,
                },
                // Envoy rejects a minimum above the maximum, even if it is the default one.
                min_size: max_size
                    .filter(|max| *max < min_size.unwrap_or(DEFAULT_MIN_RING_SIZE))
                    .or(min_size),
                max_size,
            }
        }
    })
}

/// Returns the parts of a request to hash, if there are any.
pub(crate) fn request_hash(merged: &MergedStrategy<'_>) -> Option<ir::RequestHash> {
    let (path, policies) = match &merged.conf.hash_policies {
        Some(policies) => ("hashPolicies", &policies[..]),
        None => merged.conf.load_balancer.as_ref()?.hash_policies()?,
    };
    let keys: Vec<_> = policies.iter().filter_map(hash_key).collect();
    (!keys.is_empty()).then(|| ir::RequestHash {
        source: source(merged, path),
        keys,
    })
}

fn hash_key(policy: &HashPolicySpec) -> Option<ir::HashKey> {
    let input = match policy.input {
        HashPolicyInput::Header => HashInput::Header(policy.header.as_ref()?.name.clone()),
        HashPolicyInput::Cookie => {
            let cookie = policy.cookie.clone()?;
            HashInput::Cookie {
                name: cookie.name,
                ttl: duration(cookie.ttl),
                path: cookie.path.unwrap_or_default(),
            }
        }
        HashPolicyInput::Connection | HashPolicyInput::SourceIp => policy
            .connection
            .as_ref()?
            .source_ip
            .then_some(HashInput::SourceIp)?,
        HashPolicyInput::QueryParameter => {
            HashInput::QueryParameter(policy.query_parameter.as_ref()?.name.clone())
        }
        HashPolicyInput::FilterState => {
            HashInput::FilterState(policy.filter_state.as_ref()?.key.clone())
        }
    };
    Some(ir::HashKey {
        input,
        terminal: policy.terminal,
    })
}

/// Returns the settings if they have affinities or failover rules, possibly empty ones.
pub(super) fn groups(conf: &Conf) -> Option<&LocalityAwareness> {
    let locality = conf.locality_awareness.as_ref();
    locality.filter(|locality| locality.local_zone.is_some() || locality.cross_zone.is_some())
}

/// Returns whether the local endpoints are grouped by tags.
pub(super) fn has_affinity(conf: &Conf) -> bool {
    let local = groups(conf).and_then(|locality| locality.local_zone.as_ref());
    local.is_some_and(|local| !local.affinity_tags.is_empty())
}
