//! The rules that the conformance suite does not check.

use std::sync::Arc;

use serde_json::json;

use torii_gateway_api::{BackendTarget, BackendUse, needs_previous_version};
use torii_resource::gateway_api::status::{self, ACCEPTED, PARTIALLY_INVALID, RESOLVED_REFS};

use crate::fixture::{MESH_SERVICE, Zone, lookup, object};

const GATEWAY: &str =
    "listeners: [{name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]";
const PARENT: &str = "parentRefs: [{name: edge, namespace: infra}]";
const SERVICE: &str =
    "ports: [{name: web, port: 80, endpoints: [{address: 10.0.0.1, port: 8080}]}]";
const ROUTE: &str = "HTTPRoute sales/shop";

fn zone() -> Zone {
    let mut zone = Zone::default();
    zone.put("Gateway infra/edge", GATEWAY)
        .put("BackendService sales/shop", SERVICE);
    zone
}

fn route_to(backend: &str) -> String {
    format!("{PARENT}\nrules: [{{backendRefs: [{backend}]}}]")
}

#[test]
fn rule_that_envoy_would_reject_fails_alone_and_is_named() {
    let header = |edit: &str| {
        format!("filters: [{{type: RequestHeaderModifier, requestHeaderModifier: {edit}}}]")
    };
    let rewrite = |path: &str| {
        format!(
            "filters: [{{type: URLRewrite, urlRewrite: {{path: {{type: ReplaceFullPath, replaceFullPath: '{path}'}}}}}}]"
        )
    };
    for (rule, field) in [
        (header("{set: [{name: Host, value: a/b}]}"), "set[0].value"),
        (
            header(r#"{add: [{name: a, value: "b\nc"}]}"#),
            "add[0].value",
        ),
        (header("{remove: [':path']}"), "remove[0]"),
        (rewrite("no-slash"), "replaceFullPath"),
        (rewrite("/a?b=1"), "replaceFullPath"),
        (
            "filters: [{type: ExtensionRef, extensionRef: {name: a}}]".to_owned(),
            "extensionRef",
        ),
        (
            "filters: [{type: ExternalAuth}]".to_owned(),
            "filters[0].externalAuth",
        ),
        ("timeouts: {request: soon}".to_owned(), "timeouts.request"),
    ] {
        let mut zone = zone();
        zone.put(
            ROUTE,
            &format!("{PARENT}\nrules: [{{{rule}}}, {{backendRefs: [{{name: shop, port: 80}}]}}]"),
        );
        let rules = &zone.route().rules;
        assert!(
            rules[0].is_invalid && rules[0].matches.len() == 1 && !rules[1].is_invalid,
            "{rule}"
        );
        assert!(zone.condition(ROUTE, ACCEPTED).holds());
        let message = &zone.condition(ROUTE, PARTIALLY_INVALID).message;
        assert!(
            message.starts_with("Dropped Rule") && message.contains(field),
            "{message}"
        );
    }
}

#[test]
fn error_for_host_header_names_fix() {
    let request = "RequestHeaderModifier, requestHeaderModifier";
    let response = "ResponseHeaderModifier, responseHeaderModifier";
    for (filter, edit, fix) in [
        (request, "add: [{name: Host, value: a}]", "URLRewrite"),
        (request, "remove: [Host]", "URLRewrite"),
        (response, "set: [{name: Host, value: a}]", "remove this"),
    ] {
        let filters = format!("filters: [{{type: {filter}: {{{edit}}}}}]");
        let of_backend = format!("backendRefs: [{{name: shop, port: 80, {filters}}}]");
        for rule in [filters, of_backend] {
            let mut zone = zone();
            zone.put(ROUTE, &format!("{PARENT}\nrules: [{{{rule}}}, {{}}]"));
            let message = &zone.condition(ROUTE, PARTIALLY_INVALID).message;
            assert!(message.contains(fix), "{message}");
        }
    }
}

#[test]
fn host_header_that_rule_sets_is_rewrite() {
    let filter =
        "{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: host, value: a}]}}";
    for route in [ROUTE, "GRPCRoute sales/calls"] {
        let mut zone = zone();
        zone.put(
            route,
            &format!("{PARENT}\nrules: [{{filters: [{filter}]}}]"),
        );
        assert_eq!(zone.route().rules[0].host.as_deref(), Some("a"));
    }
}

#[test]
fn header_values_are_literal() {
    let mut zone = zone();
    let filter = "{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: a, value: '%HOSTNAME% 5%'}]}}";
    zone.put(
        ROUTE,
        &format!("{PARENT}\nrules: [{{filters: [{filter}]}}]"),
    );
    assert_eq!(
        zone.route().rules[0].request.values[0].value(),
        "%%HOSTNAME%% 5%%"
    );
}

#[test]
fn denied_reference_reveals_nothing_and_follows_its_grant() {
    let mut zone = zone();
    zone.put(ROUTE, &route_to("{name: db, namespace: data, port: 80}"));
    let denied = zone.condition(ROUTE, RESOLVED_REFS).clone();
    assert_eq!(denied.reason, "RefNotPermitted");
    zone.put("BackendService data/db", SERVICE);
    assert_eq!(*zone.condition(ROUTE, RESOLVED_REFS), denied);
    assert!(zone.edge().services.is_empty());

    let grant = "from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: sales}]\nto: [{kind: Service}]";
    zone.put("ReferenceGrant data/all global", grant);
    assert_eq!(*zone.condition(ROUTE, RESOLVED_REFS), denied);
    zone.put("ReferenceGrant data/all", grant);
    assert_eq!(zone.edge().services.len(), 1);
    zone.remove("ReferenceGrant data/all");
    assert!(zone.edge().services.is_empty());
}

#[test]
fn mesh_service_of_another_namespace_needs_grant() {
    let mut zone = zone();
    let spec = route_to(&format!(
        "{{group: kuma.io, kind: MeshService, name: {MESH_SERVICE}}}"
    ));
    zone.put("HTTPRoute other/shop", &spec).put(ROUTE, &spec);
    assert_eq!(
        zone.condition("HTTPRoute other/shop", RESOLVED_REFS).reason,
        "RefNotPermitted"
    );
    assert!(zone.condition(ROUTE, RESOLVED_REFS).holds());
}

#[test]
fn endpoint_change_leaves_routes_unchanged_and_prefers_ready_endpoints() {
    let mut zone = zone();
    zone.put(ROUTE, &route_to("{name: shop, port: 80}"));
    let before = zone.listener(0).routes.clone();
    let terminating = "{address: 10.0.0.1, port: 8080, isTerminating: true}";
    for (others, expected) in [
        (", {address: 10.0.0.2, port: 8080}", "10.0.0.2"),
        ("", "10.0.0.1"),
    ] {
        let spec = format!("ports: [{{name: web, port: 80, endpoints: [{terminating}{others}]}}]");
        zone.put("BackendService sales/shop", &spec);
        let endpoints = &zone.edge().services.values().next().unwrap().endpoints;
        assert_eq!(
            Vec::from_iter(endpoints.iter().map(|each| each.address.to_string())),
            [expected]
        );
        assert!(before.ptr_eq(&zone.listener(0).routes));
    }
}

#[test]
fn backend_tls_policy_that_cannot_apply_closes_only_its_namespace() {
    let host = "group: torii.io, kind: Host, name: app.internal";
    let service = format!("group: kuma.io, kind: MeshService, name: {MESH_SERVICE}");
    let missing_ca = "caCertificateRefs: [{kind: ConfigMap, name: missing}]";
    for (target, port, trust, reason) in [
        (host, ", port: 443", missing_ca, "NoValidCACertificate"),
        (&service, "", "wellKnownCACertificates: System", "Invalid"),
    ] {
        for (id, is_closed) in [
            ("BackendTLSPolicy sales/tls", true),
            ("BackendTLSPolicy other/tls", false),
        ] {
            let mut zone = zone();
            zone.put(ROUTE, &route_to(&format!("{{{target}{port}}}")));
            let is_invalid =
                |zone: &Zone| zone.route().rules[0].backends[0].target == BackendTarget::Invalid;
            let validation = format!("validation: {{hostname: app.internal, {trust}}}");
            zone.put(id, &format!("targetRefs: [{{{target}}}]\n{validation}"));
            if is_closed {
                assert_eq!(zone.condition(id, ACCEPTED).reason, reason);
            }
            assert_eq!(is_invalid(&zone), is_closed, "{id}: {target}");
            zone.remove(id);
            assert!(!is_invalid(&zone), "{target}");
        }
    }
}

#[test]
fn invalid_backend_tls_policy_never_falls_back_to_plaintext() {
    let mut zone = zone();
    zone.put(ROUTE, &route_to("{name: shop, port: 80}"));
    let policy = "targetRefs: [{kind: Service, name: shop}]\nvalidation: {hostname: shop.example.com, caCertificateRefs: [{kind: ConfigMap, name: ca}]}";
    zone.put("BackendTLSPolicy sales/tls", policy);
    assert_eq!(
        zone.route().rules[0].backends[0].target,
        BackendTarget::Invalid
    );
    assert!(zone.edge().services.is_empty());
    assert_eq!(
        zone.condition("BackendTLSPolicy sales/tls", ACCEPTED)
            .reason,
        "NoValidCACertificate"
    );

    let ca = include_str!("../../../../zone/pipeline/tests/tls/prime256v1.crt");
    zone.put(
        "CABundle sales/ca",
        &json!({ "certificates": ca }).to_string(),
    );
    assert!(zone.edge().services.values().next().unwrap().tls.is_some());
}

#[test]
fn broken_secret_keeps_its_certificate_but_deleted_one_does_not() {
    let mut zone = Zone::default();
    let listener =
        "{name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: tls}]}}";
    zone.put("Gateway infra/edge", &format!("listeners: [{listener}]"));
    assert!(zone.edge().listeners.is_empty());
    let pair = json!({
        "certificate": include_str!("../../../../zone/pipeline/tests/tls/prime256v1.crt"),
        "key": include_str!("../../../../zone/pipeline/tests/tls/prime256v1.key"),
    });
    let [valid, broken] = [pair.to_string(), "certificate: ''".to_owned()]
        .map(|spec| object("TLSSecret infra/tls", &spec));
    assert!(needs_previous_version(&valid, &broken));
    zone.0
        .put(&broken.key, Some(&broken.clone().into()), Some(&valid.spec))
        .unwrap();
    zone.0.flush(&lookup, &|_| None);
    assert_eq!(zone.edge().listeners.len(), 1);
    let conditions = &zone.status("Gateway infra/edge").listeners[0].conditions;
    assert!(!status::find(conditions, RESOLVED_REFS).unwrap().holds());
    zone.remove("TLSSecret infra/tls");
    assert!(zone.edge().listeners.is_empty());
}

#[test]
fn http_and_grpc_routes_share_hostname() {
    let mut zone = zone();
    let spec = format!("{PARENT}\nhostnames: [a.com]");
    zone.put("GRPCRoute sales/calls 2", &spec)
        .put("HTTPRoute sales/pages 1", &spec);
    for route in ["GRPCRoute sales/calls", "HTTPRoute sales/pages"] {
        assert!(zone.condition(route, ACCEPTED).holds(), "{route}");
    }
}

#[test]
fn host_backend_needs_plain_name_and_port() {
    for (fields, reason) in [
        ("name: App.Internal, port: 3000", "ResolvedRefs"),
        ("name: 10.0.0.1, port: 3000", "ResolvedRefs"),
        ("name: 'fd00::1', port: 3000", "ResolvedRefs"),
        ("name: 'h2c://app', port: 3000", "ResolvedRefs"),
        ("name: 'h2c://unix:/run/app.sock'", "ResolvedRefs"),
        ("name: 'unix:/run/app.sock', port: 80", "BackendNotFound"),
        ("name: 'unix:@abstract'", "BackendNotFound"),
        ("name: /run/app.sock, port: 0", "BackendNotFound"),
        ("name: app, port: 0", "BackendNotFound"),
        ("name: app.internal", "BackendNotFound"),
        ("name: 'app.internal:3000', port: 3000", "BackendNotFound"),
        ("name: '*.internal', port: 3000", "BackendNotFound"),
        ("name: app, namespace: sales, port: 3000", "BackendNotFound"),
    ] {
        let mut zone = zone();
        let backend = format!("{{group: torii.io, kind: Host, {fields}}}");
        zone.put(
            ROUTE,
            &format!("{PARENT}\nrules: [{{backendRefs: [{backend}]}}]"),
        );
        assert_eq!(
            zone.condition(ROUTE, RESOLVED_REFS).reason,
            reason,
            "{fields}"
        );
    }
}

#[test]
fn status_names_invalid_hostname_and_every_missing_backend() {
    let mut zone = zone();
    let backends = "{name: shop, port: 80, filters: [{type: CORS}]}, {name: gone, port: 80}";
    let rules = format!("rules: [{{backendRefs: [{backends}]}}, {{}}]");
    let long = "a".repeat(64);
    zone.put(
        ROUTE,
        &format!("{PARENT}\nhostnames: [a.com, {long}.com]\n{rules}"),
    );
    let dropped = &zone.condition(ROUTE, PARTIALLY_INVALID).message;
    assert!(dropped.contains("spec.hostnames[1]"), "{dropped}");
    assert_eq!(
        zone.condition(ROUTE, RESOLVED_REFS).reason,
        "BackendNotFound"
    );
}

#[test]
fn listener_on_probe_port_is_refused_unless_it_is_udp() {
    let mut zone = Zone::default();
    let listeners = "{name: a, port: 9902, protocol: HTTP}, {name: b, port: 9902, protocol: UDP}";
    zone.put("Gateway infra/edge", &format!("listeners: [{listeners}]"))
        .put("HTTPRoute infra/shop", PARENT);
    let refused = &zone.status("Gateway infra/edge").listeners[0];
    let accepted = status::find(&refused.conditions, ACCEPTED).unwrap();
    assert_eq!(
        (&*accepted.reason, refused.attached_routes),
        ("PortUnavailable", 1)
    );
    let served = zone.edge().listeners.iter().map(|listener| &*listener.name);
    assert_eq!(Vec::from_iter(served), ["b"]);
}

#[test]
fn backend_tls_policy_applies_to_tls_route_only_where_tls_is_terminated() {
    let mut zone = Zone::default();
    let listeners = "{name: a, port: 1, protocol: TLS, tls: {mode: Passthrough}}, \
                     {name: b, port: 2, protocol: TLS, tls: {certificateRefs: [{name: tls}]}}";
    let pair = json!({
        "certificate": include_str!("../../../../zone/pipeline/tests/tls/prime256v1.crt"),
        "key": include_str!("../../../../zone/pipeline/tests/tls/prime256v1.key"),
    });
    let policy = "targetRefs: [{kind: Service, name: shop}]\nvalidation: {hostname: a.com, wellKnownCACertificates: System}";
    zone.put("Gateway infra/edge", &format!("listeners: [{listeners}]"))
        .put("TLSSecret infra/tls", &pair.to_string())
        .put("BackendService infra/shop", SERVICE)
        .put("BackendTLSPolicy infra/tls", policy)
        .put("TLSRoute infra/shop", &route_to("{name: shop, port: 80}"));
    let encrypts = zone.edge().listeners.iter().map(|listener| {
        let route = listener.routes.values().next().unwrap();
        let BackendTarget::Service(port) = &route.rules[0].backends[0].target else {
            panic!("{route:?}");
        };
        zone.edge().services[port].tls.is_some()
    });
    assert_eq!(Vec::from_iter(encrypts), [false, true]);
}

#[test]
fn only_global_route_falls_back_to_mesh_and_never_joins_local_gateway() {
    let mut zone = Zone::default();
    let spec = route_to("{name: cart, port: 80}");
    zone.put("Gateway infra/edge global", GATEWAY)
        .put("HTTPRoute sales/shop global", &spec);
    let in_mesh = BackendTarget::Mesh(Arc::from(MESH_SERVICE), BackendUse::Http);
    assert_eq!(zone.route().rules[0].backends[0].target, in_mesh);

    zone.put("Gateway infra/edge", GATEWAY).put(ROUTE, &spec);
    assert_eq!(
        zone.status("Gateway infra/edge global").conditions[0].reason,
        "NameTaken"
    );
    assert!(
        !zone
            .condition("HTTPRoute sales/shop global", ACCEPTED)
            .holds()
    );
    assert_eq!(
        zone.route().rules[0].backends[0].target,
        BackendTarget::Invalid
    );
}

#[test]
fn port_that_needs_tls_is_unsupported_until_it_has_policy() {
    let policy = "targetRefs: [{group: '', kind: Service, name: shop}]\nvalidation: {hostname: shop.example.com, wellKnownCACertificates: System}";
    for protocol in ["kubernetes.io/wss", "HTTPS"] {
        let mut zone = zone();
        let service = format!("ports: [{{name: web, port: 80, appProtocol: {protocol}}}]");
        zone.put("BackendService sales/shop", &service)
            .put(ROUTE, &route_to("{name: shop, port: 80}"));
        let condition = zone.condition(ROUTE, RESOLVED_REFS);
        assert_eq!(condition.reason, "UnsupportedProtocol");
        assert!(condition.message.contains("BackendTLSPolicy"));
        zone.put("BackendTLSPolicy sales/tls", policy);
        assert!(zone.condition(ROUTE, RESOLVED_REFS).holds());
    }
}

#[test]
fn routes_with_equal_statuses_share_one_copy() {
    let mut zone = zone();
    let other = "HTTPRoute sales/other";
    let spec = route_to("{name: shop, port: 80}");
    zone.put(ROUTE, &spec).put(other, &spec);
    assert!(std::ptr::eq(zone.status(ROUTE), zone.status(other)));
    zone.put(other, &route_to("{name: missing, port: 80}"));
    assert!(zone.condition(ROUTE, RESOLVED_REFS).holds());
    assert!(!zone.condition(other, RESOLVED_REFS).holds());
}

#[test]
fn undecodable_route_is_reported_and_removed() {
    let mut zone = zone();
    zone.put(ROUTE, PARENT);
    let broken = Arc::new(object(ROUTE, "rules: 1"));
    zone.0.put(&broken.key, Some(&broken), None).unwrap();
    let changes = zone.0.flush(&lookup, &|_| None);
    let [(key, reason)] = &changes.undecodable[..] else {
        panic!("{:?}", changes.undecodable);
    };
    assert!(
        *key == broken.key && reason.contains("spec.rules"),
        "{key}: {reason}"
    );
    assert!(zone.listener(0).routes.is_empty());
    assert!(!zone.0.statuses().contains_key(key));
}
