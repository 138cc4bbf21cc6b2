//! Panic of Envoy: when it stops to look at the health of endpoints, and sends to the dead ones too.

use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::CommonLbConfig;
use torii_proto::envoy::r#type::v3::Percent;

/// Healthy endpoints, in percent, below which Envoy uses all. Its own 50 sends two thirds of the requests to dead endpoints when
/// two of three are dead. With 0 it answers 503 when none is left, also where the check is wrong and they would answer;
/// Envoy counts whole percents, so this is "none is left" for up to a hundred.
const NOBODY: f64 = 1.0;

/// Dead endpoints get requests only when there are no others, unless a policy has said something else.
pub(super) fn only_without_anybody(cluster: &mut Cluster) {
    balancing(cluster)
        .healthy_panic_threshold
        .get_or_insert(Percent { value: NOBODY });
}

/// The part of a cluster that says it.
pub(super) fn balancing(cluster: &mut Cluster) -> &mut CommonLbConfig {
    cluster.common_lb_config.get_or_insert_default()
}
