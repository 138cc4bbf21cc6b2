//! ProxyTemplate: modifications, failing modifications and imports.

use torii_local::wait_until;

use super::fixture::{PolicyFixture, modified_example};
use crate::DEADLINE;

/// A patch whose type differs from that of the matched filter. Admission cannot detect this.
const MISMATCHED_PATCH: &str = "  - httpFilter:
      operation: patch
      match:
        name: envoy.filters.http.router
      value: |
        name: envoy.filters.http.router
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.http.buffer.v3.Buffer
          maxRequestBytes: 1024
";

/// A value that only Envoy validates: `maxRequestHeadersKb` is limited to 8192.
const REJECTED_BY_ENVOY: (&str, &str) = (
    "serverName: edge",
    "serverName: rejected\n          maxRequestHeadersKb: 9000",
);

pub(super) async fn envoy_nack_is_reported_and_gateway_keeps_serving(fixture: &PolicyFixture) {
    let text = modified_example("proxy-template", &[REJECTED_BY_ENVOY]);
    let error = fixture.deployment.apply_and_wait(&text).await.unwrap_err();
    let error = error.to_string();
    assert!(error.contains("MaxRequestHeadersKb"), "{error}");
    assert_eq!(fixture.get("/").await.header("server"), "Kuma Gateway");
    assert!(
        error.contains("ProxyTemplate") && error.contains("it has no effect"),
        "{error}"
    );
    fixture
        .wait_for_status_line(&["rejected", "MaxRequestHeadersKb"])
        .await;
    fixture.apply_example("proxy-template").await;
    assert_eq!(fixture.get("/").await.header("server"), "edge");
    fixture.delete("proxytemplate", "edge").await;
}

pub(super) async fn modifications_are_applied_independently(fixture: &PolicyFixture) {
    assert_eq!(fixture.get("/").await.header("server"), "Kuma Gateway");
    fixture.apply_example("proxy-template").await;
    assert_eq!(fixture.get("/").await.header("server"), "edge");
    assert!(clusters(fixture).await.contains("extra::"));

    let with_mismatched_patch = modified_example(
        "proxy-template",
        &[("serverName: edge", "serverName: again")],
    ) + MISMATCHED_PATCH;
    fixture.apply(&with_mismatched_patch).await;
    assert_eq!(fixture.get("/").await.header("server"), "again");
    fixture
        .wait_for_status_line(&[
            "ProxyTemplate default/edge",
            "conf.modifications[2].httpFilter.value",
        ])
        .await;

    let without_import =
        modified_example("proxy-template", &[("- gateway-proxy", "- default-proxy")]);
    fixture.apply(&without_import).await;
    fixture
        .wait_for_status_line(&["ProxyTemplate default/edge", "has no effect on sidecars"])
        .await;
    wait_until("the gateway has no listeners", DEADLINE, || async {
        match fixture.status_code(0, 8080, "/").await {
            Err(_) => Ok(()),
            Ok(status) => Err(status.to_string()),
        }
    })
    .await
    .unwrap();
    fixture.delete("proxytemplate", "edge").await;
    assert_eq!(fixture.get("/").await.header("server"), "Kuma Gateway");
}

/// Returns the output of Envoy's `/clusters` admin endpoint.
async fn clusters(fixture: &PolicyFixture) -> String {
    fixture
        .deployment
        .envoy_admin("east", "/clusters")
        .await
        .unwrap()
}
