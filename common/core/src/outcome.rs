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

impl Outcome {
    /// Returns the name used in output, such as `created`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Updated => "updated",
            Self::Unchanged => "unchanged",
            Self::Deleted => "deleted",
        }
    }
}
