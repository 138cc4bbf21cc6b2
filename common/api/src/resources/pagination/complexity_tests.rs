//! Checks that the cost of parsing a query is linear in its length.

use axum::extract::Query;
use http::Uri;

use super::*;
use torii_complexity::{Bounds, Shape, filled, numbered};

const QUERIES: &[Shape<String>] = &[
    ("label filters", |length| {
        numbered(length, |number| format!("filter[labels.a{number}]=b&"))
    }),
    ("label selector", |length| {
        format!("labelSelector={}a", filled("a+in+(b,c),", length))
    }),
    ("tag filters", |length| filled("tag=a:b&", length)),
    ("unsupported filters", |length| {
        filled("filter[a]=b&", length)
    }),
    ("names", |length| filled("name=a&", length)),
    ("sizes", |length| filled("size=1&", length)),
    ("long offset", |length| {
        format!("offset={}", "1".repeat(length))
    }),
    ("invalid gateway", |length| {
        format!("gateway={}", "a".repeat(length))
    }),
    ("unknown parameters", |length| {
        numbered(length, |number| format!("a{number}&"))
    }),
    ("nothing", |length| "&".repeat(length)),
    ("escapes", |length| filled("name=%00%ff+&", length)),
];

#[test]
fn query_parsing_cost_is_linear() {
    let bounds = Bounds {
        // The longest allowed URI is four times this length.
        length: 15 * 1024,
        peak_per_byte: 128,
        allocated_per_byte: 512,
        max_error_bytes: 256 * 1024,
        measure_time: true,
    };
    bounds.assert_linear("queries", QUERIES, |text| {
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
