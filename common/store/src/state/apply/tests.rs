use std::collections::BTreeMap;

use jiff::Timestamp;
use proptest::prelude::{Just, Strategy, any, prop_oneof};
use proptest::{collection, option, prop_assert, prop_assert_eq, proptest};

use super::*;
use crate::state::View;
use crate::state::audit;
use crate::state::idempotency::IdempotencyKey;
use crate::state::resources::ResourceSet;

/// Result of a command, and the state afterwards.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct After {
    pub(super) state: State,
    pub(super) effect: Effect,
    pub(super) committed: Committed,
}

/// Applies a command to a copy; sees that a refused one changes nothing.
pub(super) fn apply(before: &State, command: &LogCommand) -> Result<After, Error> {
    let mut state = before.clone();
    match super::apply(&mut state, command) {
        Ok(AppliedCommand { effect, committed }) => Ok(After {
            state,
            effect,
            committed,
        }),
        Err(error) => {
            assert_eq!(state, *before);
            Err(error)
        }
    }
}

fn key(name: &str) -> ResourceKey {
    ResourceKey::new("MeshGateway", "default", name)
}

fn put(name: &str, spec: &'static [u8], expect: KeyPrecondition) -> Change {
    Change {
        key: key(name),
        expect,
        op: Op::Put {
            labels: [].into(),
            spec: Bytes::from_static(spec),
            created: None,
        },
    }
}

fn delete(name: &str, expect: KeyPrecondition) -> Change {
    Change {
        key: key(name),
        expect,
        op: Op::Delete,
    }
}

fn command(second: i64, changes: Vec<Change>) -> LogCommand {
    LogCommand {
        time: Timestamp::from_second(second).unwrap(),
        node: 1,
        task: Task::Propose(Proposal {
            changes,
            by: "ann".into(),
            ..Proposal::default()
        }),
        once: None,
    }
}

fn set_mark(command: &mut LogCommand, marks: BTreeMap<String, Option<Bytes>>) {
    if let Task::Propose(proposal) = &mut command.task {
        proposal.marks = marks;
    }
}

fn batch_of(applied: &After) -> Batch {
    match &applied.effect {
        Effect::Batch(batch) => (**batch).clone(),
        other => panic!("{other:?}"),
    }
}

fn mark(name: &str, value: Option<&'static [u8]>) -> BTreeMap<String, Option<Bytes>> {
    BTreeMap::from([(name.to_owned(), value.map(Bytes::from_static))])
}

#[test]
fn a_batch_is_one_revision_with_stamps_of_the_proposer() {
    let state = State::default();
    let first = apply(
        &state,
        &command(
            10,
            vec![
                put("a", b"1", KeyPrecondition::Absent),
                put("b", b"1", KeyPrecondition::Any),
            ],
        ),
    )
    .unwrap();
    assert_eq!(first.committed.revision, Revision(1));
    assert_eq!(
        first.committed.outcomes,
        [Outcome::Created, Outcome::Created]
    );
    let born = |name: &str| first.state.resources.get(&key(name)).unwrap().created;
    assert!(born("a") < born("b"), "in order of the proposal");
    let second = apply(
        &first.state,
        &command(
            20,
            vec![put("a", b"2", KeyPrecondition::Modified(Revision(1)))],
        ),
    )
    .unwrap();
    let resource = second.state.resources.get(&key("a")).unwrap();
    assert_eq!(resource.created.revision, Revision(1));
    assert_eq!(resource.created.time, Timestamp::from_second(10).unwrap());
    assert_eq!(resource.modified.revision, Revision(2));
    assert_eq!(resource.modified.time, Timestamp::from_second(20).unwrap());
    let batch = batch_of(&second);
    assert_eq!(batch.revision, Revision(2));
    assert_eq!(batch.changes.len(), 1);
    assert_eq!(
        batch.changes[0].before.as_ref(),
        first.state.resources.get(&key("a"))
    );
    assert_eq!(batch.changes[0].after.as_ref(), Some(resource));
}

#[test]
fn equal_content_and_absent_deletes_are_no_revision() {
    let state = apply(
        &State::default(),
        &command(1, vec![put("a", b"1", KeyPrecondition::Any)]),
    )
    .unwrap()
    .state;
    let again = apply(
        &state,
        &command(
            2,
            vec![
                put("a", b"1", KeyPrecondition::Any),
                delete("z", KeyPrecondition::Any),
            ],
        ),
    )
    .unwrap();
    assert_eq!(
        again.committed.outcomes,
        [Outcome::Unchanged, Outcome::Unchanged]
    );
    assert_eq!(again.committed.revision, Revision(1));
    assert_eq!(again.effect, Effect::None);
    assert_eq!(again.state, state);
}

#[test]
fn one_failed_condition_refuses_the_whole_batch() {
    let state = apply(
        &State::default(),
        &command(1, vec![put("a", b"1", KeyPrecondition::Any)]),
    )
    .unwrap()
    .state;
    let refused = |changes| apply(&state, &command(2, changes)).unwrap_err();
    let conflict = |name: &str, found| Error::Conflict {
        key: key(name),
        found: Revision(found),
    };
    assert_eq!(
        refused(vec![
            put("b", b"1", KeyPrecondition::Any),
            put("a", b"2", KeyPrecondition::Absent)
        ]),
        conflict("a", 1)
    );
    assert_eq!(
        refused(vec![put("a", b"1", KeyPrecondition::Modified(Revision(7)))]),
        conflict("a", 1)
    );
    assert_eq!(
        refused(vec![delete("z", KeyPrecondition::Modified(Revision(1)))]),
        conflict("z", 0)
    );
    let twice = refused(vec![
        put("a", b"1", KeyPrecondition::Any),
        delete("a", KeyPrecondition::Any),
    ]);
    assert_eq!(
        twice,
        Error::Refused("MeshGateway default/a is changed twice in one write".into())
    );
}

#[test]
fn marks_change_with_the_batch_and_alone_make_no_revision() {
    let mut with = command(1, vec![put("a", b"1", KeyPrecondition::Any)]);
    set_mark(&mut with, mark("cursor", Some(b"7")));
    let first = apply(&State::default(), &with).unwrap();
    assert_eq!(batch_of(&first).marks, mark("cursor", Some(b"7")));
    let mut alone = command(2, vec![]);
    set_mark(&mut alone, mark("cursor", Some(b"8")));
    let second = apply(&first.state, &alone).unwrap();
    assert_eq!(second.effect, Effect::None);
    assert_eq!(second.committed.revision, Revision(1));
    assert_eq!(second.state.marks.get("cursor").unwrap().as_ref(), b"8");
    // A refused batch leaves its marks out too.
    let mut refused = command(3, vec![put("a", b"1", KeyPrecondition::Absent)]);
    set_mark(&mut refused, mark("cursor", None));
    assert!(apply(&second.state, &refused).is_err());
    set_mark(&mut alone, mark("cursor", None));
    assert!(apply(&second.state, &alone).unwrap().state.marks.is_empty());
}

#[test]
fn the_creation_of_a_synced_resource_is_that_of_its_origin() {
    let origin = Stamp {
        revision: Revision(99),
        time: Timestamp::from_second(5).unwrap(),
    };
    let mut change = put("a", b"1", KeyPrecondition::Any);
    let Op::Put { created, .. } = &mut change.op else {
        unreachable!()
    };
    *created = Some(origin);
    let first = apply(&State::default(), &command(10, vec![change.clone()])).unwrap();
    assert_eq!(
        first.state.resources.get(&key("a")).unwrap().created,
        origin
    );
    assert_eq!(
        apply(&first.state, &command(11, vec![change]))
            .unwrap()
            .effect,
        Effect::None
    );
    // Without a creation of its own the resource keeps the one it has.
    assert_eq!(
        apply(
            &first.state,
            &command(12, vec![put("a", b"1", KeyPrecondition::Any)])
        )
        .unwrap()
        .effect,
        Effect::None
    );
}

fn any_change() -> impl Strategy<Value = Change> {
    let expect = prop_oneof![
        4 => Just(KeyPrecondition::Any),
        1 => Just(KeyPrecondition::Absent),
        1 => (0_u64..6).prop_map(|revision| KeyPrecondition::Modified(Revision(revision))),
    ];
    let op = option::weighted(0.7, 0_u8..3);
    (0_u8..4, expect, op).prop_map(|(name, expect, spec)| Change {
        key: key(&name.to_string()),
        expect,
        op: spec.map_or(Op::Delete, |spec| Op::Put {
            labels: [].into(),
            spec: Bytes::from(vec![spec]),
            created: None,
        }),
    })
}

proptest! {
    #[test]
    fn revisions_have_no_gap_and_batches_rebuild_the_state(
        commands in collection::vec((collection::vec(any_change(), 0..4), any::<u32>()), 0..30)
    ) {
        let mut state = State::default();
        let mut model: BTreeMap<ResourceKey, Arc<Resource>> = BTreeMap::new();
        for (changes, second) in commands {
            let command = command(second.into(), changes);
            let Ok(applied) = apply(&state, &command) else { continue };
            prop_assert_eq!(&applied, &apply(&state, &command).unwrap());
            match &applied.effect {
                Effect::None => prop_assert_eq!(&applied.state, &state),
                Effect::Replaced | Effect::Compact(..) => prop_assert!(false, "nobody asked for it"),
                Effect::Batch(batch) => {
                    prop_assert_eq!(batch.revision, state.revision.next());
                    prop_assert_eq!(batch.digest, applied.state.digest());
                    for change in &batch.changes {
                        prop_assert_eq!(change.before.as_ref(), model.get(&change.key));
                        prop_assert!(change.before != change.after);
                        match &change.after {
                            Some(after) => model.insert(change.key.clone(), Arc::clone(after)),
                            None => model.remove(&change.key),
                        };
                    }
                }
            }
            prop_assert_eq!(applied.committed.revision, applied.state.revision);
            state = applied.state;
            prop_assert!(state.resources.iter().eq(model.values()));
        }
        let mut anew = ResourceSet::default();
        for resource in model.into_values() {
            anew.put(resource);
        }
        prop_assert_eq!(anew, state.resources);
        let records = state.trail.records().map(Arc::as_ref);
        prop_assert_eq!(records.len() as u64, state.revision.0);
        prop_assert_eq!(audit::verify(Digest::default(), records), Ok(()));
    }
}

#[test]
fn what_has_changed_between_two_moments_is_told_by_the_later_one() {
    let after = |state: &State, changes| apply(state, &command(1, changes)).unwrap().state;
    let first = after(
        &State::default(),
        vec![put("a", b"1", KeyPrecondition::Any)],
    );
    let second = after(&first, vec![put("b", b"1", KeyPrecondition::Any)]);
    let third = after(
        &second,
        vec![
            delete("a", KeyPrecondition::Any),
            put("c", b"1", KeyPrecondition::Any),
        ],
    );
    let [first, second, third] = [first, second, third].map(View::new);
    let keys = |names: &[&str]| names.iter().map(|name| key(name)).collect::<BTreeSet<_>>();
    let told = |now: &View, before: &View| {
        let told = now.changed_since(before);
        told.map(|told| told.into_iter().cloned().collect::<BTreeSet<_>>())
    };
    assert_eq!(told(&third, &third), Some(keys(&[])));
    assert_eq!(told(&third, &second), Some(keys(&["a", "c"])));
    assert_eq!(told(&third, &first), Some(keys(&["a", "b", "c"])));
    assert_eq!(told(&first, &third), None, "it is not later");
    let mut restored = third.state().clone();
    restored.epoch += 1;
    assert_eq!(told(&View::new(restored), &third), None);
    let mut forgotten = third.state().clone();
    forgotten.trail = audit::AuditLog::starting_at(Digest::default());
    assert_eq!(told(&View::new(forgotten), &first), None);
}

#[test]
fn a_write_with_a_key_that_was_answered_is_not_done_again() {
    let mut first = command(1, vec![put("a", b"1", KeyPrecondition::Absent)]);
    first.once = IdempotencyKey::new("once", &[b"first"]).ok();
    let done = apply(&State::default(), &first).unwrap();
    let between = apply(
        &done.state,
        &command(2, vec![delete("a", KeyPrecondition::Any)]),
    )
    .unwrap();
    let again = apply(&between.state, &first).unwrap();
    assert_eq!(again.committed, done.committed);
    assert_eq!(again.effect, Effect::None);
    assert_eq!(again.state, between.state);
    let mut other = command(1, vec![put("b", b"1", KeyPrecondition::Any)]);
    other.once = IdempotencyKey::new("once", &[b"other"]).ok();
    let refused = apply(&between.state, &other);
    assert!(matches!(refused, Err(Error::Refused(_))), "{refused:?}");
}

#[test]
fn a_conflict_does_not_use_a_key_up() {
    let mut write = command(
        1,
        vec![put("a", b"2", KeyPrecondition::Modified(Revision(1)))],
    );
    write.once = IdempotencyKey::new("once", &[b"write"]).ok();
    assert!(apply(&State::default(), &write).is_err());
    let made = apply(
        &State::default(),
        &command(1, vec![put("a", b"1", KeyPrecondition::Any)]),
    )
    .unwrap();
    let done = apply(&made.state, &write).unwrap();
    assert_eq!(done.committed.outcomes, [Outcome::Updated]);
}

fn task(task: Task) -> LogCommand {
    LogCommand {
        task,
        ..command(5, Vec::new())
    }
}

#[test]
fn what_is_done_to_the_store_itself_is_a_revision_of_the_audit_alone() {
    let before = apply(
        &State::default(),
        &command(1, vec![put("a", b"1", KeyPrecondition::Any)]),
    );
    let before = before.unwrap().state;
    let deed = AdminOperation::new("ann", "StoreKey", "1", Outcome::Created);
    let noted = apply(&before, &task(Task::Note(deed.clone()))).unwrap();
    let forgotten = apply(&before, &task(Task::Forget(Revision(1), deed))).unwrap();
    assert_eq!(noted.state, forgotten.state);
    assert_eq!(noted.state.resources, before.resources);
    assert_eq!(noted.committed.revision, Revision(2));
    let Effect::Batch(batch) = noted.effect else {
        panic!("{:?}", noted.effect);
    };
    assert_eq!((batch.revision, batch.changes.len()), (Revision(2), 0));
    assert_eq!(batch.digest, noted.state.digest());
    assert_eq!(forgotten.effect, Effect::Compact(Revision(1), Some(batch)));
    let record = noted.state.trail.records().next_back().unwrap();
    assert_eq!((record.revision, &*record.by), (Revision(2), "ann"));
    assert_eq!(record.changes[0].key.to_string(), "StoreKey 1");
    let records = noted.state.trail.records().map(Arc::as_ref);
    assert_eq!(audit::verify(Digest::default(), records), Ok(()));
}

#[test]
fn a_compaction_in_the_log_of_an_earlier_build_is_still_read_and_does_the_same() {
    let earlier: Task = crate::disk::codec::decode(&[3, 2, 70]).unwrap();
    assert_eq!(earlier, Task::Compact(Revision(70)));
    let after = apply(&State::default(), &task(earlier)).unwrap();
    assert_eq!(after.effect, Effect::Compact(Revision(70), None));
    assert_eq!(after.state, State::default());
}
