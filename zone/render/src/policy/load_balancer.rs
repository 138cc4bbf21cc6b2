//! Applies the `loadBalancer` setting of a TrafficRoute to a cluster (policies §4.9). Gateways do
//! not use it.

use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::ring_hash_lb_config::HashFunction;
use torii_proto::envoy::config::cluster::v3::cluster::{
    LbConfig, LbPolicy, LeastRequestLbConfig, RingHashLbConfig,
};
use torii_proto::envoy::google::protobuf::{UInt32Value, UInt64Value};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::LoadBalancer;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::load_balancer::{LbType, RingHash};

/// Smallest `choice_count` that Envoy accepts.
const MIN_CHOICE_COUNT: u32 = 2;
/// Envoy's default minimum ring size. Envoy rejects a cluster whose maximum ring size is below the
/// minimum.
const DEFAULT_MIN_RING_SIZE: u64 = 1_024;
/// Largest ring size that Envoy accepts.
const MAX_RING_SIZE: u64 = 8_388_608;

/// Sets the cluster's load balancing policy. Values that Envoy would reject are omitted, so its
/// defaults apply.
pub(crate) fn apply(balancer: &LoadBalancer, cluster: &mut Cluster) {
    let (policy, config) = match &balancer.lb_type {
        None | Some(LbType::RoundRobin(_)) => (LbPolicy::RoundRobin, None),
        Some(LbType::Random(_)) => (LbPolicy::Random, None),
        Some(LbType::Maglev(_)) => (LbPolicy::Maglev, None),
        Some(LbType::LeastRequest(least_request)) => {
            let choices =
                Some(least_request.choice_count).filter(|count| *count >= MIN_CHOICE_COUNT);
            let config = LeastRequestLbConfig {
                choice_count: choices.map(|value| UInt32Value { value }),
                ..LeastRequestLbConfig::default()
            };
            (
                LbPolicy::LeastRequest,
                Some(LbConfig::LeastRequestLbConfig(config)),
            )
        }
        Some(LbType::RingHash(ring)) => (
            LbPolicy::RingHash,
            Some(LbConfig::RingHashLbConfig(ring_hash(ring))),
        ),
    };
    cluster.lb_policy = policy as i32;
    cluster.lb_config = config;
}

fn ring_hash(ring: &RingHash) -> RingHashLbConfig {
    let size = |size: u64| {
        let valid = Some(size).filter(|size| (1..=MAX_RING_SIZE).contains(size));
        valid.map(|value| UInt64Value { value })
    };
    let function = match ring.hash_function.as_str() {
        "MURMUR_HASH_2" => HashFunction::MurmurHash2,
        _ => HashFunction::XxHash,
    };
    // Without a maximum size, Envoy grows the ring to fit every endpoint.
    let max_size = Some(ring.max_ring_size).filter(|max_size| *max_size > 0);
    let min_size = match max_size {
        Some(max_size) if ring.min_ring_size == 0 => max_size.min(DEFAULT_MIN_RING_SIZE),
        _ => ring.min_ring_size,
    };
    RingHashLbConfig {
        minimum_ring_size: size(min_size),
        hash_function: function as i32,
        maximum_ring_size: max_size.and_then(|max_size| size(max_size.max(ring.min_ring_size))),
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use torii_proto::descriptor;
    use torii_proto::kuma::mesh::v1alpha1::traffic_route::load_balancer::LeastRequest;

    use super::*;
    use crate::policy::envoy_validate;

    fn applied(lb_type: LbType) -> Cluster {
        let mut cluster = Cluster::default();
        let balancer = LoadBalancer {
            lb_type: Some(lb_type),
        };
        apply(&balancer, &mut cluster);
        cluster
    }

    #[test]
    fn out_of_range_values_fall_back_to_envoy_defaults() {
        let choices =
            |choice_count| match applied(LbType::LeastRequest(LeastRequest { choice_count }))
                .lb_config
            {
                Some(LbConfig::LeastRequestLbConfig(config)) => config.choice_count,
                other => panic!("{other:?}"),
            };
        assert_eq!(choices(1), None);
        assert_eq!(choices(3), Some(UInt32Value { value: 3 }));
        let ring = RingHash {
            hash_function: "MURMUR_HASH_2".to_owned(),
            min_ring_size: 64,
            max_ring_size: u64::MAX,
        };
        let cluster = applied(LbType::RingHash(ring));
        assert_eq!(cluster.lb_policy, LbPolicy::RingHash as i32);
        let Some(LbConfig::RingHashLbConfig(config)) = cluster.lb_config else {
            panic!("expected a ring hash config")
        };
        assert_eq!(config.hash_function, HashFunction::MurmurHash2 as i32);
        assert_eq!(config.minimum_ring_size, Some(UInt64Value { value: 64 }));
        assert_eq!(config.maximum_ring_size, None);
    }

    /// Envoy would reject the cluster if its default minimum of 1024 were combined with a maximum
    /// of 500.
    #[test]
    #[ignore = "needs Envoy"]
    fn envoy_accepts_max_ring_size_without_min() {
        let ring = RingHash {
            max_ring_size: 500,
            ..RingHash::default()
        };
        let mut cluster = applied(LbType::RingHash(ring));
        cluster.name = "ring".to_owned();
        let json = descriptor::to_json("envoy.config.cluster.v3.Cluster", &cluster.encode_to_vec());
        envoy_validate::assert_accepted(&[], &[json.unwrap()]);
    }

    /// If there were more endpoints than ring entries, some endpoints would get no traffic.
    #[test]
    fn min_ring_size_does_not_imply_max() {
        let max_size = |max_ring_size| {
            let ring = RingHash {
                min_ring_size: 64,
                max_ring_size,
                ..RingHash::default()
            };
            match applied(LbType::RingHash(ring)).lb_config {
                Some(LbConfig::RingHashLbConfig(config)) => config.maximum_ring_size,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(max_size(0), None);
        assert_eq!(max_size(1), Some(UInt64Value { value: 64 }));
        assert_eq!(max_size(65), Some(UInt64Value { value: 65 }));
    }
}
