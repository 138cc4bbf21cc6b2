//! Adds endpoint health to the output of `torii explain`.

use std::net::SocketAddr;

use torii_api_types::explain::{
    BackendTrace, EndpointTrace, Explanation, OutboundExplanation, OutboundOutcome,
};
use torii_index::ProxyId;
use torii_ir::name::service_of_cluster;

use super::endpoint::EndpointHealth;
use super::tracker::EndpointHealthTracker;

/// Adds the endpoint health that `proxy` has reported, if any, to a gateway explanation.
pub(crate) fn add_health(
    explanation: &mut Explanation,
    tracker: &EndpointHealthTracker,
    proxy: &ProxyId,
) {
    add_backend_health(explanation.outcome.backends_mut(), tracker, proxy);
}

/// Adds the endpoint health that `proxy` has reported, if any, to a sidecar's outbound explanation.
pub(crate) fn add_outbound_health(
    explanation: &mut OutboundExplanation,
    tracker: &EndpointHealthTracker,
    proxy: &ProxyId,
) {
    if let OutboundOutcome::Sent { backends: traces } = &mut explanation.outcome {
        add_backend_health(traces, tracker, proxy);
    }
}

/// Adds the endpoint health that `proxy` has reported, if any, to backends.
pub(crate) fn add_backend_health(
    traces: &mut [BackendTrace],
    tracker: &EndpointHealthTracker,
    proxy: &ProxyId,
) {
    if tracker.is_reporting(proxy) {
        for trace in traces {
            add_to_trace(trace, tracker, proxy);
        }
    }
}

fn add_to_trace(trace: &mut BackendTrace, tracker: &EndpointHealthTracker, proxy: &ProxyId) {
    let mut reported = tracker.for_service(proxy, service_of_cluster(&trace.cluster));
    let mut has_hostnames = false;
    for endpoint in &mut trace.addresses {
        let address = endpoint.address.parse().ok();
        let Some(health) = address.map(|address| reported.remove(&address).unwrap_or_default())
        else {
            // A hostname that Envoy resolves. Its addresses are appended below.
            has_hostnames = true;
            continue;
        };
        endpoint.answers = health.is_reachable();
        endpoint.health = match endpoint.health.as_str() {
            "" => health.describe(),
            known => format!("{}; {known}", health.describe()),
        };
    }
    // Without a hostname, the remaining addresses belong to other subsets of the service or no
    // longer exist.
    if has_hostnames {
        for named in trace
            .addresses
            .iter_mut()
            .filter(|endpoint| endpoint.address.parse::<SocketAddr>().is_err())
        {
            let port = named
                .address
                .rsplit(':')
                .next()
                .and_then(|port| port.parse().ok());
            let of_port = reported
                .iter()
                .filter(|(address, _)| Some(address.port()) == port);
            named.answers = of_port
                .filter_map(|(_, health)| health.is_reachable())
                .max();
        }
        let resolved = reported
            .iter()
            .map(|(address, health)| endpoint_trace(address.to_string(), health));
        trace.addresses.extend(resolved);
    }
}

fn endpoint_trace(address: String, health: &EndpointHealth) -> EndpointTrace {
    EndpointTrace {
        address,
        zone: String::new(),
        answers: health.is_reachable(),
        health: health.describe(),
    }
}
