//! An HTTPRoute and a GRPCRoute on one host.

use serde_json::{Value, json};

use super::fixture::{HTTP, ServedGateway, gateway, object, prefix, request, route, rule};

/// Returns a GRPCRoute that marks its responses.
fn grpc_route(name: &str, host: &str, matches: &str) -> Value {
    let mark = "{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-rule, value: grpc}]}}";
    let mut document = route(name, host, &[rule(matches, mark, "empty")]);
    document["type"] = json!("GRPCRoute");
    document
}

fn deny(kind: &str, name: &str) -> Value {
    let spec = format!(
        "{{targetRefs: [{{kind: {kind}, name: {name}}}], sourceIPs: {{allow: [192.0.2.1]}}}}"
    );
    object("AuthorizationPolicy", name, &spec)
}

/// Returns who answers a request. Envoy's own replies to gRPC calls all have the status 200.
fn outcome(served: &mut ServedGateway, target: &str, subtype: &str) -> String {
    let line = format!("POST http://{target} content-type=application/{subtype}");
    let response = served.exchange(&request(&line));
    let header = |name: &str| response.headers.get(name).cloned();
    if response.status == 403 || header("grpc-status").as_deref() == Some("7") {
        return "denied".to_owned();
    }
    header("x-echo-backend")
        .or_else(|| header("x-rule"))
        .unwrap_or_default()
}

#[test]
#[ignore = "needs Envoy"]
fn content_type_selects_kind_of_route_on_shared_host() {
    let regex = rule("{path: {type: RegularExpression, value: '/.*'}}", "", "v1");
    let mut served = ServedGateway::start(&[
        gateway(HTTP),
        grpc_route("a1", "a.com", "{}"),
        route("a2", "a.com", &[prefix("/", "v1")]),
        route("b1", "b.com", &[regex, prefix("/", "v1")]),
        grpc_route("b2", "b.com", "{}"),
        route("c", "c.com", &[prefix("/", "v1")]),
        grpc_route("c", "c.com", "{method: {service: a.Shop}}"),
        grpc_route("alone", "alone.com", "{}"),
    ]);
    for host in ["a.com", "b.com", "c.com"] {
        let target = format!("{host}/a.Shop/Get");
        served.check(&[(&format!("http://{target}"), "v1")]);
        for (subtype, expected) in [("grpc", "grpc"), ("grpc+proto", "grpc"), ("grpc-web", "v1")] {
            assert_eq!(
                outcome(&mut served, &target, subtype),
                expected,
                "{host} {subtype}"
            );
        }
    }
    assert_eq!(outcome(&mut served, "alone.com/", "json"), "grpc");
}

#[test]
#[ignore = "needs Envoy"]
fn content_type_avoids_no_restriction() {
    let mut served = ServedGateway::start(&[
        gateway(HTTP),
        route("a1", "a.com", &[prefix("/", "v1")]),
        grpc_route("a2", "a.com", "{}"),
        route("admin", "a.com", &[prefix("/admin", "v1")]),
        deny("HTTPRoute", "admin"),
        grpc_route("shop", "a.com", "{method: {service: a.Shop}}"),
        deny("GRPCRoute", "shop"),
        route("b1", "b.com", &[prefix("/", "v1")]),
        deny("HTTPRoute", "b1"),
        grpc_route("b2", "b.com", "{}"),
        grpc_route("c1", "c.com", "{}"),
        deny("GRPCRoute", "c1"),
        route("c2", "c.com", &[prefix("/", "v1")]),
    ]);
    for (subtype, open) in [("grpc", "grpc"), ("json", "v1")] {
        assert_eq!(outcome(&mut served, "a.com/other", subtype), open);
        for target in ["a.com/admin", "a.com/a.Shop/Get", "b.com/", "c.com/"] {
            assert_eq!(
                outcome(&mut served, target, subtype),
                "denied",
                "{target} {subtype}"
            );
        }
    }
    let notes = served.rendered.notes.iter();
    let shadowed = notes.filter(|note| note.reason.contains("the same restrictions"));
    assert_eq!(shadowed.count(), 2);
}
