//! A protected rule keeps its requests in every stored state (decision 058).

use serde_json::{Value, json};

use crate::zone::{APIS, Zone};

/// Returns an HTTPRoute with one rule, which forwards to `app` unless `rule` says otherwise.
pub(crate) fn route(name: &str, hostnames: &[&str], mut rule: Value) -> String {
    if rule["backendRefs"].is_null() {
        rule["backendRefs"] = json!([{"name": "app", "namespace": "ns", "port": 80}]);
    }
    let name = if name.contains('.') {
        name.to_owned()
    } else {
        format!("{name}.ns")
    };
    let parents = json!([{"name": "edge", "namespace": "ns"}]);
    json!({"type": "HTTPRoute", "name": name, "spec": {"parentRefs": parents, "hostnames": hostnames, "rules": [rule]}})
        .to_string()
}

pub(crate) fn prefix(path: &str) -> Value {
    json!([{"path": {"type": "PathPrefix", "value": path}}])
}

/// Returns a policy that admits the stranger of [`Zone::status`], and differs from those of `policy`.
pub(crate) fn customers(target: &str) -> String {
    format!(
        "{{type: AuthorizationPolicy, name: customers.ns, spec: {{targetRefs: [{{kind: HTTPRoute, name: {target}}}], sourceIPs: {{allow: [203.0.113.0/24]}}}}}}"
    )
}

/// Checks the same state after writing `documents` in each rotation of their order, and in reverse.
#[track_caller]
fn expect_in_any_order(api: &'static str, documents: &[&str], pairs: &str) {
    let mut documents = documents.to_vec();
    for turn in 0..2 * documents.len() {
        let mut zone = Zone::new(api);
        for document in &documents {
            zone.write(document);
        }
        zone.expect(pairs);
        documents.rotate_left(1);
        if turn + 1 == documents.len() {
            documents.reverse();
        }
    }
}

#[test]
fn hostname_or_expression_does_not_take_protected_requests() {
    let admin = ["route admin * /admin", "policy staff admin"];
    for (other, pairs) in [
        ("route app a.com /", "a.com/admin/x 403, a.com/x 200"),
        ("route app *.com /admin", "a.com/admin 403"),
        (
            r"route app * ~.*\.php",
            "a.com/admin/x.php 403, a.com/admin/x.php?a 403, a.com/x.php?/admin 200",
        ),
        ("route app a.com /admin/help", "a.com/admin/help 200"),
        (r"route app * ~/admin/.*\.css", "a.com/admin/a.css 200"),
        ("route app * ~/admin/.*", "a.com/admin/x 403"),
        ("route app a.com ~/admin/[^/]+(/.*)?", "a.com/admin/x 403"),
    ] {
        expect_in_any_order("HTTPRoute", &[admin[0], admin[1], other], pairs);
    }
    expect_in_any_order(
        "HTTPRoute",
        &[
            "route admin * ~.*/admin(/.*|$)",
            admin[1],
            r"route app * ~/[a-z]+/[a-z]+/?[a-z.]*",
        ],
        "a.com/x/admin 403, a.com/x/admin?a 403, a.com/x/help 200",
    );
}

#[test]
fn prefix_of_kuma_does_not_take_requests_of_protected_expression() {
    for api in APIS {
        let documents = [
            "route app a.com /",
            "route admin a.com ~/admin(/.*)?",
            "policy staff admin",
        ];
        expect_in_any_order(api, &documents, "a.com/admin/x 403, a.com/ 200");
    }
}

#[test]
fn weaker_credentials_do_not_open_protected_path() {
    let admin = ["route admin * /admin", "policy staff admin"];
    let policy = customers("app");
    let documents = [admin[0], admin[1], "route app a.com /", &policy];
    expect_in_any_order("HTTPRoute", &documents, "a.com/admin 403, a.com/ 200");

    // Neither path is narrower, so neither rule may serve what both match.
    let mut zone = Zone::new("HTTPRoute");
    zone.write(&format!(
        r"{}; {}; route app * ~.*\.json; {policy}",
        admin[0], admin[1]
    ));
    zone.expect("a.com/admin/x.json 500, a.com/admin/x 403, a.com/x.json 200");
    zone.expect_problem(
        "Error HTTPRoute app.ns",
        "only that rule has AuthorizationPolicy staff.ns",
    );
    zone.write("route site a.com /");
    zone.expect("a.com/admin/x.json 500, a.com/admin/x 403, a.com/x.json 200, a.com/ 200");
}

#[test]
fn separate_protected_paths_do_not_conflict_below_open_expression() {
    for path in [
        "/shop",
        "~/shop/[a-z.]+",
        "~/[st]hop/.*",
        r"~(?i)/shop/[\w-.]+",
    ] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write(r"route app a.com ~.*\.php");
        zone.write(&format!("route shop * {path}; {}", customers("shop")));
        // More than the parts that one match may have.
        for number in 0..6 {
            zone.write(&format!(
                "route admin{number} * /admin{number}; policy staff{number} admin{number}"
            ));
        }
        zone.expect("a.com/shop/x.php 200, a.com/x.php 200, a.com/admin0/x.php 403");
        zone.expect("a.com/admin5/x.php 403, a.com/admin5/x 403, a.com/admin5/x.php?/shop/x 403");
        zone.expect("a.com/shop/..;/admin0/x.php 403");
        assert_eq!(zone.problems(), [""; 0], "{path}");
    }
}

/// A copy of a match has one of two expressions as a condition on the path and the query.
#[test]
fn copy_of_expression_takes_only_paths_that_match_it() {
    for files in [r".*\.pdf", r"/[\w-./]+\.pdf", r"\Q/admin\E.*\.pdf$"] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write("route admin a.com ~/admin/.*; policy staff edge files");
        zone.write(&format!("route files * ~{files}; {}", customers("files")));
        zone.expect("a.com/admin/users 403, a.com/admin/users?x=.pdf 403");

        let mut zone = Zone::new("HTTPRoute");
        zone.write(&format!(
            "route app a.com ~/[a-z]+/.*; route files * ~{files}; policy staff files"
        ));
        zone.expect("a.com/admin/a.pdf?x 403, a.com/admin/a.PDF 400, a.com/admin/a.pdf/ 400");
        zone.expect("a.com/admin/users 200, a.com/admin/users?next=/a.pdf 200");
        assert_eq!(zone.problems(), [""; 0], "{files}");
    }
}

#[test]
fn protected_rule_is_not_shadowed_by_its_own_part() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route app a.com /; route admin * /admin; policy staff admin");
    let notes = zone.explain("a.com/admin").notes;
    let is_shadowed = notes.iter().any(|note| note.contains("can never match"));
    assert!(!is_shadowed, "{notes:#?}");
}

#[test]
fn filters_protect_like_policies() {
    let denial =
        "{type: HTTPRouteFilter, name: deny.ns, spec: {directResponse: {statusCode: 403}}}";
    let filter = json!({"type": "ExtensionRef", "extensionRef": {"group": "torii.io", "kind": "HTTPRouteFilter", "name": "deny"}});
    let denying = |path| {
        route(
            "admin",
            &[],
            json!({"matches": prefix(path), "filters": [filter], "backendRefs": []}),
        )
    };
    let app = "route app a.com /";
    expect_in_any_order(
        "HTTPRoute",
        &[denial, &denying("/admin"), app],
        "a.com/admin 403, a.com/ 200",
    );
    expect_in_any_order(
        "HTTPRoute",
        &[denial, &denying("/"), app],
        "b.com/ 403, a.com/ 200",
    );

    let invalid = denial.replace("statusCode", "status");
    expect_in_any_order(
        "HTTPRoute",
        &[&invalid, &denying("/admin"), app],
        "a.com/admin 500, a.com/ 200",
    );
    // The filter is missing.
    expect_in_any_order(
        "HTTPRoute",
        &[&denying("/admin"), app],
        "a.com/admin 500, a.com/ 200",
    );

    let service =
        json!({"protocol": "HTTP", "backendRef": {"name": "app", "port": 80}, "http": {}});
    let filter = json!({"type": "ExternalAuth", "externalAuth": service});
    let mut zone = Zone::new("HTTPRoute");
    zone.write(&route(
        "admin",
        &[],
        json!({"matches": prefix("/admin"), "filters": [filter]}),
    ));
    zone.write(app);
    assert!(zone.delivery("a.com/admin").unwrap().0.contains("admin"));
}

#[test]
fn policy_of_a_denial_reports_route_of_another_namespace() {
    let deny = json!([{"type": "ExtensionRef", "extensionRef": {"group": "torii.io", "kind": "HTTPRouteFilter", "name": "deny"}}]);
    let rule = json!({"matches": prefix("/admin"), "filters": deny, "backendRefs": []});
    let mut zone = Zone::new("HTTPRoute");
    zone.write("{type: Gateway, name: edge.ns, spec: {gatewayClassName: torii, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}}");
    zone.write("{type: HTTPRouteFilter, name: deny.ns, spec: {directResponse: {statusCode: 403}}}");
    zone.write(&route("admin", &[], rule));
    zone.write("policy staff admin");

    zone.write("{type: ReferenceGrant, name: guests.ns, spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: guest}], to: [{group: '', kind: Service}]}}");
    zone.write(&route("site.guest", &["b.com"], json!({})));
    zone.expect_problem("Error AuthorizationPolicy staff.ns", "another namespace");
}

#[test]
fn part_of_protected_rule_keeps_its_rewrite() {
    for (replacement, expected) in [("/", "/x.php"), ("/staff", "/staff/x.php")] {
        let rewrite = json!({"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": replacement}}});
        let mut zone = Zone::new("HTTPRoute");
        zone.write(&route(
            "admin",
            &[],
            json!({"matches": prefix("/admin"), "filters": [rewrite]}),
        ));
        zone.write(&format!(r"{}; route app * ~.*\.php", customers("admin")));
        let (rule, path) = zone.delivery("a.com/admin/x.php").unwrap();
        assert!(rule.contains("admin") && path == expected, "{rule} {path}");
    }
}

#[test]
fn rule_with_same_path_needs_exemption() {
    let preflight = route(
        "open",
        &[],
        json!({"matches": [{"path": {"value": "/admin"}, "method": "GET"}]}),
    );
    let mut zone = Zone::new("HTTPRoute");
    zone.write(&format!(
        "route admin * /admin; policy staff admin; {preflight}"
    ));
    zone.expect("a.com/admin 403");
    zone.expect_problem(
        "Warning HTTPRoute open.ns",
        "list it in the policy's exemptRoutes",
    );
    zone.write("policy staff admin open");
    zone.expect("a.com/admin 200");
    assert_eq!(zone.problems(), [""; 0]);
}

#[test]
fn same_expression_to_another_backend_leaves_no_letter_case_open() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("{type: BackendService, name: blog.ns, spec: {ports: [{port: 80, endpoints: [{address: 127.0.1.2, port: 80}]}]}}");
    zone.write(r"route admin * ~.*\.php; policy staff admin; route app b.com /");
    let matches = json!([{"path": {"type": "RegularExpression", "value": r".*\.php"}}]);
    let rule = json!({"matches": matches, "backendRefs": [{"name": "blog", "port": 80}]});
    zone.write(&route("blog", &["b.com"], rule));
    zone.expect("b.com/a.php 200, b.com/a.PHP 400, b.com/a 200");
}

#[test]
fn route_to_another_backend_keeps_its_precedence() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("{type: BackendService, name: blog.ns, spec: {ports: [{port: 80, endpoints: [{address: 127.0.1.2, port: 80}]}]}}");
    zone.write("route admin * /admin; policy staff admin");
    zone.write(&route(
        "blog",
        &["b.com"],
        json!({"backendRefs": [{"name": "blog", "port": 80}]}),
    ));
    zone.expect("b.com/admin 200, a.com/admin 403");
}

#[test]
fn invalid_policy_keeps_its_requests_closed() {
    let invalid = "{type: AuthorizationPolicy, name: staff.ns, spec: {targetRefs: [{kind: HTTPRoute, name: admin}], sourceIPs: {allow: [nonsense]}}}";
    let documents = ["route admin * /admin", invalid, "route app a.com /"];
    expect_in_any_order("HTTPRoute", &documents, "a.com/admin 500, a.com/ 200");
}

#[test]
fn route_of_another_namespace_stays_open_and_is_reported() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("{type: Gateway, name: edge.ns, spec: {gatewayClassName: torii, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}}");
    zone.write("{type: ReferenceGrant, name: guests.ns, spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: guest}], to: [{group: '', kind: Service}]}}");
    zone.write(&route("app.guest", &["a.com"], json!({})));
    zone.write("route admin * /admin; policy staff admin");
    zone.expect("a.com/admin 200, b.com/admin 403");
    zone.expect_problem(
        "Error AuthorizationPolicy staff.ns",
        "HTTPRoute app.guest has precedence",
    );
    // A client can send both values.
    let with_value = |value| json!({"matches": [{"queryParams": [{"name": "a", "value": value}]}]});
    zone.write(&route("app.guest", &["a.com"], with_value("view")));
    zone.write(&route("admin", &[], with_value("del")));
    zone.expect("a.com/?a=view&a=del 200");
    zone.expect_problem(
        "Error AuthorizationPolicy staff.ns",
        "HTTPRoute app.guest has precedence",
    );
}

#[test]
fn team_cannot_get_requests_of_another_refused_for_their_letter_case() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("{type: Gateway, name: edge.ns, spec: {gatewayClassName: torii, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}}");
    zone.write("{type: BackendService, name: shop.guest, spec: {ports: [{port: 80, endpoints: [{address: 127.0.1.2, port: 80}]}]}}");
    zone.write(&route(
        "shop.guest",
        &["a.com"],
        json!({"backendRefs": [{"name": "shop", "port": 80}]}),
    ));
    zone.write("route site * /; route trap * /Checkout; policy staff trap");
    zone.expect("a.com/checkout 200, b.com/checkout 400");
}

#[test]
fn match_behind_too_many_rules_fails() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route admin * /admin; policy staff admin");
    for suffix in ["a", "b", "c", "d", "e", "f"] {
        zone.write(&format!(r"route {suffix} * ~.*\.{suffix}"));
    }
    zone.expect("a.com/admin/x.a 403, a.com/admin/x.f 500, a.com/x.f 200");
    zone.expect_problem("Error HTTPRoute admin.ns", "too many or too large rules");
}

#[test]
fn expression_that_cannot_be_combined_with_another_fails() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write(r"route admin * ~/admin/.*$\b; policy staff admin; route scripts a.com ~.*\.php");
    zone.expect("a.com/admin/x.php 500, a.com/x.php 200");
    zone.expect_problem("Error HTTPRoute admin.ns", "cannot be combined");
}

#[test]
fn wildcard_in_protected_prefix_is_reported() {
    for api in APIS {
        let mut zone = Zone::new(api);
        assert!(
            zone.write("route admin a.com /admin/*")
                .literal_wildcards
                .is_empty()
        );
        assert_eq!(
            zone.write("policy staff admin").literal_wildcards.len(),
            1,
            "{api}"
        );
        assert!(
            zone.write("route admin a.com /admin/* renamed")
                .literal_wildcards
                .is_empty()
        );
        zone.expect_problem("Warning", "write /admin, which covers");
    }
}

#[test]
fn advanced_match_does_not_pass_another_protected_one() {
    // `php` must come before `app`, and so before `admin`, whose check `app` has.
    let mut zone = Zone::new("HTTPRoute");
    let both = customers("app").replace("}],", "}, {kind: HTTPRoute, name: admin}],");
    zone.write(&format!(
        r"route app a.com /; route admin * ~/admin(/.*)?; route php * ~.*\.php; policy staff php; {both}"
    ));
    zone.expect("a.com/admin/x.php 500, a.com/x.php 403, a.com/admin/x 200");
}

#[test]
fn other_readings_of_a_protected_expression_are_refused() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write(r"route app * /; route php a.com ~.*\.php; route admin * ~/admin/[a-z.]+$; policy staff admin");
    zone.expect("a.com/admin/x 403, a.com/ADMIN/x 400, a.com/admin/x/ 400, a.com/admin/x/y 200");
    zone.expect("a.com/admin/x.php 403, a.com/ADMIN/x.php 400, a.com/X.php 200");
}

#[test]
fn other_namespace_neither_lifts_a_guard_nor_suffers_from_it() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("{type: Gateway, name: edge.ns, spec: {gatewayClassName: torii, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}}");
    zone.write("{type: BackendService, name: site.guest, spec: {ports: [{port: 80, endpoints: [{address: 127.0.1.2, port: 80}]}]}}");
    let guest = |kind: &str, path: &str| {
        let matches = json!([{"path": {"type": kind, "value": path}}]);
        let rule = json!({"matches": matches, "backendRefs": [{"name": "site", "port": 80}]});
        route("site.guest", &["a.com"], rule)
    };
    zone.write("route app * /; route admin * /admin; policy staff admin");
    zone.write(&guest("RegularExpression", "/[a-zA-Z]+/guest"));
    zone.expect("a.com/admin 403, a.com/Admin 400, a.com/Admin/x 400, a.com/Admin/guest 200");

    let service =
        json!({"protocol": "HTTP", "backendRef": {"name": "app", "port": 80}, "http": {}});
    let filters = json!([{"type": "ExternalAuth", "externalAuth": service}]);
    zone.write("-policy staff; -route admin");
    zone.write(&route("app", &[], json!({"filters": filters})));
    zone.write(&guest("PathPrefix", "/guest"));
    zone.expect("a.com/guest/a%2Fb 200, a.com/a%2Fb 400");
}

#[test]
fn protected_route_that_is_taken_offline_keeps_its_requests() {
    let offline = "{type: HTTPRouteFilter, name: offline.ns, spec: {targetRefs: [{kind: HTTPRoute, name: admin}], directResponse: {statusCode: 503}}}";
    let documents = [
        "route app a.com /",
        "route admin * /admin",
        "policy staff admin",
        offline,
    ];
    expect_in_any_order("HTTPRoute", &documents, "a.com/admin 403, a.com/ 200");
}
