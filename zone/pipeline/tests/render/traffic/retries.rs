//! Which requests a gateway and a sidecar retry after the application has received them.

use torii_index::{Index, ProxyId};
use torii_pipeline::Renderer;
use torii_render::TypeUrl;

use super::app::App;
use super::network::{Network, render};
use super::{client, gateway_with_rule, instance, to_service};
use crate::support::{changes, parse_resources, resources_as_json};

const GATEWAY: u16 = 8080;
const SIDECAR: u16 = 8081;

/// Returns a zone with a gateway and a client's sidecar, which both route to the service `app`.
fn zone(network: &Network, others: &[&str]) -> Index {
    let gateway = gateway_with_rule(&to_service("app"));
    let client = client("default", "web", SIDECAR, "kuma.io/service: app");
    let instance = instance("app", "app", 7000, "");
    network.zone(
        "east",
        &[&[&*gateway, &*client, &*instance], others].concat(),
    )
}

/// Asserts that only safe methods get the five retries of the default policy.
fn assert_only_safe_methods_are_retried(network: &Network, app: &App, port: u16) {
    let safe = ["GET", "HEAD", "OPTIONS"].map(|method| (method, 6));
    let others = ["POST", "PUT", "PATCH", "DELETE", "TRACE", "PROPFIND"].map(|method| (method, 1));
    for (method, attempts) in safe.into_iter().chain(others) {
        let request = format!("{method} /503");
        let before = app.count(&request);
        assert_eq!(network.status(port, &request, &[]), 503, "{port} {method}");
        assert_eq!(app.count(&request) - before, attempts, "{port} {method}");
    }
    assert_eq!(app.count("x-envoy-retry-on"), 0);
}

#[test]
#[ignore = "needs Envoy"]
fn gateway_and_sidecar_retry_only_safe_methods() {
    let mut network = Network::new();
    let app = App::start(network.address(7000));
    let zone = zone(&network, &[]);
    for (name, port) in [("gw", GATEWAY), ("web", SIDECAR)] {
        network.start(&zone, name, name);
        assert_only_safe_methods_are_retried(&network, &app, port);
    }
}

/// The virtual cluster is named like a retry condition, and matches all methods.
#[test]
#[ignore = "needs Envoy"]
fn virtual_cluster_of_template_counts_all_methods_and_changes_no_retries() {
    let template = "type: ProxyTemplate
name: stats
selectors: [{match: {kuma.io/service: gw}}]
conf:
  imports: [gateway-proxy]
  modifications:
  - virtualHost:
      operation: patch
      value: |
        virtualClusters: [{name: 5xx, headers: [{name: ':path', stringMatch: {prefix: /}}]}]";
    let mut network = Network::new();
    let app = App::start(network.address(7000));
    network.start(&zone(&network, &[template]), "gw", "gw");
    assert_only_safe_methods_are_retried(&network, &app, GATEWAY);
    let stats = network.send(
        19_000,
        "GET /stats?filter=vcluster.5xx.upstream_rq_503",
        &[],
    );
    assert!(stats.contains("upstream_rq_503: 9\n"), "{stats}");
}

#[test]
#[ignore = "needs Envoy"]
fn virtual_host_of_template_retries_safe_methods() {
    let template = "type: ProxyTemplate
name: host
selectors: [{match: {kuma.io/service: gw}}]
conf:
  imports: [gateway-proxy]
  modifications:
  - virtualHost:
      operation: add
      value: |
        name: added
        domains: [example.com]
        routes: [{match: {prefix: /}, route: {cluster: CLUSTER, retryPolicy: {numRetries: 2}}}]";
    let mut network = Network::new();
    let app = App::start(network.address(7000));
    let rendered = render(&zone(&network, &[]), "default", "gw", None);
    let clusters = resources_as_json(&rendered.resources, TypeUrl::Cluster);
    let template = template.replace("CLUSTER", clusters.keys().next().unwrap());
    network.start(&zone(&network, &[&template]), "gw", "gw");
    for (request, attempts) in [("GET /503", 3), ("POST /503", 1)] {
        assert_eq!(network.status(GATEWAY, request, &[]), 503, "{request}");
        assert_eq!(app.count(request), attempts, "{request}");
    }
}

#[test]
fn retries_have_priority_plugin_only_while_mesh_prefers_local_zone() {
    let mut zone = zone(&Network::new(), &[]);
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    let mut renderer = Renderer::default();
    for preferred in [false, true, false] {
        let mesh = format!(
            "type: Mesh\nname: default\nrouting: {{localityAwareLoadBalancing: {preferred}}}"
        );
        zone.apply(changes(&parse_resources(&mesh).0));
        let gateway = renderer.render(&zone.view(&id).unwrap());
        let sidecar = render(&zone, "default", "web", None);
        for (rendered, type_url) in [(gateway, TypeUrl::Route), (sidecar, TypeUrl::Listener)] {
            let text = format!("{:?}", resources_as_json(&rendered.resources, type_url));
            assert_eq!(text.matches("retryPolicy").count(), 1, "{text}");
            assert_eq!(text.contains("retryPriority"), preferred, "{text}");
        }
    }
}
