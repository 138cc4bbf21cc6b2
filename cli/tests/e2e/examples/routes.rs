//! Route examples: matching, filters and backend selection.

use std::net::SocketAddr;

use torii_local::{Playground, wait_until};

use super::backend::RecordingBackend;
use super::runner::ExampleRunner;
use super::{start_playground, stop_playground};
use crate::DEADLINE;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl"]
async fn route_examples_match_readmes() {
    let (playground, mut runner) = start_playground().await;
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
    check_mirror_receives_request(&playground, &mut runner).await;
    check_weighted_traffic_split(&playground, &mut runner).await;
    stop_playground(playground, runner).await;
}

async fn check_mirror_receives_request(playground: &Playground, runner: &mut ExampleRunner) {
    let address = playground.layout().zone_address(0);
    let mirror = RecordingBackend::start(SocketAddr::from((address, 5104))).await;
    runner.run_example("mirror").await;
    wait_until("the mirrored request arrives", DEADLINE, || async {
        let requests = mirror.requests();
        (requests == ["shop.example.com/cart"])
            .then_some(())
            .ok_or_else(|| format!("{requests:?}"))
    })
    .await
    .unwrap();
}

async fn check_weighted_traffic_split(playground: &Playground, runner: &mut ExampleRunner) {
    runner.run_example("weights").await;
    let mut v2_count = 0;
    for _ in 0..300 {
        let response = playground.request("east", "/").await.unwrap();
        v2_count += usize::from(response.body == "v2");
    }
    // The expected count is 30. These bounds fail about once in ten million runs.
    assert!((6..=60).contains(&v2_count), "{v2_count} of 300");
}
