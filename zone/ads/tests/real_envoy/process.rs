//! Starts and stops an Envoy process.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;

use tempfile::TempDir;

/// A running Envoy. Dropping it kills the process.
pub(crate) struct Envoy {
    child: Child,
    dir: TempDir,
}

impl Envoy {
    /// Starts an Envoy that gets its configuration from the ADS server at `server`. `api` is
    /// `DELTA_GRPC` or `GRPC`.
    pub(crate) fn start(binary: &Path, server: SocketAddr, api: &str) -> Self {
        let dir = tempfile::tempdir().expect("failed to create temp directory");
        let bootstrap = dir.path().join("bootstrap.yaml");
        std::fs::write(&bootstrap, bootstrap_yaml(server, api)).expect("failed to write bootstrap");
        let log = std::fs::File::create(dir.path().join("log")).expect("failed to create log file");
        let child = Command::new(binary)
            .args([
                "--disable-hot-restart",
                "--concurrency",
                "1",
                "--drain-time-s",
                "1",
                "-l",
                "info",
                "-c",
            ])
            .arg(&bootstrap)
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("failed to start Envoy");
        Self { child, dir }
    }

    /// Returns Envoy's log, for failure messages.
    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default()
    }
}

impl Drop for Envoy {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("Envoy's log:\n{}", self.log());
        }
    }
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
    let (address, port) = (server.ip(), server.port());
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
