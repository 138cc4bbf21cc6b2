//! Classifies the listeners of a Gateway, and names their ports.

use torii_gateway_api::{ListenerProtocol, ResolvedGateway, ResolvedListener};

/// Returns the name of the Envoy listener. It does not include the protocol above TCP, so that Envoy
/// keeps the socket when that changes.
pub(super) fn port_name(gateway: &ResolvedGateway, listener: &ResolvedListener) -> String {
    let transport = if is_udp(listener) { "UDP" } else { "TCP" };
    let gateway = gateway.meta.name.resource_name();
    format!("{gateway}:{transport}:{}", listener.port)
}

pub(super) fn is_udp(listener: &ResolvedListener) -> bool {
    listener.protocol == ListenerProtocol::Udp
}

pub(super) fn is_http(listener: &ResolvedListener) -> bool {
    matches!(
        listener.protocol,
        ListenerProtocol::Http | ListenerProtocol::Https
    )
}
