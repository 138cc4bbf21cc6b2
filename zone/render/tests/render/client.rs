//! The outbound side of a proxy beside an application: messages as the reference has them, and the real Envoy.

use serde_json::{Value, json};

use torii_mesh::{Index, ProxyId};
use torii_render::{DataplaneFeatures, Rendered, TypeUrl, render_sidecar};

use crate::sidecar::rendered;
use crate::support::{self, changes, lines, of_type};

/// A gateway that is not ours, with an outbound to a service of the mesh, one outside of it, and a gateway of another mesh.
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
/// Mesh `beta` with a gateway at two ports, one of which is open to other meshes.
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
/// Services that zone `west` has.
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

fn clean(documents: &[&str]) -> Rendered {
    let rendered = rendered(documents);
    assert!(rendered.errors.is_empty(), "{:?}", rendered.errors);
    rendered
}

/// The only filter of a listener.
fn filter(rendered: &Rendered, listener: &str) -> Value {
    let mut listener = of_type(&rendered.parts, TypeUrl::Listener)[listener].take();
    listener["filterChains"][0]["filters"][0]["typedConfig"].take()
}

#[test]
fn an_outbound_leads_to_the_instances_of_its_service() {
    let rendered = clean(&[KONG, BACKEND, POLICIES]);
    let listeners = of_type(&rendered.parts, TypeUrl::Listener);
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
    let table = &manager["routeConfig"];
    assert_eq!(
        table["requestHeadersToAdd"][0],
        json!({
            "header": {"key": "x-kuma-tags", "value": "&kuma.io/service=kong&&team=a&"},
            "appendAction": "OVERWRITE_IF_EXISTS_OR_ADD",
        })
    );
    assert_eq!(
        table["requestHeadersToAdd"][1]["header"]["key"],
        "x-envoy-retry-on"
    );
    let host = &table["virtualHosts"][0];
    assert_eq!(host["retryPolicy"]["numRetries"], 6);
    assert_eq!(
        host["routes"],
        json!([{"match": {"prefix": "/"}, "route": {"cluster": "backend", "timeout": "3s", "idleTimeout": "5s"}}])
    );
    let cluster = &of_type(&rendered.parts, TypeUrl::Cluster)["backend"];
    assert_eq!(cluster["connectTimeout"], "1s");
    assert_eq!(
        cluster["circuitBreakers"]["thresholds"][0]["maxConnections"],
        8
    );
    let endpoints = &of_type(&rendered.parts, TypeUrl::Endpoint)["backend"];
    let address = "/endpoints/0/lbEndpoints/0/endpoint/address/socketAddress";
    assert_eq!(
        endpoints.pointer(address),
        Some(&json!({"address": "10.0.0.2", "portValue": 80}))
    );
    let notes = lines(&rendered.notes).join("\n");
    assert!(notes.contains("no gateway 'xgw' of mesh beta"), "{notes}");
}

#[test]
fn an_external_service_gets_its_own_name_as_host() {
    let rendered = clean(&[KONG, OUTSIDE]);
    let manager = filter(&rendered, "outbound:127.0.0.9:33034");
    let route = &manager["routeConfig"]["virtualHosts"][0]["routes"][0]["route"];
    assert_eq!(route["autoHostRewrite"], true);
    let cluster = &of_type(&rendered.parts, TypeUrl::Cluster)["outside"];
    assert_eq!(cluster["type"], "STRICT_DNS");
    assert_eq!(
        cluster["transportSocketMatches"][0]["name"],
        "outside.example.org"
    );
}

/// The end of a gRPC call is in its trailers, which Envoy drops on HTTP/1.1.
#[test]
fn grpc_goes_through_the_egress_as_http2() {
    const GUARDED: &str = "type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
routing: {zoneEgress: true}
";
    const EGRESS: &str = "type: ZoneEgress
name: out
networking: {address: 10.0.0.9, port: 10001}
";
    for (protocol, spoken) in [
        ("http", "httpProtocolOptions"),
        ("grpc", "http2ProtocolOptions"),
    ] {
        let outside = OUTSIDE.replace("protocol: http", &format!("protocol: {protocol}"));
        let rendered = clean(&[GUARDED, EGRESS, KONG, &outside]);
        let cluster = &of_type(&rendered.parts, TypeUrl::Cluster)["outside"];
        assert_eq!(cluster["type"], "EDS");
        let key = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
        let options = &cluster["typedExtensionProtocolOptions"][key]["explicitHttpConfig"];
        assert!(options[spoken].is_object(), "{protocol}: {options}");
    }
}

/// Connections of applications to their own machine are not redirected.
#[test]
fn a_written_outbound_at_a_loopback_address_is_listened_on_beside_a_redirection() {
    let redirected = KONG.replace(
        "  outbound:",
        "  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}
  outbound:
  - {port: 33036, address: 10.9.9.9, tags: {kuma.io/service: backend}}",
    );
    let rendered = clean(&[&redirected, BACKEND]);
    let listeners = of_type(&rendered.parts, TypeUrl::Listener);
    for (name, bound) in [
        ("outbound:127.0.0.1:33033", None),
        ("outbound:10.9.9.9:33036", Some(false)),
    ] {
        let told = listeners[name].get("bindToPort").map(|one| one == true);
        assert_eq!(told, bound, "{name}");
    }
}

/// policies §4.6: services of the mesh limit requests themselves.
#[test]
fn requests_are_limited_on_the_way_out_of_the_mesh_only() {
    const LIMIT: &str = "type: RateLimit
name: l
sources: [{match: {kuma.io/service: kong}}]
destinations: [{match: {kuma.io/service: '*'}}]
conf: {http: {requests: 5, interval: 10s}}
";
    const FILTER: &str = "envoy.filters.http.local_ratelimit";
    let rendered = clean(&[KONG, BACKEND, OUTSIDE, LIMIT]);
    let out = filter(&rendered, "outbound:127.0.0.9:33034");
    assert_eq!(out["httpFilters"][0]["name"], FILTER);
    let route = &out["routeConfig"]["virtualHosts"][0]["routes"][0];
    assert_eq!(
        route["typedPerFilterConfig"][FILTER]["tokenBucket"]["maxTokens"],
        5
    );
    let inside = filter(&rendered, "outbound:127.0.0.1:33033");
    assert!(!inside.to_string().contains(FILTER), "{inside}");
    if let Some(envoy) = support::envoy() {
        let bootstrap = support::bootstrap(&rendered.parts);
        assert_eq!(support::refusal(&envoy, bootstrap), None);
    }
}

/// mesh-traffic §5.5.
#[test]
fn a_gateway_of_another_mesh_is_reached_with_the_own_identity() {
    let rendered = clean(&[MTLS, KONG, BETA, POLICIES]);
    let proxy = filter(&rendered, "outbound:127.0.0.1:33035");
    let name = proxy["cluster"].as_str().unwrap();
    assert!(
        name.starts_with("xgw-") && name.ends_with("_beta"),
        "{name}"
    );
    assert_eq!(proxy["maxConnectAttempts"], 7);
    let cluster = &of_type(&rendered.parts, TypeUrl::Cluster)[name];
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
    let endpoints = &of_type(&rendered.parts, TypeUrl::Endpoint)[name]["endpoints"];
    assert_eq!(
        endpoints.pointer("/0/lbEndpoints/0/endpoint/address/socketAddress"),
        Some(&json!({"address": "10.0.0.3", "portValue": 9080}))
    );
    assert_eq!(endpoints[0]["lbEndpoints"].as_array().unwrap().len(), 1);
    let secrets = of_type(&rendered.parts, TypeUrl::Secret);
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
fn a_traffic_route_leads_elsewhere_and_a_bad_rule_costs_itself() {
    let rendered = rendered(&[KONG, BACKEND, &BACKEND.replace("backend", "other"), ROUTE]);
    let errors = lines(&rendered.errors);
    assert_eq!(errors.len(), 1, "{errors:?}");
    assert!(
        errors[0].contains("conf.http[1].match.path: must be a regular"),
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
    let weights: Vec<_> = weighted.iter().map(|one| &one["weight"]).collect();
    assert_eq!(weights, [9, 1]);
    let clusters = of_type(&rendered.parts, TypeUrl::Cluster);
    assert_eq!(clusters["other"]["leastRequestLbConfig"]["choiceCount"], 3);
}

#[test]
fn a_bad_outbound_costs_itself_only() {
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
    let errors = lines(&rendered.errors).join("\n");
    for part in [
        "networking.outbound[0].port: something before it",
        "networking.outbound[1].port: 0 is not a port",
        "networking.outbound[2].address: 'here'",
        "networking.outbound[3].tags: a backendRef",
    ] {
        assert!(errors.contains(part), "{part}: {errors}");
    }
    let listeners = of_type(&rendered.parts, TypeUrl::Listener);
    let names: Vec<_> = listeners.keys().collect();
    assert_eq!(names, ["inbound:127.0.0.1:80", "outbound:127.0.0.1:83"]);
}

#[test]
fn envoy_takes_outbounds_of_every_kind() {
    let Some(envoy) = support::envoy() else {
        return;
    };
    let other = BACKEND
        .replace("backend", "other")
        .replace("protocol: http", "protocol: grpc");
    let to_other = KONG.replace("service: outside", "service: other");
    for mesh in [&[][..], &[MTLS]] {
        for proxy in [KONG, &to_other] {
            let documents = [proxy, BACKEND, &other, OUTSIDE, BETA, POLICIES, ROUTE];
            let rendered = rendered(&[mesh, &documents].concat());
            assert_eq!(
                support::refusal(&envoy, support::bootstrap(&rendered.parts)),
                None
            );
        }
    }
}

/// Names of the filter that the Envoy of `kong` has at the port to `backend`, after changes one after the other; those without
/// a document delete.
fn filters_after(steps: &[(&str, bool)]) -> Vec<String> {
    let mut index = Index::new("").with_placeholders();
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "kong".to_owned(),
    };
    let filters = steps.iter().map(|(documents, there)| {
        let (all, _) = support::resources(documents);
        index.apply(changes(&all).map(|(key, one)| (key, one.filter(|_| *there))));
        let rendered = render_sidecar(
            &index.sidecar(&id).unwrap(),
            None,
            &DataplaneFeatures::default(),
        );
        let listener = &of_type(&rendered.parts, TypeUrl::Listener)["outbound:127.0.0.1:33033"];
        let filter = &listener["filterChains"][0]["filters"][0]["name"];
        let name = filter.as_str().unwrap().rsplit_once('.');
        name.unwrap().1.to_owned()
    });
    filters.collect()
}

/// Limits, modifications and counters are for requests: they stay while a service restarts.
#[test]
fn what_a_service_spoke_is_spoken_until_it_is_back() {
    let (http, bytes) = ("http_connection_manager", "tcp_proxy");
    let database = BACKEND.replace("protocol: http", "protocol: tcp");
    let steps = [
        (KONG, true),
        (BACKEND, true),
        (BACKEND, false),
        (&database, true),
        (&database, false),
    ];
    assert_eq!(filters_after(&steps), [bytes, http, http, bytes, bytes]);

    let there = INGRESS.replace(
        "SERVICES",
        "{mesh: default, instances: 1, tags: {kuma.io/service: backend, kuma.io/protocol: http}}",
    );
    let gone = INGRESS.replace("SERVICES", "");
    let steps = [(KONG, true), (&there, true), (&gone, true)];
    assert_eq!(filters_after(&steps), [bytes, http, http]);
}

/// mesh-traffic §2.3: what has no instances says nothing.
#[test]
fn a_destination_that_is_not_there_yet_does_not_change_what_others_speak() {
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
