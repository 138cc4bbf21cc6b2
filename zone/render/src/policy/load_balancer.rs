//! Load balancing between the instances of a service: the `loadBalancer` of a TrafficRoute (policies §4.9). Gateways have none.

use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::ring_hash_lb_config::HashFunction;
use torii_proto::envoy::config::cluster::v3::cluster::{
    LbConfig, LbPolicy, LeastRequestLbConfig, RingHashLbConfig,
};
use torii_proto::envoy::google::protobuf::{UInt32Value, UInt64Value};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::LoadBalancer;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::load_balancer::{LbType, RingHash};

/// Least that Envoy chooses among.
const LEAST_CHOICES: u32 = 2;
/// Least ring that Envoy makes where nobody says how many places it has. It refuses a cluster whose greatest one is smaller.
const USUAL_RING: u64 = 1_024;
/// Greatest ring that Envoy makes.
const GREATEST_RING: u64 = 8_388_608;

/// Sets how a cluster chooses. What Envoy refuses is left to it.
pub(crate) fn apply(balancer: &LoadBalancer, cluster: &mut Cluster) {
    let (policy, config) = match &balancer.lb_type {
        None | Some(LbType::RoundRobin(_)) => (LbPolicy::RoundRobin, None),
        Some(LbType::Random(_)) => (LbPolicy::Random, None),
        Some(LbType::Maglev(_)) => (LbPolicy::Maglev, None),
        Some(LbType::LeastRequest(least)) => {
            let choices = Some(least.choice_count).filter(|count| *count >= LEAST_CHOICES);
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
        let given = Some(size).filter(|size| (1..=GREATEST_RING).contains(size));
        given.map(|value| UInt64Value { value })
    };
    let function = match ring.hash_function.as_str() {
        "MURMUR_HASH_2" => HashFunction::MurmurHash2,
        _ => HashFunction::XxHash,
    };
    // Without a greatest size Envoy makes room for every instance.
    let most = Some(ring.max_ring_size).filter(|most| *most > 0);
    let least = match most {
        Some(most) if ring.min_ring_size == 0 => most.min(USUAL_RING),
        _ => ring.min_ring_size,
    };
    RingHashLbConfig {
        minimum_ring_size: size(least),
        hash_function: function as i32,
        maximum_ring_size: most.and_then(|most| size(most.max(ring.min_ring_size))),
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
    fn numbers_that_envoy_refuses_are_left_to_it() {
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
            panic!("no ring")
        };
        assert_eq!(config.hash_function, HashFunction::MurmurHash2 as i32);
        assert_eq!(config.minimum_ring_size, Some(UInt64Value { value: 64 }));
        assert_eq!(config.maximum_ring_size, None);
    }

    /// Envoy would refuse the cluster: 1024 places are more than 500.
    #[test]
    fn a_greatest_ring_alone_is_taken() {
        let ring = RingHash {
            max_ring_size: 500,
            ..RingHash::default()
        };
        let mut cluster = applied(LbType::RingHash(ring));
        cluster.name = "ring".to_owned();
        let json = descriptor::to_json("envoy.config.cluster.v3.Cluster", &cluster.encode_to_vec());
        envoy_validate::assert_accepted(&[], &[json.unwrap()]);
    }

    /// With more instances than places some would have none.
    #[test]
    fn a_least_ring_is_not_the_greatest() {
        let most = |max_ring_size| {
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
        assert_eq!(most(0), None);
        assert_eq!(most(1), Some(UInt64Value { value: 64 }));
        assert_eq!(most(65), Some(UInt64Value { value: 65 }));
    }
}
