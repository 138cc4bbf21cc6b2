//! A healthy sidecar that cannot reach its control plane.

use torii_local::wait_until;
use torii_testing::{ConnectionFault, EchoServer, FaultProxy};

use super::{MultiZoneFixture, REMOTE_ZONES};
use crate::DEADLINE;

/// Cuts the sidecar in zone west off from its control plane, and reconnects it.
pub(super) async fn check_disconnected_proxy_serves_last(fixture: &MultiZoneFixture) {
    let [east, west] = [0, 1].map(|zone| fixture.deployment.layout().zone_address(zone));
    let link = FaultProxy::start((west, 0).into(), (west, 5678).into())
        .await
        .unwrap();
    let mut proxies = fixture.proxies.iter();
    let sidecar = proxies
        .find(|proxy| proxy.name() == "shelf-one-west")
        .unwrap();
    sidecar.kill9().await;
    sidecar.set_flag("--cp-address", &format!("https://{}", link.address()));
    sidecar.start().await.unwrap();
    fixture
        .wait_for_zones("the restarted sidecar responds", "east", &REMOTE_ZONES)
        .await;

    link.set(ConnectionFault::Cut);
    wait_until("the zone labels the sidecar", DEADLINE, || async {
        let get = ["get", "dataplanes", "--mesh", "one", "-o", "json"];
        let output = fixture
            .deployment
            .torii_in("west", &get, "")
            .await
            .map_err(|error| error.to_string())?;
        output.contains("\"lost\"").then_some(()).ok_or(output)
    })
    .await
    .unwrap();
    fixture
        .wait_for_zones("the connected sidecar is preferred", "east", &["north"])
        .await;
    // No other proxy has the service `slow`.
    let _application = EchoServer::start((west, 5001), "slow").await;
    for _ in 0..10 {
        let url = format!("http://{east}:8095/slow");
        let response = fixture.deployment.probe().get(&url, None).await.unwrap();
        assert_eq!(response.body, "slow");
    }

    sidecar.kill9().await;
    sidecar.set_flag("--cp-address", &format!("https://{west}:5678"));
    sidecar.start().await.unwrap();
    fixture
        .wait_for_zones("the reconnected sidecar responds", "east", &REMOTE_ZONES)
        .await;
}
