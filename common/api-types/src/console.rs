//! Response of `POST /gui/links`.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A link that logs one browser in to the console of the node that issued it.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LoginLink {
    /// Path and fragment. The fragment is a credential.
    pub path: String,
    /// Time after which an unused link expires.
    pub valid_for_seconds: u64,
}

impl fmt::Debug for LoginLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoginLink").finish_non_exhaustive()
    }
}
