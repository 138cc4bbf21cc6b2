//! Tests a zone whose disk is full.

use std::path::Path;

use torii_local::{LocalDeployment, route_with_header, wait_until};

use crate::disk::SmallDisk;
use crate::{DEADLINE, with_envoy};

/// Waits until the gateway sets the `x-change` response header to `value`.
async fn wait_until_served(deployment: &LocalDeployment, value: &str) {
    wait_until("gateway serves the change", DEADLINE, || async {
        let response = deployment.request("east", "/").await?;
        let actual = response.header("x-change").to_owned();
        (actual == value).then_some(()).ok_or(actual)
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root"]
async fn zone_with_full_disk_keeps_serving_reports_cause_and_recovers() {
    let options = with_envoy();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let zone = &deployment.zone("east").unwrap().control_plane;
    let data_dir = deployment.layout().data_dir(zone.name());
    let set_data_dir = |dir: &Path| zone.set_flag("--data-dir", &dir.display().to_string());
    zone.stop().await;
    let disk = SmallDisk::from_dir(&data_dir);
    set_data_dir(disk.path());
    zone.start().await.unwrap();
    deployment.wait_zone_ready("east").await.unwrap();
    deployment
        .apply_and_wait(&route_with_header("x-change", "before"))
        .await
        .unwrap();
    wait_until_served(&deployment, "before").await;

    disk.fill();
    deployment
        .apply(&route_with_header("x-change", "after"))
        .await
        .unwrap();
    wait_until("global status reports the full disk", DEADLINE, || async {
        let status = deployment
            .torii(&["status"], "")
            .await
            .map_err(|error| error.to_string())?;
        let reported = status
            .lines()
            .any(|line| line.contains("zone east") && line.contains("disk is full"));
        reported.then_some(()).ok_or(status)
    })
    .await
    .unwrap();
    let check = deployment.torii(&["status", "--check"], "").await;
    assert!(
        check.is_err(),
        "`status --check` must fail while the disk is full"
    );
    wait_until_served(&deployment, "before").await;

    disk.free();
    wait_until_served(&deployment, "after").await;
    wait_until("`status --check` succeeds", DEADLINE, || async {
        let status = deployment.torii(&["status", "--check"], "").await;
        status.map(drop).map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    zone.stop().await;
    disk.copy_back(&data_dir);
    set_data_dir(&data_dir);
    deployment.stop().await;
}
