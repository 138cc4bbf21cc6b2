//! The gateway of a deployment in Kuma's kinds. Every release must accept these examples unchanged.

use std::net::Ipv4Addr;

use crate::resources::{HOST, SERVICE};

/// Returns the MeshGateway, which selects the gateway of every zone.
pub fn gateway() -> String {
    format!(
        "\
type: MeshGateway
mesh: default
name: edge-gateway
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  listeners:
    - port: 8080
      protocol: HTTP
      hostname: {HOST}
      tags:
        port: http-8080
"
    )
}

/// Returns the MeshGatewayRoute, which sends all requests to the demo application.
pub fn route() -> String {
    route_with_filters("")
}

/// Returns the same route with a filter that sets a response header.
pub fn route_with_header(name: &str, value: &str) -> String {
    route_with_filters(&format!(
        "
        filters:
          - responseHeader:
              set:
                - name: {name}
                  value: \"{value}\""
    ))
}

fn route_with_filters(filters: &str) -> String {
    format!(
        "\
type: MeshGatewayRoute
mesh: default
name: edge-gateway-route
selectors:
  - match:
      kuma.io/service: edge-gateway
      port: http-8080
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /{filters}
        backends:
          - destination:
              kuma.io/service: {SERVICE}
"
    )
}

/// Returns the Dataplane of a zone's gateway.
pub fn gateway_dataplane(name: &str, address: Ipv4Addr) -> String {
    format!(
        "\
type: Dataplane
mesh: default
name: {name}
networking:
  address: {address}
  gateway:
    type: BUILTIN
    tags:
      kuma.io/service: edge-gateway
"
    )
}
