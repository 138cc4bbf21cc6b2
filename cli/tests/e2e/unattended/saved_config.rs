//! Starts from the configuration that Envoy last accepted.

use std::fs;

use torii_local::{LocalDeployment, route_with_header, wait_until};

use super::{start, wait_for_log, wait_for_output};
use crate::{DEADLINE, wait_for_change_header};

/// A filter that Envoy rejects, because its script has a syntax error.
const INVALID_PATCH: &str = "\
type: ProxyTemplate
mesh: default
name: invalid
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf:
  imports: [gateway-proxy]
  modifications:
    - httpFilter:
        operation: addFirst
        value: |
          name: envoy.filters.http.lua
          typedConfig:
            '@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
            defaultSourceCode: {inlineString: 'not a script'}
";

async fn change(deployment: &LocalDeployment, value: &str) {
    deployment
        .apply(&route_with_header("x-change", value))
        .await
        .unwrap();
    wait_for_change_header(deployment, "the gateway serves the change", value).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn gateway_starts_without_zone_until_its_token_is_revoked() {
    let deployment = start().await;
    let (gateway, zone) = (
        deployment.gateway("east").unwrap(),
        &deployment.zone("east").unwrap().control_plane,
    );
    let file = deployment
        .layout()
        .data_dir("gateway-east")
        .join("gateway-east-default.config");
    change(&deployment, "saved").await;
    zone.kill9().await;
    gateway.restart().await.unwrap();
    wait_for_change_header(&deployment, "the gateway starts from disk", "saved").await;
    let saved = fs::read(&file).unwrap();
    assert!(
        !String::from_utf8_lossy(&saved).contains("x-change"),
        "the file is not encrypted"
    );

    gateway.kill9().await;
    fs::write(&file, &saved[..saved.len() - 1]).unwrap();
    gateway.start().await.unwrap();
    wait_for_log(&deployment, "gateway-east", "truncated or altered", 0).await;
    wait_for_log(
        &deployment,
        "gateway-east",
        "failed to fetch the Envoy bootstrap",
        0,
    )
    .await;
    gateway.kill9().await;
    fs::write(&file, &saved).unwrap();
    gateway.start().await.unwrap();
    wait_for_change_header(&deployment, "the gateway starts from disk", "saved").await;
    zone.start().await.unwrap();
    change(&deployment, "reconnected").await;

    deployment.apply(INVALID_PATCH).await.unwrap();
    wait_for_output(&deployment, &["status"], "script load error").await;
    gateway.restart().await.unwrap();
    wait_for_log(
        &deployment,
        "gateway-east",
        "falling back to its last accepted version",
        0,
    )
    .await;
    // The old listener gets the zone's current routes.
    change(&deployment, "rejected").await;
    wait_for_output(&deployment, &["status"], "script load error").await;

    let revoke = ["tokens", "revoke", "--name", "gateway-east"];
    deployment.torii_in("east", &revoke, "").await.unwrap();
    wait_until("the file is deleted", DEADLINE, || async {
        (!file.exists())
            .then_some(())
            .ok_or_else(|| "it exists".to_owned())
    })
    .await
    .unwrap();
    gateway.stop().await;
    assert!(!file.exists());
    deployment.stop().await;
}
