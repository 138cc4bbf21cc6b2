//! Holds the index of a large host until Envoy has the route configurations that it selects from
//! (decision 044), and keeps the old ones until Envoy has the index.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use torii_render::slot::{LOGIN_SECRET_PREFIX, login_secrets};
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

use super::Session;

/// A table of a path prefix has a scope with the same name.
const TYPES: [TypeUrl; 2] = [TypeUrl::ScopedRoute, TypeUrl::Route];

/// Why an index cannot be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HoldReason {
    /// A table is on its way.
    Pending,
    /// Envoy rejects a table, and the old index still serves its paths.
    Rejected,
}

impl Session {
    /// Adds the route configurations that name one that Envoy lacks to `blocked`.
    pub(super) fn gate_path_indexes(
        &mut self,
        snapshot: &XdsSnapshot,
        blocked: &mut BTreeSet<Arc<str>>,
    ) {
        let mut held = BTreeSet::new();
        let pending = self.types[TypeUrl::Route as usize].pending.iter();
        for name in pending.flat_map(|pending| &pending.upserts) {
            let index = snapshot.get(TypeUrl::Route, name);
            let Some(hold_reason) = index.and_then(|index| self.hold_reason(index, snapshot))
            else {
                continue;
            };
            blocked.insert(name.clone());
            if hold_reason == HoldReason::Rejected {
                held.insert(name.clone());
            }
        }
        self.held_indexes = held;
    }

    /// Returns whether a resource stays unsent until a rejection ends. Nothing else may wait for it.
    pub(super) fn is_held(&self, type_url: TypeUrl, name: &str) -> bool {
        type_url == TypeUrl::Route && self.held_indexes.contains(name)
    }

    /// Returns whether no upsert of a type remains that could be sent.
    pub(super) fn are_upserts_sent(&self, type_url: TypeUrl) -> bool {
        let pending = self.types[type_url as usize].pending.iter();
        let mut upserts = pending.flat_map(|pending| &pending.upserts);
        upserts.all(|name| self.is_held(type_url, name))
    }

    /// Returns those of `scopes` that an index in Envoy may select although its desired version does
    /// not, because Envoy has not accepted that version.
    pub(super) fn scopes_of_old_indexes(
        &self,
        scopes: &[Arc<str>],
        snapshot: &XdsSnapshot,
    ) -> BTreeSet<Arc<str>> {
        let routes = &self.types[TypeUrl::Route as usize];
        let old = routes
            .obsolete_versions(TypeUrl::Route, snapshot)
            .flatten()
            .filter(|index| snapshot.get(TypeUrl::Route, &index.name).is_some());
        let named: BTreeSet<_> = old.flat_map(|index| &index.routes).collect();
        // The content of an earlier stream's index is unknown, but its tables are named `INDEX#...`.
        let is_of_unknown_index = |scope: &str| {
            scope.split_once('#').is_some_and(|(index, _)| {
                let entry = routes.acked.get(index);
                entry.is_some_and(|entry| entry.resource.is_none())
                    && snapshot.get(TypeUrl::Route, index).is_some()
            })
        };
        let scopes = scopes.iter().cloned();
        scopes
            .filter(|scope| named.contains(scope) || is_of_unknown_index(scope))
            .collect()
    }

    fn hold_reason(&self, index: &XdsResource, snapshot: &XdsSnapshot) -> Option<HoldReason> {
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
                return Some(HoldReason::Pending);
            }
        }
        if index.routes.is_empty() || self.lacks(TypeUrl::Route, &index.name) {
            return None;
        }
        let old = self.types[TypeUrl::Route as usize]
            .acked
            .get(&*index.name)
            .and_then(|entry| entry.resource.as_ref());
        let is_new =
            |name: &&Arc<str>| old.is_none_or(|old| old.routes.binary_search(name).is_err());
        let new: Vec<_> = index.routes.iter().filter(is_new).collect();
        if self.lacks_login_secret(&new, snapshot) {
            return Some(HoldReason::Pending);
        }
        // The old index may be less protected.
        let is_protected = |name: &&Arc<str>| {
            let table = snapshot.get(TypeUrl::Route, name);
            table.is_some_and(|table| table.filters.restricts())
        };
        (has_rejected && !new.iter().any(is_protected)).then_some(HoldReason::Rejected)
    }

    /// Returns whether one of `tables` waits for a secret. Envoy acknowledges the table of a login
    /// first, and has no routes in it until it has requested and received the login's secrets.
    fn lacks_login_secret(&self, tables: &[&Arc<str>], snapshot: &XdsSnapshot) -> bool {
        let routes = &self.types[TypeUrl::Route as usize];
        let secrets = &self.types[TypeUrl::Secret as usize];
        let needed = LazyCell::new(|| {
            tables
                .iter()
                .filter_map(|name| routes.acked.get(*name)?.resource.as_deref())
                .flat_map(login_secrets)
                .collect::<BTreeSet<_>>()
        });
        !tables.is_empty()
            && snapshot.of_type(TypeUrl::Secret).any(|secret| {
                secret.name.starts_with(LOGIN_SECRET_PREFIX)
                    && !secrets.acked.contains_key(&*secret.name)
                    && !secrets.is_quarantined(&secret.name, Some(secret))
                    && needed.contains(&secret.name)
            })
    }
}
