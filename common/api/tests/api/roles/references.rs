//! Dry runs warn about references that match nothing, as far as the caller may know.

use super::{User, http_route, with_teams};
use crate::fixture::{Fixture, TestResponse};

const BACKEND: &str = "{type: ExternalService, mesh: default, name: orders, tags: {kuma.io/service: orders}, networking: {address: 'orders.example.com:80'}}";
const MESH_GATEWAY: &str = "{type: MeshGateway, mesh: default, name: edge, selectors: [{match: {kuma.io/service: edge}}], conf: {listeners: [{port: 80, protocol: HTTP, tags: {name: public}}]}}";
const GATEWAY: &str = "{type: Gateway, name: edge.blog, spec: {gatewayClassName: torii-global, listeners: [{name: public, port: 80, protocol: HTTP}]}}";
const ROUTES: [&str; 3] = [
    "{type: HTTPRoute, name: www.blog, spec: {parentRefs: [{name: edge, sectionName: public}], hostnames: [blog.example.com], rules: [{backendRefs: [{group: kuma.io, kind: ExternalService, name: orders}]}]}}",
    "{type: MeshGatewayRoute, mesh: default, name: www, selectors: [{match: {kuma.io/service: edge, name: public}}], conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: orders}}]}]}}}",
    "{type: MeshHTTPRoute, mesh: default, name: www, spec: {targetRef: {kind: MeshGateway, name: edge, tags: {name: public}}, to: [{targetRef: {kind: Mesh}, rules: [{matches: [{path: {type: PathPrefix, value: /}}], default: {backendRefs: [{kind: MeshService, name: orders}]}}]}]}}",
];

fn everything() -> String {
    [[BACKEND, MESH_GATEWAY, GATEWAY], ROUTES]
        .concat()
        .join("\n---\n")
}

/// Asserts that `count` warnings contain `text`.
#[track_caller]
fn assert_warnings(response: &TestResponse, count: usize, text: &str) {
    assert_eq!(response.status, 200, "{}", response.text());
    let body = response.json();
    let warnings = body["warnings"].as_array().into_iter().flatten();
    let found = warnings.filter(|warning| warning.as_str().unwrap().contains(text));
    assert_eq!(found.count(), count, "{text}: {}", body["warnings"]);
}

#[tokio::test]
async fn dry_run_reports_mistyped_references_of_every_route_api() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    assert_warnings(&admin.dry_run(&everything()).await, 0, "correct the");
    admin.applies(&everything()).await;
    let routes = ROUTES.join("\n---\n");
    let preview = admin.dry_run(&routes.replace("public", "publik")).await;
    assert_warnings(&preview, 3, "no listener");
    let preview = admin.dry_run(&routes.replace("edge", "egde")).await;
    assert_warnings(&preview, 2, r#"is not found: did you mean "edge"?"#);

    let mistyped = routes.replace("orders", "ordres");
    let expected = r#"service "ordres" has no endpoint in any zone: did you mean "orders"?"#;
    assert_warnings(&admin.dry_run(&mistyped).await, 3, expected);
    let path = "/torii/resources?dryRun=true&skipZones=true";
    assert_warnings(&admin.call("PUT", path, Some(&mistyped)).await, 0, expected);
    assert_warnings(&admin.apply(&mistyped).await, 0, expected);
    // The change does not cause what is already broken.
    assert_warnings(&admin.dry_run(BACKEND).await, 0, expected);
}

#[tokio::test]
async fn edit_prune_and_delete_report_what_they_break() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let applied = admin
        .call("PUT", "/torii/resources?owner=blog", Some(&everything()))
        .await;
    assert_eq!(applied.status, 200, "{}", applied.text());
    let broken = "after this change";
    let renamed = [MESH_GATEWAY, GATEWAY]
        .join("\n---\n")
        .replace("public", "web");
    assert_warnings(&admin.dry_run(&renamed).await, 3, broken);

    let path = "/torii/resources?owner=blog&prune=true&dryRun=true";
    let kept = [GATEWAY, ROUTES[0]].join("\n---\n");
    assert_warnings(&admin.call("PUT", path, Some(&kept)).await, 1, broken);

    let keys = r#"[{"kind": "ExternalService", "mesh": "default", "name": "orders"}, {"kind": "HTTPRoute", "mesh": "", "name": "www.blog"}]"#;
    let revision = fixture.revision();
    let preview = admin
        .call("POST", "/torii/delete-preview", Some(keys))
        .await;
    assert_warnings(&preview, 2, broken);
    assert_eq!(fixture.revision(), revision);
}

#[tokio::test]
async fn only_a_zone_reports_what_may_exist_only_in_a_zone() {
    let route = http_route("www.blog", "blog.example.com");
    let policy = "{type: MeshTimeout, mesh: default, name: slow, labels: {kuma.io/origin: ORIGIN}, spec: {targetRef: {kind: Gateway, name: local}, to: [{targetRef: {kind: Mesh}, default: {idleTimeout: 1s}}]}}";
    for (fixture, origin, count) in [
        (Fixture::global().await, "global", 0),
        (Fixture::zone().await, "zone", 1),
    ] {
        let route = route.replace("spec:", "labels: {kuma.io/origin: ORIGIN}, spec:");
        let batch = format!("{route}\n---\n{policy}").replace("ORIGIN", origin);
        let preview = User::admin(&fixture).dry_run(&batch).await;
        assert_warnings(&preview, 1, "Gateway blog/edge is not found");
        assert_warnings(&preview, 1, "Service blog/app is not found");
        assert_warnings(&preview, count, "Gateway default/local is not found");
    }
}

#[tokio::test]
async fn secret_and_grant_that_zones_may_have_are_reported_once() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let gateways = [
        GATEWAY.replace(
            "HTTP",
            "HTTPS, tls: {certificateRefs: [{name: cert, namespace: vault}]}",
        ),
        MESH_GATEWAY.replace(
            "HTTP",
            "HTTPS, tls: {mode: TERMINATE, certificates: [{secret: cert}]}",
        ),
    ]
    .join("\n---\n");
    let preview = admin.dry_run(&gateways).await;
    assert_warnings(&preview, 2, "unless the zones have their own, Secret");
    assert_warnings(&preview, 1, "no ReferenceGrant");
    let grant = "{type: ReferenceGrant, name: blog.vault, spec: {from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: blog}], to: [{group: '', kind: Secret}]}}";
    let preview = admin.dry_run(&format!("{gateways}\n---\n{grant}")).await;
    assert_warnings(&preview, 0, "no ReferenceGrant");
    admin.applies(&gateways).await;
    assert_warnings(&admin.dry_run(&gateways).await, 0, "unless the zones");
}

#[tokio::test]
async fn warnings_do_not_depend_on_unreadable_resources() {
    let fixture = with_teams().await;
    let team = User::new(&fixture, "bo", &["team-blog"]);
    let without = team.dry_run(ROUTES[0]).await;
    assert_warnings(&without, 1, "were not checked");
    assert_warnings(&without, 0, "no endpoint");
    User::admin(&fixture).applies(BACKEND).await;
    let with = team.dry_run(ROUTES[0]).await;
    assert_eq!(with.json()["warnings"], without.json()["warnings"]);
}

#[tokio::test]
async fn dry_run_is_rejected_where_it_is_not_supported() {
    let fixture = Fixture::global().await;
    let (admin, revision) = (User::admin(&fixture), fixture.revision());
    for (method, path, body) in [
        (
            "PUT",
            "/meshes/new?dryRun=true",
            Some(r#"{"type": "Mesh", "name": "new"}"#),
        ),
        ("DELETE", "/meshes/default?dryRun=All", None),
    ] {
        let response = admin.call(method, path, body).await;
        assert_eq!(response.status, 400, "{}", response.text());
        assert!(response.text().contains("PUT /torii/resources"));
    }
    assert_eq!(fixture.revision(), revision);
}

#[tokio::test]
async fn unknown_service_is_reported_when_it_is_first_referenced() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    admin
        .applies(&BACKEND.replace("service: orders", "service: orders_blog_svc_80"))
        .await;
    let route = ROUTES[0].replace("group: kuma.io, kind: ExternalService", "port: 80");
    assert_warnings(&admin.dry_run(&route).await, 0, "plain Service");
    assert_warnings(
        &admin.dry_run(&route.replace("80", "81")).await,
        1,
        "its port 81",
    );
    let mistyped = route.replace("orders", "ordres");
    let expected = r#"plain Service, Service blog/ordres is not found: did you mean "orders"?"#;
    assert_warnings(&admin.dry_run(&mistyped).await, 1, expected);
    admin.applies(&mistyped).await;
    assert_warnings(&admin.dry_run(&mistyped).await, 0, expected);
}

#[tokio::test]
async fn dry_run_reports_failing_rules_and_refused_attachments() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    admin
        .applies(&GATEWAY.replace("port:", "hostname: '*.example.com', port:"))
        .await;
    let host = "filters: [{type: RequestHeaderModifier, requestHeaderModifier: {add: [{name: Host, value: a}]}}], backendRefs:";
    for kind in ["HTTPRoute", "GRPCRoute"] {
        let route = ROUTES[0]
            .replace("HTTPRoute", kind)
            .replace("name: edge", "name: edge, namespace: blog");
        let valid = admin.dry_run(&route).await;
        for (from, to, expected) in [
            ("backendRefs:", host, "add[0].name: cannot modify the Host"),
            ("orders", "orders, weight: 0", "all weights are 0"),
            ("rules: [", "rules: [{}, ", "rules[0].backendRefs: is empty"),
            ("www.blog", "www.shop", "routes from namespace shop"),
            ("example.com", "example.org", "no listener whose hostname"),
        ] {
            assert_warnings(&valid, 0, expected);
            assert_warnings(&admin.dry_run(&route.replace(from, to)).await, 1, expected);
        }
    }
}
