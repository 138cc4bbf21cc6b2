//! The TLS inspector listener filter, which detects TLS and reads the SNI.

use torii_proto::envoy::config::listener::v3::ListenerFilter;
use torii_proto::envoy::config::listener::v3::listener_filter::ConfigType;
use torii_proto::envoy::extensions::filters::listener::tls_inspector::v3::TlsInspector;

use crate::wire;

/// Builds the filter. It waits for the client's first bytes, which delays server-first protocols.
pub fn tls_inspector() -> ListenerFilter {
    ListenerFilter {
        name: "envoy.filters.listener.tls_inspector".to_owned(),
        config_type: Some(ConfigType::TypedConfig(wire::any(&TlsInspector::default()))),
        ..ListenerFilter::default()
    }
}
