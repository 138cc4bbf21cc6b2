use prost::Message as _;

use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::config::route::v3::{
    Route, RouteAction, RouteConfiguration, ScopedRouteConfiguration, VirtualHost,
};

use super::*;

const TABLE: &str = "edge:HTTP:8080:*";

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
    let clusters = virtual_hosts.iter().map(|host| Arc::from(&*host.name));
    let clusters: Vec<Arc<str>> = clusters.collect();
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
    let per_host = "edge:HTTP:8080:*:One.example.com";
    assert_eq!(names(&snapshot, TypeUrl::Route), [TABLE, per_host]);
    let scopes = snapshot.of_type(TypeUrl::ScopedRoute);
    let scopes: Vec<_> = scopes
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
        ("edge/HTTP/8080/*", TABLE),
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
    let common = snapshot.get(TypeUrl::Route, TABLE).unwrap();
    assert_eq!(common.clusters, ["*".into(), "*.example.com".into()]);
}

#[test]
fn changing_one_host_updates_only_its_route_configuration() {
    let hosts = |route_name| {
        let hosts = [host(&["*"], ""), host(&["a"], route_name), host(&["b"], "")];
        snapshot_with(hosts.into())
    };
    let (mut tables, mut listeners) = (ScopedRouteTables::default(), ScopedListeners::default());
    let before = tables.convert(&hosts(""), &mut listeners);
    let after = tables.convert(&hosts("new"), &mut listeners);
    for (type_url, resource) in after.iter() {
        let same = before.get(type_url, &resource.name) == Some(resource);
        assert_eq!(same, resource.name != format!("{TABLE}:a"), "{resource:?}");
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
