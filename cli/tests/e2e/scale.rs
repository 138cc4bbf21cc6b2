//! A gateway with many listeners and routes, including a cold start of Envoy with all of them.

use std::time::Duration;

use torii_local::{LocalDeployment, wait_until};

use crate::with_mesh_gateway;

const LISTENERS: u16 = 500;
const FIRST_PORT: u16 = 20_000;
const ROUTES: usize = 5000;
/// Number of documents per apply request.
const BATCH_SIZE: usize = 500;
/// Allows for slow rendering in debug builds, and for Envoy to bind all listeners.
const TIMEOUT: Duration = Duration::from_secs(180);

fn gateway() -> String {
    let ports = FIRST_PORT..FIRST_PORT + LISTENERS - 1;
    let extra_listeners =
        ports.map(|port| format!(", {{port: {port}, protocol: HTTP, tags: {{port: many}}}}"));
    format!(
        "{{type: MeshGateway, mesh: default, name: edge-gateway, selectors: [{{match: {{kuma.io/service: \
         edge-gateway}}}}], conf: {{listeners: [{{port: 8080, protocol: HTTP, hostname: foo.example.com, tags: {{port: \
         http-8080}}}}{}]}}}}",
        extra_listeners.collect::<String>()
    )
}

/// Returns a route that needs no backend: it redirects to a hostname that contains its number.
fn route(number: usize) -> String {
    format!(
        "{{type: MeshGatewayRoute, mesh: default, name: many-{number}, selectors: [{{match: {{kuma.io/service: \
         edge-gateway, port: http-8080}}}}], conf: {{http: {{rules: [{{matches: [{{path: {{match: EXACT, value: \
         /many/{number}}}}}], filters: [{{redirect: {{scheme: http, hostname: number-{number}.example.com, statusCode: \
         302}}}}]}}]}}}}}}\n"
    )
}

/// Waits until the first and last route and the first and last extra listener respond.
async fn wait_until_served(deployment: &LocalDeployment) {
    let address = deployment.layout().zone_address(0);
    for number in [0, ROUTES - 1] {
        wait_until("the route responds", TIMEOUT, || async {
            let response = deployment
                .request("east", &format!("/many/{number}"))
                .await?;
            let location = response.header("location").to_owned();
            location
                .contains(&format!("number-{number}."))
                .then_some(())
                .ok_or(location)
        })
        .await
        .unwrap();
    }
    for port in [FIRST_PORT, FIRST_PORT + LISTENERS - 2] {
        let url = format!("http://{address}:{port}/");
        wait_until("the listener responds", TIMEOUT, || {
            deployment.probe().get(&url, None)
        })
        .await
        .unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn gateway_serves_500_listeners_and_5000_routes_after_cold_start() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let client = deployment.client().unwrap();
    client
        .apply(gateway(), |number, _| number.to_string())
        .await
        .unwrap();
    let routes: Vec<String> = (0..ROUTES).map(route).collect();
    for batch in routes.chunks(BATCH_SIZE) {
        client
            .apply(batch.join("---\n"), |number, _| number.to_string())
            .await
            .unwrap();
    }
    wait_until_served(&deployment).await;

    let gateway = deployment.gateway("east").unwrap();
    gateway.restart().await.unwrap();
    wait_until_served(&deployment).await;
    deployment.stop().await;
}
