//! Translates the `loadBalancer` setting of a TrafficRoute (policies §4.9). Gateways do not use it.

use torii_ir::{Balancer, HashFunction};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::LoadBalancer;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::load_balancer::{LbType, RingHash};

/// Smallest `choice_count` that Envoy accepts.
pub(crate) const MIN_CHOICE_COUNT: u32 = 2;
/// Envoy's default minimum ring size. Envoy rejects a cluster whose maximum ring size is below the
/// minimum.
pub(crate) const DEFAULT_MIN_RING_SIZE: u64 = 1_024;
/// Largest ring size that Envoy accepts.
pub(crate) const MAX_RING_SIZE: u64 = 8_388_608;

/// Translates the setting. Returns `None` for round robin. Values that Envoy would reject are
/// omitted, so its defaults apply.
pub fn translate(balancer: &LoadBalancer) -> Option<Balancer> {
    Some(match balancer.lb_type.as_ref()? {
        LbType::RoundRobin(_) => return None,
        LbType::Random(_) => Balancer::Random,
        LbType::Maglev(_) => Balancer::Maglev { table_size: None },
        LbType::LeastRequest(spec) => Balancer::LeastRequest {
            choice_count: Some(spec.choice_count).filter(|count| *count >= MIN_CHOICE_COUNT),
            active_request_bias: None,
        },
        LbType::RingHash(ring) => ring_hash(ring),
    })
}

fn ring_hash(ring: &RingHash) -> Balancer {
    let size = |size: u64| Some(size).filter(|size| (1..=MAX_RING_SIZE).contains(size));
    // Without a maximum size, Envoy grows the ring to fit every endpoint.
    let max_size = Some(ring.max_ring_size).filter(|max_size| *max_size > 0);
    let min_size = match max_size {
        Some(max_size) if ring.min_ring_size == 0 => max_size.min(DEFAULT_MIN_RING_SIZE),
        _ => ring.min_ring_size,
    };
    Balancer::RingHash {
        hash_function: match ring.hash_function.as_str() {
            "MURMUR_HASH_2" => HashFunction::MurmurHash2,
            _ => HashFunction::XxHash,
        },
        min_size: size(min_size),
        max_size: max_size.and_then(|max_size| size(max_size.max(ring.min_ring_size))),
    }
}
