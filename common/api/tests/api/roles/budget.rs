//! Writes that take a namespace over its budget on a shared Gateway.

use super::{User, detail, with_teams};

fn gateway(limit: &str) -> String {
    "{type: Gateway, name: edge.infra, labels: {torii.io/budget-regex: LIMIT}, spec: {gatewayClassName: torii-global, listeners: [{name: public, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}}".replace("LIMIT", limit)
}

/// Returns a route whose expression costs about 250 KiB.
fn route(name: &str) -> String {
    "{type: HTTPRoute, name: NAME.blog, spec: {parentRefs: [{name: edge, namespace: infra}], hostnames: [blog.example.com], rules: [{matches: [{path: {type: RegularExpression, value: '/NAME/[a-z]{1000}'}}], backendRefs: [{name: app, port: 80}]}]}}".replace("NAME", name)
}

#[tokio::test]
async fn write_over_budget_is_refused_until_owner_raises_it() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let blog = User::new(&fixture, "jo", &["team-blog"]);
    admin.applies(&gateway("400Ki")).await;
    blog.applies(&route("a")).await;
    let before = fixture.revision();
    let second = route("b");
    for response in [
        blog.apply(&second).await,
        blog.dry_run(&second).await,
        blog.choosing("close", "PUT", "/torii/resources", Some(&second))
            .await,
    ] {
        assert_eq!(response.status, 409, "{}", response.text());
        let reason = detail(&response);
        for expected in [
            "cost of 2",
            "budget of 400Ki on Gateway infra/edge",
            "owner",
            "torii.io/budget-regex",
        ] {
            assert!(reason.contains(expected), "{reason}");
        }
    }
    assert!(
        admin
            .apply(&gateway("much"))
            .await
            .text()
            .contains("whole number")
    );
    assert_eq!(fixture.revision(), before);

    admin.applies(&gateway("1Mi")).await;
    blog.applies(&second).await;
    // No tenant can keep the owner from lowering it.
    admin.applies(&gateway("1Ki")).await;
    // As `torii-kube` writes.
    let forwarded = admin
        .choosing("close", "PUT", "/torii/resources", Some(&route("c")))
        .await;
    assert_eq!(forwarded.status, 200, "{}", forwarded.text());
}
