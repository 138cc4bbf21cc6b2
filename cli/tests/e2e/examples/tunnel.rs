//! The reverse tunnel example: a zone without inbound connectivity is reached through another
//! zone's ingress.

use std::net::SocketAddr;

use tokio::net::TcpStream;
use torii_local::{LocalDeployment, wait_until};

use super::runner::ExampleRunner;
use super::stop_deployment;
use crate::{DEADLINE, with_envoy};

const EXPECTED_BODY: &str = "ledger, from a hidden zone";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl"]
async fn reverse_tunnel_reaches_private_zone_and_reconnects() {
    let options = with_envoy();
    let envoy = options.envoy.clone().unwrap();
    let deployment =
        LocalDeployment::start(options.nodes(1).without_gateways().zones(&["east", "west"]))
            .await
            .unwrap();
    let mut runner = ExampleRunner::new(&deployment, &envoy);
    runner.run_example("tunnel").await;
    let initiator_address = deployment.layout().zone_address(2);
    let listening = TcpStream::connect((initiator_address, 10011)).await;
    assert!(
        listening.is_err(),
        "the tunnel initiator must not listen on a port"
    );
    let url = "http://books.example.com:8097/";
    let explain = ["explain", url, "--mesh", "books", "-o", "json"];
    // Requests failed until the tunnel was up, and `explain` fails until Envoy reports a success.
    let explanation = wait_until("explain reports a working backend", DEADLINE, || async {
        let explained = deployment.torii_in("east", &explain, "").await;
        explained.map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    let west = deployment.layout().zone_address(1);
    assert!(
        explanation.contains(&format!("\"{west}:9001\"")) && explanation.contains("\"hidden\""),
        "{explanation}"
    );

    // Without the acceptor, requests must fail instead of hanging or reaching another service. The
    // tunnel recovers when it returns.
    runner.kill("proxies/hub.yaml").await;
    wait_until_unreachable(&deployment, "requests fail without the tunnel acceptor").await;
    let run = "torii dp run --ca-cert-file";
    let east = deployment.layout().zone_address(0);
    let start_acceptor = format!(
        "{run} $WEST_CA --cp-address https://{west}:5678 --dataplane-token-file hub.token --dataplane-file \
         deploy/examples/tunnel/proxies/hub.yaml"
    );
    runner.start(&start_acceptor).await;
    wait_until_reachable(
        &deployment,
        "requests succeed after the tunnel acceptor restarts",
    )
    .await;

    // Kill and restart the initiator while the global control plane is down.
    deployment.global(0).unwrap().stop().await;
    runner.kill("proxies/hidden.yaml").await;
    wait_until_unreachable(&deployment, "requests fail without the tunnel initiator").await;
    runner
        .start(&format!(
            "{run} hidden/ca.crt --cp-address https://{initiator_address}:5678 --dataplane-token-file hidden-ingress.token \
             --dataplane-file deploy/examples/tunnel/proxies/hidden.yaml"
        ))
        .await;
    wait_until_reachable(
        &deployment,
        "requests succeed after the tunnel initiator restarts",
    )
    .await;
    let gateway = SocketAddr::from((east, 8097));
    for _ in 0..40 {
        assert_eq!(
            send_request(&deployment, gateway).await.as_deref(),
            Ok(EXPECTED_BODY)
        );
    }
    // Kill both, because a graceful stop would wait for the gateway's open connections.
    runner.kill("proxies/hidden.yaml").await;
    runner.kill("proxies/hub.yaml").await;
    stop_deployment(deployment, runner).await;
}

async fn wait_until_reachable(deployment: &LocalDeployment, description: &str) {
    let gateway = SocketAddr::from((deployment.layout().zone_address(0), 8097));
    wait_until(description, DEADLINE, || async {
        // Each Envoy worker needs its own tunnel, so send enough requests to reach every worker.
        for _ in 0..20 {
            let body = send_request(deployment, gateway).await?;
            assert_eq!(
                body, EXPECTED_BODY,
                "{description}: response from the wrong service"
            );
        }
        Ok(())
    })
    .await
    .unwrap();
}

async fn wait_until_unreachable(deployment: &LocalDeployment, description: &str) {
    let gateway = SocketAddr::from((deployment.layout().zone_address(0), 8097));
    wait_until(description, DEADLINE, || async {
        let result = send_request(deployment, gateway).await;
        result.map_or_else(|_| Ok(()), Err)
    })
    .await
    .unwrap();
}

/// Sends a request through the gateway and returns the response body. Fails unless the status is
/// 200.
async fn send_request(deployment: &LocalDeployment, gateway: SocketAddr) -> Result<String, String> {
    let url = format!("http://{gateway}/");
    let response = deployment.probe().get(&url, None).await?;
    match response.status.as_u16() {
        200 => Ok(response.body),
        status => Err(format!("{status}: {}", response.body)),
    }
}
