//! The OpenAPI document, and errors that must match it.

use std::collections::BTreeSet;

use torii_api::{Routes, inspect};

use crate::fixture::{Fixture, request};

#[tokio::test]
async fn served_document_has_exactly_the_served_routes() {
    let extra = inspect::routes();
    let fixture = Fixture::global().await.with_routes(extra.clone());
    let document = fixture.get("/torii/openapi.json").await.json();
    assert_eq!(document["openapi"], "3.1.0");
    let mut described = BTreeSet::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        let methods = item.as_object().unwrap().keys();
        described.extend(methods.map(|method| format!("{} {path}", method.to_uppercase())));
    }
    let served = torii_api::routes(extra)
        .list()
        .into_iter()
        .map(|route| format!("{} {}", route.method, route.path));
    let login = ["", "/browser", "/device"].map(|path| format!("POST /torii/login{path}"));
    assert_eq!(described, served.chain(login).collect());

    let fixture = fixture.with_routes(Routes::new());
    let document = fixture.get("/torii/openapi.json").await.json();
    assert!(document["paths"]["/mesh-insights"].is_null());
    let anonymous = request("GET", "/torii/openapi.json", None, &[("authorization", "")]);
    assert_eq!(fixture.send(anonymous).await.status, 401);
}

#[tokio::test]
async fn invalid_path_parameter_returns_error_document() {
    let fixture = Fixture::global().await;
    for path in ["/meshes/%FF", "/meshes/%FF/retries", "/torii/changes/%FF"] {
        let response = fixture.get(path).await;
        assert_eq!(response.status, 400, "{path}");
        assert_eq!(response.json()["title"], "Bad Request", "{path}");
    }
}

#[tokio::test]
async fn token_request_with_wrong_field_type_returns_error_document() {
    let fixture = Fixture::global().await;
    for path in ["/tokens/user", "/tokens/zone", "/tokens/dataplane"] {
        let response = fixture.call("POST", path, Some(r#"{"validFor":1}"#)).await;
        assert_eq!(response.status, 400, "{path}");
        let detail = response.json()["detail"].to_string();
        assert!(detail.contains("expected a string"), "{path}: {detail}");
    }
}
