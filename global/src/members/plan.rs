//! Plan of the next change of the membership. PURE.

use std::collections::BTreeSet;

use torii_store::{Member, Membership, Node, Outcome};

use super::rpc::MembershipError;

/// The next change on the way of a node into the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Nothing: the node has its place, and nobody else has its name.
    Done,
    /// Add the node as a learner, which gets everything and does not vote.
    Learn,
    /// Tell the others its address.
    Relocate,
    /// Make these the voters, once the node has caught up.
    Vote(BTreeSet<u64>),
    /// Remove former selves that do not vote.
    Forget(BTreeSet<u64>),
}

/// Returns the next step of a node on its way in, in the place of whoever had its name: such a one is dead, or was itself
/// before it lost its data.
pub(super) fn take_in(nodes: &[Node], member: &Member) -> Step {
    let former = |node: &&Node| node.name == member.name && node.id != member.id;
    let Some(known) = nodes.iter().find(|node| node.id == member.id) else {
        return Step::Learn;
    };
    if known.address != member.address {
        return Step::Relocate;
    }
    if !known.voter {
        let others = nodes.iter().filter(|node| node.voter && !former(node));
        let voters = others.map(|node| node.id).chain([member.id]);
        return Step::Vote(voters.collect());
    }
    let former: BTreeSet<u64> = nodes.iter().filter(former).map(|node| node.id).collect();
    if former.is_empty() {
        Step::Done
    } else {
        Step::Forget(former)
    }
}

/// Whether a node may come in without an invitation: it is a member, or takes the place of one at the same address.
pub(super) fn belongs(nodes: &[Node], member: &Member) -> bool {
    nodes.iter().any(|node| {
        node.name == member.name && (node.id == member.id || node.address == member.address)
    })
}

/// Members of this name at another address: former places of this node, or another one.
pub(super) fn elsewhere<'a>(nodes: &'a [Node], member: &Member) -> impl Iterator<Item = &'a Node> {
    let (name, address) = (member.name.clone(), member.address.clone());
    nodes
        .iter()
        .filter(move |node| node.name == name && node.address != address)
}

/// Returns what there is to note of a node that has its place now, where `before` had this or another one. `None`: nothing is
/// new.
pub(super) fn news(before: &[Node], member: &Member, invited: bool) -> Option<Outcome> {
    let known = before.iter().find(|node| node.name == member.name);
    match known.filter(|node| node.voter && !invited) {
        None => Some(Outcome::Created),
        Some(node) if node.id == member.id && node.address == member.address => None,
        Some(_) => Some(Outcome::Updated),
    }
}

/// Whether a machine may be invited. `alive`: the members that answer.
///
/// # Errors
/// [`MembershipError::Conflict`], with what to do.
pub(super) fn may_invite(
    nodes: &[Node],
    alive: &BTreeSet<u64>,
    invited: &Member,
) -> Result<(), MembershipError> {
    for node in nodes {
        if node.name == invited.name && alive.contains(&node.id) {
            return Err(MembershipError::Conflict(format!(
                "{} is a member and answers at {}: a new node needs a name of its own; to replace this one, stop it first; to move it, \
                 stop it and start it with its new --address",
                node.name, node.address
            )));
        }
        if node.name != invited.name && node.address == invited.address {
            return Err(MembershipError::Conflict(format!(
                "{} is the address of the member {}: every node needs its own",
                node.address, node.name
            )));
        }
    }
    Ok(())
}

/// Changes that remove a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Removal {
    /// Members that vote then; `None`: as now.
    pub(super) voters: Option<BTreeSet<u64>>,
    /// Learners that go.
    pub(super) learners: BTreeSet<u64>,
}

/// Plans the removal of a member. `alive`: the members that answer.
///
/// # Errors
/// [`MembershipError::Missing`], and [`MembershipError::Conflict`] when the others could decide nothing without it.
pub(super) fn remove(
    now: &Membership,
    alive: &BTreeSet<u64>,
    name: &str,
) -> Result<Removal, MembershipError> {
    let (gone, left): (Vec<&Node>, Vec<&Node>) =
        now.nodes.iter().partition(|node| node.name == name);
    if gone.is_empty() {
        return Err(unknown(now, name));
    }
    let learners = gone.iter().filter(|node| !node.voter).map(|node| node.id);
    let learners = learners.collect();
    if gone.iter().all(|node| !node.voter) {
        return Ok(Removal {
            voters: None,
            learners,
        });
    }
    let voters: Vec<&Node> = left.into_iter().filter(|node| node.voter).collect();
    if voters.is_empty() {
        return Err(MembershipError::Conflict(format!(
            "{name} is the only node that votes: without it there is no cluster; stop it instead"
        )));
    }
    let (needed, silent): (usize, Vec<&str>) = (
        voters.len() / 2 + 1,
        voters
            .iter()
            .filter(|node| !alive.contains(&node.id))
            .map(|node| node.name.as_str())
            .collect(),
    );
    if voters.len() - silent.len() < needed {
        return Err(MembershipError::Conflict(format!(
            "without {name} the cluster would lose its quorum: of the {} nodes left, {needed} must answer, and {} does \
             not; remove or replace that one first",
            voters.len(),
            silent.join(", ")
        )));
    }
    Ok(Removal {
        voters: Some(voters.iter().map(|node| node.id).collect()),
        learners,
    })
}

/// The voter of this name.
///
/// # Errors
/// [`MembershipError::Missing`] and [`MembershipError::Conflict`].
pub(super) fn leader_to_be<'a>(
    now: &'a Membership,
    name: &str,
) -> Result<&'a Node, MembershipError> {
    let mut named = now.nodes.iter().filter(|node| node.name == name).peekable();
    if named.peek().is_none() {
        return Err(unknown(now, name));
    }
    named.find(|node| node.voter).ok_or_else(|| {
        MembershipError::Conflict(format!(
            "{name} is a learner: it can lead once it has caught up and votes"
        ))
    })
}

fn unknown(now: &Membership, name: &str) -> MembershipError {
    let names: Vec<&str> = now.nodes.iter().map(|node| node.name.as_str()).collect();
    MembershipError::Missing(format!(
        "no member is named {name}; there are {}",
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

    fn three() -> Membership {
        Membership {
            nodes: vec![node(1, "a", true), node(2, "b", true), node(3, "c", true)],
            leader: Some(1),
            term: 1,
            this: 1,
        }
    }

    fn member(id: u64, name: &str) -> Member {
        Member {
            id,
            name: name.to_owned(),
            address: format!("{name}:1"),
        }
    }

    /// Returns the membership after a step.
    fn after(nodes: &[Node], step: &Step, member: &Member) -> Vec<Node> {
        let mut nodes = nodes.to_vec();
        match step {
            Step::Done => {}
            Step::Learn => nodes.push(node(member.id, &member.name, false)),
            Step::Relocate => {
                for node in nodes.iter_mut().filter(|node| node.id == member.id) {
                    node.address.clone_from(&member.address);
                }
            }
            Step::Vote(voters) => {
                // A voter that is not named leaves; a learner stays.
                nodes.retain(|node| voters.contains(&node.id) || !node.voter);
                for node in &mut nodes {
                    node.voter = voters.contains(&node.id);
                }
            }
            Step::Forget(gone) => nodes.retain(|node| !gone.contains(&node.id)),
        }
        nodes
    }

    #[test]
    fn a_node_gets_in_step_by_step_and_takes_the_place_of_its_former_self() {
        let mut stale = three().nodes;
        stale.push(node(8, "c", false));
        for (start, member, steps, ids) in [
            (three().nodes, member(4, "d"), 2, vec![1, 2, 3, 4]),
            (three().nodes, member(9, "c"), 2, vec![1, 2, 9]),
            (stale, member(9, "c"), 3, vec![1, 2, 9]),
            (three().nodes, member(2, "b"), 0, vec![1, 2, 3]),
        ] {
            let mut nodes = start;
            let mut taken = 0;
            loop {
                let step = take_in(&nodes, &member);
                if step == Step::Done {
                    break;
                }
                nodes = after(&nodes, &step, &member);
                taken += 1;
                assert!(taken < 9, "{nodes:?}");
            }
            assert_eq!(taken, steps, "{member:?}");
            let found: Vec<u64> = nodes.iter().map(|node| node.id).collect();
            assert_eq!(found, ids);
            assert!(nodes.iter().all(|node| node.voter));
        }
        let moved = Member {
            address: "elsewhere:1".to_owned(),
            ..member(2, "b")
        };
        assert_eq!(take_in(&three().nodes, &moved), Step::Relocate);
    }

    #[test]
    fn a_change_of_members_is_noted_and_a_restart_is_not() {
        let mut nodes = three().nodes;
        let moved = Member {
            address: "elsewhere:1".to_owned(),
            ..member(3, "c")
        };
        for (member, invited, noted) in [
            (member(3, "c"), false, None),
            (member(9, "c"), false, Some(Outcome::Updated)),
            (moved.clone(), false, Some(Outcome::Updated)),
            (member(9, "c"), true, Some(Outcome::Created)),
            (member(4, "d"), true, Some(Outcome::Created)),
        ] {
            assert_eq!(news(&nodes, &member, invited), noted, "{member:?}");
        }
        assert_eq!(elsewhere(&nodes, &moved).count(), 1);
        assert_eq!(elsewhere(&nodes, &member(9, "c")).count(), 0);
        nodes[2].voter = false;
        let cut_off = news(&nodes, &member(3, "c"), false);
        assert_eq!(cut_off, Some(Outcome::Created), "it had no vote yet");
    }

    #[test]
    fn who_is_no_member_needs_an_invitation() {
        let nodes = three().nodes;
        assert!(belongs(&nodes, &member(3, "c")));
        assert!(belongs(&nodes, &member(9, "c")), "after a loss of its data");
        assert!(!belongs(&nodes, &member(4, "d")));
        let elsewhere = Member {
            address: "elsewhere:1".to_owned(),
            ..member(9, "c")
        };
        assert!(!belongs(&nodes, &elsewhere));
    }

    #[test]
    fn a_living_member_is_not_replaced_and_no_address_is_given_twice() {
        let nodes = three().nodes;
        let (all, two) = ([1, 2, 3].into(), [1, 2].into());
        assert!(may_invite(&nodes, &all, &member(4, "d")).is_ok());
        assert!(may_invite(&nodes, &all, &member(4, "c")).is_err());
        assert!(may_invite(&nodes, &two, &member(4, "c")).is_ok());
        let taken = Member {
            address: "a:1".to_owned(),
            ..member(4, "d")
        };
        let error = may_invite(&nodes, &all, &taken).unwrap_err();
        assert!(error.to_string().contains("member a"), "{error}");
    }

    #[test]
    fn what_would_lose_the_quorum_is_refused_and_says_why() {
        let now = three();
        let all = BTreeSet::from([1, 2, 3]);
        let without_c = BTreeSet::from([1, 2]);
        assert_eq!(remove(&now, &all, "b").unwrap().voters, Some([1, 3].into()));
        assert_eq!(
            remove(&now, &without_c, "c").unwrap().voters,
            Some([1, 2].into())
        );
        let error = remove(&now, &without_c, "b").unwrap_err();
        assert!(matches!(error, MembershipError::Conflict(_)), "{error}");
        assert!(error.to_string().contains("c does not"), "{error}");
        assert!(matches!(
            remove(&now, &all, "x"),
            Err(MembershipError::Missing(_))
        ));
        let alone = Membership {
            nodes: vec![node(1, "a", true), node(2, "b", false)],
            ..now
        };
        assert!(matches!(
            remove(&alone, &all, "a"),
            Err(MembershipError::Conflict(_))
        ));
        let learner = remove(&alone, &without_c, "b").unwrap();
        assert_eq!((learner.voters, learner.learners), (None, [2].into()));
        assert!(leader_to_be(&alone, "b").is_err());
    }
}
