//! First sets and deltas of any size, and how many types a peer can ask for.

use super::*;
use crate::version::PROGRESS;

#[test]
fn deltas_are_split_and_first_sets_are_not() {
    let limits = MessageLimits {
        chunk: 1000,
        message: 100_000,
    };
    let body = |fill: &str| fill.repeat(300);
    let entries = |fill: &str| ["a", "b", "c", "d"].map(|name| entry(name, &body(fill)));
    let mut stream = Stream(Sender::new(SenderConfig {
        limits,
        ..SenderConfig::default()
    }));
    stream.tell(loaded(1, &[("A", &entries("1"))]));
    assert_eq!(stream.tell(subscribe("A")), ["A#1 full +a +b +c +d"]);
    stream.tell(ack("A", "1"));
    assert_eq!(
        stream.tell(changed(2, "A", &entries("2"), &[])),
        ["A#2 delta +a +b"]
    );
    assert_eq!(stream.tell(ack("A", "2")), ["A has 2", "A#3 delta +c +d"]);
}

/// kds §11.3 S4, §10.2 P7.
#[test]
fn a_set_over_90_percent_of_the_limit_is_refused_by_name_and_others_go_on() {
    let limits = MessageLimits {
        chunk: 1000,
        message: 2000,
    };
    let mut stream = Stream(Sender::new(SenderConfig {
        limits,
        ..SenderConfig::default()
    }));
    let entries = ["a", "b", "c", "d"].map(|name| entry(name, &"1".repeat(400)));
    stream.tell(loaded(1, &[("A", &entries), ("B", &[])]));
    assert_eq!(stream.tell(subscribe("A")), ["A too large: 4"]);
    assert_eq!(stream.tell(subscribe("B")), ["B#1 full"]);
    assert_eq!(
        stream.tell(changed(2, "A", &[], &["d"])),
        ["A#2 full +a +b +c"]
    );
    stream.tell(ack("A", "2"));
    let huge = entry("a", &"1".repeat(1900));
    assert_eq!(
        stream.tell(changed(3, "A", &[huge], &[])),
        ["A too large: 1"]
    );
}

/// Parts of a first set, which every zone with 9 MiB of certificates needs.
#[test]
fn a_large_first_set_goes_to_a_torii_peer_in_parts_and_is_acknowledged_once() {
    let mut stream = Stream(Sender::new(SenderConfig {
        torii: true,
        limits: MessageLimits {
            chunk: 1000,
            message: 2000,
        },
        first: InitialSyncMode::Parts,
        ..SenderConfig::default()
    }));
    let entries = ["a", "b", "c", "d", "e"].map(|name| entry(name, &"1".repeat(600)));
    stream.tell(loaded(1, &[("A", &entries)]));
    assert_eq!(
        stream.tell(subscribe("A")),
        ["A#1+ full +a +b @1", "A#2+ full +c +d @1", "A#3 full +e @1"]
    );
    assert_eq!(
        stream.tell(subscribe(PROGRESS)),
        ["torii.Progress#4 delta @1"]
    );
    assert!(
        stream.tell(ack("A", "1+")).is_empty(),
        "the last one counts"
    );
    assert_eq!(stream.tell(ack("A", "3")), ["A has 1"]);
}

/// Kuma takes the first response as the whole set; what has nothing yet can lose nothing (kds §1.6).
#[test]
fn a_large_first_set_goes_to_a_new_foreign_peer_as_a_set_and_deltas() {
    let mut stream = Stream(Sender::new(SenderConfig {
        limits: MessageLimits {
            chunk: 900,
            message: 2000,
        },
        first: InitialSyncMode::Deltas,
        ..SenderConfig::default()
    }));
    let entries = ["a", "b", "c", "d"].map(|name| entry(name, &"1".repeat(600)));
    stream.tell(loaded(1, &[("A", &entries)]));
    assert_eq!(stream.tell(subscribe("A")), ["A#1 full +a +b"]);
    assert_eq!(stream.tell(ack("A", "1")), ["A has 1", "A#2 delta +c"]);
    assert_eq!(stream.tell(ack("A", "2")), ["A has 1", "A#3 delta +d"]);
    assert_eq!(stream.tell(ack("A", "3")), ["A has 1"]);
}

#[test]
fn a_peer_cannot_make_the_sender_keep_any_number_of_types() {
    let mut sender = Sender::new(SenderConfig::default());
    let refused =
        (0..10_000).find_map(|number| sender.handle(subscribe(&format!("T{number}"))).err());
    assert_eq!(refused, Some(SenderError::TooManyTypes(512)));
}

/// kds §10.2 P8. The rest of a set that did not fit is no news.
#[test]
fn a_large_first_set_that_is_refused_waits_before_it_goes_out_again() {
    let mut stream = Stream(Sender::new(SenderConfig {
        limits: MessageLimits {
            chunk: 900,
            message: 2000,
        },
        first: InitialSyncMode::Deltas,
        ..SenderConfig::default()
    }));
    let entries = ["a", "b", "c"].map(|name| entry(name, &"1".repeat(600)));
    stream.tell(loaded(1, &[("A", &entries)]));
    stream.tell(subscribe("A"));
    assert_eq!(stream.tell(nack("A", "1")), ["A rejects 2 keys"]);
    let retry = SenderEvent::Retry {
        type_name: kind("A"),
    };
    assert_eq!(stream.tell(retry), ["A#2 full +a +b"]);
    // What has changed meanwhile may be the remedy.
    stream.tell(changed(2, "A", &[entry("a", "2")], &[]));
    assert_eq!(
        stream.tell(nack("A", "2")),
        ["A rejects 2 keys", "A#3 full +a +b +c"]
    );
}
