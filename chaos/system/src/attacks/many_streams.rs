//! Streams that are opened and on which nothing is said.

use super::Held;
use super::slow_bodies::hold;
use crate::targets::Targets;
use crate::visitor::{Visit, unfinished};

/// Streams on a connection: as many as servers used to allow.
const A_CONNECTION: usize = 1000;

pub(super) async fn run(targets: &Targets, count: usize) -> Held {
    let places = [
        (
            &targets.kds,
            "/kuma.mesh.v1alpha1.KDSSyncService/GlobalToZoneSync",
        ),
        (
            &targets.proxies,
            "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources",
        ),
    ];
    let mut held = Held::default();
    let connections = count.div_ceil(A_CONNECTION).max(places.len());
    for number in 0..connections {
        let (port, path) = places[number % places.len()];
        let request = |visit: &Visit| visit.call(path).body(unfinished(""));
        let port = port.from(targets.stranger(number));
        hold(&mut held, &port, count / connections, request).await;
    }
    held
}
