//! Users cannot grant what they do not have: roles, bindings, tokens and signing keys.

use serde_json::{Value, json};

use super::{User, detail, role_for, with_teams};

fn binding(name: &str, role: &str, scope: &str) -> String {
    format!(
        "{{type: AccessRoleBinding, name: {name}, subjects: [{{type: User, name: {name}}}], roles: [{role}], scope: {{{scope}}}}}"
    )
}

#[tokio::test]
async fn user_can_grant_only_own_permissions() {
    let fixture = with_teams().await;
    let rules = "[{access: [CREATE, UPDATE, DELETE], types: [AccessRole, AccessRoleBinding]}]";
    User::admin(&fixture)
        .applies(&role_for("lead", rules))
        .await;
    let lead = User::new(&fixture, "lead", &["team-blog"]);
    let narrower = "namespaces: [blog], hostnames: [a.blog.example.com]";
    // With fewer hostnames, the two would divide the namespace.
    let same = "namespaces: [blog], hostnames: [blog.example.com, '*.blog.example.com']";
    lead.applies(&binding("intern", "route-editor", same)).await;
    for (role, scope) in [
        ("route-editor", ""),
        ("route-editor", "hostnames: [blog.example.com]"),
        (
            "route-editor",
            "namespaces: [blog], hostnames: ['*.example.com']",
        ),
        (
            "route-editor",
            "namespaces: [blog, shop], hostnames: [blog.example.com]",
        ),
        ("viewer", narrower),
        ("admin", narrower),
        ("admin", ""),
        ("later", narrower),
    ] {
        lead.is_denied(&binding("intern", role, scope)).await;
    }
    let own_rule =
        "{access: [READ], types: [HTTPRoute], namespaces: [blog], hostnames: [blog.example.com]}";
    lead.applies(&role_for("reader", &format!("[{own_rule}]")))
        .await;
    for rule in [
        "{access: [READ], types: [Secret]}",
        "{access: [ADMINISTER]}",
        "{access: [GENERATE_USER_TOKEN]}",
    ] {
        lead.is_denied(&format!(
            "{{type: AccessRole, name: reader, rules: [{own_rule}, {rule}]}}"
        ))
        .await;
    }
    // These would take away, or bring back, what the user does not have.
    lead.is_denied("{type: AccessRole, name: admin, rules: []}")
        .await;
    for name in ["shop", "default"] {
        let deleted = lead
            .call("DELETE", &format!("/accessrolebindings/{name}"), None)
            .await;
        assert_eq!(deleted.status, 403, "{name}");
    }
}

#[tokio::test]
async fn last_admin_cannot_be_removed_even_by_two_at_once() {
    let fixture = with_teams().await;
    let admins = [binding("ann", "admin", ""), binding("ben", "admin", "")].join("\n---\n");
    let ann = User::new(&fixture, "ann", &[]);
    let ben = User::new(&fixture, "ben", &[]);
    for _ in 0..5 {
        User::admin(&fixture).applies(&admins).await;
        let (first, second) = tokio::join!(
            ann.call("DELETE", "/accessrolebindings/ann", None),
            ben.call("DELETE", "/accessrolebindings/ben", None)
        );
        let mut statuses = [first.status, second.status];
        statuses.sort();
        assert_eq!(statuses, [200, 400]);
    }
    User::admin(&fixture).applies(&admins).await;
    assert_eq!(
        ann.call("DELETE", "/accessrolebindings/ben", None)
            .await
            .status,
        200
    );
    for change in [
        &*binding("ann", "admin", "mesh: default"),
        "{type: AccessRole, name: admin, rules: []}",
    ] {
        let refused = ann.apply(change).await;
        assert!(
            refused.status == 400 && refused.text().contains("last admin"),
            "{}",
            refused.text()
        );
    }
    // The admin group is the way back in.
    assert_eq!(fixture.delete("/accessrolebindings/ann").await.status, 200);
    assert_eq!(ann.get("/meshes").await.status, 403);
}

#[tokio::test]
async fn token_allows_no_more_than_its_issuer_has() {
    let fixture = with_teams().await;
    let rules = "[{access: [GENERATE_USER_TOKEN], names: ['blog-*']}, {access: [GENERATE_ZONE_TOKEN]}, {access: [GENERATE_DATAPLANE_TOKEN], mesh: default}]";
    let documents = [role_for("lead", rules), binding("blog-boss", "admin", "")];
    User::admin(&fixture)
        .applies(&documents.join("\n---\n"))
        .await;
    let lead = User::new(&fixture, "lead", &["team-blog"]);
    let user = |name: &str, groups: Value, lifetime: &str| {
        (
            "user",
            json!({"name": name, "groups": groups, "validFor": lifetime}),
        )
    };
    let proxy = |mesh: &str, role: &str| {
        (
            "dataplane",
            json!({"name": "a", "mesh": mesh, "type": role}),
        )
    };
    for ((kind, body), status) in [
        (user("blog-ci", json!(["team-blog"]), "10m"), 200),
        (user("blog-ci", json!(["team-blog"]), "24h"), 403),
        (user("blog-ci", json!(["team-shop"]), "10m"), 403),
        (user("blog-ci", json!(["mesh-system:admin"]), "10m"), 403),
        (user("blog-ci", json!(["bound-later"]), "10m"), 403),
        (user("blog-boss", json!([]), "10m"), 403),
        (user("ceo", json!([]), "10m"), 403),
        (proxy("default", "sidecar"), 200),
        (proxy("other", "sidecar"), 403),
        (proxy("default", "builtin-gateway"), 403),
        (proxy("default", ""), 403),
        (("zone", json!({"zone": "east", "scope": ["cp"]})), 403),
    ] {
        let response = lead
            .call("POST", &format!("/tokens/{kind}"), Some(&body.to_string()))
            .await;
        assert_eq!(response.status, status, "{body}: {}", response.text());
    }
    for path in ["/torii/tokens/revoke", "/torii/tokens/keys"] {
        assert_eq!(
            lead.call("POST", path, Some("{}")).await.status,
            403,
            "{path}"
        );
    }
}

#[tokio::test]
async fn signing_keys_need_admin_whatever_rule_covers_secrets() {
    let fixture = with_teams().await;
    let rules = "[{access: [READ, CREATE, UPDATE, DELETE], types: ['*']}]";
    User::admin(&fixture).applies(&role_for("pat", rules)).await;
    let pat = User::new(&fixture, "pat", &[]);
    let secret = |name: &str| format!("{{type: Secret, mesh: default, name: {name}, data: YQ==}}");
    pat.applies(&secret("site")).await;
    assert_eq!(pat.get("/secrets").await.json()["total"], 1);
    let key = "dataplane-token-signing-key-default-1";
    for path in [
        &*format!("/meshes/default/secrets/{key}"),
        "/globalsecrets/user-token-signing-key-1",
    ] {
        for method in ["GET", "DELETE"] {
            let response = pat.call(method, path, None).await;
            assert!(detail(&response).contains("ADMINISTER"), "{method} {path}");
        }
    }
    for name in [
        "dataplane-token-signing-key-default-2",
        "default.ca-builtin-key-a",
    ] {
        pat.is_denied(&secret(name)).await;
    }
    pat.is_denied("{type: GlobalSecret, name: a, data: YQ==}")
        .await;
    let history = pat.get("/torii/changes/1").await;
    assert!(
        !history.text().contains("signing-key"),
        "{}",
        history.text()
    );
    pat.is_denied(&format!(
        "{{type: ExternalService, mesh: default, name: e, tags: {{kuma.io/service: e}}, networking: {{address: 'a.com:443', tls: {{clientKey: {{secret: {key}}}}}}}}}"
    ))
    .await;
}

#[tokio::test]
async fn rule_for_tokens_of_named_service_needs_its_keys_to_be_granted() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let lead = User::new(&fixture, "lead", &[]);
    let any = "{access: [GENERATE_DATAPLANE_TOKEN]}";
    let named = "{access: [GENERATE_DATAPLANE_TOKEN], mesh: default, when: [{dpToken: {tags: [{name: kuma.io/service, value: edge}]}}]}";
    let with_keys = format!(
        "{any}, {{access: [USE], mesh: default}}, {{access: [USE], types: [TLSSecret, OpaqueSecret]}}"
    );
    let roles = "{access: [CREATE, UPDATE], types: [AccessRole, AccessRoleBinding]}";
    let granted = role_for("ci", &format!("[{named}]"));
    for (rules, status) in [(any, 403), (named, 200), (&*with_keys, 200)] {
        admin
            .applies(&role_for("lead", &format!("[{roles}, {rules}]")))
            .await;
        let response = lead.apply(&granted).await;
        assert_eq!(response.status, status, "{rules}: {}", response.text());
    }
}

#[tokio::test]
async fn only_admin_issues_token_of_zone_control_plane() {
    let fixture = with_teams().await;
    let rules = "[{access: [GENERATE_ZONE_TOKEN, GENERATE_ZONE_CP_TOKEN, USE]}]";
    let documents = [role_for("pat", rules), binding("ann", "admin", "")];
    let applied = User::admin(&fixture)
        .apply(&documents.join("\n---\n"))
        .await;
    assert!(
        applied.text().contains("has no effect"),
        "{}",
        applied.text()
    );
    for (user, scope, status) in [
        ("pat", json!(["ingress", "egress"]), 200),
        ("pat", json!(["cp"]), 403),
        ("pat", json!(["ingress", "cp"]), 403),
        ("ann", json!(["cp"]), 200),
    ] {
        let body = json!({"zone": "east", "scope": scope}).to_string();
        let user = User::new(&fixture, user, &[]);
        let response = user.call("POST", "/tokens/zone", Some(&body)).await;
        assert_eq!(response.status, status, "{body}: {}", response.text());
        assert_eq!(response.text().contains("ADMINISTER"), status == 403);
    }
}
