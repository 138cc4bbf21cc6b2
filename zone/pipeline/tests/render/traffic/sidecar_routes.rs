//! The filters of a MeshHTTPRoute on a sidecar.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use torii_testing::eventually_blocking;

use super::app::App;
use super::network::Network;
use super::{client, instance};

const ROUTE: &str = "type: MeshHTTPRoute
name: r
spec:
  to:
  - targetRef: {kind: MeshService, name: blue}
    rules:
    - matches: [{path: {type: PathPrefix, value: /old}}]
      default:
        filters:
        - type: RequestRedirect
          requestRedirect: {statusCode: 301, path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}
    - matches: [{path: {type: PathPrefix, value: /api}, headers: [{type: Absent, name: x-stable}]}]
      default:
        filters:
        - type: URLRewrite
          urlRewrite: {hostname: inner.test, path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}
        - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-share, value: 100%}]}}
        backendRefs: [{kind: MeshService, name: green}]
    - matches: [{queryParams: [{type: RegularExpression, name: copy, value: '[0-9]+'}]}]
      default:
        filters: [{type: RequestMirror, requestMirror: {backendRef: {kind: MeshService, name: green}}}]";

#[test]
#[ignore = "needs Envoy"]
fn sidecar_redirects_rewrites_and_mirrors() {
    const PORT: u16 = 8081;
    let mut network = Network::new();
    let [blue, green] = [7000, 7010].map(|port| App::start(network.address(port)));
    let zone = network.zone(
        "east",
        &[
            &client("default", "web", PORT, "kuma.io/service: blue"),
            &instance("blue", "blue", 7000, ""),
            &instance("green", "green", 7010, ""),
            ROUTE,
        ],
    );
    network.start(&zone, "web", "web");

    let response = network.send(PORT, "GET /old/a?x=1", &[]);
    assert!(response.starts_with("HTTP/1.1 301"), "{response}");
    assert!(
        response.contains("location: http://example.com/new/a?x=1\r\n"),
        "{response}"
    );
    for (path, received) in [("/api", "/v2"), ("/x/../api/a?b", "/v2/a?b")] {
        assert_eq!(network.status(PORT, &format!("GET {path}"), &[]), 200);
        assert_eq!(green.count(&format!("GET {received} ")), 1, "{path}");
    }
    assert_eq!(green.count("host: inner.test"), 2);
    assert_eq!(green.count("x-share: 100%\r\n"), 2);
    for (path, headers) in [
        ("/apiv2", &[][..]),
        ("/api", &["x-stable: 1"]),
        ("/?copy=1", &[]),
    ] {
        assert_eq!(network.status(PORT, &format!("GET {path}"), headers), 200);
        assert_eq!(blue.count(&format!("GET {path} ")), 1, "{path}");
    }
    eventually_blocking("the copy arrives", || green.count("GET /?copy=1 ") == 1);
}

#[test]
#[ignore = "needs Envoy"]
fn sidecar_sends_nothing_to_backends_whose_weights_are_all_zero() {
    let route = |kind: &str, service: &str, matches: &str| {
        let backends = format!("backendRefs: [{{kind: MeshService, name: {service}, weight: 0}}]");
        format!(
            "type: {kind}\nname: r\nspec: {{to: [{{targetRef: {{kind: MeshService, name: {service}}}, \
             rules: [{{{matches}default: {{{backends}}}}}]}}]}}"
        )
    };
    let api = "matches: [{path: {type: PathPrefix, value: /api}}], ";
    let mut network = Network::new();
    let [blue, green] = [7000, 7010].map(|port| App::start(network.address(port)));
    let zone = network.zone(
        "east",
        &[
            &client("default", "web", 8081, "kuma.io/service: blue"),
            &client("default", "job", 8082, "kuma.io/service: green"),
            &instance("blue", "blue", 7000, ""),
            &instance("green", "green", 7010, ""),
            &route("MeshHTTPRoute", "blue", api),
            &route("MeshTCPRoute", "green", ""),
        ],
    );
    network.start(&zone, "web", "web");
    network.start(&zone, "job", "job");

    assert_eq!(network.status(8081, "GET /api/a", &[]), 500);
    assert_eq!(network.status(8081, "GET /other", &[]), 200);
    let mut stream = TcpStream::connect(network.address(8082)).unwrap();
    let timeout = Some(Duration::from_secs(60));
    stream.set_read_timeout(timeout).unwrap();
    // The sidecar may reset the connection before or after the request.
    let sent = stream.write_all(b"GET /api/a HTTP/1.1\r\nhost: a\r\n\r\n");
    match sent.and_then(|()| stream.read(&mut [0])) {
        Ok(bytes) => assert_eq!(bytes, 0),
        Err(error) => assert_ne!(error.kind(), std::io::ErrorKind::WouldBlock),
    }
    assert_eq!([&blue, &green].map(|app| app.count("GET /api")), [0, 0]);
}
