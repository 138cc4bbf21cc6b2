use prost::Message as _;

use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::config::route::v3::{
    Route, RouteAction, RouteConfiguration, ScopedRouteConfiguration, VirtualHost,
};

use super::*;

const TABLE: &str = "edge:HTTP:8080:*";

/// A virtual host with one route; its cluster has the name of the host's first domain.
fn host(domains: &[&str], header: &str) -> VirtualHost {
    let to = RouteAction {
        cluster_specifier: Some(ClusterSpecifier::Cluster(domains[0].to_owned())),
        ..RouteAction::default()
    };
    VirtualHost {
        name: domains[0].to_owned(),
        domains: domains.iter().map(ToString::to_string).collect(),
        routes: vec![Route {
            name: header.to_owned(),
            action: Some(Action::Route(to)),
            ..Route::default()
        }],
        ..VirtualHost::default()
    }
}

fn whole(virtual_hosts: Vec<VirtualHost>) -> XdsSnapshot {
    let clusters = virtual_hosts.iter().map(|host| Arc::from(&*host.name));
    let clusters: Vec<Arc<str>> = clusters.collect();
    let message = RouteConfiguration {
        name: TABLE.to_owned(),
        virtual_hosts,
        ignore_port_in_host_matching: true,
        ..RouteConfiguration::default()
    };
    let mut parts = XdsSnapshot::new();
    let part = XdsResource::new(TABLE, &message).with_clusters(clusters);
    parts.insert(TypeUrl::Route, part);
    parts
}

fn names(parts: &XdsSnapshot, of: TypeUrl) -> Vec<&str> {
    parts.of_type(of).map(|part| part.name.as_str()).collect()
}

#[test]
fn hosts_with_exact_names_have_tables_of_their_own() {
    let hosts = [
        host(&["*"], ""),
        host(&["*.example.com"], ""),
        host(&["One.example.com", "two.example.com"], ""),
    ];
    let parts =
        ScopedRouteTables::default().divide(&whole(hosts.into()), &mut ScopedListeners::default());
    let own = "edge:HTTP:8080:*:One.example.com";
    assert_eq!(names(&parts, TypeUrl::Route), [TABLE, own]);
    let scopes = parts.of_type(TypeUrl::ScopedRoute);
    let scopes: Vec<_> = scopes
        .map(|part| {
            let scope = ScopedRouteConfiguration::decode(part.body.clone()).unwrap();
            assert_eq!(
                part.routes,
                [scope.route_configuration_name.as_str().into()]
            );
            (scope.name, scope.route_configuration_name)
        })
        .collect();
    let expected = [
        ("edge/HTTP/8080/*", TABLE),
        ("edge/HTTP/8080/one.example.com", own),
        ("edge/HTTP/8080/two.example.com", own),
    ];
    assert_eq!(
        scopes,
        expected.map(|(key, table)| (key.to_owned(), table.to_owned()))
    );
    let own = parts.get(TypeUrl::Route, own).unwrap();
    assert_eq!(own.clusters, ["One.example.com".into()]);
    let message = RouteConfiguration::decode(own.body.clone()).unwrap();
    assert_eq!(message.name, own.name);
    assert!(message.ignore_port_in_host_matching);
    assert_eq!(message.virtual_hosts.len(), 1);
    let common = parts.get(TypeUrl::Route, TABLE).unwrap();
    assert_eq!(common.clusters, ["*".into(), "*.example.com".into()]);
}

#[test]
fn a_change_of_one_host_writes_its_table_alone() {
    let hosts = |header| {
        let hosts = [host(&["*"], ""), host(&["a"], header), host(&["b"], "")];
        whole(hosts.into())
    };
    let (mut tables, mut listeners) = (ScopedRouteTables::default(), ScopedListeners::default());
    let before = tables.divide(&hosts(""), &mut listeners);
    let after = tables.divide(&hosts("new"), &mut listeners);
    for (of, part) in after.iter() {
        let same = before.get(of, &part.name) == Some(part);
        assert_eq!(same, part.name != format!("{TABLE}:a"), "{part:?}");
    }
    assert_eq!(
        after,
        ScopedRouteTables::default().divide(&hosts("new"), &mut listeners)
    );
}

#[test]
fn tables_that_are_found_by_the_name_of_a_server_stay_whole() {
    let part = XdsResource::new("edge:HTTPS:8443:a", &RouteConfiguration::default());
    let mut parts = XdsSnapshot::new();
    parts.insert(TypeUrl::Route, part);
    let divided = ScopedRouteTables::default().divide(&parts, &mut ScopedListeners::default());
    assert_eq!(divided, parts);
}
