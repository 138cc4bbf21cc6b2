//! Upkeep of a running global by operators: see who changed what, save, rotate keys, restore; the gateways follow.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;

use torii_api::admin::audit::AuditPage;
use torii_local::{Playground, route_with_header};
use torii_resource::Revision;

use crate::{answers_with, with_envoy, without_envoy};

/// Whether a text stands in any file of a folder.
fn holds(folder: &Path, text: &str) -> bool {
    let entries = std::fs::read_dir(folder).unwrap().flatten();
    entries.into_iter().any(|entry| {
        let path = entry.path();
        if path.is_dir() {
            return holds(&path, text);
        }
        // Files come and go while the nodes run.
        let bytes = std::fs::read(&path).unwrap_or_default();
        let mut parts = bytes.windows(text.len());
        parts.any(|part| part == text.as_bytes())
    })
}

async fn change(site: &Playground, value: &str) {
    let route = route_with_header("x-change", value);
    site.apply_and_wait(&route).await.unwrap();
    answers_with(site, "a change", value).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_backup_reaches_the_gateways_and_no_secret_is_readable_on_a_disk() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.zones(&["east"])).await.unwrap();
    const SECRET: &str = "dmVyeS1wcml2YXRlLXRleHQ=";
    let secret = format!("type: Secret\nmesh: default\nname: hidden\ndata: {SECRET}\n");
    site.apply(&secret).await.unwrap();
    change(&site, "before").await;

    let folder = tempfile::tempdir().unwrap();
    let (file, keys) = (folder.path().join("a.backup"), folder.path().join("a.keys"));
    let (file, keys) = (file.to_str().unwrap(), keys.to_str().unwrap());
    let torii = async |arguments: &[&str]| site.torii(arguments, "").await;
    let snapshot = async |verb: &str, more: &[&str]| {
        let with_key = ["global", "snapshot", verb, file, "--key-file", keys];
        torii(&[&with_key, more].concat()).await
    };
    snapshot("save", &[]).await.unwrap();
    assert!(
        snapshot("save", &[]).await.is_err(),
        "it would be overwritten"
    );
    assert!(snapshot("verify", &[]).await.unwrap().contains("encrypted"));
    let verify = ["global", "snapshot", "verify", file];
    assert!(torii(&verify).await.is_err(), "it needs its key");
    torii(&["global", "keys", "--rotate"]).await.unwrap();

    change(&site, "after").await;
    assert!(snapshot("restore", &[]).await.is_err(), "--yes is missing");
    snapshot("restore", &["--yes"]).await.unwrap();
    answers_with(&site, "what the backup has", "before").await;
    let stored = torii(&["get", "secret", "hidden", "-o", "json"])
        .await
        .unwrap();
    assert!(stored.contains(SECRET), "{stored}");

    let audit = torii(&["audit", "--last", "100"]).await.unwrap();
    assert!(audit.contains("restored from a backup"), "{audit}");
    assert!(audit.contains("user mesh-system:admin"), "{audit}");
    assert!(audit.contains("StoreKey"), "{audit}");
    let of_one = torii(&["audit", "secret", "hidden"]).await.unwrap();
    let newest = of_one.trim_end().lines().last().unwrap();
    assert!(newest.contains("restored from a backup"), "{of_one}");
    // Also what a control plane writes by itself is somebody's.
    let whole = ["audit", "-o", "json"];
    let of_zone = site.torii_in("east", &whole, "").await.unwrap();
    for audit in [torii(&whole).await.unwrap(), of_zone] {
        let records: Vec<Value> = serde_json::from_str(&audit).unwrap();
        let nameless: Vec<_> = records.iter().filter(|one| one["by"] == "").collect();
        assert!(records.len() > 3 && nameless.is_empty(), "{nameless:#?}");
    }
    for node in site.globals() {
        let own = site.layout().cluster_dir().join(node.name());
        assert!(own.join("node.key").exists() && !own.join("seed.yaml").exists());
        let data = site.layout().data_dir(node.name());
        for text in ["very-private-text", SECRET, "PRIVATE KEY"] {
            assert!(
                !holds(&data, text),
                "{text} is readable in {}",
                data.display()
            );
        }
    }
    // Nodes come back with what they have, under the new key.
    let epoch = site.status().await.unwrap().epoch;
    assert!(epoch > 1);
    for (index, node) in site.globals().iter().enumerate() {
        node.kill9().await;
        node.start().await.unwrap();
        site.global_ready(index).await.unwrap();
    }
    assert_eq!(site.status().await.unwrap().epoch, epoch);
    change(&site, "later").await;

    // Without a majority there is still what one node has, and the error says how to get it.
    for node in &site.globals()[1..] {
        node.kill9().await;
    }
    let rest = folder.path().join("rest.backup");
    let save = ["global", "snapshot", "save", rest.to_str().unwrap()];
    for command in [&["get", "meshes"][..], &["audit"], &save] {
        torii(&[command, &["--stale"]].concat()).await.unwrap();
    }
    let client = site.client().unwrap().with_patience(Duration::ZERO);
    let refused = client
        .audit::<AuditPage>(Revision::ZERO)
        .await
        .unwrap_err()
        .to_string();
    assert!(refused.contains("--stale"), "{refused}");
    site.stop().await;

    // All is lost: a new cluster, with other keys. Whoever restores the backup into it can go on with the same context.
    let anew = Playground::start(without_envoy().nodes(1).zones(&[])).await;
    let anew = anew.unwrap();
    let restore = ["global", "snapshot", "restore", file, "--yes", "--key-file"];
    anew.torii(&[&restore[..], &[keys]].concat(), "")
        .await
        .unwrap();
    let stored = anew.torii(&["get", "secret", "hidden", "-o", "json"], "");
    assert!(stored.await.unwrap().contains(SECRET));
    anew.stop().await;
}
