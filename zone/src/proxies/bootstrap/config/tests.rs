use serde_json::json;

use super::{BootstrapProxyType, Settings, build_bootstrap};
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

fn settings(host: &str, proxy_type: BootstrapProxyType) -> Settings<'_> {
    Settings {
        xds_host: host,
        xds_port: 5678,
        service: "edge-gateway",
        proxy_type,
        admin_port: 9901,
        has_service_probe: false,
        trusted_ca_base64: "Q0E=",
    }
}

#[test]
fn gateway_gets_listener_runtime_layer_and_connection_limit() {
    let document = build_bootstrap(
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
fn delta_xds_is_used_when_agent_announces_feature() {
    let mut request = request();
    let api = |request: &BootstrapRequest| {
        build_bootstrap(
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
fn ads_cluster_tries_all_addresses_of_hostname() {
    let discovery = |host| {
        let document = build_bootstrap(&request(), &settings(host, BootstrapProxyType::Gateway));
        let cluster = &document["staticResources"]["clusters"][1];
        json!([cluster["type"], cluster["dnsLookupFamily"]])
    };
    assert_eq!(discovery("127.0.0.21"), json!(["STATIC", null]));
    assert_eq!(discovery("localhost"), json!(["LOGICAL_DNS", "ALL"]));
}

#[test]
fn only_sidecars_get_stats_tags() {
    let document = |proxy_type| build_bootstrap(&request(), &settings("127.0.0.21", proxy_type));
    assert!(document(BootstrapProxyType::Gateway)["statsConfig"]["statsTags"].is_null());
    assert!(document(BootstrapProxyType::Sidecar)["statsConfig"]["statsTags"].is_array());
}

#[test]
fn ingress_has_no_mesh_and_sets_proxy_type() {
    let document = build_bootstrap(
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
    assert!(document["statsConfig"]["statsTags"].is_null());
}

/// `kuma-dp` decodes the bootstrap before Envoy does, and does not know the tunnel extensions.
#[test]
fn ingress_gets_tunnel_extensions_when_agent_and_envoy_support_them() {
    let mut request = request();
    let extensions = |request: &BootstrapRequest, proxy_type| {
        build_bootstrap(request, &settings("127.0.0.21", proxy_type))["bootstrapExtensions"].clone()
    };
    assert!(extensions(&request, BootstrapProxyType::Ingress).is_null());
    request.features.push("torii-tunnels".to_owned());
    request.version = json!({"envoy": {"version": "1.39.2"}});
    assert!(extensions(&request, BootstrapProxyType::Ingress).is_null());
    request.version = json!({"envoy": {"version": "1.40.0"}});
    assert!(extensions(&request, BootstrapProxyType::Sidecar).is_null());
    let document = build_bootstrap(
        &request,
        &settings("127.0.0.21", BootstrapProxyType::Ingress),
    );
    assert_eq!(document["bootstrapExtensions"].as_array().unwrap().len(), 3);
    let initiator = &document["bootstrapExtensions"][0]["typedConfig"];
    assert_eq!(initiator["maintainInterval"], "1s");
    torii_proto::descriptor::from_json(
        "type.googleapis.com/envoy.config.bootstrap.v3.Bootstrap",
        &document,
    )
    .unwrap();
}

#[test]
fn debug_output_omits_token() {
    assert!(!format!("{:?}", request()).contains("a.b.c"));
}

#[test]
fn bootstrap_matches_envoy_schema() {
    let document = build_bootstrap(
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
fn access_log_socket_path_is_set_in_node_metadata() {
    let mut request = request();
    let node = |request: &BootstrapRequest| {
        build_bootstrap(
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
fn admin_api_blocks_config_dump_and_quit() {
    let mut request = request();
    let paths = |request: &BootstrapRequest| {
        let document = build_bootstrap(
            request,
            &settings("127.0.0.21", BootstrapProxyType::Gateway),
        );
        document["admin"]["allowPaths"].to_string()
    };
    // An older Envoy would fail to start with `allowPaths`.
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

#[test]
fn every_proxy_type_reconnects_within_seconds_and_has_connection_limit() {
    use BootstrapProxyType::{Egress, Gateway, Ingress, Sidecar};
    for proxy_type in [Sidecar, Gateway, Ingress, Egress] {
        let document = build_bootstrap(&request(), &settings("127.0.0.21", proxy_type));
        let ads = &document["dynamicResources"]["adsConfig"]["grpcServices"][0]["envoyGrpc"];
        assert_eq!(ads["retryPolicy"]["retryBackOff"]["maxInterval"], "3s");
        let monitor = &document["overloadManager"]["resourceMonitors"][0]["typedConfig"];
        assert!(monitor["maxActiveDownstreamConnections"].is_string());
    }
}
