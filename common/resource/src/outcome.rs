//! The effect of a write on one resource.

use serde::{Deserialize, Serialize};

/// Effect of one change of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The key is new.
    Created,
    /// The key existed and differs now.
    Updated,
    /// The key already was as asked, or was already absent.
    Unchanged,
    /// The key is gone.
    Deleted,
}
