//! Tests that a zone reports unexpected combinations of gateway resources, and keeps the reports
//! current.

use torii_index::{Index, ProxyId};
use torii_pipeline::Renderer;
use torii_resource::ignored_fields::NO_TLS_OPTIONS;

use crate::support::{changes, parse_resources, render_gateway_proxy};

const BASE: &str = "type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: TrafficPermission
name: all
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
---
type: Dataplane
name: gw
networking: {address: 10.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}
---
type: Dataplane
name: app
networking: {address: 10.0.0.2, inbound: [{port: 80, tags: {kuma.io/service: app, kuma.io/protocol: http}}]}
---
type: MeshGateway
name: gw
selectors: [{match: {kuma.io/service: gw}}]
conf:
  listeners:
  - {port: 80, protocol: HTTP, tags: {l: any}}
  - {port: 81, protocol: HTTP, hostname: '*.a.com', tags: {l: wild}}
  - {port: 82, protocol: HTTP, crossMesh: true, tags: {l: mesh}}";

fn route(name: &str, listener: &str, hostnames: &str, prefix: &str) -> String {
    format!(
        "type: MeshGatewayRoute\nname: {name}\nselectors: [{{match: {{kuma.io/service: gw, l: {listener}}}}}]
conf: {{http: {{hostnames: [{hostnames}], rules: [{{matches: [{{path: {{match: PREFIX, value: {prefix}}}}}], backends: [{{destination: {{kuma.io/service: app}}}}]}}]}}}}"
    )
}

fn policy(kind: &str, source: &str, destination: &str) -> String {
    format!(
        "type: {kind}\nname: p\nsources: [{{match: {{kuma.io/service: {source}}}}}]\ndestinations: [{{match: {{kuma.io/service: {destination}}}}}]"
    )
}

#[test]
fn warning_appears_with_its_cause_and_disappears_with_it() {
    let mut index = Index::new("").with_placeholders();
    let base = format!("{BASE}\n---\n{}", route("acme", "any", "", "/acme"));
    index.apply(changes(&parse_resources(&base).0));
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    let mut renderer = Renderer::default();
    let mut notes = |index: &Index| -> Vec<String> {
        let notes = renderer.render(&index.view(&id).unwrap()).notes;
        notes
            .iter()
            .map(|note| format!("{} {}", note.resource.name, note.field))
            .collect()
    };
    let grpc = policy("Timeout", "gw", "app") + "\nconf: {grpc: {maxStreamDuration: 1h}}";
    let tcp_route = "type: MeshGatewayRoute\nname: r\nselectors: [{match: {kuma.io/service: gw}}]
conf: {tcp: {rules: [{backends: [{destination: {kuma.io/service: app}}]}]}}";
    for (document, expected) in [
        (
            route("r", "wild", "x.a.com", "/"),
            "r conf.http.hostnames[0]",
        ),
        (
            route("r", "any", "shop.com", "/"),
            "acme conf.http.hostnames",
        ),
        (policy("TrafficPermission", "kong", "gw"), "p sources"),
        (policy("TrafficLog", "gw", "app"), "p destinations"),
        (policy("TrafficLog", "gw, l: any", "'*'"), "p sources"),
        (grpc, "p conf.grpc"),
        (tcp_route.to_owned(), "r selectors"),
    ] {
        let resources = parse_resources(&document).0;
        index.apply(changes(&resources));
        assert_eq!(notes(&index), [expected]);
        index.apply([(resources[0].key.clone(), None)]);
        assert_eq!(notes(&index), [""; 0], "{document}");
    }
    let ambiguous = format!("{BASE}\n  - {{port: 83, protocol: HTTP, crossMesh: true}}");
    index.apply(changes(&parse_resources(&ambiguous).0));
    assert_eq!(notes(&index), ["gw conf.listeners[3].tags"]);
}

#[test]
fn tls_options_of_gateway_api_are_reported() {
    let documents = "type: GatewayClass\nname: torii\nspec: {controllerName: torii.io/gateway-controller}
---
type: Dataplane
name: gw
networking: {address: 10.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: edge_ns_gateway, torii.io/gateway: ns/edge}}}
---
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: http, port: 80, protocol: HTTP}
  - {name: tls, port: 443, protocol: TLS, tls: {mode: Passthrough, options: {a.example/a: b}}}
---
type: BackendService
name: app.ns
spec: {ports: [{port: 443, endpoints: [{address: 10.0.0.2, port: 443}]}]}
---
type: BackendTLSPolicy
name: app.ns
spec:
  targetRefs: [{kind: Service, name: app}]
  validation: {wellKnownCACertificates: System, hostname: app.example}
  options: {a.example/a: b}
---
type: HTTPRoute
name: app.ns
spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: app, port: 443}]}]}";
    let notes = render_gateway_proxy(&parse_resources(documents).0, "gw").notes;
    let notes = notes.iter().filter(|note| note.reason == NO_TLS_OPTIONS);
    let fields: Vec<_> = notes.map(|note| &note.field).collect();
    assert_eq!(fields, ["spec.options", "spec.listeners[1].tls.options"]);
}

#[test]
fn group_reference_in_standard_rewrite_is_reported() {
    let gateway =
        crate::gateway_api_updates::gateway("listeners: [{name: http, port: 80, protocol: HTTP}]");
    let rules = ["/$1", "/$metadata", "/a/$2/b"].map(|path| {
        format!("{{backendRefs: [{{name: app, port: 80}}], filters: [{{type: URLRewrite, urlRewrite: {{path: {{type: ReplaceFullPath, replaceFullPath: '{path}'}}}}}}]}}")
    });
    let documents = format!(
        "{}\n---\ntype: HTTPRoute\nname: app.ns\nspec: {{parentRefs: [{{name: edge}}], rules: [{}]}}",
        gateway.replace("$IP", "10.0.0.1"),
        rules.join(", ")
    );
    let notes = render_gateway_proxy(&parse_resources(&documents).0, "gw").notes;
    let notes = notes.iter().filter(|note| note.reason.contains("$1"));
    let fields: Vec<_> = notes.map(|note| &note.field).collect();
    assert_eq!(fields, ["spec.rules[0].filters", "spec.rules[2].filters"]);
}

#[test]
fn session_affinity_of_used_service_causes_warning() {
    use crate::gateway_api_updates::{gateway, route};
    let documents = [
        gateway("listeners: [{name: http, port: 80, protocol: HTTP}]"),
        route("HTTPRoute", "app", "http", "", &["app"]),
        "type: BackendService\nname: app.ns\nspec: {sessionAffinity: ClientIP, ports: [{port: 80}]}".to_owned(),
    ];
    let documents = documents.join("\n---\n").replace("$IP", "10.0.0.1");
    let notes = render_gateway_proxy(&parse_resources(&documents).0, "gw").notes;
    let notes = notes
        .iter()
        .filter(|note| note.reason.contains("kube-proxy"));
    let fields: Vec<_> = notes.map(|note| &note.field).collect();
    assert_eq!(fields, ["spec.sessionAffinity"]);
}

#[test]
fn host_that_is_the_gateway_itself_is_skipped() {
    use crate::gateway_api_updates::{gateway, route};
    for (port, skipped) in [(80, 1), (81, 0)] {
        let host = format!("port: {port}, group: torii.io, kind: Host");
        let documents = [
            gateway("listeners: [{name: http, port: 80, protocol: HTTP}]"),
            route("HTTPRoute", "app", "http", "", &["$IP"]).replace("port: 80", &host),
        ];
        let documents = documents.join("\n---\n").replace("$IP", "10.0.0.1");
        let errors = render_gateway_proxy(&parse_resources(&documents).0, "gw").errors;
        let loops = errors
            .iter()
            .filter(|error| error.reason.contains("itself listens on"));
        assert_eq!(loops.count(), skipped, "{errors:?}");
    }
}

#[test]
fn link_local_external_name_is_skipped() {
    use crate::gateway_api_updates::{gateway, route};
    let label = "name: torii\nlabels: {torii.io/allow-external-name: 'true'}";
    let documents = [
        gateway("listeners: [{name: http, port: 80, protocol: HTTP}]").replacen(
            "name: torii",
            label,
            1,
        ),
        route("HTTPRoute", "app", "http", "", &["app"]),
        "type: BackendService\nname: app.ns\nspec: {externalName: 169.254.0.1}".to_owned(),
    ];
    let documents = documents.join("\n---\n").replace("$IP", "10.0.0.1");
    let rendered = render_gateway_proxy(&parse_resources(&documents).0, "gw");
    let errors = rendered.errors.iter();
    let skipped = errors.filter(|error| error.reason.starts_with("endpoint skipped"));
    let fields: Vec<_> = skipped.map(|error| &error.field).collect();
    assert_eq!(fields, ["spec.externalName"]);
}
