//! Tests of `torii translate --ir`.

use serde_json::Value;

use crate::cases::Case;
use crate::{PROXY, RESOURCES, json, stderr, translate, translate_ok};

/// Returns the values of `field` in all routes of all virtual hosts.
fn route_fields<'a>(tables: &'a Value, hosts: &str, field: &str) -> Vec<&'a str> {
    let hosts = tables
        .as_object()
        .unwrap()
        .values()
        .flat_map(|table| table[hosts].as_array().unwrap());
    let routes = hosts.flat_map(|host| host["routes"].as_array().unwrap());
    routes.map(|route| route[field].as_str().unwrap()).collect()
}

#[test]
fn route_ids_are_names_of_envoy_routes() {
    let ir = json(&["-f", "-", "--proxy", PROXY, "--ir"], RESOURCES);
    let envoy = json(&["-f", "-", "--proxy", PROXY], RESOURCES);
    let ids = route_fields(&ir["gateway"]["routeTables"], "hosts", "id");
    let mut names = route_fields(&envoy["routes"], "virtualHosts", "name");
    names.retain(|name| name.contains('/'));
    names.dedup();
    assert!(ids[0].starts_with("MeshGatewayRoute/default/"), "{ids:?}");
    assert_eq!(ids, names);
}

#[test]
fn yaml_is_equivalent_to_json_and_warnings_match_those_of_rendering() {
    let arguments = ["-f", "-", "--proxy", PROXY, "--ir"];
    let yaml: Value = serde_saphyr::from_str(&translate_ok(&arguments, RESOURCES)).unwrap();
    assert_eq!(yaml, json(&arguments, RESOURCES));
    let warnings = stderr(&translate(&arguments, RESOURCES));
    assert!(
        warnings.contains("requests sent to it fail with 503"),
        "{warnings}"
    );
    assert_eq!(warnings, stderr(&translate(&arguments[..4], RESOURCES)));
}

#[test]
fn private_keys_are_never_printed() {
    let arguments = Case::read("https_hostnames_get_separate_chains_and_routes").arguments();
    let arguments: Vec<&str> = arguments
        .iter()
        .map(String::as_str)
        .chain(["--ir", "-f", "-"])
        .collect();
    // The Secret holds a key and a certificate, and a CA bundle keeps all of its blocks.
    let trusts_own_certificate = "
type: ExternalService
name: billing
tags: {kuma.io/service: billing, kuma.io/protocol: http}
networking: {address: 'billing.test:443', tls: {enabled: true, caCert: {secret: shop}}}
---
type: MeshGatewayRoute
name: billing
selectors: [{match: {kuma.io/service: edge}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /billing}}], backends: [{destination: {kuma.io/service: billing}}]}]}}
";
    let ir = translate_ok(&arguments, trusts_own_certificate);
    assert!(ir.contains("subjectName: billing.test"), "{ir}");
    assert!(
        ir.contains("BEGIN CERTIFICATE") && !ir.contains("PRIVATE KEY"),
        "{ir}"
    );
    let both = translate(&[&arguments[..], &["--show-secrets"]].concat(), "");
    assert_eq!(both.status.code(), Some(2));
}

#[test]
fn sidecars_and_zone_proxies_have_an_ir() {
    let input = "{type: Dataplane, name: web, networking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: web}}]}}
---
{type: ZoneEgress, name: out, networking: {address: 10.0.0.2, port: 10002}}
---
{type: ZoneIngress, name: in, networking: {address: 10.0.0.3, port: 10001}}";
    for (proxy, pointer, port) in [
        ("default/web", "/sidecar/inbounds/0/port", 80),
        ("ZoneEgress/out", "/zoneProxy/port", 10002),
        ("ZoneIngress/in", "/zoneProxy/port", 10001),
    ] {
        let ir = json(
            &["-f", "-", "--zone", "east", "--proxy", proxy, "--ir"],
            input,
        );
        assert_eq!(ir.pointer(pointer).unwrap(), port, "{ir}");
    }
}
