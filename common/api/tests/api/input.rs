//! Invalid input is rejected with a field path and a reason, and nothing is stored.

use axum::body::Body;
use http::{Request, header};

use crate::crud::{GATEWAY, PATH};
use crate::fixture::{Fixture, admin_token, request};

const ROUTE: &str = "/meshes/default/meshgatewayroutes/r";
const SPACE: &str = " ";

/// Returns the invalid cases: description, request path, body, and the field that the error must
/// name.
fn invalid_cases() -> Vec<(&'static str, String, String, &'static str)> {
    let long = "a".repeat(254);
    let gateway = |from: &str, to: &str| GATEWAY.replace(from, to);
    vec![
        ("unknown field", PATH.into(), gateway("\"conf\":", "\"confg\":"), "confg"),
        (
            "unknown nested field",
            PATH.into(),
            gateway("\"port\":8080", "\"port\":8080,\"prot\":1"),
            "conf.listeners[0].prot",
        ),
        (
            "missing service tag",
            PATH.into(),
            gateway("{\"kuma.io/service\":\"edge\"}", "{\"site\":\"east\"}"),
            "selectors[0].match",
        ),
        ("wrong port", PATH.into(), gateway("8080", "0"), "conf.listeners[0].port"),
        ("port above the range", PATH.into(), gateway("8080", "65536"), "conf.listeners[0].port"),
        ("port of another type", PATH.into(), gateway("8080", "\"a\""), "conf.listeners[0].port"),
        ("unknown enum value", PATH.into(), gateway("HTTP", "NOPE"), "conf.listeners[0].protocol"),
        (
            "name too long",
            format!("/meshes/default/meshgateways/{long}"),
            gateway("\"name\":\"edge\"", &format!("\"name\":\"{long}\"")),
            "name",
        ),
        (
            "uppercase name",
            "/meshes/default/meshgateways/X_y".into(),
            gateway("\"name\":\"edge\"", "\"name\":\"X_y\""),
            "name",
        ),
        ("other name", PATH.into(), gateway("\"name\":\"edge\"", "\"name\":\"x\""), "name"),
        ("other mesh", PATH.into(), gateway("\"default\"", "\"other\""), "mesh"),
        ("other type", PATH.into(), gateway("MeshGateway", "MeshGatewayRoute"), "type"),
        ("unknown type", PATH.into(), gateway("MeshGateway", "Nope"), "type"),
        ("no type", PATH.into(), gateway("\"type\":\"MeshGateway\",", ""), "type"),
        (
            "zone origin on the global control plane",
            PATH.into(),
            gateway("\"conf\":", "\"labels\":{\"kuma.io/origin\":\"zone\"},\"conf\":"),
            "labels[\"kuma.io/origin\"]",
        ),
        (
            "relative path",
            ROUTE.into(),
            r#"{"type":"MeshGatewayRoute","mesh":"default","name":"r","selectors":[{"match":{"kuma.io/service":"x"}}],
                "conf":{"http":{"rules":[{"matches":[{"path":{"match":"PREFIX","value":"api"}}],
                "backends":[{"destination":{"kuma.io/service":"b"}}]}]}}}"#
                .into(),
            "conf.http.rules[0].matches[0].value",
        ),
        (
            "mesh name too long",
            format!("/meshes/{}", "m".repeat(64)),
            format!("{{\"type\":\"Mesh\",\"name\":\"{}\"}}", "m".repeat(64)),
            "name",
        ),
    ]
}

#[tokio::test]
async fn invalid_documents_are_rejected_by_field_and_not_stored() {
    let fixture = Fixture::global().await;
    let before = fixture.revision();
    for (case, path, body, field) in invalid_cases() {
        let response = fixture.put(&path, &body).await;
        assert_eq!(response.status, 400, "{case}: {}", response.text());
        assert!(
            response.fields().iter().any(|found| found == field),
            "{case}: {}",
            response.text()
        );
        let document = response.json();
        assert_eq!(document["type"], "/std-errors", "{case}");
        assert_eq!(document["details"], document["detail"], "{case}");
        assert_eq!(
            document["causes"][0]["field"], document["invalid_parameters"][0]["field"],
            "{case}"
        );
        assert!(
            !document["invalid_parameters"][0]["reason"]
                .as_str()
                .unwrap()
                .is_empty(),
            "{case}"
        );
    }
    assert_eq!(fixture.revision(), before, "something was stored");
}

#[tokio::test]
async fn non_json_body_is_rejected_with_kuma_message() {
    let fixture = Fixture::global().await;
    for body in ["{", "", "type: MeshGateway", "[]", "null", SPACE] {
        let response = fixture.put(PATH, body).await;
        assert_eq!(response.status, 400, "{body:?}: {}", response.text());
        assert!(
            response.text().contains("MeshGateway") || response.text().contains("type"),
            "{body:?}"
        );
    }
    assert!(fixture.stored("MeshGateway", "default", "edge").is_none());
}

#[tokio::test]
async fn all_field_errors_are_reported_together() {
    let fixture = Fixture::global().await;
    let body = r#"{"type":"MeshGateway","mesh":"default","name":"edge","selectors":[],
                   "conf":{"listeners":[{"port":0,"protocol":"HTTP"}]}}"#;
    let fields = fixture.put(PATH, body).await.fields();
    assert_eq!(fields, ["selectors", "conf.listeners[0].port"]);
}

#[tokio::test]
async fn only_json_is_accepted_and_returned() {
    let fixture = Fixture::global().await;
    let response = fixture
        .send(request(
            "PUT",
            PATH,
            Some(GATEWAY),
            &[("content-type", "application/yaml")],
        ))
        .await;
    assert_eq!(
        (response.status.as_u16(), response.text()),
        (415, "415: Unsupported Media Type")
    );
    let response = fixture
        .send(request("PUT", PATH, Some(GATEWAY), &[("content-type", "")]))
        .await;
    assert_eq!(response.status, 415);
    let charset = [("content-type", "application/json; charset=utf-8")];
    assert_eq!(
        fixture
            .send(request("PUT", PATH, Some(GATEWAY), &charset))
            .await
            .status,
        201
    );
    let response = fixture
        .send(request("GET", PATH, None, &[("accept", "text/yaml")]))
        .await;
    assert_eq!(response.status, 406);
    assert_eq!(
        response.text(),
        "406: Not Acceptable\n\nAvailable representations: application/json"
    );
}

#[tokio::test]
async fn body_over_10_mib_returns_413() {
    let fixture = Fixture::global().await;
    let body = format!("{}{}", GATEWAY, " ".repeat(10 * 1024 * 1024));
    let sent = Request::put(PATH)
        .header(header::AUTHORIZATION, format!("Bearer {}", admin_token()))
        .header(header::CONTENT_TYPE, "application/json")
        .body(Body::from(body))
        .unwrap();
    let response = fixture.send(sent).await;
    assert_eq!(response.status, 413);
    assert_eq!(response.json()["status"], 413);
    assert!(fixture.stored("MeshGateway", "default", "edge").is_none());
}

#[tokio::test]
async fn client_key_without_list_of_namespaces_causes_warning() {
    let fixture = Fixture::global().await;
    for service in [
        "{type: ExternalService, tags: {kuma.io/service: a}, networking: {address: 'a.com:443', tls: {enabled: true, KEYS}}",
        "{type: MeshExternalService, spec: {match: {port: 80}, endpoints: [{address: a.com, port: 443}], tls: {enabled: true, verification: {KEYS}}}",
    ] {
        let keys = "clientCert: {secret: a}, clientKey: {secret: b}";
        for (keys, labels, is_warned) in [
            (keys, "", true),
            (keys, "torii.io/namespaces: shop", false),
            (keys, "torii.io/namespaces: ''", false),
            ("", "", false),
        ] {
            let service = service.replace("KEYS", keys);
            let body = format!("{service}, mesh: default, name: a, labels: {{{labels}}}}}");
            let response = fixture.put("/torii/resources?dryRun=true", &body).await;
            assert_eq!(response.status, 200, "{}", response.text());
            let warnings = response.json()["warnings"].to_string();
            assert_eq!(
                warnings.contains("torii.io/namespaces"),
                is_warned,
                "{body}: {warnings}"
            );
        }
    }
}
