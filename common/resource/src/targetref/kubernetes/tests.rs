use crate::format::universal;
use crate::{Mode, admit};

/// Returns why a policy in the namespace `shop` is rejected, or an empty string.
fn rejection(kind: &str, target: &str, rest: &str) -> String {
    let text = format!(
        "{{apiVersion: kuma.io/v1alpha1, kind: {kind}, metadata: {{name: a, namespace: shop}}, spec: {{targetRef: {{{target}}}, {rest}}}}}"
    );
    match universal::parse(&text, "test") {
        Ok(documents) => {
            let admitted = admit(&documents[0].resource, None, &Mode::Global);
            admitted
                .err()
                .map(|all| all.to_string())
                .unwrap_or_default()
        }
        Err(error) => error.to_string(),
    }
}

#[test]
fn policy_is_rejected_unless_it_can_apply_to_its_target() {
    let to = |target: &str, conf: &str| {
        format!("to: [{{targetRef: {{kind: {target}}}, default: {{{conf}}}}}]")
    };
    let request = "http: {requestTimeout: 1s}";
    let connect = "connectionTimeout: 1s";
    let gateway = "kind: Gateway, name: edge";
    let route = "kind: HTTPRoute, name: app";
    let listener = "kind: Gateway, name: edge, sectionName: https";
    let shared = "kind: Gateway, name: edge, namespace: infra";
    let rules = format!("rules: [{{default: {{{request}}}}}]");
    #[rustfmt::skip]
    let cases = [
        ("MeshTimeout", gateway, to("Mesh", connect), ""),
        ("MeshTimeout", listener, to("Mesh", request), ""),
        ("MeshTimeout", listener, rules.clone(), ""),
        ("MeshTimeout", listener, to("Mesh", connect), "spec.to[0].default.connectionTimeout"),
        ("MeshTimeout", route, to("Mesh", request), ""),
        ("MeshTimeout", route, rules, "spec.rules"),
        ("MeshTimeout", route, to("Service, name: app", request), "spec.to[0].targetRef.kind"),
        ("MeshTimeout", route, to("Mesh", "http: {requestTimeout: 1s, requestHeadersTimeout: 1s}"), "spec.to[0].default.http.requestHeadersTimeout"),
        ("MeshTimeout", "kind: HTTPRoute, name: app, namespace: bank", to("Mesh", request), "spec.targetRef.namespace"),
        ("MeshTimeout", shared, to("Mesh", request), "spec.targetRef.namespace"),
        ("MeshTimeout", shared, to("Service, name: app", request), ""),
        ("MeshTimeout", shared, to("Service, name: app, namespace: bank", request), "spec.targetRef.namespace"),
        ("MeshTimeout", "kind: Mesh", to("Service, name: app, sectionName: http", request), "spec.to[0].targetRef.sectionName"),
        ("MeshTimeout", "kind: Mesh", to("Service, name: app_shop_svc_80", request), "spec.to[0].targetRef.name"),
        ("MeshTimeout", "kind: Mesh", to("HTTPRoute, name: app", request), "only the top-level targetRef"),
        ("MeshRateLimit", route, to("Mesh", "local: {tcp: {disabled: true}}"), "spec.to[0].default.local.tcp"),
        ("MeshRetry", route, to("Mesh", "tcp: {maxConnectAttempt: 1}"), "spec.to[0].default.tcp"),
        ("MeshAccessLog", route, to("Mesh", "backends: []"), "only the top-level targetRef"),
        ("MeshCircuitBreaker", listener, to("Mesh", "connectionLimits: {maxRetries: 1}"), "spec.targetRef.sectionName"),
        ("MeshLoadBalancingStrategy", gateway, to("Service, name: app", "loadBalancer: {type: Random}"), ""),
        ("MeshLoadBalancingStrategy", shared, to("Service, name: app", "loadBalancer: {type: RingHash, ringHash: {minRingSize: 65538}}"), "minRingSize"),
        ("MeshHealthCheck", shared, to("Service, name: app", "interval: 99ms, http: {}"), "spec.to[0].default.interval"),
        ("MeshCircuitBreaker", shared, to("Service, name: app", "outlierDetection: {interval: 99ms, detectors: {totalFailures: {}}}"), "outlierDetection.interval"),
        ("MeshLoadBalancingStrategy", shared, to("Service, name: app", "loadBalancer: {type: LeastRequest, leastRequest: {choiceCount: 101}}"), "choiceCount"),
        ("MeshRetry", route, to("Mesh", "http: {numRetries: 1, hostSelectionMaxAttempts: 100}"), ""),
        ("MeshRetry", route, to("Mesh", "http: {numRetries: 1, hostSelectionMaxAttempts: 101}"), "hostSelectionMaxAttempts"),
        ("MeshTCPRoute", gateway, "to: []".to_owned(), "only the routes of Gateway API"),
    ];
    for (kind, target, rest, expected) in cases {
        let found = rejection(kind, target, &rest);
        assert!(
            found.contains(expected) && found.is_empty() == expected.is_empty(),
            "{kind} {target} {rest}: {found:?}"
        );
    }
}
