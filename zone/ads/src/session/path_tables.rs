//! Holds the index of a large host until Envoy has the route configurations that it selects from
//! (decision 044). The old ones stay until Envoy has the index, as all scopes do ([`super::removal`]).

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_render::slot::SlotFilters;
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

use super::Session;

/// A table of a path prefix has a scope with the same name.
const TYPES: [TypeUrl; 2] = [TypeUrl::ScopedRoute, TypeUrl::Route];

impl Session {
    /// Adds the route configurations that name one that Envoy lacks to `blocked`.
    pub(super) fn gate_path_indexes(
        &self,
        snapshot: &XdsSnapshot,
        blocked: &mut BTreeSet<Arc<str>>,
    ) {
        let pending = self.types[TypeUrl::Route as usize].pending.iter();
        let waiting = pending.flat_map(|pending| &pending.upserts).filter(|name| {
            let index = snapshot.get(TypeUrl::Route, name);
            index.is_some_and(|index| self.must_wait_for_tables(index, snapshot))
        });
        blocked.extend(waiting.cloned());
    }

    fn must_wait_for_tables(&self, index: &XdsResource, snapshot: &XdsSnapshot) -> bool {
        let states = TYPES.map(|type_url| (type_url, &self.types[type_url as usize]));
        let mut has_rejected = false;
        for name in &index.routes {
            let has_arrived = states.iter().all(|(_, state)| {
                state.acked.contains_key(name) && !state.is_removal_in_flight(name)
            });
            if has_arrived {
                continue;
            }
            has_rejected = states
                .iter()
                .any(|(type_url, state)| state.is_quarantined(name, snapshot.get(*type_url, name)));
            if !has_rejected {
                return true;
            }
        }
        // The old index still serves the paths of a rejected table, but it may be less protected.
        let is_protected = |name: &Arc<str>| {
            let table = snapshot.get(TypeUrl::Route, name);
            table.is_some_and(|table| SlotFilters::named_in(&table.body).restricts())
        };
        has_rejected
            && !self.lacks(TypeUrl::Route, &index.name)
            && !index.routes.iter().any(is_protected)
    }
}
