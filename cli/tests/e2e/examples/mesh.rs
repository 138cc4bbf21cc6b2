//! Examples that use a mesh with mTLS.

use std::net::SocketAddr;

use torii_api_types::status::ProxyState;
use torii_local::{LocalDeployment, wait_until};
use torii_testing::EchoServer;

use super::runner::ExampleRunner;
use super::tls::Connection;
use super::{backend, protocols, start_deployment, stop_deployment};
use crate::DEADLINE;

/// Mesh setting that makes workload certificates expire after 10 s, 2 s after their renewal.
const SHORT_CERT_LIFETIME: &str = "
      dpCert:
        rotation:
          expiration: 10s
";

/// ExternalServices of the mesh that uses a zone egress, with a permission and routes for them.
const EXTERNAL_SERVICES: &str = "{type: ExternalService, mesh: guarded, name: greeter, \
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
#[ignore = "needs Envoy, curl, openssl"]
async fn mtls_example_authenticates_gateway_and_enforces_permissions() {
    let (deployment, mut runner) = start_deployment().await;
    runner.run_example("mtls").await;
    let file = runner.file("deploy/examples/mtls/mesh.yaml");
    let mesh = std::fs::read_to_string(file).unwrap();
    let short_lived = format!("{}{SHORT_CERT_LIFETIME}", mesh.trim_end());
    // The example ends with denied requests. `--wait` fails while those are still being reported,
    // so retry.
    wait_until(
        "the denied requests are no longer reported",
        DEADLINE,
        || async {
            let applied = deployment.apply_and_wait(&short_lived).await;
            applied.map_err(|error| error.to_string())
        },
    )
    .await
    .unwrap();
    check_requests_succeed_during_certificate_rotation(&deployment).await;
    deployment.apply_and_wait(&mesh).await.unwrap();
    check_requests_succeed_while_zone_is_down(&deployment).await;
    check_permission_changes_apply_after_restart(&deployment, &runner).await;
    stop_deployment(deployment, runner).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl, openssl"]
async fn delegated_cross_mesh_egress_and_probe_examples_match_readmes() {
    let (deployment, mut runner) = start_deployment().await;
    for example in ["delegated-gateway", "cross-mesh", "egress"] {
        runner.run_example(example).await;
    }
    check_egress_rewrites_host_and_forwards_trailers(&deployment).await;
    runner.run_example("service-probe").await;
    stop_deployment(deployment, runner).await;
}

/// Checks that the egress sets the ExternalService's hostname as `Host` and forwards gRPC trailers.
async fn check_egress_rewrites_host_and_forwards_trailers(deployment: &LocalDeployment) {
    let address = deployment.layout().zone_address(0);
    backend::start_grpc(SocketAddr::from((address, 5153))).await;
    // `Host` is rewritten only if the address is a hostname, so use `localhost`.
    let named = EchoServer::start(([127, 0, 0, 1], 0), "named").await;
    let resources = EXTERNAL_SERVICES
        .replace("GREETER", &format!("{address}:5153"))
        .replace("NAMED", &format!("localhost:{}", named.address.port()));
    deployment.apply_and_wait(&resources).await.unwrap();
    let gateway = SocketAddr::from((address, 8096));
    let url = format!("http://{gateway}/named");
    wait_until("the external service is reachable", DEADLINE, || async {
        let response = deployment.probe().get(&url, Some("a.example.com")).await?;
        match response.status.as_u16() {
            200 => Ok(()),
            status => Err(status.to_string()),
        }
    })
    .await
    .unwrap();
    assert_eq!(named.urls(), ["localhost/named"]);
    assert_eq!(protocols::grpc_call(gateway, "/by.Egress/Greet").await, "0");
}

async fn check_requests_succeed_during_certificate_rotation(deployment: &LocalDeployment) {
    let sidecar = SocketAddr::from((deployment.layout().zone_address(0), 5111));
    let mut certificates = Vec::new();
    let renewals = async {
        while certificates.len() < 3 {
            send_request(deployment).await.unwrap();
            let connection = Connection::open(sidecar, "vault").await.unwrap();
            if certificates.last() != Some(&connection.certificate()) {
                certificates.push(connection.certificate());
            }
        }
    };
    tokio::time::timeout(DEADLINE, renewals)
        .await
        .expect("the certificate should rotate twice");
}

async fn check_requests_succeed_while_zone_is_down(deployment: &LocalDeployment) {
    let zone = &deployment.zone("east").unwrap().control_plane;
    zone.stop().await;
    for _ in 0..20 {
        send_request(deployment).await.unwrap();
    }
    zone.start().await.unwrap();
    deployment.wait_zone_ready("east").await.unwrap();
    wait_until("all proxies reconnect", DEADLINE, || async {
        send_request(deployment).await.unwrap();
        let status = deployment
            .status()
            .await
            .map_err(|error| error.to_string())?;
        let proxies: Vec<_> = status.zones.iter().flat_map(|zone| &zone.proxies).collect();
        let is_acknowledged = |proxy: &str| {
            proxies
                .iter()
                .any(|status| status.id == proxy && status.state == ProxyState::Acknowledged)
        };
        let all_acknowledged =
            is_acknowledged("secure/vault-1") && is_acknowledged("secure/secure-gateway-1");
        all_acknowledged
            .then_some(())
            .ok_or_else(|| format!("{proxies:?}"))
    })
    .await
    .unwrap();
}

async fn check_permission_changes_apply_after_restart(
    deployment: &LocalDeployment,
    runner: &ExampleRunner,
) {
    runner
        .run("torii delete --mesh secure trafficpermission gateway-to-vault --wait; test $? = 3")
        .await;
    wait_until("requests are denied", DEADLINE, || async {
        let response = send_request(deployment).await;
        response.map_or_else(
            |error| error.contains("503").then_some(()).ok_or(error),
            |()| Err("the request was allowed".to_owned()),
        )
    })
    .await
    .unwrap();
}

/// Sends a request through the gateway. Fails unless the status is 200.
async fn send_request(deployment: &LocalDeployment) -> Result<(), String> {
    let url = format!("http://{}:8090/", deployment.layout().zone_address(0));
    let response = deployment.probe().get(&url, None).await?;
    match response.status.as_u16() {
        200 => Ok(()),
        status => Err(format!("{status}: {}", response.body)),
    }
}
