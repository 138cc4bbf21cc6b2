//! Tests for entries that streams share, and for the end of the initial sync.

use super::*;

fn set(entries: &[Arc<SyncEntry>]) -> EntrySet {
    entries.iter().cloned().collect()
}

fn snapshot(revision: u64, entries: EntrySet) -> SenderEvent {
    SenderEvent::Loaded(FullSnapshot {
        checkpoint: checkpoint(revision),
        types: BTreeMap::from([(kind("A"), entries)]),
        complete: None,
    })
}

fn with_shared(mut event: SenderEvent, entries: EntrySet) -> SenderEvent {
    if let SenderEvent::Changed(changed) = &mut event {
        changed.shared.insert(kind("A"), entries);
    }
    event
}

#[test]
fn synced_streams_hold_no_reference_to_single_entries_or_keys() {
    let first = entry("a", "1");
    let second = entry("b", "1");
    let references = |entry: &Arc<SyncEntry>| {
        let key = Arc::strong_count(&entry.key.name);
        (Arc::strong_count(entry), key)
    };
    let before = set(std::slice::from_ref(&first));
    let after = set(&[Arc::clone(&first), Arc::clone(&second)]);
    let unused = [&first, &second].map(references);
    let streams = [(); 3].map(|()| {
        let mut stream = TestStream::foreign();
        stream.handle(subscribe("A"));
        assert_eq!(stream.handle(snapshot(1, before.clone())), ["A#1 full +a"]);
        stream.handle(ack("A", "1"));
        let change = changed(2, "A", std::slice::from_ref(&second), &[]);
        let change = with_shared(change, after.clone());
        assert_eq!(stream.handle(change), ["A#2 delta +b"]);
        stream.handle(ack("A", "2"));
        stream
    });
    assert_eq!([&first, &second].map(references), unused);
    drop(streams);
}

#[test]
fn hidden_entries_are_never_sent_removed_or_resent() {
    let in_mesh = |name| Arc::new(SyncEntry::new(WireKey::new("private", name), Vec::new()));
    let east_entry = SyncEntry::new(WireKey::new("", "own"), Vec::new()).with_zone("east");
    let hidden = Arc::new(HiddenEntries {
        meshes: ["private".to_owned()].into(),
        zones: ["east".to_owned()].into(),
    });
    let mut all = set(&[
        entry("a", "1"),
        in_mesh("p"),
        in_mesh("q"),
        Arc::new(east_entry),
    ]);
    let mut stream = TestStream::foreign();
    stream.handle(snapshot(1, all.clone().hiding(&hidden)));
    assert_eq!(stream.handle(subscribe("A")), ["A#1 full +a"]);
    let resend = SenderEvent::Resend {
        type_name: kind("A"),
        nonce: "1".to_owned(),
        keys: vec![WireKey::new("private", "p")],
    };
    assert_eq!(stream.handle(resend), ["A has 1", "A#2 delta -p"]);
    stream.handle(ack("A", "2"));

    let removal = Changes {
        upserts: Vec::new(),
        removals: vec![WireKey::new("private", "q")],
    };
    all.apply(&removal);
    let removal = SenderEvent::Changed(PeerChanges {
        checkpoint: checkpoint(2),
        types: BTreeMap::from([(kind("A"), removal)]),
        shared: BTreeMap::from([(kind("A"), all.clone().hiding(&hidden))]),
    });
    assert!(stream.handle(removal).is_empty());

    // The same shared entries, with and without the filter.
    assert_eq!(
        stream.handle(snapshot(3, all.clone())),
        ["A#3 delta +own +p"]
    );
    stream.handle(ack("A", "3"));
    assert_eq!(
        stream.handle(snapshot(4, all.hiding(&hidden))),
        ["A#4 delta -own -p"]
    );
}

#[test]
fn unsent_remainder_of_truncated_snapshot_is_not_removed() {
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
    stream.handle(nack("A", "1"));
    assert!(stream.handle(changed(2, "A", &[], &["d"])).is_empty());
    assert_eq!(
        stream.handle(changed(3, "A", &[], &["a"])),
        ["A#2 full +b +c -a"]
    );
}

#[test]
fn initial_sync_ends_when_every_sendable_snapshot_has_reply() {
    let mut stream = TestStream(Sender::new(SenderConfig {
        mesh_first: true,
        limits: MessageLimits {
            max_delta_bytes: 1000,
            max_message_bytes: 2000,
        },
        ..SenderConfig::default()
    }));
    let huge = [entry("a", &"1".repeat(3000))];
    for event in [
        loaded(1, &[("Huge", &huge)]),
        subscribe("Mesh"),
        subscribe("A"),
        subscribe("B"),
        subscribe("Huge"),
        ack("Mesh", "1"),
        ack("A", "2"),
        changed(2, "A", &[entry("a", "1")], &[]),
    ] {
        stream.handle(event);
        assert!(!stream.0.is_synced());
    }
    stream.handle(nack("B", "3"));
    assert!(stream.0.is_synced());
}
