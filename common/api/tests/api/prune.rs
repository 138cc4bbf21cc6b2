//! `PUT /torii/resources?owner=NAME&prune=true`: what it deletes, and what it must leave alone.

use futures::future::join_all;
use serde_json::{Value, json};
use torii_resource::Resource;
use torii_resource::labels::OWNER;

use crate::fixture::{Fixture, TestResponse, request};

const PRUNE: &str = "owner=shop&prune=true";

fn route(name: &str) -> Value {
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": {"name": name, "namespace": "shop"},
        "spec": {"parentRefs": [{"name": "edge"}], "hostnames": ["shop.example.com"]},
    })
}

fn changed_route(name: &str) -> Value {
    let mut route = route(name);
    route["spec"]["parentRefs"][0]["name"] = "internal".into();
    route
}

fn with_owner(mut route: Value, owner: &str) -> Value {
    route["metadata"]["labels"] = json!({ OWNER: owner });
    route
}

async fn send(
    fixture: &Fixture,
    query: &str,
    documents: &[Value],
    headers: &[(&str, &str)],
) -> TestResponse {
    let body = documents
        .iter()
        .map(Value::to_string)
        .collect::<Vec<_>>()
        .join("\n---\n");
    let path = format!("/torii/resources?{query}");
    fixture
        .send(request("PUT", &path, Some(&body), headers))
        .await
}

/// Applies documents as an admin, and expects success.
async fn apply(fixture: &Fixture, query: &str, documents: &[Value]) -> TestResponse {
    let response = send(fixture, query, documents, &[]).await;
    assert_eq!(response.status, 200, "{}", response.text());
    response
}

/// Returns `NAME OUTCOME` for each resource in a response.
fn outcomes(response: &TestResponse) -> Vec<String> {
    let documents = response.json()["documents"].as_array().unwrap().clone();
    let line = |item: Value| format!("{} {}", item["name"], item["outcome"]).replace('"', "");
    documents.into_iter().map(line).collect()
}

/// Returns `NAME OWNER` for each stored route.
fn routes(fixture: &Fixture) -> Vec<String> {
    let view = fixture.api.store.view();
    let routes = view
        .list("HTTPRoute")
        .map(|route| format!("{} {}", route.key.name, route.label(OWNER).unwrap_or("-")));
    routes.collect()
}

fn assert_warns(response: &TestResponse, expected: &str) {
    let warnings = response.json()["warnings"].to_string();
    assert!(warnings.contains(expected), "{warnings}");
}

#[tokio::test]
async fn one_revision_creates_updates_adopts_and_deletes_and_one_undo_reverts_it() {
    let fixture = Fixture::global().await;
    apply(&fixture, PRUNE, &["a", "b", "c"].map(route)).await;
    apply(&fixture, "owner=blog", &[route("blog")]).await;
    apply(&fixture, "", &["adopted", "manual"].map(route)).await;
    let before = routes(&fixture);
    let revision = fixture.revision();

    let documents = [route("a"), changed_route("b"), route("d"), route("adopted")];
    let preview = apply(&fixture, &format!("{PRUNE}&dryRun=true"), &documents).await;
    assert_eq!(fixture.revision(), revision);
    assert_eq!(preview.json()["documents"][4]["before"]["name"], "c.shop");
    let applied = apply(&fixture, PRUNE, &documents).await;
    assert_eq!(fixture.revision(), revision + 1);
    assert_eq!(
        outcomes(&applied),
        [
            "a.shop Unchanged",
            "b.shop Updated",
            "d.shop Created",
            "adopted.shop Updated",
            "c.shop Deleted"
        ]
    );
    assert_eq!(outcomes(&preview), outcomes(&applied));
    assert_warns(&applied, "adopted.shop: had no owner");
    assert_eq!(
        routes(&fixture),
        [
            "a.shop shop",
            "adopted.shop shop",
            "b.shop shop",
            "blog.shop blog",
            "d.shop shop",
            "manual.shop -"
        ]
    );

    apply(&fixture, PRUNE, &documents).await;
    assert_eq!(fixture.revision(), revision + 1);
    let path = format!("/torii/undo/{}", revision + 1);
    let undone = fixture.call("POST", &path, None).await;
    assert_eq!(undone.status, 200, "{}", undone.text());
    assert_eq!(routes(&fixture), before);
}

#[tokio::test]
async fn bad_input_changes_nothing() {
    let fixture = Fixture::global().await;
    apply(&fixture, PRUNE, &["a", "b"].map(route)).await;
    apply(&fixture, "owner=blog", &[route("blog")]).await;
    let revision = fixture.revision();
    let with = |field: &str, value: Value| {
        let mut document = route("b");
        document[field] = value;
        vec![route("a"), document]
    };
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "b"}});
    let misspelled = json!("gateway.networking.k8s.oi/v1");
    for (query, documents, status, reason) in [
        (PRUNE, vec![], 400, "no documents"),
        (PRUNE, vec![service.clone()], 400, "no documents"),
        (
            PRUNE,
            with("spec", json!({"nope": 1})),
            400,
            "1 of 2 documents",
        ),
        (
            PRUNE,
            with("apiVersion", misspelled),
            400,
            "b.shop would be deleted",
        ),
        (
            PRUNE,
            vec![route("blog")],
            409,
            r#"belongs to owner \"blog\""#,
        ),
        (
            PRUNE,
            vec![with_owner(route("a"), "blog")],
            400,
            "remove the label",
        ),
        ("prune=true", vec![route("a")], 400, "is required"),
        ("owner=&prune=true", vec![route("a")], 400, "1 to 63"),
        (
            "owner=shop&prune=yes",
            vec![route("a")],
            400,
            "true or false",
        ),
    ] {
        let response = send(&fixture, query, &documents, &[]).await;
        assert_eq!(response.status, status, "{}", response.text());
        assert!(response.text().contains(reason), "{}", response.text());
        assert_eq!(fixture.revision(), revision, "{reason}");
    }

    let query = format!("{PRUNE}&takeOver=true");
    let moved = apply(&fixture, &query, &[route("blog"), service]).await;
    assert_warns(&moved, "moves from owner");
    assert_eq!(routes(&fixture), ["blog.shop shop"]);
}

#[tokio::test]
async fn change_by_hand_keeps_owner_unless_label_is_emptied() {
    let fixture = Fixture::global().await;
    apply(&fixture, PRUNE, &["a", "b", "c", "d"].map(route)).await;
    let edited = changed_route("b").to_string();
    for response in [
        fixture.put("/httproutes/b.shop", &edited).await,
        apply(&fixture, "", &[changed_route("c")]).await,
        fixture.delete("/httproutes/a.shop").await,
    ] {
        assert_warns(&response, "make this change in its files too");
    }
    let released = apply(&fixture, "", &[with_owner(route("d"), "")]).await;
    assert_warns(&released, "no longer belongs");
    apply(&fixture, PRUNE, &[route("a")]).await;
    assert_eq!(routes(&fixture), ["a.shop shop", "d.shop -"]);
}

#[tokio::test]
async fn resources_that_cascade_and_credentials_are_kept_with_warning() {
    let fixture = Fixture::global().await;
    let kept = [
        json!({"type": "Mesh", "name": "m"}),
        json!({"type": "Zone", "name": "z"}),
        json!({"type": "GlobalSecret", "name": "g", "data": "YQ=="}),
        json!({"type": "Secret", "mesh": "m", "name": "dataplane-token-revocations-m", "data": "YQ=="}),
    ];
    apply(&fixture, PRUNE, &kept).await;
    let other = json!({"type": "Secret", "mesh": "m", "name": "other", "data": "YQ=="});
    apply(&fixture, "owner=blog", &[other]).await;
    let pruned = apply(&fixture, PRUNE, &[route("a")]).await;
    assert_eq!(outcomes(&pruned), ["a.shop Created"]);
    for document in kept {
        let name = document["name"].as_str().unwrap();
        assert_warns(&pruned, &format!("{name}: not pruned"));
    }
    assert!(fixture.stored("Secret", "m", "other").is_some());
}

#[tokio::test]
async fn copies_and_generated_resources_are_not_pruned() {
    for (fixture, foreign) in [
        (Fixture::global().await, "zone"),
        (Fixture::zone().await, "global"),
    ] {
        apply(&fixture, PRUNE, &["a", "own"].map(route)).await;
        let model = fixture.stored("HTTPRoute", "", "a.shop").unwrap();
        for (name, label) in [
            ("copy.shop", ("kuma.io/origin", foreign)),
            ("kubernetes.shop", ("torii.io/cluster", "id")),
        ] {
            let mut resource = Resource::clone(&model);
            resource.key.name = name.to_owned();
            fixture.store(resource, &[label]).await;
        }
        let pruned = apply(&fixture, PRUNE, &[route("a")]).await;
        assert_eq!(outcomes(&pruned), ["a.shop Unchanged", "own.shop Deleted"]);
    }
}

/// Each request only creates a route, so no precondition on a route can fail.
#[tokio::test]
async fn concurrent_requests_leave_exactly_one_directory() {
    let fixture = Fixture::global().await;
    let directories = ["a", "b", "c", "d"].map(|name| [route(name)]);
    let requests = directories
        .iter()
        .map(|files| apply(&fixture, PRUNE, files));
    join_all(requests).await;
    assert_eq!(routes(&fixture).len(), 1, "{:?}", routes(&fixture));
}

#[tokio::test]
async fn retried_request_reports_its_deletes_and_prunes_nothing_newer() {
    let fixture = Fixture::global().await;
    apply(&fixture, PRUNE, &["a", "b"].map(route)).await;
    let documents = [route("a")];
    let key = [("idempotency-key", "k")];
    let first = send(&fixture, PRUNE, &documents, &key).await;
    apply(&fixture, PRUNE, &["a", "c"].map(route)).await;
    let retried = send(&fixture, PRUNE, &documents, &key).await;
    assert_eq!(outcomes(&first), ["a.shop Unchanged", "b.shop Deleted"]);
    assert_eq!(retried.json(), first.json());
    assert_eq!(routes(&fixture), ["a.shop shop", "c.shop shop"]);
    let other = send(&fixture, "owner=blog", &documents, &key).await;
    assert!(
        other.text().contains("a different write"),
        "{}",
        other.text()
    );
}

#[tokio::test]
async fn list_takes_label_selector() {
    let fixture = Fixture::global().await;
    let documents = [
        with_owner(route("a"), "x"),
        with_owner(route("b"), "y"),
        route("c"),
    ];
    apply(&fixture, "", &documents).await;
    let path = "/httproutes?labelSelector=torii.io/owner,torii.io/owner+notin+(x,z)";
    let list = fixture.get(path).await.json();
    assert_eq!(
        (&list["total"], &list["items"][0]["name"]),
        (&json!(1), &json!("b.shop"))
    );
    let invalid = fixture.get("/httproutes?labelSelector=a+in").await;
    assert_eq!(invalid.fields(), ["labelSelector"]);
}
