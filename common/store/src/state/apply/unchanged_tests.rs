use jiff::Timestamp;
use torii_core::{ResourceKey, Revision};

use super::tests::apply;
use crate::state::State;
use crate::state::command::{LogCommand, Task};
use crate::{Change, ClusterVersion, Error, KeyPrecondition, Op, Proposal, UnchangedKinds};

/// Creates a resource, unless a route has changed after `since`.
fn create(kind: &str, name: &str, since: u64) -> LogCommand {
    let change = Change {
        key: ResourceKey::new(kind, "", name),
        expect: KeyPrecondition::Absent,
        op: Op::Put {
            labels: [].into(),
            spec: "{}".into(),
            created: None,
        },
    };
    let proposal = Proposal {
        changes: vec![change],
        unchanged: Some(UnchangedKinds {
            kinds: ["HTTPRoute".to_owned()].into(),
            since: Revision(since),
        }),
        ..Proposal::default()
    };
    LogCommand {
        time: Timestamp::UNIX_EPOCH,
        node: 1,
        task: Task::propose(proposal, ClusterVersion::V5),
        idempotency_key: None,
    }
}

#[test]
fn proposal_conflicts_only_with_later_changes_of_its_kinds() {
    let mut state = State::default();
    for command in [create("HTTPRoute", "a", 0), create("Mesh", "b", 1)] {
        state = apply(&state, &command).unwrap().state;
    }
    for (since, is_accepted) in [(0, false), (1, true), (2, true), (3, false)] {
        let result = apply(&state, &create("Mesh", "c", since));
        assert_eq!(result.is_ok(), is_accepted, "{since}");
    }
    // Without its records, a store cannot tell what has changed.
    state.audit_log = State::default().audit_log;
    let result = apply(&state, &create("Mesh", "c", 1));
    assert!(matches!(result, Err(Error::Conflict { .. })));
}
