//! `torii demo --check`: verifies that the gateways keep serving during failures.

use torii_api_types::status::{ProxyState, Status};

use torii_local::{LocalDeployment, LocalError, ProbeResponse, wait_until};

use super::cross_mesh::CrossMeshCheck;
use super::shop::{self, Shop, ZONES};
use super::{DEADLINE, SharedProgress};

const HEADER: &str = "x-torii-demo";
/// Number of request rounds that must succeed after each step.
const ROUNDS: usize = 20;

/// Injects each failure in turn and verifies the gateways' responses.
pub(super) async fn check(
    deployment: &LocalDeployment,
    shop: &Shop,
    progress: &SharedProgress,
) -> Result<(), LocalError> {
    progress.step("sending requests through both gateways");
    verify_all_gateways(deployment, None).await?;

    let zones = ZONES.map(|(zone, _)| zone);
    progress.step("calling another mesh's gateway over mTLS");
    let cross_mesh = CrossMeshCheck::start(deployment, zones).await?;
    cross_mesh.verify().await?;

    progress.step("adding a response header to the route");
    update_route(deployment, "one").await?;

    progress.step("rolling out a bad route, which is rolled back");
    super::rollout::check(deployment).await?;
    verify_all_gateways(deployment, Some("one")).await?;

    let leader = deployment.leader().await?;
    progress.step(&format!(
        "killing the leader, {}, with SIGKILL",
        deployment.global(leader)?.name()
    ));
    deployment.global(leader)?.kill9().await;
    verify_all_gateways(deployment, Some("one")).await?;

    progress.step("changing the route with two of three nodes running");
    update_route(deployment, "two").await?;

    progress.step("stopping all global nodes");
    for server in deployment.globals() {
        server.stop().await;
    }
    verify_all_gateways(deployment, Some("two")).await?;
    shop::wait_until_served(deployment).await?;
    cross_mesh.verify().await?;

    progress.step("draining the cross-mesh proxies");
    cross_mesh.stop().await?;

    let [restarted, _] = zones;
    progress.step(&format!(
        "restarting zone {restarted} while the global is down"
    ));
    deployment.zone(restarted)?.control_plane.restart().await?;
    deployment.wait_zone_ready(restarted).await?;
    verify_all_gateways(deployment, Some("two")).await?;

    for (zone, gateway) in zones.into_iter().zip(&shop.gateways) {
        progress.step(&format!(
            "restarting Envoy in zone {zone} while the global is down"
        ));
        gateway.kill9().await;
        gateway.start().await?;
        wait_for_gateway(deployment, zone, Some("two")).await?;
    }
    verify_all_gateways(deployment, Some("two")).await?;
    shop::wait_until_served(deployment).await?;

    progress
        .step("restarting the global and verifying that state is preserved and changes propagate");
    for server in deployment.globals() {
        server.start().await?;
    }
    for index in 0..deployment.globals().len() {
        deployment.wait_global_ready(index).await?;
    }
    verify_all_gateways(deployment, Some("two")).await?;
    // `--wait` skips zones that have not reconnected yet.
    wait_until_synced(deployment).await?;
    update_route(deployment, "three").await?;
    wait_until_synced(deployment).await?;

    progress.step(&format!("draining zone {restarted}"));
    drain(deployment, restarted).await?;

    progress.step(&format!(
        "killing the application in zone {restarted}, which then fails over"
    ));
    fail_over(deployment, zones).await?;

    for proxy in shop.gateways.iter().chain(&shop.mesh_proxies) {
        proxy.check().await?;
    }
    deployment.check().await
}

/// Verifies that a drained zone fails its health check and keeps serving, and ends the drain.
async fn drain(deployment: &LocalDeployment, zone: &str) -> Result<(), LocalError> {
    // The command refuses until the restarted global knows that the other zone is healthy.
    wait_until("the zone can be drained", DEADLINE, || async {
        let arguments = ["zone", "drain", zone, "--reason=demo"];
        let drained = deployment.torii(&arguments, "").await;
        drained.map_err(|error| error.to_string())
    })
    .await?;
    wait_for_health(deployment, zone, false).await?;
    verify_all_gateways(deployment, Some("three")).await?;
    // One request in ten goes to the canary.
    for _ in 0..50 {
        let response = shop::request(deployment, "west", "/checkout").await;
        let status = response.map_err(LocalError::Unexpected)?.status;
        if !status.is_success() {
            let reason = format!("/checkout returned {status} while zone {zone} was drained");
            return Err(LocalError::Unexpected(reason));
        }
    }
    deployment.torii(&["zone", "undrain", zone], "").await?;
    wait_for_health(deployment, zone, true).await
}

/// Verifies that `other` answers from the first request after the application in `zone` is killed.
async fn fail_over(
    deployment: &LocalDeployment,
    [zone, other]: [&str; 2],
) -> Result<(), LocalError> {
    let missing = || LocalError::Unexpected(format!("zone {zone} has no application"));
    let application = deployment.zone(zone)?.app.as_ref().ok_or_else(missing)?;
    application.kill9().await;
    for _ in 0..ROUNDS {
        shop::request(deployment, zone, "/")
            .await
            .and_then(|response| verify_response(other, &response, Some("three")))
            .map_err(LocalError::Unexpected)?;
    }
    wait_for_health(deployment, zone, false).await?;
    application.start().await
}

async fn wait_for_health(
    deployment: &LocalDeployment,
    zone: &str,
    is_healthy: bool,
) -> Result<(), LocalError> {
    let status = if is_healthy { 200 } else { 503 };
    let description = format!("the health endpoint in zone {zone} answers {status}");
    wait_until(&description, DEADLINE, || async {
        let response = shop::request(deployment, zone, shop::HEALTH_PATH).await?;
        (response.status == status)
            .then_some(())
            .ok_or_else(|| response.status.to_string())
    })
    .await
}

/// Applies the route with a new header value and verifies it in every zone.
async fn update_route(deployment: &LocalDeployment, value: &str) -> Result<(), LocalError> {
    deployment
        .apply_and_wait(&shop::route_with_header(HEADER, value))
        .await?;
    for zone in deployment.zones() {
        let name = zone.control_plane.name();
        // `--wait` reported the change as served, so the first response must include it.
        let response = shop::request(deployment, name, "/")
            .await
            .map_err(LocalError::Unexpected)?;
        verify_response(name, &response, Some(value)).map_err(LocalError::Unexpected)?;
    }
    Ok(())
}

/// Verifies repeatedly that every gateway returns the expected response.
async fn verify_all_gateways(
    deployment: &LocalDeployment,
    value: Option<&str>,
) -> Result<(), LocalError> {
    for _ in 0..ROUNDS {
        for zone in deployment.zones() {
            let name = zone.control_plane.name();
            let response = shop::request(deployment, name, "/")
                .await
                .map_err(LocalError::Unexpected)?;
            verify_response(name, &response, value).map_err(LocalError::Unexpected)?;
        }
    }
    Ok(())
}

/// Waits until a restarted gateway returns the expected response.
async fn wait_for_gateway(
    deployment: &LocalDeployment,
    zone: &str,
    value: Option<&str>,
) -> Result<(), LocalError> {
    let description = format!("the gateway in zone {zone} responds again");
    wait_until(&description, DEADLINE, || async {
        let response = shop::request(deployment, zone, "/").await?;
        verify_response(zone, &response, value)
    })
    .await
}

fn verify_response(
    zone: &str,
    response: &ProbeResponse,
    value: Option<&str>,
) -> Result<(), String> {
    let actual = response.header(HEADER);
    if response.status.is_success() && response.body == zone && actual == value.unwrap_or_default()
    {
        return Ok(());
    }
    Err(format!(
        "the gateway in zone {zone} returned {} {:?} with {HEADER} {actual:?}, expected {zone:?} with {:?}",
        response.status,
        response.body,
        value.unwrap_or_default()
    ))
}

/// Waits until every zone is connected and every proxy has acknowledged its configuration, then
/// returns the status.
pub(super) async fn wait_until_synced(deployment: &LocalDeployment) -> Result<Status, LocalError> {
    wait_until(
        "every proxy has acknowledged its configuration",
        DEADLINE,
        || async {
            let status = deployment
                .status()
                .await
                .map_err(|error| error.to_string())?;
            for zone in deployment.zones() {
                let name = zone.control_plane.name();
                let reported = status
                    .zones
                    .iter()
                    .find(|reported| reported.name == name && reported.connected == Some(true));
                let reported =
                    reported.ok_or_else(|| format!("zone {name} is not reported as connected"))?;
                let proxies = &reported.proxies;
                let mut states = proxies.iter().map(|proxy| &proxy.state);
                if proxies.is_empty() || states.any(|state| *state != ProxyState::Acknowledged) {
                    return Err(format!(
                        "a proxy in zone {name} has not acknowledged its configuration"
                    ));
                }
            }
            Ok(status)
        },
    )
    .await
}
