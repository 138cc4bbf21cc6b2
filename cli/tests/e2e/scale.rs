//! Big gateways: many listeners, many routes, also for an Envoy that starts with all of them.

use std::time::Duration;

use torii_local::{Playground, wait_until};

use crate::with_envoy;

const LISTENERS: u16 = 500;
const FIRST_PORT: u16 = 20_000;
const ROUTES: usize = 5000;
/// Documents of one write.
const BATCH: usize = 500;
/// A debug build generates, and Envoy binds, for a while.
const LONG: Duration = Duration::from_secs(180);

fn gateway() -> String {
    let ports = FIRST_PORT..FIRST_PORT + LISTENERS - 1;
    let more =
        ports.map(|port| format!(", {{port: {port}, protocol: HTTP, tags: {{port: many}}}}"));
    format!(
        "{{type: MeshGateway, mesh: default, name: edge-gateway, selectors: [{{match: {{kuma.io/service: \
         edge-gateway}}}}], conf: {{listeners: [{{port: 8080, protocol: HTTP, hostname: foo.example.com, tags: {{port: \
         http-8080}}}}{}]}}}}",
        more.collect::<String>()
    )
}

/// A route that answers by itself: a redirect that says its number.
fn route(number: usize) -> String {
    format!(
        "{{type: MeshGatewayRoute, mesh: default, name: many-{number}, selectors: [{{match: {{kuma.io/service: \
         edge-gateway, port: http-8080}}}}], conf: {{http: {{rules: [{{matches: [{{path: {{match: EXACT, value: \
         /many/{number}}}}}], filters: [{{redirect: {{scheme: http, hostname: number-{number}.example.com, statusCode: \
         302}}}}]}}]}}}}}}\n"
    )
}

/// Waits until the first and the last route, and the first and the last of the other listeners, answer.
async fn answers(site: &Playground) {
    let address = site.layout().zone_address(0);
    for number in [0, ROUTES - 1] {
        wait_until("the route answers", LONG, || async {
            let answer = site.ask("east", &format!("/many/{number}")).await?;
            let location = answer.header("location").to_owned();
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
        wait_until("the listener answers", LONG, || {
            site.probe().get(&url, None)
        })
        .await
        .unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn five_hundred_listeners_and_five_thousand_routes_work_from_a_cold_start_too() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let client = site.client().unwrap();
    client
        .apply(gateway(), |number, _| number.to_string())
        .await
        .unwrap();
    let routes: Vec<String> = (0..ROUTES).map(route).collect();
    for batch in routes.chunks(BATCH) {
        client
            .apply(batch.join("---\n"), |number, _| number.to_string())
            .await
            .unwrap();
    }
    answers(&site).await;

    let gateway = site.gateway("east").unwrap();
    gateway.restart().await.unwrap();
    answers(&site).await;
    site.stop().await;
}
