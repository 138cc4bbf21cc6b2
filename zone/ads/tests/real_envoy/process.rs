//! Starts an Envoy that is configured over ADS.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::sync::Mutex;

use torii_testing::{Bootstrap, Envoy};

/// Starts an Envoy that gets its configuration from the ADS server at `server`. `api` is
/// `DELTA_GRPC` or `GRPC`.
pub(crate) fn start_envoy(binary: &Path, server: SocketAddr, api: &str) -> Envoy {
    let arguments = [
        "--disable-hot-restart",
        "--concurrency",
        "1",
        "--drain-time-s",
        "1",
        "-l",
        "info",
    ];
    Envoy::spawn(
        binary,
        &arguments,
        Bootstrap::Yaml(&bootstrap_yaml(server, api)),
    )
}

/// Returns a port of `address` that was free at the time of the call, and that no earlier call
/// returned. The kernel may pick a released port again.
pub(crate) fn free_port(address: Ipv4Addr) -> u16 {
    static RETURNED: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
    loop {
        let listener = TcpListener::bind((address, 0)).expect("failed to bind");
        let bound = listener.local_addr().expect("listener has an address");
        let mut returned = RETURNED.lock().expect("lock is not poisoned");
        if returned.insert(bound.port()) {
            return bound.port();
        }
    }
}

fn bootstrap_yaml(server: SocketAddr, api: &str) -> String {
    let address = server.ip();
    let port = server.port();
    format!(
        r#"
node: {{ id: default.gateway, cluster: gateway }}
layered_runtime:
  layers:
  - name: gateway.listeners
    rtds_layer: {{ name: gateway.listeners, rtds_config: {{ ads: {{}}, resource_api_version: V3 }} }}
dynamic_resources:
  ads_config:
    api_type: {api}
    transport_api_version: V3
    set_node_on_first_message_only: true
    grpc_services: [{{ envoy_grpc: {{ cluster_name: ads }}, initial_metadata: [{{ key: authorization, value: the-token }}] }}]
  lds_config: {{ ads: {{}}, resource_api_version: V3 }}
  cds_config: {{ ads: {{}}, resource_api_version: V3 }}
static_resources:
  clusters:
  - name: ads
    type: STATIC
    connect_timeout: 1s
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: {{ http2_protocol_options: {{}} }}
    load_assignment:
      cluster_name: ads
      endpoints: [{{ lb_endpoints: [{{ endpoint: {{ address: {{ socket_address: {{ address: "{address}", port_value: {port} }} }} }} }}] }}]
"#
    )
}
