use std::collections::BTreeMap;
use std::sync::Arc;

use torii_index::{IndexedRoute, ListenerView};
use torii_ir::Diagnostics;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::{HttpRoute, conf};
use torii_resource::tags::Tags;
use torii_resource::{ResourceKey, Stamp};

use super::{RoutesByHostname, hosts};
use crate::kuma::listener::ListenerGroup;

fn route(name: &str, hostnames: &[&str]) -> Arc<IndexedRoute> {
    Arc::new(IndexedRoute {
        key: ResourceKey::new("MeshGatewayRoute", "default", name),
        name: Arc::from(name),
        created: Stamp::default(),
        selectors: Vec::new(),
        conf: Some(conf::Route::Http(HttpRoute {
            hostnames: hostnames.iter().map(|entry| (*entry).to_owned()).collect(),
            ..HttpRoute::default()
        })),
        services: std::collections::BTreeSet::new(),
        invalid_patterns: BTreeMap::new(),
        last_known_good: None,
    })
}

/// Returns the virtual hosts of one listener group with their route names (`421` for another
/// listener's host), and the number of errors.
fn group_hosts(
    hostname: &str,
    served: &[&str],
    listeners: &[(&str, &[Arc<IndexedRoute>])],
) -> (Vec<(String, String)>, usize) {
    let views: Vec<(String, ListenerView)> = listeners
        .iter()
        .enumerate()
        .map(|(index, (hostname, routes))| {
            let view = ListenerView {
                policies: Arc::default(),
                target_ref_routes: torii_resource::targetref::MatchedPolicies::default(),
                index,
                spec: Arc::new(Listener::default()),
                tags: Arc::new(Tags::from([(
                    "listener".to_owned(),
                    (*hostname).to_owned(),
                )])),
                routes: routes.to_vec(),
                mismatched_routes: imbl::OrdMap::new(),
            };
            ((*hostname).to_owned(), view)
        })
        .collect();
    let references: Vec<_> = views
        .iter()
        .map(|(hostname, view)| (hostname.clone(), view))
        .collect();
    let mut report = Diagnostics::default();
    let group = ListenerGroup {
        hostname: hostname.to_owned(),
        routes: "part".to_owned(),
        listeners: references,
    };
    let indexes: Vec<_> = listeners
        .iter()
        .map(|(_, routes)| {
            let mut index = RoutesByHostname::default();
            routes.iter().for_each(|route| index.insert(route));
            index
        })
        .collect();
    let found = hosts(
        &group,
        |i| &indexes[i],
        &served.iter().copied().collect(),
        &mut report,
    )
    .into_iter()
    .map(|host| {
        let mut routes: Vec<&str> = host.routes.iter().map(|route| &*route.name).collect();
        routes.extend(host.misdirected.then_some("421"));
        (host.hostname, routes.join(" "))
    })
    .collect();
    (found, report.finish().0.len())
}

/// Like `group_hosts`, for listeners that are not distinguished by SNI.
fn hosts_without_sni(listeners: &[(&str, &[Arc<IndexedRoute>])]) -> (Vec<(String, String)>, usize) {
    group_hosts("*", &["*"], listeners)
}

fn assert_hosts(listeners: &[(&str, &[Arc<IndexedRoute>])], expected: &[(&str, &str)]) {
    let expected: Vec<_> = expected
        .iter()
        .map(|(host, routes)| ((*host).to_owned(), (*routes).to_owned()))
        .collect();
    assert_eq!(hosts_without_sni(listeners).0, expected);
    let reversed: Vec<_> = listeners.iter().copied().rev().collect();
    assert_eq!(
        hosts_without_sni(&reversed).0,
        expected,
        "the order of listeners must not matter"
    );
}

#[test]
fn route_without_hostnames_stays_on_wildcard_host() {
    assert_hosts(
        &[("*", &[route("any", &[])]), ("a.com", &[])],
        &[("a.com", ""), ("*", "any")],
    );
}

#[test]
fn route_with_hostnames_creates_hosts_and_skips_wildcard_host() {
    assert_hosts(
        &[("*", &[route("named", &["foo.com", "bar.com"])])],
        &[("foo.com", "named"), ("bar.com", "named"), ("*", "")],
    );
}

#[test]
fn wildcard_hostname_attaches_to_all_covered_hosts() {
    let wild = route("a-wild", &["*.com"]);
    let named = route("b-named", &["x.foo.com"]);
    assert_hosts(
        &[("*", &[wild, named]), ("own.com", &[]), ("foocom", &[])],
        &[
            ("x.foo.com", "a-wild b-named"),
            ("own.com", "a-wild"),
            ("foocom", ""),
            ("*.com", "a-wild"),
            ("*", ""),
        ],
    );
}

#[test]
fn route_on_named_listener_is_kept_when_hostnames_overlap() {
    let routes = [
        route("equal", &["foo.com"]),
        route("covers", &["*.com"]),
        route("other", &["bar.com"]),
        route("suffix-only", &["foo.bar.com"]),
    ];
    assert_hosts(&[("foo.com", &routes)], &[("foo.com", "covers equal")]);
}

#[test]
fn wildcard_listener_serves_narrower_route_on_all_its_hostnames() {
    assert_hosts(
        &[("*.com", &[route("narrow", &["deep.foo.com"])])],
        &[("*.com", "narrow")],
    );
}

#[test]
fn hostnames_are_case_insensitive() {
    assert_hosts(
        &[(
            "*",
            &[route("one", &["FOO.com"]), route("two", &["foo.com"])],
        )],
        &[("foo.com", "one two"), ("*", "")],
    );
}

#[test]
fn route_with_only_invalid_hostnames_does_not_become_catch_all() {
    let (found, errors) = hosts_without_sni(&[("*", &[route("bad", &["bad host"])])]);
    assert_eq!(found, [("*".to_owned(), String::new())]);
    assert_eq!(errors, 1);
}

#[test]
fn route_from_two_listeners_appears_once_per_host() {
    let both = [route("both", &["foo.com"])];
    assert_hosts(
        &[("*", &both), ("foo.com", &both)],
        &[("foo.com", "both"), ("*", "")],
    );
}

#[test]
fn route_table_returns_421_for_hostnames_of_other_listeners() {
    let served = ["shop.a.com", "*.a.com", "*"];
    let any = [route("any", &[])];
    for (sni, expected) in [
        ("shop.a.com", &[("shop.a.com", "any"), ("*", "421")][..]),
        (
            "*.a.com",
            &[("shop.a.com", "421"), ("*.a.com", "any"), ("*", "421")],
        ),
        (
            "*",
            &[("shop.a.com", "421"), ("*.a.com", "421"), ("*", "any")],
        ),
    ] {
        let (found, _) = group_hosts(sni, &served, &[(sni, &any)]);
        let expected: Vec<_> = expected
            .iter()
            .map(|(host, routes)| ((*host).to_owned(), (*routes).to_owned()))
            .collect();
        assert_eq!(found, expected, "{sni}");
    }
}

#[test]
fn route_hostname_returns_421_when_sni_selects_another_listener() {
    let named = [route("named", &["x.a.com", "*.y.a.com", "b.com"])];
    let (found, _) = group_hosts("*", &["*.a.com", "*"], &[("*", &named)]);
    let routes = |host: &str| &found.iter().find(|entry| entry.0 == host).unwrap().1;
    assert_eq!([routes("x.a.com"), routes("*.y.a.com")], ["421", "421"]);
    assert_eq!(routes("b.com"), "named");
}
