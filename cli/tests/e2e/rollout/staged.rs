//! A staged rollout with a zone and a proxy that cannot be verified. `chaos/rollout` has the other cases.

use torii_api_types::rollout::{
    RolloutCommand, RolloutPhase, RolloutStatus, RolloutZoneState, RolloutZoneStatus,
};
use torii_local::{HttpProbe, LocalDeployment, route_with_header, wait_until};

use crate::kuma_fixtures::load_fixture;
use crate::kuma_zone::FakeKumaZone;
use crate::recorded::{message, messages};
use crate::{DEADLINE, with_envoy};

/// One stage in all zones, and a pause.
const STRATEGY: &str = "{type: RolloutStrategy, name: default, \
    spec: {baseline: 5s, minRequests: 5, stages: [{bake: 5s}, {pause: true}]}}";
/// A busy host raises the expected signals.
const START: [&str; 5] = ["apply", "-f", "-", "--rollout", "--expect=slow,silent"];

/// Sends requests to the gateway in west until the only rollout has a phase at a stage.
async fn wait_for(local: &LocalDeployment, phase: RolloutPhase, stage: usize) -> RolloutStatus {
    let rest = local.client().unwrap();
    wait_until(
        &format!("stage {stage} is {phase}"),
        2 * DEADLINE,
        || async {
            local.request("west", "/").await?;
            let status = rest
                .rollouts()
                .await
                .map_err(|error| error.to_string())?
                .items
                .remove(0);
            if (status.phase, status.stage) == (phase, stage) {
                Ok(status)
            } else {
                Err(format!("{status:?}"))
            }
        },
    )
    .await
    .unwrap()
}

fn in_zone<'a>(status: &'a RolloutStatus, zone: &str) -> &'a RolloutZoneStatus {
    status
        .zones
        .iter()
        .find(|entry| entry.zone == zone)
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn kuma_zone_and_proxy_without_counters_are_named_and_not_counted() {
    let mut options = with_envoy().nodes(1).zones(&["north", "west"]);
    options.global_arguments = vec!["--kds-unauthenticated-zone".to_owned(), "east".to_owned()];
    let local = LocalDeployment::start(options).await.unwrap();
    let uncounted = local.gateway("north").unwrap();
    uncounted.set_variable("TORII_DP_TRAFFIC_COUNTERS", Some("false"));
    uncounted.restart().await.unwrap();
    let probe = HttpProbe::new();
    let url = local.layout().gateway_url(0);
    let request = || probe.get(&url, Some("foo.example.com"));
    wait_until("the gateway serves", DEADLINE, request)
        .await
        .unwrap();
    let kds = load_fixture("kds", "connect");
    let subscriptions =
        Vec::from_iter(messages(&kds, "GlobalToZoneSync", "client->server").map(message));
    let _kuma = FakeKumaZone::join(&local, &subscriptions).await;

    local.apply(STRATEGY).await.unwrap();
    local
        .torii(&START, &route_with_header("x-change", "staged"))
        .await
        .unwrap();
    let rest = local.client().unwrap();
    let status = wait_until(
        "west has passed, and north pauses the stage",
        2 * DEADLINE,
        || async {
            request().await?;
            local.request("west", "/").await?;
            let status = rest.rollouts().await.unwrap().items.remove(0);
            let has = |zone, state| {
                status
                    .zones
                    .iter()
                    .any(|entry| entry.zone == zone && entry.state == state)
            };
            let is_evaluated = has("west", RolloutZoneState::Passed)
                && has("north", RolloutZoneState::InsufficientTraffic);
            if is_evaluated && status.phase == RolloutPhase::Paused {
                Ok(status)
            } else {
                Err(format!("{status:?}"))
            }
        },
    )
    .await
    .unwrap();
    let north = in_zone(&status, "north");
    assert_eq!((status.stage, north.requests), (0, 0), "{status:?}");
    assert!(
        north.unknown.concat().contains("default/gateway-north"),
        "{north:?}"
    );
    assert_eq!(
        in_zone(&status, "east").state,
        RolloutZoneState::Unsupported
    );

    for _ in &status.stages {
        rest.command_rollout(&status.name, RolloutCommand::Promote)
            .await
            .unwrap();
    }
    let unverified = wait_for(&local, RolloutPhase::Completed, 1)
        .await
        .unverified
        .concat();
    assert!(
        unverified.contains("east") && unverified.contains("north"),
        "{unverified}"
    );
    local.stop().await;
}
