//! Decides what to save: what Envoy has, and the saved versions of what it still waits for or has
//! rejected. For a canary, that is what it had before the candidate.

use std::collections::BTreeSet;

use torii_ir::name::LOGIN_SECRET_PREFIX;

use super::{AcceptedConfig, Changes, LISTENER, ROUTE, SCOPE, TypeState};

impl AcceptedConfig {
    /// Returns a number that changes with the resources to save, or `None` if they are no better than
    /// the file that they came from, or may be a candidate.
    pub(in crate::xds_cache) fn version(&self) -> Option<u64> {
        if self.holds_candidate {
            return self.stable;
        }
        (self.has_listeners && self.version > 0).then_some(self.version)
    }

    /// Returns what has changed since the last call, and forgets its content. The first call returns
    /// all resources.
    pub(in crate::xds_cache) fn take_changes(&mut self) -> Changes {
        self.stage();
        std::mem::take(&mut self.staged)
    }

    /// Releases the changes so far for saving, unless they may belong to a candidate.
    pub(super) fn stage(&mut self) {
        if self.holds_candidate {
            return;
        }
        let awaits_first = |state: &TypeState| state.is_requested && !state.has_response;
        // Envoy requests a route table only after it has processed the scope that names it.
        let lacks_scopes = self
            .types
            .get(SCOPE)
            .is_some_and(|scopes| awaits_first(scopes) || !scopes.offered.is_empty());
        // It requests the secrets of a login only after it has processed the table.
        let lacks_tables = self.types.get(ROUTE).is_some_and(|tables| {
            let is_awaited = |name| lacks_scopes || tables.subscribed.contains(name);
            tables.saved.keys().any(is_awaited)
        });
        for (type_url, state) in &mut self.types {
            let key = |name: &str| (type_url.clone(), name.to_owned());
            let offered: BTreeSet<_> = state
                .offered
                .iter()
                .flat_map(|(_, resources)| resources)
                .map(|resource| &resource.name)
                .collect();
            let mut carried = BTreeSet::new();
            for (name, saved) in &state.saved {
                let is_needed = state.subscribed.contains(name)
                    || offered.contains(name)
                    || type_url == LISTENER && self.rejected.contains_key(name)
                    || type_url == SCOPE && awaits_first(state)
                    || type_url == ROUTE && lacks_scopes
                    || name.starts_with(LOGIN_SECRET_PREFIX) && lacks_tables;
                if !is_needed {
                    continue;
                }
                carried.insert(name.clone());
                // A listener may have been superseded since.
                if type_url == LISTENER || !state.carried.contains(name) {
                    self.staged.insert(key(name), Some(saved.clone()));
                }
            }
            for name in state.carried.difference(&carried) {
                self.staged.insert(key(name), None);
            }
            state.carried = carried;
            for (name, change) in std::mem::take(&mut state.changed) {
                self.staged.insert(key(&name), change);
            }
        }
    }
}
