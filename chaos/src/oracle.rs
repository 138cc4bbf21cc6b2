//! Checks that a correct store could have produced what clients and watchers observed.
//!
//! An operation with an unknown outcome may have taken effect immediately, later or never. It must
//! not be treated as failed.

pub mod feed;
pub mod history;
pub mod linearizability;
pub mod revisions;
