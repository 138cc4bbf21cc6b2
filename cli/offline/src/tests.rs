//! Tests offline rendering from documents to xDS resources.

use torii_index::ProxyId;
use torii_pipeline::{ConfigDocument, RedactionMode};
use torii_resource::ResourceKey;
use torii_resource::format::universal;

use super::*;

const DOCUMENTS: &str = "
type: Mesh
name: default
---
type: Dataplane
mesh: default
name: edge-1
networking:
  address: 10.0.0.1
  gateway:
    type: BUILTIN
    tags:
      kuma.io/service: edge
---
type: Dataplane
mesh: default
name: app-1
networking:
  address: 10.0.0.2
  inbound:
    - port: 8080
      tags:
        kuma.io/service: app
        kuma.io/protocol: http
---
type: MeshGateway
mesh: default
name: edge
selectors:
  - match:
      kuma.io/service: edge
conf:
  listeners:
    - port: 8080
      protocol: HTTP
      tags:
        port: web
---
type: MeshGatewayRoute
mesh: default
name: all
selectors:
  - match:
      kuma.io/service: edge
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        backends:
          - destination:
              kuma.io/service: app
";

fn edge() -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: "edge-1".to_owned(),
    }
}

fn translated(text: &str, zone: Option<&str>) -> Result<Translated, OfflineError> {
    let documents = universal::parse(text, "site.yaml").unwrap();
    translate(&documents, &edge(), zone)
}

fn document(text: &str, zone: Option<&str>) -> ConfigDocument {
    let translated = translated(text, zone).unwrap();
    ConfigDocument::from_snapshot(&translated.snapshot, RedactionMode::Masked).unwrap()
}

fn error_message(text: &str) -> String {
    translated(text, None).unwrap_err().to_string()
}

#[test]
fn gateway_gets_listeners_routes_clusters_and_endpoints() {
    let document = document(DOCUMENTS, None);
    assert!(
        document.listeners.contains_key("edge:HTTP:8080"),
        "{document:?}"
    );
    assert!(
        document.routes.contains_key("edge:HTTP:8080:*"),
        "{document:?}"
    );
    assert_eq!(document.clusters.len(), 1);
    assert_eq!(
        document.clusters.keys().collect::<Vec<_>>(),
        document.endpoints.keys().collect::<Vec<_>>()
    );
}

#[test]
fn zone_tags_and_localities_require_zone() {
    let endpoints = |zone| format!("{:?}", document(DOCUMENTS, zone).endpoints);
    let without = endpoints(None);
    assert!(
        !without.contains("zone") && !without.contains("locality"),
        "{without}"
    );
    let with = endpoints(Some("east"));
    assert!(
        with.contains("kuma.io/zone") && with.contains("locality"),
        "{with}"
    );
}

#[test]
fn dataplane_origin_is_ignored_without_zone() {
    let labels = "name: app-1\nlabels: {kuma.io/origin: zone, kuma.io/zone: west}\n";
    let documents = DOCUMENTS.replace("name: app-1\n", labels);
    assert_eq!(document(&documents, None), document(DOCUMENTS, None));
    let error = translated(&documents, Some("east"))
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("Dataplane default/app-1") && error.contains("kuma.io/zone"),
        "{error}"
    );
}

/// Uses the origin labels that a zone prints for its own gateway.
#[test]
fn zone_owned_gateway_renders_in_its_zone() {
    let labels =
        "name: edge\nlabels: {kuma.io/env: universal, kuma.io/origin: zone, kuma.io/zone: east}\n";
    let documents = DOCUMENTS.replace("name: edge\n", labels);
    assert_eq!(document(&documents, None), document(DOCUMENTS, None));
    assert_eq!(
        document(&documents, Some("east")),
        document(DOCUMENTS, Some("east"))
    );
    assert!(
        translated(&documents, Some("west")).is_err(),
        "the gateway belongs to east"
    );
}

#[test]
fn later_document_replaces_earlier() {
    let moved = "
---
type: Dataplane
name: app-1
networking:
  address: 10.0.0.9
  inbound:
    - port: 8080
      tags:
        kuma.io/service: app
";
    let endpoints = format!(
        "{:?}",
        document(&format!("{DOCUMENTS}{moved}"), None).endpoints
    );
    assert!(
        endpoints.contains("10.0.0.9") && !endpoints.contains("10.0.0.2"),
        "{endpoints}"
    );
}

#[test]
fn newest_gateway_wins_and_update_keeps_creation_order() {
    let (first, second) = DOCUMENTS.split_once("---\ntype: MeshGatewayRoute").unwrap();
    let (_, gateway) = first.split_once("---\ntype: MeshGateway\n").unwrap();
    let gateway = format!("---\ntype: MeshGateway\n{gateway}");
    let other = gateway.replace("name: edge\n", "name: another\n");
    let documents = format!("{first}{other}{gateway}---\ntype: MeshGatewayRoute{second}");
    let listeners = document(&documents, None).listeners;
    assert!(listeners.contains_key("another:HTTP:8080"), "{listeners:?}");
}

#[test]
fn only_default_mesh_is_implicit() {
    let without_mesh = DOCUMENTS.replace("type: Mesh\nname: default\n---", "");
    assert_eq!(document(&without_mesh, None), document(DOCUMENTS, None));
    let other_mesh = DOCUMENTS.replace("mesh: default\nname: app-1", "mesh: prod\nname: app-1");
    let error = error_message(&other_mesh);
    assert!(
        error.contains("Dataplane prod/app-1: mesh: mesh \"prod\" does not exist"),
        "{error}"
    );
}

#[test]
fn errors_name_every_invalid_field_with_location() {
    let documents = DOCUMENTS
        .replace("address: 10.0.0.2", "address: ''")
        .replace("value: /\n", "value: nowhere\n");
    let error = error_message(&documents);
    assert!(error.contains("site.yaml, document 3"), "{error}");
    assert!(
        error.contains("Dataplane default/app-1: networking.address: "),
        "{error}"
    );
    assert!(
        error.contains("MeshGatewayRoute default/all: conf.http.rules[0].matches[0]"),
        "{error}"
    );
}

#[test]
fn unknown_backend_produces_warning() {
    let documents = DOCUMENTS.replace("kuma.io/service: app\n", "kuma.io/service: unknown\n");
    let (first, route) = documents.split_once("---\ntype: MeshGatewayRoute").unwrap();
    let first = first.replace("kuma.io/service: unknown", "kuma.io/service: app");
    let translated =
        translated(&format!("{first}---\ntype: MeshGatewayRoute{route}"), None).unwrap();
    let warnings: Vec<_> = translated
        .warnings
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    assert!(
        warnings[0].contains("MeshGatewayRoute default/all: conf.http.rules[0].backends[0]"),
        "{warnings:?}"
    );
}

#[test]
fn unknown_dataplane_is_error() {
    let documents = universal::parse(DOCUMENTS, "site.yaml").unwrap();
    let unknown = ProxyId {
        name: "unknown".to_owned(),
        ..edge()
    };
    let error = translate(&documents, &unknown, None).unwrap_err();
    assert_eq!(error, OfflineError::DataplaneNotFound(unknown));
}

/// Renders the sidecar's configuration.
fn sidecar(text: &str) -> ConfigDocument {
    let documents = universal::parse(text, "site.yaml").unwrap();
    let app = ProxyId {
        name: "app-1".to_owned(),
        ..edge()
    };
    let translated = translate(&documents, &app, None).unwrap();
    ConfigDocument::from_snapshot(&translated.snapshot, RedactionMode::Masked).unwrap()
}

#[test]
fn sidecar_gets_inbound_configuration() {
    let document = sidecar(DOCUMENTS);
    assert_eq!(document.listeners.len(), 1, "{document:?}");
    assert_eq!(document.clusters.len(), 1, "{document:?}");
    assert!(document.secrets.is_empty(), "{document:?}");
}

#[test]
fn sidecar_gets_secrets_for_its_listeners() {
    let mtls = "type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
";
    let documents = DOCUMENTS.replace("type: Mesh\nname: default\n", mtls);
    let secrets = sidecar(&documents).secrets;
    assert_eq!(
        secrets.keys().collect::<Vec<_>>(),
        ["identity_cert:secret:default", "mesh_ca:secret:default"]
    );
    assert!(
        format!("{secrets:?}").contains("PG1hc2tlZD4="),
        "{secrets:?}"
    );
}

/// Returns each default resource and whether it is older than every document.
fn default_resources(text: &str) -> Vec<(String, bool)> {
    let documents = universal::parse(text, "site.yaml").unwrap();
    let resources = admission::admit_documents(&documents, None).unwrap();
    let is_in_documents =
        |key: &ResourceKey| documents.iter().any(|item| item.resource.key == *key);
    let is_oldest = |created| {
        let mut written = resources.iter().filter(|item| is_in_documents(&item.key));
        written.all(|item| created < item.created)
    };
    resources
        .iter()
        .filter(|item| !is_in_documents(&item.key))
        .map(|item| (item.key.to_string(), is_oldest(item.created)))
        .collect()
}

#[test]
fn default_policies_exist_and_predate_documents() {
    assert_eq!(
        default_resources(DOCUMENTS),
        [
            ("CircuitBreaker default/circuit-breaker-all-default", true),
            ("Retry default/retry-all-default", true),
            ("Timeout default/timeout-all-default", true),
            ("TrafficPermission default/allow-all-default", true),
            ("TrafficRoute default/route-all-default", true),
        ]
        .map(|(name, older)| (name.to_owned(), older))
    );
}

#[test]
fn skipped_or_overridden_default_policies_are_not_created() {
    let with = |skip: &str| {
        DOCUMENTS.replace(
            "type: Mesh\nname: default\n",
            &format!("type: Mesh\nname: default\nskipCreatingInitialPolicies: [{skip}]\n"),
        )
    };
    assert_eq!(default_resources(&with("'*'")), []);
    let custom_retry = "
---
type: Retry
name: retry-all-default
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
conf: {http: {numRetries: 1}}
";
    let documents = with("Timeout, TrafficRoute, TrafficPermission") + custom_retry;
    let created = default_resources(&documents);
    let names: Vec<_> = created.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(
        names,
        ["CircuitBreaker default/circuit-breaker-all-default"]
    );
}

#[test]
fn gateway_needs_no_dataplane() {
    let text = "
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: sales}
spec: {gatewayClassName: torii, listeners: [{name: web, port: 8080, protocol: HTTP}]}
";
    let documents = universal::parse(text, "test").unwrap();
    let find = |namespace| gateway_proxy(&documents, &NamespacedName::new(namespace, "edge"), None);
    let ir = translate_to_ir(&documents, &find("sales").unwrap(), None).unwrap();
    let listeners = ir.gateway.unwrap().listeners;
    let ports: Vec<_> = listeners.iter().map(|listener| listener.port).collect();
    assert_eq!(ports, [8080]);
    let error = find("default").unwrap_err().to_string();
    assert!(error.contains("Gateway default/edge not found"), "{error}");
}

#[test]
fn refused_routes_and_references_are_reported() {
    let text = "
{type: Gateway, name: edge.sales, spec: {gatewayClassName: torii, listeners: [{name: web, port: 8080, protocol: HTTP}]}}
---
{type: HTTPRoute, name: a.sales, spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: app, namespace: blog, port: 80}]}]}}
---
{type: HTTPRoute, name: b.blog, spec: {parentRefs: [{name: edge, namespace: sales}]}}
";
    let documents = universal::parse(text, "test").unwrap();
    let proxy = gateway_proxy(&documents, &NamespacedName::new("sales", "edge"), None).unwrap();
    for warnings in [
        translate(&documents, &proxy, None).unwrap().warnings,
        translate_to_ir(&documents, &proxy, None).unwrap().warnings,
    ] {
        for reason in ["RefNotPermitted", "NotAllowedByListeners"] {
            let found = warnings.iter().filter(|one| one.reason.starts_with(reason));
            assert_eq!(found.count(), 1, "{reason}: {warnings:?}");
        }
    }
}

#[test]
fn policies_of_global_gateway_apply() {
    use torii_api_types::explain::{GatewayRequest, GatewaySelector, RequestOutcome};
    let text = "
{type: Gateway, name: edge.shop, spec: {gatewayClassName: torii-global, listeners: [{name: web, port: 80, protocol: HTTP}]}}
---
{type: HTTPRoute, name: web.shop, spec: {parentRefs: [{name: edge}], rules: [{matches: [{path: {value: PREFIX}}], backendRefs: [{name: web, port: 80}]}]}}
---
{type: GlobalTrafficPolicy, name: edge.shop, spec: {targetRefs: [{kind: Gateway, name: edge}]}}
---
{type: AuthenticationPolicy, name: web.shop, spec: {targetRefs: [{kind: HTTPRoute, name: web}], apiKey: {secretRef: {name: keys}}}}
";
    let health = "/.well-known/torii/health";
    for (prefix, path, status) in [("/", health, 200), ("/v1", health, 503), ("/", "/", 401)] {
        let documents = universal::parse(&text.replace("PREFIX", prefix), "test").unwrap();
        let gateways = Gateways::new(&documents, None, jiff::Timestamp::UNIX_EPOCH).unwrap();
        let request = GatewayRequest::get(&format!("http://shop.example{path}")).unwrap();
        let evaluation = gateways
            .evaluate(&GatewaySelector::default(), &request)
            .unwrap();
        assert!(
            matches!(&evaluation.outcome, RequestOutcome::Answered(reply) if reply.status == status),
            "{prefix} {path}: {evaluation:?}"
        );
    }
}
