//! Tests that patches can set any value and reorder any list, and that ineffective modifications
//! are reported.

use super::*;

fn manager_patch(change: &str) -> String {
    format!(
        "  - networkFilter:
      match: {{name: envoy.filters.network.http_connection_manager, listenerName: 'edge:HTTP:8080'}}
      operation: patch
      value: '{{name: x, typedConfig: {{\"@type\": {MANAGER}, {change}}}}}'
"
    )
}

/// Protobuf does not distinguish default values from unset fields.
#[test]
fn patch_can_set_default_values() {
    let set = manager_patch(
        "mergeSlashes: true, http2ProtocolOptions: {allowConnect: true}, commonHttpProtocolOptions: \
         {headersWithUnderscoresAction: REJECT_REQUEST, idleTimeout: 5s}",
    );
    let reset = manager_patch(
        "mergeSlashes: false, http2ProtocolOptions: {allowConnect: false}, commonHttpProtocolOptions: \
         {headersWithUnderscoresAction: ALLOW}",
    );
    let listener = |list: &str| {
        let listener = json_of(&modified(list), TypeUrl::Listener, EDGE);
        listener["filterChains"][0]["filters"][0]["typedConfig"].clone()
    };
    let before = listener(&set);
    assert_eq!(before["mergeSlashes"], true);
    let after = listener(&(set + &reset));
    let mut expected = before;
    expected["http2ProtocolOptions"] = json!({});
    expected["commonHttpProtocolOptions"] = json!({ "idleTimeout": "5s" });
    expected.as_object_mut().unwrap().remove("mergeSlashes");
    assert_eq!(after, expected);
}

#[test]
fn patch_can_set_default_values_on_clusters_and_virtual_hosts() {
    let snapshot = modified(
        "  - cluster: {match: {name: blue}, operation: patch, value: '{respectDnsTtl: true, dnsLookupFamily: V4_ONLY}'}
  - cluster: {match: {name: blue}, operation: patch, value: '{respectDnsTtl: false, dnsLookupFamily: AUTO}'}
  - virtualHost: {operation: patch, value: '{requireTls: ALL}'}
  - virtualHost: {operation: patch, value: '{requireTls: NONE}'}",
    );
    let blue = json_of(&snapshot, TypeUrl::Cluster, "blue");
    assert_eq!(blue, json_of(&gateway(), TypeUrl::Cluster, "blue"));
    let routes = json_of(&snapshot, TypeUrl::Route, ROUTES);
    assert_eq!(routes, json_of(&gateway(), TypeUrl::Route, ROUTES));
}

#[test]
fn null_clears_list_so_it_can_be_reordered() {
    let route_prefixes = |list: &str| {
        let routes = json_of(&modified(list), TypeUrl::Route, ROUTES);
        let routes = routes["virtualHosts"][0]["routes"]
            .as_array()
            .unwrap()
            .clone();
        let prefixes = routes.iter().map(|route| route["match"]["prefix"].clone());
        prefixes.collect::<Vec<_>>()
    };
    let route = |prefix: &str| format!("{{match: {{prefix: {prefix}}}, route: {{cluster: blue}}}}");
    let all = format!("{}, {}", route("/new"), route("/"));
    let host = |value: &str| {
        format!("  - virtualHost: {{match: {{name: '*'}}, operation: patch, value: '{value}'}}\n")
    };
    let appended = host(&format!("{{routes: [{}]}}", route("/new")));
    assert_eq!(route_prefixes(&appended), ["/", "/new"]);
    let replaced = host("{routes: null}") + &host(&format!("{{routes: [{all}]}}"));
    assert_eq!(route_prefixes(&replaced), ["/new", "/"]);
}

/// A load balancer sends the PROXY header before the client's first bytes.
#[test]
fn proxy_protocol_filter_precedes_inspectors() {
    let filter = |name: &str, message: &str| {
        let url = format!("type.googleapis.com/envoy.extensions.filters.listener.{message}");
        format!("{{name: {name}, typedConfig: {{\"@type\": {url}}}}}")
    };
    let patch = |filter: &str| {
        format!(
            "  - listener: {{match: {{name: 'edge:HTTP:8080'}}, operation: patch, value: '{{listenerFilters: [{filter}]}}'}}\n"
        )
    };
    let address = patch(&filter("address", "original_dst.v3.OriginalDst"));
    let tls = patch(&filter("tls", "tls_inspector.v3.TlsInspector"));
    let proxy = patch(&filter("proxy", "proxy_protocol.v3.ProxyProtocol"));
    for (list, expected) in [
        (address.clone() + &tls + &proxy, ["address", "proxy", "tls"]),
        (address + &proxy + &tls, ["address", "proxy", "tls"]),
    ] {
        let listener = json_of(&modified(&list), TypeUrl::Listener, EDGE);
        let filters = listener["listenerFilters"].as_array().unwrap();
        let names: Vec<_> = filters.iter().map(|filter| &filter["name"]).collect();
        assert_eq!(names, expected);
    }
}

#[test]
fn ineffective_modification_reports_reason() {
    let no_match = "'match' selects no resource";
    let unchanged = "already have these values";
    for (modification, reason) in [
        ("cluster: {match: {name: blu}, operation: remove}", no_match),
        (
            "cluster: {match: {name: blue}, operation: patch, value: 'type: STATIC'}",
            unchanged,
        ),
        (
            "cluster: {match: {name: blue}, operation: patch, value: 'respectDnsTtl: false'}",
            unchanged,
        ),
        (
            "cluster: {match: {name: blue}, operation: patch, value: 'type: EDS'}",
            "",
        ),
        (
            "listener: {match: {name: 'edge:HTTP:80'}, operation: patch, value: 'statPrefix: a'}",
            no_match,
        ),
        (
            "listener: {match: {tags: {a: b}}, operation: patch, value: 'statPrefix: a'}",
            no_match,
        ),
        (
            "httpFilter: {match: {name: gzip}, operation: addAfter, value: 'name: a'}",
            no_match,
        ),
        (
            "httpFilter: {match: {name: gzip-compress}, operation: addAfter, value: 'name: a'}",
            "",
        ),
        (
            "networkFilter: {match: {name: tcp}, operation: remove}",
            no_match,
        ),
        (
            "virtualHost: {match: {name: other}, operation: remove}",
            no_match,
        ),
        (
            "virtualHost: {operation: patch, value: 'requireTls: NONE'}",
            unchanged,
        ),
        (
            "virtualHost: {operation: patch, value: 'requireTls: ALL'}",
            "",
        ),
        // Targets the sidecars that the template also selects.
        ("cluster: {match: {origin: inbound}, operation: remove}", ""),
        (
            "cluster: {match: {origin: gatway}, operation: remove}",
            no_match,
        ),
    ] {
        let message = no_effect_reason(&format!("  - {modification}"));
        assert!(message.contains(reason), "{modification}: {message}");
        assert_eq!(
            message.is_empty(),
            reason.is_empty(),
            "{modification}: {message}"
        );
    }
}
