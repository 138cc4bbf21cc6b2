//! Authorization: anonymous clients have no access, users can read, and admins can write.

use torii_api::{Routes, router_with};
use torii_auth::Action;
use tower::ServiceExt as _;
use utoipa_axum::routes;

use crate::crud::{GATEWAY, PATH};
use crate::fixture::{Fixture, reader_token, request, zone_token};

const ENDPOINTS: &[(&str, &str)] = &[
    ("GET", "/"),
    ("GET", "/config"),
    ("GET", "/_resources"),
    ("GET", "/who-am-i"),
    ("GET", "/meshes"),
    ("GET", PATH),
    ("PUT", PATH),
    ("DELETE", PATH),
    ("GET", "/globalsecrets"),
    ("POST", "/tokens/user"),
    ("POST", "/tokens/zone"),
    ("POST", "/tokens/dataplane"),
    ("PUT", "/torii/resources"),
    ("GET", "/torii/watch"),
    ("GET", "/nope"),
    ("OPTIONS", PATH),
];

#[tokio::test]
async fn invalid_or_missing_token_returns_401_on_every_path() {
    let fixture = Fixture::global().await;
    let before = fixture.revision();
    let zone = format!("Bearer {}", zone_token());
    let other_scheme = format!("Basic {}", reader_token());
    for authorization in ["", "Bearer abc", "Bearer ", &zone, &other_scheme] {
        for (method, path) in ENDPOINTS {
            if authorization.is_empty() && (*method, *path) == ("GET", "/") {
                // Served anonymously; see the next test.
                continue;
            }
            let headers = [("authorization", authorization), ("host", "localhost")];
            let response = fixture
                .send(request(method, path, Some(GATEWAY), &headers))
                .await;
            assert_eq!(
                response.status, 401,
                "{method} {path} with {authorization:?}"
            );
            assert_eq!(response.json()["title"], "Invalid authentication data");
            assert_eq!(response.header("www-authenticate"), Some("Bearer"));
            assert_eq!(response.header("access-control-allow-origin"), None);
        }
    }
    assert_eq!(fixture.revision(), before);
}

#[tokio::test]
async fn anonymous_index_reveals_only_product_and_version() {
    let (global, other) = (Fixture::global().await, Fixture::global().await);
    let anonymous = [("authorization", "")];
    let index = global.send(request("GET", "/", None, &anonymous)).await;
    assert_eq!(index.status, 200);
    // Every kumactl version checks these fields before it accepts an address
    // (control-plane-api §16.2).
    let document = index.json();
    assert_eq!(
        (&document["product"], &document["tagline"]),
        (&"Kuma".into(), &"Kuma".into())
    );
    assert!(document["version"].as_str().unwrap().contains("preview"));
    let other_index = other.send(request("GET", "/", None, &anonymous)).await;
    assert_eq!(index.text(), other_index.text());
    for (method, path) in [("GET", "/who-am-i"), ("POST", "/"), ("HEAD", "/")] {
        let response = global.send(request(method, path, None, &anonymous)).await;
        assert_eq!(response.status, 401, "{method} {path}");
    }
}

#[tokio::test]
async fn error_response_does_not_echo_token() {
    let fixture = Fixture::global().await;
    let response = fixture
        .send(request(
            "GET",
            "/",
            None,
            &[("authorization", "Bearer not-a-secret-but-still")],
        ))
        .await;
    assert!(
        !response.text().contains("not-a-secret-but-still"),
        "{}",
        response.text()
    );
}

#[tokio::test]
async fn reader_can_read_open_kinds_but_not_write() {
    let fixture = Fixture::global().await;
    fixture.put(PATH, GATEWAY).await;
    let before = fixture.revision();
    let bearer = format!("Bearer {}", reader_token());
    let bearer = [("authorization", bearer.as_str())];
    let secret = "/meshes/default/secrets/s";
    let user = r#"{"name":"jo","groups":["mesh-system:admin"],"validFor":"1h"}"#;
    for (method, path, body, status) in [
        ("GET", PATH, None, 200),
        ("GET", "/meshgateways", None, 200),
        ("GET", "/", None, 200),
        ("PUT", PATH, Some(GATEWAY), 403),
        ("PUT", PATH, Some("{"), 403),
        ("DELETE", PATH, None, 403),
        ("GET", secret, None, 403),
        ("GET", "/meshes/default/secrets", None, 403),
        ("GET", "/globalsecrets", None, 403),
        ("POST", "/tokens/user", Some(user), 403),
        ("POST", "/tokens/zone", Some("{}"), 403),
        ("PUT", "/torii/resources", Some(GATEWAY), 403),
        ("GET", "/torii/watch?kind=Secret", None, 403),
    ] {
        let response = fixture.send(request(method, path, body, &bearer)).await;
        assert_eq!(
            response.status,
            status,
            "{method} {path}: {}",
            response.text()
        );
        if status == 403 {
            assert_eq!(response.json()["title"], "Access Denied");
        }
    }
    assert_eq!(fixture.revision(), before);
}

#[tokio::test]
async fn internal_kind_is_not_served() {
    let fixture = Fixture::global().await;
    assert_eq!(fixture.get("/configs").await.status, 404);
    let body = r#"{"type":"Config","name":"kuma-cluster-id","config":"x"}"#;
    let response = fixture.put("/torii/resources", body).await;
    assert_eq!(response.status, 403, "{}", response.text());
    assert!(fixture.stored("Config", "", "kuma-cluster-id").is_none());
}

#[utoipa::path(post, path = "/torii/accept")]
async fn accept() -> &'static str {
    "accepted"
}

#[tokio::test]
async fn extra_route_requires_authentication_and_authorization() {
    let fixture = Fixture::global().await;
    let extra = Routes::new().route(Action::AcceptGlobal, || routes!(accept));
    let router = router_with(fixture.api.clone(), extra);
    let reader_header = format!("Bearer {}", reader_token());
    for (authorization, status) in [
        (None, 200),
        (Some(reader_header.as_str()), 403),
        (Some(""), 401),
    ] {
        let headers: Vec<_> = authorization
            .map(|value| ("authorization", value))
            .into_iter()
            .collect();
        let sent = request("POST", "/torii/accept", Some("{}"), &headers);
        let response = router.clone().oneshot(sent).await.unwrap();
        assert_eq!(response.status(), status, "{authorization:?}");
    }
}
