//! Tests of MeshAccessLog, MeshTrace, MeshMetric and MeshProxyPatch on sidecars, and of how they
//! combine with the older policies (targetref §2.9, §4.7-§4.9, §4.12).

use std::sync::Arc;

use serde_json::{Value, json};

use torii_index::{Index, ProxyId};
use torii_ir::Category;
use torii_pipeline::{SidecarRenderer, XdsInterner, render_sidecar};
use torii_render::{AgentTelemetry, DataplaneFeatures, Rendered, TypeUrl, split_sidecar_listeners};

use crate::support::{
    self, bootstrap, changes, golden_resources, parse_resources, problem_lines,
    render_gateway_proxy, resources_as_json, validation_error,
};

const INBOUND: &str = "inbound:10.0.0.1:80";
const HTTP: &str = "outbound:127.0.0.1:1001";
const TCP: &str = "outbound:127.0.0.1:1002";
const REDIRECTION: &str =
    "transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}";

const SERVICES: &str = "type: Dataplane
name: web
labels: {kuma.io/workload: web}
networking:
  address: 10.0.0.1
  inbound: [{port: 80, servicePort: 81, tags: {kuma.io/service: web, kuma.io/protocol: http}}]
  outbound: [{port: 1001, tags: {kuma.io/service: api}}, {port: 1002, tags: {kuma.io/service: db}}]
---
type: Dataplane
name: backends
networking:
  address: 10.0.0.2
  inbound:
  - {port: 80, tags: {kuma.io/service: api, kuma.io/protocol: http}}
  - {port: 81, tags: {kuma.io/service: db}}";

const LOGS: &str = "type: MeshAccessLog
name: out
spec:
  to:
  - targetRef: {kind: Mesh}
    default: {backends: [{type: Tcp, tcp: {address: 'logs:5000', format: {type: Plain, plain: '%KUMA_SOURCE_ADDRESS_WITHOUT_PORT% %KUMA_DESTINATION_SERVICE%'}}}]}
  - targetRef: {kind: MeshService, name: db}
    default: {backends: [{type: OpenTelemetry, openTelemetry: {endpoint: otel}}]}
---
type: MeshAccessLog
name: in
spec:
  rules:
  - default: {backends: [{type: File, file: {path: /dev/null, format: {type: Plain, plain: '%KUMA_TRAFFIC_DIRECTION% %KUMA_WORKLOAD%'}}}]}
  - matches: [{spiffeID: {type: Prefix, value: 'spiffe://default'}, sni: {type: Exact, value: web}}]
    default: {backends: [{type: File, file: {path: /dev/stdout}}]}";

const TRACE: &str = "type: MeshTrace
name: trace
spec: {default: {backends: [{type: Datadog, datadog: {url: 'http://10.0.0.9:8126', splitService: true}}]}}";

const METRIC: &str = "type: MeshMetric
name: metric
spec: {default: {backends: [{type: Prometheus, prometheus: {}}]}}";

const PATCH: &str = "type: MeshProxyPatch
name: patch
spec:
  default:
    appendModifications:
    - cluster: {operation: Add, value: '{name: extra, connectTimeout: 9s}'}
    - cluster: {operation: Patch, match: {origin: outbound}, jsonPatches: [{op: add, path: /connectTimeout, value: 7s}]}
    - networkFilter:
        operation: Patch
        match: {origin: inbound, name: envoy.filters.network.http_connection_manager}
        jsonPatches: [{op: add, path: /serverName, value: patched}]
    - listener: {operation: Remove, match: {tags: {kuma.io/service: db}}}";

const ROUTE_LOG: &str = "type: MeshHTTPRoute
name: admin
spec:
  to:
  - targetRef: {kind: MeshService, name: api}
    rules: [{matches: [{path: {type: Exact, value: /admin}}], default: {}}]
---
type: MeshAccessLog
name: admin
spec: {to: [{targetRef: {kind: MeshHTTPRoute, name: admin}, default: {backends: [{type: File, file: {path: /dev/null}}]}}]}";

fn apply(index: &mut Index, documents: &[&str]) {
    index.apply(changes(&parse_resources(&documents.join("\n---\n")).0));
}

fn index(documents: &[&str]) -> Index {
    let mut index = Index::new("east").with_placeholders();
    apply(&mut index, &[&[SERVICES], documents].concat());
    index
}

fn id(name: &str) -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    }
}

fn features() -> DataplaneFeatures {
    DataplaneFeatures {
        log_pipe: Some("/dev/null".into()),
        telemetry: AgentTelemetry::ASSUMED,
        ..DataplaneFeatures::default()
    }
}

fn render(index: &Index, name: &str) -> Rendered {
    render_sidecar(&index.sidecar(&id(name)).unwrap(), None, &features())
}

/// Returns a Dataplane of the service `client` that reaches all services through hostnames.
fn replica(name: &str, address: &str) -> String {
    format!(
        "type: Dataplane\nname: {name}\nnetworking: {{address: {address}, \
         inbound: [{{port: 80, tags: {{kuma.io/service: client}}}}], {REDIRECTION}}}"
    )
}

/// Returns the configuration of the last filter of a listener's first chain.
fn filter(rendered: &Rendered, listener: &str) -> Value {
    let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
    let filters = listeners[listener]["filterChains"][0]["filters"].as_array();
    filters.unwrap().last().unwrap()["typedConfig"].clone()
}

/// Returns a field of each logger of a listener.
fn loggers(rendered: &Rendered, listener: &str, pointer: &str) -> Value {
    let config = filter(rendered, listener);
    let logs = config["accessLog"].as_array().into_iter().flatten();
    logs.map(|log| log.pointer(pointer).cloned().unwrap_or_default())
        .collect()
}

#[test]
fn sidecar_logs_by_destination_and_by_inbound_rule() {
    let rendered = render(&index(&[LOGS]), "web");
    assert_eq!(problem_lines(&rendered.errors), [""; 0]);
    assert_eq!(
        loggers(&rendered, HTTP, "/typedConfig/logFormat/jsonFormat"),
        json!([{ "address": "logs:5000", "message": "10.0.0.1 api\n" }])
    );
    let cluster = "meshaccesslog:opentelemetry:otel:4317";
    let pointer = "/typedConfig/commonConfig/grpcService/envoyGrpc/clusterName";
    assert_eq!(loggers(&rendered, TCP, pointer), json!([cluster]));
    assert!(rendered.resources.get(TypeUrl::Cluster, cluster).is_some());
    let formats = loggers(
        &rendered,
        INBOUND,
        "/typedConfig/logFormat/textFormatSource/inlineString",
    );
    assert_eq!(formats[0], "INBOUND kri_wl_default_east__web_\n");
    assert_eq!(
        loggers(
            &rendered,
            INBOUND,
            "/filter/extensionFilter/typedConfig/expression"
        ),
        json!([
            null,
            r#"connection.uri_san_peer_certificate.startsWith("spiffe://default") && connection.requested_server_name == "web""#
        ])
    );
}

#[test]
fn log_of_route_replaces_log_of_destination_on_its_rules() {
    let rendered = render(&index(&[LOGS, ROUTE_LOG]), "web");
    assert_eq!(
        loggers(
            &rendered,
            HTTP,
            "/filter/extensionFilter/typedConfig/expression"
        ),
        json!([
            "(!has(xds.route_name) || xds.route_name != 'rule_0')",
            "xds.route_name == 'rule_0'"
        ])
    );
    let routes = &filter(&rendered, HTTP)["routeConfig"]["virtualHosts"][0]["routes"];
    assert_eq!(
        [&routes[0]["name"], &routes[0]["match"]["path"]],
        ["rule_0", "/admin"]
    );
}

#[test]
fn replicas_log_their_own_addresses_including_passthrough() {
    let index = index(&[LOGS, &replica("a", "10.0.1.1"), &replica("b", "10.0.1.2")]);
    let interner = XdsInterner::default();
    let mut renderers = [(); 2].map(|()| SidecarRenderer::default());
    for (renderer, (name, address)) in renderers
        .iter_mut()
        .zip([("a", "10.0.1.1"), ("b", "10.0.1.2")])
    {
        let inline = render(&index, name);
        let pointer = "/typedConfig/logFormat/jsonFormat/message";
        let messages = loggers(&inline, "outbound:passthrough:ipv4", pointer);
        assert_eq!(messages, json!([format!("{address} external\n")]));
        let view = index.sidecar(&id(name)).unwrap();
        let shared = renderer
            .with_interner(&interner)
            .render(view, None, features());
        assert_eq!(shared.resources, split_sidecar_listeners(&inline.resources));
    }
}

#[test]
fn mesh_trace_replaces_traffic_trace_and_both_logs_apply() {
    let older = "type: Mesh
name: default
tracing: {defaultBackend: z, backends: [{name: z, type: zipkin, conf: {url: 'http://10.0.0.8:9411/s'}}]}
logging: {defaultBackend: f, backends: [{name: f, type: file, conf: {path: /older}}]}
---
type: TrafficTrace
name: all
selectors: [{match: {kuma.io/service: '*'}}]
---
type: TrafficLog
name: all
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]";
    let rendered = render(&index(&[older, TRACE, LOGS]), "web");
    for (listener, service) in [(INBOUND, "web_INBOUND"), (HTTP, "web_OUTBOUND_api")] {
        let tracing = &filter(&rendered, listener)["tracing"];
        assert_eq!(tracing["provider"]["typedConfig"]["serviceName"], service);
        assert_eq!(tracing["spawnUpstreamSpan"], false);
    }
    let has_cluster = |name| rendered.resources.get(TypeUrl::Cluster, name).is_some();
    assert!(has_cluster("meshtrace:datadog") && !has_cluster("tracing:z"));
    assert_eq!(
        loggers(&rendered, HTTP, "/typedConfig/path"),
        json!(["/older", "/dev/null"])
    );
}

#[test]
fn missing_collector_backend_is_reported_until_it_exists() {
    let trace = "type: MeshTrace\nname: t\nspec: {default: {backends: [{type: OpenTelemetry, openTelemetry: \
        {backendRef: {kind: MeshOpenTelemetryBackend, labels: {team: a}}}}]}}";
    let mut index = index(&[trace]);
    let mut renderer = SidecarRenderer::default();
    let mut render =
        |index: &Index| renderer.render(index.sidecar(&id("web")).unwrap(), None, features());
    assert_eq!(render(&index).errors[0].field, "spec.default.backends[0]");
    let backend = "type: MeshOpenTelemetryBackend\nname: node\nlabels: {team: a}\nspec: {}";
    let affected = index.apply(changes(&parse_resources(backend).0));
    assert!(affected.sidecars.contains(&id("web")));
    let rendered = render(&index);
    assert_eq!(problem_lines(&rendered.errors), [""; 0]);
    assert!(
        rendered
            .resources
            .get(TypeUrl::Cluster, "meshtrace:opentelemetry")
            .is_some()
    );
}

#[test]
fn patches_change_inbounds_and_outbounds_by_origin() {
    let rendered = render(&index(&[PATCH]), "web");
    assert_eq!(problem_lines(&rendered.errors), [""; 0]);
    let clusters = resources_as_json(&rendered.resources, TypeUrl::Cluster);
    for (name, cluster) in &clusters {
        let is_outbound = name.starts_with("api") || name.starts_with("db");
        assert_eq!(cluster["connectTimeout"] == "7s", is_outbound, "{name}");
    }
    assert_eq!(clusters["extra"]["connectTimeout"], "9s");
    assert_eq!(filter(&rendered, INBOUND)["serverName"], "patched");
    assert_eq!(filter(&rendered, HTTP)["serverName"], Value::Null);
    assert!(rendered.resources.get(TypeUrl::Listener, TCP).is_none());
}

#[test]
fn patched_outbounds_are_shared_by_replicas_and_updated_incrementally() {
    let mut index = index(&[
        PATCH,
        TRACE,
        METRIC,
        &replica("a", "10.0.1.1"),
        &replica("b", "10.0.1.2"),
    ]);
    let interner = XdsInterner::default();
    let mut renderers = [(); 2].map(|()| SidecarRenderer::default());
    let mut web_cluster = None;
    for protocol in ["http", "tcp", "grpc"] {
        apply(
            &mut index,
            &[&SERVICES.replace(
                "api, kuma.io/protocol: http",
                &format!("api, kuma.io/protocol: {protocol}"),
            )],
        );
        for (renderer, name) in renderers.iter_mut().zip(["a", "b"]) {
            let view = index.sidecar(&id(name)).unwrap();
            let resources = renderer
                .with_interner(&interner)
                .render(view, None, features())
                .resources;
            assert_eq!(
                resources,
                split_sidecar_listeners(&render(&index, name).resources)
            );
            let mut clusters = resources.of_type(TypeUrl::Cluster);
            let cluster = clusters
                .find(|cluster| cluster.name.starts_with("web"))
                .unwrap();
            assert!(Arc::ptr_eq(
                web_cluster.get_or_insert_with(|| cluster.clone()),
                cluster
            ));
        }
    }
}

/// Returns a patch for the whole mesh with one modification.
fn mesh_patch(modification: &str) -> String {
    format!(
        "type: MeshProxyPatch\nname: p\nspec: {{default: {{appendModifications: [{modification}]}}}}"
    )
}

fn is_matched(rendered: &Rendered) -> bool {
    assert!(!rendered.patch_matches.is_empty());
    let mut results = rendered.patch_matches.iter();
    results.any(|result| result.category == Category::PatchMatched)
}

#[test]
fn patch_matches_gateway_by_names_of_both_products() {
    let gateway = "type: MeshGateway\nname: edge\nselectors: [{match: {kuma.io/service: edge-gateway}}]\n\
        conf: {listeners: [{port: 8080, protocol: HTTP}]}";
    for (name, matches) in [
        ("edge:HTTP:8080", true),
        ("edge-5c75xw87847wvc4c:HTTP:8080", true),
        ("edge-5c75xw87847wvc4c:HTTP:8081", false),
        ("edge-internal-gateway:HTTP:8080", false),
    ] {
        for modification in [
            format!("{{listener: {{operation: Remove, match: {{name: '{name}'}}}}}}"),
            format!(
                "{{httpFilter: {{operation: AddFirst, match: {{listenerName: '{name}'}}, value: 'name: mine'}}}}"
            ),
            format!(
                "{{virtualHost: {{operation: Remove, match: {{routeConfigurationName: '{name}:*'}}}}}}"
            ),
        ] {
            let documents = format!("{gateway}\n---\n{}", mesh_patch(&modification));
            let rendered = render_gateway_proxy(&golden_resources(&documents), "gw");
            assert_eq!(is_matched(&rendered), matches, "{modification}");
        }
    }
}

#[test]
fn sidecar_records_whether_patch_matches_any_of_its_parts() {
    for (selector, matches) in [
        (format!("name: '{INBOUND}'"), true),
        (format!("name: '{TCP}'"), true),
        ("tags: {kuma.io/service: db}".to_owned(), true),
        ("origin: outbound".to_owned(), true),
        ("origin: gateway".to_owned(), false),
        ("name: missing".to_owned(), false),
        ("tags: {kuma.io/service: missing}".to_owned(), false),
    ] {
        let patch = mesh_patch(&format!(
            "{{listener: {{operation: Remove, match: {{{selector}}}}}}}"
        ));
        let rendered = render(&index(&[&patch]), "web");
        assert_eq!(is_matched(&rendered), matches, "{selector}");
    }
}

#[test]
fn proxy_template_applies_after_proxy_patch() {
    let input = "type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: ProxyTemplate
name: template
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf:
  imports: [gateway-proxy]
  modifications: [{cluster: {operation: patch, match: {origin: proxy-template-modifications}, value: 'connectTimeout: 3s'}}]";
    let rendered = render_gateway_proxy(&golden_resources(&format!("{input}\n---\n{PATCH}")), "gw");
    let clusters = resources_as_json(&rendered.resources, TypeUrl::Cluster);
    assert_eq!(clusters["extra"]["connectTimeout"], "3s");
}

#[test]
fn metrics_port_is_not_served_without_admin_interface() {
    let view = index(&[METRIC]).sidecar(&id("web")).unwrap();
    let rendered = render_sidecar(&view, None, &DataplaneFeatures::default());
    assert!(
        rendered.errors[0]
            .reason
            .contains("no Envoy admin interface")
    );
    assert_eq!(rendered.resources.of_type(TypeUrl::Listener).len(), 3);
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_sidecar_with_all_policies() {
    let index = index(&[LOGS, ROUTE_LOG, TRACE, METRIC, &replica("a", "10.0.1.1")]);
    for name in ["web", "a"] {
        let error = validation_error(
            &support::envoy(),
            bootstrap(&render(&index, name).resources),
        );
        // Envoy warns about `common_config`, which older versions need.
        let error = error.unwrap_or_default();
        assert!(
            error.lines().all(|line| line.contains("common_config")),
            "{name}: {error}"
        );
    }
}
