//! Scoping meshes and Secrets to zones, tested with real control planes.

use std::net::SocketAddr;

use tokio_stream::StreamExt as _;
use torii_local::{LocalDeployment, wait_until};
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use torii_proto::envoy::service::discovery::v3::aggregated_discovery_service_client::AggregatedDiscoveryServiceClient;

use crate::access::{channel, request_with_headers};
use crate::{DEADLINE, without_envoy};

fn mesh(name: &str, zones: &str) -> String {
    format!("{{type: Mesh, name: {name}, labels: {{torii.io/zones: '{zones}'}}}}")
}

#[tokio::test(flavor = "multi_thread")]
async fn mesh_syncs_only_to_labeled_zones_and_scope_cannot_exclude_its_proxies() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    deployment.apply(&mesh("closed", "west")).await.unwrap();
    deployment.apply(&mesh("open", "east,west")).await.unwrap();
    let get = ["get", "secrets", "--mesh", "closed"];
    wait_until("the zone receives the second mesh", DEADLINE, || async {
        let meshes = deployment
            .torii_in("east", &["get", "meshes"], "")
            .await
            .map_err(|error| error.to_string())?;
        assert!(!meshes.contains("closed"), "{meshes}");
        meshes.contains("open").then_some(()).ok_or(meshes)
    })
    .await
    .unwrap();
    let output = deployment.torii(&["describe", "mesh", "closed"], "").await;
    assert!(output.unwrap().contains("private keys: none"));

    deployment
        .apply(&mesh("closed", "west,east"))
        .await
        .unwrap();
    wait_until("the zone receives the mesh's keys", DEADLINE, || async {
        let secrets = deployment
            .torii_in("east", &get, "")
            .await
            .map_err(|error| error.to_string())?;
        let key = "dataplane-token-signing-public-key-closed-1";
        secrets.contains(key).then_some(()).ok_or(secrets)
    })
    .await
    .unwrap();
    deployment.apply(&mesh("closed", "west")).await.unwrap();
    wait_until("the mesh is removed from the zone", DEADLINE, || async {
        let meshes = deployment
            .torii_in("east", &["get", "meshes"], "")
            .await
            .map_err(|error| error.to_string())?;
        (!meshes.contains("closed")).then_some(()).ok_or(meshes)
    })
    .await
    .unwrap();

    // The demo application runs in zone east.
    let error = deployment
        .apply(&mesh("default", "west"))
        .await
        .unwrap_err();
    let error = error.to_string();
    assert!(error.contains("app-east"), "{error}");
    let accept = ["migrate", "accept-kuma-zone", "east"];
    let error = deployment.torii(&accept, "").await.unwrap_err().to_string();
    assert!(error.contains("Stop the zone first"), "{error}");
    deployment.zone("east").unwrap().control_plane.stop().await;
    wait_until("accept-kuma-zone succeeds", DEADLINE, || async {
        let accepted = deployment.torii(&accept, "").await;
        accepted.map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    let audit = deployment.torii(&["audit"], "").await.unwrap();
    assert!(audit.contains("KumaZone east created"), "{audit}");
    deployment.stop().await;
}

/// Returns a MeshGateway that selects proxies in `zone` (`*` for all zones), and its certificate
/// Secret.
fn gateway_with_secret(zone: &str) -> String {
    format!(
        "type: MeshGateway
mesh: default
name: site
selectors:
- match:
    kuma.io/service: site
    kuma.io/zone: '{zone}'
conf:
  listeners:
  - port: 8443
    protocol: HTTPS
    tls: {{mode: TERMINATE, certificates: [{{secret: site}}]}}
---
type: Secret
mesh: default
name: site
data: c2VjcmV0
"
    )
}

fn find_row<'a>(table: &'a str, secret: &str) -> Option<&'a str> {
    let names_secret = |row: &&str| row.split_whitespace().any(|column| column == secret);
    table.lines().find(names_secret)
}

/// Waits until `zone` has synced the current revision and the Secret's presence there matches
/// `expected`.
async fn wait_for_secret(
    deployment: &LocalDeployment,
    zone: &str,
    mesh: &str,
    secret: &str,
    expected: bool,
) {
    let latest = deployment.status().await.unwrap().revision;
    wait_until("the zone has the expected Secrets", DEADLINE, || async {
        let status = deployment
            .status()
            .await
            .map_err(|error| error.to_string())?;
        let is_synced = status
            .zones
            .iter()
            .any(|zone_status| zone_status.name == zone && zone_status.revision >= latest);
        let get = ["get", "secrets", "--mesh", mesh];
        let secrets = deployment
            .torii_in(zone, &get, "")
            .await
            .map_err(|error| error.to_string())?;
        (is_synced && find_row(&secrets, secret).is_some() == expected)
            .then_some(())
            .ok_or(secrets)
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn certificate_syncs_only_to_zones_selected_by_its_gateway() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&["east", "west"]))
        .await
        .unwrap();
    for (zones, east, west) in [
        ("west", false, true),
        ("*", true, true),
        ("east", true, false),
    ] {
        deployment.apply(&gateway_with_secret(zones)).await.unwrap();
        wait_for_secret(&deployment, "east", "default", "site", east).await;
        wait_for_secret(&deployment, "west", "default", "site", west).await;
        let output = deployment.torii(&["get", "secrets"], "").await.unwrap();
        let output = find_row(&output, "site").unwrap();
        assert_eq!(
            (output.contains("east"), output.contains("west")),
            (east, west)
        );
    }
    let output = deployment
        .torii(&["describe", "secret", "site"], "")
        .await
        .unwrap();
    assert!(output.contains("private keys:\n  east\n"), "{output}");
    deployment.stop().await;
}

/// Opens an ADS stream to zone east. The stream stays open until the result is dropped.
async fn open_ads_stream(
    deployment: &LocalDeployment,
    node: &str,
    token: &str,
) -> impl Sized + use<> {
    let address = SocketAddr::from((deployment.layout().zone_address(0), 5678));
    let channel = channel(address, &deployment.layout().zone_ca("east")).await;
    let first = DeltaDiscoveryRequest {
        node: Some(Node {
            id: node.to_owned(),
            ..Node::default()
        }),
        type_url: "type.googleapis.com/envoy.config.cluster.v3.Cluster".to_owned(),
        ..DeltaDiscoveryRequest::default()
    };
    let requests = tokio_stream::once(first).chain(tokio_stream::pending());
    let request = request_with_headers(requests, None, Some(token));
    let mut client = AggregatedDiscoveryServiceClient::new(channel);
    let responses = client.delta_aggregated_resources(request).await;
    (responses.unwrap().into_inner(), client)
}

#[tokio::test(flavor = "multi_thread")]
async fn mesh_ca_key_syncs_only_to_zones_with_attested_proxies() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&["east", "west"]))
        .await
        .unwrap();
    let mesh = "{type: Mesh, name: vault, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}";
    deployment.apply(mesh).await.unwrap();
    let certificate = "vault.ca-builtin-cert-ca";
    let key = "vault.ca-builtin-key-ca";
    for zone in ["east", "west"] {
        wait_for_secret(&deployment, zone, "vault", certificate, true).await;
        wait_for_secret(&deployment, zone, "vault", key, false).await;
    }
    // A zone cannot obtain a Secret by referencing it from one of its own resources.
    let referencing_gateway = "{type: MeshGateway, mesh: vault, name: thief, selectors: [{match: {kuma.io/service: x}}], conf: {listeners: [{port: \
                 1, protocol: HTTPS, tls: {mode: TERMINATE, certificates: [{secret: vault.ca-builtin-key-ca}]}}]}}";
    deployment
        .torii_in("west", &["apply", "-f", "-"], referencing_gateway)
        .await
        .unwrap();
    wait_until("status reports the Secret reference", DEADLINE, || async {
        let status = deployment
            .torii(&["status"], "")
            .await
            .map_err(|error| error.to_string())?;
        let is_reported = status.contains("which is not sent to zone west");
        is_reported.then_some(()).ok_or(status)
    })
    .await
    .unwrap();

    let proxy = "{type: Dataplane, mesh: vault, name: one, networking: {address: 10.0.0.1, inbound: [{port: 80, tags: \
                 {kuma.io/service: one}}]}}";
    deployment
        .torii_in("east", &["apply", "-f", "-"], proxy)
        .await
        .unwrap();
    // An attacker with a stolen zone token could also create this Dataplane, so it does not unlock
    // the key.
    wait_until(
        "status reports the unattested proxies",
        DEADLINE,
        || async {
            let status = deployment
                .torii(&["status"], "")
                .await
                .map_err(|error| error.to_string())?;
            let is_reported = status.contains("zone east reports proxies of this mesh");
            is_reported.then_some(()).ok_or(status)
        },
    )
    .await
    .unwrap();
    wait_for_secret(&deployment, "east", "vault", key, false).await;

    let generate = [
        "generate",
        "dataplane-token",
        "--name",
        "one",
        "--mesh",
        "vault",
    ];
    let zone_issued = deployment.torii_in("east", &generate, "").await.unwrap();
    let global_issued = deployment.torii(&generate, "").await.unwrap();
    let _first = open_ads_stream(&deployment, "vault.one", &zone_issued).await;
    wait_for_secret(&deployment, "east", "vault", key, false).await;
    let second = open_ads_stream(&deployment, "vault.one", &global_issued).await;
    wait_until("the zone receives the key", DEADLINE, || async {
        let get = ["get", "secrets", "--mesh", "vault"];
        let secrets = deployment
            .torii_in("east", &get, "")
            .await
            .map_err(|error| error.to_string())?;
        find_row(&secrets, key).map(|_| ()).ok_or(secrets)
    })
    .await
    .unwrap();
    wait_for_secret(&deployment, "west", "vault", key, false).await;
    drop(second);

    // The zone keeps the key after the proxy is deleted, and across a restart while the global
    // control plane is down.
    let delete = ["delete", "dataplane", "one", "--mesh", "vault"];
    deployment.torii_in("east", &delete, "").await.unwrap();
    wait_for_secret(&deployment, "east", "vault", key, true).await;
    deployment.global(0).unwrap().stop().await;
    deployment
        .zone("east")
        .unwrap()
        .control_plane
        .restart()
        .await
        .unwrap();
    wait_until("the restarted zone still has the key", DEADLINE, || async {
        let get = ["get", "secrets", "--mesh", "vault"];
        let secrets = deployment
            .torii_in("east", &get, "")
            .await
            .map_err(|error| error.to_string())?;
        find_row(&secrets, key).map(|_| ()).ok_or(secrets)
    })
    .await
    .unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn trusted_zone_gets_ca_key_of_every_mesh_that_it_has_proxies_of() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&["east", "west"]))
        .await
        .unwrap();
    let global = deployment.global(0).unwrap();
    global.set_flag("--trusted-zone", "east");
    global.restart().await.unwrap();
    deployment.wait_global_ready(0).await.unwrap();
    let mesh = "{type: Mesh, name: vault, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}";
    deployment.apply(mesh).await.unwrap();
    let certificate = "vault.ca-builtin-cert-ca";
    let key = "vault.ca-builtin-key-ca";
    for zone in ["west", "east"] {
        wait_for_secret(&deployment, zone, "vault", certificate, true).await;
        let proxy = format!(
            "{{type: Dataplane, mesh: vault, name: {zone}, networking: {{address: 10.0.0.1, inbound: [{{port: 80, tags: {{kuma.io/service: one}}}}]}}}}"
        );
        let apply = deployment.torii_in(zone, &["apply", "-f", "-"], &proxy);
        apply.await.unwrap();
    }
    wait_for_secret(&deployment, "east", "vault", key, true).await;
    wait_for_secret(&deployment, "west", "vault", key, false).await;
    deployment.stop().await;
}
