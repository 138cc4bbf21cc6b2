//! Tests the inbound configuration of a sidecar against the Kuma spec and a real Envoy.

use serde_json::{Value, json};

use torii_index::{Index, ProxyId};
use torii_pipeline::render_sidecar;
use torii_render::{DataplaneFeatures, Rendered, TypeUrl};

use crate::support::{changes, parse_resources, problem_lines, resources_as_json};

mod envoy;
mod http;
mod redirection;
mod security;

const STRICT: &str = "type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
";
const PERMISSIVE: &str = "type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin, mode: PERMISSIVE}]}
";
const MTLS_OFF: &str = "type: Mesh
name: default
mtls: {backends: [{name: ca, type: builtin}]}
";
const ALLOW_WEB: &str = "type: TrafficPermission
name: web
sources:
- match: {kuma.io/service: web, version: '1.0', a: '*'}
- match: {kuma.io/service: other}
- match: {kuma.io/service: '*'}
destinations: [{match: {kuma.io/service: backend}}]
";
const DELAY: &str = "type: FaultInjection
name: delay
sources: [{match: {kuma.io/service: web}}]
destinations: [{match: {kuma.io/service: backend, kuma.io/protocol: http}}]
conf: {delay: {percentage: 50, value: 5s}}
";
const LIMIT: &str = "type: RateLimit
name: limit
sources: [{match: {kuma.io/service: web}}]
destinations: [{match: {kuma.io/service: backend}}]
conf: {http: {requests: 200, interval: 10s}}
";

/// Returns a Dataplane with these inbounds.
fn dataplane(inbounds: &str) -> String {
    format!(
        "type: Dataplane\nname: backend-1\nnetworking: {{address: 127.0.0.2, inbound: [{inbounds}]}}\n"
    )
}

fn inbound(protocol: &str) -> String {
    dataplane(&format!(
        "{{port: 8080, servicePort: 9090, tags: {{kuma.io/service: backend, kuma.io/protocol: {protocol}}}}}"
    ))
}

/// Renders the configuration of the first Dataplane in `documents`.
pub(crate) fn rendered(documents: &[&str]) -> Rendered {
    let features = DataplaneFeatures {
        log_pipe: Some("/tmp/log.sock".into()),
        system_ca: Some(torii_render::DEFAULT_SYSTEM_CA.into()),
        ..DataplaneFeatures::default()
    };
    rendered_for(&features, documents)
}

/// Like [`rendered`], with the given data plane features.
pub(crate) fn rendered_for(features: &DataplaneFeatures, documents: &[&str]) -> Rendered {
    let (all, unknown) = parse_resources(&documents.join("\n---\n"));
    assert!(unknown.is_empty(), "{unknown:?}");
    let mut keys = all.iter().map(|resource| &resource.key);
    let dataplane = keys.find(|key| key.kind.as_str() == "Dataplane").unwrap();
    let id = ProxyId {
        mesh: dataplane.mesh.clone(),
        name: dataplane.name.clone(),
    };
    let mut index = Index::new("").with_placeholders();
    index.apply(changes(&all));
    render_sidecar(&index.sidecar(&id).unwrap(), None, features)
}

/// Returns the only listener.
fn listener(documents: &[&str]) -> Value {
    let rendered = rendered(documents);
    assert!(rendered.errors.is_empty(), "{:?}", rendered.errors);
    let mut listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
    assert_eq!(listeners.len(), 1);
    let name = listeners.keys().next().unwrap().clone();
    listeners.remove(&name).unwrap()
}

/// Returns the HTTP connection manager of the first filter chain.
fn manager(documents: &[&str]) -> Value {
    let mut listener = listener(documents);
    let filters = listener["filterChains"][0]["filters"]
        .as_array_mut()
        .unwrap();
    let mut last = filters.pop().unwrap();
    assert_eq!(
        last["name"],
        "envoy.filters.network.http_connection_manager"
    );
    last["typedConfig"].take()
}

fn typed_filter(name: &str, message: &str, mut config: Value) -> Value {
    config["@type"] = json!(format!("type.googleapis.com/{message}"));
    json!({"name": name, "typedConfig": config})
}

fn tcp_proxy() -> Value {
    typed_filter(
        "envoy.filters.network.tcp_proxy",
        "envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy",
        json!({"cluster": "localhost:9090", "idleTimeout": "7200s", "statPrefix": "localhost_9090"}),
    )
}

fn rbac(rules: Value) -> Value {
    typed_filter(
        "envoy.filters.network.rbac",
        "envoy.extensions.filters.network.rbac.v3.RBAC",
        json!({"rules": rules, "statPrefix": "inbound_127_0_0_2_8080."}),
    )
}

fn disabled(mut filter: Value) -> Value {
    filter["disabled"] = json!(true);
    filter
}

/// Returns the no-op fault filter that is present without any policy.
fn noop_fault_filter() -> Value {
    disabled(typed_filter(
        "envoy.filters.http.fault",
        "envoy.extensions.filters.http.fault.v3.HTTPFault",
        json!({}),
    ))
}

/// Returns the no-op rate limit filter that is present without any policy.
fn noop_rate_limit_filter() -> Value {
    disabled(typed_filter(
        "envoy.filters.http.local_ratelimit",
        "envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit",
        json!({"statPrefix": "rate_limit"}),
    ))
}

/// Otherwise requests for the application would go to the instances of that service.
#[test]
fn outbound_cannot_replace_application_cluster() {
    let outbound =
        "networking: {outbound: [{port: 1, tags: {kuma.io/service: 'localhost:9090'}}], ";
    let dataplane = inbound("http").replace("networking: {", outbound);
    let clusters = resources_as_json(&rendered(&[&dataplane]).resources, TypeUrl::Cluster);
    assert_eq!(clusters.len(), 2, "{clusters:#?}");
    assert!(clusters["localhost:9090"]["loadAssignment"].is_object());
}

#[test]
fn inbound_without_mtls_has_plaintext_listener_and_local_cluster() {
    let rendered = rendered(&[MTLS_OFF, &inbound("tcp"), ALLOW_WEB]);
    assert_eq!(
        resources_as_json(&rendered.resources, TypeUrl::Listener)["inbound:127.0.0.2:8080"],
        json!({
            "name": "inbound:127.0.0.2:8080",
            "address": {"socketAddress": {"address": "127.0.0.2", "portValue": 8080}},
            "trafficDirection": "INBOUND",
            "enableReusePort": false,
            "metadata": {"filterMetadata": {"io.kuma.tags": {
                "kuma.io/protocol": "tcp",
                "kuma.io/service": "backend",
            }}},
            "filterChains": [{"filters": [tcp_proxy()]}],
        })
    );
    assert_eq!(
        resources_as_json(&rendered.resources, TypeUrl::Cluster)["localhost:9090"],
        json!({
            "name": "localhost:9090",
            "altStatName": "localhost_9090",
            "circuitBreakers": {"thresholds": [{
                "maxConnections": 50_000,
                "maxPendingRequests": 50_000,
                "maxRequests": 50_000,
                "maxRetries": 1_024,
            }]},
            "connectTimeout": "10s",
            "type": "STATIC",
            "loadAssignment": {"clusterName": "localhost:9090", "endpoints": [{"lbEndpoints": [
                {"endpoint": {"address": {"socketAddress": {"address": "127.0.0.2", "portValue": 9090}}}},
            ]}]},
        })
    );
    assert_eq!(rendered.resources.len(), 2);
    let listener = rendered
        .resources
        .get(TypeUrl::Listener, "inbound:127.0.0.2:8080")
        .unwrap();
    assert_eq!(&*listener.clusters[0], "localhost:9090");
    assert!(listener.secrets.is_empty());
}

#[test]
fn strict_mtls_has_one_chain_with_rbac() {
    let listener = listener(&[STRICT, &inbound("tcp"), ALLOW_WEB]);
    assert_eq!(listener.get("listenerFilters"), None);
    let uri = |uri: &str| json!({"authenticated": {"principalName": {"exact": uri}}});
    let chain = &listener["filterChains"][0];
    assert_eq!(
        chain["filters"],
        json!([
            rbac(json!({"policies": {"web": {
                "permissions": [{"any": true}],
                "principals": [
                    {"andIds": {"ids": [uri("kuma://version/1.0"), uri("spiffe://default/web")]}},
                    uri("spiffe://default/other"),
                    {"any": true},
                ],
            }}})),
            tcp_proxy(),
        ])
    );
    assert_eq!(chain.get("filterChainMatch"), None);
    let tls = &chain["transportSocket"]["typedConfig"];
    assert_eq!(tls["requireClientCertificate"], true);
    assert_eq!(tls["commonTlsContext"].get("alpnProtocols"), None);
}

#[test]
fn mtls_without_permission_denies_all() {
    let other = ALLOW_WEB.replace("service: backend", "service: elsewhere");
    let no_sources = format!(
        "{}sources: []\n",
        &ALLOW_WEB[..ALLOW_WEB.find("sources").unwrap()]
    );
    let no_sources =
        format!("{no_sources}destinations: [{{match: {{kuma.io/service: backend}}}}]\n");
    for permission in [&other, &no_sources] {
        let listener = listener(&[STRICT, &inbound("tcp"), permission]);
        assert_eq!(listener["filterChains"][0]["filters"][0], rbac(json!({})));
    }
}

#[test]
fn permissive_mtls_detects_mesh_traffic_by_alpn() {
    let rendered = rendered(&[PERMISSIVE, &inbound("tcp"), ALLOW_WEB]);
    let listener =
        &resources_as_json(&rendered.resources, TypeUrl::Listener)["inbound:127.0.0.2:8080"];
    assert_eq!(
        listener["listenerFilters"][0]["name"],
        "envoy.filters.listener.tls_inspector"
    );
    let chains = listener["filterChains"].as_array().unwrap();
    let open_chain =
        |matched: Value| json!({"filterChainMatch": matched, "filters": [tcp_proxy()]});
    assert_eq!(
        chains[0],
        open_chain(json!({"transportProtocol": "raw_buffer"}))
    );
    assert_eq!(chains[1], open_chain(json!({"transportProtocol": "tls"})));
    assert_eq!(
        chains[2]["filterChainMatch"],
        json!({"transportProtocol": "tls", "applicationProtocols": ["kuma"]})
    );
    assert_eq!(
        chains[2]["filters"][0]["name"],
        "envoy.filters.network.rbac"
    );
    assert!(chains[2].get("transportSocket").is_some());
    assert_eq!(chains.len(), 3);
    let resource = rendered
        .resources
        .get(TypeUrl::Listener, "inbound:127.0.0.2:8080");
    let secrets: Vec<_> = resource
        .unwrap()
        .secrets
        .iter()
        .map(|name| &**name)
        .collect();
    assert_eq!(
        secrets,
        ["identity_cert:secret:default", "mesh_ca:secret:default"]
    );
}

/// The TLS inspector waits for the client's first bytes, but a MySQL client waits for the server's.
#[test]
fn permissive_mtls_supports_server_first_protocols() {
    for (protocol, timeout, should_continue) in [
        ("tcp", json!("0.500s"), json!(true)),
        ("kafka", json!("0.500s"), json!(true)),
        ("http", Value::Null, Value::Null),
        ("grpc", Value::Null, Value::Null),
    ] {
        let listener = listener(&[PERMISSIVE, &inbound(protocol), ALLOW_WEB]);
        assert_eq!(listener["listenerFiltersTimeout"], timeout, "{protocol}");
        let continues = &listener["continueOnListenerFiltersTimeout"];
        assert_eq!(*continues, should_continue, "{protocol}");
    }
}

#[test]
fn non_http_protocol_uses_tcp_proxy() {
    for protocol in ["kafka", "something"] {
        let listener = listener(&[MTLS_OFF, &inbound(protocol), LIMIT, DELAY]);
        assert_eq!(listener["filterChains"][0]["filters"], json!([tcp_proxy()]));
    }
}

#[test]
fn inbound_and_service_addresses_are_independent() {
    let dataplane = "type: Dataplane
name: backend-1
networking:
  address: 10.0.0.1
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}
  inbound:
  - {port: 80, address: 10.0.0.2, tags: {kuma.io/service: one}}
  - {port: 81, serviceAddress: 127.0.0.1, servicePort: 8080, tags: {kuma.io/service: two}}
  - {port: 82, serviceAddress: workload.local, servicePort: 8082, tags: {kuma.io/service: three}}
  - {port: 83, address: 'fd00::1', tags: {kuma.io/service: four}}
  - {port: 49151, tags: {kuma.io/service: none}}
";
    let rendered = rendered(&[MTLS_OFF, dataplane]);
    let clusters = resources_as_json(&rendered.resources, TypeUrl::Cluster);
    let source_address = |cluster: &str| {
        let bound = &clusters[cluster]["upstreamBindConfig"]["sourceAddress"]["address"];
        bound.as_str().map(ToOwned::to_owned)
    };
    assert_eq!(source_address("localhost:80").as_deref(), Some("127.0.0.6"));
    assert_eq!(source_address("localhost:83").as_deref(), Some("::6"));
    assert_eq!(source_address("localhost:8080"), None);
    assert_eq!(source_address("localhost:8082"), None);
    assert_eq!(clusters["localhost:8082"]["type"], "STRICT_DNS");
    let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
    let names: Vec<_> = listeners
        .keys()
        .map(String::as_str)
        .filter(|name| name.starts_with("inbound:"))
        .collect();
    assert_eq!(
        names,
        [
            "inbound:10.0.0.1:81",
            "inbound:10.0.0.1:82",
            "inbound:10.0.0.2:80",
            "inbound:[fd00::1]:83",
            "inbound:passthrough:ipv4",
        ]
    );
    for (name, listener) in &listeners {
        // All traffic is redirected to the two passthrough listeners, so only they bind a port.
        let bound = name.contains("passthrough");
        assert_eq!(listener["bindToPort"] == json!(false), !bound, "{name}");
    }
}

#[test]
fn two_workloads_on_same_port_get_separate_clusters() {
    let rendered = rendered(&[
        MTLS_OFF,
        &dataplane(
            "{port: 80, servicePort: 9090, tags: {kuma.io/service: a}},
             {port: 81, servicePort: 9090, tags: {kuma.io/service: b}},
             {port: 82, servicePort: 9090, serviceAddress: 127.0.0.9, tags: {kuma.io/service: c}}",
        ),
    ]);
    let clusters = resources_as_json(&rendered.resources, TypeUrl::Cluster);
    let names: Vec<_> = clusters.keys().map(String::as_str).collect();
    assert_eq!(names, ["localhost:9090", "localhost:9090-2"]);
    let third = rendered
        .resources
        .get(TypeUrl::Listener, "inbound:127.0.0.2:82");
    assert_eq!(&*third.unwrap().clusters[0], "localhost:9090-2");
}

#[test]
fn two_services_on_same_port_are_served_with_note() {
    let all = rendered(&[
        MTLS_OFF,
        &dataplane(
            "{port: 8080, tags: {kuma.io/service: shop}},
             {port: 8080, tags: {kuma.io/service: shop-headless, kuma.io/protocol: http}}",
        ),
    ]);
    assert!(all.errors.is_empty(), "{:?}", all.errors);
    assert!(
        problem_lines(&all.notes)
            .join("\n")
            .contains("service 'shop'")
    );
    assert_eq!(all.resources.len(), 2);
}

#[test]
fn invalid_inbound_or_policy_does_not_affect_others() {
    let limit = LIMIT.replace("10s", "10ms");
    let all = rendered(&[
        MTLS_OFF,
        &dataplane(
            "{port: 8080, servicePort: 9090, tags: {kuma.io/service: backend, kuma.io/protocol: http}},
             {port: 8080, tags: {kuma.io/service: backend}},
             {port: 81, address: here.local, tags: {kuma.io/service: backend}},
             {port: 82, servicePort: 70000, tags: {kuma.io/service: backend}},
             {port: 83, tags: {version: '1'}}",
        ),
        &limit,
        DELAY,
    ]);
    let errors = problem_lines(&all.errors).join("\n");
    for message in [
        "networking.inbound[1].port: an earlier inbound",
        "networking.inbound[2].address: cannot listen on 'here.local'",
        "networking.inbound[3].servicePort: 70000 is not a valid port",
        "networking.inbound[4].tags: missing required tag kuma.io/service",
        "conf.http.interval: must be between 50ms",
    ] {
        assert!(errors.contains(message), "{message}: {errors}");
    }
    assert_eq!(all.errors.len(), 5, "{errors}");
    assert_eq!(all.resources.len(), 2);
    let listener = &resources_as_json(&all.resources, TypeUrl::Listener)["inbound:127.0.0.2:8080"];
    let manager = &listener["filterChains"][0]["filters"][0]["typedConfig"];
    assert_eq!(
        manager["httpFilters"][0]["name"],
        "envoy.filters.http.fault"
    );
    assert_eq!(
        manager["routeConfig"]["virtualHosts"][0]["routes"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
}

#[test]
fn dataplane_without_inbounds_has_no_resources() {
    let delegated = "type: Dataplane
name: gateway
networking: {address: 127.0.0.2, gateway: {tags: {kuma.io/service: gw}}}
";
    assert!(rendered(&[STRICT, delegated]).resources.is_empty());
}

#[test]
fn rendering_is_deterministic() {
    let documents = [PERMISSIVE, &inbound("http"), DELAY, LIMIT, ALLOW_WEB];
    assert_eq!(
        rendered(&documents).resources,
        rendered(&documents).resources
    );
}
