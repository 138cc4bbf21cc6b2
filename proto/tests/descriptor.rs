//! Tests Envoy's descriptor pool: type resolution, JSON round trips and patches.

#![expect(
    clippy::unwrap_used,
    reason = "unwrap is fine in tests and their helpers"
)]

use prost::Message as _;
use prost_reflect::Kind;
use serde_json::Value;

use torii_proto::descriptor::{Patch, canonical, envoy, from_json, visit_strings, to_json};
use torii_proto::envoy::config::core::v3::{Address, Metadata, SocketAddress, address, socket_address};
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, Listener};
use torii_proto::envoy::config::route::v3::{RouteConfiguration, VirtualHost};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use torii_proto::envoy::google::protobuf::{Any, Struct, Value as StructValue, value};

const LISTENER: &str = "type.googleapis.com/envoy.config.listener.v3.Listener";
const MANAGER: &str =
    "envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager";

fn any(name: &str, message: &impl prost::Message) -> Any {
    Any {
        type_url: format!("type.googleapis.com/{name}"),
        value: message.encode_to_vec(),
    }
}

fn listener() -> Listener {
    let manager = HttpConnectionManager {
        stat_prefix: "edge".to_owned(),
        route_specifier: Some(RouteSpecifier::RouteConfig(RouteConfiguration {
            name: "edge".to_owned(),
            virtual_hosts: vec![VirtualHost {
                name: "all".to_owned(),
                domains: vec!["*".to_owned()],
                ..VirtualHost::default()
            }],
            ..RouteConfiguration::default()
        })),
        ..HttpConnectionManager::default()
    };
    Listener {
        name: "edge".to_owned(),
        address: Some(Address {
            address: Some(address::Address::SocketAddress(SocketAddress {
                address: "127.0.0.1".to_owned(),
                port_specifier: Some(socket_address::PortSpecifier::PortValue(8080)),
                ..SocketAddress::default()
            })),
        }),
        filter_chains: vec![FilterChain {
            filters: vec![Filter {
                name: "http".to_owned(),
                config_type: Some(ConfigType::TypedConfig(any(MANAGER, &manager))),
            }],
            ..FilterChain::default()
        }],
        ..Listener::default()
    }
}

#[test]
fn listener_round_trips_through_json() {
    let bytes = listener().encode_to_vec();
    let json = to_json(LISTENER, &bytes).unwrap();
    let expected = serde_json::json!({
        "name": "edge",
        "address": { "socketAddress": { "address": "127.0.0.1", "portValue": 8080 } },
        "filterChains": [{ "filters": [{
            "name": "http",
            "typedConfig": {
                "@type": format!("type.googleapis.com/{MANAGER}"),
                "statPrefix": "edge",
                "routeConfig": { "name": "edge", "virtualHosts": [{ "name": "all", "domains": ["*"] }] },
            },
        }] }],
    });
    assert_eq!(json, expected);
    assert_eq!(from_json(LISTENER, &json).unwrap(), bytes);
    assert_eq!(canonical(LISTENER, &bytes).unwrap(), bytes);
}

#[test]
fn maps_are_sorted_by_key_inside_any() {
    let text = |text: &str| StructValue {
        kind: Some(value::Kind::StringValue(text.to_owned())),
    };
    let keys: Vec<String> = (0..20).map(|number| format!("key-{number:02}")).collect();
    let metadata = Metadata {
        filter_metadata: keys
            .iter()
            .map(|key| {
                let fields = keys.iter().map(|key| (key.clone(), text(key))).collect();
                (key.clone(), Struct { fields })
            })
            .collect(),
        ..Metadata::default()
    };
    let name = "envoy.config.core.v3.Metadata";
    let nested = any(name, &metadata);
    let bytes = canonical("google.protobuf.Any", &nested.encode_to_vec()).unwrap();
    let again = any(name, &metadata);
    assert_eq!(
        canonical("google.protobuf.Any", &again.encode_to_vec()).unwrap(),
        bytes
    );
    let decoded = Any::decode(bytes.as_slice()).unwrap();
    assert_eq!(
        Metadata::decode(decoded.value.as_slice()).unwrap(),
        metadata
    );
    let json = to_json(name, &decoded.value).unwrap();
    let order: Vec<&String> = json["filterMetadata"].as_object().unwrap().keys().collect();
    assert!(order.is_sorted(), "{order:?}");
    assert_eq!(from_json(name, &json).unwrap(), decoded.value);
}

#[test]
fn empty_any_is_empty_json_object() {
    let json = serde_json::json!({
        "name": "table",
        "typedPerFilterConfig": {
            "limit": {"@type": "type.googleapis.com/envoy.config.route.v3.FilterConfig", "config": {}},
        },
        "virtualHosts": [{"name": "host", "metadata": {"filterMetadata": {"limit": {"empty": {}}}}}],
    });
    let type_name = "envoy.config.route.v3.RouteConfiguration";
    let bytes = from_json(type_name, &json).unwrap();
    let table = RouteConfiguration::decode(&*bytes).unwrap();
    // `FilterConfig.config` is field 1, and it is present but empty.
    assert_eq!(table.typed_per_filter_config["limit"].value, [10, 0]);
    assert_eq!(to_json(type_name, &bytes).unwrap(), json);
    let patch = Patch::from_json(type_name, json.clone()).unwrap();
    let patched = patch.apply(&[]).unwrap().unwrap();
    assert_eq!(to_json(type_name, &patched).unwrap(), json);
    // In any other field, an `Any` without a type is an error.
    let filter = serde_json::json!({"name": "limit", "typedConfig": {}});
    from_json("envoy.config.core.v3.TypedExtensionConfig", &filter).unwrap_err();
}

#[test]
fn pool_contains_all_referenced_messages() {
    let mut count = 0;
    for message in envoy().all_messages() {
        count += 1;
        for field in message.fields() {
            if let Kind::Message(inner) = field.kind() {
                assert!(
                    envoy().get_message_by_name(inner.full_name()).is_some(),
                    "{}",
                    field.full_name()
                );
            }
        }
    }
    assert!(count > 1500, "only {count} messages");
    for name in [
        "envoy.config.bootstrap.v3.Bootstrap",
        "envoy.config.cluster.v3.Cluster",
        "envoy.config.endpoint.v3.ClusterLoadAssignment",
        "envoy.extensions.transport_sockets.tls.v3.Secret",
        "envoy.extensions.upstreams.http.v3.HttpProtocolOptions",
        "envoy.service.runtime.v3.Runtime",
        "envoy.admin.v3.ConfigDump",
    ] {
        assert!(envoy().get_message_by_name(name).is_some(), "{name}");
    }
}

#[test]
fn errors_name_unknown_types_and_fields() {
    let error = to_json("type.googleapis.com/envoy.Nothing", b"")
        .unwrap_err()
        .to_string();
    assert!(error.contains("envoy.Nothing"), "{error}");
    let error = from_json(LISTENER, &serde_json::json!({ "nmae": "edge" }))
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("nmae") && error.contains("envoy.config.listener.v3.Listener"),
        "{error}"
    );
    let error = from_json(LISTENER, &serde_json::json!({ "name": 5 }))
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("envoy.config.listener.v3.Listener"),
        "{error}"
    );
    assert!(to_json(LISTENER, b"\xff").is_err());
}

const CLUSTER: &str = "envoy.config.cluster.v3.Cluster";

/// Returns the patched cluster, or `None` if the patch changes nothing.
fn patched(base: Value, patch: Value) -> Option<Value> {
    let base = from_json(CLUSTER, &base).unwrap();
    let patch = Patch::from_json(CLUSTER, patch).unwrap();
    let bytes = patch.apply(&base).unwrap()?;
    Some(to_json(CLUSTER, &bytes).unwrap())
}

#[test]
fn patch_overwrites_scalars_appends_lists_and_merges_messages() {
    let result = patched(
        serde_json::json!({
            "name": "a",
            "altStatName": "kept",
            "lbSubsetConfig": { "fallbackPolicy": "ANY_ENDPOINT", "listAsAny": true },
            "dnsResolvers": [{ "pipe": { "path": "one" } }],
        }),
        serde_json::json!({
            "name": "b",
            "lbSubsetConfig": { "scaleLocalityWeight": true },
            "dnsResolvers": [{ "pipe": { "path": "two" } }],
        }),
    );
    assert_eq!(
        result.unwrap(),
        serde_json::json!({
            "name": "b",
            "altStatName": "kept",
            "lbSubsetConfig": { "fallbackPolicy": "ANY_ENDPOINT", "listAsAny": true, "scaleLocalityWeight": true },
            "dnsResolvers": [{ "pipe": { "path": "one" } }, { "pipe": { "path": "two" } }],
        })
    );
}

#[test]
fn patch_replaces_well_known_types_map_entries_and_oneof_members() {
    let any = |version: &str| {
        serde_json::json!({
            "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
            version: version,
        })
    };
    let result = patched(
        serde_json::json!({
            "connectTimeout": "1.500s",
            "type": "EDS",
            "maxRequestsPerConnection": 7,
            "respectDnsTtl": true,
            "transportSocket": { "name": "tls", "typedConfig": any("sni") },
            "metadata": { "filterMetadata": { "a": { "x": 1.0 }, "b": { "y": 1.0 } } },
        }),
        serde_json::json!({
            "connectTimeout": "2s",
            "clusterType": { "name": "c" },
            "maxRequestsPerConnection": 0,
            "respectDnsTtl": false,
            "transportSocket": { "typedConfig": { "@type": any("sni")["@type"] } },
            "metadata": { "filterMetadata": { "b": { "z": 2.0 } } },
        }),
    );
    assert_eq!(
        result.unwrap(),
        serde_json::json!({
            "connectTimeout": "2s",
            "clusterType": { "name": "c" },
            "maxRequestsPerConnection": 0,
            "transportSocket": { "name": "tls", "typedConfig": { "@type": any("sni")["@type"] } },
            "metadata": { "filterMetadata": { "a": { "x": 1.0 }, "b": { "z": 2.0 } } },
        })
    );
}

#[test]
fn patch_applies_explicit_defaults_and_nulls() {
    let base = || {
        serde_json::json!({
            "name": "a",
            "type": "EDS",
            "respectDnsTtl": true,
            "lbSubsetConfig": { "fallbackPolicy": "ANY_ENDPOINT", "listAsAny": true },
            "dnsResolvers": [{ "pipe": { "path": "one" } }],
            "typedDnsResolverConfig": { "name": "x" },
        })
    };
    for (patch, field, expected_value) in [
        (r#"{"respectDnsTtl": false}"#, "respectDnsTtl", Value::Null),
        (r#"{"respect_dns_ttl": null}"#, "respectDnsTtl", Value::Null),
        (r#"{"dnsResolvers": []}"#, "dnsResolvers", Value::Null),
        (r#"{"dnsResolvers": null}"#, "dnsResolvers", Value::Null),
        (
            r#"{"typedDnsResolverConfig": null}"#,
            "typedDnsResolverConfig",
            Value::Null,
        ),
        (
            r#"{"lbSubsetConfig": {"fallbackPolicy": "NO_FALLBACK"}}"#,
            "lbSubsetConfig",
            serde_json::json!({ "listAsAny": true }),
        ),
    ] {
        let mut expected = base();
        expected[field] = expected_value;
        expected
            .as_object_mut()
            .unwrap()
            .retain(|_, value| !value.is_null());
        let result = patched(base(), serde_json::from_str(patch).unwrap());
        assert_eq!(result, Some(expected), "{patch}");
    }
}

#[test]
fn redundant_patch_changes_nothing() {
    let base = || {
        serde_json::json!({
            "name": "a",
            "connectTimeout": "2s",
            "lbSubsetConfig": { "listAsAny": true },
            "metadata": { "filterMetadata": { "a": { "x": 1.0 } } },
        })
    };
    for same in [
        serde_json::json!({}),
        base(),
        serde_json::json!({ "respectDnsTtl": false, "altStatName": "", "dnsResolvers": [] }),
        serde_json::json!({ "lbSubsetConfig": {}, "upstreamBindConfig": null }),
    ] {
        assert_eq!(patched(base(), same.clone()), None, "{same}");
    }
    assert!(patched(base(), serde_json::json!({ "upstreamBindConfig": {} })).is_some());
}

#[test]
fn visit_strings_reports_locations_in_nested_fields() {
    let mut found = Vec::new();
    visit_strings(LISTENER, &listener().encode_to_vec(), |location, text| {
        found.push(format!("{location}={text}"));
    })
    .unwrap();
    assert_eq!(
        found,
        [
            "Listener.name=edge",
            "SocketAddress.address=127.0.0.1",
            "Filter.name=http",
            "HttpConnectionManager.stat_prefix=edge",
            "RouteConfiguration.name=edge",
            "VirtualHost.name=all",
            "VirtualHost.domains=*",
        ]
    );
}
