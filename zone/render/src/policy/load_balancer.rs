//! Renders the load balancing policy of a cluster, and the request hashes of routes.

use torii_ir::{self as ir, Balancer, HashInput};
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::common_lb_config::{
    LocalityConfigSpecifier, LocalityWeightedLbConfig,
};
use torii_proto::envoy::config::cluster::v3::cluster::ring_hash_lb_config::HashFunction;
use torii_proto::envoy::config::cluster::v3::cluster::{
    LbConfig, LbPolicy, LeastRequestLbConfig, MaglevLbConfig, RingHashLbConfig,
};
use torii_proto::envoy::config::core::v3::RuntimeDouble;
use torii_proto::envoy::config::route::v3::route_action::HashPolicy;
use torii_proto::envoy::config::route::v3::route_action::hash_policy::{self, PolicySpecifier};
use torii_proto::envoy::google::protobuf::{UInt32Value, UInt64Value};

use crate::policy::panic_threshold::common_lb_config;
use crate::wire;

/// The runtime key that can override the bias of the least request load balancer.
const BIAS_RUNTIME_KEY: &str = "upstream.least_request.active_request_bias";

/// Sets the cluster's load balancing policy.
pub fn apply(balancer: &Balancer, cluster: &mut Cluster) {
    let (policy, config) = match *balancer {
        Balancer::Random => (LbPolicy::Random, None),
        Balancer::Maglev { table_size } => {
            let config = table_size.map(|size| MaglevLbConfig {
                table_size: Some(UInt64Value { value: size.into() }),
            });
            (LbPolicy::Maglev, config.map(LbConfig::MaglevLbConfig))
        }
        Balancer::LeastRequest {
            choice_count,
            active_request_bias,
        } => {
            let config = LeastRequestLbConfig {
                active_request_bias: active_request_bias.map(|default_value| RuntimeDouble {
                    default_value,
                    runtime_key: BIAS_RUNTIME_KEY.to_owned(),
                }),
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

/// Makes the cluster select a locality by its weight, and then an endpoint in it.
pub(crate) fn weigh_localities(cluster: &mut Cluster) {
    common_lb_config(cluster).locality_config_specifier = Some(
        LocalityConfigSpecifier::LocalityWeightedLbConfig(LocalityWeightedLbConfig {}),
    );
}

/// Builds the hash policies of a route.
pub fn hash_policies(hash: Option<&ir::RequestHash>) -> Vec<HashPolicy> {
    let keys = hash.into_iter().flat_map(|hash| &hash.keys);
    keys.map(|key| HashPolicy {
        terminal: key.terminal,
        policy_specifier: Some(hash_input(key.input.clone())),
    })
    .collect()
}

fn hash_input(input: HashInput) -> PolicySpecifier {
    match input {
        HashInput::Header(header_name) => PolicySpecifier::Header(hash_policy::Header {
            header_name,
            ..hash_policy::Header::default()
        }),
        HashInput::Cookie { name, ttl, path } => PolicySpecifier::Cookie(hash_policy::Cookie {
            name,
            ttl: ttl.map(wire::duration),
            path,
            ..hash_policy::Cookie::default()
        }),
        HashInput::SourceIp => {
            PolicySpecifier::ConnectionProperties(hash_policy::ConnectionProperties {
                source_ip: true,
            })
        }
        HashInput::QueryParameter(name) => {
            PolicySpecifier::QueryParameter(hash_policy::QueryParameter { name })
        }
        HashInput::FilterState(key) => {
            PolicySpecifier::FilterState(hash_policy::FilterState { key })
        }
    }
}
