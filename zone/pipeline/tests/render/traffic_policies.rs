//! Tests MeshTimeout, MeshRetry, MeshCircuitBreaker, MeshHealthCheck and MeshLoadBalancingStrategy
//! on sidecars and zone egresses, and on the listeners of gateways.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use torii_index::{Index, ProxyId};
use torii_pipeline::{render_egress, render_gateway, render_sidecar};
use torii_render::{DEFAULT_SYSTEM_CA, DataplaneFeatures, Rendered, TypeUrl};

use crate::envoy::assert_accepted;
use crate::support::{changes, envoy, parse_resources, problem_lines, resources_as_json};

const MESH: &str = "type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}";
const WITH_EGRESS: &str = "type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
routing: {zoneEgress: true}";
const PROXIES: &str = "type: Dataplane
name: web
networking:
  address: 10.0.0.1
  inbound:
  - {port: 80, servicePort: 8080, tags: {kuma.io/service: web, kuma.io/protocol: http, node: a}}
  - {port: 81, servicePort: 8081, name: raw, tags: {kuma.io/service: web-raw}}
  outbound:
  - {port: 1001, tags: {kuma.io/service: api}}
  - {port: 1002, tags: {kuma.io/service: rpc}}
  - {port: 1003, tags: {kuma.io/service: db}}
  - {port: 1004, backendRef: {kind: MeshService, name: stored, port: 80}}
---
type: Dataplane
name: api-a
networking:
  address: 10.0.0.2
  inbound:
  - {port: 80, tags: {kuma.io/service: api, kuma.io/protocol: http, kuma.io/zone: east, node: a}}
  - {port: 81, tags: {kuma.io/service: rpc, kuma.io/protocol: grpc, kuma.io/zone: east}}
  - {port: 82, tags: {kuma.io/service: db, kuma.io/zone: east}}
---
type: Dataplane
name: api-b
networking:
  address: 10.0.0.3
  inbound: [{port: 80, tags: {kuma.io/service: api, kuma.io/protocol: http, kuma.io/zone: east, node: b}}]
---
type: MeshService
name: stored
spec: {selector: {dataplaneTags: {kuma.io/service: api}}, ports: [{port: 80, targetPort: 80, appProtocol: http}]}
---
type: MeshExternalService
name: weather
spec: {match: {port: 80, protocol: http}, endpoints: [{address: 198.51.100.1, port: 80}]}
---
type: ZoneEgress
name: out
networking: {address: 10.0.0.9, port: 10001}
---
type: ZoneIngress
name: west
zone: west
networking: {address: 10.1.0.9, port: 10001, advertisedAddress: 192.0.2.1, advertisedPort: 443}
availableServices: [{mesh: default, instances: 2, tags: {kuma.io/service: api, kuma.io/protocol: http, kuma.io/zone: west}}]
---
type: ZoneIngress
name: north
zone: north
networking: {address: 10.2.0.9, port: 10001, advertisedAddress: 192.0.2.2, advertisedPort: 443}
availableServices: [{mesh: default, instances: 3, tags: {kuma.io/service: api, kuma.io/protocol: http, kuma.io/zone: north}}]
---
type: Dataplane
name: gw
networking: {address: 10.0.0.8, gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}
---
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: gw}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}";
const ROUTE: &str = "type: MeshHTTPRoute
name: pay
spec:
  targetRef: {kind: Mesh, proxyTypes: [Sidecar]}
  to:
  - targetRef: {kind: MeshService, name: api}
    rules: [{matches: [{path: {type: Exact, value: /pay}}], default: {}}]
  - targetRef: {kind: MeshService, name: stored}
    rules: [{matches: [{path: {type: Exact, value: /pay}}], default: {}}]";
const STORED: &str = "default_stored___msvc_80";

fn policy(kind: &str, name: &str, spec: &str) -> String {
    format!("type: {kind}\nname: {name}\nspec: {spec}")
}

/// Returns a policy for all proxies and destinations.
fn to_mesh(kind: &str, conf: &str) -> String {
    policy(
        kind,
        "all",
        &format!("{{to: [{{targetRef: {{kind: Mesh}}, default: {conf}}}]}}"),
    )
}

fn legacy(kind: &str, conf: &str) -> String {
    let any = "[{match: {kuma.io/service: '*'}}]";
    format!("type: {kind}\nname: old\nsources: {any}\ndestinations: {any}\nconf: {conf}")
}

fn index(mesh: &str, documents: &[&str]) -> Index {
    let (all, unknown) = parse_resources(&[&[mesh, PROXIES], documents].concat().join("\n---\n"));
    assert!(unknown.is_empty(), "{unknown:?}");
    let mut index = Index::new("east").with_placeholders();
    index.apply(changes(&all));
    index
}

fn id(name: &str) -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    }
}

fn sidecar(mesh: &str, documents: &[&str]) -> Rendered {
    let view = index(mesh, documents).sidecar(&id("web")).unwrap();
    let rendered = render_sidecar(&view, None, &DataplaneFeatures::default());
    assert_eq!(problem_lines(&rendered.errors), [""; 0]);
    rendered
}

fn egress(documents: &[&str]) -> Rendered {
    let view = index(WITH_EGRESS, documents)
        .egress(&ProxyId::egress("out"))
        .unwrap();
    render_egress(&view, &BTreeMap::new(), Some(DEFAULT_SYSTEM_CA))
}

/// Returns the only resource whose name contains `name`.
fn resource(rendered: &Rendered, type_url: TypeUrl, name: &str) -> Value {
    let all = resources_as_json(&rendered.resources, type_url);
    let found: Vec<_> = all.iter().filter(|(key, _)| key.contains(name)).collect();
    assert_eq!(found.len(), 1, "{name} in {:?}", Vec::from_iter(all.keys()));
    found[0].1.clone()
}

/// Returns the configuration of the last filter in the first chain of a listener.
fn filter(rendered: &Rendered, listener: &str) -> Value {
    let listener = resource(rendered, TypeUrl::Listener, listener);
    listener["filterChains"][0]["filters"]
        .as_array()
        .unwrap()
        .last()
        .unwrap()["typedConfig"]
        .clone()
}

fn host(rendered: &Rendered, listener: &str) -> Value {
    filter(rendered, listener)["routeConfig"]["virtualHosts"][0].clone()
}

/// Returns the zone, sub-zone, priority and weight of each locality.
fn localities(rendered: &Rendered, cluster: &str) -> Value {
    let assignment = resource(rendered, TypeUrl::Endpoint, cluster);
    assignment["endpoints"]
        .as_array()
        .unwrap()
        .iter()
        .map(|group| {
            json!([
                group["locality"]["zone"],
                group["locality"]["subZone"],
                group["priority"],
                group["loadBalancingWeight"]
            ])
        })
        .collect()
}

#[test]
fn outbound_settings_follow_protocol() {
    let timeout = to_mesh(
        "MeshTimeout",
        "{idleTimeout: 7s, http: {maxStreamDuration: 8s, requestHeadersTimeout: 2s}}",
    );
    let retry = to_mesh(
        "MeshRetry",
        "{tcp: {maxConnectAttempt: 3}, http: {numRetries: 4}, grpc: {retryOn: [Canceled]}}",
    );
    let check = to_mesh(
        "MeshHealthCheck",
        "{tcp: {send: hi}, http: {}, grpc: {serviceName: s}}",
    );
    let rendered = sidecar(MESH, &[&timeout, &retry, &check]);

    let http = host(&rendered, ":1001");
    assert_eq!(http["retryPolicy"]["numRetries"], 4);
    let action = &http["routes"][0]["route"];
    assert_eq!([&action["timeout"], &action["idleTimeout"]], ["0s", "0s"]);
    assert_eq!(filter(&rendered, ":1001")["requestHeadersTimeout"], "2s");
    assert_eq!(
        host(&rendered, ":1002")["retryPolicy"]["retryOn"],
        "cancelled"
    );
    let tcp = filter(&rendered, ":1003");
    assert_eq!(
        (&tcp["maxConnectAttempts"], &tcp["idleTimeout"]),
        (&json!(3), &json!("7s"))
    );

    let cluster = |name| resource(&rendered, TypeUrl::Cluster, name);
    assert_eq!(
        cluster("api")["healthChecks"][0]["httpHealthCheck"]["path"],
        "/"
    );
    assert_eq!(
        cluster("rpc")["healthChecks"][0]["grpcHealthCheck"]["serviceName"],
        "s"
    );
    assert_eq!(
        cluster("db")["healthChecks"][0]["tcpHealthCheck"]["send"]["text"],
        "6869"
    );
    let limits_streams = |name| cluster(name).to_string().contains("maxStreamDuration");
    assert_eq!(
        (limits_streams("api"), limits_streams("rpc")),
        (true, false)
    );
}

/// Returns a policy that names the route `pay` at the top level.
fn route_at_top(kind: &str, conf: &str) -> String {
    let to = format!("[{{targetRef: {{kind: Mesh}}, default: {conf}}}]");
    policy(
        kind,
        "top",
        &format!("{{targetRef: {{kind: MeshHTTPRoute, name: pay}}, to: {to}}}"),
    )
}

/// Returns a policy that names the route `pay` in `to`.
fn route_in_to(kind: &str, conf: &str) -> String {
    let item = format!("{{targetRef: {{kind: MeshHTTPRoute, name: pay}}, default: {conf}}}");
    policy(kind, "to", &format!("{{to: [{item}]}}"))
}

#[test]
fn rule_overrides_settings_of_its_outbound() {
    let rendered = sidecar(
        MESH,
        &[
            ROUTE,
            &legacy("Retry", "{http: {numRetries: 5}}"),
            &to_mesh(
                "MeshTimeout",
                "{http: {requestTimeout: 3s, streamIdleTimeout: 4s}}",
            ),
            &route_at_top("MeshTimeout", "{http: {requestTimeout: 60s}}"),
            &route_at_top("MeshRetry", "{http: {numRetries: 0}}"),
        ],
    );
    let host = host(&rendered, ":1001");
    assert_eq!(host["retryPolicy"]["numRetries"], 5);
    let routes = host["routes"].as_array().unwrap();
    let pay = &routes[0];
    let other = &routes.last().unwrap()["route"];
    assert_eq!(
        pay["route"],
        json!({"cluster": "api", "timeout": "60s", "idleTimeout": "4s", "retryPolicy": {}})
    );
    // The virtual host would otherwise add a retry condition to GET requests.
    assert_eq!(
        pay["requestHeadersToAdd"][0]["header"],
        json!({"key": "x-envoy-retry-on", "value": "none"})
    );
    assert_eq!(
        *other,
        json!({"cluster": "api", "timeout": "3s", "idleTimeout": "4s"})
    );
}

#[test]
fn route_is_named_at_top_for_service_tag_and_in_to_for_mesh_service() {
    let rendered = sidecar(
        MESH,
        &[
            ROUTE,
            &route_at_top("MeshTimeout", "{http: {requestTimeout: 1s}}"),
            &route_in_to("MeshTimeout", "{http: {streamIdleTimeout: 2s}}"),
            &route_in_to(
                "MeshLoadBalancingStrategy",
                "{hashPolicies: [{type: Header, header: {name: user}}]}",
            ),
        ],
    );
    let settings = |listener| {
        let action = &host(&rendered, listener)["routes"][0]["route"];
        json!([
            action["timeout"],
            action["idleTimeout"],
            action["hashPolicy"][0]["header"]["headerName"]
        ])
    };
    assert_eq!(settings(":1001"), json!(["1s", "0s", null]));
    assert_eq!(settings(":1004"), json!(["0s", "2s", "user"]));
    let notes = rendered
        .notes
        .iter()
        .map(|note| format!("{} {}", note.resource, note.field));
    assert_eq!(
        Vec::from_iter(notes),
        [
            "MeshLoadBalancingStrategy default/to spec.to[0].targetRef",
            "MeshTimeout default/to spec.to[0].targetRef",
            "MeshTimeout default/top spec.targetRef",
        ]
    );
}

#[test]
fn cluster_of_mesh_service_has_only_target_ref_policies() {
    let item = "{targetRef: {kind: MeshService, name: stored}, default: {connectionLimits: {maxRequests: 2}}}";
    let rendered = sidecar(
        MESH,
        &[
            &legacy(
                "CircuitBreaker",
                "{thresholds: {maxConnections: 9, maxRequests: 9}}",
            ),
            &policy("MeshCircuitBreaker", "stored", &format!("{{to: [{item}]}}")),
        ],
    );
    let limits = |name| {
        let limits =
            &resource(&rendered, TypeUrl::Cluster, name)["circuitBreakers"]["thresholds"][0];
        json!([limits["maxConnections"], limits["maxRequests"]])
    };
    assert_eq!(
        [limits("api"), limits(STORED)],
        [json!([9, 9]), json!([50_000, 2])]
    );
}

const INBOUND_TIMEOUTS: &str = "type: MeshTimeout
name: inbound
spec:
  rules:
  - default: {connectionTimeout: 3s, idleTimeout: 4s, http: {requestTimeout: 1s}}
  - matches: [{spiffeID: {type: Exact, value: 'spiffe://default/batch'}}]
    default: {http: {requestTimeout: 60s}}
  - matches: [{spiffeID: {type: Prefix, value: 'spiffe://default'}}]
    default: {http: {requestTimeout: 2s, streamIdleTimeout: 9s}}";
const INBOUND_BREAKER: &str = "type: MeshCircuitBreaker
name: raw
spec:
  targetRef: {kind: Dataplane, name: web, sectionName: raw}
  rules: [{default: {connectionLimits: {maxConnections: 2}}}]";

#[test]
fn inbound_gets_rules_that_select_it() {
    let rendered = sidecar(MESH, &[INBOUND_TIMEOUTS, INBOUND_BREAKER]);
    let host = host(&rendered, "10.0.0.1:80");
    let routes = host["routes"].as_array().unwrap().iter().map(|route| {
        let action = &route["route"];
        json!([
            route["match"]["headers"][0]["stringMatch"],
            action["timeout"],
            action["idleTimeout"]
        ])
    });
    let expected = json!([
        [{"contains": ";URI=spiffe://default/batch;"}, "60s", "9s"],
        [{"suffix": ";URI=spiffe://default/batch"}, "60s", "9s"],
        [{"contains": ";URI=spiffe://default"}, "2s", "9s"],
        [null, "1s", null],
    ]);
    assert_eq!(routes.collect::<Value>(), expected);
    assert_eq!(filter(&rendered, "10.0.0.1:81")["idleTimeout"], "4s");
    for (name, connections) in [(":8080", 50_000), (":8081", 2)] {
        let cluster = resource(&rendered, TypeUrl::Cluster, name);
        assert_eq!(cluster["connectTimeout"], "3s");
        assert_eq!(
            cluster["circuitBreakers"]["thresholds"][0]["maxConnections"],
            connections
        );
    }
}

fn strategy(balancer: &str, failover: &str) -> String {
    let locality = format!(
        "{{localZone: {{affinityTags: [{{key: node}}]}}, crossZone: {{failover: {failover}}}}}"
    );
    to_mesh(
        "MeshLoadBalancingStrategy",
        &format!("{{loadBalancer: {{type: {balancer}}}, localityAwareness: {locality}}}"),
    )
}

const WEST_ONLY: &str =
    "[{from: {zones: [south]}, to: {type: Any}}, {to: {type: Only, zones: [west]}}]";

#[test]
fn affinity_tag_that_proxy_lacks_is_reported() {
    let is_reported = |policy: &str| {
        let notes = sidecar(MESH, &[policy]).notes;
        notes
            .iter()
            .any(|note| note.field.ends_with("affinityTags"))
    };
    let by_node = strategy("Random", "[]");
    assert!(is_reported(&by_node.replace("node", "rack")) && !is_reported(&by_node));
}

#[test]
fn endpoints_are_ordered_by_affinity_and_failover() {
    let found = |policy: &str| localities(&sidecar(MESH, &[policy]), "api");
    let local = [
        json!(["east", null, null, 1]),
        json!(["east", "node=a", null, 9]),
    ];
    let with = |remote: Value| json!([local[0], local[1], remote]);
    assert_eq!(found(&strategy("Random", "[]")), json!(local));
    assert_eq!(
        found(&strategy("Random", WEST_ONLY)),
        with(json!(["west", null, 2, null]))
    );
    assert_eq!(
        found(&strategy("Maglev", WEST_ONLY)),
        with(json!(["west", null, 2, 2]))
    );
    for (conf, priority) in [
        ("{}", json!(1)),
        ("{localityAwareness: {disabled: true}}", json!(null)),
    ] {
        assert_eq!(
            found(&to_mesh("MeshLoadBalancingStrategy", conf))[2],
            json!(["west", null, priority, null])
        );
    }
}

#[test]
fn zone_egress_chooses_between_zones() {
    let policy = strategy("Random", WEST_ONLY);
    let client = localities(&sidecar(WITH_EGRESS, &[&policy]), "api");
    assert_eq!(client[2][2], 1, "{client}");
    let rendered = egress(&[&policy]);
    let all = resources_as_json(&rendered.resources, TypeUrl::Endpoint);
    let text = Value::Object(all).to_string();
    assert!(
        text.contains("192.0.2.1") && !text.contains("192.0.2.2"),
        "{text}"
    );
}

#[test]
fn zone_egress_checks_mesh_external_service() {
    let rendered = egress(&[
        &to_mesh("MeshHealthCheck", "{http: {path: /up}}"),
        &to_mesh("MeshTimeout", "{connectionTimeout: 7s}"),
        &to_mesh(
            "MeshLoadBalancingStrategy",
            "{loadBalancer: {type: Maglev}, hashPolicies: [{type: Header, header: {name: user}}]}",
        ),
    ]);
    let cluster = resource(&rendered, TypeUrl::Cluster, "weather");
    assert_eq!(cluster["healthChecks"][0]["httpHealthCheck"]["path"], "/up");
    assert_eq!(
        [&cluster["lbPolicy"], &cluster["connectTimeout"]],
        ["MAGLEV", "2s"]
    );
    let listener = resource(&rendered, TypeUrl::Listener, "").to_string();
    assert!(listener.contains(r#""headerName":"user""#), "{listener}");
}

#[test]
fn gateway_listener_changes_only_for_timeouts_of_whole_listener() {
    let timeouts = |documents: &[&str]| {
        let rendered = render_gateway(&index(MESH, documents).view(&id("gw")).unwrap());
        let manager = filter(&rendered, ":8080");
        json!([
            manager["commonHttpProtocolOptions"]["idleTimeout"],
            manager["requestHeadersTimeout"],
            manager["requestTimeout"]
        ])
    };
    let service = "{to: [{targetRef: {kind: MeshService, name: api}, default: {idleTimeout: 1s}}]}";
    assert_eq!(
        timeouts(&[&policy("MeshTimeout", "a", service)]),
        timeouts(&[])
    );
    let rules = "{rules: [{default: {idleTimeout: 1s, http: {requestTimeout: 2s}}}]}";
    assert_eq!(
        timeouts(&[&policy("MeshTimeout", "a", rules)]),
        json!(["1s", "10s", "2s"])
    );
}

const GATEWAY_ROUTE: &str = "type: MeshHTTPRoute
name: all
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
  - targetRef: {kind: Mesh}
    rules:
    - matches: [{path: {type: PathPrefix, value: /}}]
      default: {backendRefs: [{kind: MeshService, name: api}]}";

fn gateway(documents: &[&str]) -> Rendered {
    let documents = [&[GATEWAY_ROUTE], documents].concat();
    render_gateway(&index(MESH, &documents).view(&id("gw")).unwrap())
}

/// Returns each value in the listeners, routes and clusters, with its path.
fn values(rendered: &Rendered) -> BTreeSet<(String, String)> {
    fn leaves(path: &str, value: &Value) -> Vec<(String, String)> {
        match value {
            Value::Object(fields) => fields
                .iter()
                .flat_map(|(name, value)| leaves(&format!("{path}.{name}"), value))
                .collect(),
            Value::Array(items) => items.iter().flat_map(|item| leaves(path, item)).collect(),
            _ => vec![(path.to_owned(), value.to_string())],
        }
    }
    [TypeUrl::Listener, TypeUrl::Route, TypeUrl::Cluster]
        .map(|type_url| Value::Object(resources_as_json(&rendered.resources, type_url)))
        .iter()
        .flat_map(|resources| leaves("", resources))
        .collect()
}

#[test]
fn policy_changes_only_values_that_it_names() {
    let timeouts = [
        "{connectionTimeout: 77s}",
        "{idleTimeout: 77s}",
        "{http: {requestTimeout: 77s}}",
        "{http: {streamIdleTimeout: 77s}}",
        "{http: {maxStreamDuration: 77s}}",
    ];
    let inbound = |conf| {
        policy(
            "MeshTimeout",
            "in",
            &format!("{{rules: [{{default: {conf}}}]}}"),
        )
    };
    let retries = ["{http: {numRetries: 77}}", "{http: {perTryTimeout: 77s}}"];
    let policies = [
        &timeouts.map(|conf| to_mesh("MeshTimeout", conf))[..],
        &timeouts.map(inbound),
        &retries.map(|conf| to_mesh("MeshRetry", conf)),
    ]
    .concat();
    let retry = legacy(
        "Retry",
        "{http: {numRetries: 4, backOff: {baseInterval: 1s}}}",
    );
    let timeout = legacy(
        "Timeout",
        "{connectTimeout: 9s, tcp: {idleTimeout: 9s}, http: {requestTimeout: 9s, idleTimeout: 9s}}",
    );
    // As in Kuma, a sidecar's first targetRef policy of any kind changes the form of its RBAC filters.
    let other = to_mesh("MeshCircuitBreaker", "{connectionLimits: {maxRequests: 2}}");
    let render = |documents: &[&str]| [gateway(documents), sidecar(MESH, documents)];
    for older in [&[&*other, &retry][..], &[&other, &retry, &timeout]] {
        let before = render(older).each_ref().map(values);
        for policy in &policies {
            let after = render(&[older, &[policy]].concat()).each_ref().map(values);
            assert_ne!(before, after, "{policy}");
            for (before, after) in before.iter().zip(&after) {
                let (named, others): (Vec<_>, Vec<_>) = after
                    .difference(before)
                    .partition(|(_, value)| value == "77" || value == "\"77s\"");
                assert!(others.is_empty(), "{policy}\nsets {others:?}");
                for (path, _) in before.difference(after) {
                    let is_named = named.iter().any(|(named, _)| named == path);
                    assert!(is_named, "{policy}\nremoves {path}");
                }
            }
        }
    }
}

#[test]
fn request_timeout_above_stream_idle_timeout_is_reported() {
    let idle = |time| {
        legacy(
            "Timeout",
            &format!("{{http: {{streamIdleTimeout: {time}}}}}"),
        )
    };
    let slow = to_mesh("MeshTimeout", "{http: {requestTimeout: 60s}}");
    let both = |time| {
        let conf = format!("{{http: {{requestTimeout: {time}, streamIdleTimeout: 5s}}}}");
        legacy("Timeout", &conf)
    };
    let field = "MeshTimeout default/all spec.to[0].default.http.requestTimeout";
    let cases: [(&[&str], _); 6] = [
        (&[&slow], None),
        (&[&slow, &idle("5s")], Some(field)),
        (&[&slow, &idle("60s")], None),
        (&[&slow, &idle("0s")], None),
        (
            &[&both("6s")],
            Some("Timeout default/old conf.http.requestTimeout"),
        ),
        // The default policy of a new mesh has this value.
        (&[&both("15s")], None),
    ];
    for (documents, expected) in cases {
        for rendered in [gateway(documents), sidecar(MESH, documents)] {
            let fields: BTreeSet<_> = rendered
                .notes
                .iter()
                .filter(|note| note.reason.contains("stream idle timeout"))
                .map(|note| format!("{} {}", note.resource, note.field))
                .collect();
            let expected: BTreeSet<_> = expected.into_iter().map(str::to_owned).collect();
            assert_eq!(fields, expected, "{documents:?}");
        }
    }
}

#[test]
fn policy_that_envoy_would_reject_is_skipped() {
    let invalid = to_mesh(
        "MeshLoadBalancingStrategy",
        "{loadBalancer: {type: Maglev, maglev: {tableSize: 4}}}",
    );
    let view = index(MESH, &[&invalid]).sidecar(&id("web")).unwrap();
    let rendered = render_sidecar(&view, None, &DataplaneFeatures::default());
    assert_eq!(
        resource(&rendered, TypeUrl::Cluster, "api")["lbPolicy"],
        Value::Null
    );
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_sidecar_with_all_traffic_policies() {
    let rendered = sidecar(
        MESH,
        &[
            INBOUND_TIMEOUTS,
            INBOUND_BREAKER,
            &strategy(
                "LeastRequest, leastRequest: {choiceCount: 3, activeRequestBias: '0.5'}",
                WEST_ONLY,
            ),
            &to_mesh(
                "MeshHealthCheck",
                "{interval: 1us, failTrafficOnPanic: true, tcp: {}, http: {}, grpc: {}}",
            ),
            &to_mesh(
                "MeshRetry",
                "{http: {backOff: {maxInterval: 1us}}, grpc: {numRetries: 2}}",
            ),
            &to_mesh(
                "MeshCircuitBreaker",
                "{outlierDetection: {baseEjectionTime: 1h, detectors: {totalFailures: {}}}}",
            ),
        ],
    );
    assert_accepted(&envoy(), "sidecar", &rendered.resources);
}

/// Tests what the owner of the namespace `tenant` can change in the proxies of others.
mod namespaces {
    use std::collections::BTreeSet;

    use super::*;

    /// Services of `bank` and `tenant`, with a MeshGateway and a Gateway that route to them.
    const SERVICES: &str = "type: Dataplane
name: pay.bank
labels: {k8s.kuma.io/namespace: bank}
networking: {address: 10.0.1.1, inbound: [{port: 80, tags: {kuma.io/service: pay_bank_svc_80, kuma.io/protocol: http}}]}
---
type: Dataplane
name: app.tenant
labels: {k8s.kuma.io/namespace: tenant}
networking: {address: 10.0.1.2, inbound: [{port: 80, tags: {kuma.io/service: app_tenant_svc_80, kuma.io/protocol: http}}]}
---
type: MeshService
name: pay.bank
labels: {kuma.io/display-name: pay, k8s.kuma.io/namespace: bank}
spec: {selector: {dataplaneRef: {name: pay.bank}}, ports: [{port: 80, targetPort: 80, appProtocol: http}]}
---
type: MeshService
name: app.tenant
labels: {kuma.io/display-name: app, k8s.kuma.io/namespace: tenant}
spec: {selector: {dataplaneRef: {name: app.tenant}}, ports: [{port: 80, targetPort: 80, appProtocol: http}]}
---
type: ExternalService
name: outside
tags: {kuma.io/service: outside, kuma.io/protocol: http}
networking: {address: '198.51.100.2:80'}
---
type: TrafficPermission
name: all
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
---
type: TrafficRoute
name: split
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: pay_bank_svc_80}}]
conf: {destination: {kuma.io/service: api}}
---
type: MeshHTTPRoute
name: shared
spec: {to: [{targetRef: {kind: MeshService, name: stored}, rules: [{matches: [{path: {type: Exact, value: /a}}], default: {}}]}],
  targetRef: {kind: Dataplane, labels: {routed: 'yes'}}}
---
type: MeshHTTPRoute
name: edge
spec: {targetRef: {kind: MeshGateway, name: edge}, to: [{targetRef: {kind: Mesh}, rules: [{matches: [{path: {type: PathPrefix, value: /}}],
  default: {backendRefs: [{kind: MeshService, name: pay_bank_svc_80}, {kind: MeshService, name: api},
    {kind: MeshService, name: stored, port: 80}, {kind: MeshService, name: app_tenant_svc_80}]}}]}]}
---
type: GatewayClass
name: torii
spec: {controllerName: torii.io/gateway-controller}
---
type: Dataplane
name: api-gw
networking: {address: 10.0.1.3, gateway: {type: BUILTIN, tags: {kuma.io/service: edge_bank_gateway, torii.io/gateway: bank/edge}}}
---
type: Gateway
name: edge.bank
spec: {gatewayClassName: torii, listeners: [{name: http, port: 8080, protocol: HTTP}]}
---
type: BackendService
name: pay.bank
spec: {ports: [{port: 80, endpoints: [{address: 10.0.1.1, port: 80}]}]}
---
type: HTTPRoute
name: pay.bank
spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: pay, port: 80}, {group: kuma.io, kind: MeshService, name: api}]}]}";

    /// A kind with `to`, and the rest of an item that has an effect.
    const KINDS: [(&str, &str); 8] = [
        ("MeshTimeout", "default: {connectionTimeout: 77s}"),
        ("MeshRetry", "default: {http: {numRetries: 77}}"),
        (
            "MeshCircuitBreaker",
            "default: {connectionLimits: {maxConnections: 77}}",
        ),
        ("MeshHealthCheck", "default: {interval: 77s, tcp: {}}"),
        (
            "MeshLoadBalancingStrategy",
            "default: {loadBalancer: {type: Random}}",
        ),
        (
            "MeshAccessLog",
            "default: {backends: [{type: File, file: {path: /dev/stdout}}]}",
        ),
        (
            "MeshHTTPRoute",
            "rules: [{matches: [{path: {type: Exact, value: /b}}], default: {backendRefs: [{kind: MeshService, name: app_tenant_svc_80}]}}]",
        ),
        (
            "MeshTCPRoute",
            "rules: [{default: {backendRefs: [{kind: MeshService, name: app_tenant_svc_80}]}}]",
        ),
    ];

    fn client(name: &str, labels: &str) -> String {
        format!(
            "type: Dataplane\nname: {name}\nlabels: {{{labels}}}\nnetworking: {{address: 10.0.2.1, \
             inbound: [{{port: 80, tags: {{kuma.io/service: client, kuma.io/protocol: http}}}}], outbound: [\
             {{port: 1, tags: {{kuma.io/service: pay_bank_svc_80}}}}, {{port: 2, tags: {{kuma.io/service: api}}}}, \
             {{port: 3, backendRef: {{kind: MeshService, name: stored, port: 80}}}}, \
             {{port: 4, backendRef: {{kind: MeshService, labels: {{kuma.io/display-name: pay}}, port: 80}}}}, \
             {{port: 7001, tags: {{kuma.io/service: app_tenant_svc_80}}}}, \
             {{port: 7002, backendRef: {{kind: MeshService, labels: {{kuma.io/display-name: app}}, port: 80}}}}]}}"
        )
    }

    /// Returns the resources of all proxies by `PROXY TYPE NAME`.
    fn configuration(documents: &[&str]) -> BTreeMap<String, Value> {
        let shop = client("shop", "k8s.kuma.io/namespace: shop");
        let routed = client("routed", "k8s.kuma.io/namespace: shop, routed: 'yes'");
        let tenant_client = client("own", "k8s.kuma.io/namespace: tenant");
        let index = index(
            WITH_EGRESS,
            &[&[SERVICES, &shop, &routed, &tenant_client], documents].concat(),
        );
        let sidecars = ["shop", "routed", "own"].map(|name| {
            let view = index.sidecar(&id(name)).unwrap();
            (
                name,
                render_sidecar(&view, None, &DataplaneFeatures::default()),
            )
        });
        let gateways =
            ["gw", "api-gw"].map(|name| (name, render_gateway(&index.view(&id(name)).unwrap())));
        let egress = index.egress(&ProxyId::egress("out")).unwrap();
        let egress = (
            "egress",
            render_egress(&egress, &BTreeMap::new(), Some(DEFAULT_SYSTEM_CA)),
        );
        let mut all = BTreeMap::new();
        for (proxy, rendered) in sidecars.into_iter().chain(gateways).chain([egress]) {
            for kind in [
                TypeUrl::Listener,
                TypeUrl::Route,
                TypeUrl::Cluster,
                TypeUrl::Endpoint,
            ] {
                let resources = resources_as_json(&rendered.resources, kind).into_iter();
                all.extend(
                    resources.map(|(name, body)| (format!("{proxy} {kind:?} {name}"), body)),
                );
            }
        }
        all
    }

    /// Returns the resources that a policy of `tenant` changes. Nothing has validated its role.
    fn changed_by(kind: &str, role: &str, spec: &str) -> BTreeSet<String> {
        static BEFORE: std::sync::OnceLock<BTreeMap<String, Value>> = std::sync::OnceLock::new();
        let before = BEFORE.get_or_init(|| configuration(&[]));
        let after = configuration(&[&format!(
            "type: {kind}\nname: p.tenant\nspec: {spec}\nlabels: {{kuma.io/policy-role: {role}, \
             k8s.kuma.io/namespace: tenant, kuma.io/origin: zone, kuma.io/zone: east}}"
        )]);
        let names = before.keys().chain(after.keys());
        names
            .filter(|name| before.get(*name) != after.get(*name))
            .cloned()
            .collect()
    }

    fn proxies(changed: &BTreeSet<String>) -> Vec<&str> {
        let mut proxies: Vec<_> = changed
            .iter()
            .filter_map(|name| name.split(' ').next())
            .collect();
        proxies.dedup();
        proxies
    }

    fn to(target: &str, rest: &str) -> String {
        format!("{{to: [{{targetRef: {{{target}}}, {rest}}}]}}")
    }

    #[test]
    fn system_policy_changes_all_proxies() {
        let spec = to(
            "kind: Mesh",
            "default: {connectionLimits: {maxConnections: 77}}",
        );
        let changed = changed_by("MeshCircuitBreaker", "system", &spec);
        assert_eq!(
            proxies(&changed),
            ["api-gw", "egress", "gw", "own", "routed", "shop"]
        );
    }

    #[test]
    fn policy_for_foreign_destination_changes_only_own_proxies() {
        for (kind, rest) in KINDS {
            for target in [
                "kind: MeshService, name: pay_bank_svc_80",
                "kind: MeshService, name: api",
                "kind: MeshService, name: stored",
                "kind: MeshService, name: pay, namespace: bank",
                "kind: MeshService, name: app, labels: {kuma.io/display-name: pay}",
            ] {
                let changed = changed_by(kind, "producer", &to(target, rest));
                assert_eq!(proxies(&changed), ["own"], "{kind} {target}: {changed:?}");
            }
            for (role, target) in [
                ("producer", "kind: MeshHTTPRoute, name: shared"),
                ("producer", "kind: Mesh"),
                ("consumer", "kind: MeshExternalService, name: weather"),
            ] {
                let mut changed = changed_by(kind, role, &to(target, rest));
                changed.retain(|name| !name.starts_with("own "));
                assert!(changed.is_empty(), "{kind} {target}: {changed:?}");
            }
        }
    }

    #[test]
    fn producer_changes_only_traffic_to_its_service() {
        for (kind, rest) in KINDS {
            for name in ["app", "app_tenant_svc_80"] {
                let spec = to(&format!("kind: MeshService, name: {name}"), rest);
                let mut changed = changed_by(kind, "producer", &spec);
                assert!(proxies(&changed).contains(&"shop"), "{kind} {name}");
                let is_allowed = |name: &str| {
                    name.starts_with("own ") || name.contains("tenant") || name.contains(":700")
                };
                changed.retain(|name| !is_allowed(name));
                assert!(changed.is_empty(), "{kind} {name}: {changed:?}");
            }
        }
    }

    #[test]
    fn mesh_service_has_no_endpoints_in_other_namespaces() {
        let addresses = |documents: &[&str]| {
            configuration(documents)["shop Endpoint default_app_tenant__msvc_80"].to_string()
        };
        assert!(addresses(&[]).contains("10.0.1.2"));
        let foreign = "type: MeshService\nname: app.tenant\nlabels: {kuma.io/display-name: app, k8s.kuma.io/namespace: tenant}\n\
            spec: {selector: {dataplaneTags: {kuma.io/service: pay_bank_svc_80}}, ports: [{port: 80, targetPort: 80, appProtocol: http}]}";
        assert!(!addresses(&[foreign]).contains("10.0.1."));
    }

    #[test]
    fn inbound_and_proxy_policies_change_only_own_proxies() {
        let to_app = "to: [{targetRef: {kind: MeshService, name: app}}]";
        for (kind, rest) in [
            (
                "MeshProxyPatch",
                "default: {appendModifications: [{cluster: {operation: Patch, value: 'connectTimeout: 77s'}}]}",
            ),
            ("MeshTLS", "rules: [{default: {tlsVersion: {min: TLS13}}}]"),
            (
                "MeshTrafficPermission",
                "from: [{targetRef: {kind: Mesh}, default: {action: Deny}}]",
            ),
            (
                "MeshTimeout",
                "rules: [{default: {connectionTimeout: 77s}}]",
            ),
            (
                "MeshRateLimit",
                "from: [{targetRef: {kind: Mesh}, default: {local: {http: {requestRate: {num: 1, interval: 1s}}}}}]",
            ),
        ] {
            for (role, spec) in [
                ("producer", format!("{{{to_app}, {rest}}}")),
                ("workload-owner", format!("{{{rest}}}")),
            ] {
                let changed = changed_by(kind, role, &spec);
                assert_eq!(proxies(&changed), ["own"], "{kind} {role}: {changed:?}");
            }
        }
    }
}
