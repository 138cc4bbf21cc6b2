//! Tests the outbound configuration of a sidecar against the Kuma spec and a real Envoy.

use serde_json::{Value, json};

use torii_index::{Index, ProxyId};
use torii_pipeline::render_sidecar;
use torii_render::{DataplaneFeatures, Rendered, TypeUrl};

use crate::sidecar::rendered;
use crate::support::{self, changes, problem_lines, resources_as_json};

/// A delegated gateway with outbounds to a mesh service, an ExternalService and a cross-mesh
/// gateway.
const KONG: &str = "type: Dataplane
name: kong
networking:
  address: 10.0.0.1
  gateway: {type: DELEGATED, tags: {kuma.io/service: kong, team: a}}
  outbound:
  - {port: 33033, tags: {kuma.io/service: backend}}
  - {port: 33034, address: 127.0.0.9, tags: {kuma.io/service: outside}}
  - {port: 33035, tags: {kuma.io/service: xgw, kuma.io/mesh: beta}}
";
const BACKEND: &str = "type: Dataplane
name: backend-1
networking:
  address: 10.0.0.2
  inbound:
  - {port: 80, tags: {kuma.io/service: backend, kuma.io/protocol: http, version: v1}}
";
const OUTSIDE: &str = "type: ExternalService
name: outside
tags: {kuma.io/service: outside, kuma.io/protocol: http}
networking: {address: 'outside.example.org:443', tls: {enabled: true}}
";
const MTLS: &str = "type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
";
/// Mesh `beta` with a gateway on two ports, one of which is cross-mesh.
const BETA: &str = "type: Mesh
name: beta
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: MeshGateway
mesh: beta
name: xgw
selectors: [{match: {kuma.io/service: xgw}}]
conf:
  listeners:
  - {port: 9080, protocol: HTTP, crossMesh: true, hostname: gateway.mesh}
  - {port: 9090, protocol: HTTP}
---
type: Dataplane
mesh: beta
name: xgw-1
networking: {address: 10.0.0.3, gateway: {type: BUILTIN, tags: {kuma.io/service: xgw}}}
";
/// The ingress of zone `west`. Replace `SERVICES` with its available services.
const INGRESS: &str = "type: ZoneIngress
name: west
zone: west
networking: {address: 10.1.0.1, port: 10001, advertisedAddress: 10.1.0.1, advertisedPort: 10001}
availableServices: [SERVICES]
";
const POLICIES: &str = "type: Timeout
name: t
sources: [{match: {kuma.io/service: kong}}]
destinations: [{match: {kuma.io/service: backend}}]
conf: {connectTimeout: 1s, tcp: {idleTimeout: 2s}, http: {requestTimeout: 3s, idleTimeout: 4s, streamIdleTimeout: 5s}}
---
type: Retry
name: r
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
conf: {http: {numRetries: 6}, tcp: {maxConnectAttempts: 7}}
---
type: CircuitBreaker
name: c
sources: [{match: {team: a, kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: backend}}]
conf: {thresholds: {maxConnections: 8}}
";

fn render_without_errors(documents: &[&str]) -> Rendered {
    let rendered = rendered(documents);
    assert!(rendered.errors.is_empty(), "{:?}", rendered.errors);
    rendered
}

/// Returns the configuration of a listener's only filter.
fn filter(rendered: &Rendered, listener: &str) -> Value {
    let mut listener = resources_as_json(&rendered.resources, TypeUrl::Listener)[listener].take();
    listener["filterChains"][0]["filters"][0]["typedConfig"].take()
}

#[test]
fn outbound_routes_to_service_endpoints() {
    let rendered = render_without_errors(&[KONG, BACKEND, POLICIES]);
    let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
    let names: Vec<_> = listeners.keys().collect();
    assert_eq!(
        names,
        [
            "outbound:127.0.0.1:33033",
            "outbound:127.0.0.1:33035",
            "outbound:127.0.0.9:33034"
        ]
    );
    assert_eq!(
        listeners["outbound:127.0.0.1:33033"]["trafficDirection"],
        "OUTBOUND"
    );
    let manager = filter(&rendered, "outbound:127.0.0.1:33033");
    assert_eq!(manager["commonHttpProtocolOptions"]["idleTimeout"], "4s");
    let route_config = &manager["routeConfig"];
    assert_eq!(
        route_config["requestHeadersToAdd"][0],
        json!({
            "header": {"key": "x-kuma-tags", "value": "&kuma.io/service=kong&&team=a&"},
            "appendAction": "OVERWRITE_IF_EXISTS_OR_ADD",
        })
    );
    assert_eq!(
        route_config["virtualHosts"][0]["requestHeadersToAdd"][0]["header"]["key"],
        "x-envoy-retry-on"
    );
    let host = &route_config["virtualHosts"][0];
    assert_eq!(host["retryPolicy"]["numRetries"], 6);
    assert_eq!(
        host["routes"],
        json!([{"match": {"prefix": "/"}, "route": {"cluster": "backend", "timeout": "3s", "idleTimeout": "5s"}}])
    );
    let cluster = &resources_as_json(&rendered.resources, TypeUrl::Cluster)["backend"];
    assert_eq!(cluster["connectTimeout"], "1s");
    assert_eq!(
        cluster["circuitBreakers"]["thresholds"][0]["maxConnections"],
        8
    );
    let endpoints = &resources_as_json(&rendered.resources, TypeUrl::Endpoint)["backend"];
    let address = "/endpoints/0/lbEndpoints/0/endpoint/address/socketAddress";
    assert_eq!(
        endpoints.pointer(address),
        Some(&json!({"address": "10.0.0.2", "portValue": 80}))
    );
    let notes = problem_lines(&rendered.notes).join("\n");
    assert!(
        notes.contains("gateway 'xgw' in mesh beta has no crossMesh listener"),
        "{notes}"
    );
}

#[test]
fn external_service_rewrites_host_header() {
    let rendered = render_without_errors(&[KONG, OUTSIDE]);
    let manager = filter(&rendered, "outbound:127.0.0.9:33034");
    let route = &manager["routeConfig"]["virtualHosts"][0]["routes"][0]["route"];
    assert_eq!(route["autoHostRewrite"], true);
    let cluster = &resources_as_json(&rendered.resources, TypeUrl::Cluster)["outside"];
    assert_eq!(cluster["type"], "STRICT_DNS");
    assert_eq!(
        cluster["transportSocketMatches"][0]["name"],
        "outside.example.org"
    );
}

/// A gRPC status is sent in trailers, which Envoy drops on HTTP/1.1.
#[test]
fn grpc_uses_http2_through_egress() {
    const EGRESS_MESH: &str = "type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
routing: {zoneEgress: true}
";
    const EGRESS: &str = "type: ZoneEgress
name: out
networking: {address: 10.0.0.9, port: 10001}
";
    for (protocol, options_field) in [
        ("http", "httpProtocolOptions"),
        ("grpc", "http2ProtocolOptions"),
    ] {
        let outside = OUTSIDE.replace("protocol: http", &format!("protocol: {protocol}"));
        let rendered = render_without_errors(&[EGRESS_MESH, EGRESS, KONG, &outside]);
        let cluster = &resources_as_json(&rendered.resources, TypeUrl::Cluster)["outside"];
        assert_eq!(cluster["type"], "EDS");
        let key = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
        let options = &cluster["typedExtensionProtocolOptions"][key]["explicitHttpConfig"];
        assert!(options[options_field].is_object(), "{protocol}: {options}");
    }
}

/// Connections to loopback addresses are not redirected.
#[test]
fn loopback_outbound_binds_port_with_transparent_proxy() {
    let redirected = KONG.replace(
        "  outbound:",
        "  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}
  outbound:
  - {port: 33036, address: 10.9.9.9, tags: {kuma.io/service: backend}}",
    );
    let rendered = render_without_errors(&[&redirected, BACKEND]);
    let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
    for (name, bound) in [
        ("outbound:127.0.0.1:33033", None),
        ("outbound:10.9.9.9:33036", Some(false)),
    ] {
        let bind_to_port = listeners[name].get("bindToPort").map(|value| value == true);
        assert_eq!(bind_to_port, bound, "{name}");
    }
}

/// Mesh services enforce rate limits on their inbounds (policies §4.6).
#[test]
#[ignore = "needs Envoy"]
fn outbound_rate_limit_applies_only_to_external_services() {
    const LIMIT: &str = "type: RateLimit
name: l
sources: [{match: {kuma.io/service: kong}}]
destinations: [{match: {kuma.io/service: '*'}}]
conf: {http: {requests: 5, interval: 10s}}
";
    const FILTER: &str = "envoy.filters.http.local_ratelimit";
    let rendered = render_without_errors(&[KONG, BACKEND, OUTSIDE, LIMIT]);
    let external = filter(&rendered, "outbound:127.0.0.9:33034");
    assert_eq!(external["httpFilters"][0]["name"], FILTER);
    let route = &external["routeConfig"]["virtualHosts"][0]["routes"][0];
    assert_eq!(
        route["typedPerFilterConfig"][FILTER]["tokenBucket"]["maxTokens"],
        5
    );
    let internal = filter(&rendered, "outbound:127.0.0.1:33033");
    assert!(!internal.to_string().contains(FILTER), "{internal}");
    let envoy = support::envoy();
    let bootstrap = support::bootstrap(&rendered.resources);
    assert_eq!(support::validation_error(&envoy, bootstrap), None);
}

/// See mesh-traffic §5.5.
#[test]
fn cross_mesh_outbound_uses_client_mesh_identity() {
    let rendered = render_without_errors(&[MTLS, KONG, BETA, POLICIES]);
    let proxy = filter(&rendered, "outbound:127.0.0.1:33035");
    let name = proxy["cluster"].as_str().unwrap();
    assert!(
        name.starts_with("xgw-") && name.ends_with("_beta"),
        "{name}"
    );
    assert_eq!(proxy["maxConnectAttempts"], 7);
    let cluster = &resources_as_json(&rendered.resources, TypeUrl::Cluster)[name];
    let tls = &cluster["transportSocket"]["typedConfig"];
    assert_eq!(tls["sni"], "xgw{mesh=beta}");
    let common = &tls["commonTlsContext"];
    assert_eq!(common["alpnProtocols"], json!(["kuma"]));
    assert_eq!(
        common["tlsCertificateSdsSecretConfigs"][0]["name"],
        "identity_cert:secret:default"
    );
    let validation = &common["combinedValidationContext"];
    assert_eq!(
        validation["validationContextSdsSecretConfig"]["name"],
        "mesh_ca:secret:beta"
    );
    assert_eq!(
        validation["defaultValidationContext"]["matchTypedSubjectAltNames"][0]["matcher"]["exact"],
        "spiffe://beta/xgw"
    );
    let endpoints = &resources_as_json(&rendered.resources, TypeUrl::Endpoint)[name]["endpoints"];
    assert_eq!(
        endpoints.pointer("/0/lbEndpoints/0/endpoint/address/socketAddress"),
        Some(&json!({"address": "10.0.0.3", "portValue": 9080}))
    );
    assert_eq!(endpoints[0]["lbEndpoints"].as_array().unwrap().len(), 1);
    let secrets = resources_as_json(&rendered.resources, TypeUrl::Secret);
    let names: Vec<_> = secrets.keys().collect();
    assert_eq!(
        names,
        [
            "identity_cert:secret:default",
            "mesh_ca:secret:beta",
            "mesh_ca:secret:default"
        ]
    );
}

const ROUTE: &str = "type: TrafficRoute
name: route
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: backend}}]
conf:
  http:
  - match: {method: {exact: GET}, path: {prefix: /old}, headers: {x-team: {regex: 'a|b'}}}
    modify:
      path: {rewritePrefix: /new}
      host: {value: new.example.com}
      requestHeaders: {add: [{name: x-a, value: 100%, append: true}], remove: [{name: x-b}]}
      responseHeaders: {add: [{name: x-c, value: c}]}
    destination: {kuma.io/service: '*', version: v1}
  - match: {path: {regex: '('}}
    destination: {kuma.io/service: '*'}
  split:
  - {weight: 9, destination: {kuma.io/service: '*', version: v1}}
  - {weight: 1, destination: {kuma.io/service: other}}
  loadBalancer: {leastRequest: {choiceCount: 3}}
";

#[test]
fn traffic_route_is_applied_and_invalid_rule_is_skipped() {
    let rendered = rendered(&[KONG, BACKEND, &BACKEND.replace("backend", "other"), ROUTE]);
    let errors = problem_lines(&rendered.errors);
    assert_eq!(errors.len(), 1, "{errors:?}");
    assert!(
        errors[0].contains("conf.http[1].match.path: must be a valid RE2"),
        "{errors:?}"
    );
    let manager = filter(&rendered, "outbound:127.0.0.1:33033");
    let routes = manager["routeConfig"]["virtualHosts"][0]["routes"]
        .as_array()
        .unwrap();
    assert_eq!(routes.len(), 2);
    assert_eq!(routes[0]["match"]["prefix"], "/old");
    assert_eq!(routes[0]["match"]["headers"][0]["name"], ":method");
    assert_eq!(routes[0]["route"]["prefixRewrite"], "/new");
    assert_eq!(routes[0]["route"]["hostRewriteLiteral"], "new.example.com");
    assert_eq!(
        routes[0]["requestHeadersToAdd"][0]["header"]["value"],
        "100%%"
    );
    let weighted = routes[1]["route"]["weightedClusters"]["clusters"]
        .as_array()
        .unwrap();
    let weights: Vec<_> = weighted.iter().map(|value| &value["weight"]).collect();
    assert_eq!(weights, [9, 1]);
    let clusters = resources_as_json(&rendered.resources, TypeUrl::Cluster);
    assert_eq!(clusters["other"]["leastRequestLbConfig"]["choiceCount"], 3);
}

#[test]
fn invalid_outbound_does_not_affect_others() {
    let proxy = "type: Dataplane
name: a
networking:
  address: 127.0.0.1
  inbound: [{port: 80, tags: {kuma.io/service: a}}]
  outbound:
  - {port: 80, tags: {kuma.io/service: b}}
  - {port: 0, tags: {kuma.io/service: b}}
  - {port: 81, address: here, tags: {kuma.io/service: b}}
  - {port: 82, backendRef: {kind: MeshService, name: b}}
  - {port: 83, tags: {kuma.io/service: b}}
";
    let rendered = rendered(&[proxy]);
    let errors = problem_lines(&rendered.errors).join("\n");
    for expected in [
        "networking.outbound[0].port: an inbound or an earlier outbound",
        "networking.outbound[1].port: 0 is not a valid port",
        "networking.outbound[2].address: cannot listen on 'here'",
    ] {
        assert!(errors.contains(expected), "{expected}: {errors}");
    }
    let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
    let names: Vec<_> = listeners.keys().collect();
    assert_eq!(names, ["inbound:127.0.0.1:80", "outbound:127.0.0.1:83"]);
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_all_outbound_kinds() {
    let envoy = support::envoy();
    let other = BACKEND
        .replace("backend", "other")
        .replace("protocol: http", "protocol: grpc");
    let to_other = KONG.replace("service: outside", "service: other");
    for mesh in [&[][..], &[MTLS]] {
        for proxy in [KONG, &to_other] {
            let documents = [proxy, BACKEND, &other, OUTSIDE, BETA, POLICIES, ROUTE];
            let rendered = rendered(&[mesh, &documents].concat());
            assert_eq!(
                support::validation_error(&envoy, support::bootstrap(&rendered.resources)),
                None
            );
        }
    }
}

/// Applies each step and returns the name of the filter on `kong`'s outbound to `backend` after it.
/// A step with `false` deletes its documents.
fn filters_after(steps: &[(&str, bool)]) -> Vec<String> {
    let mut index = Index::new("").with_placeholders();
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "kong".to_owned(),
    };
    let filters = steps.iter().map(|(documents, present)| {
        let (all, _) = support::parse_resources(documents);
        index.apply(changes(&all).map(|(key, value)| (key, value.filter(|_| *present))));
        let rendered = render_sidecar(
            &index.sidecar(&id).unwrap(),
            None,
            &DataplaneFeatures::default(),
        );
        let listener =
            &resources_as_json(&rendered.resources, TypeUrl::Listener)["outbound:127.0.0.1:33033"];
        let filter = &listener["filterChains"][0]["filters"][0]["name"];
        let name = filter.as_str().unwrap().rsplit_once('.');
        name.unwrap().1.to_owned()
    });
    filters.collect()
}

/// Rate limits, request modifications and counters require HTTP, and must survive a service
/// restart.
#[test]
fn service_keeps_last_protocol_without_instances() {
    let http = "http_connection_manager";
    let tcp = "tcp_proxy";
    let database = BACKEND.replace("protocol: http", "protocol: tcp");
    let steps = [
        (KONG, true),
        (BACKEND, true),
        (BACKEND, false),
        (&database, true),
        (&database, false),
    ];
    assert_eq!(filters_after(&steps), [tcp, http, http, tcp, tcp]);

    let with_service = INGRESS.replace(
        "SERVICES",
        "{mesh: default, instances: 1, tags: {kuma.io/service: backend, kuma.io/protocol: http}}",
    );
    let without_service = INGRESS.replace("SERVICES", "");
    let steps = [
        (KONG, true),
        (&with_service, true),
        (&without_service, true),
    ];
    assert_eq!(filters_after(&steps), [tcp, http, http]);
}

/// A destination without instances does not affect the protocol (mesh-traffic §2.3).
#[test]
fn missing_destination_does_not_change_protocol() {
    const CANARY: &str = "type: TrafficRoute
name: canary
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: backend}}]
conf:
  split:
  - {weight: 99, destination: {kuma.io/service: backend}}
  - {weight: 1, destination: {kuma.io/service: canary}}
";
    let steps = [(KONG, true), (BACKEND, true), (CANARY, true)];
    let http = "http_connection_manager";
    assert_eq!(filters_after(&steps)[1..], [http, http]);
}
