//! Tests that the history checkers reject invalid histories and accept valid ones.

use torii_chaos::oracle::feed::ObservedBatches;
use torii_chaos::oracle::history::{
    AcknowledgedWrite, ClientOp, ClientResult, History, Operation, StoreRead,
};
use torii_chaos::oracle::{linearizability, revisions};
use torii_core::Revision;

fn operation(action: ClientOp, start: u64, end: u64, result: ClientResult) -> Operation {
    Operation {
        key: "k".into(),
        action,
        start,
        end: (result != ClientResult::Unknown).then_some(end),
        result,
    }
}

fn put(value: &str, start: u64, end: u64, result: ClientResult) -> Operation {
    operation(ClientOp::Put(value.into()), start, end, result)
}

fn read(value: Option<&str>, start: u64, end: u64) -> Operation {
    let result = ClientResult::Value(value.map(str::to_owned));
    operation(ClientOp::Read, start, end, result)
}

fn swap(
    expected: Option<&str>,
    value: &str,
    start: u64,
    end: u64,
    result: ClientResult,
) -> Operation {
    let action = ClientOp::Swap {
        expected: expected.map(str::to_owned),
        value: value.into(),
    };
    operation(action, start, end, result)
}

#[test]
fn overlapping_operations_may_take_either_order() {
    let operations = [
        put("a", 1, 4, ClientResult::Done),
        put("b", 2, 5, ClientResult::Done),
        read(Some("a"), 6, 7),
    ];
    assert_eq!(linearizability::check(&operations).unwrap().keys, 1);
}

#[test]
fn stale_read_is_detected() {
    let operations = [
        put("a", 1, 2, ClientResult::Done),
        put("b", 3, 4, ClientResult::Done),
        read(Some("b"), 5, 6),
        read(Some("a"), 7, 8),
    ];
    assert!(linearizability::check(&operations).is_err());
}

#[test]
fn lost_acknowledged_write_is_detected() {
    let operations = [put("a", 1, 2, ClientResult::Done), read(None, 3, 4)];
    assert!(linearizability::check(&operations).is_err());
    let never_written = [read(Some("z"), 3, 4)];
    assert!(linearizability::check(&never_written).is_err());
}

#[test]
fn unknown_write_may_apply_late_or_never_but_not_revert() {
    let unknown = put("a", 1, 2, ClientResult::Unknown);
    let late = [unknown.clone(), read(None, 3, 4), read(Some("a"), 5, 6)];
    assert!(linearizability::check(&late).is_ok());
    let never = [unknown.clone(), read(None, 3, 4)];
    assert!(linearizability::check(&never).is_ok());
    let undone = [unknown, read(Some("a"), 3, 4), read(None, 5, 6)];
    assert!(linearizability::check(&undone).is_err());
}

#[test]
fn swap_result_must_match_current_value() {
    let twice = [
        put("a", 1, 2, ClientResult::Done),
        swap(Some("a"), "b", 3, 6, ClientResult::Done),
        swap(Some("a"), "c", 4, 7, ClientResult::Done),
    ];
    assert!(linearizability::check(&twice).is_err());
    let conflict = [
        put("a", 1, 2, ClientResult::Done),
        swap(Some("a"), "b", 3, 4, ClientResult::Conflict),
    ];
    assert!(linearizability::check(&conflict).is_err());
    // A write with an unknown outcome explains the conflict.
    let explained = [
        put("a", 1, 2, ClientResult::Done),
        put("x", 3, 4, ClientResult::Unknown),
        swap(Some("a"), "b", 5, 6, ClientResult::Conflict),
    ];
    assert!(linearizability::check(&explained).is_ok());
}

#[test]
fn delete_of_absent_key_acts_as_read() {
    let removal = |start, end| operation(ClientOp::Delete, start, end, ClientResult::Value(None));
    let operations = [removal(1, 2), put("a", 3, 4, ClientResult::Done)];
    assert!(linearizability::check(&operations).is_ok());
    let operations = [put("a", 1, 2, ClientResult::Done), removal(3, 4)];
    assert!(linearizability::check(&operations).is_err());
}

#[test]
fn read_of_failed_write_is_detected() {
    let operations = [
        put("a", 1, 2, ClientResult::NoEffect),
        read(Some("a"), 3, 4),
    ];
    assert!(linearizability::check(&operations).is_err());
}

#[test]
fn revision_order_contradicting_time_is_detected() {
    let write = |start, end, revision| AcknowledgedWrite {
        start,
        end,
        revision: Revision(revision),
        changes: vec![("k".into(), Some("a".into()))],
    };
    let mut history = History::default();
    history.acknowledged = vec![write(1, 2, 5), write(3, 4, 6)];
    history.reads = vec![StoreRead {
        start: 5,
        end: 6,
        revision: Revision(6),
    }];
    let batches = ObservedBatches::default();
    assert_eq!(revisions::check(&history, &batches), Ok(()));
    history.reads[0].revision = Revision(5);
    assert!(revisions::check(&history, &batches).is_err());
    history.reads.clear();
    history.acknowledged[1].revision = Revision(4);
    assert!(revisions::check(&history, &batches).is_err());
}
