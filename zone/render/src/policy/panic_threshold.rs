//! Sets Envoy's healthy panic threshold, below which it ignores health and sends traffic to all
//! endpoints.

use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::CommonLbConfig;
use torii_proto::envoy::r#type::v3::Percent;

/// Percentage of healthy endpoints below which Envoy uses all endpoints.
///
/// With Envoy's default of 50, two thirds of the requests go to unhealthy endpoints when two of
/// three are down. With 0, Envoy returns 503 when no endpoint is healthy, even if the health check
/// is wrong and the endpoints work. Envoy counts whole percents, so 1 means "no healthy endpoint"
/// for clusters of up to 100 endpoints.
const DEFAULT_THRESHOLD_PERCENT: f64 = 1.0;

/// Sends traffic to unhealthy endpoints only if no healthy one is left, unless a policy has already
/// set a threshold.
pub(super) fn set_default(cluster: &mut Cluster) {
    common_lb_config(cluster)
        .healthy_panic_threshold
        .get_or_insert(Percent {
            value: DEFAULT_THRESHOLD_PERCENT,
        });
}

/// Returns the cluster's common load balancer configuration, creating it if necessary.
pub(super) fn common_lb_config(cluster: &mut Cluster) -> &mut CommonLbConfig {
    cluster.common_lb_config.get_or_insert_default()
}

/// Sets the threshold of a policy, from 0 to 100.
pub fn set(percent: f64, cluster: &mut Cluster) {
    common_lb_config(cluster).healthy_panic_threshold = Some(Percent { value: percent });
}
