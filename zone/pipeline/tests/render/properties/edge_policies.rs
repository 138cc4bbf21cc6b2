//! Generates edge policies for the MeshGateways and routes of the other generators, and what they read.

use proptest::prelude::*;
use proptest::sample::select;

const TARGETS: [&str; 6] = [
    "{kind: MeshGateway, name: mg-a}",
    "{kind: MeshGateway, name: mg-a, tags: {t: x}}",
    "{kind: MeshGateway, name: mg-a, tags: {t: y}}, {kind: MeshGateway, name: mg-b}",
    "{kind: MeshGatewayRoute, name: r-a}",
    "{kind: MeshGatewayRoute, name: r-b}, {kind: MeshHTTPRoute, name: r-b}",
    "{kind: MeshHTTPRoute, name: r-a}",
];

const POLICIES: [(&str, &str); 17] = [
    (
        "AuthenticationPolicy",
        "apiKey: {secretRef: {name: data}}, overridable: true",
    ),
    ("AuthenticationPolicy", "basic: {secretRef: {name: data}}"),
    ("AuthenticationPolicy", "none: {}"),
    ("AuthorizationPolicy", "sourceIPs: {allow: [10.0.0.0/8]}"),
    (
        "AuthorizationPolicy",
        "external: {backendRef: {group: kuma.io, kind: MeshService, name: svc-a}}",
    ),
    (
        "AuthorizationPolicy",
        "external: {backendRef: {group: kuma.io, kind: MeshService, name: svc-b}}",
    ),
    ("BodyLimitPolicy", "maxRequestSize: 1Ki"),
    (
        "ClientTrafficPolicy",
        "clientAddress: {trustedSources: [10.0.0.0/8]}, http3: {}",
    ),
    (
        "ClientTrafficPolicy",
        "clientAddress: {trustedSources: [10.0.0.1], proxyProtocol: true}",
    ),
    ("CompressionPolicy", "encodings: [br]"),
    ("CORSPolicy", "allowOrigins: ['*']"),
    (
        "ErrorPagePolicy",
        "pages: [{statuses: [404], body: {configMapRef: {name: data}}}], maintenance: {}",
    ),
    ("GlobalTrafficPolicy", "health: {}"),
    (
        "GlobalTrafficPolicy",
        "health: {hosts: [{hostname: '*', requires: [/a, /b]}]}",
    ),
    ("HTTPRouteFilter", "directResponse: {}"),
    ("RateLimitPolicy", "requests: 1, interval: 1s"),
    ("SessionPersistencePolicy", "sameSite: Strict"),
];

pub(super) fn document() -> impl Strategy<Value = String> {
    let policy = (select(&POLICIES[..]), "[ab]", select(&TARGETS[..])).prop_map(
        |((kind, fields), name, targets)| {
            format!(
                "{{type: {kind}, name: {name}.ns, spec: {{targetRefs: [{targets}], {fields}}}}}"
            )
        },
    );
    let data = ("OpaqueSecret|ConfigMapData", "[ab]").prop_map(|(kind, value)| {
        format!("{{type: {kind}, name: data.ns, spec: {{data: {{a: {value}}}}}}}")
    });
    prop_oneof![5 => policy, 1 => data]
}
