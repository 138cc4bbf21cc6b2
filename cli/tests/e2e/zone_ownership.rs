//! Zone-owned resources: recovery after data loss, and name conflicts with global resources.

use torii_local::{LocalDeployment, wait_until};
use torii_store::backup::Backup;

use crate::{DEADLINE, without_envoy};

const BLUE: &str = "
type: Dataplane
mesh: default
name: blue
networking:
  address: 127.0.0.1
  inbound: [{port: 9001, tags: {kuma.io/service: blue}}]
";

fn secret(value: &str) -> String {
    let data = match value {
        "old" => "b2xk",
        _ => "bmV3",
    };
    format!("type: Secret\nmesh: default\nname: shop\ndata: {data}\n")
}

/// Waits until the output of `command` contains `expected`. Runs it against `zone`, or the global
/// control plane if `None`.
async fn wait_for_output(
    deployment: &LocalDeployment,
    zone: Option<&str>,
    command: &[&str],
    expected: &str,
) {
    wait_for_match(deployment, zone, command, |output| {
        output.contains(expected)
    })
    .await;
}

async fn wait_for_match(
    deployment: &LocalDeployment,
    zone: Option<&str>,
    command: &[&str],
    matches: impl Fn(&str) -> bool,
) {
    wait_until(&format!("{command:?}"), DEADLINE, || async {
        let output = match zone {
            Some(zone) => deployment.torii_in(zone, command, "").await,
            None => deployment.torii(command, "").await,
        };
        let output = output.map_err(|error| error.to_string())?;
        matches(&output).then_some(()).ok_or(output)
    })
    .await
    .unwrap();
}

/// Regression test: a zone that lost its data reported no Dataplanes, and the global control plane
/// deleted its copies.
#[tokio::test(flavor = "multi_thread")]
async fn zone_recovers_dataplanes_from_global_after_disk_loss() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    deployment
        .torii_in("east", &["apply", "-f", "-"], BLUE)
        .await
        .unwrap();
    wait_for_output(&deployment, None, &["get", "dataplanes"], "blue").await;

    let zone = &deployment.zone("east").unwrap().control_plane;
    zone.kill9().await;
    std::fs::remove_dir_all(deployment.layout().data_dir("east")).unwrap();
    zone.start().await.unwrap();
    deployment.wait_zone_ready("east").await.unwrap();
    wait_for_output(&deployment, Some("east"), &["get", "dataplanes"], "blue").await;
    // The zone owns the recovered Dataplane again, so a change syncs to the global control plane.
    let changed = BLUE.replace("9001", "9002");
    deployment
        .torii_in("east", &["apply", "-f", "-"], &changed)
        .await
        .unwrap();
    let get = ["get", "dataplane", "blue", "-o", "yaml"];
    wait_for_output(&deployment, None, &get, "9002").await;
    deployment.stop().await;
}

/// Regression test: losing the store deleted the zone's Secrets, including the signing keys for all
/// tokens that it had issued.
#[tokio::test(flavor = "multi_thread")]
async fn zone_keeps_its_secrets_after_store_loss() {
    const KEY: &str = "dataplane-token-signing-key-default-1000000";
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    deployment
        .torii_in("east", &["apply", "-f", "-"], &secret("old"))
        .await
        .unwrap();
    let get = ["get", "secret", "shop", "-o", "yaml"];
    let before = deployment.torii_in("east", &get, "").await.unwrap();
    let dir = deployment.layout().data_dir("east");
    deployment
        .torii_in("east", &["generate", "dataplane-token", "--name", "a"], "")
        .await
        .unwrap();
    wait_until(
        "the new key is in the local state file",
        DEADLINE,
        || async {
            let backup = std::fs::read(dir.join("own.backup")).unwrap_or_default();
            let backup = Backup::read(&*backup, None).map_err(|error| error.to_string())?;
            let mut names = backup.resources.iter().map(|resource| &resource.key.name);
            let has_key = names.any(|name| name == KEY);
            has_key
                .then_some(())
                .ok_or_else(|| "key not found".to_owned())
        },
    )
    .await
    .unwrap();

    let zone = &deployment.zone("east").unwrap().control_plane;
    zone.kill9().await;
    std::fs::remove_dir_all(dir.join("store")).unwrap();
    zone.start().await.unwrap();
    deployment.wait_zone_ready("east").await.unwrap();
    // The existing admin token still works.
    let after = deployment.torii_in("east", &get, "").await.unwrap();
    assert_eq!(secret_data(&after), secret_data(&before));
    let keys = deployment
        .torii_in("east", &["get", "secrets"], "")
        .await
        .unwrap();
    assert!(keys.contains(KEY), "{keys}");
    deployment.stop().await;
}

/// Returns the `data` line of a Secret's YAML.
fn secret_data(secret: &str) -> Option<&str> {
    secret.lines().find(|line| line.starts_with("data:"))
}

/// Regression test: a zone Secret silently shadowed a global Secret with the same name.
#[tokio::test(flavor = "multi_thread")]
async fn secret_name_conflict_is_reported_until_zone_secret_is_deleted() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    deployment
        .torii_in("east", &["apply", "-f", "-"], &secret("old"))
        .await
        .unwrap();
    deployment.apply(&secret("new")).await.unwrap();
    wait_until(
        "the global status reports the conflict",
        DEADLINE,
        || async {
            let status = deployment
                .status()
                .await
                .map_err(|error| error.to_string())?;
            let problems = &status.zones[0].problems;
            let is_reported = problems.iter().any(|problem| {
                problem.title() == "Secret default/shop" && problem.reason.contains("same name")
            });
            is_reported
                .then_some(())
                .ok_or_else(|| format!("{problems:?}"))
        },
    )
    .await
    .unwrap();
    deployment
        .torii_in("east", &["delete", "secret", "shop"], "")
        .await
        .unwrap();
    let get = ["get", "secret", "shop", "-o", "yaml"];
    wait_for_output(&deployment, Some("east"), &get, "bmV3").await;
    wait_until("status reports no problems", DEADLINE, || async {
        let status = deployment
            .status()
            .await
            .map_err(|error| error.to_string())?;
        let problems = &status.zones[0].problems;
        problems
            .is_empty()
            .then_some(())
            .ok_or_else(|| format!("{problems:?}"))
    })
    .await
    .unwrap();
    deployment.stop().await;
}
