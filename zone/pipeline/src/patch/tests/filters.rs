//! Tests for network filter and HTTP filter modifications.

use super::*;
use torii_testing::envoy_validate;

/// Returns the network filter names of each chain.
fn network(snapshot: &XdsSnapshot, listener: &str) -> Vec<Vec<String>> {
    let json = json_of(snapshot, TypeUrl::Listener, listener);
    let chains = json["filterChains"].as_array().unwrap();
    chains
        .iter()
        .map(|chain| filter_names(&chain["filters"]))
        .collect()
}

/// Returns the HTTP filter names of each chain.
fn http(snapshot: &XdsSnapshot, listener: &str) -> Vec<Vec<String>> {
    let json = json_of(snapshot, TypeUrl::Listener, listener);
    let chains = json["filterChains"].as_array().unwrap();
    let filters = chains
        .iter()
        .map(|chain| &chain["filters"][0]["typedConfig"]["httpFilters"]);
    filters.map(filter_names).collect()
}

fn filter_names(filters: &Value) -> Vec<String> {
    let filters = filters.as_array().cloned().unwrap_or_default();
    let short = |filter: &Value| {
        let name = filter["name"].as_str().unwrap();
        name.rsplit('.').next().unwrap().to_owned()
    };
    filters.iter().map(short).collect()
}

#[test]
fn network_filters_are_added_and_removed_in_every_chain() {
    let filter = |operation: &str, name: &str| {
        format!(
            "  - networkFilter: {{match: {{name: '{name}', listenerName: 'edge:HTTP:8080'}}, operation: {operation}, value: 'name: new'}}"
        )
    };
    let manager = "envoy.filters.network.http_connection_manager";
    for (operation, name, expected) in [
        ("addFirst", "", &["new", "http_connection_manager"][..]),
        // Envoy requires the connection manager to be last.
        ("addLast", "", &["new", "http_connection_manager"]),
        ("addBefore", manager, &["new", "http_connection_manager"]),
        ("addAfter", manager, &["http_connection_manager", "new"]),
        ("addAfter", "nothing", &["http_connection_manager"]),
        ("remove", manager, &[]),
        ("remove", "", &[]),
        ("remove", "nothing", &["http_connection_manager"]),
    ] {
        let snapshot = modified(&filter(operation, name));
        assert_eq!(
            network(&snapshot, EDGE),
            [expected, expected],
            "{operation} {name}"
        );
        assert_eq!(network(&snapshot, "inbound"), [["http_connection_manager"]]);
    }
}

#[test]
fn http_filters_are_added_and_removed_in_every_manager() {
    for (operation, name, expected) in [
        ("addFirst", "", &["new", "gzip-compress", "router"][..]),
        ("addLast", "", &["gzip-compress", "new", "router"]),
        (
            "addBefore",
            "envoy.filters.http.router",
            &["gzip-compress", "new", "router"],
        ),
        (
            "addAfter",
            "gzip-compress",
            &["gzip-compress", "new", "router"],
        ),
        ("addBefore", "nothing", &["gzip-compress", "router"]),
        ("remove", "gzip-compress", &["router"]),
        ("remove", "", &[]),
    ] {
        let snapshot = modified(&format!(
            "  - httpFilter: {{match: {{name: '{name}'}}, operation: {operation}, value: 'name: new'}}"
        ));
        assert_eq!(
            http(&snapshot, EDGE),
            [expected, expected],
            "{operation} {name}"
        );
        assert_eq!(http(&snapshot, "inbound"), [expected], "{operation} {name}");
    }
}

#[test]
fn filters_are_matched_by_listener_origin_and_tags() {
    let add_filter_matching = |matcher: &str| {
        modified(&format!(
            "  - httpFilter: {{match: {{{matcher}}}, operation: addFirst, value: 'name: new'}}"
        ))
    };
    let snapshot = add_filter_matching("listenerTags: {kuma.io/service: web}");
    assert_eq!(http(&snapshot, EDGE), http(&gateway(), EDGE));
    assert_eq!(http(&snapshot, "inbound")[0][0], "new");
    assert_eq!(add_filter_matching("origin: inbound"), gateway());
    assert_ne!(add_filter_matching("origin: gateway"), gateway());
}

#[test]
fn patch_merges_filter_config() {
    let snapshot = modified(
        "  - networkFilter:
      match: {name: envoy.filters.network.http_connection_manager, listenerName: 'edge:HTTP:8080'}
      operation: patch
      value: |
        name: envoy.filters.network.http_connection_manager
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          streamIdleTimeout: 1h
          statPrefix: other
          httpFilters: [{name: more}]
  - httpFilter:
      match: {name: envoy.filters.http.router}
      operation: patch
      value: |
        name: envoy.filters.http.router
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
          dynamicStats: false
          suppressEnvoyHeaders: true",
    );
    let json = json_of(&snapshot, TypeUrl::Listener, EDGE);
    let manager = &json["filterChains"][1]["filters"][0]["typedConfig"];
    assert_eq!(manager["streamIdleTimeout"], "3600s");
    assert_eq!(manager["statPrefix"], "other");
    assert_eq!(manager["rds"]["routeConfigName"], ROUTES);
    assert_eq!(
        http(&snapshot, EDGE)[1],
        ["gzip-compress", "router", "more"]
    );
    assert_eq!(
        manager["httpFilters"][1]["typedConfig"],
        json!({ "@type": ROUTER, "dynamicStats": false, "suppressEnvoyHeaders": true })
    );
    assert_eq!(
        snapshot.get(TypeUrl::Listener, EDGE).unwrap().routes,
        [ROUTES.into()]
    );
}

#[test]
fn patch_fails_when_config_type_differs_or_is_missing() {
    let patch = |member: &str, name: &str, value: &str| {
        single_error(&format!(
            "  - {member}: {{match: {{name: {name}}}, operation: patch, value: '{value}'}}"
        ))
    };
    let manager = "envoy.filters.network.http_connection_manager";
    let other = format!("{{name: x, typedConfig: {{\"@type\": {TCP_PROXY}}}}}");
    let (field, reason) = patch("networkFilter", manager, &other);
    assert_eq!(field, "conf.modifications[0].networkFilter.value");
    assert!(
        reason.contains(MANAGER) && reason.contains(TCP_PROXY),
        "{reason}"
    );
    let (_, reason) = patch("networkFilter", manager, "name: x");
    assert_eq!(reason, "typedConfig is missing");
    let router = format!("{{name: x, typedConfig: {{\"@type\": {ROUTER}}}}}");
    let (field, reason) = patch("httpFilter", "gzip-compress", &router);
    assert_eq!(field, "conf.modifications[0].httpFilter.value");
    assert!(reason.contains("gzip-compress"), "{reason}");
}

#[test]
fn filter_cluster_becomes_listener_dependency() {
    let snapshot = modified(
        "  - httpFilter:
      operation: addFirst
      value: |
        name: envoy.filters.http.ext_authz
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
          grpcService: {envoyGrpc: {clusterName: blue}}",
    );
    assert_eq!(
        snapshot.get(TypeUrl::Listener, EDGE).unwrap().clusters,
        ["blue".into()]
    );
    let inbound = snapshot.get(TypeUrl::Listener, "inbound").unwrap();
    assert_eq!(inbound.clusters, ["blue".into(), "local".into()]);
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_patched_listener() {
    let snapshot = modified(
        "  - httpFilter: {match: {name: gzip-compress}, operation: remove}
  - httpFilter:
      match: {name: envoy.filters.http.router}
      operation: addBefore
      value: |
        name: envoy.filters.http.lua
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
          defaultSourceCode: {inlineString: 'function envoy_on_request(handle) end'}
          sourceCodes: {b.lua: {inlineString: ''}, a.lua: {inlineString: ''}}
  - networkFilter:
      match: {name: envoy.filters.network.http_connection_manager}
      operation: patch
      value: |
        name: envoy.filters.network.http_connection_manager
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          serverName: edge
  - virtualHost: {operation: add, value: '{name: added, domains: [added.example.com]}'}
  - cluster: {match: {origin: gateway}, operation: patch, value: '{circuitBreakers: {thresholds: [{maxRetries: 7}]}}'}",
    );
    let clusters = ["blue", "local"].map(|name| json_of(&snapshot, TypeUrl::Cluster, name));
    envoy_validate::assert_accepted(
        &[json_of(&snapshot, TypeUrl::Listener, "inbound")],
        &clusters,
    );
}
