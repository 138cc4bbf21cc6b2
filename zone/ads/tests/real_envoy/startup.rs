//! Tests that backends that do not respond keep no listener closed.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};

use torii_testing::Client;

use crate::config::{endpoints, route, unanswered_check_cluster, unanswered_dns_cluster};
use crate::fixture::Fixture;

/// Starts Envoy with a DNS lookup and a health check that both outlast the test.
async fn check_start_with_silent_backends(address: Ipv4Addr, api: &str) {
    let dns_server = UdpSocket::bind((address, 0)).expect("failed to bind");
    let backend = TcpListener::bind((address, 0)).expect("failed to bind");
    let mut fixture = Fixture::unconfigured(address, api).await;
    let mut resources = fixture.two_routes("blue", "0", "unresolved");
    resources.extend([
        unanswered_dns_cluster("unresolved", dns_server.local_addr().expect("is bound")),
        unanswered_check_cluster("unchecked"),
        endpoints("unchecked", backend.local_addr().expect("is bound")),
    ]);
    fixture.apply(&resources);
    for (listener, expected) in [(fixture.gateway, 200), (fixture.second, 503)] {
        let is_first = |response: &torii_testing::Response| {
            assert_eq!(response.status, expected);
            true
        };
        fixture.wait_for_response(listener, is_first).await;
    }

    // Updates take effect while the two clusters are still warming.
    resources.extend(fixture.backend("green"));
    resources.push(route("first", "1", "green"));
    fixture.apply(&resources);
    fixture
        .wait_for_response(fixture.gateway, |response| response.body == "green")
        .await;
    let mut client = Client::connect(fixture.second).await.expect("is open");
    let response = client.get("gateway", "/").await.expect("request failed");
    assert_eq!(response.status, 503);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn listeners_open_despite_silent_backends_with_delta() {
    check_start_with_silent_backends(Ipv4Addr::new(127, 0, 0, 91), "DELTA_GRPC").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn listeners_open_despite_silent_backends_with_state_of_the_world() {
    check_start_with_silent_backends(Ipv4Addr::new(127, 0, 0, 92), "GRPC").await;
}
