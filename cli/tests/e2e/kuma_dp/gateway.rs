//! Runs a real Envoy with the bootstrap that kuma-dp 2.13.9 receives, which uses state-of-the-world
//! xDS.

use serde_json::Value;
use torii_local::kuma::route_with_header;
use torii_local::{LocalDeployment, wait_until};

use super::{
    PROXY, RECORDING, ZONE, fetch_bootstrap, issue_token, sidecar, start_deployment, start_envoy,
};
use crate::DEADLINE;
use crate::endpoint_health::wait_for_output;
use crate::https::admin_client;
use crate::kuma_fixtures::load_fixture;
use crate::recorded::load_recording;

/// Waits until the gateway responds with `value` in the `x-change` header.
async fn wait_until_served(deployment: &LocalDeployment, value: &str) {
    let description = format!("the gateway responds with {value:?}");
    wait_until(&description, DEADLINE, || async {
        let response = deployment.request(ZONE, "/").await?;
        let actual = (
            response.status.as_u16(),
            response.body.as_str(),
            response.header("x-change"),
        );
        (actual == (200, ZONE, value))
            .then_some(())
            .ok_or_else(|| format!("{actual:?}"))
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, Kuma recordings"]
async fn envoy_with_kuma_dp_bootstrap_serves_route_updates() {
    let recording = load_recording(RECORDING);
    check_gateway(&recording).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn envoy_with_fixture_bootstrap_serves_route_updates() {
    check_gateway(&load_fixture("kuma-dp", "start")).await;
}

async fn check_gateway(recording: &[Value]) {
    let envoy = torii_testing::envoy();
    let deployment = start_deployment().await;
    let token = issue_token(recording, &deployment).await;
    let (_, document) = fetch_bootstrap(recording, &deployment, &token).await;
    assert_eq!(document["dynamicResources"]["adsConfig"]["apiType"], "GRPC");
    let mut envoy_process = start_envoy(&envoy, &document);
    wait_until_served(&deployment, "").await;

    // The self-registered Dataplane is synced to the global control plane with the zone's label.
    let synced = admin_client(&deployment)
        .await
        .get(&format!("/meshes/default/dataplanes/{PROXY}"))
        .await;
    assert_eq!(synced["labels"]["kuma.io/zone"], ZONE);
    assert_eq!(synced["networking"]["gateway"]["type"], "BUILTIN");

    deployment
        .apply_and_wait(&route_with_header("x-change", "one"))
        .await
        .unwrap();
    assert_eq!(
        deployment
            .request(ZONE, "/")
            .await
            .unwrap()
            .header("x-change"),
        "one",
        "--wait must track state-of-the-world ACKs"
    );

    // Envoy reports endpoint health, authenticating with the token in its bootstrap.
    let explain = ["explain", "http://foo.example.com:8080/"];
    wait_for_output(&deployment, Some(ZONE), &explain, " reachable").await;

    // On reconnect, Envoy sends all its requests with their versions. It must keep serving and
    // receive further updates.
    let control_plane = &deployment.zone(ZONE).unwrap().control_plane;
    control_plane.restart().await.unwrap();
    deployment.wait_zone_ready(ZONE).await.unwrap();
    deployment
        .apply(&route_with_header("x-change", "two"))
        .await
        .unwrap();
    wait_until_served(&deployment, "two").await;
    assert!(envoy_process.is_running(), "Envoy exited");
    drop(envoy_process);

    sidecar::check_service_probe_and_dns(&envoy, &deployment, recording).await;
    deployment.stop().await;
}
