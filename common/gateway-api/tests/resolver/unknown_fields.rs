//! Objects from an API server whose CRDs are newer than this version.

use torii_gateway_api::BackendTarget;
use torii_resource::gateway_api::NamespacedName;
use torii_resource::gateway_api::status::{self, ACCEPTED, ApiCondition, PARTIALLY_INVALID};

use crate::fixture::{Zone, lookup, object, origin};

const GATEWAY: &str = "Gateway infra/edge";
const OPEN: &str = "{name: open, port: 80, protocol: HTTP}";
const FILTERED: &str =
    "{name: filtered, port: 81, protocol: HTTP, filters: {requests: [{type: ExternalAuth}]}}";
const BACKEND: &str = "backendRefs: [{name: shop, port: 80}]";

fn assert_refused(conditions: &[ApiCondition], field: &str) {
    let accepted = status::find(conditions, ACCEPTED).unwrap();
    assert!(
        !accepted.holds() && accepted.message.contains(field),
        "{accepted:?}"
    );
}

fn zone(listener: &str) -> Zone {
    let mut zone = Zone::default();
    zone.put(GATEWAY, &format!("listeners: [{listener}]"))
        .put("BackendService infra/shop", "ports: [{port: 80}]");
    zone
}

fn served_listeners(zone: &Zone) -> Vec<&str> {
    let gateway = zone.0.gateway(&NamespacedName::new("infra", "edge"));
    let listeners = gateway.into_iter().flat_map(|gateway| &gateway.listeners);
    listeners.map(|listener| &*listener.name).collect()
}

#[test]
fn field_of_listener_closes_only_that_listener() {
    let zone = zone(&format!("{OPEN}, {FILTERED}"));
    assert_refused(
        &zone.status(GATEWAY).listeners[1].conditions,
        "spec.listeners[1].filters",
    );
    assert_eq!(served_listeners(&zone), ["open"]);
}

#[test]
fn field_of_gateway_or_its_class_closes_gateway() {
    let mut zone = Zone::default();
    let spec = format!("gatewayClassName: torii\nlisteners: [{OPEN}]");
    zone.put(
        GATEWAY,
        &format!("{spec}\naddresses: [{{routability: Cluster}}]"),
    );
    assert_refused(
        &zone.status(GATEWAY).conditions,
        "spec.addresses[0].routability",
    );
    assert!(served_listeners(&zone).is_empty());

    zone.put(GATEWAY, &spec);
    assert_eq!(served_listeners(&zone), ["open"]);
    zone.put(
        "GatewayClass torii",
        "{controllerName: torii.io/gateway-controller, scope: Internal}",
    );
    assert_refused(&zone.status("GatewayClass torii").conditions, "spec.scope");
    assert_refused(&zone.status(GATEWAY).conditions, "spec.scope");
    assert!(served_listeners(&zone).is_empty());
}

#[test]
fn field_of_listener_set_closes_only_its_own_listeners() {
    const SET: &str = "ListenerSet infra/more";
    let mut zone = Zone::default();
    let allowed = "allowedListeners: {namespaces: {from: All}}";
    zone.put(GATEWAY, &format!("{allowed}\nlisteners: [{OPEN}]"))
        .put(
            SET,
            &format!("parentRef: {{name: edge}}\nlisteners: [{FILTERED}]"),
        );
    assert_refused(
        &zone.status(SET).listeners[0].conditions,
        "spec.listeners[0].filters",
    );
    assert_eq!(served_listeners(&zone), ["open"]);

    let plain = "{name: plain, port: 80, protocol: HTTP, hostname: a.com}";
    zone.put(
        SET,
        &format!("parentRef: {{name: edge, scope: a}}\nlisteners: [{plain}]"),
    );
    zone.put(
        "HTTPRoute infra/shop",
        "parentRefs: [{kind: ListenerSet, name: more}]",
    );
    assert_refused(&zone.status(SET).conditions, "plain");
    assert_refused(
        &zone.status(SET).listeners[0].conditions,
        "spec.parentRef.scope",
    );
    // It keeps its hostname from the Gateway's listener, and serves no route.
    assert_eq!(served_listeners(&zone), ["open", "plain"]);
    assert!(zone.listener(1).routes.is_empty());
}

#[test]
fn field_of_rule_closes_only_that_rule() {
    for kind in ["HTTPRoute", "GRPCRoute"] {
        for (rule, field) in [
            (format!("{BACKEND}, guard: true"), "rules[1].guard"),
            (
                format!("{BACKEND}, matches: [{{source: a}}]"),
                "rules[1].matches[0].source",
            ),
            (
                "backendRefs: [{name: shop, port: 80, tls: {}}]".to_owned(),
                "rules[1].backendRefs[0].tls",
            ),
        ] {
            let id = format!("{kind} infra/shop");
            let mut zone = zone(OPEN);
            zone.put(
                &id,
                &format!("parentRefs: [{{name: edge}}]\nrules: [{{{BACKEND}}}, {{{rule}}}]"),
            );
            let rules = &zone.route().rules;
            assert!(!rules[0].is_invalid && rules[1].is_invalid, "{rule}");
            assert_eq!(rules[1].matches.len(), 1);
            let message = &zone.condition(&id, PARTIALLY_INVALID).message;
            assert!(message.contains(field), "{message}");
        }
    }
}

#[test]
fn field_outside_rules_closes_route_of_every_kind() {
    for (kind, protocol) in [
        ("HTTPRoute", "HTTP"),
        ("GRPCRoute", "HTTP"),
        ("TLSRoute", "TLS, tls: {mode: Passthrough}"),
        ("TCPRoute", "TCP"),
        ("UDPRoute", "UDP"),
    ] {
        let id = format!("{kind} infra/shop");
        let mut zone = zone(&format!("{{name: a, port: 80, protocol: {protocol}}}"));
        let spec = format!("parentRefs: [{{name: edge}}]\nrules: [{{{BACKEND}}}]");
        zone.put(&id, &spec);
        assert_eq!(zone.route().rules[0].backends.len(), 1);
        zone.put(&id, &format!("{spec}\nuseDefaultGateways: All"));
        assert_refused(
            &zone.status(&id).parents[0].conditions,
            "spec.useDefaultGateways",
        );
        assert!(zone.route().rules[0].backends.is_empty());
    }
}

#[test]
fn field_of_backend_tls_policy_fails_its_requests() {
    const POLICY: &str = "BackendTLSPolicy infra/tls";
    let mut zone = zone(OPEN);
    let validation = "{hostname: shop.example.com, wellKnownCACertificates: System, pins: [a]}";
    zone.put(
        "HTTPRoute infra/shop",
        &format!("parentRefs: [{{name: edge}}]\nrules: [{{{BACKEND}}}]"),
    )
    .put(
        POLICY,
        &format!("targetRefs: [{{kind: Service, name: shop}}]\nvalidation: {validation}"),
    );
    assert_refused(
        &zone.status(POLICY).parents[0].conditions,
        "spec.validation.pins",
    );
    assert_eq!(
        zone.route().rules[0].backends[0].target,
        BackendTarget::Invalid
    );
}

#[test]
fn grant_with_unknown_field_grants_nothing() {
    const GRANT: &str = "ReferenceGrant sales/all";
    let mut zone = zone(OPEN);
    let from = "from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: infra}]";
    let rules = "rules: [{backendRefs: [{name: shop, namespace: sales, port: 80}]}]";
    zone.put("BackendService sales/shop", "ports: [{port: 80}]")
        .put(
            "HTTPRoute infra/shop",
            &format!("parentRefs: [{{name: edge}}]\n{rules}"),
        )
        .put(GRANT, &format!("{from}\nto: [{{kind: Service}}]"));
    assert_ne!(
        zone.route().rules[0].backends[0].target,
        BackendTarget::Invalid
    );

    let narrower = object(GRANT, &format!("{from}\nto: [{{kind: Service, port: 81}}]"));
    let error = zone
        .0
        .put(&narrower.key.clone(), Some(&narrower.into()), None)
        .unwrap_err();
    assert!(error.contains("spec.to[0].port"), "{error}");
    zone.0.flush(&lookup, &origin);
    assert_eq!(
        zone.route().rules[0].backends[0].target,
        BackendTarget::Invalid
    );
}
