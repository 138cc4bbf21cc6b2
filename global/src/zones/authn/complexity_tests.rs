//! Checks that authentication cost is linear in the size of the headers, which unauthenticated
//! clients control.

use tonic::metadata::{AsciiMetadataKey, MetadataMap};

use super::tests::{allowlist, key_ring, now};
use super::{authenticate_zone, zone_of_expired_or_revoked_token};
use torii_complexity::{Bounds, Shape, filled, numbered};

/// Header sets, one header per line.
const HEADER_SHAPES: &[Shape<String>] = &[
    ("long name", |length| {
        format!("client-id: {}", "z".repeat(length))
    }),
    ("long token", |length| {
        format!("client-id: a\nauthorization: Bearer {}", "e".repeat(length))
    }),
    ("many tokens", |length| {
        format!("client-id: a\n{}", filled("authorization: a.b.c\n", length))
    }),
    ("token of dots", |length| {
        format!("client-id: a\nauthorization: {}", ".".repeat(length))
    }),
    ("many names", |length| filled("client-id: a\n", length)),
    ("features", |length| {
        format!("client-id: a\n{}", filled("features: a\n", length))
    }),
    ("features in one header", |length| {
        format!("client-id: a\nfeatures: {}", ",".repeat(length))
    }),
    ("instance ID with many fields", |length| {
        format!("client-id: a\ntorii-process: {}", filled("a ", length))
    }),
    ("other fields", |length| {
        let fields = numbered(length, |number| format!("x{number}: a\n"));
        format!("client-id: a\n{fields}")
    }),
];

#[test]
fn authentication_cost_is_linear_in_header_size() {
    let bounds = Bounds {
        // The header size limit for HTTP/2. The limit for HTTP/1.1 is four times as large.
        length: 16 * 1024,
        peak_per_byte: 64,
        allocated_per_byte: 128,
        max_error_bytes: 1024,
        measure_time: true,
    };
    let keys = key_ring();
    let allowed = allowlist();
    let from = Some([127, 0, 0, 1].into());
    bounds.assert_linear("heads", HEADER_SHAPES, |text| {
        let mut headers = MetadataMap::new();
        for line in text.lines() {
            let (name, value) = line.split_once(": ").unwrap();
            let name = AsciiMetadataKey::from_bytes(name.as_bytes()).unwrap();
            headers.append(name, value.parse().unwrap());
        }
        let Err(rejection) = authenticate_zone(&headers, from, &allowed, &keys, now()) else {
            return 0;
        };
        std::hint::black_box(zone_of_expired_or_revoked_token(&headers, &rejection));
        rejection.to_string().len() + rejection.status().message().len()
    });
}
