//! TCPRoutes, UDPRoutes, and Services whose pods have sidecars.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use torii_testing::eventually_blocking;

use super::app::App;
use super::network::Network;
use super::{MTLS, instance};
use crate::gateway_api_updates::{gateway, route, service};

const LISTENERS: &str = "listeners: [{name: tcp, port: 5353, protocol: TCP}, {name: udp, port: 5353, protocol: UDP}, {name: idle, port: 5354, protocol: TCP}]";
const TIMEOUT: Option<Duration> = Some(Duration::from_secs(60));

pub(super) fn start(network: &mut Network, documents: &[String]) {
    let zone = network.zone("", &[&documents.join("\n---\n")]);
    network.start(&zone, "gw", "edge_ns_gateway");
}

/// Starts a server that sends its port to each client without waiting for it.
fn greet(network: &Network, port: u16) {
    let listener = TcpListener::bind(network.address(port)).unwrap();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = write!(stream, "{port}");
        }
    });
}

/// Returns the greeting, which is empty if the connection is closed.
fn greeting(network: &Network, port: u16) -> String {
    let mut stream = TcpStream::connect(network.address(port)).unwrap();
    stream.set_read_timeout(TIMEOUT).unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    text
}

/// Starts a server that returns each datagram and adds its own port to `received`.
fn echo(network: &Network, port: u16, received: &Arc<Mutex<Vec<u16>>>) {
    let socket = UdpSocket::bind(network.address(port)).unwrap();
    let received = received.clone();
    thread::spawn(move || {
        let mut buffer = vec![0; 10_000];
        while let Ok((length, peer)) = socket.recv_from(&mut buffer) {
            received.lock().unwrap().push(port);
            let _ = socket.send_to(&buffer[..length], peer);
        }
    });
}

fn send_datagram(network: &Network, datagram: &[u8]) -> UdpSocket {
    let socket = UdpSocket::bind(network.address(0)).unwrap();
    socket.set_read_timeout(TIMEOUT).unwrap();
    socket.send_to(datagram, network.address(5353)).unwrap();
    socket
}

#[test]
#[ignore = "needs Envoy"]
fn tcp_and_udp_share_port_number() {
    let mut network = Network::new();
    greet(&network, 7000);
    echo(&network, 7000, &Arc::default());
    start(
        &mut network,
        &[
            gateway(LISTENERS),
            service("dns", &["7000"]),
            route("TCPRoute", "a-first", "tcp", "", &["dns"]),
            route("TCPRoute", "b-second", "tcp", "", &["missing"]),
            route("UDPRoute", "a-first", "udp", "", &["dns"]),
            route("UDPRoute", "b-second", "udp", "", &["missing"]),
        ],
    );
    assert_eq!(greeting(&network, 5353), "7000");
    assert_eq!(greeting(&network, 5354), "", "no route");
    let socket = send_datagram(&network, &[1; 4096]);
    assert_eq!(socket.recv(&mut [0; 5000]).unwrap(), 4096);
}

#[test]
#[ignore = "needs Envoy"]
fn invalid_tcp_backend_closes_its_share() {
    let mut network = Network::new();
    greet(&network, 7000);
    greet(&network, 7001);
    start(
        &mut network,
        &[
            gateway(LISTENERS),
            service("a", &["7000"]),
            service("b", &["7001"]),
            route(
                "TCPRoute",
                "tcp",
                "tcp",
                "",
                &["a", "b, weight: 0", "x, kind: Bad"],
            ),
        ],
    );
    let mut greetings: Vec<_> = (0..60).map(|_| greeting(&network, 5353)).collect();
    greetings.sort();
    greetings.dedup();
    assert_eq!(greetings, ["", "7000"]);
}

#[test]
#[ignore = "needs Envoy"]
fn udp_sessions_follow_weights_and_unusable_share_is_dropped() {
    let mut network = Network::new();
    let received = Arc::default();
    for port in 7000..7003 {
        echo(&network, port, &received);
    }
    let backends = [
        "a, weight: 4",
        "b, weight: 3",
        "x, kind: Bad, weight: 2",
        "empty, weight: 1",
    ];
    start(
        &mut network,
        &[
            gateway(LISTENERS),
            service("a", &["7000", "7001"]),
            service("b", &["7002"]),
            service("empty", &[]),
            route("UDPRoute", "udp", "udp", "", &backends),
        ],
    );
    // Envoy's weighted round robin is exact but for its starting point.
    let _open: Vec<_> = (0..100).map(|_| send_datagram(&network, b"x")).collect();
    eventually_blocking("all datagrams are forwarded", || {
        let stats = network.send(19_000, "GET /stats?filter=sess_rx_datagrams", &[]);
        stats.contains("downstream_sess_rx_datagrams: 100")
    });
    for (port, expected) in [(7000, 20), (7001, 20), (7002, 30)] {
        let count = || {
            received
                .lock()
                .unwrap()
                .iter()
                .filter(|reached| **reached == port)
                .count()
        };
        eventually_blocking("the backend has its share", || count() >= expected - 2);
        assert!(count() <= expected + 2, "{port}: {}", count());
    }
}

#[test]
#[ignore = "needs Envoy"]
fn service_uses_mtls_only_for_endpoints_with_sidecars() {
    let mut network = Network::new();
    let apps = [7001, 7002].map(|port| App::start(network.address(port)));
    let documents = [
        format!("type: Mesh\nname: default\n{MTLS}"),
        gateway("listeners: [{name: http, port: 8080, protocol: HTTP}]"),
        instance("injected", "shop_ns_svc_80", 7000, ""),
        service("shop", &["7000, mesh: default", "7002"]),
        route("HTTPRoute", "shop", "http", "", &["shop"]),
    ];
    start(&mut network, &documents);
    let zone = network.zone("", &[&documents.join("\n---\n")]);
    network.start(&zone, "injected", "shop_ns_svc_80");
    while apps.iter().any(|app| app.count("GET /") < 2) {
        assert_eq!(network.status(8080, "GET /", &[]), 200);
        let counts = apps.iter().map(|app| app.count("GET /"));
        assert!(counts.max() < Some(60), "one endpoint gets all requests");
    }
}
