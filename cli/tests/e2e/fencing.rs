//! Fencing: a zone ignores a different or rolled-back global control plane until an operator
//! accepts it.

use torii_local::{LocalDeployment, gateway, route, route_with_header, wait_until};

use crate::{DEADLINE, wait_for_change_header, with_envoy};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn zone_fences_empty_global_until_accepted() {
    let options = with_envoy();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let node = deployment.global(0).unwrap();
    // Advance the revision past that of an empty global control plane, so that the zone can detect
    // the rollback.
    for _ in 0..3 {
        deployment
            .apply_and_wait(&route_with_header("x-change", "one"))
            .await
            .unwrap();
        deployment.apply_and_wait(&route()).await.unwrap();
    }
    // The operator has a copy of the dataplane token signing key.
    let key = [
        "get",
        "secret",
        "dataplane-token-signing-key-default-1",
        "-o",
        "yaml",
    ];
    let key = deployment.torii(&key, "").await.unwrap();
    node.stop().await;
    reinitialize_cluster(&deployment).await;
    node.start().await.unwrap();
    deployment.wait_global_ready(0).await.unwrap();
    // The zone token signing key was lost with the data, so the zone needs a new token.
    let token = deployment
        .torii(&["generate", "zone-token", "--zone", "east"], "")
        .await
        .unwrap();
    std::fs::write(deployment.layout().file("east.token"), token).unwrap();

    wait_until("the zone reports a fence reason", DEADLINE, || async {
        let status = deployment
            .zone_client("east")
            .unwrap()
            .status()
            .await
            .map_err(|error| error.to_string())?;
        let reason = status.zones[0].fence_reason.clone();
        reason.contains("accept-global").then_some(()).ok_or(reason)
    })
    .await
    .unwrap();
    for _ in 0..20 {
        let response = deployment.request("east", "/").await.unwrap();
        assert_eq!(
            (response.status.as_u16(), response.body.as_str()),
            (200, "east")
        );
    }
    // Fencing survives a zone restart.
    deployment
        .zone("east")
        .unwrap()
        .control_plane
        .restart()
        .await
        .unwrap();
    deployment.wait_zone_ready("east").await.unwrap();
    assert_eq!(
        deployment
            .request("east", "/")
            .await
            .unwrap()
            .status
            .as_u16(),
        200
    );

    // The operator reapplies all resources and then accepts the new global control plane.
    let documents = [key, gateway(), route()].join("\n---\n");
    deployment.apply(&documents).await.unwrap();
    deployment
        .torii_in("east", &["zone", "accept-global"], "")
        .await
        .unwrap();
    wait_until("the zone syncs again", DEADLINE, || async {
        let status = deployment
            .zone_client("east")
            .unwrap()
            .status()
            .await
            .map_err(|error| error.to_string())?;
        let zone = &status.zones[0];
        (zone.connected == Some(true) && zone.fence_reason.is_empty())
            .then_some(())
            .ok_or_else(|| format!("{zone:?}"))
    })
    .await
    .unwrap();
    assert_eq!(
        deployment
            .request("east", "/")
            .await
            .unwrap()
            .status
            .as_u16(),
        200
    );
    // The new revisions are lower than those that Envoy has acknowledged, so Envoy has to reconnect
    // to receive them.
    deployment
        .apply(&route_with_header("x-change", "after"))
        .await
        .unwrap();
    wait_for_change_header(
        &deployment,
        "a change from the new global control plane is served",
        "after",
    )
    .await;
    deployment
        .apply_and_wait(&route_with_header("x-change", "last"))
        .await
        .unwrap();
    let response = deployment.request("east", "/").await.unwrap();
    assert_eq!(
        response.header("x-change"),
        "last",
        "the change must be served when --wait returns"
    );
    deployment.stop().await;
}

/// Simulates losing the only node's disk: creates a new cluster in its place, with the same CA.
async fn reinitialize_cluster(deployment: &LocalDeployment) {
    let layout = deployment.layout();
    let name = "global-1";
    std::fs::remove_dir_all(layout.data_dir(name).join("store")).unwrap();
    let out = layout.cluster_dir();
    std::fs::remove_dir_all(out.join(name)).unwrap();
    let node = format!("{name}={}", layout.node_address(0));
    let init = ["global", "init", "--context", "recreated", "--node", &node];
    deployment
        .torii(&[&init[..], &["--out", out.to_str().unwrap()]].concat(), "")
        .await
        .unwrap();
}
