//! Tests bootstrap retries against a stub zone.

use std::time::Duration;

use serde_json::Value;

use torii_testing::stub_server::{StubReply, StubServer, unreachable_url};

use super::*;

const BOOTSTRAP_RESPONSE: &str = r#"{"bootstrap":"bm9kZToge30K","kumaSidecarConfiguration":{}}"#;

fn request() -> ProxyRequest {
    let envoy = EnvoyVersion {
        version: "1.40.0".to_owned(),
        build: "x/1.40.0/Clean/RELEASE/BoringSSL".to_owned(),
    };
    ProxyRequest::new("default", "gw-1", &envoy)
}

async fn fetch_from(
    url: &str,
    ca: &str,
    retry_timeout: Duration,
) -> (Result<Vec<u8>, DataplaneError>, Vec<String>) {
    let zone = ZoneAddresses::new(&[url.parse().unwrap()]).unwrap();
    let mut credentials = ZoneCredentials::with_ca(ca);
    let mut reasons = Vec::new();
    let client = BootstrapClient {
        zone: &zone,
        retry_timeout,
    };
    let result = fetch_bootstrap(&client, request(), &mut credentials, |reason| {
        reasons.push(reason.to_owned())
    })
    .await;
    (result, reasons)
}

#[tokio::test]
async fn fetch_retries_and_reports_each_reason_once() {
    let replies = [
        StubReply::respond(404, ""),
        StubReply::respond(404, ""),
        StubReply::respond(503, "starting"),
        StubReply::respond(200, BOOTSTRAP_RESPONSE),
    ];
    let zone = StubServer::https(&replies).await;
    let (result, reasons) = fetch_from(&zone.url(), &zone.ca_pem, Duration::from_secs(60)).await;
    assert_eq!(result.unwrap(), b"node: {}\n");
    assert_eq!(reasons.len(), 2, "{reasons:?}");
    assert!(
        reasons[0].contains("does not know this proxy") && reasons[1].contains("starting"),
        "{reasons:?}"
    );
    let requests = zone.requests();
    assert_eq!(
        (requests.len(), requests[0].path.as_str()),
        (4, "/bootstrap")
    );
    assert_eq!(requests[0].headers["accept"], "application/json");
    assert_eq!(requests[0].headers["host"], zone.address.to_string());
    let body: Value = serde_json::from_str(&requests[0].body).unwrap();
    assert_eq!(body["features"][0], "feature-delta-grpc");
}

#[tokio::test]
async fn rejection_stops_retries_with_zone_message() {
    let zone =
        StubServer::https(&[StubReply::respond(422, "mesh: mesh \"x\" does not exist")]).await;
    let (result, reasons) = fetch_from(&zone.url(), &zone.ca_pem, Duration::from_secs(60)).await;
    let error = result.unwrap_err().to_string();
    assert!(
        error.contains("422") && error.contains("mesh \"x\" does not exist"),
        "{error}"
    );
    assert!(reasons.is_empty());
}

#[tokio::test]
async fn fetch_times_out_with_last_reason() {
    let url = unreachable_url().await.replace("http://", "https://");
    let (result, reasons) = fetch_from(&url, "", Duration::from_millis(300)).await;
    assert!(
        matches!(result, Err(DataplaneError::BootstrapTimeout { .. })),
        "{result:?}"
    );
    assert_eq!(reasons.len(), 1, "{reasons:?}");
}
