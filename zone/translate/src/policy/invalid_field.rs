//! The error of a source/destination policy that Envoy would reject.

use std::fmt;

/// A field whose value makes the whole policy unusable. It is displayed as `FIELD: REASON`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidField {
    /// The path of the field, such as `conf.http.requests`.
    pub field: &'static str,
    /// What the value must be.
    pub reason: &'static str,
}

impl fmt::Display for InvalidField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.field, self.reason)
    }
}

impl std::error::Error for InvalidField {}
