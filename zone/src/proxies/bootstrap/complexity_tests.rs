//! Cost of the body of a bootstrap request: it grows with its length only, since a part of it is read before its token is
//! proven.

use super::request::BootstrapCaller;
use torii_complexity::{Bounds, Shape, filled, numbered};

const BODIES: &[Shape<String>] = &[
    ("fields that nobody knows", |length| {
        let fields = numbered(length, |number| format!("\"a{number}\":0,"));
        format!("{{{fields}\"name\":\"a\"}}")
    }),
    ("one field again and again", |length| {
        format!("{{{}\"name\":\"a\"}}", filled("\"a\":0,", length))
    }),
    ("a known field again and again", |length| {
        format!("{{{}\"name\":\"a\"}}", filled("\"mesh\":\"a\",", length))
    }),
    ("lists", |length| {
        format!("{{\"a\":[{}0]}}", filled("[],", length))
    }),
    ("lists in lists", |length| {
        format!("{{\"a\":{}", "[".repeat(length))
    }),
    ("a long token", |length| {
        format!("{{\"dataplaneToken\":\"{}\"}}", "a".repeat(length))
    }),
    ("escapes", |length| {
        format!("{{\"dataplaneToken\":\"{}\"}}", filled("\\u0001", length))
    }),
    ("features", |length| {
        format!("{{\"features\":[{}\"a\"]}}", filled("\"a\",", length))
    }),
    ("metadata", |length| {
        let fields = numbered(length, |number| format!("\"a{number}\":\"a\","));
        format!("{{\"dynamicMetadata\":{{{fields}\"a\":\"a\"}}}}")
    }),
    ("a long version", |length| {
        let version = filled("1.", length);
        format!("{{\"version\":{{\"envoy\":{{\"version\":\"{version}\"}}}}}}")
    }),
    ("a long number", |length| {
        format!("{{\"dnsPort\":{}}}", "1".repeat(length))
    }),
    ("blanks", |length| " ".repeat(length)),
];

const BOUNDS: Bounds = Bounds {
    // Four times as much is the longest body that is read.
    length: 64 * 1024,
    held: 256,
    allocated: 1024,
    words: 1024,
    time: true,
};

#[test]
fn bootstrap_requests_cost_what_they_are_long() {
    BOUNDS.hold("bootstrap", BODIES, |text| {
        super::fuzz(text.as_bytes());
        0
    });
}

#[test]
fn what_is_read_before_the_proof_is_not_kept() {
    let bounds = Bounds {
        held: 4,
        allocated: 8,
        ..BOUNDS
    };
    bounds.hold("callers", BODIES, |text| {
        BootstrapCaller::parse(text.as_bytes()).map_or_else(|error| error.to_string().len(), |_| 0)
    });
}
