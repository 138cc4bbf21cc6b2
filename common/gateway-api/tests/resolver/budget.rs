//! What a namespace may add to the Gateway of another.

use torii_gateway_api::ResolvedRoute;
use torii_ir::PathMatch;
use torii_resource::edge::ACMECertificate;
use torii_resource::gateway_api::budget::GatewayCost;
use torii_resource::gateway_api::status::{ACCEPTED, BUDGET_VALID, find};

use crate::fixture::{Zone, lookup, object, origin};

const EDGE: &str = "Gateway infra/edge";
const SHARED: &str =
    "listeners: [{name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]
allowedListeners: {namespaces: {from: All}}";
const OLD: &str = "HTTPRoute shop/old 1";
const NEW: &str = "HTTPRoute shop/new 2";
const EXCEEDED: &str = "BudgetExceeded";

fn set_budget(zone: &mut Zone, resource: &str, limit: &str) {
    let mut gateway = object(EDGE, SHARED);
    let label = format!("torii.io/budget-{resource}");
    gateway.labels.insert(label.as_str(), limit);
    let key = gateway.key.clone();
    zone.0.put(&key, Some(&gateway.into()), None).unwrap();
    zone.0.flush(&lookup, &origin);
}

fn with_budget(resource: &str, limit: &str) -> Zone {
    let mut zone = Zone::default();
    set_budget(&mut zone, resource, limit);
    zone
}

fn route(hostnames: &str, matches: &str) -> String {
    format!(
        "parentRefs: [{{name: edge, namespace: infra}}]\nhostnames: [{hostnames}]\nrules: [{{matches: [{matches}]}}]"
    )
}

/// Returns a route whose expression costs a little more than 500 KiB on each host.
fn costly(hostnames: &str) -> String {
    route(
        hostnames,
        "{path: {type: RegularExpression, value: '/ids/[a-z]{1000}[0-9]{1000}'}}",
    )
}

fn protect(zone: &mut Zone, kind: &str, name: &str) {
    let spec = format!(
        "targetRefs: [{{kind: {kind}, name: {name}}}]\nsourceIPs: {{allow: [192.0.2.0/24]}}"
    );
    zone.put("AuthorizationPolicy shop/office 9", &spec);
}

fn reason<'a>(zone: &'a Zone, id: &str) -> &'a str {
    &zone.condition(id, ACCEPTED).reason
}

fn served<'a>(zone: &'a Zone, name: &str) -> Option<&'a ResolvedRoute> {
    let mut routes = zone.listener(0).routes.values();
    routes
        .find(|route| &*route.name.name == name)
        .map(|route| &**route)
}

fn used(zone: &Zone) -> GatewayCost {
    zone.status(EDGE).budget.as_ref().unwrap().used["shop"]
}

#[test]
fn newest_route_waits_for_room() {
    let mut zone = with_budget("regex", "800Ki");
    zone.put(NEW, &costly("a.com")).put(OLD, &costly("b.com"));
    zone.put("HTTPRoute shop/small 3", &route("c.com", ""));
    zone.put("HTTPRoute blog/other 4", &costly("d.com"));
    zone.put("HTTPRoute infra/owner 5", &costly("e.com, f.com"));
    assert_eq!(reason(&zone, NEW), EXCEEDED);
    assert!(served(&zone, "new").is_none());
    for name in ["old", "small", "other", "owner"] {
        assert!(!served(&zone, name).unwrap().rules[0].is_invalid, "{name}");
    }

    set_budget(&mut zone, "regex", "2Mi");
    assert!(served(&zone, "new").is_some());
    set_budget(&mut zone, "regex", "800Ki");
    assert!(served(&zone, "new").is_none());
    zone.remove(OLD);
    assert_eq!(reason(&zone, NEW), ACCEPTED);
}

#[test]
fn wildcard_route_costs_for_each_host_below_it() {
    let mut zone = with_budget("regex", "8Mi");
    zone.put(OLD, &costly("'*.a.com'"));
    let alone = used(&zone);
    zone.put(NEW, &route("x.a.com, z.a.com, b.com", ""));
    assert_eq!(used(&zone).regex_bytes, 3 * alone.regex_bytes);
    zone.remove(NEW);
    assert_eq!(used(&zone), alone);
    zone.remove(OLD);
    assert_eq!(zone.status(EDGE).budget, None);
}

#[test]
fn protected_route_over_budget_stays_closed() {
    let mut zone = with_budget("regex", "0");
    zone.put(OLD, &route("a.com", ""))
        .put(NEW, &costly("a.com"));
    protect(&mut zone, "HTTPRoute", "new");
    assert_eq!(reason(&zone, NEW), EXCEEDED);
    assert_eq!(reason(&zone, OLD), ACCEPTED);
    let rule = &served(&zone, "new").unwrap().rules[0];
    assert!(rule.is_invalid);
    assert_eq!(
        rule.matches[0].matcher.path,
        PathMatch::Regex(format!("/ids/{}", ".*".repeat(11)))
    );
}

#[test]
fn namespace_is_closed_without_room_for_closed_matches() {
    let mut zone = with_budget("config", "1Mi");
    let hostnames: Vec<_> = (0..1_000).map(|index| format!("h{index}.com")).collect();
    zone.put(OLD, &route("h1.com", ""))
        .put(NEW, &route(&hostnames.join(", "), ""));
    zone.put("HTTPRoute blog/other 3", &route("b.com", ""));
    protect(&mut zone, "HTTPRoute", "new");
    assert!(served(&zone, "new").is_none());
    assert!(served(&zone, "old").unwrap().rules[0].is_invalid);
    assert!(!served(&zone, "other").unwrap().rules[0].is_invalid);
    zone.remove(NEW);
    assert!(!served(&zone, "old").unwrap().rules[0].is_invalid);
}

#[test]
fn newer_policy_is_rejected_when_its_data_grows() {
    for (id, spec, data) in [
        (
            "ErrorPagePolicy shop/a 2",
            "pages: [{statuses: [503], body: {configMapRef: {name: data}}}]",
            "ConfigMapData shop/data",
        ),
        (
            "AuthenticationPolicy shop/a 2",
            "apiKey: {secretRef: {name: data}}",
            "OpaqueSecret shop/data",
        ),
    ] {
        let mut zone = with_budget("config", "100Ki");
        zone.put(OLD, &route("a.com", ""));
        zone.put(data, &format!("data: {{a: {}}}", "x".repeat(40)));
        zone.put(
            id,
            &format!("targetRefs: [{{kind: HTTPRoute, name: old}}]\n{spec}"),
        );
        assert_eq!(reason(&zone, id), ACCEPTED);
        zone.put(data, &format!("data: {{a: {}}}", "x".repeat(40_000)));
        assert_eq!(reason(&zone, id), EXCEEDED);
        assert_eq!(reason(&zone, OLD), ACCEPTED);
        // Translation answers 500 for a restriction that has failed.
        assert!(zone.route().rules[0].policies[0].policy.content.is_err());
    }
}

#[test]
fn route_pays_for_its_copy_of_gateway_page() {
    let mut zone = with_budget("config", "200Ki");
    zone.put(OLD, &route("a.com", ""))
        .put(NEW, &route("b.com", ""));
    let policy = "ErrorPagePolicy infra/pages 3";
    let page = "x".repeat(40_000);
    zone.put(policy, &format!("targetRefs: [{{kind: Gateway, name: edge}}]\npages: [{{statuses: [503], body: {{inline: {page}}}}}]"));
    assert_eq!(reason(&zone, policy), ACCEPTED);
    assert_eq!(reason(&zone, OLD), ACCEPTED);
    assert_eq!(reason(&zone, NEW), EXCEEDED);
    zone.remove(policy);
    assert_eq!(reason(&zone, NEW), ACCEPTED);
}

#[test]
fn listener_set_over_budget_keeps_hostname_only_if_protected() {
    let mut zone = with_budget("listeners", "1");
    for (id, hostname) in [
        ("ListenerSet shop/old 1", "a.com"),
        ("ListenerSet shop/new 2", "b.com"),
    ] {
        zone.put(id, &format!("parentRef: {{name: edge, namespace: infra}}\nlisteners: [{{name: web, port: 80, protocol: HTTP, hostname: {hostname}}}]"));
    }
    zone.put(NEW, "parentRefs: [{kind: ListenerSet, name: new}]");
    assert_eq!(
        zone.status("ListenerSet shop/new").conditions[0].reason,
        EXCEEDED
    );
    assert_eq!(zone.edge().listeners.len(), 2);
    for kind in ["ListenerSet", "HTTPRoute"] {
        protect(&mut zone, kind, "new");
        let closed = zone.listener(2);
        assert_eq!(&*closed.hostname, "b.com");
        assert!(closed.routes.is_empty());
    }
}

#[test]
fn certificates_of_routes_count_for_listener_set() {
    let mut zone = with_budget("certificates", "2");
    zone.put(
        "ListenerSet shop/sites 1",
        "parentRef: {name: edge, namespace: infra}\nlisteners: [{name: web, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: tls}]}}]",
    );
    let pair = serde_json::json!({
        "certificate": include_str!("../../../../zone/pipeline/tests/tls/prime256v1.crt"),
        "key": include_str!("../../../../zone/pipeline/tests/tls/prime256v1.key"),
    });
    let newer = "ACMECertificate shop/b 3";
    for (id, hostname) in [("ACMECertificate shop/a 2", "a.com"), (newer, "b.com")] {
        let text = format!(
            "{{dnsNames: [{hostname}], secretName: tls, forRoutes: true, acceptTerms: true}}"
        );
        let spec: ACMECertificate = serde_saphyr::from_str(&text).unwrap();
        let secret = format!("TLSSecret shop/{}", spec.written_secret());
        zone.put(id, &text).put(&secret, &pair.to_string());
    }
    assert_eq!(reason(&zone, newer), EXCEEDED);
    assert_eq!(zone.listener(1).certificates.len(), 1);
    set_budget(&mut zone, "certificates", "3");
    assert_ne!(reason(&zone, newer), EXCEEDED);
    assert_eq!(zone.listener(1).certificates.len(), 2);
}

#[test]
fn invalid_limit_leaves_default_and_is_reported() {
    let mut zone = with_budget("regex", "much");
    zone.put(OLD, &costly("a.com"));
    assert_eq!(reason(&zone, OLD), ACCEPTED);
    assert!(
        !find(&zone.status(EDGE).conditions, BUDGET_VALID)
            .unwrap()
            .holds()
    );
}

#[test]
fn split_with_sessions_pays_for_each_backend() {
    let matches: Vec<_> = (0..64)
        .map(|index| format!("{{path: {{value: /{index}}}}}"))
        .collect();
    let backends: Vec<_> = (0..16)
        .map(|index| format!("{{name: app{index}, port: 80}}"))
        .collect();
    let split = route("a.com, b.com", &matches.join(", ")).replace(
        "]}]",
        &format!("], backendRefs: [{}]}}]", backends.join(", ")),
    );
    for (policy, target) in [
        (
            "SessionPersistencePolicy shop/sticky 2",
            "{kind: HTTPRoute, name: old}",
        ),
        (
            "SessionPersistencePolicy infra/sticky 2",
            "{kind: Gateway, name: edge}",
        ),
    ] {
        let mut zone = with_budget("config", "96Mi");
        zone.put(OLD, &split);
        let without = used(&zone).config_bytes;
        zone.put(policy, &format!("targetRefs: [{target}]"));
        // Envoy 1.40 needs 29 MiB more.
        let added = (used(&zone).config_bytes - without) >> 20;
        assert!((29..60).contains(&added), "{policy}: {added} MiB");
        zone.remove(policy);
        assert_eq!(used(&zone).config_bytes, without);
    }
}
