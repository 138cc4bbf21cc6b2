//! Starts from the configuration that Envoy last accepted.

use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use torii_local::kuma::route_with_header;
use torii_local::{LocalDeployment, wait_until};
use torii_testing::serve_http;

use super::{wait_for_log, wait_for_output};
use crate::{DEADLINE, wait_for_change_header, with_mesh_gateway};

/// A socket option that does not exist. The zone cannot withhold it, because its trials have no socket.
const INVALID_PATCH: &str = "\
type: ProxyTemplate
mesh: default
name: invalid
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf:
  imports: [gateway-proxy]
  modifications:
    - listener:
        operation: patch
        value: 'socketOptions: [{level: 1, name: 9999, intValue: 1, state: STATE_PREBIND}]'
";

/// Returns a route to a backend whose first health check takes ten minutes.
fn slow_backend(address: SocketAddr) -> String {
    format!(
        "\
{{type: ExternalService, mesh: default, name: slow, networking: {{address: '{address}'}},
 tags: {{kuma.io/service: slow, kuma.io/protocol: http}}}}
---
{{type: HealthCheck, mesh: default, name: slow, sources: [{{match: {{kuma.io/service: '*'}}}}],
 destinations: [{{match: {{kuma.io/service: slow}}}}],
 conf: {{interval: 600s, timeout: 600s, healthyThreshold: 1, unhealthyThreshold: 1, http: {{path: /}}}}}}
---
{{type: MeshGatewayRoute, mesh: default, name: slow, selectors: [{{match: {{kuma.io/service: edge-gateway}}}}],
 conf: {{http: {{rules: [{{matches: [{{path: {{match: EXACT, value: /slow}}}}],
   backends: [{{destination: {{kuma.io/service: slow}}}}]}}]}}}}}}
"
    )
}

async fn change(deployment: &LocalDeployment, value: &str) {
    deployment
        .apply(&route_with_header("x-change", value))
        .await
        .unwrap();
    wait_for_change_header(deployment, "the gateway serves the change", value).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn gateway_starts_without_zone_until_its_token_is_revoked() {
    let options = with_mesh_gateway().nodes(1).zones(&["east"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let gateway = deployment.gateway("east").unwrap();
    let zone = &deployment.zone("east").unwrap().control_plane;
    let file = deployment
        .layout()
        .data_dir("gateway-east")
        .join("gateway-east-default.config");
    // The backend responds until the gateway has its cluster, and then hangs.
    let is_hung = Arc::new(AtomicBool::new(false));
    let hangs = Arc::clone(&is_hung);
    let backend = serve_http((deployment.layout().zone_address(0), 0), move |_| {
        let hangs = hangs.load(Ordering::Relaxed);
        async move {
            if hangs {
                std::future::pending::<()>().await;
            }
            http::Response::new(String::new())
        }
    });
    deployment
        .apply_and_wait(&slow_backend(backend.await))
        .await
        .unwrap();
    change(&deployment, "saved").await;
    // Envoy serves a route before it acknowledges it.
    deployment.wait_for_proxies().await.unwrap();
    is_hung.store(true, Ordering::Relaxed);
    zone.kill9().await;
    gateway.restart().await.unwrap();
    wait_for_change_header(&deployment, "the gateway starts from disk", "saved").await;
    let saved = fs::read(&file).unwrap();
    assert!(
        !String::from_utf8_lossy(&saved).contains("x-change"),
        "the file is not encrypted"
    );

    gateway.kill9().await;
    is_hung.store(false, Ordering::Relaxed);
    fs::write(&file, &saved[..4096]).unwrap();
    gateway.start().await.unwrap();
    wait_for_log(&deployment, "gateway-east", "ignoring a saved file", 0).await;
    wait_for_log(
        &deployment,
        "gateway-east",
        "failed to fetch the Envoy bootstrap",
        0,
    )
    .await;
    gateway.kill9().await;
    fs::write(&file, &saved).unwrap();
    gateway.start().await.unwrap();
    wait_for_change_header(&deployment, "the gateway starts from disk", "saved").await;
    zone.start().await.unwrap();
    change(&deployment, "reconnected").await;

    deployment.apply(INVALID_PATCH).await.unwrap();
    wait_for_output(&deployment, &["status"], "socket option").await;
    gateway.restart().await.unwrap();
    wait_for_log(
        &deployment,
        "gateway-east",
        "falling back to its last accepted version",
        0,
    )
    .await;
    // The old listener gets the zone's current routes.
    change(&deployment, "rejected").await;
    wait_for_output(&deployment, &["status"], "socket option").await;

    let revoke = ["tokens", "revoke", "--name", "gateway-east"];
    deployment.torii_in("east", &revoke, "").await.unwrap();
    wait_until("the file is deleted", DEADLINE, || async {
        (!file.exists())
            .then_some(())
            .ok_or_else(|| "it exists".to_owned())
    })
    .await
    .unwrap();
    wait_for_log(&deployment, "gateway-east", "revoked, so it has stopped", 0).await;
    let port = SocketAddr::from((deployment.layout().zone_address(0), 8080));
    wait_until("the port is closed", DEADLINE, || async {
        let refusal = tokio::net::TcpStream::connect(port).await.err();
        refusal.ok_or_else(|| "it is open".to_owned())
    })
    .await
    .unwrap();
    wait_for_output(&deployment, &["status"], "Its configuration is from").await;
    gateway.stop().await;
    assert!(!file.exists());
    deployment.stop().await;
}
