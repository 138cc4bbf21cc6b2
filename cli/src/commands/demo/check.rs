//! `torii demo --check`: what must hold when things break.

use std::time::Duration;

use torii_api_types::status::{ProxyState, Status};

use torii_local::{Playground, PlaygroundError, ProbeResponse, route_with_header, wait_until};

use super::Story;
use super::cross_zone::CrossZoneCheck;

const HEADER: &str = "x-torii-demo";
pub(super) const DEADLINE: Duration = Duration::from_secs(60);
/// Rounds of right answers that prove that the gateways go on.
const ROWS: usize = 20;

/// Breaks one thing after the other.
pub(super) async fn check(site: &Playground, story: &Story) -> Result<(), PlaygroundError> {
    story.step("sending requests through both gateways");
    all_answer(site, None).await?;

    let [first, second] = two_zones(site)?;
    story.step(&format!(
        "asking in zone {first} for a service that only zone {second} has"
    ));
    let abroad = CrossZoneCheck::open(site, [first, second]).await?;
    abroad.ask_zone(site).await?;
    story.step("asking the gateway of another mesh, over mutual TLS");
    abroad.ask_mesh(site).await?;

    story.step("changing the route: a response header");
    change(site, "one").await?;

    let leader = site.leader().await?;
    story.step(&format!(
        "killing the leader, {}, with SIGKILL",
        site.global(leader)?.name()
    ));
    site.global(leader)?.kill9().await;
    all_answer(site, Some("one")).await?;

    story.step("changing the route again, with two of three nodes");
    change(site, "two").await?;

    story.step("stopping the whole global");
    for server in site.globals() {
        server.stop().await;
    }
    all_answer(site, Some("two")).await?;
    abroad.ask_zone(site).await?;
    abroad.ask_mesh(site).await?;
    abroad.close().await;

    let [restarted, _] = two_zones(site)?;
    story.step(&format!("restarting zone {restarted} without a global"));
    site.zone(restarted)?.control_plane.restart().await?;
    site.zone_ready(restarted).await?;
    all_answer(site, Some("two")).await?;

    let [_, other] = two_zones(site)?;
    for zone in [restarted, other] {
        story.step(&format!(
            "restarting the Envoy of zone {zone} without a global"
        ));
        let gateway = site.gateway(zone)?;
        gateway.kill9().await;
        gateway.start().await?;
        answers(site, zone, Some("two")).await?;
    }
    all_answer(site, Some("two")).await?;

    story.step("starting the global again: nothing may change, and a change must arrive");
    for server in site.globals() {
        server.start().await?;
    }
    for index in 0..site.globals().len() {
        site.global_ready(index).await?;
    }
    all_answer(site, Some("two")).await?;
    // `--wait` does not wait for zones that are not connected (yet).
    settled(site).await?;
    change(site, "three").await?;
    settled(site).await?;
    site.check().await
}

fn two_zones(site: &Playground) -> Result<[&str; 2], PlaygroundError> {
    match site.zones() {
        [first, second, ..] => Ok([first.control_plane.name(), second.control_plane.name()]),
        _ => Err(PlaygroundError::Broken(
            "the check needs two zones".to_owned(),
        )),
    }
}

/// Writes the route with another header value, and sees it in every zone.
async fn change(site: &Playground, value: &str) -> Result<(), PlaygroundError> {
    site.apply_and_wait(&route_with_header(HEADER, value))
        .await?;
    for zone in site.zones() {
        let name = zone.control_plane.name();
        // `--wait` has said that it is served: the first answer must have it.
        let answer = site.ask(name, "/").await.map_err(PlaygroundError::Broken)?;
        expect(name, &answer, Some(value)).map_err(PlaygroundError::Broken)?;
    }
    Ok(())
}

/// Every answer of every gateway is right, many times.
async fn all_answer(site: &Playground, value: Option<&str>) -> Result<(), PlaygroundError> {
    for _ in 0..ROWS {
        for zone in site.zones() {
            let name = zone.control_plane.name();
            let answer = site.ask(name, "/").await.map_err(PlaygroundError::Broken)?;
            expect(name, &answer, value).map_err(PlaygroundError::Broken)?;
        }
    }
    Ok(())
}

/// A gateway that was restarted comes to the right answer.
async fn answers(
    site: &Playground,
    zone: &str,
    value: Option<&str>,
) -> Result<(), PlaygroundError> {
    let what = format!("the gateway of zone {zone} answers again");
    wait_until(&what, DEADLINE, || async {
        let answer = site.ask(zone, "/").await?;
        expect(zone, &answer, value)
    })
    .await
}

fn expect(zone: &str, answer: &ProbeResponse, value: Option<&str>) -> Result<(), String> {
    let found = answer.header(HEADER);
    if answer.status.is_success() && answer.body == zone && found == value.unwrap_or_default() {
        return Ok(());
    }
    Err(format!(
        "the gateway of zone {zone} answered {} {:?} with {HEADER} {found:?}, expected {zone:?} with {:?}",
        answer.status,
        answer.body,
        value.unwrap_or_default()
    ))
}

/// The status when every zone is connected and every gateway has acknowledged everything.
pub(super) async fn settled(site: &Playground) -> Result<Status, PlaygroundError> {
    wait_until(
        "every gateway is shown as acknowledged",
        DEADLINE,
        || async {
            let status = site.status().await.map_err(|error| error.to_string())?;
            for zone in site.zones() {
                let name = zone.control_plane.name();
                let shown = status
                    .zones
                    .iter()
                    .find(|shown| shown.name == name && shown.connected == Some(true));
                let shown =
                    shown.ok_or_else(|| format!("zone {name} is not shown as connected"))?;
                let ready = shown
                    .proxies
                    .iter()
                    .filter(|proxy| proxy.state == ProxyState::Acknowledged);
                if ready.count() < usize::from(zone.gateway.is_some()) {
                    return Err(format!(
                        "the gateway of zone {name} is not shown as acknowledged"
                    ));
                }
            }
            Ok(status)
        },
    )
    .await
}
