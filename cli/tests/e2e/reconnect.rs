//! Helpers that wait for proxies to reconnect after a fault.
//!
//! A disconnected proxy keeps serving its last configuration, so requests show the effect of a
//! fault only after it has reconnected.

use torii_api_types::status::{ProxyState, ReportedZone};
use torii_local::{LocalDeployment, wait_until};

use crate::DEADLINE;

/// Waits until the zone reports that the proxies are connected and have acknowledged their
/// configuration. `/ready` is not enough, because it succeeds before any proxy has reconnected.
pub(crate) async fn wait_for_reconnect(deployment: &LocalDeployment, zone: &str, names: &[&str]) {
    let description = format!("{names:?} reconnect to zone {zone}");
    wait_until(&description, DEADLINE, || async {
        let client = deployment
            .zone_client(zone)
            .map_err(|error| error.to_string())?;
        let status = client.status().await.map_err(|error| error.to_string())?;
        check_acknowledged(status.zones.first().ok_or("status lists no zones")?, names)
    })
    .await
    .unwrap();
}

/// Checks that the proxies whose IDs end with `names` have acknowledged their configuration. The
/// error lists all proxies.
pub(crate) fn check_acknowledged(zone: &ReportedZone, names: &[&str]) -> Result<(), String> {
    let is_acknowledged = |name: &&str| {
        let proxy = zone.proxies.iter().find(|proxy| proxy.id.ends_with(name));
        proxy.is_some_and(|proxy| proxy.state == ProxyState::Acknowledged)
    };
    let all_acknowledged = names.iter().all(is_acknowledged);
    all_acknowledged
        .then_some(())
        .ok_or_else(|| format!("{:?}", zone.proxies))
}
