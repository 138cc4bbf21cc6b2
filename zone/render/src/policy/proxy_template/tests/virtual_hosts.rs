//! Virtual hosts, wherever their route configuration is.

use super::*;

fn hosts(parts: &XdsSnapshot) -> Vec<String> {
    names_of(&json_of(parts, TypeUrl::Route, ROUTES))
}

fn inline_hosts(parts: &XdsSnapshot) -> Vec<String> {
    let listener = json_of(parts, TypeUrl::Listener, "inbound");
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
fn a_host_is_added_to_route_configurations_of_gateways_and_inside_of_listeners() {
    let parts = modified(&format!(
        "  - virtualHost: {{operation: add, value: {ADDED}}}"
    ));
    assert_eq!(hosts(&parts), ["*", "added"]);
    assert_eq!(inline_hosts(&parts), ["*", "added"]);
    let part = parts.get(TypeUrl::Route, ROUTES).unwrap();
    assert_eq!(part.clusters, ["blue".into(), "local".into()]);
}

#[test]
fn a_route_configuration_is_chosen_by_name_or_origin() {
    let only = |wanted: &str| {
        modified(&format!(
            "  - virtualHost: {{match: {{{wanted}}}, operation: add, value: {ADDED}}}"
        ))
    };
    let parts = only("routeConfigurationName: 'edge:HTTP:8080:*'");
    assert_eq!((hosts(&parts).len(), inline_hosts(&parts).len()), (2, 1));
    let parts = only("routeConfigurationName: 'inbound:web'");
    assert_eq!((hosts(&parts).len(), inline_hosts(&parts).len()), (1, 2));
    assert_eq!(only("origin: inbound"), gateway());
}

#[test]
fn a_patch_of_hosts_merges_and_appends_routes() {
    let parts = modified(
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
    let json = json_of(&parts, TypeUrl::Route, ROUTES);
    let host = &json["virtualHosts"][0];
    assert_eq!(host["retryPolicy"]["retryOn"], "5xx");
    assert_eq!(host["routes"].as_array().unwrap().len(), 2);
    assert_eq!(host["domains"], json!(["*"]));
    let part = parts.get(TypeUrl::Route, ROUTES).unwrap();
    assert_eq!(
        part.clusters,
        ["blue".into()],
        "the unresolved backend is no cluster"
    );
}

#[test]
fn hosts_are_removed_by_name_or_all() {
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
    let part = modified("  - virtualHost: {operation: remove}");
    assert!(
        part.get(TypeUrl::Route, ROUTES)
            .unwrap()
            .clusters
            .is_empty()
    );
}

#[test]
fn a_second_host_of_one_name_or_domain_is_a_fault_and_changes_nothing() {
    for value in [
        "{name: \"*\", domains: [b.com]}",
        "{name: b, domains: [a.com, A.com]}",
        "{name: b, domains: [\"*\"]}",
    ] {
        let (field, reason) = fault(&format!(
            "  - virtualHost: {{operation: add, value: '{value}'}}"
        ));
        assert_eq!(field, "conf.modifications[0].virtualHost.value");
        assert!(
            reason.contains("two") || reason.contains("twice"),
            "{reason}"
        );
    }
}
