//! Who may write edge policies, and how they are checked against their data.

use torii_resource::edge::is_tenant;

use super::{User, role_for, with_teams};

fn limit(name: &str, target: &str) -> String {
    format!(
        "{{type: BodyLimitPolicy, name: {name}, spec: {{targetRefs: [{{kind: {target}, name: www}}], maxRequestSize: 1Mi}}}}"
    )
}

const API_KEYS: &str = "{type: AuthenticationPolicy, name: keys.blog, spec: {apiKey: {secretRef: {name: keys}, from: [{header: x-key}]}}}";

fn keys(second: &str) -> String {
    format!("{{type: OpaqueSecret, name: keys.blog, spec: {{data: {{a: hunter2, b: {second}}}}}}}")
}

#[tokio::test]
async fn route_with_host_backend_is_marked_if_a_tenant_wrote_it() {
    let fixture = with_teams().await;
    let route = "{type: HTTPRoute, name: www.blog, spec: {parentRefs: [{name: edge}], hostnames: [blog.example.com],
      rules: [{backendRefs: [{group: torii.io, kind: Host, name: app.internal, port: 80}]}]}}";
    let is_labeled = || is_tenant(&fixture.stored("HTTPRoute", "", "www.blog").unwrap());
    User::admin(&fixture).applies(route).await;
    assert!(!is_labeled());
    let bo = User::new(&fixture, "bo", &["team-blog"]);
    bo.applies(route).await;
    assert!(!is_labeled());
    let other = route.replace("app.internal", "db.internal");
    bo.applies(&other).await;
    assert!(is_labeled());

    let admin = User::admin(&fixture);
    admin.applies(&other.replace("80}", "80, weight: 2}")).await;
    assert!(is_labeled());
    admin.applies(route).await;
    assert!(!is_labeled());

    for invalid in ["'http://app'", "0.0.0.0", "app, namespace: blog"] {
        let response = admin.apply(&route.replace("app.internal", invalid)).await;
        assert!(response.text().contains("a Host needs"), "{invalid}");
    }
}

#[tokio::test]
async fn route_editor_writes_policies_of_routes_as_a_tenant() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let bo = User::new(&fixture, "bo", &["team-blog"]);
    let is_labeled = |name| is_tenant(&fixture.stored("BodyLimitPolicy", "", name).unwrap());
    let blog_limit = limit("own.blog", "HTTPRoute");
    assert!(
        bo.dry_run(&blog_limit)
            .await
            .text()
            .contains("torii.io/tenant")
    );
    let response = bo.apply(&blog_limit).await;
    assert!(
        response.text().contains("HTTPRoute www.blog is not found"),
        "{}",
        response.text()
    );
    assert!(is_labeled("own.blog"));
    bo.is_denied(&limit("own.shop", "HTTPRoute")).await;
    assert!(bo.is_denied(API_KEYS).await.contains("USE"));

    // The policies of a gateway belong to those who may change the gateway.
    assert!(
        bo.is_denied(&limit("all.blog", "Gateway"))
            .await
            .contains("type Gateway")
    );
    for target in ["Gateway", "MeshGateway"] {
        admin.applies(&limit("all.blog", target)).await;
        assert!(!is_labeled("all.blog"));
        bo.is_denied(&limit("all.blog", "HTTPRoute")).await;
        let response = bo.call("DELETE", "/bodylimitpolicies/all.blog", None).await;
        assert_eq!(response.status, 403);
    }
}

#[tokio::test]
async fn ordering_a_certificate_needs_the_right_to_write_its_secret() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let cy = User::new(&fixture, "cy", &[]);
    let certificate = "{type: ACMECertificate, name: www.blog, spec: {dnsNames: [a.example.com], secretName: tls, acceptTerms: true}}";
    let set = "{type: ListenerSet, name: www.blog, spec: {parentRef: {name: edge}, listeners: [{name: a, port: 443, protocol: HTTPS, hostname: a.example.com, tls: {certificateRefs: [{name: tls}], options: {torii.io/acme: letsencrypt}}}]}}";
    let role = |secrets: &str| {
        let certificate_rule =
            "{access: [CREATE, UPDATE], types: [ACMECertificate, ListenerSet], namespaces: [blog]}";
        role_for(
            "cy",
            &format!(
                "[{certificate_rule}, {{access: [{secrets}], types: [TLSSecret], namespaces: [blog]}}]"
            ),
        )
    };
    for (kind, yaml) in [("ACMECertificate", certificate), ("ListenerSet", set)] {
        admin.applies(&role("USE")).await;
        assert!(cy.is_denied(yaml).await.contains("type TLSSecret"));
        admin.applies(&role("CREATE, UPDATE")).await;
        cy.applies(yaml).await;
        assert!(is_tenant(&fixture.stored(kind, "", "www.blog").unwrap()));
    }
    cy.is_denied(&certificate.replace("secretName", "mesh: default, secretName"))
        .await;
    let response = admin
        .apply("{type: ACMEStatus, name: www.blog, spec: {}}")
        .await;
    assert_eq!(response.status, 405, "{}", response.text());
}

#[tokio::test]
async fn duplicate_api_key_is_rejected_in_any_order_without_quoting_it() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let is_rejected = async |yaml: &str, field: &str| {
        let response = admin.apply(yaml).await;
        let text = response.text();
        assert_eq!(response.status, 400, "{text}");
        assert!(
            text.contains(field) && text.contains("same key") && !text.contains("hunter2"),
            "{text}"
        );
    };
    let bad = keys("hunter2");
    let good = keys("other");
    is_rejected(&format!("{bad}\n---\n{API_KEYS}"), "spec.apiKey.secretRef").await;
    admin.applies(&bad).await;
    is_rejected(API_KEYS, "spec.apiKey.secretRef").await;
    admin.applies(&format!("{API_KEYS}\n---\n{good}")).await;
    is_rejected(&bad, "spec.data").await;
}

#[tokio::test]
async fn policy_of_route_with_another_hostname_is_out_of_reach() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let bo = User::new(&fixture, "bo", &["team-blog"]);
    let filter = "rules: [{filters: [{type: ExtensionRef, extensionRef: {group: torii.io, kind: BodyLimitPolicy, name: named}}], ";
    admin
        .applies(&super::http_route("www.blog", "www.example.com").replace("rules: [{", filter))
        .await;
    let named = "{type: BodyLimitPolicy, name: named.blog, spec: {maxRequestSize: 1Mi}}";
    for (name, policy) in [
        ("own.blog", &*limit("own.blog", "HTTPRoute")),
        ("named.blog", named),
    ] {
        bo.is_denied(policy).await;
        admin.applies(policy).await;
        let response = bo
            .call("DELETE", &format!("/bodylimitpolicies/{name}"), None)
            .await;
        assert_eq!(response.status, 403);
    }
}

#[tokio::test]
async fn tenant_cannot_log_to_file() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let rules = "[{access: [CREATE, UPDATE], types: [Gateway, ClientTrafficPolicy, HealthCheck, MeshAccessLog, MeshHealthCheck]}]";
    admin.applies(&role_for("cy", rules)).await;
    let cy = User::new(&fixture, "cy", &[]);
    for to_stdout in [
        "{type: ClientTrafficPolicy, name: log.blog, spec: {targetRefs: [{kind: Gateway, name: edge}], accessLog: {path: /dev/stdout}}}",
        "{type: MeshAccessLog, mesh: default, name: log, spec: {to: [{targetRef: {kind: Mesh}, default: {backends: [{type: File, file: {path: /dev/stdout}}]}}]}}",
        "{type: MeshHealthCheck, mesh: default, name: log, spec: {to: [{targetRef: {kind: Mesh}, default: {eventLogPath: /dev/stdout, tcp: {}}}]}}",
        "{type: HealthCheck, mesh: default, name: log, sources: [{match: {kuma.io/service: a}}], destinations: [{match: {kuma.io/service: b}}],
          conf: {interval: 9s, timeout: 9s, unhealthyThreshold: 1, healthyThreshold: 1, eventLogPath: /dev/stdout, tcp: {}}}",
    ] {
        let to_file = to_stdout.replace("/dev/stdout", "/tmp/access.log");
        let response = cy.apply(&to_file).await;
        let text = response.text();
        assert!(text.contains("a tenant may not write"), "{text}");
        admin.applies(&to_file).await;
        cy.applies(to_stdout).await;
    }
}
