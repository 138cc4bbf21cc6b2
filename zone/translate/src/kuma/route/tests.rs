use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_index::IndexedRoute;
use torii_ir::{Diagnostics, PathMatch, PathRewrite};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::header_filter::Header;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::{
    Filter as Kind, HeaderFilter, Rewrite,
};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::Path;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::path::MatchType as PathType;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::{Filter, Match};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::{
    Backend as BackendSpec, HttpRoute, conf,
};
use torii_resource::tags::Tags;
use torii_resource::{ResourceKey, Stamp};

use super::{RewriteSpec, RouteContext, RuleSpec, parse_backends, translate};
use crate::testing::gateway_view;

fn route(rules: Vec<RuleSpec>) -> IndexedRoute {
    IndexedRoute {
        key: ResourceKey::new("MeshGatewayRoute", "m", "route"),
        name: Arc::from("route"),
        created: Stamp::default(),
        selectors: Vec::new(),
        conf: Some(conf::Route::Http(HttpRoute {
            rules,
            ..HttpRoute::default()
        })),
        services: BTreeSet::new(),
        invalid_patterns: BTreeMap::new(),
        last_known_good: None,
    }
}

fn backend(service: &str, weight: u32) -> BackendSpec {
    let destination = Tags::from([("kuma.io/service".to_owned(), service.to_owned())]);
    BackendSpec {
        weight,
        destination,
    }
}

fn path_match(kind: PathType, value: &str) -> Match {
    Match {
        path: Some(Path {
            r#match: kind as i32,
            value: value.to_owned(),
        }),
        ..Match::default()
    }
}

fn rule(criteria: Match, filters: Vec<Kind>) -> RuleSpec {
    RuleSpec {
        matches: vec![criteria],
        filters: filters
            .into_iter()
            .map(|filter| Filter {
                filter: Some(filter),
            })
            .collect(),
        backends: vec![backend("blue", 0)],
    }
}

fn rewrite(path: RewriteSpec) -> Kind {
    Kind::Rewrite(Rewrite {
        path: Some(path),
        host_to_backend_hostname: false,
    })
}

/// Returns the path and rewrite of each translated route, and the fields that have errors.
fn translated(rules: Vec<RuleSpec>) -> (Vec<(PathMatch, Option<PathRewrite>)>, Vec<String>) {
    let route = route(rules);
    let mut report = Diagnostics::default();
    let view = gateway_view("{port: 80, protocol: HTTP}", []);
    let context = RouteContext {
        table: "table",
        listener: &view.listeners[0],
        defaults: None,
        upstreams: &view.upstreams,
        secure: false,
    };
    let (routes, _) = translate(&route, context, &mut Arc::default(), &mut report);
    let found = routes
        .into_iter()
        .map(|route| (route.matcher.path, route.rewrite))
        .collect();
    let errors = report
        .finish()
        .0
        .into_iter()
        .map(|error| error.field)
        .collect();
    (found, errors)
}

fn exact(path: &str) -> PathMatch {
    PathMatch::Exact(path.to_owned())
}

fn prefix(path: &str) -> PathMatch {
    PathMatch::Prefix(path.to_owned())
}

fn full_rewrite(path: &str) -> Option<PathRewrite> {
    Some(PathRewrite::Full(path.to_owned()))
}

fn prefix_rewrite(path: &str) -> Option<PathRewrite> {
    Some(PathRewrite::Prefix(path.to_owned()))
}

#[test]
fn prefix_yields_one_route_without_trailing_slashes() {
    let (found, _) = translated(vec![rule(path_match(PathType::Prefix, "/api//"), vec![])]);
    assert_eq!(found, [(prefix("/api"), None)]);
    let (found, _) = translated(vec![rule(path_match(PathType::Prefix, "/"), vec![])]);
    assert_eq!(found, [(prefix(""), None)]);
}

#[test]
fn prefix_replacement_has_no_trailing_slash() {
    for (path, new, expected) in [
        (
            "/prefix/a",
            "/a/",
            (prefix("/prefix/a"), prefix_rewrite("/a")),
        ),
        ("/prefix", "/", (prefix("/prefix"), prefix_rewrite(""))),
        ("/", "/a/b", (prefix(""), prefix_rewrite("/a/b"))),
    ] {
        let filters = vec![rewrite(RewriteSpec::ReplacePrefixMatch(new.to_owned()))];
        let (found, _) = translated(vec![rule(path_match(PathType::Prefix, path), filters)]);
        assert_eq!(found, [expected]);
    }
}

#[test]
fn prefix_replacement_does_not_leak_into_other_matches_of_rule() {
    let mut spec = rule(
        path_match(PathType::Prefix, "/p"),
        vec![rewrite(RewriteSpec::ReplacePrefixMatch("/r".to_owned()))],
    );
    spec.matches.push(path_match(PathType::Exact, "/e"));
    let (found, _) = translated(vec![spec]);
    assert_eq!(found[1], (exact("/e"), prefix_rewrite("/r")));
}

#[test]
fn full_replacement_applies_to_all_paths_below_prefix() {
    let filters = vec![rewrite(RewriteSpec::ReplaceFull("/new".to_owned()))];
    let (found, _) = translated(vec![rule(path_match(PathType::Prefix, "/p"), filters)]);
    assert_eq!(found, [(prefix("/p"), full_rewrite("/new"))]);
}

#[test]
fn match_without_path_uses_root_prefix() {
    let (found, _) = translated(vec![rule(Match::default(), vec![])]);
    assert_eq!(found, [(prefix(""), None)]);
}

#[test]
fn invalid_match_does_not_affect_other_matches_of_rule() {
    let mut spec = rule(path_match(PathType::Exact, "relative"), vec![]);
    spec.matches.push(path_match(PathType::Exact, "/fine"));
    spec.matches.push(Match {
        method: 99,
        ..Match::default()
    });
    let (found, errors) = translated(vec![spec]);
    assert_eq!(found, [(exact("/fine"), None)]);
    assert_eq!(
        errors,
        [
            "conf.http.rules[0].matches[0].value",
            "conf.http.rules[0].matches[2].method"
        ]
    );
}

#[test]
fn invalid_filter_drops_only_its_rule() {
    let header = Header {
        name: "Host".to_owned(),
        value: "x".to_owned(),
    };
    let add = Kind::RequestHeader(HeaderFilter {
        add: vec![header],
        ..HeaderFilter::default()
    });
    let (found, errors) = translated(vec![
        rule(path_match(PathType::Exact, "/bad"), vec![add]),
        rule(path_match(PathType::Exact, "/fine"), vec![]),
    ]);
    assert_eq!(found, [(exact("/fine"), None)]);
    assert_eq!(
        errors,
        ["conf.http.rules[0].filters[0].request_header.add[0].name"]
    );
}

#[test]
fn weights_default_to_one_only_when_none_is_set() {
    let weights = |configured: &[u32]| {
        let mut spec = rule(path_match(PathType::Exact, "/"), vec![]);
        spec.backends = configured
            .iter()
            .map(|weight| backend("blue", *weight))
            .collect();
        let mut errors = Vec::new();
        let backends = parse_backends(&spec, &mut errors);
        backends.map(|backends| {
            backends
                .iter()
                .map(|(_, weight)| *weight)
                .collect::<Vec<_>>()
        })
    };
    assert_eq!(weights(&[0]), Some(vec![1]));
    assert_eq!(weights(&[0, 0]), Some(vec![1, 1]));
    assert_eq!(weights(&[3, 0]), Some(vec![3, 0]));
    assert_eq!(
        weights(&[u32::MAX, 1]),
        None,
        "Envoy sums weights in 32 bits"
    );
    assert_eq!(weights(&[]), None);
}
