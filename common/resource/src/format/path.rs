//! The current field path while traversing a document, such as `conf.listeners[0].tags["port"]`.

use std::fmt::Write as _;

/// A path that is extended and truncated in place, so that a long key is copied once instead of
/// once per descendant.
#[derive(Debug, Default)]
pub(crate) struct Path(String);

impl Path {
    /// Appends a message field. Pass the result to `truncate` to remove it again.
    pub(crate) fn push_field(&mut self, name: &str) -> usize {
        let parent_len = self.0.len();
        if parent_len > 0 {
            self.0.push('.');
        }
        self.0.push_str(name);
        parent_len
    }

    /// Appends a user-defined map key.
    pub(crate) fn push_key(&mut self, key: &str) -> usize {
        let parent_len = self.0.len();
        // Writing to a string cannot fail.
        let _ = write!(self.0, "[{key:?}]");
        parent_len
    }

    /// Appends a list index.
    pub(crate) fn push_index(&mut self, index: usize) -> usize {
        let parent_len = self.0.len();
        let _ = write!(self.0, "[{index}]");
        parent_len
    }

    /// Restores the path to the length returned by an earlier append.
    pub(crate) fn truncate(&mut self, parent_len: usize) {
        self.0.truncate(parent_len);
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}
