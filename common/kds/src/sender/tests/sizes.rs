//! Tests for message size limits and the limit on subscribed types.

use super::*;
use crate::version::PROGRESS;

#[test]
fn deltas_are_split_at_chunk_size_but_snapshots_are_not() {
    let limits = MessageLimits {
        max_delta_bytes: 1000,
        max_message_bytes: 100_000,
    };
    let body = |fill: &str| fill.repeat(300);
    let entries = |fill: &str| ["a", "b", "c", "d"].map(|name| entry(name, &body(fill)));
    let mut stream = TestStream(Sender::new(SenderConfig {
        limits,
        ..SenderConfig::default()
    }));
    stream.handle(loaded(1, &[("A", &entries("1"))]));
    assert_eq!(stream.handle(subscribe("A")), ["A#1 full +a +b +c +d"]);
    stream.handle(ack("A", "1"));
    assert_eq!(
        stream.handle(changed(2, "A", &entries("2"), &[])),
        ["A#2 delta +a +b"]
    );
    assert_eq!(stream.handle(ack("A", "2")), ["A has 2", "A#3 delta +c +d"]);
}

/// kds §11.3 S4, §10.2 P7.
#[test]
fn oversized_snapshot_is_reported_without_blocking_other_types() {
    let limits = MessageLimits {
        max_delta_bytes: 1000,
        max_message_bytes: 2000,
    };
    let mut stream = TestStream(Sender::new(SenderConfig {
        limits,
        ..SenderConfig::default()
    }));
    let entries = ["a", "b", "c", "d"].map(|name| entry(name, &"1".repeat(400)));
    stream.handle(loaded(1, &[("A", &entries), ("B", &[])]));
    assert_eq!(stream.handle(subscribe("A")), ["A too large: 4"]);
    assert_eq!(stream.handle(subscribe("B")), ["B#1 full"]);
    assert_eq!(
        stream.handle(changed(2, "A", &[], &["d"])),
        ["A#2 full +a +b +c"]
    );
    stream.handle(ack("A", "2"));
    let huge = entry("a", &"1".repeat(1900));
    assert_eq!(
        stream.handle(changed(3, "A", &[huge], &[])),
        ["A too large: 1"]
    );
}

/// A zone with more than 9 MiB of certificates, for example, needs a chunked snapshot.
#[test]
fn large_snapshot_is_chunked_for_torii_peer_and_acked_once() {
    let mut stream = TestStream(Sender::new(SenderConfig {
        torii: true,
        limits: MessageLimits {
            max_delta_bytes: 1000,
            max_message_bytes: 2000,
        },
        initial_sync: InitialSyncMode::Chunked,
        ..SenderConfig::default()
    }));
    let entries = ["a", "b", "c", "d", "e"].map(|name| entry(name, &"1".repeat(600)));
    stream.handle(loaded(1, &[("A", &entries)]));
    assert_eq!(
        stream.handle(subscribe("A")),
        ["A#1+ full +a +b @1", "A#2+ full +c +d @1", "A#3 full +e @1"]
    );
    assert_eq!(
        stream.handle(subscribe(PROGRESS)),
        ["torii.Progress#4 delta @1"]
    );
    assert!(
        stream.handle(ack("A", "1+")).is_empty(),
        "only the last chunk's nonce is acknowledged"
    );
    assert_eq!(stream.handle(ack("A", "3")), ["A has 1"]);
}

/// Kuma treats the first response as the full snapshot, but a new zone has nothing to remove
/// (kds §1.6).
#[test]
fn large_snapshot_is_sent_as_deltas_to_new_foreign_peer() {
    let mut stream = TestStream(Sender::new(SenderConfig {
        limits: MessageLimits {
            max_delta_bytes: 900,
            max_message_bytes: 2000,
        },
        initial_sync: InitialSyncMode::Deltas,
        ..SenderConfig::default()
    }));
    let entries = ["a", "b", "c", "d"].map(|name| entry(name, &"1".repeat(600)));
    stream.handle(loaded(1, &[("A", &entries)]));
    assert_eq!(stream.handle(subscribe("A")), ["A#1 full +a +b"]);
    assert_eq!(stream.handle(ack("A", "1")), ["A has 1", "A#2 delta +c"]);
    assert_eq!(stream.handle(ack("A", "2")), ["A has 1", "A#3 delta +d"]);
    assert_eq!(stream.handle(ack("A", "3")), ["A has 1"]);
}

#[test]
fn subscribed_types_are_limited() {
    let mut sender = Sender::new(SenderConfig::default());
    let error =
        (0..10_000).find_map(|number| sender.handle(subscribe(&format!("T{number}"))).err());
    assert_eq!(error, Some(SenderError::TooManyTypes(512)));
}

/// The unsent remainder of a truncated snapshot must not trigger a resend (kds §10.2 P8).
#[test]
fn nacked_large_snapshot_waits_for_retry_or_change() {
    let mut stream = TestStream(Sender::new(SenderConfig {
        limits: MessageLimits {
            max_delta_bytes: 900,
            max_message_bytes: 2000,
        },
        initial_sync: InitialSyncMode::Deltas,
        ..SenderConfig::default()
    }));
    let entries = ["a", "b", "c"].map(|name| entry(name, &"1".repeat(600)));
    stream.handle(loaded(1, &[("A", &entries)]));
    stream.handle(subscribe("A"));
    assert_eq!(stream.handle(nack("A", "1")), ["A rejects 2 keys"]);
    let retry = SenderEvent::Retry {
        type_name: kind("A"),
    };
    assert_eq!(stream.handle(retry), ["A#2 full +a +b"]);
    // A change made in the meantime may fix the cause of the NACK.
    stream.handle(changed(2, "A", &[entry("a", "2")], &[]));
    assert_eq!(
        stream.handle(nack("A", "2")),
        ["A rejects 2 keys", "A#3 full +a +b +c"]
    );
}
