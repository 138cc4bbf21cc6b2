//! The effect of a write on one resource.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Result of one change in a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum Outcome {
    /// The key was created.
    Created,
    /// The key existed and was modified.
    Updated,
    /// The key already had the requested content, or was already absent.
    Unchanged,
    /// The key was deleted.
    Deleted,
}
