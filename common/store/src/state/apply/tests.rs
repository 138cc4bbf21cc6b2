use std::collections::BTreeMap;

use jiff::Timestamp;
use proptest::prelude::{Just, Strategy, any, prop_oneof};
use proptest::{collection, option, prop_assert, prop_assert_eq, proptest};

use super::*;
use crate::state::View;
use crate::state::audit;
use crate::state::command::IdempotencyKey;
use crate::state::resources::ResourceSet;

/// Result of a command and the resulting state.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ApplyResult {
    pub(super) state: State,
    pub(super) effect: Effect,
    pub(super) committed: Committed,
}

/// Applies a command to a copy of the state. Asserts that a rejected command changes nothing.
pub(super) fn apply(before: &State, command: &LogCommand) -> Result<ApplyResult, Error> {
    let mut state = before.clone();
    match super::apply(&mut state, command) {
        Ok(AppliedCommand { effect, committed }) => Ok(ApplyResult {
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
        idempotency_key: None,
    }
}

fn set_metadata(command: &mut LogCommand, updates: BTreeMap<String, Option<Bytes>>) {
    if let Task::Propose(proposal) = &mut command.task {
        proposal.metadata = updates;
    }
}

fn batch_of(applied: &ApplyResult) -> Batch {
    match &applied.effect {
        Effect::Batch(batch) => (**batch).clone(),
        other => panic!("{other:?}"),
    }
}

fn metadata(name: &str, value: Option<&'static [u8]>) -> BTreeMap<String, Option<Bytes>> {
    BTreeMap::from([(name.to_owned(), value.map(Bytes::from_static))])
}

#[test]
fn batch_is_one_revision_stamped_by_proposer() {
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
    let created_at = |name: &str| first.state.resources.get(&key(name)).unwrap().created;
    assert!(
        created_at("a") < created_at("b"),
        "creation times must follow proposal order"
    );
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
fn no_op_changes_create_no_revision() {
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
fn failed_precondition_rejects_whole_batch() {
    let state = apply(
        &State::default(),
        &command(1, vec![put("a", b"1", KeyPrecondition::Any)]),
    )
    .unwrap()
    .state;
    let rejected = |changes| apply(&state, &command(2, changes)).unwrap_err();
    let conflict = |name: &str, found| Error::Conflict {
        key: key(name),
        found: Revision(found),
    };
    assert_eq!(
        rejected(vec![
            put("b", b"1", KeyPrecondition::Any),
            put("a", b"2", KeyPrecondition::Absent)
        ]),
        conflict("a", 1)
    );
    assert_eq!(
        rejected(vec![put("a", b"1", KeyPrecondition::Modified(Revision(7)))]),
        conflict("a", 1)
    );
    assert_eq!(
        rejected(vec![delete("z", KeyPrecondition::Modified(Revision(1)))]),
        conflict("z", 0)
    );
    let twice = rejected(vec![
        put("a", b"1", KeyPrecondition::Any),
        delete("a", KeyPrecondition::Any),
    ]);
    assert_eq!(
        twice,
        Error::Rejected("MeshGateway default/a appears twice in one write".into())
    );
}

#[test]
fn metadata_is_updated_with_batch_and_creates_no_revision_alone() {
    let mut with_change = command(1, vec![put("a", b"1", KeyPrecondition::Any)]);
    set_metadata(&mut with_change, metadata("cursor", Some(b"7")));
    let first = apply(&State::default(), &with_change).unwrap();
    assert_eq!(batch_of(&first).metadata, metadata("cursor", Some(b"7")));
    let mut metadata_only = command(2, vec![]);
    set_metadata(&mut metadata_only, metadata("cursor", Some(b"8")));
    let second = apply(&first.state, &metadata_only).unwrap();
    assert_eq!(second.effect, Effect::None);
    assert_eq!(second.committed.revision, Revision(1));
    assert_eq!(second.state.metadata.get("cursor").unwrap().as_ref(), b"8");
    // A rejected batch does not apply its metadata either.
    let mut rejected = command(3, vec![put("a", b"1", KeyPrecondition::Absent)]);
    set_metadata(&mut rejected, metadata("cursor", None));
    assert!(apply(&second.state, &rejected).is_err());
    set_metadata(&mut metadata_only, metadata("cursor", None));
    assert!(
        apply(&second.state, &metadata_only)
            .unwrap()
            .state
            .metadata
            .is_empty()
    );
}

#[test]
fn synced_resource_keeps_origin_creation_stamp() {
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
    // A put without a creation stamp keeps the existing one.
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
    fn revisions_are_contiguous_and_batches_rebuild_state(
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
                Effect::Replaced | Effect::Compact(..) => prop_assert!(false, "unexpected effect"),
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
        let mut rebuilt = ResourceSet::default();
        for resource in model.into_values() {
            rebuilt.put(resource);
        }
        prop_assert_eq!(rebuilt, state.resources);
        let records = state.audit_log.records().map(Arc::as_ref);
        prop_assert_eq!(records.len() as u64, state.revision.0);
        prop_assert_eq!(audit::verify(Digest::default(), records), Ok(()));
    }
}

#[test]
fn changed_since_lists_keys_changed_between_views() {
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
    let changed_keys = |current: &View, before: &View| {
        let changed = current.changed_since(before);
        changed.map(|changed| changed.into_iter().cloned().collect::<BTreeSet<_>>())
    };
    assert_eq!(changed_keys(&third, &third), Some(keys(&[])));
    assert_eq!(changed_keys(&third, &second), Some(keys(&["a", "c"])));
    assert_eq!(changed_keys(&third, &first), Some(keys(&["a", "b", "c"])));
    assert_eq!(changed_keys(&first, &third), None, "the view is older");
    let mut restored = third.state().clone();
    restored.epoch += 1;
    assert_eq!(changed_keys(&View::new(restored), &third), None);
    let mut compacted = third.state().clone();
    compacted.audit_log = audit::AuditLog::starting_at(Digest::default());
    assert_eq!(changed_keys(&View::new(compacted), &first), None);
}

#[test]
fn write_with_used_idempotency_key_is_not_reapplied() {
    let mut first = command(1, vec![put("a", b"1", KeyPrecondition::Absent)]);
    first.idempotency_key = IdempotencyKey::new("once", &[b"first"]).ok();
    let applied = apply(&State::default(), &first).unwrap();
    let between = apply(
        &applied.state,
        &command(2, vec![delete("a", KeyPrecondition::Any)]),
    )
    .unwrap();
    let again = apply(&between.state, &first).unwrap();
    assert_eq!(again.committed, applied.committed);
    assert_eq!(again.effect, Effect::None);
    assert_eq!(again.state, between.state);
    let mut other = command(1, vec![put("b", b"1", KeyPrecondition::Any)]);
    other.idempotency_key = IdempotencyKey::new("once", &[b"other"]).ok();
    let rejected = apply(&between.state, &other);
    assert!(matches!(rejected, Err(Error::Rejected(_))), "{rejected:?}");
}

#[test]
fn conflict_does_not_consume_idempotency_key() {
    let mut write = command(
        1,
        vec![put("a", b"2", KeyPrecondition::Modified(Revision(1)))],
    );
    write.idempotency_key = IdempotencyKey::new("once", &[b"write"]).ok();
    assert!(apply(&State::default(), &write).is_err());
    let created = apply(
        &State::default(),
        &command(1, vec![put("a", b"1", KeyPrecondition::Any)]),
    )
    .unwrap();
    let applied = apply(&created.state, &write).unwrap();
    assert_eq!(applied.committed.outcomes, [Outcome::Updated]);
}

fn task(task: Task) -> LogCommand {
    LogCommand {
        task,
        ..command(5, Vec::new())
    }
}

#[test]
fn admin_operation_creates_audit_only_revision() {
    let before = apply(
        &State::default(),
        &command(1, vec![put("a", b"1", KeyPrecondition::Any)]),
    )
    .unwrap()
    .state;
    let operation = AdminOperation::new("ann", "StoreKey", "1", Outcome::Created);
    let audited = apply(&before, &task(Task::Audit(operation.clone()))).unwrap();
    let compacted = apply(&before, &task(Task::AuditedCompact(Revision(1), operation))).unwrap();
    assert_eq!(audited.state, compacted.state);
    assert_eq!(audited.state.resources, before.resources);
    assert_eq!(audited.committed.revision, Revision(2));
    let Effect::Batch(batch) = audited.effect else {
        panic!("{:?}", audited.effect);
    };
    assert_eq!((batch.revision, batch.changes.len()), (Revision(2), 0));
    assert_eq!(batch.digest, audited.state.digest());
    assert_eq!(compacted.effect, Effect::Compact(Revision(1), batch));
    let record = audited.state.audit_log.records().next_back().unwrap();
    assert_eq!((record.revision, &*record.by), (Revision(2), "ann"));
    assert_eq!(record.changes[0].key.to_string(), "StoreKey 1");
    let records = audited.state.audit_log.records().map(Arc::as_ref);
    assert_eq!(audit::verify(Digest::default(), records), Ok(()));
}
