//! Client headers, mirroring and fault injection at a gateway.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use torii_testing::eventually_blocking;

use super::app::App;
use super::network::Network;
use super::{gateway_with_rule, instance, to_service};

/// Starts a gateway in front of an application without a sidecar.
fn start(others: &[&str]) -> (Network, App) {
    let mut network = Network::new();
    let app = App::start(network.address(7000));
    let gateway = gateway_with_rule(&to_service("app"));
    let instance = instance("app", "app", 7000, "");
    let zone = network.zone("", &[&[&*gateway, &*instance], others].concat());
    network.start(&zone, "gw", "gw");
    (network, app)
}

const RETRY_HEADERS: [&str; 2] = ["x-envoy-retry-on: 5xx", "x-envoy-max-retries: 3"];

#[test]
#[ignore = "needs Envoy"]
fn client_with_private_address_cannot_force_retries() {
    let (network, app) = start(&[]);
    assert_eq!(network.status(8080, "POST /503", &RETRY_HEADERS), 503);
    assert_eq!(app.count("POST"), 1);
}

#[test]
#[ignore = "needs Envoy"]
fn client_in_trusted_range_can_request_retries() {
    let (network, app) = start(&["type: ProxyTemplate
name: trust
selectors: [{match: {kuma.io/service: gw}}]
conf:
  imports: [gateway-proxy]
  modifications:
  - networkFilter:
      operation: patch
      match: {name: envoy.filters.network.http_connection_manager}
      value: |
        name: envoy.filters.network.http_connection_manager
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          internalAddressConfig:
            cidrRanges: [{addressPrefix: 127.0.0.0, prefixLen: 8}]
"]);
    assert_eq!(network.status(8080, "POST /503", &RETRY_HEADERS), 503);
    assert_eq!(app.count("POST"), 4);
}

#[test]
#[ignore = "needs Envoy"]
fn http2_request_with_one_header_per_cookie_is_forwarded() {
    const HEADERS: u8 = 1;
    const RST_STREAM: u8 = 3;
    const GOAWAY: u8 = 7;
    let (network, app) = start(&[]);
    // HPACK for GET, http, / and the authority `a`, followed by literal cookies.
    let mut block = vec![0x82, 0x86, 0x84, 0x01, 1, b'a'];
    for n in 0..180 {
        block.extend([0x0f, 0x11, 6]);
        block.extend(format!("c{n:03}=1").bytes());
    }
    let length = u32::try_from(block.len()).unwrap().to_be_bytes();
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    let request = [
        &preface[..],
        &length[1..],
        &[HEADERS, 5, 0, 0, 0, 1],
        &block,
    ]
    .concat();
    let mut stream = TcpStream::connect(network.address(8080)).unwrap();
    stream.write_all(&request).unwrap();
    let mut frame = [0; 9];
    while ![HEADERS, RST_STREAM, GOAWAY].contains(&frame[3]) {
        stream.read_exact(&mut frame).unwrap();
        let mut payload = vec![0; usize::from(u16::from_be_bytes([frame[1], frame[2]]))];
        stream.read_exact(&mut payload).unwrap();
    }
    assert_eq!((frame[3], app.count("c179=1")), (HEADERS, 1));
}

#[test]
#[ignore = "needs Envoy"]
fn mirror_samples_requests_of_every_weighted_backend() {
    let mut network = Network::new();
    let [a, b, mirror] = [7000, 7002, 7004].map(|port| App::start(network.address(port)));
    let gateway = gateway_with_rule(
        "backends: [{weight: 50, destination: {kuma.io/service: a}}, {weight: 50, destination: {kuma.io/service: b}}], \
         filters: [{mirror: {percentage: 50, backend: {destination: {kuma.io/service: mirror}}}}]",
    );
    let instances = [("a", 7000), ("b", 7002), ("mirror", 7004)]
        .map(|(name, port)| instance(name, name, port, ""));
    let zone = network.zone("", &[&gateway, &instances.join("\n---\n")]);
    network.start(&zone, "gw", "gw");
    let requests: Vec<_> = (0..400).map(|n| format!("GET /{n:03}")).collect();
    for request in &requests {
        assert_eq!(network.status(8080, request, &[]), 200);
    }
    // Each backend's share is 100 ± 9.
    eventually_blocking("both backends are sampled", || {
        [&a, &b].into_iter().all(|backend| {
            let mirrored = requests
                .iter()
                .filter(|request| backend.count(request) + mirror.count(request) == 2);
            (45..=155).contains(&mirrored.count())
        })
    });
}

#[test]
#[ignore = "needs Envoy"]
fn fault_is_injected_once_between_gateway_and_sidecar() {
    let fault = |name: &str, tags: &str, status: u16| {
        format!(
            "type: FaultInjection
name: {name}
sources: [{{match: {{kuma.io/service: gw}}}}]
destinations: [{{match: {{kuma.io/service: app, kuma.io/protocol: http, {tags}}}}}]
conf: {{abort: {{httpStatus: {status}, percentage: 50}}}}"
        )
    };
    let mut network = Network::new();
    let app = App::start(network.address(7001));
    let zone = network.zone(
        "",
        &[
            &gateway_with_rule(&to_service("app")),
            &instance("app", "app", 7000, "version: v1"),
            &fault("all", "", 418),
            // The route does not name the version, so only the sidecar can apply this one.
            &fault("v1", "version: v1", 409),
        ],
    );
    network.start(&zone, "app", "app");
    network.start(&zone, "gw", "gw");
    let statuses: Vec<_> = (0..1600)
        .map(|_| network.status(8080, "GET /", &[]))
        .collect();
    let count = |status| statuses.iter().filter(|other| **other == status).count();
    // 800 ± 20 and 400 ± 17. With a second injection, 200 requests would pass.
    assert!((680..=920).contains(&count(418)), "{}", count(418));
    assert!((300..=500).contains(&count(200)), "{}", count(200));
    assert_eq!(app.count("torii.io"), 0);
}
