//! Maintenance of a running global control plane: audit log, backup, key rotation and restore.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use torii_api_types::status::{ProblemCode, Status};
use torii_local::{LocalDeployment, route_with_header, wait_until};
use torii_resource::Revision;
use torii_store::StoreKeys;

use crate::wait_status::expect_exit_code;
use crate::{DEADLINE, wait_for_change_header, with_envoy, without_envoy};

/// Returns whether any file under `dir` contains `text`.
fn any_file_contains(dir: &Path, text: &str) -> bool {
    let entries = std::fs::read_dir(dir).unwrap().flatten();
    entries.into_iter().any(|entry| {
        let path = entry.path();
        if path.is_dir() {
            return any_file_contains(&path, text);
        }
        // Running nodes may delete a file during the scan.
        let bytes = std::fs::read(&path).unwrap_or_default();
        let mut windows = bytes.windows(text.len());
        windows.any(|window| window == text.as_bytes())
    })
}

async fn apply_change(deployment: &LocalDeployment, value: &str) {
    let route = route_with_header("x-change", value);
    deployment.apply_and_wait(&route).await.unwrap();
    wait_for_change_header(deployment, "the change is served", value).await;
}

async fn wait_for_failing_schedules(deployment: &LocalDeployment, nodes: usize) -> Status {
    wait_until("status reports the failing schedules", DEADLINE, || async {
        let status = deployment
            .status()
            .await
            .map_err(|error| error.to_string())?;
        let problems = status.problems.iter();
        let failing = problems.filter(|problem| problem.code == ProblemCode::BackupFailed);
        if failing.count() == nodes {
            Ok(status)
        } else {
            Err(format!("{:?}", status.problems))
        }
    })
    .await
    .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn restore_reaches_gateways_and_secrets_are_encrypted_at_rest() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a.backup");
    let keys = dir.path().join("a.keys");
    let file = file.to_str().unwrap();
    let keys = keys.to_str().unwrap();
    let scheduled = dir.path().join("scheduled");
    let mut options = with_envoy();
    options.global_arguments.extend([
        format!("--backup-dir={}", scheduled.display()),
        format!("--backup-key-file={keys}"),
    ]);
    let deployment = LocalDeployment::start(options.zones(&["east"]))
        .await
        .unwrap();
    const SECRET: &str = "dmVyeS1wcml2YXRlLXRleHQ=";
    let secret = format!("type: Secret\nmesh: default\nname: hidden\ndata: {SECRET}\n");
    deployment.apply(&secret).await.unwrap();
    apply_change(&deployment, "before").await;

    // The key file does not exist yet. Any node reports the failures of all.
    let status = wait_for_failing_schedules(&deployment, 3).await;
    assert_eq!(status.last_backup, None);
    let torii = async |arguments: &[&str]| deployment.torii(arguments, "").await;
    let snapshot = async |verb: &str, extra: &[&str]| {
        let with_key = ["global", "snapshot", verb, file, "--key-file", keys];
        torii(&[&with_key, extra].concat()).await
    };
    StoreKeys::open(Path::new(keys)).unwrap();
    let status = wait_for_failing_schedules(&deployment, 0).await;
    assert!(status.last_backup.is_some());
    let scheduled_files = || {
        let entries = std::fs::read_dir(&scheduled).unwrap();
        BTreeSet::from_iter(entries.map(|entry| entry.unwrap().path()))
    };
    let first_files = scheduled_files();
    assert_eq!(first_files.len(), 3, "{first_files:?}");
    let first = first_files.first().unwrap().to_str().unwrap();
    torii(&["global", "snapshot", "verify", first, "--key-file", keys])
        .await
        .unwrap();

    snapshot("save", &[]).await.unwrap();
    assert!(
        snapshot("save", &[]).await.is_err(),
        "an existing backup must not be overwritten"
    );
    assert!(snapshot("verify", &[]).await.unwrap().contains("encrypted"));
    let verify = ["global", "snapshot", "verify", file];
    assert!(
        torii(&verify).await.is_err(),
        "verifying an encrypted backup must require its key"
    );
    let plain = dir.path().join("plain.backup");
    let plain = plain.to_str().unwrap();
    torii(&["global", "snapshot", "save", plain]).await.unwrap();
    for command in [&["verify"][..], &["restore", "--yes"]] {
        let substituted = [
            &["global", "snapshot"],
            command,
            &[plain, "--key-file", keys],
        ];
        let error = torii(&substituted.concat()).await.unwrap_err().to_string();
        assert!(error.contains("not encrypted"), "{error}");
    }
    torii(&["global", "keys", "--rotate"]).await.unwrap();

    apply_change(&deployment, "after").await;
    assert!(
        snapshot("restore", &[]).await.is_err(),
        "restore must require --yes"
    );
    let restore = async |file: &str, extra: &[&str]| {
        let command = [
            "global",
            "snapshot",
            "restore",
            file,
            "--key-file",
            keys,
            "-o",
            "json",
        ];
        let output = torii(&[&command, extra].concat()).await;
        output.map(|json| serde_json::from_str::<Value>(&json).unwrap())
    };
    let unwritable = restore(file, &["--yes", "--save-to", plain]).await;
    assert!(
        expect_exit_code(1, unwritable.map(|_| String::new())).contains("nothing was restored")
    );
    let last_backup = deployment.status().await.unwrap().last_backup;
    let plan = restore(file, &["--dry-run", "--yes"]).await.unwrap();
    let route = json!({"kind": "HTTPRoute", "mesh": "", "name": "web.kuma-demo"});
    assert_eq!(
        plan["changes"],
        json!([{"resource": route, "outcome": "updated"}])
    );
    assert_eq!(
        (&plan["otherCluster"], &plan["rejected"]),
        (&json!(false), &json!([]))
    );
    let restored = restore(file, &["--yes"]).await.unwrap();
    assert_eq!(restored["changes"], plan["changes"]);
    wait_for_change_header(&deployment, "the restored route is served", "before").await;
    // A client of the REST API has only the copy that the node saves.
    let mut saved_by_node = Vec::new();
    for node in deployment.globals() {
        let keys = deployment
            .layout()
            .cluster_dir()
            .join(node.name())
            .join("store.keys");
        for entry in std::fs::read_dir(deployment.layout().data_dir(node.name())).unwrap() {
            let path = entry.unwrap().path();
            if path
                .extension()
                .is_some_and(|extension| extension == "backup")
            {
                saved_by_node.push([path, keys.clone()].map(|path| path.display().to_string()));
            }
        }
    }
    let [[saved, node_keys]] = &saved_by_node[..] else {
        panic!("{saved_by_node:?}");
    };
    let undo = torii(&[
        "global",
        "snapshot",
        "restore",
        saved,
        "--key-file",
        node_keys,
        "--dry-run",
    ])
    .await
    .unwrap();
    assert!(undo.contains("web.kuma-demo would be updated"), "{undo}");
    restore(restored["savedTo"].as_str().unwrap(), &["--yes"])
        .await
        .unwrap();
    wait_for_change_header(&deployment, "the saved state is served", "after").await;
    assert_eq!(deployment.status().await.unwrap().last_backup, last_backup);

    let new_cluster = LocalDeployment::start(without_envoy().nodes(1).zones(&[]))
        .await
        .unwrap();
    let foreign = dir.path().join("foreign.backup");
    let foreign = foreign.to_str().unwrap();
    let save = ["global", "snapshot", "save", foreign, "--key-file", keys];
    new_cluster.torii(&save, "").await.unwrap();
    // The gateway has a token from its zone, which no restore affects. Replace it with a global one.
    let gateway = deployment.gateway("east").unwrap();
    let gateway_file = |extension: &str| {
        deployment
            .layout()
            .file(&format!("{}.{extension}", gateway.name()))
    };
    let document = std::fs::read_to_string(gateway_file("yaml")).unwrap();
    let generate = ["generate", "dataplane-token", "--dataplane-file", "-"];
    let token = deployment.torii(&generate, &document).await.unwrap();
    std::fs::write(gateway_file("token"), token).unwrap();
    gateway.kill9().await;
    gateway.start().await.unwrap();
    wait_until(
        "the plan names the zone and its gateway",
        DEADLINE,
        || async {
            let plan = restore(foreign, &["--dry-run"]).await.unwrap();
            let rejected = plan["rejected"].to_string();
            let is_complete =
                rejected.contains("\"zone east\"") && rejected.contains(" in zone east");
            is_complete.then_some(()).ok_or_else(|| plan.to_string())
        },
    )
    .await
    .unwrap();
    let refused = restore(foreign, &["--yes"]).await.map(|_| String::new());
    let refused = expect_exit_code(2, refused);
    assert!(refused.contains("from another cluster"), "{refused}");

    snapshot("restore", &["--yes"]).await.unwrap();
    wait_for_change_header(&deployment, "the restored route is served", "before").await;
    let stored = torii(&["get", "secret", "hidden", "-o", "json"])
        .await
        .unwrap();
    assert!(stored.contains(SECRET), "{stored}");

    let audit = torii(&["audit", "--limit", "100"]).await.unwrap();
    assert!(audit.contains("restored from a backup"), "{audit}");
    assert!(audit.contains("user mesh-system:admin"), "{audit}");
    assert!(audit.contains("StoreKey"), "{audit}");
    let resource_audit = torii(&["audit", "secret", "hidden"]).await.unwrap();
    let latest = resource_audit.trim_end().lines().last().unwrap();
    assert!(
        latest.contains("restored from a backup"),
        "{resource_audit}"
    );
    // Writes made by a control plane itself also have an actor.
    let audit_json = ["audit", "-o", "json"];
    let zone_audit = deployment.torii_in("east", &audit_json, "").await.unwrap();
    for audit in [torii(&audit_json).await.unwrap(), zone_audit] {
        let records: Vec<Value> = serde_json::from_str(&audit).unwrap();
        let without_actor: Vec<_> = records.iter().filter(|record| record["by"] == "").collect();
        assert!(
            records.len() > 3 && without_actor.is_empty(),
            "{without_actor:#?}"
        );
    }
    for node in deployment.globals() {
        let node_dir = deployment.layout().cluster_dir().join(node.name());
        assert!(node_dir.join("node.key").exists() && !node_dir.join("seed.yaml").exists());
        let data = deployment.layout().data_dir(node.name());
        for text in ["very-private-text", SECRET, "PRIVATE KEY"] {
            assert!(
                !any_file_contains(&data, text),
                "{text} is readable in {}",
                data.display()
            );
        }
    }
    // Nodes restart from their own data, which is encrypted with the new key.
    let epoch = deployment.status().await.unwrap().epoch;
    assert!(epoch > 1);
    for (index, node) in deployment.globals().iter().enumerate() {
        node.kill9().await;
        node.start().await.unwrap();
        deployment.wait_global_ready(index).await.unwrap();
    }
    assert_eq!(deployment.status().await.unwrap().epoch, epoch);
    apply_change(&deployment, "later").await;
    assert_eq!(scheduled_files(), first_files, "no backup is due yet");

    // Without a quorum, one node's local state can still be read, and the error suggests `--stale`.
    for node in &deployment.globals()[1..] {
        node.kill9().await;
    }
    let stale_backup = dir.path().join("rest.backup");
    let save = ["global", "snapshot", "save", stale_backup.to_str().unwrap()];
    for command in [&["get", "meshes"][..], &["audit"], &save] {
        torii(&[command, &["--stale"]].concat()).await.unwrap();
    }
    let client = deployment
        .client()
        .unwrap()
        .with_retry_timeout(Duration::ZERO);
    let error = client.audit(Revision::ZERO).await.unwrap_err().to_string();
    assert!(error.contains("--stale"), "{error}");
    deployment.stop().await;

    // Disaster recovery: restore into a new cluster that has different keys. The context used for
    // the restore keeps working.
    let restore = ["global", "snapshot", "restore", file, "--yes", "--key-file"];
    new_cluster
        .torii(&[&restore[..], &[keys]].concat(), "")
        .await
        .unwrap();
    let stored = new_cluster.torii(&["get", "secret", "hidden", "-o", "json"], "");
    assert!(stored.await.unwrap().contains(SECRET));
    new_cluster.stop().await;
}
