//! Zones that a mesh is for, with real control planes.

use std::net::SocketAddr;

use tokio_stream::StreamExt as _;
use torii_local::{Playground, wait_until};
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use torii_proto::envoy::service::discovery::v3::aggregated_discovery_service_client::AggregatedDiscoveryServiceClient;

use crate::access::{channel, headers};
use crate::{DEADLINE, without_envoy};

fn mesh(name: &str, zones: &str) -> String {
    format!("{{type: Mesh, name: {name}, labels: {{torii.io/zones: '{zones}'}}}}")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_is_in_the_zones_that_it_names_and_is_not_taken_from_proxies() {
    let site = Playground::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    site.apply(&mesh("closed", "west")).await.unwrap();
    site.apply(&mesh("open", "east,west")).await.unwrap();
    let get = ["get", "secrets", "--mesh", "closed"];
    wait_until(
        "the zone has the mesh that came later",
        DEADLINE,
        || async {
            let meshes = site.torii_in("east", &["get", "meshes"], "").await;
            let meshes = meshes.map_err(|error| error.to_string())?;
            assert!(!meshes.contains("closed"), "{meshes}");
            meshes.contains("open").then_some(()).ok_or(meshes)
        },
    )
    .await
    .unwrap();
    let told = site.torii(&["describe", "mesh", "closed"], "").await;
    assert!(told.unwrap().contains("private keys: none"));

    site.apply(&mesh("closed", "west,east")).await.unwrap();
    wait_until("the zone has its keys", DEADLINE, || async {
        let secrets = site.torii_in("east", &get, "").await;
        let secrets = secrets.map_err(|error| error.to_string())?;
        let key = "dataplane-token-signing-public-key-closed-1";
        secrets.contains(key).then_some(()).ok_or(secrets)
    })
    .await
    .unwrap();
    site.apply(&mesh("closed", "west")).await.unwrap();
    wait_until("the mesh is gone from the zone", DEADLINE, || async {
        let meshes = site.torii_in("east", &["get", "meshes"], "").await;
        let meshes = meshes.map_err(|error| error.to_string())?;
        (!meshes.contains("closed")).then_some(()).ok_or(meshes)
    })
    .await
    .unwrap();

    // The demo's application is there.
    let refused = site.apply(&mesh("default", "west")).await.unwrap_err();
    let refused = refused.to_string();
    assert!(refused.contains("app-east"), "{refused}");
    let accept = ["global", "accept-kuma-zone", "east"];
    let refused = site.torii(&accept, "").await.unwrap_err().to_string();
    assert!(refused.contains("Stop it first"), "{refused}");
    site.zone("east").unwrap().control_plane.stop().await;
    wait_until("it may be Kuma's", DEADLINE, || async {
        let accepted = site.torii(&accept, "").await;
        accepted.map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    let audit = site.torii(&["audit"], "").await.unwrap();
    assert!(audit.contains("KumaZone east created"), "{audit}");
    site.stop().await;
}

/// A gateway for this zone, or all, and its certificate.
fn site_of(zone: &str) -> String {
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

fn line<'a>(table: &'a str, secret: &str) -> Option<&'a str> {
    let is_its = |line: &&str| line.split_whitespace().any(|word| word == secret);
    table.lines().find(is_its)
}

/// Waits until a zone has followed what there is now, and has the Secret or not.
async fn has(site: &Playground, zone: &str, mesh: &str, secret: &str, expected: bool) {
    let newest = site.status().await.unwrap().revision;
    wait_until("the zone has what it gets", DEADLINE, || async {
        let status = site.status().await.map_err(|error| error.to_string())?;
        let mut zones = status.zones.iter();
        let follows = zones.any(|it| it.name == zone && it.revision >= newest);
        let get = ["get", "secrets", "--mesh", mesh];
        let secrets = site.torii_in(zone, &get, "").await;
        let secrets = secrets.map_err(|error| error.to_string())?;
        (follows && line(&secrets, secret).is_some() == expected)
            .then_some(())
            .ok_or(secrets)
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_is_where_its_gateway_may_be() {
    let site = Playground::start(without_envoy().nodes(1).zones(&["east", "west"]))
        .await
        .unwrap();
    for (zones, east, west) in [
        ("west", false, true),
        ("*", true, true),
        ("east", true, false),
    ] {
        site.apply(&site_of(zones)).await.unwrap();
        has(&site, "east", "default", "site", east).await;
        has(&site, "west", "default", "site", west).await;
        let told = site.torii(&["get", "secrets"], "").await.unwrap();
        let told = line(&told, "site").unwrap();
        assert_eq!((told.contains("east"), told.contains("west")), (east, west));
    }
    let told = site
        .torii(&["describe", "secret", "site"], "")
        .await
        .unwrap();
    assert!(told.contains("private keys:\n  east\n"), "{told}");
    site.stop().await;
}

/// A proxy's stream to zone east.
async fn connected(site: &Playground, node: &str, token: &str) -> impl Sized + use<> {
    let address = SocketAddr::from((site.layout().zone_address(0), 5678));
    let channel = channel(address, &site.layout().zone_ca("east")).await;
    let first = DeltaDiscoveryRequest {
        node: Some(Node {
            id: node.to_owned(),
            ..Node::default()
        }),
        type_url: "type.googleapis.com/envoy.config.cluster.v3.Cluster".to_owned(),
        ..DeltaDiscoveryRequest::default()
    };
    let requests = tokio_stream::once(first).chain(tokio_stream::pending());
    let request = headers(requests, None, Some(token));
    let mut client = AggregatedDiscoveryServiceClient::new(channel);
    let answers = client.delta_aggregated_resources(request).await;
    (answers.unwrap().into_inner(), client)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_key_that_signs_for_a_mesh_is_where_its_proxies_are() {
    let site = Playground::start(without_envoy().nodes(1).zones(&["east", "west"]))
        .await
        .unwrap();
    let mesh = "{type: Mesh, name: vault, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}";
    site.apply(mesh).await.unwrap();
    let (certificate, key) = ("vault.ca-builtin-cert-ca", "vault.ca-builtin-key-ca");
    for zone in ["east", "west"] {
        has(&site, zone, "vault", certificate, true).await;
        has(&site, zone, "vault", key, false).await;
    }
    // A zone's own word about a Secret opens none.
    let thief = "{type: MeshGateway, mesh: vault, name: thief, selectors: [{match: {kuma.io/service: x}}], conf: {listeners: [{port: \
                 1, protocol: HTTPS, tls: {mode: TERMINATE, certificates: [{secret: vault.ca-builtin-key-ca}]}}]}}";
    site.torii_in("west", &["apply", "-f", "-"], thief)
        .await
        .unwrap();
    wait_until("status names it", DEADLINE, || async {
        let status = site.torii(&["status"], "").await;
        let status = status.map_err(|error| error.to_string())?;
        let told = status.contains("which zone west does not get");
        told.then_some(()).ok_or(status)
    })
    .await
    .unwrap();

    let proxy = "{type: Dataplane, mesh: vault, name: one, networking: {address: 10.0.0.1, inbound: [{port: 80, tags: \
                 {kuma.io/service: one}}]}}";
    site.torii_in("east", &["apply", "-f", "-"], proxy)
        .await
        .unwrap();
    // Whoever has stolen the zone's token can say as much.
    wait_until("status names it", DEADLINE, || async {
        let status = site.torii(&["status"], "").await;
        let status = status.map_err(|error| error.to_string())?;
        let told = status.contains("zone east says that it has proxies of it");
        told.then_some(()).ok_or(status)
    })
    .await
    .unwrap();
    has(&site, "east", "vault", key, false).await;

    let make = [
        "generate",
        "dataplane-token",
        "--name",
        "one",
        "--mesh",
        "vault",
    ];
    let of_zone = site.torii_in("east", &make, "").await.unwrap();
    let of_global = site.torii(&make, "").await.unwrap();
    let _first = connected(&site, "vault.one", &of_zone).await;
    has(&site, "east", "vault", key, false).await;
    let second = connected(&site, "vault.one", &of_global).await;
    wait_until("the zone has the key", DEADLINE, || async {
        let get = ["get", "secrets", "--mesh", "vault"];
        let secrets = site.torii_in("east", &get, "").await;
        let secrets = secrets.map_err(|error| error.to_string())?;
        line(&secrets, key).map(|_| ()).ok_or(secrets)
    })
    .await
    .unwrap();
    has(&site, "west", "vault", key, false).await;
    drop(second);

    // It stays when the proxy goes for a while, and when the zone is alone.
    let delete = ["delete", "dataplane", "one", "--mesh", "vault"];
    site.torii_in("east", &delete, "").await.unwrap();
    has(&site, "east", "vault", key, true).await;
    site.global(0).unwrap().stop().await;
    site.zone("east")
        .unwrap()
        .control_plane
        .restart()
        .await
        .unwrap();
    wait_until("the zone signs alone", DEADLINE, || async {
        let get = ["get", "secrets", "--mesh", "vault"];
        let secrets = site.torii_in("east", &get, "").await;
        let secrets = secrets.map_err(|error| error.to_string())?;
        line(&secrets, key).map(|_| ()).ok_or(secrets)
    })
    .await
    .unwrap();
    site.stop().await;
}
