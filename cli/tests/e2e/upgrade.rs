//! Opens data directories and backups written by earlier builds. See `upgrade/README.md`.

mod cluster_version;
mod rolling;
mod stable;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use torii_local::{LocalDeployment, wait_until};
use torii_store::ClusterVersion;

use crate::{DEADLINE, without_envoy};

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/upgrade/fixtures");
/// The archive whose backup predates the supported formats. Its data directories still open.
const WITH_BACKUP_FORMAT_1: &str = "v1.tar.gz";
/// The data of the fixture's Secret `password`.
const PASSWORD: &str = "dGVzdC1vbmx5";

fn archives() -> Vec<PathBuf> {
    let entries = fs::read_dir(FIXTURES).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

fn unpack(archive: &Path, dir: &Path) {
    println!("opening {}", archive.display());
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(archive);
    tar.args(["--no-same-owner", "-C"]).arg(dir);
    assert!(tar.status().unwrap().success());
}

/// Returns a stopped deployment whose files are those of the fixture.
async fn deployment_from_fixture(archive: &Path) -> LocalDeployment {
    let mut options = without_envoy().nodes(1).zones(&["east"]);
    options.apps = false;
    let local = LocalDeployment::start(options).await.unwrap();
    for server in local.servers() {
        server.kill9().await;
    }
    let layout = local.layout();
    for dir in [layout.cluster_dir(), layout.file("data")] {
        fs::remove_dir_all(dir).unwrap();
    }
    unpack(archive, &layout.dir);
    // The fixture was written on 127.0.1.x. The servers get their new addresses from flags.
    for path in [layout.global_context(), layout.zone_context("east")] {
        let context = fs::read_to_string(&path).unwrap();
        let prefix = format!("//127.0.{}.", layout.net);
        fs::write(path, context.replace("//127.0.1.", &prefix)).unwrap();
    }
    local
}

/// Runs a command against the global control plane. Arguments are separated by spaces.
async fn in_global(local: &LocalDeployment, command: &str) -> String {
    let arguments: Vec<&str> = command.split(' ').collect();
    local.torii(&arguments, "").await.unwrap()
}

/// Like [`in_global`], against zone `east`.
async fn in_zone(local: &LocalDeployment, command: &str) -> String {
    let arguments: Vec<&str> = command.split(' ').collect();
    local.torii_in("east", &arguments, "").await.unwrap()
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

#[track_caller]
fn assert_contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "{expected:?} is not in:\n{text}");
}

/// Checks the resources that both the global data directory and the backup contain.
async fn assert_global_resources(local: &LocalDeployment) {
    for (resource, expected) in [
        ("mesh default", "enabledBackend: builtin"),
        ("secret password", PASSWORD),
        ("meshgateway edge", "secret: shop-cert"),
        ("meshgatewayroute shop", "kuma.io/service: shop"),
    ] {
        let stored = in_global(local, &format!("get {resource} -o yaml")).await;
        assert_contains(&stored, expected);
    }
}

#[test]
fn every_cluster_version_has_fixture() {
    for version in 1..=ClusterVersion::supported().number() {
        let archive = Path::new(FIXTURES).join(format!("v{version}.tar.gz"));
        assert!(archive.exists(), "run `generate.sh TORII v{version}`");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn data_directories_of_earlier_builds_open() {
    for archive in archives() {
        Box::pin(check_data_directories(&archive)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_of_earlier_builds_verify_and_restore() {
    for archive in archives() {
        if !archive.ends_with(WITH_BACKUP_FORMAT_1) {
            Box::pin(check_backup(&archive)).await;
        }
    }
}

async fn check_data_directories(archive: &Path) {
    let local = deployment_from_fixture(archive).await;
    let file = |name| local.layout().file(name);
    let recorded = |name| json(&fs::read_to_string(file(name)).unwrap());

    // The zone serves its stored state while the global control plane is down.
    let zone = &local.zone("east").unwrap().control_plane;
    zone.start().await.unwrap();
    local.wait_zone_ready("east").await.unwrap();
    // The command exits with 3, because the gateway is not running.
    let explained = tokio::process::Command::new(crate::binary())
        .args(["explain", "https://shop.example.com:8443/"])
        .env("TORII_CONFIG", local.layout().zone_context("east"))
        .output();
    let explanation = String::from_utf8(explained.await.unwrap().stdout).unwrap();
    assert_contains(&explanation, "MeshGatewayRoute default/shop");
    assert_contains(&explanation, "serving the last known good version");
    let hostnames = json(&in_zone(&local, "get hostnames -o json").await);
    assert_eq!(hostnames, recorded("hostnames.json"));
    let ingress = json(&in_zone(&local, "get zoneingress ingress-1 -o json").await);
    assert_eq!(ingress["networking"]["advertisedAddress"], "192.0.2.3");
    // `torii audit` fails if the hash chain is broken.
    assert_contains(&in_zone(&local, "audit").await, "default/shop-1 created");

    local.global(0).unwrap().start().await.unwrap();
    local.wait_global_ready(0).await.unwrap();
    // The node certificate has expired and lacks the new address, so the node must renew it first.
    wait_until("the REST API is reachable", DEADLINE, || async {
        local.status().await.map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    assert_global_resources(&local).await;

    let audit = json(&in_global(&local, "audit -o json").await);
    let old_audit = recorded("audit.json");
    let old_records = old_audit.as_array().unwrap();
    assert_eq!(audit.as_array().unwrap()[..old_records.len()], *old_records);

    let with_token = async |name| {
        let path = file(name).display().to_string();
        let arguments = ["get", "meshes", "--token-file", &path];
        local.torii(&arguments, "").await
    };
    with_token("operator.token").await.unwrap();
    let rejection = with_token("revoked.token").await.unwrap_err();
    assert_contains(&rejection.to_string(), "is revoked");

    // The CA rotation resumes where it stopped.
    assert_contains(&in_global(&local, "global ca").await, "user operator");
    in_global(&local, "global ca --rotate --assume-trusted operator").await;

    in_global(&local, "global finalize-upgrade").await;

    // A new write survives a restart and reaches the zone, which still uses its old token.
    let secret = "type: Secret\nmesh: default\nname: password\ndata: Y2hhbmdlZA==\n";
    local.apply(secret).await.unwrap();
    local.global(0).unwrap().restart().await.unwrap();
    local.wait_global_ready(0).await.unwrap();
    let version = local.status().await.unwrap().cluster_version;
    assert_eq!(version, ClusterVersion::supported().number());
    let get_secret = "get secret password -o yaml";
    assert_contains(&in_global(&local, get_secret).await, "Y2hhbmdlZA==");
    wait_until("the zone has the new Secret", DEADLINE, || async {
        let stored = in_zone(&local, get_secret).await;
        stored.contains("Y2hhbmdlZA==").then_some(()).ok_or(stored)
    })
    .await
    .unwrap();
    local.stop().await;
}

async fn check_backup(archive: &Path) {
    let dir = tempfile::tempdir().unwrap();
    unpack(archive, dir.path());
    let path = |name| dir.path().join(name).display().to_string();
    let (backup, keys) = (path("global.backup"), path("backup.keys"));
    let local = LocalDeployment::start(without_envoy().nodes(1).zones(&[]))
        .await
        .unwrap();

    let verify = ["global", "snapshot", "verify", &backup, "--key-file", &keys];
    let count = 32 + usize::from(archive.ends_with("v2.tar.gz"));
    let verified = local.torii(&verify, "").await.unwrap();
    assert_contains(&verified, &format!("{count} resources"));
    let mut restore = verify.to_vec();
    restore[2] = "restore";
    restore.push("--yes");
    local.torii(&restore, "").await.unwrap();

    assert_global_resources(&local).await;
    assert_contains(&in_global(&local, "audit").await, "restored from a backup");
    local.apply("type: Mesh\nname: added\n").await.unwrap();
    local.stop().await;
}
