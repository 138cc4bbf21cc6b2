//! Tokens of zones and proxies that expire within seconds.

use std::fs;

use jiff::Timestamp;
use torii_auth::token;
use torii_local::{LocalDeployment, route_with_header, wait_until};

use super::{start, wait_for_log, wait_for_output};
use crate::{DEADLINE, wait_for_change_header};

/// On a busy host, a restart must fit into half of it, and `torii status` into a fifth.
const LIFETIME: [&str; 2] = ["--valid-for", "45s"];

/// Gives a process a new token from the global control plane or a zone, and returns it.
async fn replace_token(
    deployment: &LocalDeployment,
    process: &str,
    issuer: Option<&str>,
    arguments: &[&str],
) -> String {
    let arguments = [&["generate"], arguments].concat();
    let token = match issuer {
        Some(zone) => deployment.torii_in(zone, &arguments, "").await,
        None => deployment.torii(&arguments, "").await,
    };
    let token = token.unwrap().trim().to_owned();
    fs::write(
        deployment.layout().file(&format!("{process}.token")),
        &token,
    )
    .unwrap();
    token
}

/// Restarts the zone without its store, and with `backup` as its `own.backup`.
async fn restore_zone(deployment: &LocalDeployment, backup: &[u8]) {
    let zone = &deployment.zone("east").unwrap().control_plane;
    let dir = deployment.layout().data_dir("east");
    zone.stop().await;
    fs::remove_dir_all(dir.join("store")).unwrap();
    fs::write(dir.join("own.backup"), backup).unwrap();
    zone.start().await.unwrap();
    deployment.wait_zone_ready("east").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn zone_and_gateway_outlive_their_tokens_until_these_are_revoked() {
    let deployment = start().await;
    let gateway = deployment.gateway("east").unwrap();
    let zone = &deployment.zone("east").unwrap().control_plane;
    let dataplane = deployment.layout().file("gateway-east.yaml");
    let for_gateway = [
        "dataplane-token",
        "--dataplane-file",
        dataplane.to_str().unwrap(),
    ];
    let short = [&for_gateway[..], &LIFETIME].concat();

    let for_zone = [&["zone-token", "--zone", "east"][..], &LIFETIME].concat();
    zone.stop().await;
    let backup_file = deployment.layout().data_dir("east").join("own.backup");
    let first_day = fs::read(&backup_file).unwrap();
    replace_token(&deployment, "east", None, &for_zone).await;
    zone.start().await.unwrap();
    gateway.kill9().await;
    let original = replace_token(&deployment, "gateway-east", None, &short).await;
    gateway.start().await.unwrap();
    let expiry = token::expiry(&original).unwrap();
    wait_until("the original tokens have expired", DEADLINE, || async {
        (Timestamp::now() > expiry)
            .then_some(())
            .ok_or_else(String::new)
    })
    .await
    .unwrap();

    // Both hosts are rebuilt from their original files, without the successors.
    gateway.kill9().await;
    fs::remove_dir_all(deployment.layout().data_dir("gateway-east")).unwrap();
    restore_zone(&deployment, &first_day).await;
    gateway.start().await.unwrap();
    deployment
        .apply(&route_with_header("x-change", "renewed"))
        .await
        .unwrap();
    wait_for_change_header(&deployment, "a change reaches the gateway", "renewed").await;
    wait_for_output(&deployment, &["status", "--check"], "proxy token").await;
    wait_for_output(&deployment, &["status"], "token file").await;
    let revoke = ["tokens", "revoke", &token::id(&original).unwrap()];
    deployment.torii(&revoke, "").await.unwrap();
    wait_for_log(&deployment, "gateway-east", "revoked, so it has stopped", 0).await;

    // A token that the zone issued is renewed in the same way.
    let log = fs::read_to_string(gateway.log()).unwrap();
    replace_token(&deployment, "gateway-east", Some("east"), &short).await;
    gateway.kill9().await;
    gateway.start().await.unwrap();
    let renewals = log.matches("renewed the token").count();
    wait_for_log(&deployment, "gateway-east", "renewed the token", renewals).await;

    // Status warns in the last fifth of the lifetime of a token that is not renewed.
    let last = [&short[..], &["--no-renewal"]].concat();
    gateway.kill9().await;
    replace_token(&deployment, "gateway-east", None, &last).await;
    gateway.start().await.unwrap();
    wait_for_output(&deployment, &["status"], "the proxy token expires in").await;
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn proxy_stays_revoked_at_zone_that_restarts_from_older_backup() {
    let deployment = start().await;
    let gateway = deployment.gateway("east").unwrap();
    gateway.kill9().await;
    let backup = fs::read(deployment.layout().data_dir("east").join("own.backup")).unwrap();
    let revoke = ["tokens", "revoke", "--name", "gateway-east"];
    deployment.torii_in("east", &revoke, "").await.unwrap();
    wait_for_log(&deployment, "east", "saved the zone's revocations", 0).await;

    restore_zone(&deployment, &backup).await;
    gateway.start().await.unwrap();
    wait_for_log(&deployment, "gateway-east", "is revoked", 0).await;
    deployment.stop().await;
}
