//! The rate limit and fault filters, which are disabled until a route or a ProxyTemplate needs them.

use torii_render::{TypeUrl, split_sidecar_listeners};

use super::app::App;
use super::network::{Network, render};
use super::{gateway_with_rule, instance, to_service};
use crate::support::resources_as_json;

const LIMIT: &str = "type: RateLimit
name: limit
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: app}}]
conf: {http: {requests: 1, interval: 1h}}";
const FAULT: &str = "type: FaultInjection
name: fault
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: app, kuma.io/protocol: http}}]
conf: {abort: {httpStatus: 418, percentage: 100}}";
const TAGS: &str = "x-kuma-tags: &kuma.io/service=web&";

/// Starts the proxy `name`: the gateway `gw` on port 8080, or the sidecar `app` on port 7000.
fn start(name: &str, policy: &str) -> Network {
    let mut network = Network::new();
    App::start(network.address(if name == "gw" { 7000 } else { 7001 }));
    network.start(&zone(&network, &[policy]), name, name);
    network
}

fn zone(network: &Network, policies: &[&str]) -> torii_index::Index {
    let gateway = gateway_with_rule(&to_service("app"));
    let instance = instance("app", "app", 7000, "");
    network.zone("", &[&[&*gateway, &*instance], policies].concat())
}

#[test]
fn policies_do_not_change_listeners() {
    let network = Network::new();
    let listeners = |policies: &[&str]| {
        let zone = zone(&network, policies);
        let gateway = render(&zone, "default", "gw", None).resources;
        let sidecar = split_sidecar_listeners(&render(&zone, "default", "app", None).resources);
        [gateway, sidecar].map(|snapshot| resources_as_json(&snapshot, TypeUrl::Listener))
    };
    assert_eq!(listeners(&[]), listeners(&[LIMIT, FAULT]));
}

/// Envoy builds the filter chain of an upgrade separately.
#[test]
#[ignore = "needs Envoy"]
fn policies_apply_to_requests_and_websocket_upgrades() {
    let upgrade = [TAGS, "connection: upgrade", "upgrade: websocket"];
    for (name, port) in [("gw", 8080), ("app", 7000)] {
        for (policy, first, later) in [(LIMIT, 200, 429), (FAULT, 418, 418)] {
            let network = start(name, policy);
            assert_eq!(network.status(port, "GET /", &[TAGS]), first, "{name}");
            assert_eq!(network.status(port, "GET /", &[TAGS]), later, "{name}");
            assert_eq!(network.status(port, "GET /", &upgrade), later, "{name}");
        }
    }
}

#[test]
#[ignore = "needs Envoy"]
fn template_configures_filter_for_all_routes() {
    let template = "type: ProxyTemplate
name: abort
selectors: [{match: {kuma.io/service: gw}}]
conf:
  imports: [gateway-proxy]
  modifications:
  - httpFilter:
      operation: patch
      match: {name: envoy.filters.http.fault}
      value: |
        name: envoy.filters.http.fault
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.http.fault.v3.HTTPFault
          abort: {httpStatus: 418, percentage: {numerator: 100}}";
    assert_eq!(start("gw", template).status(8080, "GET /", &[]), 418);
}
