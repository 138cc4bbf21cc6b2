//! Checks the policies that name a Gateway, a route or a Service, on a Gateway that namespaces share.

use std::collections::BTreeMap;

use serde_json::Value;

use torii_index::PolicyUsage;
use torii_ir::Action;
use torii_render::TypeUrl;

use super::{Zone, changed};
use crate::gateway_api_updates::service;
use crate::support::{problem_lines, resources_as_json};

/// Returns a policy as a zone stores it after a write in `namespace`, but without any validation.
fn policy(kind: &str, name: &str, namespace: &str, target: &str, to: &str, conf: &str) -> String {
    let role = if to == "Mesh" { "consumer" } else { "producer" };
    format!(
        "type: {kind}\nname: {name}.{namespace}\nlabels: {{k8s.kuma.io/namespace: {namespace}, kuma.io/policy-role: {role}}}
spec: {{targetRef: {{kind: {target}}}, to: [{{targetRef: {{kind: {to}}}, default: {{{conf}}}}}]}}"
    )
}

/// Returns a MeshTimeout that is named after its request timeout.
pub(super) fn timeout(namespace: &str, target: &str, to: &str, seconds: u32) -> String {
    let conf = format!("http: {{requestTimeout: {seconds}s}}");
    policy(
        "MeshTimeout",
        &format!("t{seconds}"),
        namespace,
        target,
        to,
        &conf,
    )
}

/// Returns the Gateway `ns/edge`. The namespaces `shop` and `bank` each have a listener with their name,
/// and an HTTPRoute `app` whose rule `main` forwards to their Service `app`.
fn shared_gateway() -> Zone {
    let listener = |name| {
        format!(
            "{{name: {name}, hostname: {name}.com, port: 80, protocol: HTTP, allowedRoutes: {{namespaces: {{from: All}}}}}}"
        )
    };
    let mut zone = Zone::new(&["shop", "bank"].map(listener).join(", "));
    for namespace in ["shop", "bank"] {
        let route = format!(
            "type: HTTPRoute\nname: app.{namespace}\nspec: {{parentRefs: [{{name: edge, namespace: ns, sectionName: {namespace}}}], rules: [{{name: main, backendRefs: [{{name: app, port: 80}}]}}]}}"
        );
        zone.write(&route, true);
        let service = service("app", &["7000"]);
        zone.write(
            &service.replace("app.ns", &format!("app.{namespace}")),
            true,
        );
    }
    zone
}

/// Returns the traffic policy of the route of each host.
fn traffic(zone: &mut Zone) -> BTreeMap<String, torii_ir::TrafficPolicy> {
    zone.render();
    let tables = zone.group.gateway().unwrap().route_tables.values();
    let hosts = tables.flat_map(|table| table.all_hosts());
    let policies = hosts.filter_map(|host| match &host.routes.first()?.rule.action {
        Action::Forward(forward) => Some((host.domain.clone(), (*forward.traffic).clone())),
        _ => None,
    });
    policies.collect()
}

#[test]
fn policy_applies_only_to_what_it_names_and_its_namespace_owns() {
    let gateway = "Gateway, name: edge";
    let route = "HTTPRoute, name: app";
    let shop = [true, false];
    let both = [true, true];
    let neither = [false, false];
    #[rustfmt::skip]
    let cases = [
        ("ns", "Mesh, proxyTypes: [Gateway]", "Mesh", both),
        ("ns", gateway, "Mesh", both),
        ("ns", "Gateway, name: edge, sectionName: shop", "Mesh", shop),
        ("ns", gateway, "Service, name: app, namespace: shop", shop),
        ("ns", "Gateway, name: other", "Mesh", neither),
        ("ns", "HTTPRoute, name: app, namespace: shop", "Mesh", neither),
        ("shop", "Mesh", "Mesh", neither),
        ("shop", "Gateway, name: edge, namespace: ns", "Mesh", neither),
        ("shop", route, "Mesh", shop),
        ("shop", "HTTPRoute, name: app, sectionName: main", "Mesh", shop),
        ("shop", "HTTPRoute, name: app, sectionName: other", "Mesh", neither),
        ("shop", "GRPCRoute, name: app", "Mesh", neither),
        ("shop", "HTTPRoute, name: app, namespace: bank", "Mesh", neither),
        ("shop", "Mesh", "Service, name: app", shop),
        ("shop", "Mesh", "Service, name: app, sectionName: '81'", neither),
        ("shop", "Mesh", "Service, name: app, namespace: bank", neither),
    ];
    let mut zone = shared_gateway();
    let before = zone.render();
    for (namespace, target, to, expected) in cases {
        let document = timeout(namespace, target, to, 7);
        zone.write(&document, true);
        let traffic = traffic(&mut zone);
        let applies = ["shop.com", "bank.com"].map(|host| {
            let timeout = traffic[host].request_timeout.as_ref();
            timeout.is_some_and(|timeout| timeout.value == torii_ir::Duration::from_millis(7_000))
        });
        assert_eq!(applies, expected, "{document}");
        zone.write(&document, false);
        assert_eq!(zone.render(), before, "{document}");
    }
}

#[test]
fn route_owner_can_only_lower_rate_limit_and_changes_only_its_table() {
    let limit = |namespace, target, count: u32| {
        let conf = format!(
            "local: {{tcp: {{connectionRate: {{num: {count}, interval: 1s}}}}, http: {{requestRate: {{num: {count}, interval: 1s}}, \
             onRateLimit: {{headers: {{set: [{{name: x-{namespace}, value: '%HOSTNAME%'}}]}}}}}}}}"
        );
        policy("MeshRateLimit", "limit", namespace, target, "Mesh", &conf)
    };
    let requests = |zone: &mut Zone| {
        let traffic = traffic(zone);
        ["shop.com", "bank.com"].map(|host| traffic[host].rate_limit.as_ref().unwrap().requests)
    };
    let mut zone = shared_gateway();
    zone.write(&limit("ns", "Gateway, name: edge", 10), true);
    let before = zone.render();

    zone.write(&limit("shop", "HTTPRoute, name: app", 5), true);
    assert_eq!(requests(&mut zone), [5, 10]);
    let after = zone.render();
    let changed = changed(&before.resources, &after.resources);
    assert_eq!(changed, ["Route edge.ns:TCP:80:*:shop.com"]);
    let tables = Value::from(resources_as_json(&after.resources, TypeUrl::Route));
    assert!(tables.to_string().contains(r#""%%HOSTNAME%%""#), "{tables}");

    zone.write(&limit("shop", "HTTPRoute, name: app", 11), true);
    assert_eq!(requests(&mut zone), [10, 10]);
    let notes = problem_lines(&zone.render().notes);
    assert!(notes.concat().contains("exceeds the limit"), "{notes:?}");
}

#[test]
fn reference_that_matches_nothing_is_reported() {
    let suggestion = "Did you mean {kind: Gateway, name: edge, namespace: ns}?";
    #[rustfmt::skip]
    let cases = [
        ("ns", "Gateway, name: edge, sectionName: shop", "Service, name: app, namespace: bank", ""),
        ("ns", "MeshGateway, name: edge.ns", "Mesh", ""),
        ("shop", "HTTPRoute, name: app, sectionName: main", "Mesh", ""),
        ("ns", "MeshGateway, name: edge", "Mesh", suggestion),
        ("ns", "Gateway, name: egde", "Mesh", suggestion),
        ("shop", "Gateway, name: edge", "Mesh", "not accepted. Create it"),
        ("shop", "HTTPRoute, name: ap", "Mesh", "{kind: HTTPRoute, name: app, namespace: shop}?"),
        ("other", "HTTPRoute, name: app", "Mesh", "Create it"),
        ("other", "Mesh", "Service, name: ap, namespace: bank", "Create it"),
        ("ns", "Gateway, name: edge, sectionName: https", "Mesh", "one of: shop, bank"),
        ("shop", "GRPCRoute, name: app", "Mesh", "GRPCRoute shop/app not found"),
        ("shop", "HTTPRoute, name: app, sectionName: other", "Mesh", "no valid rule named other"),
        ("shop", "Mesh", "Service, name: ap", "Service shop/ap."),
        ("shop", "Mesh", "Service, name: app, sectionName: '8'", "Service shop/app port 8."),
    ];
    let mut zone = shared_gateway();
    for (namespace, target, to, expected) in cases {
        let document = timeout(namespace, target, to, 1);
        zone.write(&document, true);
        let found = zone.index.unmatched_references(&[]);
        assert_eq!(
            found.len(),
            usize::from(!expected.is_empty()),
            "{document}: {found:?}"
        );
        assert!(
            found.iter().all(|one| one.reason.contains(expected)),
            "{found:?}"
        );
        zone.write(&document, false);
    }
}

#[test]
fn counts_follow_policies_of_routes_and_clusters() {
    let gateway = "Gateway, name: edge";
    let route = "HTTPRoute, name: app";
    let all = timeout("ns", gateway, "Mesh", 1);
    let of_route = timeout("shop", route, "Mesh", 2);
    let limits = "connectionLimits: {maxConnections: 1}";
    let breaker = policy(
        "MeshCircuitBreaker",
        "c",
        "bank",
        "Mesh",
        "Service, name: app",
        limits,
    );
    let retry = policy(
        "MeshRetry",
        "r",
        "shop",
        route,
        "Mesh",
        "http: {numRetries: 0}",
    );
    let mut zone = shared_gateway();
    let mut usage = PolicyUsage::default();
    let id = zone.index.proxies().next().unwrap().clone();
    for (document, exists, expected) in [
        (&all, true, "t1.ns 2 1"),
        (&of_route, true, "t1.ns 1 1, t2.shop 1 1"),
        (&all, false, "t2.shop 1 1"),
        (&of_route, false, ""),
        (&breaker, true, "c.bank 1 1"),
        (&breaker, false, ""),
        (&retry, true, "r.shop 1 1"),
    ] {
        zone.write(document, exists);
        zone.render();
        let view = zone.index.view(&id).unwrap();
        usage.set_gateway(&zone.index, &id, &view.group, zone.group.gateway().unwrap());
        let counts = usage.take_counts().unwrap().into_iter();
        let lines: Vec<_> = counts
            .map(|(key, routes, proxies)| format!("{} {routes} {proxies}", key.name))
            .collect();
        assert_eq!(lines.join(", "), expected, "{document}");
    }
    usage.remove(&id);
    assert_eq!(usage.take_counts(), Some(Vec::new()));
}
