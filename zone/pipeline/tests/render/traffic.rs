//! Sends requests through real Envoys that run the rendered configuration of gateways, sidecars and
//! zone ingresses.

mod app;
mod cross_mesh;
mod cross_zone;
mod edge;
mod external_tls;
mod failover;
mod gateway_api_streams;
mod gateway_api_tls;
mod http_filters;
mod network;
mod on_demand;
mod parity;
mod retries;
mod security;
mod services;
mod shared_values;
mod sidecar_routes;
pub(crate) mod table_forms;

const MTLS: &str = "mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}";

/// Returns the Dataplane `gw` and its MeshGateway with these listeners.
fn gateway(listeners: &str) -> String {
    format!(
        "type: Dataplane
name: gw
networking: {{address: $IP, gateway: {{type: BUILTIN, tags: {{kuma.io/service: gw}}}}}}
---
type: MeshGateway
name: gw
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{listeners: [{listeners}]}}"
    )
}

/// Returns a gateway on port 8080 with one rule. `rule` has its backends and filters.
fn gateway_with_rule(rule: &str) -> String {
    let gateway = gateway("{port: 8080, protocol: HTTP}");
    format!("{gateway}\n---\n{}", route(rule))
}

fn route(rule: &str) -> String {
    format!(
        "type: MeshGatewayRoute
name: all
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{http: {{rules: [{{matches: [{{path: {{match: PREFIX, value: /}}}}], {rule}}}]}}}}"
    )
}

fn to_service(service: &str) -> String {
    format!("backends: [{{destination: {{kuma.io/service: {service}}}}}]")
}

/// Returns a Dataplane of an HTTP service. Its sidecar, if one is started, listens on `port` and
/// forwards to `port + 1`.
fn instance(name: &str, service: &str, port: u16, tags: &str) -> String {
    let service_port = port + 1;
    format!(
        "type: Dataplane
name: {name}
networking:
  address: $IP
  inbound:
  - {{port: {port}, servicePort: {service_port}, serviceAddress: $IP, tags: {{kuma.io/service: {service}, kuma.io/protocol: http, {tags}}}}}"
    )
}

/// Returns the Dataplane of a client whose outbound on `port` has these tags.
fn client(mesh: &str, name: &str, port: u16, tags: &str) -> String {
    format!(
        "type: Dataplane
mesh: {mesh}
name: {name}
networking:
  address: $IP
  gateway: {{type: DELEGATED, tags: {{kuma.io/service: {name}}}}}
  outbound: [{{address: $IP, port: {port}, tags: {{{tags}}}}}]"
    )
}
