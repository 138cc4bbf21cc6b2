//! `apply --prune`, `diff` and label selectors, as a pipeline sees them: exit codes and output.

use std::fs;

use serde_json::Value;
use torii_local::LocalDeployment;

use crate::examples::runner::repository_root;
use crate::wait_status::expect_exit_code;
use crate::without_envoy;

#[tokio::test(flavor = "multi_thread")]
async fn directory_is_previewed_applied_and_selected() {
    let options = without_envoy().nodes(1).zones(&[]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let torii = async |line: &str| {
        let line = line.replace("DIR", dir.path().to_str().unwrap());
        deployment
            .torii(&line.split(' ').collect::<Vec<_>>(), "")
            .await
    };
    let file = |name: &str| dir.path().join(name);
    let example = repository_root().join("deploy/examples/git/shop");
    let apply = "apply -f DIR --prune --owner shop";
    let diff = "diff -f DIR --prune --owner shop";

    expect_exit_code(2, torii(apply).await);
    fs::create_dir(file("promotions")).unwrap();
    for name in ["shop.yaml", "promotions/sale.yaml"] {
        fs::copy(example.join(name), file(name)).unwrap();
    }
    fs::write(file("notes.txt"), "").unwrap();
    let stderr = expect_exit_code(3, torii(diff).await);
    assert!(stderr.contains("notes.txt: skipped"), "{stderr}");
    assert_eq!(torii(apply).await.unwrap().matches("created").count(), 2);
    let same: Value =
        serde_json::from_str(&torii(&format!("{diff} -o json")).await.unwrap()).unwrap();
    assert_eq!(same["outcomes"], serde_json::json!([]));
    assert!(same["warnings"].to_string().contains("notes.txt"), "{same}");

    // None of these deletes the route whose file is gone.
    let refuses = async |name: &str| {
        let stderr = expect_exit_code(2, torii(apply).await);
        assert!(
            stderr.contains(&format!("{name}, which has no resources")),
            "{stderr}"
        );
    };
    fs::write(file("promotions/sale.yaml"), "# Generated\n").unwrap();
    refuses("sale.yaml").await;
    fs::remove_file(file("promotions/sale.yaml")).unwrap();
    refuses("promotions").await;
    fs::write(file("promotions/.gitkeep"), "").unwrap();
    let copy = fs::read_to_string(file("shop.yaml")).unwrap();
    for (text, reason) in [
        ("a: [", "bad.yaml"),
        (copy.as_str(), "more than once"),
        (
            "{apiVersion: v1, kind: Lists, items: [{type: Mesh, name: m}]}",
            "kind: List`",
        ),
    ] {
        fs::write(file("bad.yaml"), text).unwrap();
        for command in [apply, diff] {
            let stderr = expect_exit_code(1, torii(command).await);
            assert!(stderr.contains(reason), "{stderr}");
        }
    }
    fs::remove_file(file("bad.yaml")).unwrap();
    for arguments in [
        "apply -f DIR --prune",
        "apply -f DIR -f DIR/promotions --prune --owner shop",
        "apply -f DIR -f - --prune --owner shop",
        "delete all --selector=",
        "delete httproute/sale -l a",
        "delete -f DIR -n other",
        "get httproute sale -l a",
    ] {
        expect_exit_code(2, torii(arguments).await);
    }
    let stderr = expect_exit_code(1, torii("apply -f DIR --prune --owner blog").await);
    assert!(
        stderr.contains("shop.yaml") && stderr.contains("--take-over"),
        "{stderr}"
    );
    let preview = torii("delete all -l torii.io/owner=shop --dry-run")
        .await
        .unwrap();
    assert_eq!(preview.matches("would be deleted").count(), 2, "{preview}");
    for arguments in ["delete -f DIR --dry-run", "delete mesh default --dry-run"] {
        let preview = torii(arguments).await.unwrap();
        assert!(preview.contains("would be deleted"), "{preview}");
    }
    expect_exit_code(1, torii("delete mesh absent --dry-run").await);

    expect_exit_code(3, torii(diff).await);
    let applied: Value =
        serde_json::from_str(&torii(&format!("{apply} -o json")).await.unwrap()).unwrap();
    assert_eq!(applied["outcomes"][1]["outcome"], "deleted", "{applied}");

    deployment
        .apply("{type: Mesh, name: m, labels: {torii.io/owner: shop}}")
        .await
        .unwrap();
    let namespace = "{type: KubernetesNamespace, name: other, labels: {a: b}, spec: {}}";
    deployment.apply(namespace).await.unwrap();
    let deleted = torii("delete all -l a=b -n kuma-demo").await.unwrap();
    assert_eq!(deleted.trim(), "");
    let get = "get all -l torii.io/owner=shop -o name";
    let owned = torii(get).await.unwrap();
    let mut owned: Vec<_> = owned.lines().collect();
    owned.sort_unstable();
    assert_eq!(owned, ["httproute/shop.kuma-demo", "mesh/m"]);
    torii("delete all -l torii.io/owner=shop").await.unwrap();
    assert_eq!(torii(get).await.unwrap().trim(), "mesh/m");
    deployment.stop().await;
}
