//! Route examples: matching, filters and backend selection.

use torii_local::{LocalDeployment, wait_until};
use torii_testing::EchoServer;

use super::runner::ExampleRunner;
use super::{start_deployment, stop_deployment};
use crate::DEADLINE;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl"]
async fn route_examples_match_readmes() {
    let (deployment, mut runner) = start_deployment().await;
    for example in [
        "http-routes",
        "headers",
        "redirect",
        "rewrite",
        "host-rewrite",
        "hostnames",
        "unserved-backend",
    ] {
        runner.run_example(example).await;
    }
    check_mirror_receives_request(&deployment, &mut runner).await;
    check_weighted_traffic_split(&deployment, &mut runner).await;
    stop_deployment(deployment, runner).await;
}

async fn check_mirror_receives_request(deployment: &LocalDeployment, runner: &mut ExampleRunner) {
    let address = deployment.layout().zone_address(0);
    let mirror = EchoServer::start((address, 5104), "mirror").await;
    runner.run_example("mirror").await;
    wait_until("the mirrored request arrives", DEADLINE, || async {
        let requests = mirror.urls();
        (requests == ["shop.example.com/cart"])
            .then_some(())
            .ok_or_else(|| format!("{requests:?}"))
    })
    .await
    .unwrap();
}

async fn check_weighted_traffic_split(deployment: &LocalDeployment, runner: &mut ExampleRunner) {
    runner.run_example("weights").await;
    let mut v2_count = 0;
    for _ in 0..300 {
        let response = deployment.request("east", "/").await.unwrap();
        v2_count += usize::from(response.body == "v2");
    }
    // The expected count is 30. These bounds fail about once in ten million runs.
    assert!((6..=60).contains(&v2_count), "{v2_count} of 300");
}
