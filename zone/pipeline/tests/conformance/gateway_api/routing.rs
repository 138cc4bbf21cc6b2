//! The selection of a listener, host and rule.

use serde_json::{Value, json};

use torii_api_types::explain::RequestOutcome;
use torii_resource::ResourceKey;

use super::fixture::{HTTP, ServedGateway, gateway, object, prefix, request, route, rule};

fn on_listener(mut route: Value, listener: &str) -> Value {
    route["spec"]["parentRefs"][0]["sectionName"] = json!(listener);
    route
}

fn status(served: &ServedGateway, route: &str) -> String {
    let key = ResourceKey::new("HTTPRoute", "", &format!("{route}.ns"));
    serde_json::to_string(&*served.index.gateway_api_statuses()[&key]).unwrap()
}

#[test]
#[ignore = "needs Envoy"]
fn invalid_rule_answers_500_and_leaves_others_serving() {
    let unknown = "{type: ExtensionRef, extensionRef: {group: example.com, kind: Auth, name: a}}";
    for (before, service) in [("v2", "v1"), ("v1", "v2")] {
        let rules = [
            rule("{path: {type: RegularExpression, value: '('}}", "", "v3"),
            rule("{path: {type: PathPrefix, value: /admin}}", unknown, "v3"),
            rule("{path: {type: PathPrefix, value: /none}}", "", ""),
            prefix("/missing", "missing"),
            prefix("/empty", "empty"),
            prefix("/", service),
        ];
        let mut served = ServedGateway::start(&[
            gateway(HTTP),
            route("bad", "a.com", &rules),
            route("other", "b.com", &[prefix("/", before)]),
        ]);
        served.check(&[
            ("http://a.com/", service),
            ("http://b.com/", before),
            ("http://a.com/admin/users", "500"),
            ("http://a.com/none", "500"),
            ("http://a.com/missing", "500"),
            ("http://a.com/empty", "503"),
        ]);
        let status = status(&served, "bad");
        for part in ["Dropped Rule", "rules[0]", "rules[1]"] {
            assert!(status.contains(part), "{part} is not in {status}");
        }
    }
}

#[test]
#[ignore = "needs Envoy"]
fn invalid_match_of_protected_rule_does_not_fall_to_open_route() {
    let regex = |pattern| format!("{{type: RegularExpression, value: '{pattern}'}}");
    let path = |pattern| format!("{{path: {}}}", regex(pattern));
    let named = |list| {
        format!(
            "{{path: {{value: /admin}}, {list}: [{{name: a, type: RegularExpression, value: '(?!b).*'}}]}}"
        )
    };
    let filter =
        "{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: v3, port: 80}}}";
    // The match, the rule's filter instead of a policy, a request for it, and the answer to `/shop`.
    let cases = [
        (path("/admin(?!/login).*"), "", "/admin/x", "v1"),
        (path("/admin(?!/login).*"), filter, "/admin/x", "v1"),
        (path("/admin(?!/login).*|/root"), "", "/root", "500"),
        (named("headers"), "", "/admin/x a=c", "v1"),
        (named("queryParams"), "", "/admin/x?a=c", "v1"),
        (
            "{path: {type: Suffix, value: /x}}".to_owned(),
            "",
            "/admin/x",
            "500",
        ),
    ];
    let mut documents = vec![gateway(HTTP)];
    for (n, (condition, filter, ..)) in cases.iter().enumerate() {
        let host = format!("h{n}.com");
        let open = [
            prefix("/", "v1"),
            prefix("/admin", "v1"),
            rule(&path("/roo.*"), "", "v1"),
        ];
        documents.push(route(&format!("app{n}"), &host, &open));
        documents.push(route(
            &format!("guarded{n}"),
            &host,
            &[rule(condition, filter, "v2")],
        ));
        if filter.is_empty() {
            let spec = format!(
                "{{targetRefs: [{{kind: HTTPRoute, name: guarded{n}}}], sourceIPs: {{allow: [192.0.2.1]}}}}"
            );
            documents.push(object("AuthorizationPolicy", &format!("p{n}"), &spec));
        }
    }
    let mut served = ServedGateway::start(&documents);
    for (n, (_, _, protected, other)) in cases.iter().enumerate() {
        served.check(&[
            (&format!("http://h{n}.com{protected}"), "500"),
            (&format!("http://h{n}.com/shop"), other),
        ]);
        let status = status(&served, &format!("guarded{n}"));
        assert!(status.contains("a policy protects the rule"), "{status}");
    }
}

#[test]
#[ignore = "needs Envoy"]
fn listener_with_unknown_field_does_not_fall_to_wildcard_listener() {
    let filtered = "{name: admin, port: 8080, protocol: HTTP, hostname: admin.com, filters: {requests: [{type: ExternalAuth}]}}";
    let mut served = ServedGateway::start(&[
        gateway(&format!("{HTTP}, {filtered}")),
        route("any", "", &[prefix("/", "v1")]),
        route("named", "admin.com", &[prefix("/named", "v2")]),
    ]);
    served.check(&[
        ("http://shop.com/", "v1"),
        ("http://admin.com/", "404"),
        ("http://admin.com/named", "404"),
    ]);
}

#[test]
#[ignore = "needs Envoy"]
fn more_specific_hostname_wins_and_broader_routes_still_match() {
    let routes = [
        route("any", "", &[prefix("/", "v3")]),
        route("wildcard", "'*.example.com'", &[prefix("/api/v2", "v2")]),
        route("exact", "a.example.com", &[prefix("/api", "v1")]),
    ];
    for hostname in [
        "",
        ", hostname: '*.example.com'",
        ", hostname: a.example.com",
    ] {
        let listener = format!("{{name: http, port: 8080, protocol: HTTP{hostname}}}");
        let mut served = ServedGateway::start(&[&[gateway(&listener)], &routes[..]].concat());
        let is_exact = hostname.contains("a.example");
        served.check(&[
            ("http://a.example.com/api/v2/x", "v1"),
            ("http://A.Example.com:8080/api/v2/x", "v1"),
            ("http://a.example.com/other", "v3"),
            (
                "http://b.c.example.com/api/v2/x",
                if is_exact { "404" } else { "v2" },
            ),
            (
                "http://example.com/api/v2/x",
                if hostname.is_empty() { "v3" } else { "404" },
            ),
        ]);
        assert_eq!(served.rendered.notes, []);
    }
}

#[test]
#[ignore = "needs Envoy"]
fn matches_are_ordered_by_path_method_headers_and_query() {
    let root = "path: {type: PathPrefix, value: /}";
    let rules = [
        rule(
            &format!("{{{root}, queryParams: [{{name: q, value: '1'}}]}}"),
            "",
            "v1",
        ),
        rule(
            &format!("{{{root}, headers: [{{name: X-A, value: '1'}}]}}"),
            "",
            "v2",
        ),
        rule(&format!("{{{root}, method: POST}}"), "", "v3"),
        prefix("/a/", "v1"),
        rule(
            "{path: {type: RegularExpression, value: '/a/[0-9]+'}}",
            "",
            "v2",
        ),
        rule("{path: {type: Exact, value: /a/1}}", "", "v3"),
    ];
    ServedGateway::start(&[gateway(HTTP), route("r", "", &rules)]).check(&[
        ("http://h/", "404"),
        ("http://h/?q=1", "v1"),
        ("http://h/?q=1 x-a=1", "v2"),
        ("POST http://h/?q=1 x-a=1", "v3"),
        ("POST http://h/a", "v1"),
        ("http://h/ab", "404"),
        ("http://h/a/2", "v2"),
        ("http://h/a/1", "v3"),
    ]);
}

#[test]
#[ignore = "needs Envoy"]
fn shadowed_route_is_accepted_and_names_route_that_takes_its_traffic() {
    let created = |name: &str, seconds: &str, service: &str| {
        let mut route = route(name, "a.com", &[prefix("/", service)]);
        route["labels"] = json!({"torii.io/created": seconds});
        route
    };
    // Age decides before the name does.
    let routes = [
        created("c", "1", "v3"),
        created("b", "1", "v2"),
        created("a", "2", "v1"),
    ];
    let mut served = ServedGateway::start(&[&[gateway(HTTP)], &routes[..]].concat());
    served.check(&[("http://a.com/", "v2")]);
    let notes: Vec<_> = served
        .rendered
        .notes
        .iter()
        .map(|note| format!("{}: {}", note.resource.name, note.reason))
        .collect();
    let reason = "can never match on host a.com: shadowed by spec.rules[0].matches[0] of HTTPRoute ns/b, which has higher precedence";
    let expected = [
        format!("a.ns: {reason} (the older route comes first)"),
        format!("c.ns: {reason} (routes of the same age are ordered by namespace and name)"),
    ];
    assert_eq!(notes, expected);
    assert!(!status(&served, "a").contains("False"));
}

#[test]
#[ignore = "needs Envoy"]
fn host_gets_only_routes_of_its_most_specific_listener() {
    let listeners = format!(
        "{HTTP}, {{name: wild, port: 8080, protocol: HTTP, hostname: '*.b.com'}}, \
         {{name: exact, port: 8080, protocol: HTTP, hostname: a.b.com}}"
    );
    let hosts = "c.com, '*.b.com', x.b.com, a.b.com";
    ServedGateway::start(&[
        gateway(&listeners),
        on_listener(route("any", hosts, &[prefix("/any", "v1")]), "http"),
        on_listener(route("wild", "", &[prefix("/wild", "v2")]), "wild"),
    ])
    .check(&[
        ("http://c.com/any", "v1"),
        ("http://c.com/wild", "404"),
        ("http://x.b.com/any", "404"),
        ("http://x.b.com/wild", "v2"),
        ("http://a.b.com/any", "404"),
        ("http://a.b.com/wild", "404"),
    ]);
}

pub(super) fn certificate() -> Value {
    let names = ["a.com", "b.com", "*.c.com"].map(str::to_owned);
    let generated = rcgen::generate_simple_self_signed(names).unwrap();
    let pem =
        json!({"certificate": generated.cert.pem(), "key": generated.signing_key.serialize_pem()});
    object("TLSSecret", "cert", &pem.to_string())
}

/// Returns an HTTPS listener with [`certificate`], and with more fields if they start with a comma.
pub(super) fn https(name: &str, fields: &str) -> String {
    format!(
        "{{name: {name}, port: 8443, protocol: HTTPS, tls: {{certificateRefs: [{{name: cert}}]}}{fields}}}"
    )
}

#[test]
#[ignore = "needs Envoy"]
fn host_of_another_https_listener_gets_421() {
    let named = [
        https("b", ", hostname: b.com"),
        https("wild", ", hostname: '*.c.com'"),
        https("exact", ", hostname: x.c.com"),
    ];
    let named = named.join(", ");
    let start = |listeners: &str| {
        ServedGateway::start(&[
            certificate(),
            gateway(listeners),
            on_listener(route("a", "a.com", &[prefix("/", "v1")]), "any"),
            on_listener(route("b", "", &[prefix("/", "v2")]), "b"),
            on_listener(route("wild", "", &[prefix("/", "v3")]), "wild"),
        ])
    };
    start(&format!("{named}, {}", https("any", ""))).check(&[
        ("https://a.com/", "v1"),
        ("https://b.com/ sni=a.com", "421"),
        ("https://y.c.com/ sni=a.com", "421"),
        ("https://unknown.com/ sni=a.com", "404"),
        ("https://b.com/", "v2"),
        ("https://a.com/ sni=b.com", "421"),
        ("https://unknown.com/ sni=b.com", "421"),
        ("https://z.c.com/ sni=y.c.com", "v3"),
        ("https://x.c.com/ sni=y.c.com", "421"),
        ("https://a.com/ sni=y.c.com", "421"),
        ("https://y.c.com/ sni=x.c.com", "421"),
        ("https://x.c.com/", "404"),
    ]);
    start(&named).check(&[
        ("https://unknown.com/ sni=b.com", "404"),
        ("https://y.c.com/ sni=b.com", "421"),
    ]);
}

#[test]
#[ignore = "needs Envoy"]
fn grpc_rules_are_ordered_by_service_and_method_and_fail_as_unavailable() {
    // The echo backends have no HTTP/2, so a header tells which rule answered.
    let rule = |name: &str, method: &str, service: &str| {
        let set = format!("{{set: [{{name: x-rule, value: {name}}}]}}");
        let filter = format!("{{type: ResponseHeaderModifier, responseHeaderModifier: {set}}}");
        rule(method, &filter, service)
    };
    let rules = [
        rule("any", "", ""),
        rule("method", "{method: {method: Get}}", "missing"),
        rule("service", "{method: {service: a.Shop}}", "empty"),
        rule(
            "both",
            "{method: {service: a.Shop, method: Put}}",
            "missing",
        ),
    ];
    let mut document = route("r", "", &rules);
    document["type"] = json!("GRPCRoute");
    let mut served = ServedGateway::start(&[gateway(HTTP), document]);
    for (path, expected) in [
        ("b.Cart/Put", "any"),
        ("b.Cart/Get", "method"),
        ("a.Shop/Get", "service"),
        ("a.Shop/Put", "both"),
    ] {
        // Envoy sends a 503 to gRPC clients as UNAVAILABLE.
        let (outcome, response) = served.send(&request(&format!("POST http://h/{path}")));
        assert_eq!((&*outcome, &*response.headers["x-rule"]), ("503", expected));
    }
}

#[test]
#[ignore = "needs Envoy"]
fn listener_that_cannot_be_served_keeps_its_hostname_from_wildcard() {
    let listeners = [
        https("wild", ", hostname: '*.c.com'"),
        https("missing", ", hostname: x.c.com").replace("name: cert", "name: missing"),
        https("first", ", hostname: y.c.com"),
        https("second", ", hostname: y.c.com").replace("HTTPS", "TLS"),
    ];
    let mut served = ServedGateway::start(&[
        certificate(),
        gateway(&listeners.join(", ")),
        route("all", "", &[prefix("/", "v1")]),
    ]);
    served.check(&[("https://z.c.com/", "v1")]);
    for host in ["x.c.com", "y.c.com"] {
        served.check(&[(&format!("https://{host}/ sni=z.c.com"), "421")]);
        let (sent, explained) = served.try_send(&request(&format!("https://{host}/")));
        assert!(sent.is_err(), "{host}: {sent:?}");
        assert!(matches!(explained, RequestOutcome::Closed { .. }), "{host}");
    }
}

#[test]
#[ignore = "needs Envoy"]
fn port_with_many_listeners_answers_404_outside_their_domains() {
    let listeners = (0..64)
        .map(|n| https(&format!("h{n}"), &format!(", hostname: h{n}.c.com")))
        .collect::<Vec<_>>()
        .join(", ");
    let mut gateway = gateway(&https("own", ", hostname: a.com"));
    gateway["spec"]["allowedListeners"] = json!({"namespaces": {"from": "Same"}});
    let set = format!("{{parentRef: {{name: edge}}, listeners: [{listeners}]}}");
    ServedGateway::start(&[
        certificate(),
        gateway,
        object("ListenerSet", "set", &set),
        route("all", "", &[prefix("/", "v1")]),
    ])
    .check(&[
        ("https://a.com/", "v1"),
        ("https://h1.c.com/ sni=a.com", "421"),
        ("https://h1.c.com/ sni=h2.c.com", "421"),
        ("https://a.com/ sni=h2.c.com", "421"),
        ("https://b.com/ sni=a.com", "404"),
        ("https://b.com/ sni=h2.c.com", "404"),
    ]);
}

#[test]
#[ignore = "needs Envoy"]
fn unusual_input_that_api_server_accepts_breaks_no_route_table() {
    let set = |name: &str, value: &str| {
        let edits = format!("{{set: [{{name: {name}, value: '{value}'}}]}}");
        format!("filters: [{{type: RequestHeaderModifier, requestHeaderModifier: {edits}}}]")
    };
    let v1 = "backendRefs: [{name: v1, port: 80}]";
    let longest = "99999h".repeat(4);
    let cases = [
        (format!("matches: [], {v1}"), "v1"),
        (
            "backendRefs: [{name: v1, port: 80, weight: 0}]".to_owned(),
            "500",
        ),
        (format!("{}, {v1}", set("x-a", "5% %REQ(")), "v1"),
        (format!("{}, {v1}", set("HOST", "a/b")), "500"),
        (
            format!(
                "backendRefs: [{{name: v1, port: 80, {}}}, {{name: v1, port: 80}}]",
                set("x-a", "1")
            ),
            "v1",
        ),
        (
            format!(
                "matches: [{{headers: [{{name: X-A, value: '1'}}, {{name: x-a, value: '2'}}]}}], {v1}"
            ),
            "v1",
        ),
        (
            format!(
                "matches: [{{headers: [{{name: x-a, type: RegularExpression, value: '(?=a)'}}]}}], {v1}"
            ),
            "v3",
        ),
        (
            format!("matches: [{{path: {{type: RegularExpression, value: ''}}}}], {v1}"),
            "v3",
        ),
        (
            format!("timeouts: {{backendRequest: {longest}}}, {v1}"),
            "v1",
        ),
        (
            format!(
                "timeouts: {{backendRequest: {longest}}}, retry: {{attempts: 2147483647, backoff: {longest}}}, {v1}"
            ),
            "v1",
        ),
        (format!("filters: [{{type: CORS, cors: {{}}}}], {v1}"), "v1"),
    ];
    let twice = "parentRefs: [{name: edge}, {name: edge, namespace: ns}]";
    let mut documents = vec![
        gateway(HTTP),
        route("any", "", &[prefix("/", "v3")]),
        object("GRPCRoute", "empty", "{}"),
        object("GRPCRoute", "no-rules", &format!("{{{twice}}}")),
    ];
    for (n, (rule, _)) in cases.iter().enumerate() {
        let hostnames = format!("hostnames: [h{n}.com, h{n}.com, 10.0.0.{n}]");
        let spec = format!("{{{twice}, {hostnames}, rules: [{{{rule}}}]}}");
        documents.push(object("HTTPRoute", &format!("r{n}"), &spec));
    }
    let mut served = ServedGateway::start(&documents);
    for (n, (_, expected)) in cases.iter().enumerate() {
        served.check(&[
            (&format!("http://h{n}.com/ x-a=1"), expected),
            (&format!("http://10.0.0.{n}/ x-a=1"), expected),
        ]);
    }
}

#[test]
#[ignore = "needs Envoy"]
fn only_enabled_upgrades_are_forwarded() {
    let mut served = ServedGateway::start(&[
        gateway(HTTP),
        route("exact", "a.com", &[prefix("/a", "v1")]),
        route("any", "", &[prefix("/a", "v1")]),
    ]);
    for host in ["a.com", "A.com", "b.com"] {
        for (path, upgrade, expected) in [
            ("/a", "foo", "403"),
            ("/b", "foo", "404"),
            ("/a", "websocket", "v1"),
            ("/a", "SPDY/3.1", "v1"),
            ("/a", "h2c", "v1"),
        ] {
            let line = format!("http://{host}{path} connection=upgrade upgrade={upgrade}");
            served.check(&[(&line, expected)]);
        }
    }
}
