use std::sync::Arc;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::{Bootstrap, RejectionLog, router, san_matches};
use crate::testing::{TestZone, expired_token, forged_token, gateway, id, token};

struct TestResponse {
    status: StatusCode,
    body: String,
}

async fn send(zone: &TestZone, host: &str, accept: &str, body: impl Into<Body>) -> TestResponse {
    let bootstrap = Bootstrap {
        admission: zone.admission.clone(),
        ca_pem: "test CA".to_owned(),
        sans: vec![
            "127.0.0.21".to_owned(),
            "::1".to_owned(),
            "localhost".to_owned(),
        ],
        kuma_certificate: None,
        token_exchange: None,
        port: 5678,
        body_reader: Bootstrap::body_reader(),
    };
    let request = Request::post("/bootstrap")
        .header("host", host)
        .header("accept", accept)
        .body(body.into())
        .unwrap();
    let response = router(Arc::new(bootstrap), RejectionLog::new("test"))
        .oneshot(request)
        .await
        .unwrap();
    let status = response.status();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    TestResponse {
        status,
        body: String::from_utf8(body.to_vec()).unwrap(),
    }
}

async fn post(zone: &TestZone, body: &Value) -> TestResponse {
    send(
        zone,
        "127.0.0.21:5678",
        "application/json",
        body.to_string(),
    )
    .await
}

fn body(token: &str) -> Value {
    json!({
        "mesh": "default",
        "name": "gw",
        "dataplaneToken": token,
        "dataplaneResource": gateway("gw", "edge"),
    })
}

fn with(mut body: Value, field: &str, value: Value) -> Value {
    body[field] = value;
    body
}

#[tokio::test]
async fn response_uses_kuma_dp_json_format() {
    let zone = TestZone::synced().await;
    let reply = post(&zone, &body(&token("gw"))).await;
    assert_eq!(reply.status, 200, "{}", reply.body);
    let reply: Value = serde_json::from_str(&reply.body).unwrap();
    assert!(reply["bootstrap"].is_string());
    let networking = &reply["kumaSidecarConfiguration"]["networking"];
    assert_eq!(networking["address"], "127.0.0.1");
    assert!(
        zone.store.view().get(&id("gw").key()).is_none(),
        "only ADS may register a Dataplane"
    );
    zone.shutdown().await;
}

#[tokio::test]
async fn proxy_that_mesh_excludes_does_not_start() {
    let zone = TestZone::synced().await;
    for (name, status) in [("east", 200), ("west", 422)] {
        let requirements = format!("requirements: [{{tags: {{kuma.io/zone: {name}}}}}]");
        zone.set_constraints(&requirements).await;
        let reply = post(&zone, &body(&token("gw"))).await;
        assert_eq!(reply.status, status, "{}", reply.body);
        let names_field = reply
            .body
            .contains("constraints.dataplaneProxy.requirements");
        assert_eq!(names_field, status == 422);
    }
    zone.shutdown().await;
}

#[tokio::test]
async fn transparent_proxy_flag_reaches_dataplane_that_envoy_submits() {
    use base64::Engine as _;

    let zone = TestZone::synced().await;
    let config = json!({ "redirect": { "outbound": { "enabled": true, "port": 15001 } } });
    let builtin = with(body(&token("gw")), "dataplaneConfig", config);
    let reply = post(&zone, &builtin).await;
    assert!(
        reply.status == 422 && reply.body.contains("--transparent-proxy"),
        "{}",
        reply.body
    );
    let delegated = gateway("gw", "edge").replace("BUILTIN", "DELEGATED");
    let reply = post(&zone, &with(builtin, "dataplaneResource", delegated.into())).await;
    let reply: Value = serde_json::from_str(&reply.body).unwrap();
    let bootstrap = base64::prelude::BASE64_STANDARD.decode(reply["bootstrap"].as_str().unwrap());
    let bootstrap: Value = serde_json::from_slice(&bootstrap.unwrap()).unwrap();
    let submitted = bootstrap["node"]["metadata"]["dataplane.resource"]
        .as_str()
        .unwrap();
    assert!(
        submitted.contains(r#""redirectPortOutbound":15001"#),
        "{submitted}"
    );
    zone.shutdown().await;
}

#[tokio::test]
async fn legacy_client_gets_bare_bootstrap() {
    let zone = TestZone::synced().await;
    let reply = send(&zone, "localhost", "*/*", body(&token("gw")).to_string()).await;
    assert_eq!(reply.status, 200);
    let document: Value = serde_json::from_str(&reply.body).unwrap();
    assert_eq!(document["node"]["id"], "default.gw");
    zone.shutdown().await;
}

/// Covers the status codes of control-plane-api §11.4.
#[tokio::test]
async fn status_code_indicates_whether_to_retry() {
    let zone = TestZone::synced().await;
    let valid = || body(&token("gw"));
    let leaf = leaf_certificate();
    let rows = [
        (
            "no token",
            with(valid(), "dataplaneToken", json!("")),
            422,
            "token",
        ),
        (
            "another mesh",
            with(valid(), "mesh", json!("x")),
            403,
            "valid",
        ),
        (
            "another name",
            with(valid(), "name", json!("x")),
            403,
            "is for proxy",
        ),
        (
            "no resource",
            with(valid(), "dataplaneResource", json!("[]")),
            422,
            "object",
        ),
        (
            "unknown proxy type",
            with(valid(), "proxyType", json!("sidecar")),
            422,
            "egress",
        ),
        (
            "ingress with a dataplane token",
            with(valid(), "proxyType", json!("ingress")),
            403,
            "zone token",
        ),
        (
            "no stored Dataplane",
            with(valid(), "dataplaneResource", json!("")),
            404,
            "",
        ),
        ("another proxy's token", body(&token("other")), 403, "other"),
        ("a forged token", body(&forged_token("gw")), 403, "token"),
        (
            "an expired token",
            body(&expired_token("gw")),
            403,
            "expired",
        ),
        (
            "a token that is not valid yet",
            body(&crate::testing::token_issued_at(
                "gw",
                jiff::Timestamp::now() + jiff::SignedDuration::from_hours(1),
            )),
            503,
            "not valid until",
        ),
        (
            "certificate that is not a CA",
            with(valid(), "caCert", json!(leaf)),
            400,
            "CA",
        ),
    ];
    for (case, body, status, expected_text) in rows {
        let reply = post(&zone, &body).await;
        assert_eq!(reply.status, status, "{case}: {}", reply.body);
        assert!(reply.body.contains(expected_text), "{case}: {}", reply.body);
        assert_eq!(
            expected_text.is_empty(),
            reply.body.is_empty(),
            "{case}: {}",
            reply.body
        );
    }
    zone.shutdown().await;
}

fn leaf_certificate() -> String {
    let now = torii_runtime::clock::now();
    let ca = torii_auth::tls::Ca::generate("test", now).unwrap();
    let hour = std::time::Duration::from_secs(3600);
    ca.issue("leaf", ["localhost"], hour, now)
        .unwrap()
        .certificate_pem
}

#[tokio::test]
async fn rejects_dataplane_that_ads_would_reject() {
    let zone = TestZone::synced().await;
    for name in ["gw_1", "GW"] {
        let request = with(body(&token(name)), "name", json!(name));
        let request = with(request, "dataplaneResource", json!(gateway(name, "edge")));
        let reply = post(&zone, &request).await;
        assert_eq!(reply.status, 422, "{name}: {}", reply.body);
        assert!(reply.body.contains("name: "), "{name}: {}", reply.body);
    }
    zone.shutdown().await;
}

#[tokio::test]
async fn returns_404_before_initial_sync() {
    let zone = TestZone::new().await;
    let reply = post(&zone, &body(&token("gw"))).await;
    assert_eq!((reply.status.as_u16(), reply.body.as_str()), (404, ""));
    zone.shutdown().await;
}

#[tokio::test]
async fn malformed_json_returns_empty_400() {
    let zone = TestZone::synced().await;
    let invalid = with(body(&token("gw")), "dnsPort", json!(-1)).to_string();
    for text in ["", "{", "[]", "\u{0}", &invalid] {
        let reply = send(&zone, "localhost", "application/json", text.to_owned()).await;
        assert_eq!(
            (reply.status.as_u16(), reply.body.as_str()),
            (400, ""),
            "{text:?}"
        );
    }
    zone.shutdown().await;
}

#[tokio::test]
async fn response_to_invalid_token_is_independent_of_other_fields() {
    let zone = TestZone::synced().await;
    let expected = post(&zone, &body(&forged_token("gw"))).await;
    assert_eq!(expected.status, 403);
    for (field, value) in [
        ("mesh", json!("nowhere")),
        ("name", json!("unknown")),
        ("dataplaneResource", json!("[")),
        ("dataplaneResource", json!("")),
        ("dnsPort", json!(-1)),
        ("caCert", json!(leaf_certificate())),
    ] {
        let reply = post(&zone, &with(body(&forged_token("gw")), field, value)).await;
        let same = (reply.status, &reply.body) == (expected.status, &expected.body);
        assert!(same, "{field}: {} {}", reply.status, reply.body);
    }
    let long = with(body(&token("gw")), "workdir", json!("x".repeat(300 << 10)));
    assert_eq!(post(&zone, &long).await.status, 400);
    zone.shutdown().await;
}

#[tokio::test]
async fn unknown_host_is_rejected_with_san_hint() {
    let zone = TestZone::synced().await;
    let request = body(&token("gw")).to_string();
    for (host, status) in [
        ("[::1]:5678", 200),
        ("localhost:5678", 200),
        ("elsewhere:5678", 400),
    ] {
        let reply = send(&zone, host, "application/json", request.clone()).await;
        assert_eq!(reply.status, status, "{host}: {}", reply.body);
        assert_eq!(
            reply.body.contains("--san elsewhere"),
            status == 400,
            "{host}"
        );
    }
    zone.shutdown().await;
}

proptest::proptest! {
    #[test]
    fn parser_does_not_panic_on_arbitrary_body(body in proptest::collection::vec(0_u8.., 0..400)) {
        crate::proxies::bootstrap::fuzz(&body);
    }

    #[test]
    fn parser_does_not_panic_on_mutated_body(at in 0_usize..300, byte in 0_u8..) {
        let mut body = body("a.b.c").to_string().into_bytes();
        let at = at % body.len();
        body[at] = byte;
        crate::proxies::bootstrap::fuzz(&body);
    }
}

#[test]
fn san_matching_follows_rfc_9525() {
    let matching = [
        ("cp.example.com", "CP.Example.com"),
        ("*.example.com", "cp.example.com"),
        ("2001:db8::1", "2001:DB8:0::1"),
        ("127.0.0.1", "127.0.0.1"),
    ];
    for (name, host) in matching {
        assert!(san_matches(name, host), "{name} for {host}");
    }
    let mismatching = [
        ("cp.example.com", "example.com"),
        ("*.example.com", "example.com"),
        ("*.example.com", "a.cp.example.com"),
        ("127.0.0.1", "127.0.0.2"),
    ];
    for (name, host) in mismatching {
        assert!(!san_matches(name, host), "{name} for {host}");
    }
}
