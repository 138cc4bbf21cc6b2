//! Edge policies that a tenant writes with `kubectl` alone.

use super::fixture::{gateway, route, route_field};
use crate::fixture::{Fixture, condition};
use crate::webhooks::start_with_webhooks;

const TENANT_KINDS: &str = include_str!("../../../../../deploy/helm/torii/files/tenant-kinds.yaml");

fn policy(kind: &str, name: &str, target: &str, rest: &str) -> String {
    format!(
        "---
{{ apiVersion: torii.io/v1alpha1, kind: {kind}, metadata: {{ name: {name}, namespace: default }},
  spec: {{ targetRefs: [{target}], {rest} }} }}
"
    )
}

fn ancestor_field(policy: &str, kind: &str, field: &str) -> String {
    format!(
        "get {policy} -o jsonpath={{.status.ancestors[*].conditions[?(@.type=='{kind}')].{field}}}"
    )
}

/// Gives the user `dev` the chart's tenant role in the namespace `default`.
fn bind_tenant_role(fixture: &Fixture) {
    let kinds: std::collections::BTreeMap<String, Vec<String>> =
        serde_saphyr::from_str(TENANT_KINDS).unwrap();
    let resources = kinds
        .iter()
        .flat_map(|(group, plurals)| {
            plurals
                .iter()
                .map(move |plural| format!("{plural}.{group}"))
        })
        .collect::<Vec<_>>()
        .join(",");
    fixture.run(&format!(
        "create role tenant --verb=get,create,patch --resource={resources}"
    ));
    fixture.run("create rolebinding tenant --role=tenant --user=dev");
}

/// Case 29 of the edge policies.
#[test]
#[ignore = "needs Kubernetes, Envoy, Go"]
fn policies_are_enforced_and_report_their_status() {
    let mut fixture = Fixture::new(47);
    fixture.install_gateway_api("v1.7.1");
    fixture.start_zone();
    start_with_webhooks(&mut fixture);
    fixture.apply_class("torii");
    let https =
        "{ name: https, port: 8443, protocol: HTTPS, tls: { certificateRefs: [{ name: site }] } }";
    fixture.apply(&gateway("edge", "torii", https));
    fixture.start_gateway_proxy();
    bind_tenant_role(&fixture);
    let try_apply = |manifests: &str| fixture.kubectl("apply --as=dev -f -", manifests);
    let apply = |manifests: &str| drop(try_apply(manifests).unwrap());
    let wait_for_reason = |policy: &str, reason: &str| {
        fixture.wait_for_output(&ancestor_field(policy, "Accepted", "reason"), reason);
    };
    let web = "{ kind: HTTPRoute, name: web }";

    // A policy waits for its target, and gets only the entry of the Secret that it names.
    let users = "ann:$2y$05$c4WoMPo3SXsafkva.HHa6uXQZWr7oboPiC2bT/r7q1BB8I2s0BRqC";
    fixture.run(&format!(
        "create secret generic staff --from-literal=users={users} --from-literal=unused=x"
    ));
    let basic = "basic: { secretRef: { name: staff, key: users } }";
    apply(&policy("AuthenticationPolicy", "first", web, basic));
    wait_for_reason("authenticationpolicy first", "TargetNotFound");
    apply(&route("default/web", "edge"));
    wait_for_reason("authenticationpolicy first", "Accepted");
    fixture.wait_for_response("web", "/plain", 401);
    let stored = fixture
        .zone("get opaquesecret staff.default -o json", "")
        .unwrap();
    assert!(
        stored.contains("users") && !stored.contains("unused"),
        "{stored}"
    );
    let affected = route_field("web", "torii.io/AuthenticationPolicyAffected", "status");
    fixture.wait_for_output(&affected, "True");

    apply(&policy("AuthenticationPolicy", "second", web, "none: {}"));
    wait_for_reason("authenticationpolicy second", "Conflicted");
    let table = fixture.run("get authenticationpolicy second --no-headers");
    let columns: Vec<_> = table.split_whitespace().take(4).collect();
    assert_eq!(columns, ["second", "web", "False", "Conflicted"]);

    let filter = "{ type: ExtensionRef, extensionRef: { group: torii.io, kind: AuthorizationPolicy, name: late } }";
    apply(&route("default/named", "edge").replace("filters: [", &format!("filters: [{filter}, ")));
    fixture.wait_for_response("named", "/plain", 500);
    apply(&policy(
        "AuthorizationPolicy",
        "late",
        "",
        "sourceIPs: { allow: [192.0.2.0/24] }",
    ));
    fixture.wait_for_response("named", "/plain", 403);

    let edge = "{ kind: Gateway, name: edge }";
    apply(&policy("ClientTrafficPolicy", "quic", edge, "http3: {}"));
    let ports = "get service edge-torii -o jsonpath={.spec.ports[*].name}";
    fixture.wait_for_output(ports, "tcp-8080 tcp-8443 udp-8443");
    apply(&policy(
        "BodyLimitPolicy",
        "unused",
        "",
        "maxRequestSize: 1Mi",
    ));
    fixture.wait_for_output(
        &condition("bodylimitpolicy unused", "Accepted", "status"),
        "True",
    );

    let programmed = ancestor_field("authenticationpolicy first", "Programmed", "status");
    fixture.wait_for_output(&programmed, "True");
    fixture.run("delete authenticationpolicies --all");
    fixture.wait_for_response("web", "/plain", 302);
    fixture.wait_for_output(&affected, "");
    fixture.wait_for(
        || fixture.zone("get opaquesecrets", ""),
        |list| !list.contains("staff"),
    );

    // The webhook keeps an open route from taking protected requests, unless it confirms that.
    let office = "sourceIPs: { allow: [192.0.2.0/24] }";
    apply(&policy("AuthorizationPolicy", "guard", web, office));
    fixture.wait_for_response("web", "/plain", 403);
    let narrower = route("default/web", "edge")
        .replacen("name: web", "name: help", 1)
        .replace("/plain", "/plain/help")
        .replace("/backend", "/backend/help");
    let refusal = fixture.kubectl("apply -f -", &narrower).unwrap_err();
    let annotation = "torii.io/allow-unprotected=guard.default:/backend/help";
    assert!(refusal.contains(annotation), "{refusal}");
    let confirmed = "name: help, annotations: { torii.io/allow-unprotected: guard.default }";
    fixture.apply(&narrower.replacen("name: help", confirmed, 1));
    fixture.run("delete httproute/help authorizationpolicy/guard");
    fixture.wait_for_response("web", "/plain", 302);

    // Only a route of Torii must have the syntax of RE2.
    let unsupported = |parent: &str| {
        let matches = "[{ path: { type: RegularExpression, value: '/a(?!b)' } }]";
        format!(
            "{{ apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {{ name: other }}, spec: {{ parentRefs: [{{ name: {parent} }}], rules: [{{ matches: {matches} }}] }} }}"
        )
    };
    let dry_run = |parent| {
        fixture.kubectl(
            "apply --dry-run=server -f -",
            &format!("---\n{}", unsupported(parent)),
        )
    };
    let refusal = dry_run("edge").unwrap_err();
    assert!(refusal.contains("matches[0].path.value"), "{refusal}");
    dry_run("of-another-controller").unwrap();

    // A misspelled field is refused. Without the webhook it is kept, and closes the route.
    let misspelled = policy(
        "AuthorizationPolicy",
        "typo",
        web,
        "sourceIPs: { allow: [0.0.0.0/0], denied: [127.0.0.0/8] }",
    );
    let refusal = try_apply(&misspelled).unwrap_err();
    assert!(refusal.contains("sourceIPs.denied"), "{refusal}");
    fixture.run("delete validatingwebhookconfiguration torii-kube");
    fixture.wait_for(|| try_apply(&misspelled), |_| true);
    wait_for_reason("authorizationpolicy typo", "Invalid");
    fixture.wait_for_response("web", "/plain", 500);

    // Kuma's kinds are written to the global control plane, and so is a policy for one, before it.
    let target = "{ kind: MeshGateway, name: kuma }";
    let limit = policy("BodyLimitPolicy", "kuma", target, "maxRequestSize: 1Mi");
    let limit = limit.replace("namespace: default", "namespace: torii-system");
    fixture.apply(&(limit + &crate::fixture::gateway("kuma", 8081, "")));
    fixture.wait_for_output(&condition("meshgateway kuma", "Accepted", "status"), "True");
    let stored = fixture
        .global("get bodylimitpolicy kuma.torii-system -o json", "")
        .unwrap();
    assert!(!stored.contains("torii.io/tenant"), "{stored}");
    wait_for_reason("bodylimitpolicy kuma -n torii-system", "Accepted");
}

#[test]
#[ignore = "needs Kubernetes, Envoy, Go"]
fn lost_target_closes_its_requests_and_lost_class_closes_none() {
    let mut fixture = Fixture::with_gateway_api(48);
    fixture.start_gateway_proxy();
    let admin = |name: &str| {
        let document =
            route("default/web", "edge").replacen("name: web", &format!("name: {name}"), 1);
        document
            .replace("/plain", &format!("/{name}"))
            .replace("/backend", "/backend/admin")
    };
    let office = |target: &str| {
        let target = format!("{{ kind: HTTPRoute, name: {target} }}");
        policy(
            "AuthorizationPolicy",
            "office",
            &target,
            "sourceIPs: { allow: [192.0.2.0/24] }",
        )
    };
    // Without an endpoint, an open request gets 503.
    fixture.run("create service clusterip web --tcp=80");
    fixture.apply(&(office("admin") + &admin("admin") + &route("default/web", "edge")));
    fixture.wait_for_response("web", "/backend", 503);
    fixture.wait_for_response("web", "/backend/admin", 403);

    fixture.apply(&admin("renamed"));
    fixture.run("delete httproute admin");
    fixture.wait_for_response("web", "/backend/admin", 500);
    fixture.wait_for_response("web", "/backend", 503);
    let reasons = ancestor_field("authorizationpolicy office", "Accepted", "reason");
    for command in [&reasons, "get events --field-selector=type=Warning"] {
        fixture.wait_for(
            || fixture.kubectl(command, ""),
            |output| output.contains("RequestsClosed"),
        );
    }
    fixture.apply(&office("renamed"));
    fixture.wait_for_response("web", "/backend/admin", 403);

    fixture.run("delete gatewayclass torii");
    fixture.wait_for_output(&condition("gateway edge", "Accepted", "status"), "False");
    fixture.run("delete httproute renamed");
    fixture.wait_for_response("web", "/backend/admin", 500);
    fixture.run("label authorizationpolicy office torii.io/allow-unprotected=ticket-1");
    fixture.wait_for_response("web", "/backend/admin", 503);
    fixture.run("delete gateway edge");
    fixture.wait_for(
        || fixture.zone("get gatewayclasses -o json", ""),
        |output| !output.contains("\"torii\""),
    );
}
