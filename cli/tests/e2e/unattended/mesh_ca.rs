//! A rotation of a mesh CA that a zone cannot confirm. The guide and `make test-unattended` rotate one
//! under traffic.

use std::fs;
use std::time::Duration;

use torii_local::LocalDeployment;

use crate::wait_status::expect_exit_code;
use crate::without_envoy;

const MESH: &str = "{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}";

#[tokio::test(flavor = "multi_thread")]
async fn rotation_waits_for_disconnected_zone_and_resumes() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1))
        .await
        .unwrap();
    let run = async |arguments: &[&str]| {
        deployment
            .torii(&[&["global", "mesh-ca", "default"], arguments].concat(), "")
            .await
    };
    assert!(
        expect_exit_code(1, run(&["--rotate"]).await).contains("mtls.enabledBackend is not set")
    );
    deployment.apply(MESH).await.unwrap();

    let ca = torii_auth::mesh_ca::generate(
        "default",
        2048,
        Duration::from_secs(86_400),
        jiff::Timestamp::now(),
    )
    .unwrap();
    let [cert, key] =
        ["new.crt", "new.key"].map(|name| deployment.layout().file(name).display().to_string());
    fs::write(&cert, &ca.certificate_pem).unwrap();
    fs::write(&key, &ca.key_pem).unwrap();
    let swapped = run(&["--rotate", "--cert-file", &key, "--key-file", &cert]).await;
    assert!(expect_exit_code(1, swapped).contains("contains a private key"));
    assert!(
        run(&[])
            .await
            .unwrap()
            .contains("no rotation is in progress")
    );

    let west = &deployment.zone("west").unwrap().control_plane;
    west.stop().await;
    let rotate = [
        "--rotate",
        "--timeout",
        "1s",
        "--cert-file",
        &cert,
        "--key-file",
        &key,
    ];
    let error = expect_exit_code(3, run(&rotate).await);
    assert!(
        error.contains("west") && error.contains("the rotation is paused"),
        "{error}"
    );
    assert!(run(&["-o", "json"]).await.unwrap().contains(r#""Trust""#));
    expect_exit_code(3, run(&["--rotate", "--timeout", "1s", "--force"]).await);
    assert!(run(&[]).await.unwrap().contains("phase 2 of 3"));
    let in_zone = deployment
        .torii_in("east", &["get", "secrets"], "")
        .await
        .unwrap();
    assert!(!in_zone.contains(".next"), "{in_zone}");

    west.start().await.unwrap();
    super::wait_for_log(
        &deployment,
        "west",
        "connected to the global control plane",
        1,
    )
    .await;
    assert!(
        run(&["--rotate"])
            .await
            .unwrap()
            .contains("no rotation is in progress")
    );
    let stored = ["get", "secret", "default.ca-builtin-cert-ca", "-o", "json"];
    let stored: serde_json::Value =
        serde_json::from_str(&deployment.torii_in("west", &stored, "").await.unwrap()).unwrap();
    assert_eq!(
        stored["data"],
        base64::Engine::encode(&base64::prelude::BASE64_STANDARD, ca.certificate_pem)
    );
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_builtin_ca_rotates_by_itself() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1))
        .await
        .unwrap();
    let short_lived = MESH.replace("builtin", "builtin, conf: {caCert: {expiration: 1s}}");
    for mesh in [short_lived.as_str(), MESH] {
        deployment.torii(&["apply", "-f", "-"], mesh).await.unwrap();
    }
    let tomorrow = jiff::Timestamp::now() + Duration::from_secs(86_400);
    torii_local::wait_until("the CA is replaced", Duration::from_secs(120), || async {
        let show = ["global", "mesh-ca", "default", "-o", "json"];
        let output = deployment.torii(&show, "").await.unwrap();
        let report: serde_json::Value = serde_json::from_str(&output).unwrap();
        let expiry: jiff::Timestamp = report["expiresAt"].as_str().unwrap().parse().unwrap();
        (report["phase"] == "Idle" && expiry > tomorrow)
            .then_some(())
            .ok_or(output)
    })
    .await
    .unwrap();
    deployment.stop().await;
}
