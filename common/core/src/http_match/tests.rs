use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::Match;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::{
    Header, Path, Query,
};

use super::{HttpMatch, MatchRank, find_shadowed, literal_prefix};

const EXACT: i32 = 0;
const PREFIX: i32 = 1;
const REGEX: i32 = 2;

fn path(kind: i32, value: &str) -> Match {
    Match {
        path: Some(Path {
            r#match: kind,
            value: value.to_owned(),
        }),
        ..Match::default()
    }
}

fn header(base: Match, kind: i32, value: &str) -> Match {
    let header = Header {
        name: "x-a".to_owned(),
        r#match: kind,
        value: value.to_owned(),
    };
    Match {
        headers: vec![header],
        ..base
    }
}

fn unsatisfiable_reason(route_match: &Match) -> Option<String> {
    super::unsatisfiable_reason(&route_match.into())
}

/// Returns `(shadowed, shadowing)` index pairs. Matches of equal rank keep their given order.
fn shadowed(matches: &[Match]) -> Vec<(usize, usize)> {
    let matches: Vec<HttpMatch> = matches.iter().map(HttpMatch::from).collect();
    let ranks: Vec<MatchRank<'_>> = matches.iter().map(HttpMatch::rank).collect();
    let mut order: Vec<usize> = (0..matches.len()).collect();
    order.sort_by(|left, right| ranks[*left].cmp(&ranks[*right]));
    let sorted: Vec<MatchRank<'_>> = order.iter().map(|index| ranks[*index]).collect();
    let found = find_shadowed(&sorted, |index| &matches[order[index]]);
    found
        .into_iter()
        .map(|(later, earlier)| (order[later], order[earlier]))
        .collect()
}

#[test]
fn regex_under_unconditional_prefix_is_shadowed() {
    let api = path(REGEX, "/api/[1-9][0-9]*/(.*)");
    assert_eq!(shadowed(&[api.clone(), path(PREFIX, "/")]), [(0, 1)]);
    assert_eq!(shadowed(&[path(PREFIX, "/api/"), api.clone()]), [(1, 0)]);
    assert_eq!(shadowed(&[path(PREFIX, "/ap"), api.clone()]), []);
    assert_eq!(shadowed(&[header(path(PREFIX, "/"), 3, ""), api]), []);
}

#[test]
fn equal_match_is_shadowed_but_broader_match_is_not() {
    let exact = || path(EXACT, "/a");
    assert_eq!(shadowed(&[exact(), exact()]), [(1, 0)]);
    let present = header(exact(), 3, "");
    let equal = header(exact(), 0, "1");
    assert_eq!(shadowed(&[present.clone(), equal.clone()]), [(1, 0)]);
    assert_eq!(shadowed(&[equal, present]), []);
    assert_eq!(shadowed(&[exact(), header(exact(), 0, "1")]), []);
}

#[test]
fn non_canonical_path_is_unsatisfiable() {
    for value in ["/a//b", "/a/../b", "/a%2Fb", "/%7Ea", "/a?b=c", "/a b"] {
        assert!(
            unsatisfiable_reason(&path(EXACT, value)).is_some(),
            "{value}"
        );
        assert!(
            unsatisfiable_reason(&path(PREFIX, value)).is_some(),
            "{value}"
        );
    }
    for value in ["/", "/a", "/a/", "/a%20b", "/~a"] {
        assert_eq!(unsatisfiable_reason(&path(EXACT, value)), None, "{value}");
        assert_eq!(unsatisfiable_reason(&path(PREFIX, value)), None, "{value}");
    }
    let mut both = header(path(PREFIX, "/"), 2, "");
    both.headers
        .extend(header(Match::default(), 0, "1").headers);
    assert!(unsatisfiable_reason(&both).is_some());
}

#[test]
fn regex_matching_no_full_path_is_unsatisfiable() {
    for value in ["api/.*", "^api", r"/search\?q=.*", r"\.php$"] {
        assert!(
            unsatisfiable_reason(&path(REGEX, value)).is_some(),
            "{value}"
        );
    }
    for value in [
        "/api/.*", "^/api", ".*", r"\/a", "(/a|b)", "a|/b", "/a?", "a?/b", "[/]a",
    ] {
        assert_eq!(unsatisfiable_reason(&path(REGEX, value)), None, "{value}");
    }
}

#[test]
fn conflicting_exact_values_are_unsatisfiable() {
    let headers = |kinds: [i32; 2], values: [&str; 2]| {
        let mut combined = header(path(PREFIX, "/"), kinds[0], values[0]);
        let mut other = header(Match::default(), kinds[1], values[1]).headers;
        other[0].name = "X-A".to_owned();
        combined.headers.extend(other);
        unsatisfiable_reason(&combined)
    };
    assert!(headers([0, 0], ["1", "2"]).is_some());
    assert_eq!(headers([0, 0], ["1", "1"]), None);
    assert_eq!(headers([0, 1], ["1", "2"]), None);
    let queries = |values: [&str; 2]| {
        let query = |value: &str| Query {
            name: "a".to_owned(),
            value: value.to_owned(),
            r#match: 0,
        };
        unsatisfiable_reason(&Match {
            query_parameters: values.map(query).into(),
            ..Match::default()
        })
    };
    assert!(queries(["1", "2"]).is_some());
    assert_eq!(queries(["1", "1"]), None);
}

#[test]
fn literal_prefix_is_conservative() {
    for (expression, expected) in [
        ("/api/[0-9]+", "/api/"),
        ("^/a\\.b.*", "/a.b"),
        ("/ab?c", "/a"),
        ("/a|/b", ""),
        ("/a(b|c)|/b", ""),
        ("/a(b|c)", "/a"),
        (".*", ""),
        ("/\\Qa|b\\E", ""),
        ("/\\w", "/"),
    ] {
        assert_eq!(literal_prefix(expression), expected, "{expression}");
    }
}
