use serde_json::json;

use super::{BootstrapProxyType, Settings, document};
use crate::proxies::bootstrap::request::BootstrapRequest;

fn request() -> BootstrapRequest {
    serde_json::from_value(json!({
        "mesh": "default",
        "name": "gw-east",
        "proxyType": "dataplane",
        "dataplaneToken": "a.b.c",
        "dataplaneResource": "{\"type\":\"Dataplane\"}",
        "dnsPort": 15054,
        "workdir": "/w",
        "features": ["feature-reuse-port"],
        "version": {"kumaDp": {"version": "2.13.9"}},
        "somethingNewer": true
    }))
    .unwrap()
}

fn settings(host: &str, sort: BootstrapProxyType) -> Settings<'_> {
    Settings {
        xds_host: host,
        xds_port: 5678,
        service: "edge-gateway",
        sort,
        admin_port: 9901,
        probed: false,
        trusted_ca_base64: "Q0E=",
    }
}

#[test]
fn a_gateway_gets_the_runtime_layer_of_its_listeners_and_the_connection_limit() {
    let document = document(
        &request(),
        &settings("127.0.0.21", BootstrapProxyType::Gateway),
    );
    assert_eq!(
        document["layeredRuntime"]["layers"][1]["name"],
        "gateway.listeners"
    );
    assert_eq!(
        document["overloadManager"]["resourceMonitors"][0]["typedConfig"]["maxActiveDownstreamConnections"],
        "50000"
    );
    assert_eq!(document["node"]["id"], "default.gw-east");
}

#[test]
fn delta_is_used_by_those_who_announce_it() {
    let mut request = request();
    let api = |request: &BootstrapRequest| {
        document(
            request,
            &settings("127.0.0.21", BootstrapProxyType::Gateway),
        )["dynamicResources"]["adsConfig"]["apiType"]
            .clone()
    };
    assert_eq!(api(&request), "GRPC");
    request.features.push("feature-delta-grpc".to_owned());
    assert_eq!(api(&request), "DELTA_GRPC");
}

#[test]
fn a_host_name_is_resolved_and_an_address_is_not() {
    let kind = |host| {
        document(&request(), &settings(host, BootstrapProxyType::Gateway))["staticResources"]["clusters"][1]
            ["type"]
            .clone()
    };
    assert_eq!(kind("127.0.0.21"), "STATIC");
    assert_eq!(kind("zone.example.com"), "STRICT_DNS");
}

#[test]
fn only_proxies_that_are_no_gateways_get_kumas_stats_tags() {
    let document = |sort| document(&request(), &settings("127.0.0.21", sort));
    assert!(
        document(BootstrapProxyType::Gateway)
            .get("statsConfig")
            .is_none()
    );
    assert!(document(BootstrapProxyType::Sidecar)["statsConfig"]["statsTags"].is_array());
}

#[test]
fn an_ingress_belongs_to_no_mesh_and_says_what_it_is() {
    let document = document(
        &request(),
        &settings("127.0.0.21", BootstrapProxyType::Ingress),
    );
    assert_eq!(document["node"]["id"], ".gw-east");
    assert_eq!(
        document["node"]["metadata"]["dataplane.proxyType"],
        "ingress"
    );
    assert_eq!(
        document["layeredRuntime"]["layers"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
    assert!(document.get("statsConfig").is_none());
}

/// `kuma-dp` reads the document before Envoy does, and knows no extensions for tunnels.
#[test]
fn an_ingress_can_have_tunnels_from_its_start_where_its_program_knows_them() {
    let mut request = request();
    let extensions = |request: &BootstrapRequest, sort| {
        document(request, &settings("127.0.0.21", sort))["bootstrapExtensions"].clone()
    };
    assert!(extensions(&request, BootstrapProxyType::Ingress).is_null());
    request.features.push("torii-tunnels".to_owned());
    request.version = json!({"envoy": {"version": "1.39.2"}});
    assert!(extensions(&request, BootstrapProxyType::Ingress).is_null());
    request.version = json!({"envoy": {"version": "1.40.0"}});
    assert!(extensions(&request, BootstrapProxyType::Sidecar).is_null());
    let document = document(
        &request,
        &settings("127.0.0.21", BootstrapProxyType::Ingress),
    );
    assert_eq!(document["bootstrapExtensions"].as_array().unwrap().len(), 3);
    let opener = &document["bootstrapExtensions"][0]["typedConfig"];
    assert_eq!(opener["maintainInterval"], "1s");
    torii_proto::descriptor::from_json(
        "type.googleapis.com/envoy.config.bootstrap.v3.Bootstrap",
        &document,
    )
    .unwrap();
}

#[test]
fn the_token_is_in_no_debug_output() {
    assert!(!format!("{:?}", request()).contains("a.b.c"));
}

#[test]
fn envoys_own_schema_takes_the_document() {
    let document = document(
        &request(),
        &settings("127.0.0.21", BootstrapProxyType::Gateway),
    );
    torii_proto::descriptor::from_json(
        "type.googleapis.com/envoy.config.bootstrap.v3.Bootstrap",
        &document,
    )
    .unwrap();
}

#[test]
fn where_the_access_log_is_read_comes_back_in_the_nodes_metadata() {
    let mut request = request();
    let node = |request: &BootstrapRequest| {
        document(
            request,
            &settings("127.0.0.21", BootstrapProxyType::Gateway),
        )["node"]["metadata"]
            .clone()
    };
    assert!(node(&request).get("accessLogSocketPath").is_none());
    request.access_log_socket_path = "/w/al.sock".to_owned();
    let feature = "feature-tcp-accesslog-via-named-pipe";
    request.features.push(feature.to_owned());
    let metadata = node(&request);
    assert_eq!(metadata["accessLogSocketPath"], "/w/al.sock");
    assert_eq!(metadata["features"][1], feature);
}

#[test]
fn an_admin_port_neither_shows_the_token_nor_ends_envoy() {
    let mut request = request();
    let paths = |request: &BootstrapRequest| {
        let document = document(
            request,
            &settings("127.0.0.21", BootstrapProxyType::Gateway),
        );
        document["admin"]["allowPaths"].to_string()
    };
    // It would not start.
    for old in [
        json!({}),
        json!({"envoy": {"version": "1.31.2"}}),
        json!({"envoy": {"version": "x"}}),
    ] {
        request.version = old;
        assert_eq!(paths(&request), "null");
    }
    request.version = json!({"envoy": {"version": "1.40.0"}});
    let allowed = paths(&request);
    assert!(
        allowed.contains("/ready") && allowed.contains("/stats"),
        "{allowed}"
    );
    for secret in ["config_dump", "quit", "logging", "\"/\""] {
        assert!(!allowed.contains(secret), "{allowed}");
    }
}
