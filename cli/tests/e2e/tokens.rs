//! Token and certificate lifecycle through the CLI: issuing, rotation, revocation and expiry.

use torii_api_types::status::Status;
use torii_auth::tls::Ca;
use torii_auth::{Validity, token};
use torii_local::{LocalDeployment, wait_until};

use crate::wait_status::expect_exit_code;
use crate::{DEADLINE, with_envoy, without_envoy};

async fn wait_for_status(
    deployment: &LocalDeployment,
    description: &str,
    matches: impl Fn(&Status) -> bool,
) {
    wait_until(description, DEADLINE, || async {
        let status = deployment
            .status()
            .await
            .map_err(|error| error.to_string())?;
        matches(&status)
            .then_some(())
            .ok_or_else(|| format!("{status:?}"))
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn key_rotation_and_deletion_never_lock_out_admin() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let delete_first_key = ["delete", "GlobalSecret", "user-token-signing-key-1"];
    let error = deployment
        .torii(&delete_first_key, "")
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("no user token signing key would remain"),
        "{error}"
    );

    let output = deployment
        .torii(&["tokens", "rotate", "user"], "")
        .await
        .unwrap();
    assert!(output.contains("user-token-signing-key-2"), "{output}");
    // The rotation saved a token signed with the new key in the context.
    deployment.torii(&delete_first_key, "").await.unwrap();
    deployment.status().await.unwrap();

    // The admin socket issues a token to a local user without requiring one.
    let dir = deployment
        .layout()
        .data_dir(&deployment.layout().node_name(0));
    let dir = dir.display().to_string();
    let admin_token = [
        "global",
        "admin-token",
        "--data-dir",
        &dir,
        "--valid-for",
        "1h",
    ];
    let token = deployment.torii(&admin_token, "").await.unwrap();
    deployment
        .torii(&["status", "--token", token.trim()], "")
        .await
        .unwrap();
    // `--save` recreates a lost context file, and gives each control plane its own context.
    let lost = deployment.layout().file("lost.yaml").display().to_string();
    let zone_dir = deployment.layout().data_dir("east").display().to_string();
    for command in [
        &["global", "admin-token", "--data-dir", &dir][..],
        &[
            "zone",
            "admin-token",
            "--data-dir",
            &zone_dir,
            "--name",
            "east",
        ],
        &["global", "admin-token", "--data-dir", &dir],
    ] {
        let save = [command, &["--save", "--config-file", &lost]].concat();
        deployment.torii(&save, "").await.unwrap();
    }
    for context in ["global", "east"] {
        let get = [
            "get",
            "meshes",
            "--config-file",
            &lost,
            "--context",
            context,
        ];
        deployment.torii(&get, "").await.unwrap();
    }
    let audit = deployment.torii(&["audit"], "").await.unwrap();
    assert!(audit.contains("on the host of node"), "{audit}");
    let id = token::id(token.trim()).unwrap();
    let listed = deployment.torii(&["tokens", "list"], "").await.unwrap();
    assert!(
        listed.contains(&id) && !listed.contains(token.trim()),
        "{listed}"
    );
    deployment
        .torii(&["tokens", "revoke", &id], "")
        .await
        .unwrap();
    let result = deployment
        .torii(&["status", "--token", token.trim()], "")
        .await;
    assert!(result.unwrap_err().to_string().contains("revoked"));

    // A zone issues tokens for its own proxies without having the mesh's private signing key.
    let secrets = deployment
        .torii_in("east", &["get", "secrets", "-o", "yaml"], "")
        .await
        .unwrap();
    assert!(
        secrets.contains("dataplane-token-signing-public-key-default-1"),
        "{secrets}"
    );
    assert!(
        !secrets.contains("\nname: dataplane-token-signing-key-default-1"),
        "{secrets}"
    );
    let generate = ["generate", "dataplane-token", "--name", "gw"];
    deployment.torii_in("east", &generate, "").await.unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn status_reports_expiring_revoked_and_expired_credentials() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    wait_for_status(
        &deployment,
        "status lists the zone token's expiration",
        |status| {
            status
                .expirations
                .iter()
                .any(|expiration| expiration.owner == "Zone east")
        },
    )
    .await;
    let revoke = ["tokens", "revoke", "--name", "east"];
    deployment.torii(&revoke, "").await.unwrap();
    wait_for_status(
        &deployment,
        "status reports that the zone token was revoked",
        |status| {
            status
                .zones
                .iter()
                .any(|zone| zone.disconnect_reason.contains("revoked"))
        },
    )
    .await;

    let now = jiff::Timestamp::now();
    let day = std::time::Duration::from_secs(86_400);
    let ca = Ca::generate("test", now - 40 * day).unwrap();
    let issued = ca.issue("a", ["a.test"], 20 * day, now - 40 * day).unwrap();
    assert!(
        Validity::from_pem(issued.certificate_pem.as_bytes())
            .unwrap()
            .is_expired(now)
    );
    let pem = format!("{}{}", issued.certificate_pem, issued.key_pem);
    let data = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, pem);
    let yaml = format!(
        "type: Secret\nmesh: default\nname: site\ndata: {data}\n---\ntype: MeshGateway\nmesh: default\nname: shop\n\
         selectors: [{{match: {{kuma.io/service: shop}}}}]\nconf:\n  listeners:\n  - port: 8443\n    protocol: HTTPS\n    \
         hostname: a.test\n    tls: {{mode: TERMINATE, certificates: [{{secret: site}}]}}\n"
    );
    let waited = deployment
        .torii(&["apply", "-f", "-", "--wait=3s"], &yaml)
        .await;
    let stderr = expect_exit_code(3, waited);
    assert!(
        stderr.contains("the certificate expired 20 days ago"),
        "{stderr}"
    );
    wait_for_status(
        &deployment,
        "status reports the expired certificate",
        |status| {
            status.problems.iter().any(|problem| {
                problem.title() == "Secret default/site"
                    && problem.reason.contains("expired 20 days ago")
            })
        },
    )
    .await;
    let secrets = deployment.torii(&["get", "secrets"], "").await.unwrap();
    assert!(secrets.contains("expired"), "{secrets}");
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn deleting_signing_key_in_use_names_proxies_and_status_names_key() {
    const KEY: &str = "dataplane-token-signing-key-default-1";
    let deployment = LocalDeployment::start(with_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let document = deployment.layout().file("gateway-east.yaml");
    let document = std::fs::read_to_string(document).unwrap();
    let document = document
        .replace("gateway-east", "idle")
        .replace("edge", "idle");
    let _idle = deployment.proxy("east", "idle", &document).await.unwrap();
    wait_for_status(&deployment, "the proxy connects", |status| {
        let mut proxies = status.zones.iter().flat_map(|zone| &zone.proxies);
        proxies.any(|proxy| proxy.id == "default/idle" && proxy.connected_since_unix_ms > 0)
    })
    .await;

    let refused = deployment
        .torii(&["delete", "secret", KEY], "")
        .await
        .unwrap_err()
        .to_string();
    // The zone signed the token of its other gateway with its own key.
    assert!(
        refused.contains("tokens of default/idle in zone east, which"),
        "{refused}"
    );
    let zone_key = [
        "delete",
        "secret",
        "dataplane-token-signing-key-default-1000000",
    ];
    let refused = deployment
        .torii_in("east", &zone_key, "")
        .await
        .unwrap_err();
    assert!(
        refused.to_string().contains("default/gateway-east"),
        "{refused}"
    );
    let zone_key = ["delete", "globalsecret", "zone-token-signing-key-1"];
    let refused = deployment.torii(&zone_key, "").await.unwrap_err();
    assert!(
        refused.to_string().contains("tokens of zone east"),
        "{refused}"
    );

    let rotate = ["tokens", "rotate", "dataplane"];
    deployment.torii(&rotate, "").await.unwrap();
    let client = deployment.client().unwrap();
    let secret = &torii_resource::registry::by_name("Secret")
        .unwrap()
        .descriptor;
    let (_, warnings) = client.delete(secret, "default", KEY).await.unwrap();
    assert!(
        warnings.concat().contains("default/idle in zone east"),
        "{warnings:?}"
    );
    wait_for_status(&deployment, "status names the key", |status| {
        let mut proxies = status.zones.iter().flat_map(|zone| &zone.proxies);
        proxies.any(|proxy| proxy.id == "default/idle" && proxy.reason.contains(KEY))
    })
    .await;
    deployment.stop().await;
}
