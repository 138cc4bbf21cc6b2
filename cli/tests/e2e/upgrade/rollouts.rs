//! Staged rollouts during an upgrade from the binary in `TORII_UPGRADE_FROM`, which must have none.

use torii_api_types::rollout::{RolloutPhase, RolloutZoneState};
use torii_local::{LocalDeployment, route_with_header, wait_until};

use super::cluster_version::finalize;
use super::rolling::earlier_binary;
use super::{assert_contains, in_global};
use crate::rollout::staged::{START, STRATEGY, in_zone, wait_for};
use crate::{DEADLINE, binary, with_envoy};

async fn wait_for_version(local: &LocalDeployment, zone: &str, version: &str) {
    wait_until(&format!("{zone} serves {version}"), DEADLINE, || async {
        let response = local.request(zone, "/").await?;
        (response.header("x-change") == version)
            .then_some(())
            .ok_or_else(|| format!("{response:?}"))
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `make test-rollout-upgrade`"]
async fn rollout_needs_finalized_upgrade_and_reaches_earlier_zone_at_completion() {
    let old = earlier_binary();
    let new = binary();
    let mut options = with_envoy();
    options.binary.clone_from(&old);
    let mut local = LocalDeployment::start(options).await.unwrap();
    local.set_binary(&new);
    let [stable, candidate] =
        ["stable", "candidate"].map(|value| route_with_header("x-change", value));
    local.apply(&stable).await.unwrap();
    for (index, node) in local.globals().iter().enumerate() {
        node.set_binary(&new);
        node.restart().await.unwrap();
        local.wait_global_ready(index).await.unwrap();
        wait_until("the rollout is refused", DEADLINE, || async {
            let refusal = local
                .torii(&START, &candidate)
                .await
                .unwrap_err()
                .to_string();
            refusal
                .contains("finalize-upgrade")
                .then_some(())
                .ok_or(refusal)
        })
        .await
        .unwrap();
    }
    finalize(&local, "the cluster is at version").await;
    let west = &local.zone("west").unwrap().control_plane;
    for server in [west, local.gateway("west").unwrap()] {
        server.set_binary(&new);
        server.restart().await.unwrap();
    }
    wait_for_version(&local, "west", "stable").await;
    local.wait_for_proxies().await.unwrap();

    local.apply(STRATEGY).await.unwrap();
    local.torii(&START, &candidate).await.unwrap();
    let status = wait_for(&local, RolloutPhase::Paused, 1).await;
    assert_eq!(
        in_zone(&status, "east").state,
        RolloutZoneState::Unsupported
    );
    assert_contains(&in_global(&local, "rollout status").await, "at completion");
    wait_for_version(&local, "west", "candidate").await;
    wait_for_version(&local, "east", "stable").await;

    // The earlier binary starts on a store that holds a rollout.
    west.set_binary(&old);
    west.restart().await.unwrap();
    wait_for_version(&local, "west", "stable").await;
    assert!(
        !local
            .layout()
            .data_dir("west")
            .join("store.damaged-1")
            .exists()
    );

    in_global(&local, "rollout promote").await;
    let status = wait_for(&local, RolloutPhase::Completed, 1).await;
    assert_contains(&status.unverified.concat(), "east");
    for zone in ["east", "west"] {
        wait_for_version(&local, zone, "candidate").await;
    }
    local.stop().await;
}
