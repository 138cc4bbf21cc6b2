//! Oracle of what clients saw: whether a store that keeps its promises could have shown it. An operation whose outcome is not
//! known may have happened, then or later, or never: unknown is not absent.

pub mod feed;
pub mod history;
pub mod linearizability;
pub mod revisions;
