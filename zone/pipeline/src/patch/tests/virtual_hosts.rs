//! Tests for virtual host modifications, in both RDS and inline route configurations.

use super::*;

fn hosts(snapshot: &XdsSnapshot) -> Vec<String> {
    names_of(&json_of(snapshot, TypeUrl::Route, ROUTES))
}

fn inline_hosts(snapshot: &XdsSnapshot) -> Vec<String> {
    let listener = json_of(snapshot, TypeUrl::Listener, "inbound");
    names_of(&listener["filterChains"][0]["filters"][0]["typedConfig"]["routeConfig"])
}

fn names_of(config: &Value) -> Vec<String> {
    let hosts = config["virtualHosts"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    let names = hosts
        .iter()
        .map(|host| host["name"].as_str().unwrap().to_owned());
    names.collect()
}

const ADDED: &str = "'{name: added, domains: [a.example.com], routes: [{match: {prefix: /}, route: {cluster: local}}]}'";

#[test]
fn host_is_added_to_rds_and_inline_route_configurations() {
    let snapshot = modified(&format!(
        "  - virtualHost: {{operation: add, value: {ADDED}}}"
    ));
    assert_eq!(hosts(&snapshot), ["*", "added"]);
    assert_eq!(inline_hosts(&snapshot), ["*", "added"]);
    let routes = snapshot.get(TypeUrl::Route, ROUTES).unwrap();
    assert_eq!(routes.clusters, ["blue".into(), "local".into()]);
}

#[test]
fn route_configuration_is_matched_by_name_or_origin() {
    let add_host_matching = |matcher: &str| {
        modified(&format!(
            "  - virtualHost: {{match: {{{matcher}}}, operation: add, value: {ADDED}}}"
        ))
    };
    let snapshot = add_host_matching("routeConfigurationName: 'edge:HTTP:8080:*'");
    assert_eq!(
        (hosts(&snapshot).len(), inline_hosts(&snapshot).len()),
        (2, 1)
    );
    let snapshot = add_host_matching("routeConfigurationName: 'inbound:web'");
    assert_eq!(
        (hosts(&snapshot).len(), inline_hosts(&snapshot).len()),
        (1, 2)
    );
    assert_eq!(add_host_matching("origin: inbound"), gateway());
}

#[test]
fn host_patch_merges_fields_and_appends_routes() {
    let snapshot = modified(
        "  - virtualHost:
      match: {name: '*', routeConfigurationName: 'edge:HTTP:8080:*'}
      operation: patch
      value: |
        retryPolicy: {retryOn: 5xx}
        routes: [{match: {prefix: /b}, route: {cluster: kuma.io/unresolved-backend}}]
        typedPerFilterConfig:
          b: {'@type': type.googleapis.com/envoy.config.route.v3.FilterConfig, disabled: true}
          a: {'@type': type.googleapis.com/envoy.config.route.v3.FilterConfig, disabled: true}",
    );
    let json = json_of(&snapshot, TypeUrl::Route, ROUTES);
    let host = &json["virtualHosts"][0];
    assert_eq!(host["retryPolicy"]["retryOn"], "5xx");
    assert_eq!(host["routes"].as_array().unwrap().len(), 2);
    assert_eq!(host["domains"], json!(["*"]));
    let routes = snapshot.get(TypeUrl::Route, ROUTES).unwrap();
    assert_eq!(
        routes.clusters,
        ["blue".into()],
        "the unresolved backend must not be a dependency"
    );
}

#[test]
fn remove_deletes_named_host_or_all_hosts() {
    let none: [String; 0] = [];
    assert_eq!(
        hosts(&modified(
            "  - virtualHost: {match: {name: '*'}, operation: remove}"
        )),
        none
    );
    assert_eq!(
        hosts(&modified("  - virtualHost: {operation: remove}")),
        none
    );
    let other = modified("  - virtualHost: {match: {name: other}, operation: remove}");
    assert_eq!(other, gateway());
    let emptied = modified("  - virtualHost: {operation: remove}");
    assert!(
        emptied
            .get(TypeUrl::Route, ROUTES)
            .unwrap()
            .clusters
            .is_empty()
    );
}

#[test]
fn duplicate_host_name_or_domain_fails_without_changes() {
    for value in [
        "{name: \"*\", domains: [b.com]}",
        "{name: b, domains: [a.com, A.com]}",
        "{name: b, domains: [\"*\"]}",
    ] {
        let (field, reason) = single_error(&format!(
            "  - virtualHost: {{operation: add, value: '{value}'}}"
        ));
        assert_eq!(field, "conf.modifications[0].virtualHost.value");
        assert!(
            reason.contains("two") || reason.contains("twice"),
            "{reason}"
        );
    }
}
