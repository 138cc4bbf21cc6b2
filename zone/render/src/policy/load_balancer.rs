//! Renders the load balancing policy of a cluster.

use torii_ir::{self as ir, Balancer};
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::ring_hash_lb_config::HashFunction;
use torii_proto::envoy::config::cluster::v3::cluster::{
    LbConfig, LbPolicy, LeastRequestLbConfig, RingHashLbConfig,
};
use torii_proto::envoy::google::protobuf::{UInt32Value, UInt64Value};

/// Sets the cluster's load balancing policy.
pub(crate) fn apply(balancer: &Balancer, cluster: &mut Cluster) {
    let (policy, config) = match *balancer {
        Balancer::Random => (LbPolicy::Random, None),
        Balancer::Maglev => (LbPolicy::Maglev, None),
        Balancer::LeastRequest { choice_count } => {
            let config = LeastRequestLbConfig {
                choice_count: choice_count.map(|value| UInt32Value { value }),
                ..LeastRequestLbConfig::default()
            };
            (
                LbPolicy::LeastRequest,
                Some(LbConfig::LeastRequestLbConfig(config)),
            )
        }
        Balancer::RingHash {
            hash_function,
            min_size,
            max_size,
        } => {
            let function = match hash_function {
                ir::HashFunction::XxHash => HashFunction::XxHash,
                ir::HashFunction::MurmurHash2 => HashFunction::MurmurHash2,
            };
            let config = RingHashLbConfig {
                minimum_ring_size: min_size.map(|value| UInt64Value { value }),
                hash_function: function as i32,
                maximum_ring_size: max_size.map(|value| UInt64Value { value }),
            };
            (LbPolicy::RingHash, Some(LbConfig::RingHashLbConfig(config)))
        }
    };
    cluster.lb_policy = policy as i32;
    cluster.lb_config = config;
}

#[cfg(test)]
mod tests;
