use prost::Message as _;

use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::{ClusterSpecifier, UpgradeConfig};
use torii_proto::envoy::config::route::v3::{
    InternalRedirectPolicy, Route, RouteAction, RouteConfiguration, ScopedRouteConfiguration,
    VirtualHost,
};

use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, Listener};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{HttpConnectionManager, HttpFilter, Rds};

use super::*;
use crate::filters::{fault_injection, rate_limit};
use crate::{filter_config, wire};

const TABLE: &str = "edge:HTTP:8080:*";
const COMMON: &str = "edge:HTTP:8080:*:*";

/// Builds a virtual host with one route, whose cluster is named after the first domain.
fn host(domains: &[&str], route_name: &str) -> VirtualHost {
    let action = RouteAction {
        cluster_specifier: Some(ClusterSpecifier::Cluster(domains[0].to_owned())),
        ..RouteAction::default()
    };
    VirtualHost {
        name: domains[0].to_owned(),
        domains: domains.iter().map(ToString::to_string).collect(),
        routes: vec![Route {
            name: route_name.to_owned(),
            action: Some(Action::Route(action)),
            ..Route::default()
        }],
        ..VirtualHost::default()
    }
}

fn snapshot_with(virtual_hosts: Vec<VirtualHost>) -> XdsSnapshot {
    let clusters: Vec<Arc<str>> = virtual_hosts
        .iter()
        .map(|host| Arc::from(&*host.name))
        .collect();
    let message = RouteConfiguration {
        name: TABLE.to_owned(),
        virtual_hosts,
        ignore_port_in_host_matching: true,
        ..RouteConfiguration::default()
    };
    let mut snapshot = XdsSnapshot::new();
    let resource = XdsResource::new(TABLE, &message).with_clusters(clusters);
    snapshot.insert(TypeUrl::Route, resource);
    snapshot
}

fn names(snapshot: &XdsSnapshot, type_url: TypeUrl) -> Vec<&str> {
    snapshot
        .of_type(type_url)
        .map(|resource| resource.name.as_str())
        .collect()
}

#[test]
fn exact_hosts_get_own_route_configuration() {
    let hosts = [
        host(&["*"], ""),
        host(&["*.example.com"], ""),
        host(&["One.example.com", "two.example.com"], ""),
    ];
    let snapshot = ScopedRouteTables::default().convert(
        &snapshot_with(hosts.into()),
        &mut ScopedListeners::default(),
    );
    let per_host = "edge:HTTP:8080:*:one.example.com";
    assert_eq!(names(&snapshot, TypeUrl::Route), [TABLE, COMMON, per_host]);
    let scopes: Vec<_> = snapshot
        .of_type(TypeUrl::ScopedRoute)
        .map(|resource| {
            let scope = ScopedRouteConfiguration::decode(resource.body.clone()).unwrap();
            assert_eq!(
                resource.routes,
                [scope.route_configuration_name.as_str().into()]
            );
            (scope.name, scope.route_configuration_name)
        })
        .collect();
    let expected = [
        ("edge/HTTP/8080/*", COMMON),
        ("edge/HTTP/8080/one.example.com", per_host),
        ("edge/HTTP/8080/two.example.com", per_host),
    ];
    assert_eq!(
        scopes,
        expected.map(|(key, table)| (key.to_owned(), table.to_owned()))
    );
    let per_host = snapshot.get(TypeUrl::Route, per_host).unwrap();
    assert_eq!(per_host.clusters, ["One.example.com".into()]);
    let message = RouteConfiguration::decode(per_host.body.clone()).unwrap();
    assert_eq!(message.name, per_host.name);
    assert!(message.ignore_port_in_host_matching);
    assert_eq!(message.virtual_hosts.len(), 1);
    let common = snapshot.get(TypeUrl::Route, COMMON).unwrap();
    assert_eq!(common.clusters, ["*".into(), "*.example.com".into()]);
}

#[test]
fn changing_one_host_updates_only_its_route_configuration() {
    let hosts = |route_name| {
        let hosts = [host(&["*"], ""), host(&["a"], route_name), host(&["b"], "")];
        snapshot_with(hosts.into())
    };
    let mut tables = ScopedRouteTables::default();
    let mut listeners = ScopedListeners::default();
    let before = tables.convert(&hosts(""), &mut listeners);
    let after = tables.convert(&hosts("new"), &mut listeners);
    for (type_url, resource) in after.iter() {
        let same = before.get(type_url, &resource.name) == Some(resource);
        let has_host = [TABLE, &format!("{TABLE}:a")].contains(&&*resource.name);
        assert_eq!(same, !has_host, "{resource:?}");
    }
    assert_eq!(
        after,
        ScopedRouteTables::default().convert(&hosts("new"), &mut listeners)
    );
}

#[test]
fn sni_selected_route_configuration_is_not_split() {
    let resource = XdsResource::new("edge:HTTPS:8443:a", &RouteConfiguration::default());
    let mut snapshot = XdsSnapshot::new();
    snapshot.insert(TypeUrl::Route, resource);
    let converted =
        ScopedRouteTables::default().convert(&snapshot, &mut ScopedListeners::default());
    assert_eq!(converted, snapshot);
}

fn many_hosts(count: usize) -> Vec<VirtualHost> {
    (0..count).map(|n| host(&[&format!("h{n}")], "")).collect()
}

/// Builds a snapshot with these hosts and a listener with one HTTP filter.
fn gateway(hosts: Vec<VirtualHost>, filter: &str) -> XdsSnapshot {
    let manager = HttpConnectionManager {
        route_specifier: Some(RouteSpecifier::Rds(Rds {
            route_config_name: TABLE.to_owned(),
            config_source: None,
        })),
        http_filters: vec![HttpFilter {
            name: filter.to_owned(),
            ..rate_limit::filter()
        }],
        ..HttpConnectionManager::default()
    };
    let listener = Listener {
        filter_chains: vec![FilterChain {
            filters: vec![Filter {
                name: "http".to_owned(),
                config_type: Some(ConfigType::TypedConfig(wire::any(&manager))),
            }],
            ..FilterChain::default()
        }],
        ..Listener::default()
    };
    let mut snapshot = snapshot_with(hosts);
    let listener = XdsResource::new("edge", &listener).with_routes([TABLE.into()]);
    snapshot.insert(TypeUrl::Listener, listener);
    snapshot
}

fn is_scoped(snapshot: &XdsSnapshot) -> bool {
    snapshot.get(TypeUrl::Listener, "edge").unwrap().scoped
}

#[test]
fn listener_switches_at_thresholds_and_both_forms_stay_current() {
    let mut tables = ScopedRouteTables::default();
    let mut listeners = ScopedListeners::default();
    for (count, scoped) in [
        (49, false),
        (50, true),
        (25, true),
        (24, false),
        (49, false),
    ] {
        let input = gateway(many_hosts(count), rate_limit::FILTER);
        let output = tables.convert(&input, &mut listeners);
        assert_eq!(is_scoped(&output), scoped, "{count}");
        assert_eq!(names(&output, TypeUrl::ScopedRoute).len(), count + 1);
        assert_eq!(names(&output, TypeUrl::Route).len(), count + 2);
        let whole = output.get(TypeUrl::Route, TABLE);
        assert_eq!(whole, input.get(TypeUrl::Route, TABLE));
        let expected = if scoped { &output } else { &input };
        assert_eq!(without_unused_scopes(&output), *expected);
    }
    assert!(
        tables
            .convert(&XdsSnapshot::new(), &mut listeners)
            .is_empty()
    );
}

#[test]
fn listener_with_large_host_switches_at_thresholds() {
    let mut tables = ScopedRouteTables::default();
    let mut listeners = ScopedListeners::default();
    for (count, scoped) in [
        (999, false),
        (1000, true),
        (500, true),
        (499, false),
        (999, false),
    ] {
        let mut large = host(&["a"], "");
        large.routes = vec![large.routes[0].clone(); count];
        let output = tables.convert(&gateway(vec![large], rate_limit::FILTER), &mut listeners);
        assert_eq!(is_scoped(&output), scoped, "{count}");
    }
}

#[test]
fn listener_keeps_whole_table_if_split_would_change_behavior() {
    let convert =
        |snapshot| ScopedRouteTables::default().convert(&snapshot, &mut ScopedListeners::default());
    assert!(!is_scoped(&convert(gateway(many_hosts(50), "ext_authz"))));
    // A filter that is disabled by default, with another configuration than its own.
    assert!(!is_scoped(&convert(gateway(
        many_hosts(50),
        fault_injection::FILTER
    ))));
    let edits: [fn(&mut VirtualHost); 4] = [
        |host| {
            host.routes[0].action = Some(Action::Route(RouteAction {
                upgrade_configs: vec![UpgradeConfig::default()],
                ..RouteAction::default()
            }));
        },
        |host| host.domains.push("H1".to_owned()),
        |host| {
            let configs = &mut host.routes[0].typed_per_filter_config;
            configs.insert("gzip-compress".to_owned(), filter_config::disabled());
        },
        |host| {
            host.routes[0].action = Some(Action::Route(RouteAction {
                internal_redirect_policy: Some(InternalRedirectPolicy::default()),
                ..RouteAction::default()
            }));
        },
    ];
    for edit in edits {
        let mut hosts = many_hosts(50);
        edit(&mut hosts[0]);
        assert!(!is_scoped(&convert(gateway(hosts, rate_limit::FILTER))));
    }
}
