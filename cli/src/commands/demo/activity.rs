//! What the demo does while it runs: it sends a little traffic, and restarts killed processes.

use std::time::{Duration, Instant};

use futures::future::{join_all, select_all};
use tokio::time::sleep;
use torii_local::{LocalDeployment, LocalError, LocalZone, Server};

use super::shop::{self, Shop};
use crate::output::error::print_stderr;

/// How long a killed process stays down. Status takes up to 15 s to report failing requests.
pub(super) const RESTART_DELAY: Duration = Duration::from_secs(25);
/// One in this many requests has a host that no route matches.
const UNROUTED_EVERY: u32 = 25;
/// Paths of the requests, in turn.
const PATHS: [&str; 7] = [
    "/",
    "/checkout",
    "/checkout",
    "/",
    "/checkout",
    "/cart",
    "/checkout",
];

/// Sends 3 to 9 requests per second to each gateway: for the shop, or else for the guides' one route.
pub(super) async fn send_traffic(deployment: &LocalDeployment, shop: Option<&Shop>) -> ! {
    let paths: &[&str] = if shop.is_some() { &PATHS } else { &["/"] };
    let started = Instant::now();
    let send = async |zone: &LocalZone| {
        let mut url = deployment.layout().gateway_url(zone.index);
        for (number, path) in (0..UNROUTED_EVERY).cycle().zip(paths.iter().cycle()) {
            if number == 0 && shop.is_some() {
                let healthy = healthy_zone(deployment, zone).await;
                url = deployment.layout().gateway_url(healthy.index);
            }
            let host = if number == 0 {
                "unknown.example.com"
            } else {
                super::host(shop)
            };
            // Failures are expected while the user has broken something.
            let _ = deployment
                .probe()
                .get(&format!("{url}{path}"), Some(host))
                .await;
            let phase = started.elapsed().as_secs_f64() / 15.0 + zone.index as f64;
            sleep(Duration::from_secs_f64(1.0 / (6.0 + 3.0 * phase.sin()))).await;
        }
    };
    join_all(deployment.zones().iter().map(send)).await;
    std::future::pending().await
}

/// Chooses a zone as a global load balancer would: `nearest`, unless only another is healthy.
async fn healthy_zone<'a>(
    deployment: &'a LocalDeployment,
    nearest: &'a LocalZone,
) -> &'a LocalZone {
    for zone in [nearest].into_iter().chain(deployment.zones()) {
        if shop::is_healthy(deployment, zone.control_plane.name()).await {
            return zone;
        }
    }
    nearest
}

/// Restarts the processes that are killed. Returns when one exits in any other way.
pub(super) async fn supervise(deployment: &LocalDeployment, shop: Option<&Shop>) -> LocalError {
    let proxies = shop
        .into_iter()
        .flat_map(|shop| shop.gateways.iter().chain(&shop.mesh_proxies));
    let servers = deployment
        .servers()
        .chain(proxies)
        .map(|server| Box::pin(restart_when_killed(server)));
    select_all(servers).await.0
}

async fn restart_when_killed(server: &Server) -> LocalError {
    loop {
        match server.check().await {
            Ok(()) => sleep(Duration::from_secs(1)).await,
            Err(LocalError::Exited { status, .. }) if status.contains("SIGKILL") => {
                let name = server.name();
                let delay = RESTART_DELAY.as_secs();
                print_stderr(&format!("{name} was killed; restarting it in {delay} s"));
                server.kill9().await;
                sleep(RESTART_DELAY).await;
                if let Err(error) = server.start().await {
                    return error;
                }
                let id = server.id().await.unwrap_or_default();
                print_stderr(&format!("{name} is running again as process {id}"));
            }
            Err(error) => return error,
        }
    }
}
