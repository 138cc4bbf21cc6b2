//! Keeps the diagnostics of cached results, so that each translation can report them again.

use std::collections::BTreeMap;

use torii_ir::{Diagnostic, Diagnostics};

/// Errors and warnings by the key of their subject. A subject without any costs no memory or time.
#[derive(Clone, Debug)]
pub(crate) struct CachedDiagnostics<K>(BTreeMap<K, (Vec<Diagnostic>, Vec<Diagnostic>)>);

impl<K> Default for CachedDiagnostics<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> CachedDiagnostics<K> {
    /// Replaces the diagnostics of a subject.
    pub(crate) fn set(&mut self, key: K, found: Diagnostics) {
        if found.is_empty() {
            self.0.remove(&key);
        } else {
            self.0.insert(key, found.finish());
        }
    }

    /// Removes the diagnostics of a subject.
    pub(crate) fn remove(&mut self, key: &K) {
        self.0.remove(key);
    }

    /// Removes all diagnostics.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// Copies all diagnostics into `report`.
    pub(crate) fn report(&self, report: &mut Diagnostics) {
        for (errors, notes) in self.0.values() {
            report.extend_errors(errors);
            report.extend_notes(notes);
        }
    }
}
