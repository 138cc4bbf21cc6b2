use proptest::prelude::*;

use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::config::route::v3::route_match::{ConnectMatcher, PathSpecifier};
use torii_proto::envoy::config::route::v3::{Route, RouteAction, RouteMatch, VirtualHost};

use super::*;
use crate::filters::{fault_injection, rate_limit};
use crate::{ScopedListeners, ScopedRouteTables, filter_config};

const INDEX: &str = "edge:HTTP:8080:*:a.test";
const SMALL: PathSplit = PathSplit {
    host_routes: 4,
    table_routes: 2,
};

/// Builds a host with a route for each prefix, whose cluster is named after it.
fn host(prefixes: impl IntoIterator<Item = String>) -> VirtualHost {
    let routes = prefixes.into_iter().map(|prefix| Route {
        action: Some(Action::Route(RouteAction {
            cluster_specifier: Some(ClusterSpecifier::Cluster(prefix.clone())),
            ..RouteAction::default()
        })),
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Prefix(prefix.clone())),
            ..RouteMatch::default()
        }),
        name: prefix,
        ..Route::default()
    });
    VirtualHost {
        domains: vec!["a.test".to_owned()],
        routes: routes.collect(),
        ..VirtualHost::default()
    }
}

fn services(count: usize) -> VirtualHost {
    host((0..count).map(|n| format!("/api/v1/svc-{n}/")))
}

fn convert(tables: &mut ScopedRouteTables, host: VirtualHost) -> XdsSnapshot {
    let table = RouteConfiguration {
        virtual_hosts: vec![host],
        ..RouteConfiguration::default()
    };
    let mut snapshot = XdsSnapshot::new();
    snapshot.insert(TypeUrl::Route, XdsResource::new("edge:HTTP:8080:*", &table));
    tables.convert(&snapshot, &mut ScopedListeners::default())
}

fn names(snapshot: &XdsSnapshot) -> &[Arc<str>] {
    &snapshot.get(TypeUrl::Route, INDEX).unwrap().routes
}

fn routes(snapshot: &XdsSnapshot, table: &str) -> Vec<String> {
    let body = &*snapshot.get(TypeUrl::Route, table).unwrap().body;
    let mut table = RouteConfiguration::decode(body).unwrap();
    let routes = table.virtual_hosts.remove(0).routes.into_iter();
    routes.map(|route| route.name).collect()
}

/// Returns the table that the index of `snapshot` selects for `path`.
fn select<'a>(snapshot: &'a XdsSnapshot, path: &str) -> Option<&'a str> {
    let names = names(snapshot).iter().map(|name| &**name);
    let matching = names.filter(|name| path.starts_with(name.split('#').nth(2).unwrap()));
    matching.max_by_key(|name| name.len())
}

#[test]
fn change_of_one_route_changes_one_small_table() {
    let mut tables = ScopedRouteTables::default();
    let mut host = services(2000);
    let before = convert(&mut tables, host.clone());
    host.routes[1234].name = "changed".to_owned();
    let after = convert(&mut tables, host);
    let table = select(&after, "/api/v1/svc-1234/").unwrap();
    let changed = Vec::from_iter(after.changed_since(TypeUrl::Route, &before));
    assert_eq!(changed, [&"edge:HTTP:8080:*".into(), &table.into()]);
    assert_eq!(routes(&after, table).len(), 111);
    let clusters = &after.get(TypeUrl::Route, table).unwrap().clusters;
    assert_eq!(clusters.len(), 111);
    assert!(names(&convert(&mut tables, services(999))).is_empty());
}

#[test]
fn change_of_host_settings_reaches_all_tables() {
    let mut tables = ScopedRouteTables::new(SMALL);
    let mut host = services(200);
    convert(&mut tables, host.clone());
    host.response_headers_to_remove.push("server".to_owned());
    let fresh = convert(&mut ScopedRouteTables::new(SMALL), host.clone());
    assert_eq!(convert(&mut tables, host), fresh);
}

#[test]
fn first_use_of_filter_renames_all_tables() {
    let mut tables = ScopedRouteTables::new(SMALL);
    let mut host = services(40);
    let before = convert(&mut tables, host.clone());
    let configs = &mut host.routes[0].typed_per_filter_config;
    configs.insert(fault_injection::FILTER.to_owned(), filter_config::enabled());
    let after = convert(&mut tables, host);
    assert!(names(&after).len() > 1);
    for name in names(&before) {
        assert!(after.get(TypeUrl::Route, name).is_none(), "{name}");
    }
}

#[test]
fn host_stays_whole_if_split_would_change_behavior() {
    let edits: [fn(&mut VirtualHost); 2] = [
        |host| {
            let bucket = wire::any(&RouteMatch::default());
            let configs = &mut host.typed_per_filter_config;
            configs.insert(rate_limit::FILTER.to_owned(), bucket);
        },
        |host| {
            let connect = PathSpecifier::ConnectMatcher(ConnectMatcher::default());
            host.routes[0].r#match.as_mut().unwrap().path_specifier = Some(connect);
        },
    ];
    for edit in edits {
        let mut host = services(40);
        edit(&mut host);
        assert!(names(&convert(&mut ScopedRouteTables::new(SMALL), host)).is_empty());
    }
}

proptest! {
    /// Envoy gets the tables before their index, so the old index must work with them.
    #[test]
    fn old_and_new_index_select_first_matching_route(
        versions in prop::collection::vec(prop::collection::vec("/[ab/]{0,3}", 0..30), 2..5),
        paths in prop::collection::vec("/[ab/]{0,4}", 10),
    ) {
        let mut tables = ScopedRouteTables::new(SMALL);
        let mut before = convert(&mut tables, services(0));
        for prefixes in versions {
            let after = convert(&mut tables, host(prefixes.clone()));
            let fresh = convert(&mut ScopedRouteTables::new(SMALL), host(prefixes.clone()));
            prop_assert_eq!(&after, &fresh);
            for path in &paths {
                let first = |all: &[String]| all.iter().find(|prefix| path.starts_with(*prefix)).cloned();
                let old = select(&before, path).filter(|name| after.get(TypeUrl::Route, name).is_some());
                for table in old.into_iter().chain([select(&after, path).unwrap_or(INDEX)]) {
                    prop_assert_eq!(first(&routes(&after, table)), first(&prefixes), "{}", table);
                }
            }
            before = after;
        }
    }
}
