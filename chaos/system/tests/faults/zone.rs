//! A zone without room on its disk.

use std::path::Path;

use torii_local::{Playground, route_with_header, wait_until};

use crate::disk::SmallDisk;
use crate::{DEADLINE, with_envoy};

/// Waits until the gateway sets the response header `x-change` to this.
async fn serves(site: &Playground, value: &str) {
    wait_until("the gateway has a change", DEADLINE, || async {
        let answer = site.ask("east", "/").await?;
        let seen = answer.header("x-change").to_owned();
        (seen == value).then_some(()).ok_or(seen)
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_zone_whose_disk_is_full_serves_on_says_at_the_global_why_it_is_behind_and_follows_when_there_is_room()
 {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let zone = &site.zone("east").unwrap().control_plane;
    let own = site.layout().data_dir(zone.name());
    let run_in = |folder: &Path| zone.set_flag("--data-dir", &folder.display().to_string());
    zone.stop().await;
    let Some(disk) = SmallDisk::with(&own) else {
        println!("a file system cannot be mounted here");
        return site.stop().await;
    };
    run_in(disk.path());
    zone.start().await.unwrap();
    site.zone_ready("east").await.unwrap();
    site.apply_and_wait(&route_with_header("x-change", "before"))
        .await
        .unwrap();
    serves(&site, "before").await;

    disk.fill();
    site.apply(&route_with_header("x-change", "after"))
        .await
        .unwrap();
    wait_until("the global's status says why", DEADLINE, || async {
        let status = site
            .torii(&["status"], "")
            .await
            .map_err(|error| error.to_string())?;
        let why = status
            .lines()
            .any(|line| line.contains("zone east") && line.contains("disk is full"));
        why.then_some(()).ok_or(status)
    })
    .await
    .unwrap();
    let check = site.torii(&["status", "--check"], "").await;
    assert!(check.is_err(), "nobody would notice");
    serves(&site, "before").await;

    disk.free();
    serves(&site, "after").await;
    wait_until("nothing is wrong any more", DEADLINE, || async {
        let status = site.torii(&["status", "--check"], "").await;
        status.map(drop).map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    zone.stop().await;
    disk.give_back(&own);
    run_in(&own);
    site.stop().await;
}
