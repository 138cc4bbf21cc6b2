//! Tests the sender state machine against scripted peers (kds §11.3 S1-S4; rules in
//! kds §1.6, §4.10, §10.2).

mod answers;
mod offers;
mod sharing;
mod sizes;

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_resource::KindName;

use super::*;
use crate::version::PROGRESS;

fn checkpoint(revision: u64) -> Checkpoint {
    format!("c/1/{revision}").parse().unwrap()
}

fn kind(name: &str) -> KindName {
    KindName::new(name)
}

fn entry(name: &str, body: &str) -> Arc<SyncEntry> {
    Arc::new(SyncEntry::new(
        WireKey::new("default", name),
        body.as_bytes().to_vec(),
    ))
}

fn loaded(revision: u64, types: &[(&str, &[Arc<SyncEntry>])]) -> SenderEvent {
    SenderEvent::Loaded(FullSnapshot {
        checkpoint: checkpoint(revision),
        types: types
            .iter()
            .map(|(name, entries)| (kind(name), entries.iter().cloned().collect()))
            .collect(),
        complete: None,
    })
}

fn changed(
    revision: u64,
    name: &str,
    upserts: &[Arc<SyncEntry>],
    removals: &[&str],
) -> SenderEvent {
    let changes = Changes {
        upserts: upserts.to_vec(),
        removals: removals
            .iter()
            .map(|name| WireKey::new("default", name))
            .collect(),
    };
    SenderEvent::Changed(PeerChanges {
        checkpoint: checkpoint(revision),
        types: BTreeMap::from([(kind(name), changes)]),
        shared: BTreeMap::new(),
    })
}

fn subscribe(name: &str) -> SenderEvent {
    SenderEvent::Subscribe {
        type_name: kind(name),
    }
}

fn ack(name: &str, nonce: &str) -> SenderEvent {
    SenderEvent::Ack {
        type_name: kind(name),
        nonce: nonce.to_owned(),
    }
}

fn nack(name: &str, nonce: &str) -> SenderEvent {
    SenderEvent::Nack {
        type_name: kind(name),
        nonce: nonce.to_owned(),
        message: "user error: no".to_owned(),
    }
}

/// Formats an action on one line. A response is `Type#nonce full|delta +a +b -c @revision`.
fn describe(action: &SenderAction) -> String {
    match action {
        SenderAction::Send(response) => {
            let form = if response.full { "full" } else { "delta" };
            let mut text = format!("{}#{} {form}", response.type_name, response.nonce);
            for entry in &response.entries {
                text += &format!(" +{}", entry.key.name);
            }
            for key in &response.removed {
                text += &format!(" -{}", key.name);
            }
            if let Some(checkpoint) = &response.checkpoint {
                text += &format!(" @{}", checkpoint.revision);
            }
            text
        }
        SenderAction::Acknowledged {
            type_name,
            checkpoint,
            all_accepted,
        } => {
            let suffix = if *all_accepted {
                ""
            } else {
                " except rejected keys"
            };
            format!("{type_name} has {}{suffix}", checkpoint.revision)
        }
        SenderAction::Rejected(rejected) => format!(
            "{} rejects {} keys",
            rejected.type_name,
            rejected.keys.len()
        ),
        SenderAction::TooLarge(large) => {
            format!("{} too large: {}", large.type_name, large.resources)
        }
        SenderAction::Synced => "synced".to_owned(),
        SenderAction::Answered(checkpoint, _) => format!("answered {}", checkpoint.revision),
    }
}

struct TestStream(Sender);

impl TestStream {
    fn foreign() -> Self {
        Self(Sender::new(SenderConfig::default()))
    }

    fn torii() -> Self {
        Self(Sender::new(SenderConfig {
            torii: true,
            mesh_first: true,
            ..SenderConfig::default()
        }))
    }

    fn handle(&mut self, event: SenderEvent) -> Vec<String> {
        self.0.handle(event).unwrap().iter().map(describe).collect()
    }
}

/// kds §11.3 S1.
#[test]
fn subscription_gets_one_full_response_and_unknown_type_is_empty() {
    let mut stream = TestStream::foreign();
    assert!(
        stream.handle(subscribe("MeshGateway")).is_empty(),
        "nothing must be sent before the state is loaded"
    );
    let first = stream.handle(loaded(
        1,
        &[("MeshGateway", &[entry("a", "1"), entry("b", "1")])],
    ));
    assert_eq!(first, ["MeshGateway#1 full +a +b"]);
    assert_eq!(stream.handle(subscribe("KongThing")), ["KongThing#2 full"]);
    assert_eq!(stream.handle(ack("KongThing", "2")), ["KongThing has 1"]);
    assert_eq!(
        stream.handle(ack("MeshGateway", "1")),
        ["MeshGateway has 1"]
    );
}

/// kds §11.3 S2.
#[test]
fn response_after_nacked_snapshot_is_full_and_lists_removals() {
    let mut stream = TestStream::foreign();
    stream.handle(loaded(
        1,
        &[(
            "Secret",
            &[entry("a", "1"), entry("b", "1"), entry("c", "1")],
        )],
    ));
    stream.handle(subscribe("Secret"));
    assert_eq!(
        stream.handle(nack("Secret", "1")),
        ["Secret rejects 3 keys"]
    );
    assert_eq!(
        stream.handle(changed(2, "Secret", &[entry("a", "2")], &["b"])),
        ["Secret#2 full +a +c -b"]
    );
    stream.handle(ack("Secret", "2"));
    assert_eq!(
        stream.handle(changed(3, "Secret", &[entry("a", "3")], &[])),
        ["Secret#3 delta +a"]
    );
}

/// kds §11.3 S3.
#[test]
fn unacked_type_coalesces_changes_without_blocking_others() {
    let mut stream = TestStream::foreign();
    stream.handle(loaded(1, &[("A", &[]), ("B", &[])]));
    stream.handle(subscribe("A"));
    stream.handle(subscribe("B"));
    stream.handle(ack("B", "2"));
    for revision in 2..100 {
        assert!(
            stream
                .handle(changed(
                    revision,
                    "A",
                    &[entry("x", &revision.to_string())],
                    &[]
                ))
                .is_empty()
        );
    }
    assert_eq!(
        stream.handle(changed(100, "B", &[entry("y", "1")], &[])),
        ["B#3 delta +y"]
    );
    assert_eq!(stream.handle(ack("A", "1")), ["A has 1", "A#4 delta +x"]);
}

#[test]
fn reverted_changes_between_responses_are_not_sent() {
    let mut stream = TestStream::foreign();
    stream.handle(loaded(1, &[("A", &[entry("a", "1")])]));
    stream.handle(subscribe("A"));
    stream.handle(changed(2, "A", &[entry("b", "1"), entry("a", "2")], &[]));
    stream.handle(changed(3, "A", &[entry("a", "1")], &["b"]));
    assert_eq!(stream.handle(ack("A", "1")), ["A has 1"]);
    assert!(
        stream
            .handle(changed(4, "A", &[], &["never-sent"]))
            .is_empty()
    );
}

#[test]
fn stale_or_unknown_nonce_is_ignored() {
    let mut stream = TestStream::foreign();
    stream.handle(loaded(1, &[("A", &[])]));
    stream.handle(subscribe("A"));
    for nonce in ["0", "7", "x"] {
        assert!(stream.handle(ack("A", nonce)).is_empty());
        assert!(stream.handle(nack("A", nonce)).is_empty());
    }
    assert_eq!(stream.0.unacknowledged().collect::<Vec<_>>(), [("A", "1")]);
}

/// kds §4.10, §10.2 P6.
#[test]
fn other_types_wait_for_mesh_ack_nack_or_timeout() {
    let all = [
        ("Config", &[][..]),
        ("Mesh", &[][..]),
        ("MeshGateway", &[][..]),
        ("Secret", &[][..]),
    ];
    let config = SenderConfig {
        mesh_first: true,
        ..SenderConfig::default()
    };
    for event in [
        ack("Mesh", "1"),
        nack("Mesh", "1"),
        SenderEvent::MeshWaitTimeout,
    ] {
        let mut stream = TestStream(Sender::new(config.clone()));
        stream.handle(loaded(1, &all));
        for name in ["MeshGateway", "Config", "Secret"] {
            assert!(stream.handle(subscribe(name)).is_empty());
        }
        assert_eq!(stream.handle(subscribe("Mesh")), ["Mesh#1 full"]);
        assert!(stream.0.is_waiting_for_mesh());
        let sent = stream.handle(event);
        assert_eq!(
            sent[sent.len() - 3..],
            ["Secret#2 full", "Config#3 full", "MeshGateway#4 full"]
        );
        assert!(!stream.0.is_waiting_for_mesh());
    }
}

#[test]
fn mesh_is_removed_after_its_resources() {
    let mut stream = TestStream::foreign();
    stream.handle(loaded(
        1,
        &[
            ("Mesh", &[entry("m", "1")]),
            ("MeshGateway", &[entry("g", "1")]),
        ],
    ));
    stream.handle(subscribe("Mesh"));
    stream.handle(subscribe("MeshGateway"));
    stream.handle(ack("Mesh", "1"));
    let mut batch = BTreeMap::new();
    for (name, key) in [("Mesh", "m"), ("MeshGateway", "g")] {
        batch.insert(
            kind(name),
            Changes {
                upserts: Vec::new(),
                removals: vec![WireKey::new("default", key)],
            },
        );
    }
    let removal = SenderEvent::Changed(PeerChanges {
        checkpoint: checkpoint(2),
        types: batch,
        shared: BTreeMap::new(),
    });
    assert!(
        stream.handle(removal).is_empty(),
        "the gateway removal must wait for an ACK, and the mesh removal for the gateway removal"
    );
    assert_eq!(
        stream.handle(ack("MeshGateway", "2")),
        [
            "MeshGateway has 1",
            "MeshGateway#3 delta -g",
            "Mesh#4 delta -m"
        ]
    );
}

#[test]
fn checkpoint_follows_all_responses_it_covers() {
    let mut stream = TestStream::torii();
    stream.handle(loaded(5, &[("Mesh", &[entry("m", "1")])]));
    assert_eq!(stream.handle(subscribe("Mesh")), ["Mesh#1 full +m @5"]);
    assert_eq!(stream.handle(subscribe("Secret")), ["Secret#2 full @5"]);
    assert_eq!(
        stream.handle(subscribe(PROGRESS)),
        ["torii.Progress#3 delta @5"]
    );
    stream.handle(ack("Mesh", "1"));
    stream.handle(ack("Secret", "2"));
    assert_eq!(stream.handle(ack(PROGRESS, "3")), ["torii.Progress has 5"]);
    assert_eq!(
        stream.handle(changed(6, "Mesh", &[entry("m", "2")], &[])),
        ["Mesh#4 delta +m @6", "torii.Progress#5 delta @6"]
    );
}

#[test]
fn checkpoint_stops_before_oldest_unsent_change() {
    let mut stream = TestStream::torii();
    stream.handle(loaded(1, &[("A", &[]), ("B", &[])]));
    stream.handle(subscribe("A"));
    stream.handle(subscribe("B"));
    stream.handle(subscribe(PROGRESS));
    stream.handle(ack("B", "2"));
    assert!(
        stream
            .handle(changed(2, "A", &[entry("a", "1")], &[]))
            .is_empty()
    );
    assert_eq!(
        stream.handle(changed(3, "B", &[entry("b", "1")], &[])),
        ["B#4 delta +b @3"]
    );
    // Revision 2 is unsent, so the checkpoint stays at 1. Sending it lets the peer acknowledge B.
    assert_eq!(
        stream.handle(ack(PROGRESS, "3")),
        ["torii.Progress has 1", "torii.Progress#5 delta @1"]
    );
    assert_eq!(stream.handle(ack("A", "1")), ["A has 1", "A#6 delta +a @3"]);
    assert_eq!(
        stream.handle(ack(PROGRESS, "5")),
        ["torii.Progress has 1", "torii.Progress#7 delta @3"]
    );
}

#[test]
fn unrelated_change_advances_checkpoint() {
    let mut stream = TestStream::torii();
    stream.handle(loaded(1, &[]));
    stream.handle(subscribe(PROGRESS));
    stream.handle(ack(PROGRESS, "1"));
    let unrelated = SenderEvent::Changed(PeerChanges {
        checkpoint: checkpoint(2),
        types: BTreeMap::new(),
        shared: BTreeMap::new(),
    });
    assert_eq!(stream.handle(unrelated), ["torii.Progress#2 delta @2"]);
}

#[test]
fn reloaded_state_is_sent_as_delta_without_intermediate_checkpoints() {
    let mut stream = TestStream::torii();
    stream.handle(loaded(1, &[("A", &[entry("a", "1"), entry("b", "1")])]));
    stream.handle(subscribe("A"));
    stream.handle(subscribe(PROGRESS));
    stream.handle(ack(PROGRESS, "2"));
    assert!(
        stream
            .handle(loaded(9, &[("A", &[entry("a", "1"), entry("c", "1")])]))
            .is_empty()
    );
    assert_eq!(
        stream.handle(ack("A", "1")),
        ["A has 1", "A#3 delta +c -b @9", "torii.Progress#4 delta @9"]
    );
}

/// kds §10.2 P1.
#[test]
fn older_state_or_other_cluster_closes_stream() {
    let mut sender = Sender::new(SenderConfig {
        min_checkpoint: Some(checkpoint(7)),
        ..SenderConfig::default()
    });
    let stale = |current, required| SenderError::Stale {
        current: checkpoint(current),
        required: checkpoint(required),
    };
    assert_eq!(sender.handle(loaded(6, &[])), Err(stale(6, 7)));
    assert_eq!(sender.handle(loaded(8, &[])), Ok(Vec::new()));
    assert_eq!(sender.handle(changed(7, "A", &[], &[])), Err(stale(7, 8)));
    let other = SenderEvent::Loaded(FullSnapshot {
        checkpoint: "d/1/99".parse().unwrap(),
        types: BTreeMap::new(),
        complete: None,
    });
    assert!(matches!(
        sender.handle(other),
        Err(SenderError::OtherCluster { .. })
    ));
}

/// kds §1.6 "resend trick".
#[test]
fn resend_request_returns_entry_or_removal() {
    let mut stream = TestStream::foreign();
    stream.handle(loaded(1, &[("A", &[entry("a", "1"), entry("b", "1")])]));
    stream.handle(subscribe("A"));
    let resend = |nonce: &str| SenderEvent::Resend {
        type_name: kind("A"),
        nonce: nonce.to_owned(),
        keys: vec![
            WireKey::new("default", "a"),
            WireKey::new("default", "missing"),
        ],
    };
    assert_eq!(
        stream.handle(resend("1")),
        ["A has 1", "A#2 delta +a -missing"]
    );
    stream.handle(ack("A", "2"));
    assert_eq!(stream.handle(resend("2")), ["A#3 delta +a -missing"]);
    assert!(
        stream.handle(resend("2")).is_empty(),
        "only the latest nonce can request a resend"
    );
}

#[test]
fn rejected_resources_are_resent_on_retry() {
    let mut stream = TestStream::foreign();
    stream.handle(loaded(1, &[("A", &[entry("a", "1"), entry("b", "1")])]));
    stream.handle(subscribe("A"));
    let retry = || SenderEvent::Retry {
        type_name: kind("A"),
    };
    stream.handle(nack("A", "1"));
    assert_eq!(stream.handle(retry()), ["A#2 full +a +b"]);
    stream.handle(ack("A", "2"));
    stream.handle(changed(2, "A", &[entry("a", "2")], &[]));
    stream.handle(nack("A", "3"));
    stream.handle(changed(3, "A", &[entry("b", "2")], &[]));
    let actions = stream.handle(ack("A", "4"));
    assert_eq!(actions, ["A has 3 except rejected keys"]);
    assert_eq!(stream.handle(retry()), ["A#5 delta +a"]);
    assert_eq!(stream.handle(ack("A", "5")), ["A has 3"]);
    assert!(stream.handle(retry()).is_empty());
}

#[test]
fn resubscription_gets_full_response_despite_pending_ack() {
    let mut stream = TestStream::foreign();
    stream.handle(loaded(1, &[("A", &[entry("a", "1")])]));
    stream.handle(subscribe("A"));
    assert_eq!(stream.handle(subscribe("A")), ["A#2 full +a"]);
    assert!(stream.handle(ack("A", "1")).is_empty());
    assert_eq!(stream.handle(ack("A", "2")), ["A has 1"]);
}

/// Otherwise a zone that migrates from another global control plane would remove the resources that
/// it received there.
#[test]
fn empty_snapshot_of_incomplete_type_is_not_sent() {
    let mut stream = TestStream::foreign();
    let SenderEvent::Loaded(mut state) = loaded(1, &[("B", &[])]) else {
        unreachable!()
    };
    state.complete = Some(Arc::new([kind("B")].into()));
    stream.handle(SenderEvent::Loaded(state));
    assert!(stream.handle(subscribe("A")).is_empty());
    assert_eq!(stream.handle(subscribe("B")), ["B#1 full"]);
    assert_eq!(
        stream.handle(changed(2, "A", &[entry("a", "1")], &[])),
        ["A#2 full +a"]
    );
    stream.handle(ack("A", "2"));
    assert_eq!(
        stream.handle(changed(3, "A", &[], &["a"])),
        ["A#3 delta -a"]
    );
}
