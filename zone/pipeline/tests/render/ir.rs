//! Tests of the IR between translation and rendering: its sources, and its reuse across changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};

use torii_index::{GatewayView, Index, ProxyId};
use torii_ir::{self as ir, Diagnostics};
use torii_resource::format::universal;
use torii_translate::Translator;
use torii_translate::policy::telemetry::ProxyHost;

use crate::support::{
    changes, golden_index, golden_inputs, golden_resources, golden_view, parse_resources,
};

/// Returns the IR of a proxy as `torii translate --ir` prints it.
pub(crate) fn translate_to_json(view: &GatewayView) -> Value {
    let translation = Translator::default().translate(&view.group);
    let report = &mut Diagnostics::default();
    let proxy = translation.proxies.translate(
        &view.proxy,
        &[],
        ProxyHost {
            log_pipe: None,
            ..ProxyHost::ASSUMED
        },
        report,
    );
    json!({ "gateway": translation.gateway, "proxy": proxy })
}

/// Collects the resource and field of every source under `node`.
fn collect_sources(node: &Value, found: &mut BTreeSet<(String, String)>) {
    if let (Some(resource), Some(field)) = (node["resource"].as_str(), node["field"].as_str()) {
        found.insert((resource.to_owned(), field.to_owned()));
    }
    match node {
        Value::Object(fields) => fields
            .values()
            .for_each(|child| collect_sources(child, found)),
        Value::Array(items) => items.iter().for_each(|child| collect_sources(child, found)),
        _ => {}
    }
}

/// Looks up a field path in a document. A list index is a number or the name of an entry.
fn lookup<'a>(document: &'a Value, field: &str) -> Option<&'a Value> {
    field.split('.').try_fold(document, |value, segment| {
        let Some((name, index)) = segment.split_once('[') else {
            return value.get(segment);
        };
        let items = value.get(name)?.as_array()?;
        let index = index.strip_suffix(']')?;
        match index.parse::<usize>() {
            Ok(index) => items.get(index),
            Err(_) => items.iter().find(|item| item["name"] == index),
        }
    })
}

#[test]
fn every_source_is_field_of_input_resource() {
    let mut kinds = BTreeSet::new();
    for (name, input) in golden_inputs() {
        let resources = golden_resources(&input);
        let mut sources = BTreeSet::new();
        collect_sources(
            &translate_to_json(&golden_view(&golden_index(&input, &resources))),
            &mut sources,
        );
        // A Host is part of a route, and its source is a placeholder.
        sources.retain(|(key, _)| !key.starts_with("Host "));
        for (key, field) in sources {
            // A later document replaces an earlier one with the same key.
            let resource = resources
                .iter()
                .rfind(|item| item.key.to_string() == key)
                .unwrap_or_else(|| panic!("{name}: {key} does not exist"));
            let document = json!(universal::to_json(resource).unwrap());
            assert!(
                lookup(&document, &field).is_some(),
                "{name}: {key} has no {field}"
            );
            kinds.insert(resource.key.kind.to_string());
        }
    }
    let expected = [
        "CircuitBreaker",
        "Dataplane",
        "ExternalService",
        "FaultInjection",
        "HealthCheck",
        "Mesh",
        "MeshGateway",
        "MeshGatewayRoute",
        "ProxyTemplate",
        "RateLimit",
        "Retry",
        "Timeout",
    ];
    let missing: Vec<_> = expected
        .iter()
        .filter(|kind| !kinds.contains(**kind))
        .collect();
    assert!(missing.is_empty(), "no source has the kinds {missing:?}");
}

fn route(i: usize, service: &str) -> String {
    let host = i % 2;
    format!(
        "type: MeshGatewayRoute\nname: r-{i}\nselectors: [{{match: {{kuma.io/service: gw}}}}]\nconf: {{http: {{hostnames: \
         [h{host}.com], rules: [{{matches: [{{path: {{match: PREFIX, value: /{i}}}}}], backends: [{{destination: \
         {{kuma.io/service: {service}}}}}]}}]}}}}\n"
    )
}

fn instance(port: u16) -> String {
    format!(
        "type: Dataplane\nname: a\nnetworking: {{address: 10.0.0.2, inbound: [{{port: {port}, tags: {{kuma.io/service: a}}}}]}}\n"
    )
}

/// Returns the routes of `after` that are not the same `Arc` as a route of `before`.
fn new_routes(before: &ir::Gateway, after: &ir::Gateway) -> Vec<String> {
    let routes = |gateway: &ir::Gateway| -> Vec<Arc<ir::Route>> {
        let hosts = gateway.route_tables.values().flat_map(|table| &table.hosts);
        hosts.flat_map(|host| host.routes.clone()).collect()
    };
    let before = routes(before);
    let mut after = routes(after);
    after.retain(|route| !before.iter().any(|old| Arc::ptr_eq(old, route)));
    after.iter().map(|route| route.id.to_string()).collect()
}

fn policy_route(i: usize, service: &str) -> String {
    let host = i % 2;
    format!(
        "type: MeshHTTPRoute\nname: r-{i}\nspec: {{targetRef: {{kind: MeshGateway, name: gw}}, to: [{{targetRef: {{kind: Mesh}}, \
         hostnames: [h{host}.com], rules: [{{matches: [{{path: {{type: PathPrefix, value: /{i}}}}}], default: {{backendRefs: \
         [{{kind: MeshService, name: {service}}}]}}}}]}}]}}\n"
    )
}

#[test]
fn change_replaces_only_its_own_nodes() {
    assert_change_replaces_only_its_own_nodes("MeshGatewayRoute", route);
    assert_change_replaces_only_its_own_nodes("MeshHTTPRoute", policy_route);
}

fn assert_change_replaces_only_its_own_nodes(kind: &str, route: fn(usize, &str) -> String) {
    let gateway = "type: Dataplane\nname: gw\nnetworking: {address: 10.0.0.1, gateway: {type: BUILTIN, tags: \
        {kuma.io/service: gw}}}\n---\ntype: MeshGateway\nname: gw\nselectors: [{match: {kuma.io/service: gw}}]\n\
        conf: {listeners: [{port: 80, protocol: HTTP}]}\n";
    let mut index = Index::new("");
    let mut translator = Translator::default();
    let mut apply = |documents: &str| {
        index.apply(changes(&parse_resources(documents).0));
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "gw".to_owned(),
        };
        translator
            .translate(&index.view(&id).unwrap().group)
            .gateway
    };
    let routes = (0..40).map(|i| route(i, "a"));
    let all: Vec<_> = [gateway.to_owned(), instance(80)]
        .into_iter()
        .chain(routes)
        .collect();
    let first = apply(&all.join("\n---\n"));

    let rerouted = apply(&route(7, "b"));
    assert_eq!(
        new_routes(&first, &rerouted),
        [format!("{kind}/default/r-7/rule/0/match/0")]
    );
    let hosts = |gateway: &ir::Gateway| gateway.route_tables["gw:HTTP:80:*"].hosts.clone();
    let kept: Vec<_> = hosts(&first)
        .iter()
        .zip(hosts(&rerouted))
        .map(|(old, new)| Arc::ptr_eq(old, &new))
        .collect();
    assert_eq!(kept, [false, true, true], "h1.com, h0.com and *");
    assert!(Arc::ptr_eq(&first.listeners, &rerouted.listeners));

    let moved = apply(&instance(81));
    let table = |gateway: &ir::Gateway| gateway.route_tables["gw:HTTP:80:*"].clone();
    assert!(Arc::ptr_eq(&table(&rerouted), &table(&moved)));
    assert!(rerouted.clusters.ptr_eq(&moved.clusters));
    assert_eq!(rerouted.endpoints.diff(&moved.endpoints).count(), 1);
}
