//! Changes that need no confirmation, beside similar ones that do.

use serde_json::json;
use torii_protection::LossCause::{Fallthrough, PolicyChange, Takeover};

use crate::precedence::{prefix, route};
use crate::zone::Zone;
use crate::{causes, with_admin};

#[test]
fn exempt_route_may_add_narrower_paths_but_not_take_the_host() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route app * /; policy all edge hook");
    for (change, expected) in [
        ("route hook a.com /hook", PolicyChange),
        ("route hook a.com /robots.txt", PolicyChange),
        ("route hook a.com / renamed", Takeover),
    ] {
        assert_eq!(causes(&zone.write(change)), [expected], "{change}");
    }
}

#[test]
fn narrower_route_is_no_loss_until_it_reaches_the_protected_backend() {
    let other = json!([{"name": "docs", "port": 80}]);
    for backends in [other, json!([])] {
        let mut zone = with_admin("HTTPRoute");
        let docs = route(
            "docs",
            &["a.com"],
            json!({"matches": prefix("/admin/docs"), "backendRefs": backends}),
        );
        assert_eq!(causes(&zone.write(&docs)), []);
        assert_eq!(
            causes(&zone.write("route docs a.com /admin/docs")),
            [Takeover]
        );
    }
    // A host may be another name for the Service.
    let host = json!([{"group": "torii.io", "kind": "Host", "name": "127.0.1.1", "port": 80}]);
    let docs = route(
        "docs",
        &["a.com"],
        json!({"matches": prefix("/admin/docs"), "backendRefs": host}),
    );
    assert_eq!(causes(&with_admin("HTTPRoute").write(&docs)), [Takeover]);
}

#[test]
fn narrower_route_may_leave_a_limit() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route app a.com /; {type: BodyLimitPolicy, name: small.ns, spec: {targetRefs: [{kind: HTTPRoute, name: app}], maxRequestSize: 1}}");
    assert_eq!(
        causes(&zone.write("route uploads a.com /uploads")),
        [PolicyChange]
    );
}

#[test]
fn route_that_a_zone_keeps_from_protected_requests_is_no_loss() {
    for change in ["route app a.com /", r"route app * ~.*\.php"] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write("route app * /; route admin * /admin; policy staff admin");
        assert_eq!(causes(&zone.write(change)), [], "{change}");
        zone.expect("a.com/admin/x.php 403, a.com/x.php 200");
        // Without its match, nothing keeps them.
        let decision = zone.write("-route admin");
        assert!(
            !causes(&decision).is_empty() || zone.status("a.com/admin/x.php") != 200,
            "{change}"
        );
    }
}

#[test]
fn external_auth_filter_is_lost_like_a_policy() {
    let service =
        json!({"protocol": "HTTP", "backendRef": {"name": "auth", "port": 80}, "http": {}});
    let filters = json!([{"type": "ExternalAuth", "externalAuth": service}]);
    let checked = |name: &str, path: &str| {
        let rule = json!({"matches": prefix(path), "filters": filters});
        route(name, &["a.com"], rule)
    };
    for (change, expected) in [
        ("-route admin".to_owned(), &[Takeover][..]),
        ("route admin a.com /admin".to_owned(), &[Takeover]),
        ("route open a.com /admin/x".to_owned(), &[Takeover]),
        (checked("admin", "/admin/x"), &[Takeover]),
        (format!("-route admin; {}", checked("new", "/admin")), &[]),
        (checked("users", "/admin/users"), &[]),
        ("-route admin; -route app".to_owned(), &[]),
    ] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write(&format!(
            "route app a.com /; {}",
            checked("admin", "/admin")
        ));
        assert_eq!(causes(&zone.write(&change)), expected, "{change}");
    }
}

#[test]
fn rule_is_judged_when_the_policy_of_its_filter_arrives() {
    let reference = json!({"group": "torii.io", "kind": "CompressionPolicy", "name": "gzip"});
    let filters = json!([{"type": "ExtensionRef", "extensionRef": reference}]);
    let rule = json!({"matches": prefix("/admin/x"), "filters": filters});
    let mut zone = with_admin("HTTPRoute");
    assert_eq!(causes(&zone.write(&route("open", &["a.com"], rule))), []);
    zone.expect("a.com/admin/x 500");
    let policy = "{type: CompressionPolicy, name: gzip.ns, spec: {encodings: [gzip]}}";
    assert_eq!(causes(&zone.write(policy)), [Takeover]);
}

#[test]
fn retired_path_may_fall_to_a_site_with_other_backends() {
    let api = |name: &str, path: &str, backend: &str| {
        let backends = json!([{"name": backend, "port": 80}]);
        route(
            name,
            &["a.com"],
            json!({"matches": prefix(path), "backendRefs": backends}),
        )
    };
    let mut zone = Zone::new("HTTPRoute");
    zone.write(&format!(
        "route app a.com /; {}; policy staff v1",
        api("v1", "/api/v1", "api")
    ));
    assert_eq!(causes(&zone.write("-route v1")), []);
    zone.expect("a.com/api/v1 200");
    // While the policy lacks its target, no later route gets the requests to that backend or path.
    for change in [api("app", "/", "api"), api("new", "/api/v1", "next")] {
        let mut zone = zone.clone();
        assert_eq!(causes(&zone.write(&change)), [Fallthrough], "{change}");
        zone.expect("a.com/api/v1 500");
    }
}

#[test]
fn rule_that_loses_a_tie_to_another_backend_closes_only_what_was_protected() {
    let next = |path: &str| {
        let backends = json!([{"name": "next", "port": 80}]);
        let rule = json!({"matches": prefix(path), "backendRefs": backends});
        route("new", &["a.com"], rule)
    };
    let tied = next("/admin");
    for [first, second] in [[&*tied, "policy staff new"], ["policy staff new", &tied]] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write("route admin a.com /admin");
        zone.write(first);
        assert_eq!(causes(&zone.write(second)), [Takeover]);
        zone.expect("a.com/admin 200");
        zone.expect_problem("Warning HTTPRoute new.ns", "can never match");
        zone.write(&next("/staff"));
        zone.expect("a.com/admin 200, a.com/staff 403");

        // Here the policy moves away from the rule that wins the tie.
        let mut zone = with_admin("HTTPRoute");
        zone.write(first);
        zone.write(second);
        zone.expect("a.com/admin 500");
        zone.write("-route admin");
        zone.expect("a.com/admin 403");
    }
}

#[test]
fn gateway_that_returns_under_another_name_is_a_loss() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route app a.com /; policy all edge");
    assert_eq!(causes(&zone.write("-gateway web=*; -route app")), []);
    zone.now += 100_000;
    let [gateway, app, policy] = ["gateway web=*", "route app a.com /", "policy all edge"]
        .map(|text| zone.document(text).replace("edge", "new"));
    assert_eq!(causes(&zone.write(&gateway)), []);
    assert_eq!(causes(&zone.clone().write(&app)), [Takeover]);
    zone.write(&policy);
    assert_eq!(causes(&zone.write(&app)), []);
}

#[test]
fn listener_that_leaves_the_port_of_its_client_certificates_is_a_loss() {
    let gateway = |port: u16, checked: u16| {
        let listener = json!({"name": "web", "port": port, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "site"}]}});
        let validation =
            json!({"caCertificateRefs": [{"group": "", "kind": "ConfigMap", "name": "ca"}]});
        let frontend = json!({"default": {}, "perPort": [{"port": checked, "tls": {"validation": validation}}]});
        let spec = json!({"gatewayClassName": "torii", "listeners": [listener], "tls": {"frontend": frontend}});
        json!({"type": "Gateway", "name": "edge.ns", "spec": spec}).to_string()
    };
    let mut zone = Zone::new("HTTPRoute");
    zone.write(&gateway(443, 443));
    // Otherwise admission would not compare the write.
    let parsed = torii_resource::format::universal::parse(&gateway(443, 443), "test").unwrap();
    let stored = torii_resource::Resource {
        key: parsed[0].resource.key.clone(),
        labels: parsed[0].resource.labels.clone(),
        spec: parsed[0].resource.spec.clone(),
        created: torii_resource::Stamp::default(),
        modified: torii_resource::Stamp::default(),
    };
    assert!(torii_protection::is_restricting(&stored));
    assert_eq!(causes(&zone.clone().write(&gateway(8443, 8443))), []);
    assert_eq!(causes(&zone.write(&gateway(8443, 443))), [Takeover]);
}

#[test]
fn protected_match_may_change_while_a_zone_keeps_its_requests() {
    for (first, second) in [
        ("* ~/admin(/.*)?", "* /admin"),
        ("a.com /admin", "* /admin"),
    ] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write(&format!(
            r"route app a.com /; route php a.com ~.*\.php; route admin {first}; policy staff admin"
        ));
        let losses = causes(&zone.write(&format!("route admin {second}")));
        assert_eq!(losses, [], "{first}");
        zone.expect("a.com/admin/x 403, a.com/admin/x.php 403");
    }
}

#[test]
fn protected_rule_may_lose_its_backend_while_a_zone_keeps_its_requests() {
    let deny = json!([{"type": "ExtensionRef", "extensionRef": {"group": "torii.io", "kind": "HTTPRouteFilter", "name": "deny"}}]);
    // A denial is only a default for a route that has its whole path.
    for (path, is_loss) in [(r"~.*\.php", false), ("/", false), ("/admin", true)] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write(
            "{type: HTTPRouteFilter, name: deny.ns, spec: {directResponse: {statusCode: 403}}}",
        );
        zone.write("route admin * /admin; policy staff admin");
        zone.write(&format!("route app a.com {path}"));
        let rule = json!({"matches": prefix("/admin"), "filters": deny, "backendRefs": []});
        let losses = causes(&zone.write(&route("admin", &[], rule)));
        assert_eq!(!losses.is_empty(), is_loss, "{path}: {losses:?}");
        if !is_loss {
            zone.expect("a.com/admin/x.php 403, a.com/x.php 200");
        }
    }
}

#[test]
fn rule_loses_nothing_that_a_zone_kept_from_it() {
    let keys = |name: &str| {
        format!(
            "{{type: AuthenticationPolicy, name: {name}.ns, spec: {{targetRefs: [{{kind: HTTPRoute, name: {name}}}], apiKey: {{secretRef: {{name: {name}}}}}}}}}"
        )
    };
    for first in ["a.com /", r"* ~.*\.json"] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write(&format!("route admin * /admin; route app {first}"));
        zone.write(&format!("{}; {}", keys("admin"), keys("app")));
        assert_eq!(causes(&zone.write("route app * /")), [], "{first}");
    }
}

#[test]
fn new_hostname_with_its_own_backend_is_no_loss() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("route app * /; policy staff app");
    let backends = json!([{"name": "status", "port": 80}]);
    let status = route("status", &["b.com"], json!({"backendRefs": backends}));
    let successor = format!("-route app; {status}");
    assert_eq!(causes(&zone.clone().write(&successor)), [Takeover]);
    assert_eq!(causes(&zone.write(&status)), []);
}

#[test]
fn route_to_another_backend_does_not_hide_a_loss() {
    let backends = json!([{"name": "status", "port": 80}]);
    for change in ["route admin * /admn", "-route admin"] {
        let mut zone = Zone::new("HTTPRoute");
        zone.write("route app a.com /; route admin * /admin; policy staff admin");
        zone.write(&route("wild", &["*.com"], json!({"backendRefs": backends})));
        zone.expect("a.com/admin 403");
        assert_eq!(causes(&zone.write(change)), [Takeover], "{change}");
    }
}

#[test]
fn route_with_precedence_does_not_get_a_path_that_was_just_protected() {
    let backends = json!([{"name": "status", "port": 80}]);
    let elsewhere = route("app", &["a.com"], json!({"backendRefs": backends}));
    for first in ["route blog a.com /blog", &elsewhere] {
        for mistake in ["route admin * /admn", "-route admin"] {
            let mut zone = Zone::new("HTTPRoute");
            zone.write(&format!(
                "route admin * /admin; policy staff admin; {first}"
            ));
            assert_eq!(causes(&zone.write(mistake)), [], "{first} {mistake}");
            let losses = causes(&zone.write("route app a.com /"));
            assert_eq!(losses, [Takeover], "{first} {mistake}");
        }
    }
}

#[test]
fn policy_is_replaced_on_listener_that_merges_many_hostnames() {
    let mut zone = Zone::new("MeshGatewayRoute");
    zone.write("gateway web=*.a.com; policy old edge");
    let mut route: serde_json::Value =
        serde_json::from_str(&zone.document("route app * /")).unwrap();
    let hostnames: Vec<_> = (0..200).map(|number| format!("{number}.a.com")).collect();
    route["conf"]["http"]["hostnames"] = json!(hostnames);
    zone.write(&route.to_string());
    assert_eq!(causes(&zone.write("-policy old")), [PolicyChange]);
}

/// Returns a zone whose Gateway has the policy `old`, and routes that each ask for another header.
fn with_header_routes(count: usize) -> Zone {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("policy old edge");
    for number in 0..count {
        let matches = json!([{"headers": [{"name": format!("x-{number}"), "value": "1"}]}]);
        let rule = json!({"matches": matches, "backendRefs": [{"name": "app", "port": 80}]});
        zone.write(&route(&format!("app-{number}"), &["a.com"], rule));
    }
    zone
}

#[test]
fn policy_is_replaced_or_deleted_on_many_matches_that_overlap() {
    let mut zone = with_header_routes(150);
    assert_eq!(causes(&zone.write("-policy old; policy new edge")), []);
    let losses = causes(&zone.write("-policy new"));
    assert!(!losses.is_empty() && losses.iter().all(|cause| *cause == PolicyChange));
}

#[test]
fn costly_routes_do_not_hide_the_loss_of_another() {
    let mut zone = Zone::new("HTTPRoute");
    // Each of their 2,400 matches overlaps with all others.
    let costly_routes = |header: &str| {
        let mut batch = Vec::new();
        for number in 0..40 {
            let matches: Vec<_> = (0..60)
                .map(|value| json!({"headers": [{"name": format!("{header}-{number}"), "value": value.to_string()}]}))
                .collect();
            let rule = json!({"matches": matches, "backendRefs": [{"name": "app", "port": 80}]});
            batch.push(route(&format!("app-{number}"), &["a.com"], rule));
        }
        batch
    };
    zone.write(&costly_routes("x").join("; "));
    let policies: Vec<_> = (0..40)
        .map(|number| format!("policy p{number} app-{number}"))
        .collect();
    zone.write(&policies.join("; "));
    zone.write("route zsite z.com /; route zadmin z.com /admin; policy staff zadmin");

    let mut batch = costly_routes("y");
    batch.push("-route zadmin".to_owned());
    let decision = zone.write(&batch.join("; "));
    assert!(!decision.uncompared.is_empty());
    assert!(
        decision
            .losses
            .iter()
            .any(|loss| loss.policy.name == "staff.ns")
    );
    zone.expect("z.com/admin 500");
}

#[test]
fn exemption_does_not_depend_on_precedence_of_its_route() {
    for name in ["app-0", "app-1", "app-2"] {
        let mut zone = with_header_routes(3);
        let losses = causes(&zone.write(&format!("policy old edge {name}")));
        assert!(losses.iter().all(|cause| *cause == PolicyChange), "{name}");
    }
}
