//! Roles in the format of Kong Mesh: their conditions hold, and what cannot be honored is rejected.

use serde_json::json;

use super::{User, role_for, with_teams};

#[tokio::test]
async fn when_limits_targets_selectors_and_tokens() {
    let fixture = with_teams().await;
    let rules = "[
      {mesh: '*', types: [MeshTimeout], access: [CREATE, UPDATE], when: [
        {targetRef: {kind: MeshService, name: api}},
        {targetRef: {kind: Mesh}, to: {targetRef: {kind: MeshService, name: api}}}]},
      {mesh: default, types: [TrafficPermission], access: [CREATE, UPDATE], when: [{destinations: {match: {kuma.io/service: api}}}]},
      {mesh: default, access: [GENERATE_DATAPLANE_TOKEN], when: [{dpToken: {tags: [{name: kuma.io/service, value: api}]}}, {dpToken: {tags: [{name: team, value: a}]}}]}]";
    User::admin(&fixture).applies(&role_for("kim", rules)).await;
    let kim = User::new(&fixture, "kim", &[]);
    let mesh = "{kind: Mesh}";
    let api = "{kind: MeshService, name: api}";
    let web = "{kind: MeshService, name: web}";
    let timeout = |target: &str, to: &[&str]| {
        let to = to
            .iter()
            .map(|to| format!("{{targetRef: {to}, default: {{idleTimeout: 1s}}}}"))
            .collect::<Vec<_>>()
            .join(", ");
        format!(
            "{{type: MeshTimeout, mesh: default, name: t, spec: {{targetRef: {target}, to: [{to}]}}}}"
        )
    };
    kim.applies(&timeout(api, &[web])).await;
    kim.applies(&timeout(mesh, &[api])).await;
    kim.is_denied(&timeout(mesh, &[api, web])).await;
    kim.is_denied(&timeout(web, &[api])).await;
    kim.is_denied(&timeout(mesh, &[api]).replace("to: [", "from: ["))
        .await;

    let permission = |services: &[&str]| {
        let selectors = services
            .iter()
            .map(|service| json!({"match": {"kuma.io/service": service}}));
        let sources = json!([{"match": {"kuma.io/service": "*"}}]);
        json!({"type": "TrafficPermission", "mesh": "default", "name": "p", "sources": sources, "destinations": Vec::from_iter(selectors)}).to_string()
    };
    kim.applies(&permission(&["api"])).await;
    kim.is_denied(&permission(&["api", "web"])).await;
    kim.is_denied(&permission(&["*"])).await;

    for (services, status) in [
        (json!(["api"]), 200),
        (json!(["api", "web"]), 403),
        (json!([]), 403),
    ] {
        let body = json!({"mesh": "default", "tags": {"kuma.io/service": services}}).to_string();
        let response = kim.call("POST", "/tokens/dataplane", Some(&body)).await;
        assert_eq!(response.status, status, "{body}: {}", response.text());
    }
    // This condition allows any service, and so that of a gateway.
    for (role, status) in [("sidecar", 200), ("builtin-gateway", 403)] {
        let body = json!({"mesh": "default", "type": role, "tags": {"kuma.io/service": ["edge"], "team": ["a"]}});
        let response = kim
            .call("POST", "/tokens/dataplane", Some(&body.to_string()))
            .await;
        assert_eq!(response.status, status, "{body}: {}", response.text());
    }
}

#[tokio::test]
async fn both_formats_are_accepted_and_unsupported_limits_are_rejected() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let rules =
        json!([{"mesh": "demo", "access": ["CREATE", "GENERATE_ZONE_CP_TOKEN", "VIEW_STATS"]}]);
    let object = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "AccessRole", "metadata": {"name": "r"}, "spec": {"rules": rules}});
    admin.applies(&object.to_string()).await;
    let stored = admin.get("/access-roles/r").await;
    assert_eq!(stored.json()["rules"], rules);
    assert_eq!(
        admin.apply(stored.text()).await.json()["documents"][0]["outcome"],
        "Unchanged"
    );

    let role = |rule: &str| format!("{{type: AccessRole, name: r, rules: [{rule}]}}");
    let binding = |fields: &str| format!("{{type: AccessRoleBinding, name: b, {fields}}}");
    for (document, expected) in [
        (role("{access: [CREATE], labels: {team: a}}"), "labels"),
        (role("{access: [CREATE], namespace: a}"), "namespace"),
        (role("{access: [FLY]}"), "FLY"),
        (role("{access: [CREATE], types: [MeshOPA]}"), "MeshOPA"),
        (role("{access: [CREATE], when: [{}]}"), "when[0]"),
        (role("{access: [CREATE], when: [{targetRef: {kind: Mesh, proxyTypes: [Gateway]}}]}"), "proxyTypes"),
        (role("{access: [ADMINISTER], mesh: demo}"), "cannot be limited"),
        (binding("mesh: demo, roles: [admin]"), "does not limit access"),
        (binding("subjects: [{type: Group, name: 'mesh-system:unauthenticated'}]"), "without a token"),
        (binding("roles: [route-editor], scope: {namespaces: [a]}"), "scope.hostnames"),
        (binding("labels: {kuma.io/kds-sync: disabled}"), "kds-sync"),
        ("{apiVersion: kuma.io/v1alpha1, kind: AccessRoleBinding, metadata: {name: b, namespace: a}, spec: {roles: [admin]}}".to_owned(), "does not limit access"),
    ] {
        let response = admin.apply(&document).await;
        assert!(response.status == 400 && response.text().contains(expected), "{document}: {}", response.text());
    }
    let unknown = admin.apply(&binding("roles: [nope]")).await;
    assert!(
        unknown.text().contains("does not exist"),
        "{}",
        unknown.text()
    );
}
