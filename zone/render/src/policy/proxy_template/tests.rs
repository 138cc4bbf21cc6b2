//! Rows of policies §4.5 on the parts of a small gateway.

mod effects;
mod filters;
mod properties;
mod resources;
mod virtual_hosts;

use prost::Message as _;
use serde_json::{Value, json};

use torii_proto::descriptor;
use torii_resource::format::universal;

use super::*;
use crate::resource::{TypeUrl, XdsResource};

const EDGE: &str = "edge:HTTP:8080";
const ROUTES: &str = "edge:HTTP:8080:*";
const MANAGER: &str = "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager";
const ROUTER: &str = "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router";
const TCP_PROXY: &str =
    "type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy";

fn part(of: TypeUrl, name: &str, json: &Value) -> XdsResource {
    XdsResource::from_body(
        name,
        descriptor::from_json(of.as_str(), json).unwrap().into(),
    )
}

/// A gateway's listener, route configuration and clusters, a collector's cluster, and a listener of a sidecar's kind
/// with its route table inside.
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
    let mut parts = XdsSnapshot::new();
    let rds = (
        "rds",
        json!({ "configSource": { "ads": {} }, "routeConfigName": ROUTES }),
    );
    let edge = json!({
        "name": EDGE,
        "address": { "socketAddress": { "address": "127.0.0.1", "portValue": 8080 } },
        "filterChains": [manager(rds.clone()), manager(rds)],
    });
    let edge = part(TypeUrl::Listener, EDGE, &edge).with_routes([ROUTES.into()]);
    parts.insert(TypeUrl::Listener, edge);
    let inbound = json!({
        "name": "inbound",
        "address": { "socketAddress": { "address": "127.0.0.1", "portValue": 8081 } },
        "metadata": { "filterMetadata": { "io.kuma.tags": { "kuma.io/service": "web", "version": "1" } } },
        "filterChains": [manager(("routeConfig", hosts("inbound:web", "local")))],
    });
    parts.insert(
        TypeUrl::Listener,
        part(TypeUrl::Listener, "inbound", &inbound).with_clusters(["local".into()]),
    );
    let routes = part(TypeUrl::Route, ROUTES, &hosts(ROUTES, "blue"));
    parts.insert(TypeUrl::Route, routes.with_clusters(["blue".into()]));
    for name in ["blue", "local", "tracing:zipkin"] {
        let cluster = json!({ "name": name, "type": "STATIC", "connectTimeout": "1.5s" });
        parts.insert(TypeUrl::Cluster, part(TypeUrl::Cluster, name, &cluster));
        let endpoints = json!({ "clusterName": name });
        parts.insert(TypeUrl::Endpoint, part(TypeUrl::Endpoint, name, &endpoints));
    }
    parts
}

fn template(conf: &str) -> ProxyTemplate {
    let text = format!(
        "type: ProxyTemplate\nmesh: default\nname: t\nselectors: [{{match: {{kuma.io/service: '*'}}}}]\nconf:\n{conf}"
    );
    let documents = universal::parse(&text, "test").unwrap();
    ProxyTemplate::decode(&*documents[0].resource.spec).unwrap()
}

fn modifications(list: &str) -> ProxyTemplate {
    template(&format!(
        "  imports: [gateway-proxy]\n  modifications:\n{list}"
    ))
}

/// The gateway after these modifications, all of which work.
fn modified(list: &str) -> XdsSnapshot {
    let mut parts = gateway();
    let outcome = apply(&mut parts, &modifications(list));
    assert_eq!(outcome.faults, Vec::new(), "{list}");
    parts
}

/// Why the last of these modifications, all of which work, changes nothing; empty: it does.
fn idle(list: &str) -> String {
    let outcome = apply(&mut gateway(), &modifications(list));
    assert_eq!(outcome.faults, Vec::new(), "{list}");
    let last = format!("conf.modifications[{}]", list.matches("  - ").count() - 1);
    let found = outcome.idle.into_iter().find(|(field, _)| *field == last);
    found.map(|(_, reason)| reason).unwrap_or_default()
}

/// The one fault of these modifications.
fn fault(list: &str) -> Fault {
    let mut parts = gateway();
    let mut faults = apply(&mut parts, &modifications(list)).faults;
    assert_eq!(faults.len(), 1, "{faults:?}");
    assert_eq!(parts, gateway(), "a fault changes nothing");
    faults.remove(0)
}

fn json_of(parts: &XdsSnapshot, of: TypeUrl, name: &str) -> Value {
    let part = parts.get(of, name).unwrap_or_else(|| panic!("no {name}"));
    descriptor::to_json(of.as_str(), &part.body).unwrap()
}

fn names(parts: &XdsSnapshot, of: TypeUrl) -> Vec<&str> {
    parts.of_type(of).map(|part| part.name.as_str()).collect()
}

#[test]
fn only_an_import_of_the_gateways_profile_keeps_its_parts() {
    assert!(imports_gateway(&template(
        "  imports: [default-proxy, gateway-proxy]"
    )));
    assert!(!imports_gateway(&template("  imports: [default-proxy]")));
    assert!(!imports_gateway(&template("  imports: []")));
    assert!(!imports_gateway(&ProxyTemplate::default()));
}

#[test]
fn a_template_that_says_nothing_changes_nothing() {
    let mut parts = gateway();
    assert_eq!(
        apply(&mut parts, &ProxyTemplate::default()),
        TemplateOutcome::default()
    );
    assert_eq!(parts, gateway());
}

#[test]
fn what_fails_is_reported_with_its_path_and_the_rest_applies() {
    let mut parts = gateway();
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
    let faults = apply(&mut parts, &template).faults;
    let fields: Vec<_> = faults.iter().map(|(field, _)| field.as_str()).collect();
    assert_eq!(
        fields,
        [
            "conf.resources[0].resource",
            "conf.modifications[0].cluster.value",
            "conf.modifications[1]",
            "conf.modifications[2].httpFilter.operation",
            "conf.modifications[3].cluster.value",
        ]
    );
    assert_eq!(
        names(&parts, TypeUrl::Cluster),
        ["b", "blue", "c", "local", "tracing:zipkin"]
    );
}
