//! Checks that the large values of routes' policies are sent once for each virtual host, and that each
//! route gets its own.

use torii_render::slot::{SlotFilters, close_protected_routes};
use torii_render::{TypeUrl, XdsSnapshot};

use super::app::App;
use super::network::Network;
use super::table_forms::{self, Api, FORMS, Form, HOSTNAMES, HOSTS, api_gateway};

/// The pages differ in their length.
const ROUTE_PAGE: &str = "content-length: 2058";
const GATEWAY_PAGE: &str = "content-length: 2057";

/// Returns a policy with the keys `NAME-key-0` to `NAME-key-199`, for the resource `name`.
fn api_keys(kind: &str, name: &str) -> String {
    let keys: Vec<_> = (0..200).map(|n| format!("c{n}: {name}-key-{n}")).collect();
    format!(
        "type: OpaqueSecret\nname: {name}.ns\nspec: {{data: {{{}}}}}\n---
type: AuthenticationPolicy\nname: {name}.ns
spec: {{targetRefs: [{{kind: {kind}, name: {name}}}], apiKey: {{secretRef: {{name: {name}}}}}}}",
        keys.join(", ")
    )
}

fn page(kind: &str, name: &str) -> String {
    format!("type: ErrorPagePolicy\nname: {name}.ns
spec: {{targetRefs: [{{kind: {kind}, name: {name}}}], pages: [{{statuses: [401], body: {{inline: {name}-page{}}}}}]}}", ".".repeat(2048))
}

/// The route `paths` has keys and a page, `/other` has other keys and the Gateway's page, and `/open`
/// has no keys.
fn gateway() -> String {
    let route = |name| {
        Api::HTTPRoute.route(
            name,
            None,
            HOSTNAMES,
            &[format!("/{name}")],
            "backendRefs: [{name: app, port: 80}]",
        )
    };
    [
        api_gateway(""),
        route("other"),
        route("open"),
        api_keys("HTTPRoute", "paths"),
        api_keys("HTTPRoute", "other"),
        page("HTTPRoute", "paths"),
        page("Gateway", "edge"),
    ]
    .join("\n---\n")
}

fn copies(snapshot: &XdsSnapshot, text: &str) -> usize {
    snapshot
        .of_type(TypeUrl::Route)
        .map(|table| String::from_utf8_lossy(&table.body).matches(text).count())
        .sum()
}

#[test]
fn large_values_are_sent_once_for_each_virtual_host() {
    let zone = Network::new().zone("", &[&gateway()]);
    for form in FORMS.into_iter().filter(|form| !form.by_path) {
        let sent = table_forms::render(&zone, form).resources;
        for text in ["paths-key-199", "paths-page"] {
            assert_eq!(copies(&sent, text), 2, "{text}, {form:?}");
        }
    }
}

#[test]
fn patch_that_removes_marker_closes_only_protected_routes() {
    let patch = "type: MeshProxyPatch\nname: patch\nspec: {default: {appendModifications: [{virtualHost: {operation: Patch, match: {name: exact.test}, jsonPatches: [{op: remove, path: /routes/5/metadata}]}}]}}";
    let zone = Network::new().zone("", &[&gateway(), patch]);
    let rendered = table_forms::render(&zone, Form::named("plain"));
    assert!(
        rendered.errors[0].reason.contains("removes edge policies"),
        "{:?}",
        rendered.errors
    );
    assert_eq!(copies(&rendered.resources, "paths-key-199"), 0);
    assert_eq!(copies(&rendered.resources, "not-enforced"), 0);
}

#[test]
#[ignore = "needs Envoy"]
fn each_route_gets_its_large_values_in_every_form() {
    for form in FORMS {
        let mut network = Network::new();
        App::start(network.address(7000));
        let zone = network.zone("", &[&gateway()]);
        table_forms::start(&mut network, &zone, form);
        for host in HOSTS {
            for (request, key, expected) in [
                ("GET /1", "paths", "HTTP/1.1 200"),
                ("GET /1", "other", "HTTP/1.1 401"),
                ("GET /99", "none", ROUTE_PAGE),
                ("GET /other", "other", "HTTP/1.1 200"),
                ("GET /other", "paths", GATEWAY_PAGE),
                ("GET /open", "none", "HTTP/1.1 200"),
                ("GET /missing", "none", "HTTP/1.1 404"),
            ] {
                let headers = [
                    "accept: text/html",
                    &format!("host: {host}"),
                    &format!("x-api-key: {key}-key-7"),
                ];
                let response = network.send(8080, request, &headers);
                assert!(
                    response.contains(expected),
                    "{form:?}, {request}, {headers:?}: {response}"
                );
            }
        }
    }
}

#[test]
#[ignore = "needs Envoy"]
fn closed_table_refuses_only_routes_that_select_credentials() {
    let mut network = Network::new();
    App::start(network.address(7000));
    let zone = network.zone("", &[&gateway()]);
    let mut sent = table_forms::render(&zone, Form::named("plain")).resources;
    let table = sent.of_type(TypeUrl::Route).next().unwrap();
    let closed = close_protected_routes(table, SlotFilters::ALL).unwrap();
    sent.insert(TypeUrl::Route, closed);
    let config = network.with_identity(&sent, "default", "gw");
    network.run(config);
    assert_eq!(network.status(8080, "GET /1", &["host: exact.test"]), 500);
    assert_eq!(
        network.status(8080, "GET /open", &["host: exact.test"]),
        200
    );
}
