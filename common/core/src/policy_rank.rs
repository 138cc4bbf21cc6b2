//! The position of a targetRef policy in the order of precedence.

use std::cmp::Reverse;
use std::sync::Arc;

/// Orders the policies of one kind and mesh, so that a greater one overrides a lesser one. Different
/// policies never have equal ranks.
///
/// It lets routes be ordered by their policies without access to them. Clones share one allocation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PolicyRank(Arc<RankKey>);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RankKey {
    criteria: Box<[usize]>,
    names: Reverse<[Box<str>; 2]>,
}

impl PolicyRank {
    /// Creates a rank. The first of the `criteria` that differs decides, and the greater value wins.
    /// Otherwise the first display name in byte order wins, and then the first stored name.
    pub fn new(criteria: &[usize], display_name: &str, stored_name: &str) -> Self {
        Self(Arc::new(RankKey {
            criteria: criteria.into(),
            names: Reverse([display_name.into(), stored_name.into()]),
        }))
    }
}
