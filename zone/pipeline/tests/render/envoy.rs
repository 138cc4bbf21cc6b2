//! Checks that a real Envoy accepts the rendered configuration without deprecation warnings.

use std::path::Path;

use torii_render::XdsSnapshot;

use crate::support::{
    bootstrap, envoy, golden_index, golden_inputs, golden_resources, parse_resources,
    render_gateway_proxy, render_golden, validation_error,
};

/// Asserts that Envoy validates `snapshot` without deprecation warnings.
pub(crate) fn assert_accepted(envoy: &Path, label: &str, snapshot: &XdsSnapshot) {
    assert_eq!(
        validation_error(envoy, bootstrap(snapshot)),
        None,
        "{label}"
    );
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_all_golden_configs() {
    let envoy = envoy();
    for (name, input) in golden_inputs() {
        let index = golden_index(&input, &golden_resources(&input));
        assert_accepted(&envoy, &name, &render_golden(&input, &index).resources);
    }
}

/// Envoy must know every operator that is passed through in header values, and must accept all
/// other uses of `%`.
#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_header_values_with_operators_and_percent_signs() {
    let envoy = envoy();
    let plain = "BYTES_RECEIVED BYTES_SENT CONNECTION_ID CONNECTION_TERMINATION_DETAILS \
        DOWNSTREAM_DIRECT_LOCAL_ADDRESS DOWNSTREAM_DIRECT_LOCAL_ADDRESS_WITHOUT_PORT DOWNSTREAM_DIRECT_LOCAL_PORT \
        DOWNSTREAM_DIRECT_REMOTE_ADDRESS DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT DOWNSTREAM_DIRECT_REMOTE_PORT \
        DOWNSTREAM_LOCAL_ADDRESS DOWNSTREAM_LOCAL_ADDRESS_WITHOUT_PORT DOWNSTREAM_LOCAL_PORT DOWNSTREAM_LOCAL_SUBJECT \
        DOWNSTREAM_LOCAL_URI_SAN DOWNSTREAM_PEER_CERT DOWNSTREAM_PEER_FINGERPRINT_1 DOWNSTREAM_PEER_FINGERPRINT_256 \
        DOWNSTREAM_PEER_ISSUER DOWNSTREAM_PEER_SERIAL DOWNSTREAM_PEER_SUBJECT DOWNSTREAM_PEER_URI_SAN \
        DOWNSTREAM_REMOTE_ADDRESS DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT DOWNSTREAM_REMOTE_PORT DOWNSTREAM_TLS_CIPHER \
        DOWNSTREAM_TLS_SESSION_ID DOWNSTREAM_TLS_VERSION DOWNSTREAM_TRANSPORT_FAILURE_REASON DURATION HOSTNAME \
        PROTOCOL REQUESTED_SERVER_NAME RESPONSE_CODE RESPONSE_CODE_DETAILS RESPONSE_FLAGS ROUTE_NAME START_TIME \
        STREAM_ID UPSTREAM_CLUSTER UPSTREAM_HOST UPSTREAM_LOCAL_ADDRESS UPSTREAM_PROTOCOL UPSTREAM_REMOTE_ADDRESS \
        UPSTREAM_REMOTE_ADDRESS_WITHOUT_PORT UPSTREAM_REMOTE_PORT UPSTREAM_TRANSPORT_FAILURE_REASON \
        VIRTUAL_CLUSTER_NAME";
    let with_argument = "DYNAMIC_METADATA ENVIRONMENT FILTER_STATE QUERY_PARAM REQ RESP TRAILER";
    let operators = plain
        .split_whitespace()
        .map(|name| format!("%{name}%"))
        .chain(
            with_argument
                .split_whitespace()
                .flat_map(|name| [format!("%{name}(a)%"), format!("%{name}(a):3%")]),
        );
    let others = [
        "100%",
        "%",
        "%NO%",
        "%REQ()%",
        "%REQ(",
        "%REQ(a",
        "%REQ(a)",
        "%REQ(a):%",
        "%START_TIME(%Y)%",
        "%%",
        "%REQ(a?b)%",
    ];
    let mut filters = String::new();
    for (i, value) in operators.chain(others.map(str::to_owned)).enumerate() {
        filters += &format!("        - {{name: X-{i}, value: '{value}'}}\n");
    }
    let input = format!(
        "{GATEWAY}---\n{ROUTE}      filters:\n      - requestHeader:\n          set:\n{filters}      - responseHeader:\n          add:\n{filters}"
    )
    .replace("        - {name", "          - {name");
    let rendered = render_gateway_proxy(&golden_resources(&input), "gw");
    assert!(rendered.errors.is_empty(), "{:?}", rendered.errors);
    assert_accepted(&envoy, "operators", &rendered.resources);
}

pub(crate) const GATEWAY: &str = "type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
";
const ROUTE: &str = "type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf:
  http:
    rules:
    - matches: [{path: {match: PREFIX, value: /}}]
      backends: [{destination: {kuma.io/service: blue}}]
";

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_ipv6_gateway() {
    let envoy = envoy();
    let dataplane = "type: Dataplane
name: six
networking: {address: '::1', gateway: {type: BUILTIN, tags: {kuma.io/service: edge-gateway}}}
";
    let (all, unknown) = parse_resources(&format!("{GATEWAY}\n---\n{ROUTE}\n---\n{dataplane}"));
    assert!(unknown.is_empty());
    assert_accepted(&envoy, "ipv6", &render_gateway_proxy(&all, "six").resources);
}
