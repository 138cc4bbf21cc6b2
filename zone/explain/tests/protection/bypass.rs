//! Status names each other way to a protected backend and path (decision 058).

use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use serde_json::json;
use torii_translate::ZoneBypasses;

use crate::precedence::{customers, prefix, route};
use crate::zone::{APIS, Zone};

const POLICY: &str = "Warning AuthorizationPolicy staff.ns";

fn intended(zone: &Zone, policy: &str, bypass: &str) -> String {
    let list = format!(r#""intendedBypasses":[{bypass}],"sourceIPs""#);
    zone.document(policy).replace(r#""sourceIPs""#, &list)
}

#[test]
fn second_hostname_is_reported_until_it_is_protected_or_intended() {
    for api in APIS {
        let mut zone = Zone::new(api);
        zone.write("route app a.com /; route admin a.com /admin; policy staff admin");
        assert_eq!(zone.problems(), [""; 0], "{api}");
        zone.write("route blog www.a.com /blog");
        assert_eq!(zone.problems(), [""; 0], "{api}");
        zone.write("route www www.a.com /");
        zone.expect_problem(POLICY, "is bypassed on host www.a.com, port 80");

        for (bypass, count) in [
            (r#"{"hostname":"*.a.com"}"#, 0),
            (r#"{"port":80}"#, 0),
            (r#"{"hostname":"www.a.com","port":81}"#, 1),
            (r#"{"hostname":"b.com"}"#, 1),
            (r#"{"hostname":"*"}"#, 1),
        ] {
            zone.write(&intended(&zone, "policy staff admin", bypass));
            assert_eq!(zone.problems().len(), count, "{api} {bypass}");
        }
        zone.write("route second www.a.com /admin; policy same second");
        assert_eq!(zone.problems(), [""; 0], "{api}");
        zone.write("-route second");
        zone.expect("www.a.com/admin 500");
    }
}

/// An exemption frees a route from the policy. It does not say that the paths of other routes may be open.
#[test]
fn second_hostname_of_an_exempt_route_is_reported() {
    for target in ["admin", "edge"] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write("route site a.com /; route admin a.com /admin");
        zone.write("route hook hooks.a.com /admin/hook");
        let policy = format!("policy staff {target} site,hook");
        zone.write(&policy);
        assert_eq!(zone.problems(), [""; 0], "{target}");
        zone.write(&route("site", &["a.com", "www.a.com"], json!({})));
        zone.expect("a.com/admin 403, www.a.com/admin 200");
        zone.expect_problem(POLICY, "is bypassed on host www.a.com, port 80");
        zone.write(&intended(&zone, &policy, r#"{"hostname":"www.a.com"}"#));
        assert_eq!(zone.problems(), [""; 0], "{target}");
    }
}

#[test]
fn exception_on_one_host_hides_no_way_to_paths_that_another_protects() {
    for (path, policy) in [
        ("/admin", "policy staff admin inside"),
        ("/admin/help", "policy staff admin"),
    ] {
        let mut zone = Zone::new("HTTPRoute");
        let admin = json!({"matches": prefix("/admin")});
        zone.write(&route("admin", &["a.com", "*.corp.com"], admin));
        zone.write(&format!("route inside ops.corp.com {path}; {policy}"));
        assert_eq!(zone.problems(), [""; 0], "{path}");
        zone.write(&format!("route www www.a.com {path}"));
        zone.expect_problem(POLICY, "is bypassed on host www.a.com, port 80");
    }
}

/// `/Admin` passes the routes for `/admin`, of which only one for another backend gets requests.
#[test]
fn other_letter_case_is_reported_behind_exempt_and_shadowed_routes() {
    for (routes, exempt) in [("", "apart"), ("route shadowed b.com /admin;", "")] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write("{type: BackendService, name: other.ns, spec: {ports: [{port: 80, endpoints: [{address: 127.0.1.2, port: 80}]}]}}");
        let backends = json!([{"name": "other", "port": 80}]);
        let apart = json!({"matches": prefix("/admin"), "backendRefs": backends});
        zone.write(&route("apart", &["b.com"], apart));
        zone.write("route admin a.com /admin");
        zone.write(format!("{routes} policy staff admin {exempt}").trim());
        zone.write("route site b.com /");
        zone.expect_problem(POLICY, "in another letter case or spelling");
    }
}

/// A request can have both values, and many backends take the last.
#[test]
fn second_hostname_with_another_value_of_a_condition_is_reported() {
    for field in ["queryParams", "headers"] {
        let with_value = |name: &str, host: &str, value: &str| {
            let mut matches = prefix("/admin");
            matches[0][field] = json!([{"name": "action", "value": value}]);
            route(name, &[host], json!({"matches": matches}))
        };
        let mut zone = Zone::new("HTTPRoute");
        zone.write(&with_value("admin", "a.com", "delete"));
        zone.write(&with_value("view", "a.com", "view"));
        zone.write("policy staff admin");
        assert_eq!(zone.problems(), [""; 0], "{field}");
        zone.write(&with_value("www", "www.a.com", "view"));
        zone.expect_problem(POLICY, "is bypassed on host www.a.com, port 80");
    }
}

#[test]
fn rule_with_the_protected_query_leaves_other_spellings_to_the_next() {
    let mut deletion = prefix("/api");
    deletion[0]["queryParams"] = json!([{"name": "a", "value": "del"}]);
    let redirect = json!([{"type": "RequestRedirect", "requestRedirect": {"hostname": "a.com"}}]);
    let moved = json!({"matches": deletion, "filters": redirect, "backendRefs": []});
    for hostnames in [&["a.com"][..], &[]] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write(&route("admin", hostnames, json!({"matches": deletion})));
        zone.write("policy staff admin");
        zone.write(&route("moved", &["www.a.com"], moved.clone()));
        zone.write("route www www.a.com /api");
        zone.expect("www.a.com/api?a=del 302, www.a.com/api?a=view 200");
        if hostnames.is_empty() {
            zone.expect("www.a.com/api?a=%64el 400, www.a.com/api?a=x&a=del 400");
        } else {
            zone.expect_problem(POLICY, "is bypassed on host www.a.com, port 80");
        }
    }
}

/// Only the host of the protected route refuses a second value.
#[test]
fn exception_for_one_value_is_reported_on_another_hostname() {
    let mut view = prefix("/admin/users");
    view[0]["queryParams"] = json!([{"name": "a", "value": "view"}]);
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route admin a.com /admin; policy staff admin");
    zone.write(&route("view", &["a.com"], json!({"matches": view})));
    zone.expect("a.com/admin/users?a=view 200, a.com/admin/users?a=view&a=del 400");
    assert_eq!(zone.problems(), [""; 0]);
    zone.write(&route("www", &["www.a.com"], json!({"matches": view})));
    zone.expect_problem(POLICY, "is bypassed on host www.a.com, port 80");
}

#[test]
fn exemption_for_one_value_is_reported_where_a_second_value_passes() {
    for field in ["queryParams", "headers"] {
        let mut view = prefix("/admin");
        view[0][field] = json!([{"name": "a", "value": "view"}]);
        for target in ["admin", "edge"] {
            let mut zone = Zone::new("HTTPRoute");
            zone.write(&format!(
                "route admin a.com /admin; policy staff {target} view"
            ));
            zone.write(&route("view", &["a.com"], json!({"matches": view})));
            assert_eq!(zone.problems(), [""; 0], "{field} {target}");
            zone.write(&route("view", &[], json!({"matches": view})));
            zone.expect_problem(POLICY, "if a request repeats a parameter or header");
            // A protected rule for any path makes the host refuse a second value.
            zone.write("route rest * /; policy same rest view");
            assert_eq!(zone.problems(), [""; 0], "{field} {target}");
        }
    }
}

/// Envoy accepts any line of a header, and cannot refuse one that misses an expression.
#[test]
fn exception_for_an_expression_on_a_header_is_reported() {
    let view = |path: &str, field: &str| {
        let mut matches = prefix(path);
        matches[0][field] = json!([{"type": "RegularExpression", "name": "a", "value": "view.*"}]);
        route("view", &["a.com"], json!({"matches": matches}))
    };
    for policy in ["policy staff admin view", "policy staff edge view"] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write(&format!("route admin a.com /admin; {policy}"));
        zone.write(&view("/admin", "queryParams"));
        assert_eq!(zone.problems(), [""; 0], "{policy}");
        zone.write(&view("/admin", "headers"));
        zone.expect_problem(POLICY, "match that header exactly");
        // A webhook has a path of its own, and a signature that no exact value matches.
        zone.write(&view("/admin/hook", "headers"));
        assert_eq!(zone.problems(), [""; 0], "{policy}");
    }
    // These are no exceptions: the protected rule gets all its requests.
    for path in ["/", "/admin", "/shop"] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write("route admin a.com /admin; policy staff admin");
        zone.write(&view(path, "headers"));
        let problems = zone.problems();
        assert!(
            problems.iter().all(|problem| !problem.contains("bypassed")),
            "{path}: {problems:?}"
        );
    }
}

/// A team must not get the requests of another refused by naming its route.
#[test]
fn exemption_for_one_value_is_reported_between_namespaces() {
    let mut view = prefix("/admin");
    view[0]["queryParams"] = json!([{"name": "a", "value": "view"}]);
    let mut zone = Zone::new("HTTPRoute");
    zone.write("{type: Gateway, name: edge.ns, spec: {gatewayClassName: torii, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}}");
    zone.write("{type: ReferenceGrant, name: guests.ns, spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: guest}], to: [{group: '', kind: Service}]}}");
    zone.write(&route("view.guest", &["a.com"], json!({"matches": view})));
    zone.write("route admin a.com /admin");
    let policy = zone.document("policy staff admin view");
    zone.write(&policy.replace(r#""name":"view""#, r#""name":"view","namespace":"guest""#));
    zone.expect("a.com/admin 403, a.com/admin?a=view&a=del 200");
    zone.expect_problem(POLICY, "if a request repeats a parameter or header");
}

#[test]
fn second_listener_is_reported() {
    let gateway = "{type: Gateway, name: edge.ns, spec: {gatewayClassName: torii, listeners: [{name: web, port: 80, protocol: HTTP}, {name: other, port: 81, protocol: HTTP}]}}";
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route app a.com /; policy staff edge#web");
    assert_eq!(zone.problems(), [""; 0]);
    zone.write(gateway);
    zone.expect_problem(
        POLICY,
        "add {hostname: 'a.com', port: 81} to intendedBypasses",
    );
    zone.write("policy staff edge");
    assert_eq!(zone.problems(), [""; 0]);
}

#[test]
fn second_gateway_is_reported_until_it_is_protected_or_intended() {
    let on_inner = |name: &str, path: &str| {
        let rule = json!({"matches": prefix(path), "backendRefs": [{"name": "app", "port": 80}]});
        let spec = json!({"parentRefs": [{"name": "inner"}], "rules": [rule]});
        format!("{{type: HTTPRoute, name: {name}.ns, spec: {spec}}}")
    };
    let mut zone = Zone::new("HTTPRoute");
    let mut known = ZoneBypasses::default();
    zone.write("{type: Dataplane, name: gw2, networking: {address: 127.0.0.2, gateway: {type: BUILTIN, tags: {kuma.io/service: inner_ns_gateway, torii.io/gateway: ns/inner}}}}");
    zone.write("{type: Gateway, name: inner.ns, spec: {gatewayClassName: torii, listeners: [{name: web, port: 81, protocol: HTTP}]}}");
    // The first gateway reports its own second hostname.
    zone.write(
        "route app a.com /; route admin a.com /admin; route www www.a.com /; policy staff admin",
    );
    zone.write(&on_inner("open", "/blog"));
    assert_eq!(zone.bypasses_between_gateways(&mut known), [""; 0]);

    zone.write(&on_inner("open", "/"));
    let found = zone.bypasses_between_gateways(&mut known);
    assert!(
        found.len() == 1 && found[0].contains("port 81 of Gateway inner.ns"),
        "{found:?}"
    );
    zone.write(&intended(&zone, "policy staff admin", r#"{"port":81}"#));
    assert_eq!(zone.bypasses_between_gateways(&mut known), [""; 0]);
    zone.write("policy staff admin");
    assert_eq!(zone.bypasses_between_gateways(&mut known), found);
    zone.write(&format!(
        "{}; policy same second; -route www",
        on_inner("second", "/admin")
    ));
    assert_eq!(zone.bypasses_between_gateways(&mut known), [""; 0]);
}

#[test]
fn rewrite_to_protected_path_is_reported() {
    let rewriting = |path: &str, replacement: &str| {
        let path_rewrite = json!({"type": "ReplacePrefixMatch", "replacePrefixMatch": replacement});
        let filter = json!({"type": "URLRewrite", "urlRewrite": {"path": path_rewrite}});
        route(
            "old",
            &["a.com"],
            json!({"matches": prefix(path), "filters": [filter]}),
        )
    };
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route admin a.com /admin; policy staff admin");
    for (replacement, count) in [
        ("/", 1),
        ("/admin/users", 1),
        ("/Admin", 1),
        ("/%61dmin", 1),
        ("/shop", 0),
    ] {
        zone.write(&rewriting("/old", replacement));
        assert_eq!(zone.problems().len(), count, "{replacement}");
    }
    zone.write(&rewriting("/old", "/"));
    zone.write("route second a.com /old/admin; policy same second");
    let problems = zone.problems();
    assert!(
        problems.iter().all(|line| !line.starts_with(POLICY)),
        "{problems:?}"
    );
}

#[test]
fn path_that_is_open_beside_protected_route_is_no_bypass() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route admin a.com /admin; policy staff admin; route help b.com /admin/help");
    zone.expect_problem(POLICY, "HTTPRoute help.ns reaches the backend");
    zone.write("route manual a.com /admin/help");
    assert_eq!(zone.problems(), [""; 0]);
    zone.write("-route manual; policy staff admin help");
    assert_eq!(zone.problems(), [""; 0]);
}

#[test]
fn narrower_rule_that_has_several_copies_is_no_bypass() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write(r"route php a.com ~.*\.php; route site a.com /; policy staff site");
    zone.write(&format!("route shop * /shop; {}", customers("shop")));
    assert_eq!(zone.problems(), [""; 0]);
}

#[test]
fn rewrite_is_reported_only_if_a_protected_expression_misses_its_requests() {
    let path = json!({"type": "ReplacePrefixMatch", "replacePrefixMatch": "/shop"});
    let filters = json!([{"type": "URLRewrite", "urlRewrite": {"path": path}}]);
    let old = route(
        "old",
        &["a.com"],
        json!({"matches": prefix("/old"), "filters": filters}),
    );
    for (pattern, count) in [(r".*\.php", 0), (r"/shop/.*\.php", 1)] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write(&format!("route php * ~{pattern}; policy staff php; {old}"));
        assert_eq!(
            zone.problems().len(),
            count,
            "{pattern}: {:#?}",
            zone.problems()
        );
    }
}

#[test]
fn redirect_leaves_other_spellings_to_the_open_route() {
    let redirect = json!({"type": "RequestRedirect", "requestRedirect": {"hostname": "a.com"}});
    let rule = json!({"matches": prefix("/admin"), "filters": [redirect], "backendRefs": []});
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route admin a.com /admin; policy staff admin; route app b.com /");
    zone.write(&route("moved", &["b.com"], rule));
    zone.expect("b.com/admin 302, b.com/Admin 200");
    zone.expect_problem(POLICY, "in another letter case or spelling");
}

#[test]
fn substitution_is_reported_only_if_it_can_give_a_protected_path() {
    let reference = json!({"group": "torii.io", "kind": "HTTPRouteFilter", "name": "images"});
    let filters = json!([{"type": "ExtensionRef", "extensionRef": reference}]);
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route admin a.com /admin; policy staff admin");
    let rule = json!({"matches": prefix("/img"), "filters": filters});
    zone.write(&route("images", &["a.com"], rule));
    for (pattern, substitution, count) in [
        ("^/img/(.*)$", r"/static/\1", 0),
        ("^/img/(.*)$", r"/\1", 1),
        ("^/img/(.*)$", r"/ad\1", 1),
        ("^/img/a(.*)$", r"/static/\1", 1),
        ("img", "admin", 1),
    ] {
        let spec = json!({"pathRewrite": {"pattern": pattern, "substitution": substitution}});
        zone.write(
            &json!({"type": "HTTPRouteFilter", "name": "images.ns", "spec": spec}).to_string(),
        );
        assert_eq!(zone.problems().len(), count, "{pattern} {substitution}");
    }
}

#[test]
fn copies_of_one_match_do_not_use_up_the_list_of_ways() {
    let customers = "{type: AuthorizationPolicy, name: customers.ns, spec: {targetRefs: [{kind: HTTPRoute, name: second}], sourceIPs: {allow: [203.0.113.0/24]}}}";
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route admin z.com /admin; policy staff admin; route app c.com /admin");
    zone.write(&format!(
        r"route second b.com /admin; route php b.com ~.*\.php; {customers}"
    ));
    zone.expect_problem(POLICY, "is bypassed on host c.com");
}

#[test]
fn connections_and_requests_to_one_backend_are_compared() {
    let listeners = "[{name: web, port: 80, protocol: HTTP}, {name: raw, port: 90, protocol: TCP}]";
    let mut zone = Zone::new("HTTPRoute");
    zone.write(&format!(
        "{{type: Gateway, name: edge.ns, spec: {{gatewayClassName: torii, listeners: {listeners}}}}}"
    ));
    zone.write("{type: TCPRoute, name: raw.ns, spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: app, port: 80}]}]}}");
    zone.write("route admin a.com /admin; policy staff admin");
    zone.expect_problem(POLICY, "is bypassed on host *, port 90");
    let of_connections = zone.document("policy staff raw");
    zone.write(&of_connections.replace("HTTPRoute", "TCPRoute"));
    zone.expect_problem(POLICY, "is bypassed on host a.com, port 80");
    zone.write("policy staff edge");
    assert_eq!(zone.problems(), [""; 0]);
}

#[test]
fn route_that_gets_no_request_opens_no_path_on_purpose() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route app a.com /; policy staff app; route admin a.com /admin; policy same admin");
    zone.write("route dead a.com /admin; route other b.com /admin");
    zone.expect_problem(POLICY, "is bypassed on host b.com");
}

#[test]
fn copy_of_a_match_does_not_protect_the_expression_of_another_rule() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write(
        r"route admin * /admin; policy staff admin; route php a.com ~.*\.php; route app b.com /",
    );
    assert_eq!(zone.problems(), [""; 0]);
}

/// [`Zone::problems`] compares the two.
#[test]
fn warnings_after_changes_equal_those_from_scratch() {
    let paths = [
        "/", "/a", "/a/b", "/a/b/c", "/a-b", "=/a", "/z", "~/a/.*x", "~.*y",
    ];
    let mut warnings = 0;
    for seed in 0..20 {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut zone = Zone::new("HTTPRoute");
        zone.is_confirmed = true;
        for _ in 0..25 {
            let name = ["p", "q", "r", "s", "t"].choose(&mut random).unwrap();
            let host = ["a.com", "b.com", "c.com"].choose(&mut random).unwrap();
            let path = paths.choose(&mut random).unwrap();
            let steps = [
                format!("route {name} {host} {path}"),
                format!("route {name} {host} {path}; policy {name} {name}"),
                format!("route {name} {host} {path}; -policy {name}"),
                format!("-route {name}; -policy {name}"),
            ];
            zone.write(steps.choose(&mut random).unwrap());
            let problems = zone.problems();
            warnings += problems
                .iter()
                .filter(|line| line.contains("is bypassed"))
                .count();
        }
    }
    assert!(warnings > 100, "{warnings}");
}

fn rewriting(name: &str, from: &str, to: &str) -> String {
    let path = json!({"type": "ReplacePrefixMatch", "replacePrefixMatch": to});
    let mut rule = json!({"matches": prefix(from)});
    rule["filters"] = json!([{"type": "URLRewrite", "urlRewrite": {"path": path}}]);
    route(name, &["a.com"], rule)
}

#[test]
fn rewrite_of_exempt_route_to_all_paths_of_a_protected_one_is_reported() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route admin a.com /admin; route public a.com /public; policy staff edge public");
    for (to, count) in [("/", 1), ("/admin", 1), ("/admin/help", 0), ("/static", 0)] {
        zone.write(&rewriting("public", "/public", to));
        assert_eq!(zone.problems().len(), count, "{to}");
    }
    zone.write(&rewriting("public", "/public", "/"));
    zone.write(&intended(
        &zone,
        "policy staff edge public",
        r#"{"hostname":"a.com"}"#,
    ));
    assert_eq!(zone.problems(), [""; 0]);
}

#[test]
fn rewrite_that_changes_nothing_is_no_other_way() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write(&rewriting("admin", "/admin", "/admin"));
    zone.write(r"policy staff admin; route php a.com ~.*\.php");
    assert_eq!(zone.problems(), [""; 0]);
}

#[test]
fn protected_route_that_answers_by_itself_keeps_its_warning() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route admin a.com /admin; policy staff admin; route other b.com /");
    zone.write("{type: HTTPRouteFilter, name: closed.ns, spec: {targetRefs: [{kind: HTTPRoute, name: admin}], directResponse: {statusCode: 503}}}");
    zone.expect_problem(POLICY, "is bypassed on host b.com");
}

#[test]
fn protected_route_without_backend_keeps_its_requests() {
    let mut zone = Zone::new("HTTPRoute");
    let redirect = json!({"type": "RequestRedirect", "requestRedirect": {"hostname": "b.com"}});
    let rule = json!({"matches": [{"path": {"value": "/admin"}}], "filters": [redirect]});
    let spec = json!({"parentRefs": [{"name": "edge"}], "rules": [rule]});
    let admin = json!({"type": "HTTPRoute", "name": "admin.ns", "spec": spec});
    zone.write(&format!("route app a.com /; {admin}; policy staff admin"));
    zone.expect("a.com/admin 403, a.com/ 200");
}
