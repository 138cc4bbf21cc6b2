//! Tests of `torii explain -f` that run the binary.

#![expect(clippy::unwrap_used, reason = "tests and test helpers")]

use std::process::{Command, Output};

use serde_json::Value;

const RESOURCES: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/translate/resources.yaml"
);

fn explain(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_torii"))
        .args(["explain", "-f", RESOURCES])
        .args(arguments)
        .output()
        .unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

#[test]
fn explain_traces_request_from_listener_to_backends() {
    let output = explain(&[
        "http://any.com//x/../api?q=1",
        "-H",
        "X-User: jo",
        "--gateway",
        "edge",
    ]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    insta::assert_snapshot!(text(&output.stdout));
}

#[test]
fn json_and_yaml_output_are_equivalent() {
    let output = explain(&["http://any.com/", "-X", "POST", "-o", "json"]);
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(json["request"]["method"], "POST");
    assert_eq!(json["outcome"]["kind"], "forwarded");
    assert_eq!(
        json["route"]["chosen"]["route"],
        "MeshGatewayRoute default/all"
    );
    let output = explain(&["http://any.com/", "-X", "POST", "-o", "yaml"]);
    let yaml: Value = serde_saphyr::from_str(&text(&output.stdout)).unwrap();
    assert_eq!(yaml, json);
}

#[test]
fn offline_explain_ignores_context_and_empty_variables() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_torii"));
    command.args(["explain", "-f", RESOURCES, "http://any.com/"]);
    let variables = [("TORII_CONTEXT", "east"), ("TORII_CA_FILE", "")];
    let output = command.envs(variables).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
}

#[test]
fn exit_code_reports_whether_route_matches() {
    for (arguments, code) in [
        (&["http://any.com:8080/"][..], 0),
        (&["http://any.com/a%2Fb"], 3),
        (&["http://any.com:1/"], 3),
        (&["https://any.com/"], 3),
        (&["http://any.com/", "--proxy", "default/missing"], 1),
        (&["http://any.com/", "--mesh", "other"], 1),
        (&["http://any.com/", "--context", "east"], 2),
        (&["any.com"], 2),
    ] {
        let output = explain(arguments);
        assert_eq!(
            output.status.code(),
            Some(code),
            "{arguments:?}: {}",
            text(&output.stderr)
        );
    }
}

#[test]
fn url_without_port_names_default_port_that_has_no_listener() {
    let printed = text(&explain(&["https://any.com/"]).stdout);
    let expected = "no listener on port 443, the default for https: connection refused";
    assert!(printed.contains(expected), "{printed}");
}

const POLICIES: &str = "
{type: AuthorizationPolicy, name: office.shop, spec: {targetRefs: [{kind: MeshGateway, name: edge}], sourceIPs: {allow: [192.0.2.0/24]}}}
---
{type: AuthenticationPolicy, name: api.shop, spec: {targetRefs: [{kind: MeshGateway, name: edge}], jwt: {providers: [{issuer: 'https://id.example'}]}}}
---
{type: AuthorizationPolicy, name: admins.shop, spec: {targetRefs: [{kind: MeshGatewayRoute, name: all}], allow: [{claims: [{claim: [groups], anyOf: [admin]}]}]}}
";

#[test]
fn explain_names_policy_that_denies() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, POLICIES).unwrap();
    let path = file.path().to_str().unwrap();
    let output = explain(&["-f", path, "http://any.com/", "--client-ip", "192.0.2.7"]);
    assert_eq!(output.status.code(), Some(3), "{}", text(&output.stderr));
    insta::assert_snapshot!(text(&output.stdout));
}

/// The specification's cross-mesh gateway, and a client in another mesh without a transparent proxy.
const CROSS_MESH: &str = "
{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
---
{type: Mesh, name: other, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
---
{type: Dataplane, mesh: other, name: client, networking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: client}}],
  outbound: [{port: 33033, tags: {kuma.io/service: entry, kuma.io/mesh: default}}]}}
---
{type: Dataplane, mesh: default, name: entry-1, networking: {address: 10.0.0.2, gateway: {type: BUILTIN, tags: {kuma.io/service: entry}}}}
---
{type: MeshGateway, mesh: default, name: entry, selectors: [{match: {kuma.io/service: entry}}],
  conf: {listeners: [{port: 8080, protocol: HTTP, crossMesh: true, hostname: default.mesh}]}}
---
{type: MeshGatewayRoute, mesh: default, name: api, selectors: [{match: {kuma.io/service: entry}}], conf: {http: {rules: [
  {matches: [{path: {match: PREFIX, value: /api}}], backends: [{destination: {kuma.io/service: backend}}]}]}}}
";

#[test]
fn cross_mesh_request_is_explained_from_both_sides() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, CROSS_MESH).unwrap();
    let route = "MeshGatewayRoute default/api";
    let url = "http://localhost:33033";
    for (arguments, code, expected) in [
        (
            format!("{url}/api --from client -m other"),
            3,
            "send Host: default.mesh",
        ),
        (
            format!("{url}/api --from other/client -H host:default.mesh"),
            0,
            route,
        ),
        (
            format!("{url}/x --from other/client -H host:default.mesh"),
            3,
            "404",
        ),
        (
            format!("{url}/api --from other/client -m default"),
            2,
            "remove --mesh",
        ),
        (
            "http://default.mesh:8080/api --gateway entry".to_owned(),
            0,
            route,
        ),
        (
            "http://default.mesh:8080/api --proxy entry-1 -m default".to_owned(),
            0,
            route,
        ),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_torii"));
        command.args(["explain", "-f"]).arg(file.path());
        let output = command.args(arguments.split(' ')).output().unwrap();
        let printed = text(&output.stdout) + &text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{arguments}: {printed}");
        assert!(printed.contains(expected), "{arguments}: {printed}");
    }
}
