//! A table for each host: hosts come and go, and nobody else notices.

use std::net::{Ipv4Addr, SocketAddr};

use torii_render::{ScopedListeners, ScopedRouteTables, XdsResource, XdsSnapshot};

use crate::backend::{Answer, Client};
use crate::config::{One, hosts, listener, route, runtime, scope, scoped_listener};
use crate::world::{Load, World};

/// A host with its own table, which sends to `backend` and marks answers with `header`.
fn host(name: &str, header: &str, backend: &str) -> [One; 2] {
    [scope(name), route(name, header, backend)]
}

async fn ask(at: SocketAddr, host: &str) -> Answer {
    let mut client = Client::connect(at).await.expect("the gateway listens");
    client.get_of(host).await.expect("it answers")
}

async fn hosts_come_and_go(address: Ipv4Addr, api: &str) {
    let Some(mut world) = World::start(address, api).await else {
        return;
    };
    let mut fixed = vec![runtime(), scoped_listener("scoped", world.gateway)];
    fixed.extend(world.backend("blue"));
    let green = world.backend("green");
    world.apply(&[&fixed[..], &host("one", "0", "blue")].concat());
    world.acknowledged().await;
    let load = Load::of_host(world.gateway, "one");
    for change in 1..=10 {
        let header = change.to_string();
        let one = host("one", &header, "blue");
        // With a cluster that only it uses.
        let two = host("two", &header, "green");
        world.apply(&[&fixed[..], &one, &two, &green].concat());
        world.acknowledged().await;
        let answer = ask(world.gateway, "two:80").await;
        assert_eq!((answer.status, answer.version), (200, header), "{api}");
        world.apply(&[&fixed[..], &one].concat());
        world.acknowledged().await;
        assert_eq!(ask(world.gateway, "two").await.status, 404, "{api}");
        load.more(3).await;
    }
    let answers = load.end().await;
    assert!(answers.iter().all(|answer| answer.status == 200));
    assert_eq!(answers.last().expect("some").version, "10");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn e2e_hosts_with_their_own_tables_come_and_go() {
    hosts_come_and_go(Ipv4Addr::new(127, 0, 0, 70), "DELTA_GRPC").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn e2e_hosts_with_their_own_tables_come_and_go_in_the_state_of_the_world_protocol() {
    hosts_come_and_go(Ipv4Addr::new(127, 0, 0, 71), "GRPC").await;
}

async fn listeners_with_scopes_come_and_go(address: Ipv4Addr, api: &str) {
    let Some(mut world) = World::start(address, api).await else {
        return;
    };
    let blue = world.backend("blue");
    let first = [runtime(), scoped_listener("scoped", world.gateway)];
    let second = [scoped_listener("other", world.second)];
    for round in 0..5 {
        let one = host("one", &round.to_string(), "blue");
        world.apply(&[&first[..], &one, &blue].concat());
        world.acknowledged().await;
        assert_eq!(ask(world.gateway, "one").await.status, 200, "{api} {round}");
        // Envoy closes the sockets of a listener a moment after it has acknowledged that it goes.
        while Client::connect(world.second).await.is_some() {
            tokio::task::yield_now().await;
        }
        // Its first answer is one: it does not listen before it has its table.
        let two = host("two", "0", "blue");
        world.apply(&[&first[..], &second, &one, &two, &blue].concat());
        let answer = loop {
            if let Some(mut client) = Client::connect(world.second).await {
                break client.get_of("two").await.expect("it answers");
            }
            tokio::task::yield_now().await;
        };
        assert_eq!(answer.status, 200, "{api} {round}");
        world.apply(&[&[runtime()][..], &blue].concat());
        world.acknowledged().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn e2e_listeners_with_scopes_come_and_go() {
    listeners_with_scopes_come_and_go(Ipv4Addr::new(127, 0, 0, 72), "DELTA_GRPC").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn e2e_listeners_with_scopes_come_and_go_in_the_state_of_the_world_protocol() {
    listeners_with_scopes_come_and_go(Ipv4Addr::new(127, 0, 0, 73), "GRPC").await;
}

/// The same with a table for each host, as gateways get them.
fn divided(
    whole: &[One],
    tables: &mut ScopedRouteTables,
    listeners: &mut ScopedListeners,
) -> Vec<One> {
    let mut parts = XdsSnapshot::new();
    for (of, part) in whole {
        parts.insert(*of, part.clone());
    }
    let parts = tables.divide(&parts, listeners);
    let parts = parts
        .iter()
        .map(|(of, part)| (of, XdsResource::clone(part)));
    parts.collect()
}

async fn a_host_leaves_the_common_table_and_comes_back(address: Ipv4Addr, api: &str) {
    let Some(mut world) = World::start(address, api).await else {
        return;
    };
    let (mut tables, mut listeners) = (ScopedRouteTables::default(), ScopedListeners::default());
    let mut fixed = vec![runtime(), listener("edge", world.gateway, "edge:*")];
    fixed.extend(world.backend("blue"));
    let common = ("*.example.com", "0", "blue");
    let one = ("one.example.com", "1", "green");
    let alone = [&fixed[..], &[hosts("edge:*", &[common])]].concat();
    let both = [
        &fixed[..],
        &world.backend("green"),
        &[hosts("edge:*", &[common, one])],
    ]
    .concat();
    world.apply(&divided(&alone, &mut tables, &mut listeners));
    world.acknowledged().await;
    let load = Load::of_host(world.gateway, "one.example.com");
    for _ in 0..10 {
        world.apply(&divided(&both, &mut tables, &mut listeners));
        world.acknowledged().await;
        for host in ["one.example.com", "One.Example.com:80"] {
            let answer = ask(world.gateway, host).await;
            assert_eq!(
                (answer.status, &*answer.body),
                (200, "green"),
                "{api} {host}"
            );
        }
        for host in ["two.example.com", "TWO.example.com", "two.example.com:8080"] {
            let answer = ask(world.gateway, host).await;
            assert_eq!(
                (answer.status, &*answer.body),
                (200, "blue"),
                "{api} {host}"
            );
        }
        assert_eq!(ask(world.gateway, "example.org").await.status, 404, "{api}");
        // The gateway listens on IPv4, and a balancer in front of it on IPv6 too.
        let mut balancer = Client::connect(world.gateway).await.expect("it listens");
        for (host, body) in [("one.example.com", "green"), ("two.example.com", "blue")] {
            let answer = balancer.get_for("2001:db8::1", host).await;
            assert_eq!(answer.expect("it answers").body, body, "{api} {host}");
        }
        world.apply(&divided(&alone, &mut tables, &mut listeners));
        world.acknowledged().await;
        load.more(3).await;
    }
    let answers = load.end().await;
    let wrong = answers.iter().filter(|answer| answer.status != 200);
    assert_eq!(wrong.collect::<Vec<_>>(), Vec::<&Answer>::new(), "{api}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn e2e_a_host_gets_a_table_of_its_own_while_it_is_served() {
    a_host_leaves_the_common_table_and_comes_back(Ipv4Addr::new(127, 0, 0, 76), "DELTA_GRPC").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn e2e_a_host_gets_a_table_of_its_own_in_the_state_of_the_world_protocol() {
    a_host_leaves_the_common_table_and_comes_back(Ipv4Addr::new(127, 0, 0, 77), "GRPC").await;
}
