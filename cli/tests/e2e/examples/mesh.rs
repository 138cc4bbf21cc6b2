//! A mesh with mTLS.

use std::net::SocketAddr;

use torii_api_types::status::ProxyState;
use torii_local::{Playground, wait_until};

use super::backend::Witness;
use super::reader::Reader;
use super::tls::Connection;
use super::{backend, end, protocols, site};
use crate::DEADLINE;

/// Certificates are good for a few seconds.
const HASTE: &str = "
      dpCert:
        rotation:
          expiration: 5s
";

/// Services outside of the mesh that has an egress, and who may use them.
const OUTSIDE: &str = "{type: ExternalService, mesh: guarded, name: greeter, \
     tags: {kuma.io/service: greeter, kuma.io/protocol: grpc}, networking: {address: 'GREETER'}}
---
{type: ExternalService, mesh: guarded, name: named, tags: {kuma.io/service: named, kuma.io/protocol: http}, \
     networking: {address: 'NAMED'}}
---
{type: TrafficPermission, mesh: guarded, name: all, sources: [{match: {kuma.io/service: guarded-gateway}}], \
     destinations: [{match: {kuma.io/service: '*'}}]}
---
{type: MeshGatewayRoute, mesh: guarded, name: outside, selectors: [{match: {kuma.io/service: guarded-gateway}}], conf: {http: {rules: [
  {matches: [{path: {match: PREFIX, value: /by.Egress}}], backends: [{destination: {kuma.io/service: greeter}}]},
  {matches: [{path: {match: PREFIX, value: /named}}], backends: [{destination: {kuma.io/service: named}}]}]}}}
";

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_proves_itself_to_a_sidecar_which_permits_or_refuses() {
    let Some((site, mut reader)) = site().await else {
        return;
    };
    reader.follow("mtls").await;
    let file = reader.file("deploy/examples/mtls/mesh.yaml");
    let mesh = std::fs::read_to_string(file).unwrap();
    let hasty = format!("{}{HASTE}", mesh.trim_end());
    // The example ends with requests that were refused. That may be told while a change is waited for, which then is not served.
    wait_until("nothing is refused any more", DEADLINE, || async {
        let applied = site.apply_and_wait(&hasty).await;
        applied.map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    requests_go_through_while_certificates_are_renewed(&site).await;
    site.apply_and_wait(&mesh).await.unwrap();
    requests_go_through_while_the_zone_is_away(&site).await;
    permissions_are_followed_again(&site, &reader).await;
    end(site, reader).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn applications_reach_services_gateways_of_other_meshes_and_what_is_outside() {
    let Some((site, mut reader)) = site().await else {
        return;
    };
    for example in ["delegated-gateway", "cross-mesh", "egress"] {
        reader.follow(example).await;
    }
    services_outside_get_through_the_egress_what_they_need(&site).await;
    reader.follow("service-probe").await;
    end(site, reader).await;
}

/// Their own name as Host, and the end of a gRPC call.
async fn services_outside_get_through_the_egress_what_they_need(site: &Playground) {
    let address = site.layout().zone_address(0);
    backend::grpc(SocketAddr::from((address, 5153))).await;
    // Only a host name is written into requests.
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let named = free.local_addr().unwrap();
    drop(free);
    let seen = Witness::start(named).await;
    let resources = OUTSIDE
        .replace("GREETER", &format!("{address}:5153"))
        .replace("NAMED", &format!("localhost:{}", named.port()));
    site.apply_and_wait(&resources).await.unwrap();
    let gateway = SocketAddr::from((address, 8096));
    let url = format!("http://{gateway}/named");
    wait_until("the service outside is reached", DEADLINE, || async {
        let answer = site.probe().get(&url, Some("a.example.com")).await?;
        match answer.status.as_u16() {
            200 => Ok(()),
            status => Err(status.to_string()),
        }
    })
    .await
    .unwrap();
    assert_eq!(seen.seen(), ["localhost/named"]);
    assert_eq!(protocols::greet(gateway, "/by.Egress/Greet").await, "0");
}

async fn requests_go_through_while_certificates_are_renewed(site: &Playground) {
    let sidecar = SocketAddr::from((site.layout().zone_address(0), 5111));
    let mut shown = Vec::new();
    let renewals = async {
        while shown.len() < 3 {
            ask(site).await.unwrap();
            let connection = Connection::open(sidecar, "vault").await.unwrap();
            if shown.last() != Some(&connection.certificate()) {
                shown.push(connection.certificate());
            }
        }
    };
    tokio::time::timeout(DEADLINE, renewals)
        .await
        .expect("two more certificates");
}

async fn requests_go_through_while_the_zone_is_away(site: &Playground) {
    let zone = &site.zone("east").unwrap().control_plane;
    zone.stop().await;
    for _ in 0..20 {
        ask(site).await.unwrap();
    }
    zone.start().await.unwrap();
    site.zone_ready("east").await.unwrap();
    wait_until("all proxies are back", DEADLINE, || async {
        ask(site).await.unwrap();
        let status = site.status().await.map_err(|error| error.to_string())?;
        let proxies: Vec<_> = status.zones.iter().flat_map(|zone| &zone.proxies).collect();
        let settled = |proxy: &str| {
            let mut proxies = proxies.iter();
            proxies.any(|one| one.id == proxy && one.state == ProxyState::Acknowledged)
        };
        let all = settled("secure/vault-1") && settled("secure/secure-gateway-1");
        all.then_some(()).ok_or_else(|| format!("{proxies:?}"))
    })
    .await
    .unwrap();
}

async fn permissions_are_followed_again(site: &Playground, reader: &Reader) {
    reader
        .run("torii delete --mesh secure trafficpermission gateway-to-vault --wait")
        .await;
    wait_until("nobody is let in", DEADLINE, || async {
        let answer = ask(site).await;
        answer.map_or_else(
            |refused| refused.contains("503").then_some(()).ok_or(refused),
            |()| Err("it is let in".to_owned()),
        )
    })
    .await
    .unwrap();
}

/// A request through the gateway, which must be answered 200.
async fn ask(site: &Playground) -> Result<(), String> {
    let url = format!("http://{}:8090/", site.layout().zone_address(0));
    let answer = site.probe().get(&url, None).await?;
    match answer.status.as_u16() {
        200 => Ok(()),
        status => Err(format!("{status}: {}", answer.body)),
    }
}
