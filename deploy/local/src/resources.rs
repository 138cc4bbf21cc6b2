//! The resources of a deployment: a Gateway, its HTTPRoute and the demo application.

use std::net::Ipv4Addr;

/// Hostname that the gateway serves.
pub(crate) const HOST: &str = "foo.example.com";
/// Service of the demo application.
pub(crate) const SERVICE: &str = "demo-app_kuma-demo_svc_5000";

/// Returns the Gateway `kuma-demo/edge`, which every zone serves. The text ends with its listeners.
pub fn gateway() -> String {
    format!(
        "\
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: edge, namespace: kuma-demo}}
spec:
  gatewayClassName: torii-global
  listeners:
    - {{name: http, port: 8080, protocol: HTTP, hostname: {HOST}}}
"
    )
}

/// Returns the HTTPRoute `kuma-demo/web`, which sends all requests to the demo application.
pub fn route() -> String {
    "\
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web, namespace: kuma-demo}
spec:
  parentRefs: [{name: edge, sectionName: http}]
  rules:
    - matches: [{path: {type: PathPrefix, value: /}}]
      backendRefs: [{name: demo-app, port: 5000}]
"
    .to_owned()
}

/// Returns the same route with a filter that sets a response header.
pub fn route_with_header(name: &str, value: &str) -> String {
    format!(
        "{}      filters:
        - type: ResponseHeaderModifier
          responseHeaderModifier: {{set: [{{name: {name}, value: \"{value}\"}}]}}
",
        route()
    )
}

/// Returns the Dataplane of a proxy of the Gateway.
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
    tags: {{torii.io/gateway: kuma-demo/edge, kuma.io/service: edge_kuma-demo_gateway}}
"
    )
}

/// Returns the Dataplane of a zone's demo application, which has no sidecar.
pub(super) fn app_dataplane(name: &str, address: Ipv4Addr, port: u16) -> String {
    format!(
        "\
type: Dataplane
mesh: default
name: {name}
networking:
  address: {address}
  inbound:
    - port: {port}
      servicePort: {port}
      tags:
        kuma.io/service: {SERVICE}
        kuma.io/protocol: http
"
    )
}

#[cfg(test)]
mod tests {
    use torii_resource::format::universal;

    use super::*;
    use crate::kuma;

    #[test]
    fn demo_resources_parse() {
        let address = Ipv4Addr::new(127, 0, 0, 21);
        let texts = [
            gateway(),
            route(),
            route_with_header("x-demo", "two"),
            gateway_dataplane("gateway-east", address),
            kuma::gateway(),
            kuma::route(),
            kuma::route_with_header("x-demo", "two"),
            kuma::gateway_dataplane("gateway-east", address),
            app_dataplane("app-east", address, 5000),
        ];
        for text in texts {
            let documents = universal::parse(&text, "demo.yaml")
                .unwrap_or_else(|error| panic!("{error}\n{text}"));
            assert_eq!(documents.len(), 1);
        }
    }
}
