//! Tests of the requests that `torii migrate verify` derives.

use std::collections::BTreeSet;

use super::GATEWAY;
use crate::requests::{RequestList, TestedListener, from_resources};
use crate::source::parse_export;

fn derive(documents: &[&str], is_https: bool, port: u16, host: Option<&str>) -> RequestList {
    let documents = parse_export("", &documents.join("\n---\n"), "").unwrap();
    let listener = TestedListener {
        is_https,
        ports: [port; 2],
        host,
    };
    from_resources(&documents, &listener)
}

#[test]
fn requests_satisfy_matches_and_are_safe() {
    let routes = r"
type: MeshHTTPRoute
name: new
spec:
  to:
    - targetRef: {kind: Mesh}
      hostnames: [shop.example.com]
      rules:
        - matches:
            - path: {type: RegularExpression, value: '^/v\d{2}/(cart|order)s?$'}
              queryParams: [{type: Exact, name: q, value: a b}]
              headers: [{type: Present, name: x-a}, {type: Absent, name: x-b}]
            - {method: DELETE, path: {type: Exact, value: /all}}
---
type: MeshGatewayRoute
name: old
conf: {http: {rules: [{matches: [{method: HEAD, path: {match: PREFIX, value: /api}}]}]}}";
    let list = derive(&[routes, GATEWAY], false, 8080, None);
    let requests: Vec<_> = list.requests.iter().map(ToString::to_string).collect();
    let matching = [
        "GET shop.example.com/v00/cart?q=a%20b [x-a: torii-verify]",
        "HEAD torii-verify.example.com/api",
    ];
    assert_eq!(requests[..2], matching);
    assert!(requests.contains(&"HEAD torii-verify.example.com/apitorii-verify".to_owned()));
    assert!(!requests.iter().any(|request| request.contains("/all")));
    let reason = "MeshHTTPRoute default/new: DELETE is not a safe method";
    assert_eq!(list.not_covered, [reason]);
}

#[test]
fn only_hosts_of_tested_listener_are_requested() {
    let gateway = "{type: MeshGateway, name: edge, conf: {listeners: [{port: 8080, protocol: HTTP}, {port: 443, protocol: TCP}, \
        {port: 8443, protocol: HTTPS, hostname: shop.test}, {port: 9443, protocol: HTTPS, hostname: '*.api.test'}]}}";
    let route = |hostnames: &str| {
        format!(
            "{{type: MeshGatewayRoute, name: r, conf: {{http: {{hostnames: [{hostnames}], rules: [{{matches: [{{}}]}}]}}}}}}"
        )
    };
    for (hostnames, is_https, port, host, expected) in [
        ("", true, 8443, None, &["shop.test"][..]),
        ("", true, 8443, Some("other.test"), &["shop.test"]),
        ("'*.test', other.example", true, 8443, None, &["shop.test"]),
        ("v1.api.test, shop.test", true, 9443, None, &["v1.api.test"]),
        ("", true, 9443, Some("v2.api.test"), &["v2.api.test"]),
        // Behind a load balancer.
        ("", true, 443, None, &["shop.test", "torii-verify.api.test"]),
        ("", false, 80, None, &[""]),
    ] {
        let list = derive(&[gateway, &route(hostnames)], is_https, port, host);
        let hosts: BTreeSet<_> = list.requests.iter().map(|request| &*request.host).collect();
        assert_eq!(Vec::from_iter(hosts), expected, "{hostnames} {port}");
    }
}

#[test]
fn paths_of_patches_and_sidecar_routes_are_requested() {
    let policies = r#"
type: MeshProxyPatch
name: auth
spec:
  default:
    appendModifications:
      - httpFilter:
          value: |
            '@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
            code: if path:find("^/shop/admin.*") then fetch("http://auth.test/check") end
            key: -----BEGIN KEY----- /secret -----END KEY-----
      - virtualHost: {jsonPatches: [{op: add, path: /routes/0, value: {match: {path: /internal}}}]}
---
type: MeshHTTPRoute
name: sidecars
spec: {to: [{targetRef: {kind: MeshService, name: a}, rules: [{matches: [{path: {type: Exact, value: /v2}}]}]}]}
---
{type: TrafficRoute, name: old, conf: {http: [{match: {path: {prefix: /v1}}}, {match: {path: {regex: '/v[3-4]'}}}]}}"#;
    let list = derive(&[GATEWAY, policies], false, 8080, None);
    let paths = list.requests.iter().map(|request| &*request.path);
    let named: Vec<_> = paths
        .filter(|path| !path.contains("torii-verify"))
        .collect();
    assert_eq!(named, ["/internal", "/shop/admin", "/v2", "/v1", "/v3"]);
}
