//! A recorded Kuma zone that already has proxies when it first connects.

use http::Response;
use serde_json::{Value, json};
use torii_local::{LocalDeployment, wait_until};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use torii_testing::serve_http;

use super::{FakeZone, NAMES, ZONE, connect, first_responses, wait_for_dataplanes};
use crate::https::admin_client;
use crate::kuma_fixtures::load_fixture;
use crate::kuma_zone::FakeKumaZone;
use crate::recorded::{message, messages};
use crate::{DEADLINE, without_envoy};

/// Serves the lists of a Kuma whose mesh has one Deny, and returns its URL.
async fn start_kuma_api() -> String {
    let address = serve_http(([127, 0, 0, 1], 0), |request| async move {
        let from = json!([{"targetRef": {"kind": "Mesh"}, "default": {"action": "Deny"}}]);
        let (status, item) = match request.uri().path() {
            "/meshes" => (200, json!({"type": "Mesh", "name": "default"})),
            "/meshes/default/meshtrafficpermissions" => (
                200,
                json!({"type": "MeshTrafficPermission", "mesh": "default", "name": "deny", "spec": {"from": from}}),
            ),
            _ => (404, Value::Null),
        };
        let list = json!({"total": 1, "items": [item], "next": null});
        Response::builder()
            .status(status)
            .body(list.to_string())
            .unwrap()
    });
    format!("http://{}", address.await)
}

#[tokio::test(flavor = "multi_thread")]
async fn zone_with_proxies_is_held_across_restart_until_adopted() {
    let mut options = without_envoy().nodes(1).zones(&[]);
    options.global_arguments = vec!["--kds-unauthenticated-zone".to_owned(), ZONE.to_owned()];
    let deployment = LocalDeployment::start(options).await.unwrap();
    let torii = async |arguments: &[&str], input: &str| {
        let output = deployment.torii(arguments, input).await;
        output.map_err(|error| error.to_string())
    };
    let kds = load_fixture("kds", "connect");
    let mut zone = FakeZone::open(&connect(&deployment).await).await;
    zone.serve(&first_responses(&kds)).await;
    wait_for_dataplanes(&admin_client(&deployment).await, &NAMES).await;

    deployment.global(0).unwrap().restart().await.unwrap();
    wait_until("the hold is reported after a restart", DEADLINE, || async {
        let status = torii(&["status", "-o", "json"], "").await?;
        status
            .contains("adopt-zone east")
            .then_some(())
            .ok_or(status)
    })
    .await
    .unwrap();
    let subscriptions = messages(&kds, "GlobalToZoneSync", "client->server")
        .map(message)
        .filter(|request: &DeltaDiscoveryRequest| {
            ["Mesh", "Timeout"].contains(&request.type_url.as_str())
        });
    let mut subscriber =
        FakeKumaZone::subscribe(&deployment, &subscriptions.collect::<Vec<_>>()).await;
    let review = torii(&["migrate", "adopt-zone", ZONE], "").await.unwrap();
    let removed = format!("Dataplane default/{}: no MeshGateway selects", NAMES[2]);
    assert!(review.contains(&removed), "{review}");
    let global = admin_client(&deployment).await;
    wait_until("the zone is connected", DEADLINE, || async {
        let status = global.get("/torii/status").await;
        let is_connected = status["zones"][0]["connected"] == true;
        is_connected.then_some(()).ok_or_else(|| status.to_string())
    })
    .await
    .unwrap();
    torii(&["status", "--check"], "").await.unwrap_err();
    let apply = ["apply", "-f", "-", "--wait=1s"];
    let failure = torii(&apply, "{type: Timeout, name: late, sources: [{match: {kuma.io/service: a}}], destinations: [{match: {kuma.io/service: b}}], conf: {connectTimeout: 1s}}").await.unwrap_err();
    assert!(failure.contains("adopt-zone east"), "{failure}");

    let from = format!("--from={}", start_kuma_api().await);
    let accept = ["migrate", "adopt-zone", ZONE, "--accept", &from, "-ojson"];
    let failure = torii(&accept[..4], "").await.unwrap_err();
    assert!(failure.contains("--from URL"), "{failure}");
    let failure = torii(&accept, "").await.unwrap_err();
    assert!(failure.contains("differ from Kuma's"), "{failure}");
    let review = torii(&["migrate", "adopt-zone", ZONE, &from], "")
        .await
        .unwrap();
    assert!(review.contains("default/deny: it is in Kuma"), "{review}");

    let import = ["migrate", &from, "--allow-missing"];
    torii(&import, "").await.unwrap();
    let accepted: Value = serde_json::from_str(&torii(&accept, "").await.unwrap()).unwrap();
    assert_eq!(accepted["held"], true);
    let timeouts = subscriber.next_of_kind("Timeout").await.resources;
    let has_late = timeouts
        .iter()
        .any(|timeout| timeout.name.starts_with("late-"));
    assert!(has_late, "a response preceded the adoption: {timeouts:?}");
    let status = torii(&["status", "-o", "json"], "").await.unwrap();
    assert!(!status.contains("adopt-zone"), "{status}");
    deployment.stop().await;
}
