//! The oracle finds what no store may show, and nothing else.

use torii_chaos::oracle::feed::ObservedBatches;
use torii_chaos::oracle::history::{
    Acknowledged, ClientOp, ClientResult, History, Operation, ReadAt,
};
use torii_chaos::oracle::{linearizability, revisions};
use torii_resource::Revision;

fn operation(action: ClientOp, start: u64, end: u64, seen: ClientResult) -> Operation {
    Operation {
        key: "k".into(),
        action,
        start,
        end: (seen != ClientResult::Unknown).then_some(end),
        seen,
    }
}

fn put(value: &str, start: u64, end: u64, seen: ClientResult) -> Operation {
    operation(ClientOp::Put(value.into()), start, end, seen)
}

fn read(value: Option<&str>, start: u64, end: u64) -> Operation {
    let seen = ClientResult::Value(value.map(str::to_owned));
    operation(ClientOp::Read, start, end, seen)
}

fn swap(
    expected: Option<&str>,
    value: &str,
    start: u64,
    end: u64,
    seen: ClientResult,
) -> Operation {
    let action = ClientOp::Swap {
        expected: expected.map(str::to_owned),
        value: value.into(),
    };
    operation(action, start, end, seen)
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
fn a_read_that_goes_back_is_found() {
    let operations = [
        put("a", 1, 2, ClientResult::Done),
        put("b", 3, 4, ClientResult::Done),
        read(Some("b"), 5, 6),
        read(Some("a"), 7, 8),
    ];
    assert!(linearizability::check(&operations).is_err());
}

#[test]
fn a_lost_acknowledged_write_is_found() {
    let operations = [put("a", 1, 2, ClientResult::Done), read(None, 3, 4)];
    assert!(linearizability::check(&operations).is_err());
    let nobodys = [read(Some("z"), 3, 4)];
    assert!(linearizability::check(&nobodys).is_err());
}

#[test]
fn an_unknown_write_may_happen_late_or_never_but_not_come_undone() {
    let unknown = put("a", 1, 2, ClientResult::Unknown);
    let late = [unknown.clone(), read(None, 3, 4), read(Some("a"), 5, 6)];
    assert!(linearizability::check(&late).is_ok());
    let never = [unknown.clone(), read(None, 3, 4)];
    assert!(linearizability::check(&never).is_ok());
    let undone = [unknown, read(Some("a"), 3, 4), read(None, 5, 6)];
    assert!(linearizability::check(&undone).is_err());
}

#[test]
fn a_swap_is_done_only_on_what_it_expects_and_refused_only_on_something_else() {
    let twice = [
        put("a", 1, 2, ClientResult::Done),
        swap(Some("a"), "b", 3, 6, ClientResult::Done),
        swap(Some("a"), "c", 4, 7, ClientResult::Done),
    ];
    assert!(linearizability::check(&twice).is_err());
    let refused = [
        put("a", 1, 2, ClientResult::Done),
        swap(Some("a"), "b", 3, 4, ClientResult::Conflict),
    ];
    assert!(linearizability::check(&refused).is_err());
    // An unknown write explains the refusal.
    let explained = [
        put("a", 1, 2, ClientResult::Done),
        put("x", 3, 4, ClientResult::Unknown),
        swap(Some("a"), "b", 5, 6, ClientResult::Conflict),
    ];
    assert!(linearizability::check(&explained).is_ok());
}

#[test]
fn a_removal_that_found_nothing_is_a_read() {
    let removal = |start, end| operation(ClientOp::Delete, start, end, ClientResult::Value(None));
    let operations = [removal(1, 2), put("a", 3, 4, ClientResult::Done)];
    assert!(linearizability::check(&operations).is_ok());
    let operations = [put("a", 1, 2, ClientResult::Done), removal(3, 4)];
    assert!(linearizability::check(&operations).is_err());
}

#[test]
fn what_was_certainly_not_done_is_not_there() {
    let operations = [put("a", 1, 2, ClientResult::Nothing), read(Some("a"), 3, 4)];
    assert!(linearizability::check(&operations).is_err());
}

#[test]
fn a_revision_that_runs_against_time_is_found() {
    let write = |start, end, revision| Acknowledged {
        start,
        end,
        revision: Revision(revision),
        changes: vec![("k".into(), Some("a".into()))],
    };
    let mut history = History::default();
    history.acknowledged = vec![write(1, 2, 5), write(3, 4, 6)];
    history.reads = vec![ReadAt {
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
