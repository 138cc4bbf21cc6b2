//! Tests that updating an extension config (ECDS) does not replace its listener.

use std::net::Ipv4Addr;

use torii_testing::Client;

use crate::config::{extension, listener_with_extension, route, runtime};
use crate::fixture::Fixture;

async fn check_extension_update(address: Ipv4Addr, api: &str) {
    let mut fixture = Fixture::start(address, api).await;
    let mut fixed = vec![
        runtime(),
        listener_with_extension("first", fixture.gateway, "first", "limit"),
        route("first", "0", "blue"),
    ];
    fixed.extend(fixture.backend("blue"));
    // The existing listener keeps serving until its replacement has the extension config.
    fixture.apply(&[&fixed[..], &[extension("limit", 418)]].concat());
    fixture
        .wait_for_response(fixture.gateway, |response| {
            assert!([200, 418].contains(&response.status), "{api}: {response:?}");
            response.status == 418
        })
        .await;
    fixture.wait_for_ack().await;
    let mut client = Client::connect(fixture.gateway)
        .await
        .expect("failed to connect");
    for status in [429, 503, 418] {
        fixture.apply(&[&fixed[..], &[extension("limit", status)]].concat());
        fixture.wait_for_ack().await;
        // Reusing the connection proves that the listener was not replaced.
        let response = client.get("gateway", "/").await.expect("request failed");
        assert_eq!(u32::from(response.status), status, "{api}");
    }
    fixture.apply(&[
        runtime(),
        crate::config::listener("first", fixture.gateway, "first"),
        route("first", "0", "blue"),
        fixture.backend("blue")[0].clone(),
        fixture.backend("blue")[1].clone(),
    ]);
    fixture
        .wait_for_response(fixture.gateway, |response| response.status == 200)
        .await;
    fixture.wait_for_ack().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_extension_update_keeps_listener_delta() {
    check_extension_update(Ipv4Addr::new(127, 0, 0, 74), "DELTA_GRPC").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_extension_update_keeps_listener_sotw() {
    check_extension_update(Ipv4Addr::new(127, 0, 0, 75), "GRPC").await;
}
