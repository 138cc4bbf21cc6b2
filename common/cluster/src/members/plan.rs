//! Plans membership changes one step at a time. Pure: no I/O, clock or randomness.

use std::collections::BTreeSet;

use torii_store::{Member, Membership, Node, Outcome};

use super::rpc::MembershipError;
use crate::ClusterKind;

/// The next step in adding a node to the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum AddStep {
    /// The node is a voter or waits for a third node, and no other member has its name.
    Done,
    /// Add the node as a learner, which receives the log but does not vote.
    AddLearner,
    /// Update the node's address.
    UpdateAddress,
    /// Change the voters to this set once the node has caught up.
    ChangeVoters(BTreeSet<u64>),
    /// Remove these learners, which are previous incarnations of the node.
    RemoveLearners(BTreeSet<u64>),
}

/// Returns the next step in adding `member`. It replaces any member with the same name, which is
/// either a failed node or this node before it lost its data.
///
/// The second node of a global control plane remains a learner, because the loss of either of two voters stops
/// writes. The third promotes both. A zone's node serves only as a voter.
pub(super) fn next_add_step(kind: ClusterKind, nodes: &[Node], member: &Member) -> AddStep {
    let former = |node: &&Node| node.name == member.name && node.id != member.id;
    let Some(existing) = nodes.iter().find(|node| node.id == member.id) else {
        return AddStep::AddLearner;
    };
    if existing.address != member.address {
        return AddStep::UpdateAddress;
    }
    if !existing.voter {
        let others = nodes.iter().filter(|node| node.voter && !former(node));
        let mut voters: BTreeSet<u64> = others.map(|node| node.id).chain([member.id]).collect();
        let is_second = kind.is_global() && nodes.iter().filter(|node| node.voter).count() == 1;
        if is_second {
            let is_unique =
                |node: &Node| nodes.iter().filter(|other| other.name == node.name).count() == 1;
            let third = nodes
                .iter()
                .find(|node| !node.voter && node.name != member.name && is_unique(node));
            voters.extend(third.map(|node| node.id));
        }
        if !is_second || voters.len() != 2 {
            return AddStep::ChangeVoters(voters);
        }
    }
    let former: BTreeSet<u64> = nodes.iter().filter(former).map(|node| node.id).collect();
    if former.is_empty() {
        AddStep::Done
    } else {
        AddStep::RemoveLearners(former)
    }
}

/// Returns whether a node may be added without a join token, because it is a member or replaces one
/// with the same name and address.
pub(super) fn can_rejoin(nodes: &[Node], member: &Member) -> bool {
    nodes.iter().any(|node| {
        node.name == member.name && (node.id == member.id || node.address == member.address)
    })
}

/// Returns the members with the same name at a different address. Each is either an old address of
/// this node or a different node.
pub(super) fn same_name_at_other_address<'a>(
    nodes: &'a [Node],
    member: &Member,
) -> impl Iterator<Item = &'a Node> {
    let name = member.name.clone();
    let address = member.address.clone();
    nodes
        .iter()
        .filter(move |node| node.name == name && node.address != address)
}

/// Returns the audit outcome of adding `member` to the membership `before`, or `None` if nothing
/// changed.
pub(super) fn audit_outcome(before: &[Node], member: &Member, has_token: bool) -> Option<Outcome> {
    let existing = before.iter().find(|node| node.name == member.name);
    // A second node may remain a learner. Any other learner has yet to finish its join.
    match existing.filter(|node| (node.voter || before.len() == 2) && !has_token) {
        None => Some(Outcome::Created),
        Some(node) if node.id == member.id && node.address == member.address => None,
        Some(_) => Some(Outcome::Updated),
    }
}

/// Checks that a join token may be issued for `candidate`. `reachable` holds the IDs of the members
/// that respond.
///
/// # Errors
/// Returns [`MembershipError::Conflict`] if a running member has the same name or another member
/// has the same address.
pub(super) fn check_can_join(
    nodes: &[Node],
    reachable: &BTreeSet<u64>,
    candidate: &Member,
) -> Result<(), MembershipError> {
    for node in nodes {
        if node.name == candidate.name && reachable.contains(&node.id) {
            return Err(MembershipError::Conflict(format!(
                "member {} is already running at {}. To add a node, choose a different name. To replace this member, stop it first. To move it, stop it and start it with the new --address",
                node.name, node.address
            )));
        }
        if node.name != candidate.name && node.address == candidate.address {
            return Err(MembershipError::Conflict(format!(
                "address {} is already used by member {}. Each node needs its own address",
                node.address, node.name
            )));
        }
    }
    Ok(())
}

/// The changes that remove a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Removal {
    /// The new set of voters, or `None` if it does not change.
    pub(super) voters: Option<BTreeSet<u64>>,
    /// Learners to remove.
    pub(super) learners: BTreeSet<u64>,
}

/// Plans the removal of a member. `available` holds the IDs of the members that respond and can
/// write.
///
/// # Errors
/// Returns [`MembershipError::NotFound`] for an unknown name, and [`MembershipError::Conflict`] if
/// the remaining voters would have no quorum.
pub(super) fn plan_removal(
    membership: &Membership,
    available: &BTreeSet<u64>,
    name: &str,
) -> Result<Removal, MembershipError> {
    let (removed, remaining): (Vec<&Node>, Vec<&Node>) =
        membership.nodes.iter().partition(|node| node.name == name);
    if removed.is_empty() {
        return Err(member_not_found(membership, name));
    }
    let learners = removed
        .iter()
        .filter(|node| !node.voter)
        .map(|node| node.id)
        .collect();
    if removed.iter().all(|node| !node.voter) {
        return Ok(Removal {
            voters: None,
            learners,
        });
    }
    let voters: Vec<&Node> = remaining.into_iter().filter(|node| node.voter).collect();
    if voters.is_empty() {
        return Err(MembershipError::Conflict(format!(
            "cannot remove {name}: it is the only voter in the cluster. Stop it instead"
        )));
    }
    let (needed, unavailable): (usize, Vec<&str>) = (
        voters.len() / 2 + 1,
        voters
            .iter()
            .filter(|node| !available.contains(&node.id))
            .map(|node| node.name.as_str())
            .collect(),
    );
    if voters.len() - unavailable.len() < needed {
        return Err(MembershipError::Conflict(format!(
            "removing {name} would lose quorum: of the {} remaining voters, {needed} must be reachable and able to write. Repair, remove or replace these nodes first: {}",
            voters.len(),
            unavailable.join(", ")
        )));
    }
    Ok(Removal {
        voters: Some(voters.iter().map(|node| node.id).collect()),
        learners,
    })
}

/// Returns the voter named `name`, as the target of a leadership transfer.
///
/// # Errors
/// Returns [`MembershipError::NotFound`] for an unknown name, and [`MembershipError::Conflict`] for
/// a learner.
pub(super) fn transfer_target<'a>(
    membership: &'a Membership,
    name: &str,
) -> Result<&'a Node, MembershipError> {
    let mut named = membership
        .nodes
        .iter()
        .filter(|node| node.name == name)
        .peekable();
    if named.peek().is_none() {
        return Err(member_not_found(membership, name));
    }
    named.find(|node| node.voter).ok_or_else(|| {
        MembershipError::Conflict(format!(
            "{name} is a learner and cannot become the leader until it has caught up and is a voter"
        ))
    })
}

fn member_not_found(membership: &Membership, name: &str) -> MembershipError {
    let names: Vec<&str> = membership
        .nodes
        .iter()
        .map(|node| node.name.as_str())
        .collect();
    MembershipError::NotFound(format!(
        "member {name} not found. Current members: {}",
        names.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: u64, name: &str, voter: bool) -> Node {
        Node {
            id,
            name: name.to_owned(),
            address: format!("{name}:1"),
            voter,
        }
    }

    fn three_voters() -> Membership {
        Membership {
            nodes: vec![node(1, "a", true), node(2, "b", true), node(3, "c", true)],
            leader: Some(1),
            term: 1,
            local_id: 1,
            is_joint: false,
        }
    }

    fn member(id: u64, name: &str) -> Member {
        Member {
            id,
            name: name.to_owned(),
            address: format!("{name}:1"),
        }
    }

    /// Returns the membership after applying `step`.
    fn apply_step(nodes: &[Node], step: &AddStep, member: &Member) -> Vec<Node> {
        let mut nodes = nodes.to_vec();
        match step {
            AddStep::Done => {}
            AddStep::AddLearner => nodes.push(node(member.id, &member.name, false)),
            AddStep::UpdateAddress => {
                for node in nodes.iter_mut().filter(|node| node.id == member.id) {
                    node.address.clone_from(&member.address);
                }
            }
            AddStep::ChangeVoters(voters) => {
                // Voters outside the new set are removed. Learners stay.
                nodes.retain(|node| voters.contains(&node.id) || !node.voter);
                for node in &mut nodes {
                    node.voter = voters.contains(&node.id);
                }
            }
            AddStep::RemoveLearners(removed) => nodes.retain(|node| !removed.contains(&node.id)),
        }
        nodes
    }

    #[test]
    fn node_is_added_in_steps_and_replaces_previous_incarnation() {
        let mut stale = three_voters().nodes;
        stale.push(node(8, "c", false));
        for (start, member, steps, ids) in [
            (three_voters().nodes, member(4, "d"), 2, vec![1, 2, 3, 4]),
            (three_voters().nodes, member(9, "c"), 2, vec![1, 2, 9]),
            (stale, member(9, "c"), 3, vec![1, 2, 9]),
            (three_voters().nodes, member(2, "b"), 0, vec![1, 2, 3]),
        ] {
            let mut nodes = start;
            let mut steps_taken = 0;
            loop {
                let step = next_add_step(ClusterKind::Global, &nodes, &member);
                if step == AddStep::Done {
                    break;
                }
                nodes = apply_step(&nodes, &step, &member);
                steps_taken += 1;
                assert!(steps_taken < 9, "{nodes:?}");
            }
            assert_eq!(steps_taken, steps, "{member:?}");
            let actual_ids: Vec<u64> = nodes.iter().map(|node| node.id).collect();
            assert_eq!(actual_ids, ids);
            assert!(nodes.iter().all(|node| node.voter));
        }
        let moved = Member {
            address: "elsewhere:1".to_owned(),
            ..member(2, "b")
        };
        assert_eq!(
            next_add_step(ClusterKind::Global, &three_voters().nodes, &moved),
            AddStep::UpdateAddress
        );
    }

    #[test]
    fn second_global_node_votes_only_with_third() {
        let add = |kind, mut nodes: Vec<Node>, member: Member| loop {
            match next_add_step(kind, &nodes, &member) {
                AddStep::Done => return nodes,
                step => nodes = apply_step(&nodes, &step, &member),
            }
        };
        let votes =
            |nodes: &[Node]| -> Vec<_> { nodes.iter().map(|node| (node.id, node.voter)).collect() };
        let one = vec![node(1, "a", true)];
        let zone = add(ClusterKind::Zone, one.clone(), member(2, "b"));
        assert_eq!(votes(&zone), [(1, true), (2, true)]);
        let two = add(ClusterKind::Global, one, member(2, "b"));
        assert_eq!(votes(&two), [(1, true), (2, false)]);
        let replaced = add(ClusterKind::Global, two, member(8, "b"));
        assert_eq!(votes(&replaced), [(1, true), (8, false)]);
        let three = add(ClusterKind::Global, replaced, member(3, "c"));
        assert_eq!(votes(&three), [(1, true), (8, true), (3, true)]);
    }

    #[test]
    fn membership_change_is_audited_but_restart_is_not() {
        let mut nodes = three_voters().nodes;
        let moved = Member {
            address: "elsewhere:1".to_owned(),
            ..member(3, "c")
        };
        for (member, has_token, expected) in [
            (member(3, "c"), false, None),
            (member(9, "c"), false, Some(Outcome::Updated)),
            (moved.clone(), false, Some(Outcome::Updated)),
            (member(9, "c"), true, Some(Outcome::Created)),
            (member(4, "d"), true, Some(Outcome::Created)),
        ] {
            assert_eq!(
                audit_outcome(&nodes, &member, has_token),
                expected,
                "{member:?}"
            );
        }
        assert_eq!(same_name_at_other_address(&nodes, &moved).count(), 1);
        assert_eq!(
            same_name_at_other_address(&nodes, &member(9, "c")).count(),
            0
        );
        nodes[2].voter = false;
        let interrupted = audit_outcome(&nodes, &member(3, "c"), false);
        assert_eq!(
            interrupted,
            Some(Outcome::Created),
            "the node was still a learner"
        );
    }

    #[test]
    fn non_member_needs_join_token() {
        let nodes = three_voters().nodes;
        assert!(can_rejoin(&nodes, &member(3, "c")));
        assert!(
            can_rejoin(&nodes, &member(9, "c")),
            "a member that lost its data"
        );
        assert!(!can_rejoin(&nodes, &member(4, "d")));
        let moved = Member {
            address: "elsewhere:1".to_owned(),
            ..member(9, "c")
        };
        assert!(!can_rejoin(&nodes, &moved));
    }

    #[test]
    fn join_token_is_denied_for_running_member_or_used_address() {
        let nodes = three_voters().nodes;
        let all = [1, 2, 3].into();
        let two = [1, 2].into();
        assert!(check_can_join(&nodes, &all, &member(4, "d")).is_ok());
        assert!(check_can_join(&nodes, &all, &member(4, "c")).is_err());
        assert!(check_can_join(&nodes, &two, &member(4, "c")).is_ok());
        let same_address = Member {
            address: "a:1".to_owned(),
            ..member(4, "d")
        };
        let error = check_can_join(&nodes, &all, &same_address).unwrap_err();
        assert!(error.to_string().contains("member a"), "{error}");
    }

    #[test]
    fn removal_that_would_lose_quorum_is_rejected() {
        let membership = three_voters();
        let all = BTreeSet::from([1, 2, 3]);
        let without_c = BTreeSet::from([1, 2]);
        assert_eq!(
            plan_removal(&membership, &all, "b").unwrap().voters,
            Some([1, 3].into())
        );
        assert_eq!(
            plan_removal(&membership, &without_c, "c").unwrap().voters,
            Some([1, 2].into())
        );
        let error = plan_removal(&membership, &without_c, "b").unwrap_err();
        assert!(matches!(error, MembershipError::Conflict(_)), "{error}");
        assert!(
            error.to_string().contains("these nodes first: c"),
            "{error}"
        );
        assert!(matches!(
            plan_removal(&membership, &all, "x"),
            Err(MembershipError::NotFound(_))
        ));
        let single_voter = Membership {
            nodes: vec![node(1, "a", true), node(2, "b", false)],
            ..membership
        };
        assert!(matches!(
            plan_removal(&single_voter, &all, "a"),
            Err(MembershipError::Conflict(_))
        ));
        let learner = plan_removal(&single_voter, &without_c, "b").unwrap();
        assert_eq!((learner.voters, learner.learners), (None, [2].into()));
        assert!(transfer_target(&single_voter, "b").is_err());
    }
}
