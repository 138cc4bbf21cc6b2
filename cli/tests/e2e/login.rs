//! One login for the global control plane and its zones.

use torii_local::{LocalDeployment, LocalError, wait_until};

use crate::{DEADLINE, without_envoy};

/// Waits until `command` fails with an error that contains `expected`.
async fn wait_for_rejection<F>(expected: &str, command: impl Fn() -> F)
where
    F: Future<Output = Result<String, LocalError>>,
{
    wait_until(expected, DEADLINE, || async {
        let error = command().await.err().ok_or("accepted")?.to_string();
        error.contains(expected).then_some(()).ok_or(error)
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn zone_accepts_global_token_until_it_is_revoked_or_its_key_is_deleted() {
    let options = without_envoy().nodes(1).zones(&["east"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let issue = async |name| {
        let generate = ["generate", "user-token", "--name", name];
        deployment.torii(&generate, "").await.unwrap()
    };
    let in_east = async |token: &str| {
        let get = ["get", "meshes", "--token", token.trim()];
        deployment.torii_in("east", &get, "").await
    };
    let jo = issue("jo").await;
    let kim = issue("kim").await;
    let lee = issue("lee").await;
    in_east(&jo).await.unwrap();
    let get = ["get", "globalsecrets", "-o", "yaml"];
    let secrets = deployment.torii_in("east", &get, "").await.unwrap();
    assert!(secrets.contains("name: global-user-token-signing-public-key-1"));

    let revoke = ["tokens", "revoke", "--name", "jo"];
    deployment.torii(&revoke, "").await.unwrap();
    wait_for_rejection("is revoked", || in_east(&jo)).await;
    // A zone can lock a user out by itself.
    let id = torii_auth::token::id(lee.trim()).unwrap();
    let revoke = ["tokens", "revoke", "--kind", "user", &id];
    deployment.torii_in("east", &revoke, "").await.unwrap();
    wait_for_rejection("is revoked", || in_east(&lee)).await;

    in_east(&kim).await.unwrap();
    deployment
        .torii(&["tokens", "rotate", "user"], "")
        .await
        .unwrap();
    let renewed = issue("kim").await;
    let delete = ["delete", "globalsecret", "user-token-signing-key-1"];
    deployment.torii(&delete, "").await.unwrap();
    wait_for_rejection("signing key was deleted", || in_east(&kim)).await;
    in_east(&renewed).await.unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn zone_contexts_come_from_global_and_work_without_it_but_only_in_their_zone() {
    let options = without_envoy().nodes(1).zones(&["east", "west"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let layout = deployment.layout();
    let path = |name: &str| layout.file(name).display().to_string();
    let file = path("laptop.yaml");
    let laptop = async |arguments: &[&str]| {
        let arguments = [arguments, &["--config-file", &file]].concat();
        deployment.torii(&arguments, "").await
    };
    let address = format!("https://{}:5682", layout.node_address(0));
    let ca = layout.global_ca().display().to_string();
    let token_file = path("jo.token");
    let add = ["context", "add", "work", "--address", &address];
    let add = [&add[..], &["--ca-file", &ca, "--token-file", &token_file]].concat();
    let generate = ["generate", "user-token", "--name", "jo"];

    let from_east = deployment.torii_in("east", &generate, "").await.unwrap();
    std::fs::write(&token_file, &from_east).unwrap();
    let error = laptop(&add).await.unwrap_err().to_string();
    assert!(error.contains("issued by another control plane"), "{error}");
    assert!(!layout.file("laptop.yaml").exists());
    let get = ["get", "meshes", "--token", from_east.trim()];
    deployment.torii_in("west", &get, "").await.unwrap_err();

    std::fs::write(&token_file, deployment.torii(&generate, "").await.unwrap()).unwrap();
    laptop(&add).await.unwrap();
    wait_until("the zones are added", DEADLINE, || async {
        let added = laptop(&["context", "add-zones", "east", "west"]).await;
        added.map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    laptop(&["context", "add-zones"]).await.unwrap();
    let contexts = torii_client::context::ContextFile::load(&layout.file("laptop.yaml")).unwrap();
    let copy = contexts.contexts["east"].token.as_ref().unwrap().expose();
    for context in ["work", "west"] {
        let get = ["get", "meshes", "--context", context, "--token", copy];
        let error = laptop(&get).await.unwrap_err().to_string();
        assert!(error.contains("valid only in zone `east`"), "{error}");
    }

    let revoke = ["tokens", "revoke", "--name", "jo"];
    deployment.torii(&revoke, "").await.unwrap();
    wait_for_rejection("is revoked", || {
        laptop(&["get", "meshes", "--context", "east"])
    })
    .await;
    std::fs::write(&token_file, deployment.torii(&generate, "").await.unwrap()).unwrap();
    laptop(&add).await.unwrap();
    laptop(&["context", "add-zones"]).await.unwrap();

    deployment.global(0).unwrap().kill9().await;
    let east = &deployment.zone("east").unwrap().control_plane;
    east.restart().await.unwrap();
    deployment.wait_zone_ready("east").await.unwrap();
    for zone in ["east", "west"] {
        let get = ["get", "dataplanes", "--context", zone];
        let dataplanes = laptop(&get).await.unwrap();
        assert!(dataplanes.contains(&format!("app-{zone}")), "{dataplanes}");
    }
    deployment.stop().await;
}
