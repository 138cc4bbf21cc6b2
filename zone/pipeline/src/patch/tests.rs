//! Tests for policies §4.5, using the snapshot of a small gateway.

mod effects;
mod filters;
mod properties;
mod resources;
mod virtual_hosts;

use serde_json::{Value, json};

use torii_ir::{Diagnostic, Diagnostics};
use torii_proto::descriptor;
use torii_resource::kinds::ProxyTemplate;
use torii_resource::policy::Policy;
use torii_translate::policy::proxy_patch;

use crate::testing::resource;
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

const EDGE: &str = "edge:HTTP:8080";
const ROUTES: &str = "edge:HTTP:8080:*";
const MANAGER: &str = "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager";
const ROUTER: &str = "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router";
const TCP_PROXY: &str =
    "type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy";

fn encode(type_url: TypeUrl, name: &str, json: &Value) -> XdsResource {
    XdsResource::from_body(
        name,
        descriptor::from_json(type_url.as_str(), json)
            .unwrap()
            .into(),
    )
}

/// Returns a snapshot with a gateway's listener, route configuration and clusters, a tracing
/// cluster, and a sidecar-style listener with an inline route configuration.
fn gateway() -> XdsSnapshot {
    let manager = |route_specifier: (&str, Value)| {
        json!({ "filters": [{
            "name": "envoy.filters.network.http_connection_manager",
            "typedConfig": {
                "@type": MANAGER,
                "statPrefix": "edge",
                "streamIdleTimeout": "5.5s",
                route_specifier.0: route_specifier.1,
                "httpFilters": [
                    { "name": "gzip-compress" },
                    { "name": "envoy.filters.http.router", "typedConfig": { "@type": ROUTER } },
                ],
            },
        }] })
    };
    let hosts = |name: &str, cluster: &str| {
        json!({ "name": name, "virtualHosts": [{ "name": "*", "domains": ["*"], "routes": [
            { "match": { "prefix": "/" }, "route": { "cluster": cluster } },
        ] }] })
    };
    let mut snapshot = XdsSnapshot::new();
    let rds = (
        "rds",
        json!({ "configSource": { "ads": {} }, "routeConfigName": ROUTES }),
    );
    let edge = json!({
        "name": EDGE,
        "address": { "socketAddress": { "address": "127.0.0.1", "portValue": 8080 } },
        "filterChains": [manager(rds.clone()), manager(rds)],
    });
    let edge = encode(TypeUrl::Listener, EDGE, &edge).with_routes([ROUTES.into()]);
    snapshot.insert(TypeUrl::Listener, edge);
    let inbound = json!({
        "name": "inbound",
        "address": { "socketAddress": { "address": "127.0.0.1", "portValue": 8081 } },
        "metadata": { "filterMetadata": { "io.kuma.tags": { "kuma.io/service": "web", "version": "1" } } },
        "filterChains": [manager(("routeConfig", hosts("inbound:web", "local")))],
    });
    snapshot.insert(
        TypeUrl::Listener,
        encode(TypeUrl::Listener, "inbound", &inbound).with_clusters(["local".into()]),
    );
    let routes = encode(TypeUrl::Route, ROUTES, &hosts(ROUTES, "blue"));
    snapshot.insert(TypeUrl::Route, routes.with_clusters(["blue".into()]));
    for name in ["blue", "local", "tracing:zipkin"] {
        let cluster = json!({ "name": name, "type": "STATIC", "connectTimeout": "1.5s" });
        snapshot.insert(TypeUrl::Cluster, encode(TypeUrl::Cluster, name, &cluster));
        let endpoints = json!({ "clusterName": name });
        snapshot.insert(
            TypeUrl::Endpoint,
            encode(TypeUrl::Endpoint, name, &endpoints),
        );
    }
    snapshot
}

fn parse_template(conf: &str) -> Policy<ProxyTemplate> {
    let text = format!(
        "type: ProxyTemplate\nmesh: default\nname: t\nselectors: [{{match: {{kuma.io/service: '*'}}}}]\nconf:\n{conf}"
    );
    Policy::decode(&resource(&text)).unwrap()
}

/// Returns a template that imports the gateway's resources and has the rest of this `conf`.
fn template(conf: &str) -> Policy<ProxyTemplate> {
    parse_template(&format!("  imports: [gateway-proxy]\n{conf}"))
}

fn modifications(list: &str) -> Policy<ProxyTemplate> {
    template(&format!("  modifications:\n{list}"))
}

/// A field path in the template and a message about that field.
type Problem = (String, String);

/// The problems found while translating and applying a template, each sorted by field.
#[derive(Debug, Default, PartialEq, Eq)]
struct Outcome {
    errors: Vec<Problem>,
    /// Changes that were applied but had no effect.
    ineffective: Vec<Problem>,
}

fn apply(snapshot: &mut XdsSnapshot, template: &Policy<ProxyTemplate>) -> Outcome {
    let mut report = Diagnostics::default();
    let patches = proxy_patch::legacy::translate(template, &mut report);
    super::apply(
        snapshot,
        &patches,
        &mut super::ResourceOrigins::default(),
        &mut report,
    );
    let problems = |found: Vec<Diagnostic>| {
        let found = found.into_iter();
        found.map(|found| (found.field, found.reason)).collect()
    };
    let (errors, notes) = report.finish();
    Outcome {
        errors: problems(errors),
        ineffective: problems(notes),
    }
}

/// Applies these modifications to the gateway and asserts that none fails.
fn modified(list: &str) -> XdsSnapshot {
    let mut snapshot = gateway();
    let outcome = apply(&mut snapshot, &modifications(list));
    assert_eq!(outcome.errors, Vec::new(), "{list}");
    snapshot
}

/// Returns why the last modification has no effect, or an empty string if it has one. Asserts that
/// none fails.
fn no_effect_reason(list: &str) -> String {
    let outcome = apply(&mut gateway(), &modifications(list));
    assert_eq!(outcome.errors, Vec::new(), "{list}");
    let last = format!("conf.modifications[{}]", list.matches("  - ").count() - 1);
    let found = outcome
        .ineffective
        .into_iter()
        .find(|(field, _)| *field == last);
    found.map(|(_, reason)| reason).unwrap_or_default()
}

/// Returns the only error that these modifications cause.
fn single_error(list: &str) -> Problem {
    let mut snapshot = gateway();
    let mut errors = apply(&mut snapshot, &modifications(list)).errors;
    assert_eq!(errors.len(), 1, "{errors:?}");
    assert_eq!(
        snapshot,
        gateway(),
        "a failed modification must not change the snapshot"
    );
    errors.remove(0)
}

fn json_of(snapshot: &XdsSnapshot, type_url: TypeUrl, name: &str) -> Value {
    let resource = snapshot
        .get(type_url, name)
        .unwrap_or_else(|| panic!("no {name}"));
    descriptor::to_json(type_url.as_str(), &resource.body).unwrap()
}

fn names(snapshot: &XdsSnapshot, type_url: TypeUrl) -> Vec<&str> {
    snapshot
        .of_type(type_url)
        .map(|resource| resource.name.as_str())
        .collect()
}

#[test]
fn gateway_resources_require_gateway_profile_import() {
    for (conf, expected) in [
        ("  imports: [default-proxy, gateway-proxy]", gateway()),
        ("  imports: [default-proxy]", XdsSnapshot::new()),
        ("  imports: []", XdsSnapshot::new()),
        ("", XdsSnapshot::new()),
    ] {
        let mut snapshot = gateway();
        assert_eq!(
            apply(&mut snapshot, &parse_template(conf)),
            Outcome::default()
        );
        assert_eq!(snapshot, expected, "{conf}");
    }
}

#[test]
fn template_with_only_import_changes_nothing() {
    let mut snapshot = gateway();
    assert_eq!(apply(&mut snapshot, &template("")), Outcome::default());
    assert_eq!(snapshot, gateway());
}

#[test]
fn failed_changes_are_reported_by_path_and_others_apply() {
    let mut snapshot = gateway();
    let template = template(
        "  resources:
  - {name: a, version: v, resource: 'name: a'}
  - {name: b, version: v, resource: '{\"@type\": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: b}'}
  modifications:
  - cluster: {operation: add, value: 'nmae: a'}
  - {}
  - httpFilter: {operation: shuffle, value: 'name: a'}
  - cluster: {operation: add, value: 'connectTimeout: 1s'}
  - cluster: {operation: add, value: 'name: c'}",
    );
    let errors = apply(&mut snapshot, &template).errors;
    let fields: Vec<_> = errors.iter().map(|(field, _)| field.as_str()).collect();
    assert_eq!(
        fields,
        [
            "conf.modifications[0].cluster.value",
            "conf.modifications[1]",
            "conf.modifications[2].httpFilter.operation",
            "conf.modifications[3].cluster.value",
            "conf.resources[0].resource",
        ]
    );
    assert_eq!(
        names(&snapshot, TypeUrl::Cluster),
        ["b", "blue", "c", "local", "tracing:zipkin"]
    );
}
