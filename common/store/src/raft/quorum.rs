//! Quorum calculation. During joint consensus, each voter set needs its own majority.

use std::collections::BTreeSet;

/// Returns whether more than half of each voter set satisfies `predicate`. An empty set always
/// does.
pub(crate) fn has_majority(voter_sets: &[BTreeSet<u64>], predicate: impl Fn(u64) -> bool) -> bool {
    voter_sets.iter().all(|voters| {
        let matching = voters.iter().filter(|id| predicate(**id));
        voters.is_empty() || matching.count() * 2 > voters.len()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joint_consensus_needs_majority_of_each_set() {
        let old = BTreeSet::from([1, 2, 3]);
        let new = BTreeSet::from([3, 4, 5]);
        let voter_sets = [old, new];
        assert!(has_majority(&voter_sets, |id| id != 1 && id != 5));
        assert!(!has_majority(&voter_sets, |id| id <= 3));
        assert!(!has_majority(&[[1, 2].into()], |id| id == 1));
    }
}
