//! Cost of a query: it grows with its length only.

use axum::extract::Query;
use http::Uri;

use super::*;
use torii_complexity::{Bounds, Shape, filled, numbered};

const QUERIES: &[Shape<String>] = &[
    ("filters by label", |length| {
        numbered(length, |number| format!("filter[labels.a{number}]=b&"))
    }),
    ("filters by tag", |length| filled("tag=a:b&", length)),
    ("filters by something else", |length| {
        filled("filter[a]=b&", length)
    }),
    ("names", |length| filled("name=a&", length)),
    ("sizes", |length| filled("size=1&", length)),
    ("a long offset", |length| {
        format!("offset={}", "1".repeat(length))
    }),
    ("a wrong gateway", |length| {
        format!("gateway={}", "a".repeat(length))
    }),
    ("parameters that nobody knows", |length| {
        numbered(length, |number| format!("a{number}&"))
    }),
    ("nothing", |length| "&".repeat(length)),
    ("escapes", |length| filled("name=%00%ff+&", length)),
];

#[test]
fn queries_cost_what_they_are_long() {
    let bounds = Bounds {
        // Four times as much is the longest URI.
        length: 15 * 1024,
        held: 128,
        allocated: 512,
        words: 256 * 1024,
        time: true,
    };
    bounds.hold("queries", QUERIES, |text| {
        let uri: Uri = format!("/dataplanes?{text}").parse().unwrap();
        let Ok(Query(query)) = Query::<Vec<(String, String)>>::try_from_uri(&uri) else {
            return 0;
        };
        match ListQuery::parse(&query, &Dataplane::DESCRIPTOR, "/dataplanes") {
            Ok(_) => {
                std::hint::black_box(next_query(&query, 100));
                0
            }
            Err(problem) => problem.to_string().len(),
        }
    });
}
