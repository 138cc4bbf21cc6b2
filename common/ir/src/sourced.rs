//! A value with the link back to what the user wrote.

use serde::Serialize;

use crate::Source;

/// A value and the policy field that set it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Sourced<T> {
    /// The value.
    pub value: T,
    /// `None` if no policy sets the value, so that it is Torii's default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
}
