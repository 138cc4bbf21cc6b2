//! Tests for raw resources and for cluster and listener modifications.

use super::*;

#[test]
fn raw_resources_are_added_or_replaced_by_their_own_name() {
    let mut snapshot = gateway();
    let mut conf = "  resources:\n".to_owned();
    for (message, body) in [
        (
            "envoy.config.cluster.v3.Cluster",
            "name: blue, connectTimeout: 300ms",
        ),
        (
            "envoy.config.endpoint.v3.ClusterLoadAssignment",
            "clusterName: green",
        ),
        ("envoy.config.listener.v3.Listener", "name: extra"),
        ("envoy.config.route.v3.RouteConfiguration", "name: extra"),
        (
            "envoy.extensions.transport_sockets.tls.v3.Secret",
            "name: key",
        ),
        (
            "envoy.service.runtime.v3.Runtime",
            "name: gateway.listeners",
        ),
    ] {
        conf += &format!(
            "  - {{name: any, version: v1, resource: '{{\"@type\": type.googleapis.com/{message}, {body}}}'}}\n"
        );
    }
    assert_eq!(apply(&mut snapshot, &template(&conf)), Outcome::default());
    assert_eq!(
        json_of(&snapshot, TypeUrl::Cluster, "blue"),
        json!({ "name": "blue", "connectTimeout": "0.300s" })
    );
    assert_eq!(
        names(&snapshot, TypeUrl::Endpoint),
        ["blue", "green", "local", "tracing:zipkin"]
    );
    assert_eq!(
        names(&snapshot, TypeUrl::Listener),
        [EDGE, "extra", "inbound"]
    );
    assert_eq!(names(&snapshot, TypeUrl::Route), [ROUTES, "extra"]);
    assert_eq!(names(&snapshot, TypeUrl::Secret), ["key"]);
    assert_eq!(names(&snapshot, TypeUrl::Runtime), ["gateway.listeners"]);
}

#[test]
fn added_cluster_replaces_cluster_with_same_name() {
    let snapshot =
        modified("  - cluster: {operation: add, value: '{name: blue, type: STRICT_DNS}'}");
    assert_eq!(
        json_of(&snapshot, TypeUrl::Cluster, "blue"),
        json!({ "name": "blue", "type": "STRICT_DNS" })
    );
}

#[test]
fn cluster_patch_merges_fields_and_replaces_whole_durations() {
    let snapshot = modified(
        "  - cluster: {match: {name: blue}, operation: patch, value: '{connectTimeout: 2s, altStatName: b}'}",
    );
    assert_eq!(
        json_of(&snapshot, TypeUrl::Cluster, "blue"),
        json!({ "name": "blue", "type": "STATIC", "connectTimeout": "2s", "altStatName": "b" })
    );
    let original = gateway();
    for name in ["local", "tracing:zipkin"] {
        assert_eq!(
            snapshot.get(TypeUrl::Cluster, name),
            original.get(TypeUrl::Cluster, name)
        );
    }
}

#[test]
fn clusters_are_matched_by_origin() {
    let conf = "
  resources:
  - {name: raw, version: v, resource: '{\"@type\": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: raw}'}
  modifications:
  - cluster: {operation: add, value: 'name: added'}
  - cluster: {match: {origin: ORIGIN}, operation: patch, value: 'altStatName: hit'}";
    for (origin, hit) in [
        ("gateway", &["blue", "local"][..]),
        ("tracing", &["tracing:zipkin"]),
        ("proxy-template-raw", &["raw"]),
        ("proxy-template-modifications", &["added"]),
        ("inbound", &[]),
    ] {
        let mut snapshot = gateway();
        let outcome = apply(&mut snapshot, &template(&conf.replace("ORIGIN", origin)));
        assert_eq!(outcome, Outcome::default());
        let mut found = names(&snapshot, TypeUrl::Cluster);
        found.retain(|name| json_of(&snapshot, TypeUrl::Cluster, name)["altStatName"] == "hit");
        assert_eq!(found, hit, "{origin}");
    }
}

#[test]
fn removing_cluster_removes_its_endpoints() {
    let snapshot = modified("  - cluster: {match: {name: blue}, operation: remove}");
    assert_eq!(
        names(&snapshot, TypeUrl::Cluster),
        ["local", "tracing:zipkin"]
    );
    assert_eq!(
        names(&snapshot, TypeUrl::Endpoint),
        ["local", "tracing:zipkin"]
    );
    let none = modified("  - cluster: {operation: remove}");
    assert_eq!(names(&none, TypeUrl::Cluster), [""; 0]);
}

#[test]
fn removing_listener_removes_unreferenced_routes() {
    let snapshot = modified("  - listener: {match: {name: 'edge:HTTP:8080'}, operation: remove}");
    assert_eq!(names(&snapshot, TypeUrl::Listener), ["inbound"]);
    assert_eq!(names(&snapshot, TypeUrl::Route), [""; 0]);
    let shared = modified(
        "  - listener:
      operation: add
      value: |
        name: second
        filterChains:
        - filters:
          - name: envoy.filters.network.http_connection_manager
            typedConfig:
              '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
              rds: {routeConfigName: 'edge:HTTP:8080:*'}
  - listener: {match: {name: 'edge:HTTP:8080'}, operation: remove}",
    );
    assert_eq!(names(&shared, TypeUrl::Route), [ROUTES]);
}

#[test]
fn listener_tags_are_matched_against_metadata() {
    for (tags, hit) in [
        ("kuma.io/service: web", &["inbound"][..]),
        ("kuma.io/service: '*', version: '1'", &["inbound"]),
        ("kuma.io/service: web, version: '2'", &[]),
        ("zone: '*'", &[]),
    ] {
        let snapshot = modified(&format!(
            "  - listener: {{match: {{tags: {{{tags}}}}}, operation: patch, value: 'statPrefix: hit'}}"
        ));
        let mut found = names(&snapshot, TypeUrl::Listener);
        found.retain(|name| json_of(&snapshot, TypeUrl::Listener, name)["statPrefix"] == "hit");
        assert_eq!(found, hit, "{tags}");
    }
}

#[test]
fn added_listener_records_its_dependencies() {
    let snapshot = modified(
        "  - listener:
      operation: add
      value: |
        name: tls
        filterChains:
        - transportSocket:
            name: envoy.transport_sockets.tls
            typedConfig:
              '@type': type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
              commonTlsContext:
                tlsCertificateSdsSecretConfigs: [{name: cert, sdsConfig: {ads: {}}}]
                validationContextSdsSecretConfig: {name: ca, sdsConfig: {ads: {}}}
          filters:
          - name: envoy.filters.network.tcp_proxy
            typedConfig:
              '@type': type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
              weightedClusters: {clusters: [{name: local, weight: 1}, {name: blue, weight: 2}]}",
    );
    let listener = snapshot.get(TypeUrl::Listener, "tls").unwrap();
    assert_eq!(listener.clusters, ["blue".into(), "local".into()]);
    assert_eq!(listener.secrets, ["ca".into(), "cert".into()]);
    assert!(listener.routes.is_empty());
}

#[test]
fn patch_cannot_rename_resource() {
    let (field, reason) =
        single_error("  - cluster: {match: {name: blue}, operation: patch, value: 'name: red'}");
    assert_eq!(field, "conf.modifications[0].cluster.value");
    assert!(reason.contains("'blue'"), "{reason}");
}

#[test]
fn modifications_apply_in_order() {
    let snapshot = modified(
        "  - cluster: {operation: add, value: 'name: red'}
  - cluster: {match: {name: red}, operation: patch, value: 'altStatName: one'}
  - cluster: {match: {name: red}, operation: patch, value: 'altStatName: two'}",
    );
    assert_eq!(
        json_of(&snapshot, TypeUrl::Cluster, "red")["altStatName"],
        "two"
    );
}
