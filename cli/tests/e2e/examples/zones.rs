//! The cross-zone example: services in other zones are reached through their zone ingresses.

use std::net::SocketAddr;

use torii_local::{LocalDeployment, wait_until};

use super::runner::ExampleRunner;
use super::stop_deployment;
use crate::reconnect::wait_for_reconnect;
use crate::{DEADLINE, with_envoy};

/// Starts two zones and runs the example.
async fn start_two_zones() -> (LocalDeployment, ExampleRunner) {
    let options = with_envoy();
    let envoy = options.envoy.clone().unwrap();
    let deployment =
        LocalDeployment::start(options.nodes(1).without_gateways().zones(&["east", "west"]))
            .await
            .unwrap();
    let mut runner = ExampleRunner::new(&deployment, &envoy);
    runner.run_example("zones").await;
    (deployment, runner)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl"]
async fn remote_service_is_reachable_while_any_path_exists() {
    let (deployment, mut runner) = start_two_zones().await;
    check_local_zone_is_preferred(&deployment, &mut runner).await;
    check_ingress_failover(&deployment, &mut runner).await;
    check_zone_egress_is_required(&deployment, &mut runner).await;
    check_traffic_without_global(&deployment).await;
    stop_deployment(deployment, runner).await;
}

/// Adds a local instance in zone east, then removes it.
async fn check_local_zone_is_preferred(deployment: &LocalDeployment, runner: &mut ExampleRunner) {
    let [east, west] = [0, 1].map(|zone| deployment.layout().zone_address(zone));
    let app = format!("torii demo-app --message east --address {east}:5142");
    runner.start(&app).await;
    let proxies = "deploy/examples/zones/proxies";
    runner
        .run(&format!(
            "sed 's/{west}/{east}/; s/orders-west/orders-east/' {proxies}/orders.yaml > east.yaml"
        ))
        .await;
    runner
        .run("torii generate dataplane-token --dataplane-file east.yaml > east.token")
        .await;
    start_proxy(deployment, runner, "east", "east.yaml", "east.token").await;
    // Requests fail over until the new sidecar and its application are ready. Without a preference,
    // 30 local responses in a row would be a matter of one in a billion.
    wait_until("all requests stay in the zone", DEADLINE, || async {
        for _ in 0..30 {
            let body = send_request(deployment).await?;
            if body != "east" {
                return Err(body);
            }
        }
        Ok(())
    })
    .await
    .unwrap();
    runner.kill("--dataplane-file east.yaml").await;
    wait_for_body(deployment, "the remote zone responds", "orders from west").await;
}

async fn check_ingress_failover(deployment: &LocalDeployment, runner: &mut ExampleRunner) {
    let proxies = "deploy/examples/zones/proxies";
    runner
        .run(&format!(
            "sed 's/10001/10003/; s/west-ingress/second/' {proxies}/ingress.yaml > second.yaml"
        ))
        .await;
    start_proxy(deployment, runner, "west", "second.yaml", "ingress.token").await;
    wait_for_ingress(deployment, "second", "\"orders\"").await;
    // An ingress is advertised before it listens, and other zones learn of it later.
    let second = SocketAddr::from((deployment.layout().zone_address(1), 10_003));
    crate::wait_for_port(second).await;
    wait_until("the gateway has the second ingress", DEADLINE, || async {
        let gateway = "stock/stock-gateway-east";
        let inspect = ["inspect", "proxy", gateway, "--type", "clusters"];
        let clusters = deployment
            .torii(&inspect, "")
            .await
            .map_err(|error| error.to_string())?;
        let has_endpoint = clusters.contains(&format!("{second}::"));
        has_endpoint.then_some(()).ok_or(clusters)
    })
    .await
    .unwrap();
    runner.kill("proxies/ingress.yaml").await;
    for _ in 0..50 {
        assert_eq!(send_request(deployment).await.unwrap(), "orders from west");
    }
    wait_for_ingress(deployment, "west-ingress", "torii.io/disconnected").await;
}

/// With `zoneEgress: true`, cross-zone requests fail until the zone has an egress.
async fn check_zone_egress_is_required(deployment: &LocalDeployment, runner: &mut ExampleRunner) {
    let mesh = runner.file("deploy/examples/zones/mesh.yaml");
    let mesh = std::fs::read_to_string(mesh).unwrap();
    let mesh = mesh.replace("routing:\n", "routing:\n  zoneEgress: true\n");
    deployment.apply(&mesh).await.unwrap();
    wait_until("requests fail without a zone egress", DEADLINE, || async {
        let response = send_request(deployment).await;
        response.map_or_else(|_| Ok(()), Err)
    })
    .await
    .unwrap();
    let east = deployment.layout().zone_address(0);
    let egress =
        format!("{{type: ZoneEgress, name: out, networking: {{address: {east}, port: 10002}}}}");
    std::fs::write(runner.file("egress.yaml"), egress).unwrap();
    runner
        .run("torii generate zone-token --zone east --scope egress > egress.token")
        .await;
    start_proxy(deployment, runner, "east", "egress.yaml", "egress.token").await;
    wait_for_body(
        deployment,
        "requests reach the remote zone through the egress",
        "orders from west",
    )
    .await;
}

async fn check_traffic_without_global(deployment: &LocalDeployment) {
    deployment.global(0).unwrap().stop().await;
    let zone = &deployment.zone("east").unwrap().control_plane;
    zone.stop().await;
    zone.start().await.unwrap();
    wait_for_reconnect(deployment, "east", &["stock-gateway-east", "out"]).await;
    for _ in 0..20 {
        assert_eq!(send_request(deployment).await.unwrap(), "orders from west");
    }
}

/// Starts a proxy in `zone`.
async fn start_proxy(
    deployment: &LocalDeployment,
    runner: &mut ExampleRunner,
    zone: &str,
    file: &str,
    token: &str,
) {
    let index = deployment.zone(zone).unwrap().index;
    let address = deployment.layout().zone_address(index);
    let ca = deployment.layout().zone_ca(zone);
    runner
        .start(&format!(
            "torii dp run --cp-address https://{address}:5678 --ca-cert-file {} --dataplane-token-file {token} \
             --dataplane-file {file}",
            ca.display()
        ))
        .await;
}

/// Waits until the JSON of a ZoneIngress in zone west has `text`.
async fn wait_for_ingress(deployment: &LocalDeployment, name: &str, text: &str) {
    let description = format!("ingress {name} has {text}");
    wait_until(&description, DEADLINE, || async {
        let get = ["get", "zoneingress", name, "-o", "json"];
        let output = deployment
            .torii_in("west", &get, "")
            .await
            .map_err(|error| error.to_string())?;
        output.contains(text).then_some(()).ok_or(output)
    })
    .await
    .unwrap();
}

async fn wait_for_body(deployment: &LocalDeployment, description: &str, expected: &str) {
    wait_until(description, DEADLINE, || async {
        let body = send_request(deployment).await?;
        (body == expected).then_some(()).ok_or(body)
    })
    .await
    .unwrap();
}

/// Sends a request through the gateway in zone east and returns the response body. Fails unless the
/// status is 200.
async fn send_request(deployment: &LocalDeployment) -> Result<String, String> {
    let gateway = SocketAddr::from((deployment.layout().zone_address(0), 8095));
    let response = deployment
        .probe()
        .get(&format!("http://{gateway}/"), None)
        .await?;
    match response.status.as_u16() {
        200 => Ok(response.body),
        status => Err(format!("{status}: {}", response.body)),
    }
}
