use prost::Message as _;

use torii_proto::descriptor;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::ring_hash_lb_config::HashFunction;
use torii_proto::envoy::config::cluster::v3::cluster::{LbConfig, LbPolicy};
use torii_proto::envoy::google::protobuf::{UInt32Value, UInt64Value};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::LoadBalancer;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::load_balancer::{
    LbType, LeastRequest, RingHash,
};
use torii_translate::policy::load_balancer::legacy::translate;

use torii_render::policy::load_balancer::apply;
use torii_testing::envoy_validate;

fn applied(lb_type: LbType) -> Cluster {
    let mut cluster = Cluster::default();
    let balancer = LoadBalancer {
        lb_type: Some(lb_type),
    };
    apply(&translate(&balancer).unwrap(), &mut cluster);
    cluster
}

#[test]
fn out_of_range_values_fall_back_to_envoy_defaults() {
    let choices = |choice_count| match applied(LbType::LeastRequest(LeastRequest { choice_count }))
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
