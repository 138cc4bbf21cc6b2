//! Backends of the kind `Host`.

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::{TcpListener, ToSocketAddrs as _};
use std::os::unix::net::UnixListener;
use std::sync::mpsc::channel;
use std::time::Duration;

use serde_json::Value;

use super::fixture::{HTTP, ServedGateway, gateway, request, route};

/// Returns a route for `NAME.com` to a host with these fields.
fn host_route(name: &str, fields: &str) -> Value {
    let rule = format!("{{backendRefs: [{{group: torii.io, kind: Host, {fields}}}]}}");
    route(name, &format!("{name}.com"), &[rule])
}

/// Answers one request with 200, and returns its first line.
fn answer(mut stream: impl Read + Write) -> String {
    let lines = BufReader::new(&mut stream).lines().map_while(Result::ok);
    let mut head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    stream
        .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
        .unwrap();
    head.remove(0)
}

#[test]
#[ignore = "needs Envoy"]
fn host_is_reached_at_any_address_of_its_name() {
    let addresses = ("localhost", 0).to_socket_addrs().unwrap();
    // A machine can list `::1` although it has no IPv6.
    let listeners: Vec<_> = addresses.flat_map(TcpListener::bind).collect();
    assert!(!listeners.is_empty());
    for listener in listeners {
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || answer(listener.accept().unwrap().0));
        let fields = format!("name: localhost, port: {}", address.port());
        let mut served = ServedGateway::start(&[gateway(HTTP), host_route("a", &fields)]);
        assert_eq!(
            served.exchange(&request("http://a.com/")).status,
            200,
            "{address}"
        );
    }
}

#[test]
#[ignore = "needs Envoy"]
fn unix_socket_gets_protocol_of_its_scheme() {
    for (scheme, expected) in [("", "GET / HTTP/1.1"), ("h2c://", "PRI * HTTP/2.0")] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("app.sock");
        let listener = UnixListener::bind(&path).unwrap();
        let (sender, received) = channel();
        std::thread::spawn(move || sender.send(answer(listener.accept().unwrap().0)));
        let fields = format!("name: '{scheme}unix:{}'", path.display());
        let mut served = ServedGateway::start(&[gateway(HTTP), host_route("a", &fields)]);
        served.exchange(&request("http://a.com/"));
        assert_eq!(
            received.recv_timeout(Duration::from_secs(60)).unwrap(),
            expected
        );
    }
}
