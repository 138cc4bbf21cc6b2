//! The filters of a MeshHTTPRoute on a sidecar.

use super::app::{App, wait_until};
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
    wait_until("the copy arrives", || green.count("GET /?copy=1 ") == 1);
}
