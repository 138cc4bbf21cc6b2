//! Pruning deletes and reveals no more than the caller's roles allow.

use super::{User, http_route, role_for, with_teams};
use crate::fixture::{Fixture, TestResponse};

const PRUNE: &str = "/torii/resources?owner=blog&prune=true";
const PREVIEW: &str = "/torii/resources?owner=blog&prune=true&dryRun=true";

/// Stores two routes of team blog, and two resources of others that have the same owner.
async fn with_owned_resources() -> (Fixture, String) {
    let fixture = with_teams().await;
    let kept = http_route("www.blog", "blog.example.com");
    let documents = [
        &kept,
        &http_route("old.blog", "old.blog.example.com"),
        &http_route("cart.sales", "shop.example.com"),
        "{type: Secret, mesh: default, name: vault, data: YQ==}",
    ];
    let body = documents.join("\n---\n");
    let applied = User::admin(&fixture).call("PUT", PRUNE, Some(&body)).await;
    assert_eq!(applied.status, 200, "{}", applied.text());
    (fixture, kept)
}

fn deleted(response: &TestResponse) -> Vec<String> {
    assert_eq!(response.status, 200, "{}", response.text());
    let body = response.json();
    let documents = body["documents"].as_array().unwrap().iter();
    let deleted = documents.filter(|item| item["outcome"] == "Deleted");
    deleted
        .map(|item| item["name"].as_str().unwrap().to_owned())
        .collect()
}

#[tokio::test]
async fn viewer_previews_deletes_but_cannot_make_them() {
    let (fixture, kept) = with_owned_resources().await;
    let binding =
        "{type: AccessRoleBinding, name: v, subjects: [{type: User, name: v}], roles: [viewer]}";
    let revision = User::admin(&fixture).applies(binding).await;
    let viewer = User::new(&fixture, "v", &[]);
    let preview = viewer.call("PUT", PREVIEW, Some(&kept)).await;
    assert_eq!(deleted(&preview), ["cart.sales", "old.blog"]);
    assert!(!preview.text().contains("vault"), "{}", preview.text());
    assert_eq!(viewer.call("PUT", PRUNE, Some(&kept)).await.status, 403);
    assert_eq!(fixture.revision(), revision);
}

#[tokio::test]
async fn route_editor_neither_deletes_nor_learns_of_other_resources() {
    let (fixture, kept) = with_owned_resources().await;
    let editor = User::new(&fixture, "bo", &["team-blog"]);
    // A skipped document with a guessed name must not reveal that the name exists.
    let guess = "{apiVersion: other/v1, kind: HTTPRoute, metadata: {name: cart}}";
    let body = format!("{kept}\n---\n{guess}");
    for path in [PREVIEW, PRUNE] {
        let response = editor.call("PUT", path, Some(&body)).await;
        assert_eq!(deleted(&response), ["old.blog"]);
        let text = response.text();
        assert!(!text.contains("sales") && !text.contains("vault"), "{text}");
    }
    assert!(fixture.stored("HTTPRoute", "", "cart.sales").is_some());
    assert!(fixture.stored("Secret", "default", "vault").is_some());
}

/// Any team can give its own resources the label of another team's owner.
#[tokio::test]
async fn readable_resource_of_other_team_does_not_stop_deployment() {
    let (fixture, kept) = with_owned_resources().await;
    assert_eq!(
        fixture.delete("/accessrolebindings/default").await.status,
        200
    );
    let editor = User::new(&fixture, "bo", &["team-blog"]);
    for path in [PREVIEW, PRUNE] {
        let response = editor.call("PUT", path, Some(&kept)).await;
        assert_eq!(deleted(&response), ["old.blog"]);
        assert!(
            response.text().contains("cart.sales: not pruned"),
            "{}",
            response.text()
        );
    }
}

#[tokio::test]
async fn delete_needs_its_own_rule_but_no_read_access() {
    let (fixture, kept) = with_owned_resources().await;
    let updater = role_for("u", "[{access: [CREATE, UPDATE], types: [HTTPRoute]}]");
    let rules = "[{access: [UPDATE, DELETE], types: [HTTPRoute, Secret]}]";
    let roles = format!("{updater}\n---\n{}", role_for("d", rules));
    let revision = User::admin(&fixture).applies(&roles).await;

    let body = format!(
        "{kept}\n---\n{}",
        http_route("new.blog", "blog.example.com")
    );
    let denied = User::new(&fixture, "u", &[])
        .call("PUT", PRUNE, Some(&body))
        .await;
    assert_eq!(denied.status, 403, "{}", denied.text());
    assert!(denied.text().contains("DELETE"), "{}", denied.text());
    assert_eq!(fixture.revision(), revision);

    let deleter = User::new(&fixture, "d", &[]);
    for path in [PREVIEW, PRUNE] {
        let response = deleter.call("PUT", path, Some(&kept)).await;
        assert!(
            deleted(&response).contains(&"vault".to_owned()),
            "{}",
            response.text()
        );
        assert!(!response.text().contains("YQ=="), "{}", response.text());
    }
}
