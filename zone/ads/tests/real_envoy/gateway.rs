//! Tests of gateway startup, changes under load and NACKs.

use std::net::Ipv4Addr;

use tokio::sync::watch;
use tokio::time::Instant;

use torii_ads::ProxyStatus;
use torii_core::Revision;
use torii_render::TypeUrl;
use torii_testing::{Client, Response};

use crate::config::{
    TypedResource, cluster, cluster_without_source, dns_cluster, health_checked_cluster,
    invalid_route, route,
};
use crate::fixture::{Fixture, Load, key};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_gateway_starts_and_applies_header_change() {
    let mut fixture = Fixture::start(Ipv4Addr::new(127, 0, 0, 61), "DELTA_GRPC").await;
    fixture
        .wait_for_response(fixture.gateway, |response| {
            response.status == 200 && response.body == "blue" && response.header("x-version") == "0"
        })
        .await;
    let status = fixture
        .status_table
        .get(&key())
        .expect("proxy has a status");
    assert!(status.connected);
    assert!(
        status.envoy_version.starts_with("1."),
        "{:?}",
        status.envoy_version
    );
    fixture.apply(&fixture.two_routes("blue", "1", "blue"));
    let status = fixture.wait_for_ack().await;
    assert_eq!(status.rejections, []);
    let mut client = Client::connect(fixture.gateway)
        .await
        .expect("failed to connect");
    let response = client.get("gateway", "/").await.expect("request failed");
    assert_eq!(
        (response.status, response.header("x-version")),
        (200, "1"),
        "an acknowledged revision must be served"
    );
}

/// The log directory may be missing on some hosts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_service_is_reachable_when_health_check_log_is_unwritable() {
    let mut fixture = Fixture::start(Ipv4Addr::new(127, 0, 0, 79), "DELTA_GRPC").await;
    let mut resources = fixture.two_routes("green", "1", "blue");
    let [_, endpoints] = fixture.backend("green");
    resources.extend([health_checked_cluster("green", "/nowhere/log"), endpoints]);
    fixture.apply(&resources);
    fixture
        .wait_for_response(fixture.gateway, |response| response.body == "green")
        .await;
    let rejected = |status: &ProxyStatus| status.rejections.len() == 1;
    let status = fixture.wait_for_status(rejected).await;
    let message = &status.rejections[0].message;
    assert!(message.contains("unable to open file"), "{message}");
}

/// Asserts that all responses are 200, that header and body come from the same change, and that
/// changes never go backward.
fn assert_consistent(responses: &[Response]) {
    let failed: Vec<_> = responses
        .iter()
        .filter(|response| response.status != 200)
        .collect();
    assert_eq!(failed, Vec::<&Response>::new());
    let mut last = 0;
    for response in responses {
        let change: u32 = response
            .header("x-version")
            .parse()
            .expect("x-version is a number");
        assert_eq!(response.body, backend_for(change), "change {change}");
        assert!(change >= last, "went back from change {last} to {change}");
        last = change;
    }
}

/// Returns the backend of a change. It alternates, so each change adds one cluster and removes the
/// other.
fn backend_for(change: u32) -> &'static str {
    if change.is_multiple_of(2) {
        "blue"
    } else {
        "green"
    }
}

impl Fixture {
    fn resources_for(&self, change: u32) -> Vec<TypedResource> {
        let name = backend_for(change);
        let mut resources = self.listeners();
        resources.extend([
            route("first", &change.to_string(), name),
            route("second", "0", name),
        ]);
        resources.extend(self.backend(name));
        resources
    }
}

async fn backend_changes_under_load(address: Ipv4Addr, api: &str) {
    let mut fixture = Fixture::start(address, api).await;
    fixture
        .wait_for_response(fixture.gateway, |response| response.body == "blue")
        .await;
    let load = Load::start(fixture.gateway);
    let mut latencies = Vec::new();
    for change in 1..=40 {
        let since = Instant::now();
        fixture.apply(&fixture.resources_for(change));
        fixture
            .wait_for_status(|status| status.sent == Revision(fixture.revision))
            .await;
        latencies.push(since.elapsed());
        load.wait_for_more(if change % 4 == 0 { 25 } else { 3 })
            .await;
    }
    fixture.wait_for_ack().await;
    load.wait_for_more(25).await;
    let responses = load.finish().await;
    latencies.sort();
    println!(
        "{api}: {} responses during 40 changes; time until fully sent: median {:?}, max {:?}",
        responses.len(),
        latencies[20],
        latencies[39]
    );
    assert_consistent(&responses);
    assert_eq!(
        responses
            .last()
            .map(|response| response.header("x-version")),
        Some("40")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_backend_changes_under_load_are_hitless_delta() {
    backend_changes_under_load(Ipv4Addr::new(127, 0, 0, 62), "DELTA_GRPC").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_backend_changes_under_load_are_hitless_sotw() {
    backend_changes_under_load(Ipv4Addr::new(127, 0, 0, 68), "GRPC").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_change_while_disconnected_is_applied_after_reconnect() {
    let mut fixture = Fixture::start(Ipv4Addr::new(127, 0, 0, 69), "DELTA_GRPC").await;
    let load = Load::start(fixture.gateway);
    for change in 1..=3 {
        // Dropping the old sender closes the stream, so the next stream starts with a different
        // configuration.
        *fixture.proxy.sender() = watch::Sender::new(None);
        fixture
            .wait_for_status(|status| !status.connected || status.acknowledged == Revision::ZERO)
            .await;
        fixture.apply(&fixture.resources_for(change));
        fixture.wait_for_ack().await;
        load.wait_for_more(20).await;
    }
    let responses = load.finish().await;
    assert_consistent(&responses);
    assert_eq!(
        responses
            .last()
            .map(|response| response.header("x-version")),
        Some("3")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_rejected_route_is_reported_and_does_not_block_others() {
    let mut fixture = Fixture::start(Ipv4Addr::new(127, 0, 0, 63), "DELTA_GRPC").await;
    let mut resources = fixture.listeners();
    resources.extend([invalid_route("first"), route("second", "moved", "blue")]);
    resources.extend(fixture.backend("blue"));
    fixture.apply(&resources);
    let status = fixture
        .wait_for_status(|status| !status.pending && !status.rejections.is_empty())
        .await;
    println!("Envoy's error detail: {}", status.rejections[0].message);
    assert_eq!(status.rejections.len(), 1);
    assert_eq!(
        (
            status.rejections[0].type_url,
            status.rejections[0].resource.as_str()
        ),
        (TypeUrl::Route, "first")
    );
    assert!(
        status.rejections[0]
            .message
            .to_lowercase()
            .contains("status"),
        "{}",
        status.rejections[0].message
    );
    assert_eq!(
        (status.sent, status.acknowledged),
        (Revision(2), Revision(1))
    );
    fixture
        .wait_for_response(fixture.second, |response| {
            response.header("x-version") == "moved"
        })
        .await;
    fixture
        .wait_for_response(fixture.gateway, |response| {
            response.header("x-version") == "0" && response.body == "blue"
        })
        .await;
    fixture.apply(&fixture.two_routes("blue", "fixed", "blue"));
    assert_eq!(fixture.wait_for_ack().await.rejections, []);
    fixture
        .wait_for_response(fixture.gateway, |response| {
            response.header("x-version") == "fixed"
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_rejected_clusters_affect_only_their_own_routes() {
    let mut fixture = Fixture::start(Ipv4Addr::new(127, 0, 0, 64), "DELTA_GRPC").await;
    // Envoy fails to parse one cluster, which rejects the whole response, and rejects the other by
    // name.
    let mut resources = fixture.two_routes("green", "1", "unreadable");
    resources.extend(fixture.backend("green"));
    resources.extend([cluster("unreadable", 0), cluster_without_source("nameless")]);
    fixture.apply(&resources);
    let status = fixture
        .wait_for_status(|status| !status.pending && !status.rejections.is_empty())
        .await;
    let rejected: Vec<_> = status
        .rejections
        .iter()
        .map(|rejection| (rejection.type_url, rejection.resource.as_str()))
        .collect();
    println!(
        "Envoy's error details: {:?}",
        status
            .rejections
            .iter()
            .map(|rejection| &rejection.message)
            .collect::<Vec<_>>()
    );
    assert_eq!(
        rejected,
        [
            (TypeUrl::Cluster, "nameless"),
            (TypeUrl::Cluster, "unreadable")
        ]
    );
    fixture
        .wait_for_response(fixture.gateway, |response| {
            response.body == "green" && response.header("x-version") == "1"
        })
        .await;
    fixture
        .wait_for_response(fixture.second, |response| response.status == 503)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_cluster_waiting_for_dns_does_not_delay_others() {
    let mut fixture = Fixture::start(Ipv4Addr::new(127, 0, 0, 65), "DELTA_GRPC").await;
    let mut resources = fixture.two_routes("green", "1", "slow");
    resources.extend(fixture.backend("green"));
    resources.push(dns_cluster("slow", "no-such-host.invalid"));
    fixture.apply(&resources);
    fixture
        .wait_for_response(fixture.gateway, |response| {
            response.body == "green" && response.header("x-version") == "1"
        })
        .await;
    fixture
        .wait_for_response(fixture.second, |response| response.status == 503)
        .await;
    fixture.wait_for_ack().await;
}
