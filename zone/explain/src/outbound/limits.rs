//! Describes the timeouts and retries that targetRef policies give a request of a sidecar.

use torii_api_types::explain::RequestLimits;
use torii_ir as ir;
use torii_translate::outbound::{OutboundResolver, ServedOutbound, WeightedDestination};
use torii_translate::upstream::cluster::{self, ClusterSpec};
use torii_translate::upstream::policies::PolicySource;

use crate::limits::for_route;

/// Returns the limits for a request with `method` that a sidecar sends to `destinations`. Returns
/// `None` if no targetRef policy contributes to them.
pub(super) fn for_outbound(
    client: &OutboundResolver<'_>,
    outbound: ServedOutbound<'_>,
    traffic: &ir::TrafficPolicy,
    destinations: &[WeightedDestination],
    method: &str,
) -> Option<RequestLimits> {
    let translated = destinations.iter().filter_map(|share| {
        let (upstreams, info) = client.destination_info(share)?;
        let spec = ClusterSpec {
            name: &share.cluster,
            destination: &share.destination,
            info,
            http: true,
            policy_source: PolicySource::Outbound {
                policies: client.policies,
                service: outbound.service,
                balancer: None,
            },
        };
        cluster::translate(upstreams, spec, &mut ir::Diagnostics::default())
    });
    let translated: Vec<_> = translated.collect();
    let clusters = translated
        .iter()
        .map(|(cluster, endpoints)| (cluster, endpoints.as_ref()));
    Some(for_route(traffic, &Vec::from_iter(clusters), method))
        .filter(|limits| !limits.set_by.is_empty())
}
