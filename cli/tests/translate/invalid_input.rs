//! Tests invalid input. The command must exit with code 1, print nothing on standard output, and
//! print the reason on standard error.

use crate::{PROXY, RESOURCES, stderr, translate};

fn assert_rejected(arguments: &[&str], input: &str, reason: &str) {
    let output = translate(arguments, input);
    let message = stderr(&output);
    assert_eq!(output.status.code(), Some(1), "{message}");
    assert!(output.stdout.is_empty(), "{message}");
    assert!(
        message.starts_with("error: ") && message.contains(reason),
        "{message}"
    );
}

#[test]
fn rejects_document_that_fails_validation() {
    let documents = RESOURCES.replace("protocol: HTTP\n", "protocol: UDP\n");
    assert_rejected(
        &["-f", "-", "--proxy", PROXY],
        &documents,
        "MeshGateway default/edge",
    );
    let documents = RESOURCES.replace(
        "port: 8080\n      protocol: HTTP",
        "port: 99999\n      protocol: HTTP",
    );
    assert_rejected(
        &["-f", "-", "--proxy", PROXY],
        &documents,
        "conf.listeners[0].port",
    );
}

#[test]
fn rejects_unknown_kind_or_field() {
    let documents = format!("{RESOURCES}---\ntype: Nothing\nname: a\n");
    assert_rejected(&["-f", "-", "--proxy", PROXY], &documents, "Nothing");
    let documents = RESOURCES.replace("address: 10.0.0.2", "adress: 10.0.0.2");
    assert_rejected(&["-f", "-", "--proxy", PROXY], &documents, "adress");
}

#[test]
fn rejects_invalid_yaml_missing_file_and_empty_input() {
    assert_rejected(&["-f", "-", "--proxy", PROXY], "a: [", "standard input");
    assert_rejected(&["-f", "-", "--proxy", PROXY], "# nothing\n", "no document");
    assert_rejected(
        &["-f", "/nowhere/a.yaml", "--proxy", PROXY],
        "",
        "/nowhere/a.yaml",
    );
}

#[test]
fn rejects_proxy_missing_from_documents() {
    assert_rejected(
        &["-f", "-", "--proxy", "default/missing"],
        RESOURCES,
        "Dataplane default/missing",
    );
}

#[test]
fn rejects_dataplane_labeled_with_another_zone() {
    let documents = RESOURCES.replace(
        "name: app-1\n",
        "name: app-1\nlabels: {kuma.io/zone: west}\n",
    );
    assert_rejected(
        &["-f", "-", "--proxy", PROXY, "--zone", "east"],
        &documents,
        "kuma.io/zone",
    );
}

#[test]
fn rejects_unsupported_kuma_traffic_policy() {
    let documents =
        format!("{RESOURCES}---\ntype: MeshTimeout\nmesh: default\nname: a\nspec: {{}}\n");
    assert_rejected(&["-f", "-", "--proxy", PROXY], &documents, "MeshTimeout");
}

#[test]
fn rejects_malicious_yaml() {
    let deep = format!("type: Mesh\nname: a\nmtls: {}", "[".repeat(50_000));
    let mut bomb = "type: Mesh\nname: a\nx0: &x0 [a, a, a, a, a, a, a, a, a]\n".to_owned();
    for i in 1..20 {
        let alias = format!("*x{}", i - 1);
        bomb += &format!("x{i}: &x{i} [{}]\n", [&*alias; 9].join(", "));
    }
    for text in [
        &*deep,
        &bomb,
        "type: Mesh\nname: \0\n",
        "\u{feff}%",
        "{}",
        "- a",
    ] {
        let input = format!("{RESOURCES}---\n{text}\n");
        assert_rejected(&["-f", "-", "--proxy", PROXY], &input, "standard input");
    }
}
