//! Tests that adding and removing hosts with scoped routes does not affect other hosts.

use std::net::{Ipv4Addr, SocketAddr};

use torii_render::{ScopedListeners, ScopedRouteTables, XdsResource, XdsSnapshot};
use torii_testing::{Client, Response};

use crate::config::{TypedResource, hosts, listener, route, runtime, scope, scoped_listener};
use crate::fixture::{Fixture, Load};

/// Builds a host with its own route configuration, which routes to `backend` and sets `x-version`
/// to `header`.
fn host(name: &str, header: &str, backend: &str) -> [TypedResource; 2] {
    [scope(name), route(name, header, backend)]
}

async fn get(addr: SocketAddr, host: &str) -> Response {
    let mut client = Client::connect(addr).await.expect("failed to connect");
    client.get(host, "/").await.expect("request failed")
}

async fn check_host_churn(address: Ipv4Addr, api: &str) {
    let mut fixture = Fixture::start(address, api).await;
    let mut fixed = vec![runtime(), scoped_listener("scoped", fixture.gateway)];
    fixed.extend(fixture.backend("blue"));
    let green = fixture.backend("green");
    fixture.apply(&[&fixed[..], &host("one", "0", "blue")].concat());
    fixture.wait_for_ack().await;
    let load = Load::for_host(fixture.gateway, "one");
    for change in 1..=10 {
        let header = change.to_string();
        let one = host("one", &header, "blue");
        // This host has a cluster that no other host uses.
        let two = host("two", &header, "green");
        fixture.apply(&[&fixed[..], &one, &two, &green].concat());
        fixture.wait_for_ack().await;
        let response = get(fixture.gateway, "two:80").await;
        assert_eq!(
            (response.status, response.header("x-version")),
            (200, &*header),
            "{api}"
        );
        fixture.apply(&[&fixed[..], &one].concat());
        fixture.wait_for_ack().await;
        assert_eq!(get(fixture.gateway, "two").await.status, 404, "{api}");
        load.wait_for_more(3).await;
    }
    let responses = load.finish().await;
    assert!(responses.iter().all(|response| response.status == 200));
    assert_eq!(
        responses
            .last()
            .expect("at least one response")
            .header("x-version"),
        "10"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_scoped_hosts_are_added_and_removed_delta() {
    check_host_churn(Ipv4Addr::new(127, 0, 0, 70), "DELTA_GRPC").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_scoped_hosts_are_added_and_removed_sotw() {
    check_host_churn(Ipv4Addr::new(127, 0, 0, 71), "GRPC").await;
}

async fn check_listener_churn(address: Ipv4Addr, api: &str) {
    let mut fixture = Fixture::start(address, api).await;
    let blue = fixture.backend("blue");
    let first = [runtime(), scoped_listener("scoped", fixture.gateway)];
    let second = [scoped_listener("other", fixture.second)];
    for round in 0..5 {
        let one = host("one", &round.to_string(), "blue");
        fixture.apply(&[&first[..], &one, &blue].concat());
        fixture.wait_for_ack().await;
        assert_eq!(
            get(fixture.gateway, "one").await.status,
            200,
            "{api} {round}"
        );
        // Envoy closes a listener's sockets shortly after it ACKs the removal.
        while Client::connect(fixture.second).await.is_ok() {
            tokio::task::yield_now().await;
        }
        // The first response must succeed, because the listener must not accept connections before
        // it has its routes.
        let two = host("two", "0", "blue");
        fixture.apply(&[&first[..], &second, &one, &two, &blue].concat());
        let response = loop {
            if let Ok(mut client) = Client::connect(fixture.second).await {
                break client.get("two", "/").await.expect("request failed");
            }
            tokio::task::yield_now().await;
        };
        assert_eq!(response.status, 200, "{api} {round}");
        fixture.apply(&[&[runtime()][..], &blue].concat());
        fixture.wait_for_ack().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_scoped_listeners_are_added_and_removed_delta() {
    check_listener_churn(Ipv4Addr::new(127, 0, 0, 72), "DELTA_GRPC").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_scoped_listeners_are_added_and_removed_sotw() {
    check_listener_churn(Ipv4Addr::new(127, 0, 0, 73), "GRPC").await;
}

/// Converts resources to scoped routes with one route configuration per host, as the zone does for
/// gateways.
fn to_scoped(
    resources: &[TypedResource],
    tables: &mut ScopedRouteTables,
    listeners: &mut ScopedListeners,
) -> Vec<TypedResource> {
    let mut snapshot = XdsSnapshot::new();
    for (type_url, resource) in resources {
        snapshot.insert(*type_url, resource.clone());
    }
    let snapshot = tables.convert(&snapshot, listeners);
    let snapshot = snapshot
        .iter()
        .map(|(type_url, resource)| (type_url, XdsResource::clone(resource)));
    snapshot.collect()
}

async fn check_host_moves(address: Ipv4Addr, api: &str) {
    let mut fixture = Fixture::start(address, api).await;
    let mut tables = ScopedRouteTables::default();
    let mut listeners = ScopedListeners::default();
    let mut fixed = vec![runtime(), listener("edge", fixture.gateway, "edge:*")];
    fixed.extend(fixture.backend("blue"));
    let common = ("*.example.com", "0", "blue");
    let one = ("one.example.com", "1", "green");
    // Enough other hosts for the listener to use scoped routes.
    let names: Vec<_> = (0..50).map(|n| format!("host-{n}.test")).collect();
    let others = names.iter().map(|name| (name.as_str(), "0", "blue"));
    let mut all: Vec<_> = others.chain([common]).collect();
    let alone = [&fixed[..], &[hosts("edge:*", &all)]].concat();
    all.push(one);
    let both = [
        &fixed[..],
        &fixture.backend("green"),
        &[hosts("edge:*", &all)],
    ]
    .concat();
    fixture.apply(&to_scoped(&alone, &mut tables, &mut listeners));
    fixture.wait_for_ack().await;
    let load = Load::for_host(fixture.gateway, "one.example.com");
    for _ in 0..10 {
        fixture.apply(&to_scoped(&both, &mut tables, &mut listeners));
        fixture.wait_for_ack().await;
        for host in ["one.example.com", "One.Example.com:80"] {
            let response = get(fixture.gateway, host).await;
            assert_eq!(
                (response.status, &*response.body),
                (200, "green"),
                "{api} {host}"
            );
        }
        for host in ["two.example.com", "TWO.example.com", "two.example.com:8080"] {
            let response = get(fixture.gateway, host).await;
            assert_eq!(
                (response.status, &*response.body),
                (200, "blue"),
                "{api} {host}"
            );
        }
        assert_eq!(
            get(fixture.gateway, "example.org").await.status,
            404,
            "{api}"
        );
        // The gateway listens on IPv4, but a load balancer in front of it may have IPv6 clients.
        let mut balancer = Client::connect(fixture.gateway)
            .await
            .expect("failed to connect");
        for (host, body) in [("one.example.com", "green"), ("two.example.com", "blue")] {
            let request = hyper::Request::get("/")
                .header("host", host)
                .header("x-forwarded-for", "2001:db8::1");
            let response = balancer.send(request, "").await;
            assert_eq!(response.expect("request failed").body, body, "{api} {host}");
        }
        fixture.apply(&to_scoped(&alone, &mut tables, &mut listeners));
        fixture.wait_for_ack().await;
        load.wait_for_more(3).await;
    }
    let responses = load.finish().await;
    let failed = responses.iter().filter(|response| response.status != 200);
    assert_eq!(failed.collect::<Vec<_>>(), Vec::<&Response>::new(), "{api}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_host_moves_to_own_route_config_without_errors_delta() {
    check_host_moves(Ipv4Addr::new(127, 0, 0, 76), "DELTA_GRPC").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_host_moves_to_own_route_config_without_errors_sotw() {
    check_host_moves(Ipv4Addr::new(127, 0, 0, 77), "GRPC").await;
}
