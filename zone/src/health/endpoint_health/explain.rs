//! Health of the endpoints behind the backends of an explained request.

use torii_mesh::ProxyId;
use torii_render::{
    BackendTrace, EndpointTrace, Explanation, OutboundExplanation, OutboundOutcome, RequestOutcome,
    service_of_cluster,
};

use super::endpoint::EndpointHealth;
use super::tracker::EndpointHealthTracker;

/// Adds what the Envoy of this proxy has told. Nothing when it tells nothing.
pub(crate) fn fill_in(
    explanation: &mut Explanation,
    backends: &EndpointHealthTracker,
    proxy: &ProxyId,
) {
    let traces = match &mut explanation.outcome {
        RequestOutcome::Forwarded(forwarded) => &mut forwarded.backends,
        RequestOutcome::Connected { backends } => backends,
        RequestOutcome::Closed { .. } | RequestOutcome::Answered(_) => return,
    };
    add(traces, backends, proxy);
}

/// The same for a request of an application.
pub(crate) fn fill_in_client(
    explanation: &mut OutboundExplanation,
    backends: &EndpointHealthTracker,
    proxy: &ProxyId,
) {
    if let OutboundOutcome::Sent { backends: traces } = &mut explanation.outcome {
        add(traces, backends, proxy);
    }
}

fn add(traces: &mut [BackendTrace], backends: &EndpointHealthTracker, proxy: &ProxyId) {
    if backends.hears(proxy) {
        for trace in traces {
            of_backend(trace, backends, proxy);
        }
    }
}

fn of_backend(trace: &mut BackendTrace, backends: &EndpointHealthTracker, proxy: &ProxyId) {
    let mut told = backends.of_service(proxy, service_of_cluster(&trace.cluster));
    let mut has_names = false;
    for endpoint in &mut trace.addresses {
        let address = endpoint.address.parse().ok();
        let Some(known) = address.map(|address| told.remove(&address).unwrap_or_default()) else {
            // A name that Envoy resolves: what it found comes below.
            has_names = true;
            continue;
        };
        endpoint.answers = known.answers();
        endpoint.health = known.told();
    }
    // Without a name the rest is of other destinations of the service, or no endpoint any more.
    let found = told.iter().filter(|_| has_names);
    let found = found.map(|(address, known)| of_endpoint(address.to_string(), known));
    trace.addresses.extend(found);
}

fn of_endpoint(address: String, known: &EndpointHealth) -> EndpointTrace {
    EndpointTrace {
        address,
        zone: String::new(),
        answers: known.answers(),
        health: known.told(),
    }
}
