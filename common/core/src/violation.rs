//! Field-level validation errors.

use std::fmt;

use serde::Serialize;

/// Maximum number of violations that are listed. Further violations are only counted.
pub const MAX_LISTED: usize = 100;
/// Maximum length of a field path, in bytes. Longer paths are truncated.
const MAX_FIELD_BYTES: usize = 512;
/// Maximum length of a reason, in bytes. Large enough for the list of all kinds.
const MAX_REASON_BYTES: usize = 1024;

/// An invalid field, with the reason and how to fix it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Violation {
    /// Field path such as `conf.listeners[0].tags["port"]` (resources §3.1). Empty for the whole
    /// document.
    pub field: String,
    /// The reason, including any advice. Identical to Kuma's where clients match on it.
    pub reason: String,
}

/// All violations of one resource, in a deterministic order. The list is bounded by [`MAX_LISTED`],
/// so that an invalid document cannot cause a response much larger than itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Violations {
    /// If violations were omitted, the last entry gives their number.
    list: Vec<Violation>,
    #[serde(skip)]
    omitted: usize,
}

impl Violations {
    /// Creates an empty list.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a violation.
    pub fn add(&mut self, field: impl Into<String>, reason: impl Into<String>) {
        if self.is_full() {
            return self.count_omitted(1);
        }
        self.list.push(Violation {
            field: truncate(field.into(), MAX_FIELD_BYTES),
            reason: truncate(reason.into(), MAX_REASON_BYTES),
        });
    }

    /// Appends all violations from `other`.
    pub fn extend(&mut self, mut other: Self) {
        if other.omitted > 0 {
            other.list.pop();
        }
        for violation in other.list {
            self.add(violation.field, violation.reason);
        }
        self.count_omitted(other.omitted);
    }

    /// Returns whether there are no violations.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Returns whether further violations are only counted, so that callers can skip formatting
    /// them.
    pub fn is_full(&self) -> bool {
        self.list.len() >= MAX_LISTED
    }

    /// Iterates in the order in which the violations were added.
    pub fn iter(&self) -> std::slice::Iter<'_, Violation> {
        self.list.iter()
    }

    fn count_omitted(&mut self, omitted: usize) {
        if omitted == 0 {
            return;
        }
        if self.omitted > 0 {
            self.list.pop();
        }
        self.omitted = self.omitted.saturating_add(omitted);
        self.list.push(Violation {
            field: String::new(),
            reason: format!("and {} more: fix these first", self.omitted),
        });
    }
}

/// Truncates `text` to at most `max_bytes` bytes, and appends an ellipsis if it was longer.
pub fn truncate(mut text: String, max_bytes: usize) -> String {
    if text.len() > max_bytes {
        text.truncate(text.floor_char_boundary(max_bytes));
        text.shrink_to_fit();
        text.push('…');
    }
    text
}

impl IntoIterator for Violations {
    type Item = Violation;
    type IntoIter = std::vec::IntoIter<Violation>;

    fn into_iter(self) -> Self::IntoIter {
        self.list.into_iter()
    }
}

impl fmt::Display for Violations {
    /// `field: reason; field: reason`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, violation) in self.list.iter().enumerate() {
            let separator = if i == 0 { "" } else { "; " };
            write!(f, "{separator}{violation}")?;
        }
        Ok(())
    }
}

impl fmt::Display for Violation {
    /// Writes `field: reason`, or only the reason if it concerns the whole document.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.field.is_empty() {
            f.write_str(&self.reason)
        } else {
            write!(f, "{}: {}", self.field, self.reason)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn many(count: usize) -> Violations {
        let mut violations = Violations::new();
        for number in 0..count {
            violations.add(format!("a[{number}]"), "wrong");
        }
        violations
    }

    #[test]
    fn violations_beyond_limit_are_counted() {
        assert_eq!(many(MAX_LISTED).iter().count(), MAX_LISTED);
        let mut violations = many(MAX_LISTED + 7);
        violations.extend(many(MAX_LISTED + 2));
        assert_eq!(violations.iter().count(), MAX_LISTED + 1);
        let last = violations.into_iter().next_back().unwrap();
        assert_eq!(last.to_string(), "and 109 more: fix these first");
    }

    #[test]
    fn long_strings_are_truncated_at_char_boundary() {
        let mut violations = Violations::new();
        violations.add("ä".repeat(10_000), "ö".repeat(10_000));
        let violation = violations.into_iter().next().unwrap();
        assert_eq!(violation.field.len(), MAX_FIELD_BYTES + "…".len());
        assert_eq!(violation.reason.len(), MAX_REASON_BYTES + "…".len());
    }
}
