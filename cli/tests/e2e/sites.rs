//! Ownership of zones, and what they cannot take over: after a lost disk, and where a name is taken.

use torii_local::{Playground, wait_until};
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

/// Waits until a command at the global (or in a zone) prints what it should.
async fn prints(site: &Playground, zone: Option<&str>, command: &[&str], wanted: &str) {
    until(site, zone, command, |said| said.contains(wanted)).await;
}

/// Waits until it prints that no more.
async fn lacks(site: &Playground, zone: Option<&str>, command: &[&str], gone: &str) {
    until(site, zone, command, |said| !said.contains(gone)).await;
}

async fn until(
    site: &Playground,
    zone: Option<&str>,
    command: &[&str],
    good: impl Fn(&str) -> bool,
) {
    wait_until(&format!("{command:?}"), DEADLINE, || async {
        let said = match zone {
            Some(zone) => site.torii_in(zone, command, "").await,
            None => site.torii(command, "").await,
        };
        let said = said.map_err(|error| error.to_string())?;
        good(&said).then_some(()).ok_or(said)
    })
    .await
    .unwrap();
}

/// The zone once lost its Dataplanes, told the global that it has none, and the global deleted its copies.
#[tokio::test(flavor = "multi_thread")]
async fn a_zone_that_lost_its_disk_gets_back_what_it_had() {
    let site = Playground::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    site.torii_in("east", &["apply", "-f", "-"], BLUE)
        .await
        .unwrap();
    prints(&site, None, &["get", "dataplanes"], "blue").await;

    let zone = &site.zone("east").unwrap().control_plane;
    zone.kill9().await;
    std::fs::remove_dir_all(site.layout().data_dir("east")).unwrap();
    zone.start().await.unwrap();
    site.zone_ready("east").await.unwrap();
    prints(&site, Some("east"), &["get", "dataplanes"], "blue").await;
    // The zone offers what it has from now on: a change goes up, and nothing is gone.
    let changed = BLUE.replace("9001", "9002");
    site.torii_in("east", &["apply", "-f", "-"], &changed)
        .await
        .unwrap();
    let shown = ["get", "dataplane", "blue", "-o", "yaml"];
    prints(&site, None, &shown, "9002").await;
    site.stop().await;
}

/// The zone's own Secrets were once gone, and with them the keys of every token that it had made.
#[tokio::test(flavor = "multi_thread")]
async fn a_zone_that_lost_its_store_alone_is_the_one_that_it_was() {
    const KEY: &str = "dataplane-token-signing-key-default-1000000";
    let site = Playground::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    site.torii_in("east", &["apply", "-f", "-"], &secret("old"))
        .await
        .unwrap();
    let shown = ["get", "secret", "shop", "-o", "yaml"];
    let before = site.torii_in("east", &shown, "").await.unwrap();
    let folder = site.layout().data_dir("east");
    site.torii_in("east", &["generate", "dataplane-token", "--name", "a"], "")
        .await
        .unwrap();
    wait_until("the new key is kept", DEADLINE, || async {
        let kept = std::fs::read(folder.join("own.backup")).unwrap_or_default();
        let kept = Backup::read(&*kept, None).map_err(|error| error.to_string())?;
        let mut names = kept.resources.iter().map(|resource| &resource.key.name);
        let has_key = names.any(|name| name == KEY);
        has_key.then_some(()).ok_or_else(|| "not yet".to_owned())
    })
    .await
    .unwrap();

    let zone = &site.zone("east").unwrap().control_plane;
    zone.kill9().await;
    std::fs::remove_dir_all(folder.join("store")).unwrap();
    zone.start().await.unwrap();
    site.zone_ready("east").await.unwrap();
    // With the token of before.
    let after = site.torii_in("east", &shown, "").await.unwrap();
    assert_eq!(value(&after), value(&before));
    let keys = site.torii_in("east", &["get", "secrets"], "").await;
    let keys = keys.unwrap();
    assert!(keys.contains(KEY), "{keys}");
    site.stop().await;
}

/// The standby of a lost leader had its CA and keys alone: it had nothing to serve from until a global answered.
#[tokio::test(flavor = "multi_thread")]
async fn a_zone_without_store_and_global_goes_on_with_what_its_standby_had() {
    const GATEWAY: &str = "type: MeshGateway
mesh: default
name: old
selectors: [{match: {kuma.io/service: edge}}]
conf: {listeners: [{port: 9999, protocol: HTTP}]}
";
    let site = Playground::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let (folder, layout) = (site.layout().data_dir("east"), site.layout());
    site.apply(GATEWAY).await.unwrap();
    site.torii_in("east", &["apply", "-f", "-"], BLUE)
        .await
        .unwrap();
    prints(&site, Some("east"), &["get", "meshgateways"], "old").await;
    prints(&site, None, &["get", "dataplanes"], "blue").await;
    // As `torii-kube lead` does.
    let token = std::fs::read_to_string(folder.join("admin-token")).unwrap();
    let asked = tokio::process::Command::new("curl")
        .args(["--fail", "--silent", "--show-error", "--cacert"])
        .arg(layout.zone_ca("east"))
        .args(["--header", &format!("Authorization: Bearer {token}")])
        .arg(format!(
            "https://{}:5682/torii/standby",
            layout.zone_address(0)
        ))
        .output();
    let kept = asked.await.unwrap();
    assert!(kept.status.success(), "{kept:?}");

    let (global, zone) = (site.global(0).unwrap(), site.zone("east").unwrap());
    zone.control_plane.kill9().await;
    // What the copy does not know goes back for as long as the global is away.
    site.torii(&["delete", "meshgateway", "old"], "")
        .await
        .unwrap();
    global.stop().await;
    std::fs::remove_dir_all(folder.join("store")).unwrap();
    std::fs::write(folder.join("standby.backup"), kept.stdout).unwrap();
    zone.control_plane.start().await.unwrap();
    site.zone_ready("east").await.unwrap();
    prints(&site, Some("east"), &["get", "meshgateways"], "old").await;
    prints(
        &site,
        Some("east"),
        &["status"],
        "until a global is followed",
    )
    .await;
    let green = BLUE.replace("blue", "green");
    site.torii_in("east", &["apply", "-f", "-"], &green)
        .await
        .unwrap();
    site.torii_in("east", &["delete", "dataplane", "blue"], "")
        .await
        .unwrap();

    global.start().await.unwrap();
    site.global_ready(0).await.unwrap();
    // The zone's word counts for what is its own, and the global's for the rest.
    prints(&site, None, &["get", "dataplanes"], "green").await;
    lacks(&site, None, &["get", "dataplanes"], "blue").await;
    lacks(&site, Some("east"), &["get", "meshgateways"], "old").await;
    lacks(&site, Some("east"), &["get", "dataplanes"], "blue").await;
    lacks(
        &site,
        Some("east"),
        &["status"],
        "until a global is followed",
    )
    .await;
    site.stop().await;
}

/// Finds the data of a Secret in its YAML.
fn value(secret: &str) -> Option<&str> {
    secret.lines().find(|line| line.starts_with("data:"))
}

/// The platform's certificate never came, and nobody was told (O5).
#[tokio::test(flavor = "multi_thread")]
async fn a_secret_whose_name_a_zone_holds_is_a_problem_of_the_zone_until_the_name_is_free() {
    let site = Playground::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    site.torii_in("east", &["apply", "-f", "-"], &secret("old"))
        .await
        .unwrap();
    site.apply(&secret("new")).await.unwrap();
    wait_until("the global's status says so", DEADLINE, || async {
        let status = site.status().await.map_err(|error| error.to_string())?;
        let problems = &status.zones[0].problems;
        let told = problems.iter().any(|problem| {
            problem.resource == "Secret default/shop" && problem.reason.contains("same name")
        });
        told.then_some(()).ok_or_else(|| format!("{problems:?}"))
    })
    .await
    .unwrap();
    site.torii_in("east", &["delete", "secret", "shop"], "")
        .await
        .unwrap();
    let shown = ["get", "secret", "shop", "-o", "yaml"];
    prints(&site, Some("east"), &shown, "bmV3").await;
    wait_until("status is clean again", DEADLINE, || async {
        let status = site.status().await.map_err(|error| error.to_string())?;
        let problems = &status.zones[0].problems;
        problems
            .is_empty()
            .then_some(())
            .ok_or_else(|| format!("{problems:?}"))
    })
    .await
    .unwrap();
    site.stop().await;
}
