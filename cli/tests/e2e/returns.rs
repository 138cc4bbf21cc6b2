//! Proxies after a fault. They serve on with what they have, so a request shows what a fault has done only when they have heard of it.

use torii_api_types::status::{ProxyState, ReportedZone};
use torii_local::{Playground, wait_until};

use crate::DEADLINE;

/// Waits until proxies are connected to their zone and have acknowledged all that it has, by the zone's own word: after its start
/// `/ready` says yes before any of them is back.
pub(crate) async fn are_back(site: &Playground, zone: &str, names: &[&str]) {
    let what = format!("{names:?} are back in {zone}");
    wait_until(&what, DEADLINE, || async {
        let client = site.zone_client(zone).map_err(|error| error.to_string())?;
        let status = client.status().await.map_err(|error| error.to_string())?;
        have_acknowledged(status.zones.first().ok_or("no zone")?, names)
    })
    .await
    .unwrap();
}

/// Whether the proxies whose ids end with these names have everything that their zone has; else what it says of all.
pub(crate) fn have_acknowledged(zone: &ReportedZone, names: &[&str]) -> Result<(), String> {
    let has = |name: &&str| {
        let mut proxies = zone.proxies.iter();
        let proxy = proxies.find(|proxy| proxy.id.ends_with(name));
        proxy.is_some_and(|proxy| proxy.state == ProxyState::Acknowledged)
    };
    let all = names.iter().all(has);
    all.then_some(())
        .ok_or_else(|| format!("{:?}", zone.proxies))
}
