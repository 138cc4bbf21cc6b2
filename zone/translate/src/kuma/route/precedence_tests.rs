use std::cmp::Ordering;
use std::sync::Arc;

use jiff::Timestamp;
use proptest::prelude::*;

use torii_ir::{Diagnostics, Route};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::{
    Header, Path, Query,
};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::{Match, Rule};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::{Backend, Conf, HttpRoute, conf};
use torii_proto::kuma::mesh::v1alpha1::{self as kuma, Selector};
use torii_resource::tags::Tags;
use torii_resource::{Resource, Revision, Stamp, kinds};

use super::{RouteContext, translate};
use crate::testing::gateway_view;

fn service(name: &str) -> Tags {
    Tags::from([("kuma.io/service".to_owned(), name.to_owned())])
}

/// Translates one route resource for each creation revision and list of rules.
fn translated(specs: &[(u64, Vec<Vec<Match>>)]) -> Vec<Route> {
    let selectors = vec![Selector {
        r#match: service("gw"),
    }];
    let mut resources = Vec::new();
    for (i, (revision, rules)) in specs.iter().enumerate() {
        let rules = rules.iter().map(|matches| Rule {
            matches: matches.clone(),
            backends: vec![Backend {
                weight: 0,
                destination: service("blue"),
            }],
            ..Rule::default()
        });
        let spec = kuma::MeshGatewayRoute {
            selectors: selectors.clone(),
            conf: Some(Conf {
                route: Some(conf::Route::Http(HttpRoute {
                    rules: rules.collect(),
                    ..HttpRoute::default()
                })),
            }),
        };
        let mut route = Resource::new::<kinds::MeshGatewayRoute>("m", &format!("r{i}"), &spec);
        route.created = Stamp {
            revision: Revision(*revision),
            time: Timestamp::UNIX_EPOCH,
        };
        resources.push(Arc::new(route));
    }
    let view = gateway_view("{port: 80, protocol: HTTP}", resources);
    let context = RouteContext {
        table: "table",
        listener: &view.listeners[0],
        defaults: None,
        upstreams: &view.upstreams,
        secure: false,
    };
    let mut report = Diagnostics::default();
    let routes: Vec<_> = context
        .listener
        .routes
        .iter()
        .flat_map(|route| translate(route, context, &mut Arc::default(), &mut report).0)
        .collect();
    assert!(report.is_clean() && !routes.is_empty(), "{report:?}");
    routes
}

type Identity = (String, usize, usize);

fn identity(route: &Route) -> Identity {
    let id = &route.id;
    (id.resource.name.to_string(), id.rule, id.r#match)
}

fn sorted(routes: &[Route]) -> Vec<Identity> {
    let mut references: Vec<&Route> = routes.iter().collect();
    references.sort_unstable_by(|left, right| left.precedence(right));
    references.into_iter().map(identity).collect()
}

fn path(kind: i32, value: &str) -> Option<Path> {
    Some(Path {
        r#match: kind,
        value: value.to_owned(),
    })
}

fn any_match() -> impl Strategy<Value = Match> {
    let path = prop_oneof![
        Just(None),
        (0..3, "/[ab]{0,2}/?").prop_map(|(kind, value)| path(kind, &value)),
    ];
    let header = Header {
        name: "x".to_owned(),
        r#match: 3,
        ..Header::default()
    };
    let query = Query {
        name: "q".to_owned(),
        value: "v".to_owned(),
        ..Query::default()
    };
    (path, 0..3, 0..3usize, 0..2usize).prop_map(move |(path, method, headers, queries)| Match {
        path,
        method,
        headers: vec![header.clone(); headers],
        query_parameters: vec![query.clone(); queries],
    })
}

fn any_routes() -> impl Strategy<Value = Vec<(u64, Vec<Vec<Match>>)>> {
    let rules = prop::collection::vec(prop::collection::vec(any_match(), 1..4), 1..3);
    prop::collection::vec((1..3u64, rules), 1..4)
}

proptest! {
    #[test]
    fn order_is_total(specs in any_routes()) {
        let routes = translated(&specs);
        for left in &routes {
            for right in &routes {
                let order = left.precedence(right);
                prop_assert_eq!(order, right.precedence(left).reverse());
                if order == Ordering::Equal {
                    prop_assert_eq!(identity(left), identity(right));
                }
            }
        }
    }

    #[test]
    fn order_is_independent_of_input_order(specs in any_routes(), seed in any::<u64>()) {
        let mut routes = translated(&specs);
        let before = sorted(&routes);
        let rotation = usize::try_from(seed % 7).unwrap() % routes.len().max(1);
        routes.rotate_left(rotation);
        routes.reverse();
        prop_assert_eq!(before, sorted(&routes));
    }
}

#[test]
fn exact_match_precedes_prefix_with_same_path_and_method() {
    let mut with_method = Match {
        path: path(1, "/api"),
        ..Match::default()
    };
    with_method.method = 3;
    let exact = Match {
        path: path(0, "/api"),
        ..Match::default()
    };
    let routes = translated(&[(1, vec![vec![with_method], vec![exact]])]);
    let order: Vec<_> = sorted(&routes).into_iter().map(|id| id.1).collect();
    assert_eq!(order, [1, 0]);
}

#[test]
fn equal_matches_are_ordered_by_age_then_name_then_rule() {
    let single_rule = || {
        vec![vec![Match {
            path: path(0, "/same"),
            ..Match::default()
        }]]
    };
    let mut twice = single_rule();
    twice.extend(single_rule());
    let routes = translated(&[(2, single_rule()), (1, single_rule()), (1, twice)]);
    let order: Vec<_> = sorted(&routes).into_iter().map(|id| (id.0, id.1)).collect();
    let expected =
        [("r1", 0), ("r2", 0), ("r2", 1), ("r0", 0)].map(|(name, rule)| (name.to_owned(), rule));
    assert_eq!(order, expected);
}

#[test]
fn regex_with_method_precedes_regex_of_equal_length_without_method() {
    let regex = |value: &str, method: i32| Match {
        path: path(2, value),
        method,
        ..Match::default()
    };
    let routes = translated(&[(1, vec![vec![regex("/a.*", 0), regex("/b.*", 3)]])]);
    let order: Vec<_> = sorted(&routes).into_iter().map(|id| id.2).collect();
    assert_eq!(order, [1, 0]);
}

#[test]
fn header_only_match_precedes_catch_all_path() {
    let canary = Match {
        headers: vec![Header {
            name: "x-canary".to_owned(),
            r#match: 3,
            ..Header::default()
        }],
        ..Match::default()
    };
    let path_match = |kind: i32, value: &str| Match {
        path: path(kind, value),
        ..Match::default()
    };
    let routes = translated(&[(
        1,
        vec![vec![path_match(1, "/"), path_match(2, "/.*"), canary]],
    )]);
    let order: Vec<_> = sorted(&routes).into_iter().map(|id| id.2).collect();
    assert_eq!(order, [2, 0, 1]);
}
