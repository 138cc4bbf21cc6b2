//! Tests the receiver state machine against scripted peers (kds §1.6, §6.4, §11.3 Z1-Z5).

use torii_resource::Stamp;

use super::*;
use crate::fencing::ApprovalReason;
use crate::version::PROGRESS;

fn kind(name: &str) -> KindName {
    KindName::new(name)
}

fn key(name: &str) -> WireKey {
    WireKey::new("default", name)
}

fn valid(name: &str) -> ReceivedItem {
    let resource = Resource {
        key: torii_resource::ResourceKey::new("A", "default", name),
        labels: [].into(),
        spec: bytes::Bytes::new(),
        created: Stamp::default(),
        modified: Stamp::default(),
    };
    ReceivedItem::Valid(key(name), Box::new(resource))
}

fn invalid(name: Option<&str>) -> ReceivedItem {
    ReceivedItem::Invalid {
        key: name.map(key),
        reason: "failed to decode spec".to_owned(),
    }
}

fn response(
    type_name: &str,
    nonce: &str,
    checkpoint: &str,
    items: Vec<ReceivedItem>,
    removed: &[&str],
) -> ReceiverEvent {
    ReceiverEvent::Response(ReceivedResponse {
        type_name: kind(type_name),
        nonce: nonce.to_owned(),
        checkpoint: checkpoint.parse().ok(),
        items,
        versions: Vec::new(),
        comparison: None,
        removed: removed.iter().map(|name| key(name)).collect(),
    })
}

fn config(stored: &[(&str, &[&str])], fence: GlobalFence) -> ReceiverConfig {
    ReceiverConfig {
        types: ["A", "B", PROGRESS].map(kind).to_vec(),
        stored_keys: stored
            .iter()
            .map(|(name, names)| (kind(name), names.iter().map(|name| key(name)).collect()))
            .collect(),
        fence,
    }
}

fn zone(stored: &[(&str, &[&str])]) -> Receiver {
    Receiver::new(config(stored, GlobalFence::new(FenceState::default())))
}

fn zone_synced_to(checkpoint: &str, stored: &[(&str, &[&str])]) -> Receiver {
    Receiver::new(config(
        stored,
        GlobalFence::new(FenceState {
            checkpoint: checkpoint.parse().ok(),
            accepted_once: false,
        }),
    ))
}

/// Formats an action on one line.
fn describe(action: &ReceiverAction) -> String {
    match action {
        ReceiverAction::Send(request) if request.nonce.is_empty() => {
            format!("subscribe {}", request.type_name)
        }
        ReceiverAction::Send(request) if request.error.is_some() => {
            format!("nack {}#{}", request.type_name, request.nonce)
        }
        ReceiverAction::Send(request) if !request.subscribe.is_empty() => {
            assert_eq!(request.subscribe, request.unsubscribe);
            format!(
                "resend {}#{} {}",
                request.type_name,
                request.nonce,
                request.subscribe.join(",")
            )
        }
        ReceiverAction::Send(request) => format!("ack {}#{}", request.type_name, request.nonce),
        ReceiverAction::Commit(transaction) => {
            let mut text = "commit".to_owned();
            for (name, change) in &transaction.types {
                text += &format!(" {name}{}:", if change.full { "(full)" } else { "" });
                for key in change.upserts.keys() {
                    text += &format!("+{}", key.name);
                }
                for key in &change.removals {
                    text += &format!("-{}", key.name);
                }
            }
            if let Some(checkpoint) = &transaction.checkpoint {
                text += &format!(" @{checkpoint}");
            }
            text
        }
        ReceiverAction::NeedsApproval(approval) => {
            let reason = |reason: &ApprovalReason| match reason {
                ApprovalReason::Removal {
                    type_name,
                    existing,
                    removed,
                } => format!(" {type_name} {removed}/{existing}"),
                other => format!(" {other}"),
            };
            format!(
                "hold{}",
                approval.reasons.iter().map(reason).collect::<String>()
            )
        }
        ReceiverAction::Close(ReceiverError::Fenced(error)) => {
            format!("reject {}", error.name())
        }
        ReceiverAction::Close(error) => format!("end: {error}"),
    }
}

fn handle(receiver: &mut Receiver, event: ReceiverEvent) -> Vec<String> {
    receiver.handle(event).iter().map(describe).collect()
}

#[test]
fn start_subscribes_to_all_types() {
    assert_eq!(
        handle(&mut zone(&[]), ReceiverEvent::Start),
        ["subscribe A", "subscribe B", "subscribe torii.Progress"]
    );
}

#[test]
fn responses_up_to_checkpoint_commit_together_and_ack_after_commit() {
    let mut zone = zone(&[]);
    assert!(
        handle(
            &mut zone,
            response("A", "1", "c/1/4", vec![valid("a")], &[])
        )
        .is_empty()
    );
    assert!(
        handle(
            &mut zone,
            response("B", "2", "c/1/4", vec![valid("b")], &[])
        )
        .is_empty()
    );
    assert!(
        handle(&mut zone, ReceiverEvent::Idle).is_empty(),
        "an idle stream must not end a Torii peer's transaction"
    );
    assert_eq!(
        handle(&mut zone, response(PROGRESS, "3", "c/1/4", vec![], &[])),
        ["commit A(full):+a B(full):+b @c/1/4"]
    );
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Committed),
        ["ack A#1", "ack B#2", "ack torii.Progress#3"]
    );
}

#[test]
fn response_during_commit_joins_next_transaction() {
    let mut zone = zone(&[]);
    handle(
        &mut zone,
        response("A", "1", "c/1/4", vec![valid("a")], &[]),
    );
    handle(&mut zone, response(PROGRESS, "2", "c/1/4", vec![], &[]));
    assert!(
        handle(
            &mut zone,
            response("B", "3", "c/1/5", vec![valid("b")], &[])
        )
        .is_empty()
    );
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Committed),
        ["ack A#1", "ack torii.Progress#2"]
    );
    assert_eq!(
        handle(&mut zone, response(PROGRESS, "4", "c/1/5", vec![], &[])),
        ["commit B(full):+b @c/1/5"]
    );
}

#[test]
fn foreign_peer_commits_on_idle_and_empty_progress_is_ignored() {
    let mut zone = zone(&[("A", &["a", "b"])]);
    handle(
        &mut zone,
        response("A", "1", "", vec![valid("a"), valid("n")], &[]),
    );
    handle(&mut zone, response(PROGRESS, "2", "", vec![], &[]));
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Idle),
        ["commit A(full):+a+n-b"]
    );
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Committed),
        ["ack A#1", "ack torii.Progress#2"]
    );
    assert_eq!(handle(&mut zone, ReceiverEvent::Idle), [""; 0]);
}

#[test]
fn only_first_response_of_type_is_full_snapshot() {
    let mut zone = zone(&[]);
    handle(
        &mut zone,
        response("A", "1", "", vec![valid("a"), valid("b")], &[]),
    );
    handle(&mut zone, ReceiverEvent::Idle);
    handle(&mut zone, ReceiverEvent::Committed);
    handle(
        &mut zone,
        response("A", "2", "", vec![valid("c")], &["a", "never-held"]),
    );
    assert_eq!(handle(&mut zone, ReceiverEvent::Idle), ["commit A:+c-a"]);
}

#[test]
fn key_in_both_lists_is_update() {
    let mut zone = zone(&[("A", &["a"])]);
    handle(&mut zone, response("A", "1", "", vec![valid("a")], &["a"]));
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Idle),
        ["commit A(full):+a"]
    );
}

#[test]
fn empty_response_to_empty_zone_is_acked_without_write() {
    let mut zone = zone(&[]);
    handle(&mut zone, response("A", "1", "", vec![], &[]));
    assert_eq!(handle(&mut zone, ReceiverEvent::Idle), ["ack A#1"]);
}

/// Valid resources are stored and the NACK lists the others (kds §6.4, 2.10).
#[test]
fn invalid_resource_is_rejected_alone_and_old_version_is_kept() {
    let mut zone = zone(&[("A", &["x", "y"])]);
    handle(
        &mut zone,
        response("A", "1", "", vec![valid("y"), invalid(Some("x"))], &[]),
    );
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Idle),
        ["commit A(full):+y"]
    );
    let actions = zone.handle(ReceiverEvent::Committed);
    let [ReceiverAction::Send(request)] = &actions[..] else {
        panic!("{actions:?}");
    };
    assert_eq!(
        request.error.as_deref(),
        Some(
            "user error: 1 rejected, all other resources were stored: A x.default: failed to decode spec"
        )
    );
    assert_eq!(request.subscribe, ["*"]);
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Retry),
        ["resend A#1 x.default"]
    );
}

#[test]
fn unnamed_invalid_resource_prevents_removals() {
    let mut zone = zone(&[("A", &["x", "y"])]);
    handle(
        &mut zone,
        response("A", "1", "", vec![valid("y"), invalid(None)], &[]),
    );
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Idle),
        ["commit A(full):+y"]
    );
}

#[test]
fn retry_is_postponed_while_response_is_not_stored() {
    let mut zone = zone(&[]);
    handle(
        &mut zone,
        response("A", "1", "", vec![invalid(Some("x"))], &[]),
    );
    assert!(handle(&mut zone, ReceiverEvent::Retry).is_empty());
}

/// Happens when a zone-local Secret had the same name as a synced one.
#[test]
fn retry_keys_are_requested_after_type_is_acked() {
    let retry_keys = || ReceiverEvent::RetryKeys(BTreeSet::from([(kind("A"), key("x"))]));
    let mut zone = zone(&[]);
    handle(&mut zone, response("A", "1", "", vec![valid("x")], &[]));
    handle(&mut zone, ReceiverEvent::Idle);
    assert!(
        handle(&mut zone, retry_keys()).is_empty(),
        "the response is not stored yet"
    );
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Committed),
        ["ack A#1", "resend A#1 x.default"]
    );
    handle(&mut zone, response("A", "2", "", vec![valid("x")], &[]));
    assert_eq!(handle(&mut zone, ReceiverEvent::Idle), ["commit A:+x"]);
    handle(&mut zone, ReceiverEvent::Committed);
    assert!(
        handle(&mut zone, ReceiverEvent::Retry).is_empty(),
        "the resource was already received"
    );
    assert_eq!(handle(&mut zone, retry_keys()), ["resend A#2 x.default"]);
}

#[test]
fn store_failure_closes_stream_without_acks() {
    let mut zone = zone(&[]);
    handle(&mut zone, response("A", "1", "", vec![valid("a")], &[]));
    handle(&mut zone, ReceiverEvent::Idle);
    let actions = handle(&mut zone, ReceiverEvent::Failed("disk full".to_owned()));
    assert_eq!(
        actions,
        ["end: failed to store resources from the peer: disk full"]
    );
    assert!(handle(&mut zone, ReceiverEvent::Committed).is_empty());
}

#[test]
fn unsubscribed_type_is_ignored() {
    let mut zone = zone(&[]);
    assert!(handle(&mut zone, response("Z", "1", "", vec![valid("a")], &[])).is_empty());
    assert!(handle(&mut zone, ReceiverEvent::Idle).is_empty());
}

#[test]
fn different_or_older_global_is_rejected() {
    for (checkpoint, expected) in [
        ("other/1/90", "reject other_cluster"),
        ("c/1/9", "reject older"),
        ("", "reject no_mark"),
    ] {
        let mut zone = zone_synced_to("c/1/10", &[("A", &["a"])]);
        assert_eq!(
            handle(&mut zone, response("A", "1", checkpoint, vec![], &[])),
            [expected]
        );
    }
}

#[test]
fn known_global_can_remove_everything_at_later_checkpoint() {
    let mut zone = zone_synced_to("c/1/10", &[("A", &["a", "b"])]);
    handle(&mut zone, response("A", "1", "c/1/11", vec![], &[]));
    assert_eq!(
        handle(&mut zone, response(PROGRESS, "2", "c/1/11", vec![], &[])),
        ["commit A(full):-a-b @c/1/11"]
    );
}

/// A Kuma zone deletes its resources in this case (kds §6.3, recorded).
#[test]
fn empty_foreign_global_needs_operator_approval() {
    let mut zone = zone(&[("A", &["a"])]);
    assert_eq!(
        handle(&mut zone, response("A", "1", "", vec![], &[])),
        ["hold A 1/1"]
    );
    handle(&mut zone, response("B", "2", "", vec![valid("b")], &[]));
    assert!(
        handle(&mut zone, ReceiverEvent::Idle).is_empty(),
        "all types must wait for approval"
    );
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Accepted),
        ["commit A(full):-a B(full):+b"]
    );
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Committed),
        ["ack A#1", "ack B#2"]
    );
}

/// Regression test: a Mesh update that disabled mTLS arrived before the empty responses of the
/// other types.
#[test]
fn initial_sync_is_not_stored_until_required_types_arrive() {
    let mut zone = zone(&[("A", &["a", "b"]), ("B", &["b"])]);
    handle(
        &mut zone,
        response("A", "1", "", vec![valid("a"), valid("b")], &[]),
    );
    assert!(handle(&mut zone, ReceiverEvent::Idle).is_empty());
    assert_eq!(
        handle(&mut zone, response("B", "2", "", vec![], &[])),
        ["hold B 1/1"]
    );
    assert!(handle(&mut zone, ReceiverEvent::Idle).is_empty());

    let mut zone = self::zone(&[("A", &["a"]), ("B", &["b"])]);
    handle(&mut zone, response("A", "1", "", vec![valid("a")], &[]));
    handle(&mut zone, ReceiverEvent::Idle);
    handle(&mut zone, response("B", "2", "", vec![valid("b")], &[]));
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Idle),
        ["commit A(full):+a B(full):+b"]
    );
}

#[test]
fn chunked_snapshot_is_merged_and_last_nonce_is_acked() {
    let mut zone = zone(&[("A", &["a", "c", "gone"])]);
    handle(&mut zone, response("A", "1+", "", vec![valid("a")], &[]));
    assert!(handle(&mut zone, ReceiverEvent::Idle).is_empty());
    handle(&mut zone, response("A", "2+", "", vec![valid("b")], &[]));
    handle(&mut zone, response("A", "3", "", vec![valid("c")], &[]));
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Idle),
        ["commit A(full):+a+b+c-gone"]
    );
    assert_eq!(handle(&mut zone, ReceiverEvent::Committed), ["ack A#3"]);

    let chunks = (0..).map(|_| handle(&mut zone, response("A", "4+", "", vec![], &[])));
    let end = chunks.take(2000).find(|actions| !actions.is_empty());
    assert_eq!(
        end.unwrap(),
        ["end: protocol error: the peer sent a snapshot with too many chunks"]
    );
}

#[test]
fn first_torii_global_needs_approval_to_remove_foreign_resources() {
    let mut zone = zone(&[("A", &["a", "b", "c"])]);
    handle(&mut zone, response("A", "1", "c/1/1", vec![], &[]));
    handle(
        &mut zone,
        response("B", "2", "c/1/1", vec![valid("b")], &[]),
    );
    assert_eq!(
        handle(&mut zone, response(PROGRESS, "3", "c/1/1", vec![], &[])),
        ["hold A 3/3"]
    );
    assert!(
        handle(
            &mut zone,
            response("B", "4", "c/1/2", vec![valid("c")], &[])
        )
        .is_empty()
    );
    assert!(handle(&mut zone, response(PROGRESS, "5", "c/1/2", vec![], &[])).is_empty());
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Accepted),
        ["commit A(full):-a-b-c B(full):+b+c @c/1/2"]
    );
    assert_eq!(
        handle(&mut zone, ReceiverEvent::Committed),
        [
            "ack A#1",
            "ack B#2",
            "ack torii.Progress#3",
            "ack B#4",
            "ack torii.Progress#5"
        ]
    );
}

#[test]
fn unchanged_checkpoint_is_not_stored_again() {
    let mut zone = zone_synced_to("c/1/10", &[]);
    assert_eq!(
        handle(&mut zone, response(PROGRESS, "1", "c/1/10", vec![], &[])),
        ["ack torii.Progress#1"]
    );
    assert_eq!(
        handle(&mut zone, response(PROGRESS, "2", "c/1/11", vec![], &[])),
        ["commit @c/1/11"]
    );
}

#[test]
fn peer_that_stops_sending_checkpoints_is_protocol_error() {
    let mut zone = zone(&[]);
    handle(&mut zone, response("A", "1", "c/1/4", vec![], &[]));
    let actions = handle(&mut zone, response("B", "2", "", vec![], &[]));
    assert_eq!(
        actions,
        [
            "end: protocol error: the peer sent a response without a checkpoint after responses with one"
        ]
    );
}

#[test]
fn global_ignores_checkpoints_from_torii_zone() {
    let mut global = Receiver::new(ReceiverConfig {
        types: vec![kind("A")],
        stored_keys: BTreeMap::from([(kind("A"), BTreeSet::from([key("old")]))]),
        fence: GlobalFence::disabled(),
    });
    handle(&mut global, response("A", "1", "east/1/4", vec![], &[]));
    assert_eq!(
        handle(&mut global, ReceiverEvent::Idle),
        ["commit A(full):-old"]
    );
}
