use proptest::prelude::*;

use torii_proto::descriptor;
use torii_proto::envoy::config::route::v3::route_match::{ConnectMatcher, PathSpecifier};
use torii_proto::envoy::config::route::v3::{Route, RouteConfiguration, RouteMatch, VirtualHost};
use torii_proto::envoy::google::protobuf::BoolValue;

use super::leaves::{Leaves, MIN_OWN_ROUTES, TreeRoute, partition};
use super::path_key::PathKey;
use super::*;
use crate::filter_config;
use crate::filters::rate_limit;
use crate::route_match::regex;

fn route_match(path: PathSpecifier) -> RouteMatch {
    RouteMatch {
        path_specifier: Some(path),
        ..RouteMatch::default()
    }
}

fn tree_route(path: PathSpecifier) -> TreeRoute {
    TreeRoute {
        key: PathKey::new(&route_match(path)),
        can_copy: true,
        weight: 1,
    }
}

fn services(count: usize) -> impl Iterator<Item = PathSpecifier> {
    (0..count).map(|n| PathSpecifier::PathSeparatedPrefix(format!("/service/{n}")))
}

fn total(leaves: &Leaves<'_>) -> usize {
    leaves.values().map(Vec::len).sum()
}

/// Returns whether Envoy matches `target` with this path specifier.
fn matches(matcher: &RouteMatch, target: &str) -> bool {
    let path = target.split(['?', '#']).next().unwrap();
    let fold = |text: &str| match matcher.case_sensitive {
        Some(BoolValue { value: false }) => text.to_ascii_lowercase(),
        _ => text.to_owned(),
    };
    match matcher.path_specifier.as_ref().unwrap() {
        PathSpecifier::Path(exact) => fold(path) == fold(exact),
        PathSpecifier::Prefix(prefix) => fold(path).starts_with(&fold(prefix)),
        PathSpecifier::PathSeparatedPrefix(prefix) => fold(path)
            .strip_prefix(&fold(prefix))
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('/')),
        _ => true,
    }
}

fn any_match() -> impl Strategy<Value = (RouteMatch, bool)> {
    ("/[ab/Aé]{0,4}", 0..100, 0..100).prop_map(|(text, kind, flags)| {
        let mut matcher = route_match(match kind {
            0..40 => PathSpecifier::Path(text),
            40..90 => PathSpecifier::PathSeparatedPrefix(text),
            90..99 => PathSpecifier::Prefix(text),
            _ => PathSpecifier::ConnectMatcher(ConnectMatcher::default()),
        });
        matcher.case_sensitive = (flags == 0).then_some(BoolValue { value: false });
        (matcher, flags != 1)
    })
}

proptest! {
    #[test]
    fn selected_list_has_all_matching_routes_in_order(
        matchers in prop::collection::vec(any_match(), 0..200),
        targets in prop::collection::vec("/[ab/Aé?#;]{0,6}", 30),
    ) {
        let routes = matchers.iter().map(|(matcher, can_copy)| TreeRoute {
            key: PathKey::new(matcher),
            can_copy: *can_copy,
            weight: 1,
        });
        let routes: Vec<_> = routes.collect();
        let leaves = partition(&routes, MIN_OWN_ROUTES);
        prop_assert!(total(&leaves) <= 2 * routes.len());
        for (index, route) in routes.iter().enumerate() {
            let copies = leaves.values().filter(|list| list.contains(&index)).count();
            prop_assert!(copies == 1 || copies > 1 && route.can_copy);
        }
        for target in &targets {
            let matching = |index: &usize| matches(&matchers[*index].0, target);
            let expected: Vec<_> = (0..routes.len()).filter(matching).collect();
            let longest = leaves.iter().rfind(|(prefix, _)| target.starts_with(**prefix));
            let list = longest.into_iter().flat_map(|(_, list)| list).copied();
            prop_assert_eq!(list.filter(matching).collect::<Vec<_>>(), expected, "{}", target);
        }
    }

    #[test]
    fn regex_key_starts_every_match(
        pattern in r"\^?(/|a|b|a\?|b\*|a\{0,1\}|\.|\||\(a\)|\(\?i\)|\[ab\]){0,4}",
        paths in prop::collection::vec("[/abA]{0,4}", 100),
    ) {
        let compiled = ::regex::Regex::new(&format!("^(?:{pattern})$")).unwrap();
        let key = tree_route(PathSpecifier::SafeRegex(regex(&pattern))).key.text;
        for path in paths.iter().filter(|path| compiled.is_match(path)) {
            prop_assert!(path.starts_with(&key), "{} {}", path, key);
        }
    }
}

#[test]
fn lists_stay_short_with_5000_prefixes_or_regexes() {
    let regexes = (0..5_000).map(|n| PathSpecifier::SafeRegex(regex(&format!("/v{n}/users/.+"))));
    let cases: [Vec<_>; 2] = [services(5_000).collect(), regexes.collect()];
    for paths in cases {
        let root = PathSpecifier::Prefix("/".to_owned());
        let routes: Vec<_> = paths.into_iter().chain([root]).map(tree_route).collect();
        let longest = partition(&routes, MIN_OWN_ROUTES)
            .values()
            .map(Vec::len)
            .max()
            .unwrap();
        assert!(longest <= 16, "{longest}");
    }
}

#[test]
fn lists_grow_linearly_with_many_routes_for_all_paths() {
    let anywhere = (0..1_000).map(|n| PathSpecifier::SafeRegex(regex(&format!(".*/{n}"))));
    let routes: Vec<_> = services(5_000).chain(anywhere).map(tree_route).collect();
    let leaves = partition(&routes, MIN_OWN_ROUTES);
    assert!(leaves.len() > 1 && total(&leaves) <= 2 * routes.len());
}

#[test]
fn keys_of_very_long_paths_are_cut() {
    let nested = (1..3_000).map(|n| PathSpecifier::Path("/a".repeat(n)));
    let routes: Vec<_> = nested.map(tree_route).collect();
    assert!(
        partition(&routes, MIN_OWN_ROUTES)
            .keys()
            .all(|prefix| prefix.len() <= 256)
    );
}

/// Converts a table with `count` prefixes and a last route for `/`, and returns its virtual host.
fn converted(count: usize, edit: impl FnOnce(&mut RouteConfiguration)) -> serde_json::Value {
    let paths = services(count).chain([PathSpecifier::Prefix("/".to_owned())]);
    let routes = paths.map(|path| Route {
        r#match: Some(route_match(path)),
        ..Route::default()
    });
    let mut table = RouteConfiguration {
        virtual_hosts: vec![VirtualHost {
            name: "host".to_owned(),
            routes: routes.collect(),
            ..VirtualHost::default()
        }],
        ..RouteConfiguration::default()
    };
    edit(&mut table);
    let mut snapshot = XdsSnapshot::new();
    snapshot.insert(TypeUrl::Route, XdsResource::new("table", &table));
    let output = RouteTrees::default().convert(&snapshot);
    let body = &output.get(TypeUrl::Route, "table").unwrap().body;
    descriptor::to_json(TypeUrl::Route.as_str(), body).unwrap()["virtualHosts"][0].take()
}

#[test]
fn host_becomes_tree_at_threshold() {
    let small = converted(MIN_ROUTES - 2, |_| {});
    assert!(small["matcher"].is_null() && small["routes"].is_array());
    let large = converted(MIN_ROUTES - 1, |_| {});
    assert!(large["routes"].is_null() && large["name"] == "host");
    let leaf = &large["matcher"]["matcherTree"]["prefixMatchMap"]["map"]["/service/7"];
    let routes = leaf["action"]["typedConfig"]["routes"].as_array().unwrap();
    assert_eq!(routes[0]["match"]["pathSeparatedPrefix"], "/service/7");
    assert_eq!(routes.last().unwrap()["match"]["prefix"], "/");
}

#[test]
fn host_stays_plain_if_tree_would_change_behavior() {
    let edits: [fn(&mut RouteConfiguration); 3] = [
        |table| table.ignore_path_parameters_in_path_matching = true,
        |table| table.validate_clusters = Some(BoolValue { value: true }),
        |table| {
            let root = table.virtual_hosts[0].routes.last_mut().unwrap();
            let configs = &mut root.typed_per_filter_config;
            configs.insert(rate_limit::FILTER.to_owned(), filter_config::enabled());
        },
    ];
    for edit in edits {
        assert!(converted(MIN_ROUTES, edit)["routes"].is_array());
    }
}
