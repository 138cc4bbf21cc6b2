//! ProxyTemplate: what it changes, what it cannot, and its import.

use torii_local::wait_until;

use super::stage::{Stage, changed};
use crate::DEADLINE;

/// Modification with another type than the filter that it names: the door cannot know.
const BAD: &str = "  - httpFilter:
      operation: patch
      match:
        name: envoy.filters.http.router
      value: |
        name: envoy.filters.http.router
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.http.buffer.v3.Buffer
          maxRequestBytes: 1024
";

/// Envoy takes no more than 8192: only it knows.
const REFUSED: (&str, &str) = (
    "serverName: edge",
    "serverName: refused\n          maxRequestHeadersKb: 9000",
);

pub(super) async fn what_only_envoy_refuses_is_told_and_the_gateway_goes_on(stage: &Stage) {
    let text = changed("proxy-template", &[REFUSED]);
    let refused = stage.site.apply_and_wait(&text).await.unwrap_err();
    let refused = refused.to_string();
    assert!(refused.contains("MaxRequestHeadersKb"), "{refused}");
    assert_eq!(stage.ask("/").await.header("server"), "Kuma Gateway");
    assert!(
        clusters(stage).await.contains("extra::"),
        "the other modification is made"
    );
    stage.says(&["rejected", "MaxRequestHeadersKb"]).await;
    stage.apply_example("proxy-template").await;
    assert_eq!(stage.ask("/").await.header("server"), "edge");
    stage.delete("proxytemplate", "edge").await;
}

pub(super) async fn modifications_are_made_each_by_itself(stage: &Stage) {
    assert_eq!(stage.ask("/").await.header("server"), "Kuma Gateway");
    stage.apply_example("proxy-template").await;
    assert_eq!(stage.ask("/").await.header("server"), "edge");
    assert!(clusters(stage).await.contains("extra::"));

    let with_bad = changed(
        "proxy-template",
        &[("serverName: edge", "serverName: again")],
    ) + BAD;
    stage.apply(&with_bad).await;
    assert_eq!(stage.ask("/").await.header("server"), "again");
    stage
        .says(&[
            "ProxyTemplate default/edge",
            "conf.modifications[2].httpFilter.value",
        ])
        .await;

    let without_import = changed("proxy-template", &[("- gateway-proxy", "- default-proxy")]);
    stage.apply(&without_import).await;
    wait_until("the gateway has no listeners", DEADLINE, || async {
        match stage.status(0, 8080, "/").await {
            Err(_) => Ok(()),
            Ok(status) => Err(status.to_string()),
        }
    })
    .await
    .unwrap();
    stage.delete("proxytemplate", "edge").await;
    assert_eq!(stage.ask("/").await.header("server"), "Kuma Gateway");
}

/// Clusters as Envoy itself lists them.
async fn clusters(stage: &Stage) -> String {
    stage.site.envoy("east", "/clusters").await.unwrap()
}
