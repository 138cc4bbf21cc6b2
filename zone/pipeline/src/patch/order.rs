//! Ordering constraints on filters, which apply however a filter was added.

use torii_proto::envoy::config::listener::v3::listener_filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Listener, ListenerFilter};
use torii_proto::envoy::google::protobuf::Any;

const PROXY_PROTOCOL: &str =
    "type.googleapis.com/envoy.extensions.filters.listener.proxy_protocol.v3.ProxyProtocol";
const INSPECTORS: [&str; 2] = [
    "type.googleapis.com/envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector",
    "type.googleapis.com/envoy.extensions.filters.listener.http_inspector.v3.HttpInspector",
];

/// Terminal filters, which must be last in their list.
const TERMINAL_FILTERS: [&str; 3] = [
    "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router",
    "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
    "type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy",
];

/// Returns whether this is the configuration of a terminal filter.
pub(super) fn is_terminal(config: &Any) -> bool {
    TERMINAL_FILTERS.contains(&config.type_url.as_str())
}

/// Moves the PROXY protocol filter before the TLS and HTTP inspectors, because the PROXY header
/// precedes the bytes that they inspect. Returns whether the order changed.
pub(super) fn move_proxy_protocol_first(listener: &mut Listener) -> bool {
    let filters = &mut listener.listener_filters;
    let position = |type_urls: &[&str]| {
        filters
            .iter()
            .position(|filter| type_urls.contains(&type_url(filter)))
    };
    match (position(&INSPECTORS), position(&[PROXY_PROTOCOL])) {
        (Some(inspector), Some(proxy_protocol)) if inspector < proxy_protocol => {
            let filter = filters.remove(proxy_protocol);
            filters.insert(inspector, filter);
            true
        }
        _ => false,
    }
}

fn type_url(filter: &ListenerFilter) -> &str {
    match &filter.config_type {
        Some(ConfigType::TypedConfig(config)) => &config.type_url,
        _ => "",
    }
}
