//! Cost of the head of a call: it grows with its length only, for strangers send it.

use tonic::metadata::{AsciiMetadataKey, MetadataMap};

use super::tests::{named, now, ring};
use super::{accept, formerly};
use torii_complexity::{Bounds, Shape, filled, numbered};

/// Heads as lines.
const HEADS: &[Shape<String>] = &[
    ("a long name", |length| {
        format!("client-id: {}", "z".repeat(length))
    }),
    ("a long token", |length| {
        format!("client-id: a\nauthorization: Bearer {}", "e".repeat(length))
    }),
    ("many tokens", |length| {
        format!("client-id: a\n{}", filled("authorization: a.b.c\n", length))
    }),
    ("a token of dots", |length| {
        format!("client-id: a\nauthorization: {}", ".".repeat(length))
    }),
    ("many names", |length| filled("client-id: a\n", length)),
    ("features", |length| {
        format!("client-id: a\n{}", filled("features: a\n", length))
    }),
    ("features in one", |length| {
        format!("client-id: a\nfeatures: {}", ",".repeat(length))
    }),
    ("a process of many words", |length| {
        format!("client-id: a\ntorii-process: {}", filled("a ", length))
    }),
    ("other fields", |length| {
        let fields = numbered(length, |number| format!("x{number}: a\n"));
        format!("client-id: a\n{fields}")
    }),
];

#[test]
fn heads_cost_what_they_are_long() {
    let bounds = Bounds {
        // HTTP/1.1 has four times as much, HTTP/2 this.
        length: 16 * 1024,
        held: 64,
        allocated: 128,
        words: 1024,
        time: true,
    };
    let (keys, named) = (ring(), named());
    let from = Some([127, 0, 0, 1].into());
    bounds.hold("heads", HEADS, |text| {
        let mut head = MetadataMap::new();
        for line in text.lines() {
            let (name, value) = line.split_once(": ").unwrap();
            let name = AsciiMetadataKey::from_bytes(name.as_bytes()).unwrap();
            head.append(name, value.parse().unwrap());
        }
        let Err(refused) = accept(&head, from, &named, &keys, now()) else {
            return 0;
        };
        std::hint::black_box(formerly(&head, &refused));
        refused.to_string().len() + refused.status().message().len()
    });
}
