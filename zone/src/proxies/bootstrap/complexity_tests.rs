//! Checks that the cost of parsing a bootstrap request is linear in its length, because part of it
//! is parsed before authentication.

use super::request::BootstrapCaller;
use torii_complexity::{Bounds, Shape, filled, numbered};

const BODIES: &[Shape<String>] = &[
    ("unknown fields", |length| {
        let fields = numbered(length, |number| format!("\"a{number}\":0,"));
        format!("{{{fields}\"name\":\"a\"}}")
    }),
    ("repeated unknown field", |length| {
        format!("{{{}\"name\":\"a\"}}", filled("\"a\":0,", length))
    }),
    ("repeated known field", |length| {
        format!("{{{}\"name\":\"a\"}}", filled("\"mesh\":\"a\",", length))
    }),
    ("lists", |length| {
        format!("{{\"a\":[{}0]}}", filled("[],", length))
    }),
    ("nested lists", |length| {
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
    ("blanks", |length| "whitespace".repeat(length)),
];

const BOUNDS: Bounds = Bounds {
    // A quarter of the maximum body size.
    length: 64 * 1024,
    peak_per_byte: 256,
    allocated_per_byte: 1024,
    max_error_bytes: 1024,
    measure_time: true,
};

#[test]
fn bootstrap_request_cost_is_linear() {
    BOUNDS.assert_linear("bootstrap", BODIES, |text| {
        super::fuzz(text.as_bytes());
        0
    });
}

#[test]
fn preauth_parsing_retains_little_memory() {
    let bounds = Bounds {
        peak_per_byte: 4,
        allocated_per_byte: 8,
        ..BOUNDS
    };
    bounds.assert_linear("callers", BODIES, |text| {
        BootstrapCaller::parse(text.as_bytes()).map_or_else(|error| error.to_string().len(), |_| 0)
    });
}
