//! Tests for parsing user-written Envoy messages.

use prost::Message as _;
use serde_json::json;
use torii_proto::descriptor;
use torii_proto::envoy::config::cluster::v3::Cluster;

use super::*;

const CLUSTER: &str = "envoy.config.cluster.v3.Cluster";

#[test]
fn yaml_and_json_encode_identically_with_go_durations() {
    let yaml = parse_message(
        CLUSTER,
        "name: 8080\nconnectTimeout: 1m300ms\ntype: STATIC\naltStatName: yes # text\nmetadata: {filterMetadata: {a: {fields: 5, d: 1s}}}",
    )
    .unwrap();
    let json = parse_message(
        CLUSTER,
        r#"{"name": "8080", "connect_timeout": "60.300s", "type": "STATIC", "alt_stat_name": "yes",
            "metadata": {"filter_metadata": {"a": {"fields": 5, "d": "1s"}}}}"#,
    )
    .unwrap();
    assert_eq!(yaml, json);
    let cluster = Cluster::decode(yaml.as_slice()).unwrap();
    assert_eq!(
        (cluster.name.as_str(), cluster.alt_stat_name.as_str()),
        ("8080", "yes")
    );
    assert_eq!(cluster.connect_timeout.unwrap().nanos, 300_000_000);
}

#[test]
fn typed_configs_accept_go_durations() {
    let name = "envoy.config.listener.v3.Filter";
    let bytes = parse_message(
        name,
        "name: envoy.filters.network.tcp_proxy
typedConfig:
  '@type': type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
  statPrefix: x
  cluster: c
  idleTimeout: 1h30m
  hashPolicy: [{sourceIp: {}}]",
    )
    .unwrap();
    assert_eq!(
        descriptor::to_json(name, &bytes).unwrap()["typedConfig"]["idleTimeout"],
        json!("5400s")
    );
}

#[test]
fn resource_requires_supported_type() {
    let (name, bytes) =
        parse_resource("'@type': type.googleapis.com/envoy.config.cluster.v3.Cluster\nname: a")
            .unwrap();
    assert_eq!(name, CLUSTER);
    assert_eq!(Cluster::decode(bytes.as_slice()).unwrap().name, "a");
    for (text, expected) in [
        ("name: a", "@type is missing"),
        (
            "'@type': type.googleapis.com/envoy.config.listener.v3.Filter",
            "must be one of",
        ),
        (
            "'@type': type.googleapis.com/envoy.config.cluster.v3.Cluster\nnope: a",
            "nope",
        ),
    ] {
        let reason = parse_resource(text).unwrap_err();
        assert!(reason.contains(expected), "{text}: {reason}");
    }
}

#[test]
fn invalid_message_returns_reason() {
    for text in [
        "",
        "a",
        "[a]",
        "{",
        "a: 1\n---\nb: 2",
        "nope: 1",
        "name: {a: b}",
        "connectTimeout: soon",
        "typedExtensionProtocolOptions: {a: {'@type': type.googleapis.com/nope}}",
    ] {
        assert!(
            !parse_message(CLUSTER, text).unwrap_err().is_empty(),
            "{text}"
        );
    }
}
