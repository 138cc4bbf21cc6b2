//! A zone with two control planes.

use std::fs;
use std::net::Ipv4Addr;

use torii_local::{LocalDeployment, Server, route_with_header, wait_until};

use super::{start, wait_for_log, wait_for_output};
use crate::{DEADLINE, wait_for_change_header};

const FIRST: &str = "east";
const SECOND: &str = "east-2";
const FOLLOWING: &str = "following the leader as its standby";

/// Gives zone `east` a second control plane, and waits until that is the standby.
async fn add_standby(deployment: &LocalDeployment) -> Server {
    let (layout, first) = (
        deployment.layout(),
        &deployment.zone(FIRST).unwrap().control_plane,
    );
    let addresses = [
        layout.zone_address(0),
        Ipv4Addr::new(127, 0, layout.net, 31),
    ];
    let second = first.copy(SECOND);
    second.set_flag("--address", &addresses[1].to_string());
    second.set_flag("--data-dir", layout.data_dir(SECOND).to_str().unwrap());
    second.set_flag("--peer", &format!("https://{}:5682", addresses[0]));
    second.set_variable("TORII_CONFIG", layout.file("second.yaml").to_str());
    second.start().await.unwrap();
    wait_for_log(
        deployment,
        SECOND,
        "both hosts of a zone need the same keys",
        0,
    )
    .await;
    second.kill9().await;

    fs::create_dir_all(layout.data_dir(SECOND)).unwrap();
    for file in [
        "ca.crt",
        "ca.key",
        "tunnel.pem",
        "own.backup",
        "admin-token",
    ] {
        fs::copy(
            layout.data_dir(FIRST).join(file),
            layout.data_dir(SECOND).join(file),
        )
        .unwrap();
    }
    // With only the keys, it must not lead in place of a host that has the zone's resources.
    second.start().await.unwrap();
    wait_for_log(deployment, SECOND, "it has no --peer", 0).await;
    first.stop().await;
    wait_for_log(deployment, SECOND, "so it cannot take over", 0).await;
    second.kill9().await;
    first.set_flag("--peer", &format!("https://{}:5682", addresses[1]));
    first.start().await.unwrap();
    wait_for_output(
        deployment,
        &["status"],
        "is not a standby that has the zone's state",
    )
    .await;
    second.start().await.unwrap();
    wait_for_log(deployment, SECOND, FOLLOWING, 0).await;

    let gateway = deployment.gateway(FIRST).unwrap();
    gateway.set_flag(
        "--cp-address",
        &addresses
            .map(|address| format!("https://{address}:5678"))
            .join(","),
    );
    gateway.restart().await.unwrap();
    second
}

/// Writes a Secret, which only the zone stores, and a Dataplane. Repeats that while it gets a warning.
async fn write(deployment: &LocalDeployment, host: &str, name: &str) {
    let attempts = std::sync::atomic::AtomicU16::new(1);
    wait_until("the standby has a write", DEADLINE, || async {
        let port = attempts.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let documents = format!(
            "{{type: Secret, mesh: default, name: {name}, data: YQ==}}\n---\n{{type: Dataplane, mesh: default, name: {name}, \
             networking: {{address: 192.0.2.1, inbound: [{{port: {port}, tags: {{kuma.io/service: {name}}}}}]}}}}"
        );
        let client = deployment.zone_client(host).unwrap();
        let applied = client.apply(documents, |_, field| field.to_owned()).await;
        let warnings = applied.map_err(|error| error.to_string())?.warnings;
        warnings.first().cloned().map_or(Ok(()), Err)
    })
    .await
    .unwrap();
}

async fn issue_token(deployment: &LocalDeployment, host: &str, name: &str) {
    let command = [
        "generate",
        "user-token",
        "--name",
        name,
        "--valid-for",
        "1h",
    ];
    deployment.torii_in(host, &command, "").await.unwrap();
}

/// Waits until `host` runs the zone, has the writes with these names, and serves the gateway.
async fn wait_for_leader(deployment: &LocalDeployment, host: &str, names: &[&str]) {
    wait_until(
        "the new leader has the writes and the gateway",
        DEADLINE,
        || async {
            let list = deployment
                .torii_in(host, &["get", "secrets,dataplanes"], "")
                .await;
            let list = list.map_err(|error| error.to_string())?;
            let has = |name: &&str| list.lines().filter(|line| line.contains(name)).count() == 2;
            let is_served = list
                .lines()
                .any(|line| line.contains("gateway-east") && line.contains("acknowledged"));
            (names.iter().all(has) && is_served)
                .then_some(())
                .ok_or(list)
        },
    )
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn standby_takes_over_with_every_acknowledged_write() {
    let deployment = start().await;
    let (global, first) = (
        deployment.global(0).unwrap(),
        &deployment.zone(FIRST).unwrap().control_plane,
    );
    let second = add_standby(&deployment).await;

    write(&deployment, FIRST, "deleted").await;
    wait_for_output(&deployment, &["get", "dataplanes"], "deleted").await;

    // Without the global control plane, only the snapshot has the write and the configuration.
    global.kill9().await;
    write(&deployment, FIRST, "offline").await;
    issue_token(&deployment, FIRST, "jo").await;
    let revoked = deployment
        .torii_in(FIRST, &["tokens", "revoke", "--name", "jo"], "")
        .await;
    first.kill9().await;
    revoked.unwrap();
    wait_for_leader(&deployment, SECOND, &["offline"]).await;
    let tokens = deployment
        .torii_in(SECOND, &["tokens", "list"], "")
        .await
        .unwrap();
    let is_revoked = |line: &str| line.contains(" jo ") && line.contains("revoked");
    assert!(tokens.lines().any(is_revoked), "{tokens}");

    // The old leader is down, so a failover could undo these.
    issue_token(&deployment, SECOND, "kim").await;
    for command in [
        "tokens revoke --name kim",
        "tokens revoke --name kim",
        "tokens rotate user",
        "delete globalsecret user-token-signing-key-2",
    ] {
        let arguments: Vec<_> = command.split(' ').collect();
        let error = deployment
            .torii_in(SECOND, &arguments, "")
            .await
            .unwrap_err();
        assert!(
            error.to_string().contains("a failover would undo it"),
            "{command}: {error}"
        );
    }
    assert_eq!(deployment.request(FIRST, "/").await.unwrap().body, FIRST);
    first.start().await.unwrap();
    wait_for_log(&deployment, FIRST, FOLLOWING, 0).await;

    // The global control plane is back for the next takeover, but has not received this write either.
    deployment
        .torii_in(SECOND, &["delete", "dataplane", "deleted"], "")
        .await
        .unwrap();
    write(&deployment, SECOND, "unsynced").await;
    second.freeze(true).await;
    global.start().await.unwrap();
    wait_for_log(&deployment, FIRST, "leading the zone", 1).await;
    wait_for_leader(&deployment, FIRST, &["offline", "unsynced"]).await;
    wait_for_output(&deployment, &["get", "dataplanes"], "unsynced").await;
    let dataplanes = deployment
        .torii_in(FIRST, &["get", "dataplanes"], "")
        .await
        .unwrap();
    assert!(!dataplanes.contains("deleted"), "{dataplanes}");

    // The old leader does not know that it was replaced.
    second.freeze(false).await;
    wait_for_log(&deployment, SECOND, FOLLOWING, 1).await;
    deployment
        .apply(&route_with_header("x-change", "after"))
        .await
        .unwrap();
    wait_for_change_header(
        &deployment,
        "the new leader follows the global control plane",
        "after",
    )
    .await;
    second.check().await.unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn newer_store_wins_although_older_one_starts_first() {
    let deployment = start().await;
    let first = &deployment.zone(FIRST).unwrap().control_plane;
    let second = add_standby(&deployment).await;
    wait_for_leader(&deployment, FIRST, &[]).await;
    first.kill9().await;
    wait_for_leader(&deployment, SECOND, &[]).await;
    let route = route_with_header("x-change", "newer");
    deployment.apply_and_wait(&route).await.unwrap();

    deployment.global(0).unwrap().kill9().await;
    second.kill9().await;
    first.start().await.unwrap();
    // The older store must not take the gateway back.
    wait_for_log(&deployment, FIRST, "this control plane only has", 0).await;
    wait_for_change_header(&deployment, "the gateway keeps the newer route", "newer").await;
    second.start().await.unwrap();
    wait_for_log(&deployment, FIRST, FOLLOWING, 0).await;
    wait_for_leader(&deployment, SECOND, &[]).await;
    wait_for_change_header(&deployment, "the gateway has the newer route", "newer").await;
    deployment.stop().await;
}
