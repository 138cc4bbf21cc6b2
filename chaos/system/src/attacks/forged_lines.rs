//! Callers whose names are long, or go on with what looks like a line of the log.

use prost::Message as _;
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;

use super::{Held, MARK};
use crate::targets::Targets;
use crate::visitor::{message, whole};

/// Length that fits into a head of HTTP/2.
const LENGTH: usize = 7000;

pub(super) async fn run(targets: &Targets, count: usize) -> Held {
    let node = DeltaDiscoveryRequest {
        node: Some(Node {
            id: format!("default.x\r\n{MARK}\n\u{1b}[2K\u{1b}[1A{MARK}"),
            ..Node::default()
        }),
        ..DeltaDiscoveryRequest::default()
    };
    let node = node.encode_to_vec();
    let mut visits = [None, None];
    for number in 0..count {
        let which = number % 2;
        let port = [&targets.kds, &targets.proxies][which].from(targets.stranger(number));
        if visits[which].is_none() {
            visits[which] = port.enter().await.ok();
        }
        let Some(visit) = &visits[which] else {
            continue;
        };
        let request = match which {
            0 => visit
                .call("/kuma.mesh.v1alpha1.GlobalKDSService/HealthCheck")
                .header("client-id", "z".repeat(LENGTH))
                .body(whole(message(&[], 0))),
            _ => visit
                .call("/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources")
                .body(whole(message(&node, node.len()))),
        };
        if visit.ask(request.unwrap()).await.is_err() {
            // Closed: he comes again.
            visits[which] = None;
        }
    }
    Held::default()
}
