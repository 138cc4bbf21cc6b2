//! Failover of plain Services between the real Envoys of one Gateway in several zones.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use super::app::App;
use super::network::{Network, render};
use crate::failover::{MESH, gateway, global, offer, policy, route};
use crate::gateway_api_updates::service;

/// Starts the proxy of a zone, with the URI `torii://gateway/IDENTITY`. All zones share an address, so
/// the zone with this `number` has the HTTP port 8000, the TCP port 8100 and the failover port 8200 plus
/// that number.
fn start(
    network: &mut Network,
    (zone, number): (&str, u16),
    identity: &str,
    zone_resources: &[String],
) {
    let [http, tcp, port] = [8000, 8100, 8200].map(|base| base + number);
    let listeners = format!(
        "{{name: http, port: {http}, protocol: HTTP}}, {{name: tcp, port: {tcp}, protocol: TCP}}"
    );
    let stream = "parentRefs: [{name: edge}], rules: [{backendRefs: [{name: greeter, port: 80}]}]";
    // Only `rogue` itself believes that it may send.
    let senders = if zone == "rogue" { zone } else { "a, b" };
    let common = [
        MESH.to_owned(),
        gateway(&listeners),
        route("app", "app", ""),
        global("TCPRoute", "greeter", stream),
        policy(
            "Gateway",
            "edge",
            &format!("port: {port}, zones: [{{from: [{senders}], to: [b, c]}}]"),
        ),
    ];
    let documents: Vec<_> = common
        .iter()
        .chain(zone_resources)
        .map(String::as_str)
        .collect();
    let rendered = render(&network.zone(zone, &documents), "default", "gw", None);
    assert!(rendered.errors.is_empty(), "{:?}", rendered.errors);
    let uris = [
        "spiffe://default/edge_ns_gateway".to_owned(),
        format!("torii://gateway/{identity}"),
    ];
    network.run(network.with_uris(&rendered.resources, &uris));
}

/// Returns the FailoverPort of the zone with this number, which claims that all is ready.
fn ready(zone: &str, number: u16) -> String {
    let services = [("app", true), ("greeter", true), ("private", true)];
    offer(zone, "$IP", 8200 + number, &services)
}

#[test]
#[ignore = "needs Envoy"]
fn unsent_requests_move_through_listed_zones_once_and_others_are_refused() {
    let mut network = Network::new();
    let app = App::start(network.address(7003));
    let greeter = TcpListener::bind(network.address(7004)).unwrap();
    thread::spawn(move || {
        for mut stream in greeter.incoming().flatten() {
            let _ = stream.write_all(b"hello");
        }
    });
    let greeting = |network: &Network, port| {
        let mut stream = TcpStream::connect(network.address(port)).unwrap();
        let timeout = Some(Duration::from_secs(60));
        stream.set_read_timeout(timeout).unwrap();
        let mut text = String::new();
        let _ = stream.read_to_string(&mut text);
        text
    };
    let working = [
        service("app", &["7003"]),
        service("greeter", &["7004"]),
        service("private", &["7003"]),
    ];
    start(&mut network, ("c", 3), "ns/edge/c", &working);
    // Nothing listens on the endpoints of `a` and `b`, which their control planes do not know. `b` could
    // pass requests on to `c`, but must not.
    let dead = [service("app", &["7002"]), ready("c", 3)];
    start(&mut network, ("b", 2), "ns/edge/b", &dead);
    let zone_resources = [
        service("app", &["7001"]),
        route("private", "private", ""),
        offer("b", "$IP", 8202, &[("app", true)]),
        ready("c", 3),
    ];
    start(&mut network, ("a", 1), "ns/edge/a", &zone_resources);

    for _ in 0..10 {
        assert_eq!(network.status(8001, "POST /app", &[]), 200);
    }
    assert_eq!(app.count("POST /app"), 10);
    assert_eq!(app.count("x-forwarded-for: "), 10);
    let hosts = network.send(19_001, "GET /clusters", &[]);
    assert!(hosts.contains(":8203::cx_total::0"), "{hosts}");
    assert_eq!(greeting(&network, 8101), "hello");

    // No route of `c` uses this Service.
    assert_eq!(network.status(8001, "POST /private", &[]), 503);
    // A zone that `c` does not list, and another Gateway in one that it does.
    let remote = [ready("c", 3)];
    start(&mut network, ("rogue", 4), "ns/edge/rogue", &remote);
    start(&mut network, ("rogue", 5), "other/edge/a", &remote);
    for number in [4, 5] {
        assert_eq!(network.status(8000 + number, "POST /app", &[]), 503);
        assert_eq!(greeting(&network, 8100 + number), "");
    }
    assert_eq!(app.count("POST"), 10);
}

#[test]
#[ignore = "needs Envoy"]
fn zone_keeps_requests_while_one_endpoint_works_and_verifies_zone_of_port() {
    let mut network = Network::new();
    let [local, remote] = [7000, 7003].map(|port| App::start(network.address(port)));
    let working = [service("app", &["7003"])];
    start(&mut network, ("c", 3), "ns/edge/c", &working);
    let zone_resources = [service("app", &["7000", "7001"]), ready("c", 3)];
    start(&mut network, ("a", 1), "ns/edge/a", &zone_resources);
    for _ in 0..30 {
        assert_eq!(network.status(8001, "POST /app", &[]), 200);
    }
    assert_eq!((local.count("POST"), remote.count("POST")), (30, 0));

    // The address that `c` names leads to a zone that is not listed.
    start(&mut network, ("c", 4), "ns/edge/unlisted", &working);
    start(&mut network, ("a", 2), "ns/edge/a", &[ready("c", 4)]);
    assert_eq!(network.status(8002, "POST /app", &[]), 503);
    assert_eq!(remote.count("POST"), 0);
}

#[test]
#[ignore = "needs Envoy"]
fn endpoint_that_accepts_connections_but_hangs_gets_no_request() {
    let mut network = Network::new();
    let _hung = TcpListener::bind(network.address(7000)).unwrap();
    let remote = App::start(network.address(7003));
    start(
        &mut network,
        ("c", 3),
        "ns/edge/c",
        &[service("app", &["7003"])],
    );
    let documents = [service("app", &["7000"]), ready("c", 3)];
    start(&mut network, ("a", 1), "ns/edge/a", &documents);
    assert_eq!(network.status(8001, "POST /app", &[]), 200);
    assert_eq!(remote.count("POST /app"), 1);
}
