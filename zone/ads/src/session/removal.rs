//! Removals, and when they may go: listeners first; scopes when everything that is served in their place has arrived; route
//! configurations and clusters when whatever used them has left, and that is acknowledged.
//!
//! Endpoints, secrets and extensions are never taken away: Envoy lets go of them with their last user, which may go on for
//! as long as its connections do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

use super::Session;

/// Types whose parts ask for route configurations.
const ASK_FOR_ROUTES: [TypeUrl; 2] = [TypeUrl::Listener, TypeUrl::ScopedRoute];
/// Types whose parts ask for extensions.
const ASK_FOR_EXTENSIONS: [TypeUrl; 2] = [TypeUrl::Listener, TypeUrl::Route];
/// Types whose parts send to clusters.
const SEND: [TypeUrl; 3] = [TypeUrl::Listener, TypeUrl::Route, TypeUrl::ExtensionConfig];
/// Types that decide what a request gets.
const ROUTING: [TypeUrl; 3] = [TypeUrl::Listener, TypeUrl::ScopedRoute, TypeUrl::Route];

/// Scopes to be removed, each with the last response that it has to outlive.
pub(super) type PendingRemovals = BTreeMap<Arc<str>, u64>;

impl Session {
    /// Names of a type to be removed now, taken out of what is to be done.
    pub(super) fn take_removals(
        &mut self,
        of: TypeUrl,
        may_go: impl Fn(&str) -> bool,
    ) -> Vec<Arc<str>> {
        let Some(todo) = &mut self.books[of as usize].todo else {
            return Vec::new();
        };
        let (go, stay) = std::mem::take(&mut todo.removals)
            .into_iter()
            .partition(|name| may_go(name));
        todo.removals = stay;
        go
    }

    /// Removals that go before anything else: answers to names that do not exist. Endpoints and secrets have no other;
    /// clusters have none of these, because one that is in doubt may be in use.
    pub(super) fn answers_only(&mut self, of: TypeUrl) -> Vec<Arc<str>> {
        if of == TypeUrl::Cluster {
            return Vec::new();
        }
        let owed = self.books[of as usize].held.owed();
        let go = self.take_removals(of, |name| of == TypeUrl::Runtime || owed.contains(name));
        if let Some(todo) = &mut self.books[of as usize].todo {
            todo.removals.clear();
        }
        go
    }

    /// Scopes that have been replaced: whatever was sent with or before their removal has been answered. A host that gets
    /// into another table would have none in between.
    pub(super) fn unused_scopes(&mut self, parts: &XdsSnapshot) -> Vec<Arc<str>> {
        let todo = self.books[TypeUrl::ScopedRoute as usize].todo.as_ref();
        let removals = todo.map_or(&[][..], |todo| &todo.removals);
        self.leaving.retain(|name, _| removals.contains(name));
        if removals.is_empty() {
            return Vec::new();
        }
        let books = ROUTING.map(|of| &self.books[of as usize]);
        let all_sent = books.iter().all(|book| {
            book.todo
                .as_ref()
                .is_none_or(|todo| todo.upserts.is_empty())
        });
        if all_sent && self.listeners_have_theirs(parts) {
            for name in removals {
                self.leaving.entry(Arc::clone(name)).or_insert(self.nonce);
            }
        }
        let unanswered = books.iter().filter_map(|book| book.flights.front());
        let oldest = unanswered.map(|flight| flight.nonce).min();
        let leaving = std::mem::take(&mut self.leaving);
        let gone = self.take_removals(TypeUrl::ScopedRoute, |name| {
            leaving
                .get(name)
                .is_some_and(|last| oldest.is_none_or(|oldest| oldest > *last))
        });
        self.leaving = leaving;
        gone
    }

    /// Route configurations that no listener and no scope of Envoy's uses any more.
    pub(super) fn unused_routes(&mut self, parts: &XdsSnapshot) -> Vec<Arc<str>> {
        if self.books[TypeUrl::Route as usize]
            .todo
            .as_ref()
            .is_none_or(|todo| todo.removals.is_empty())
        {
            return Vec::new();
        }
        let owed = self.books[TypeUrl::Route as usize].held.owed();
        let used = self.used_by(&ASK_FOR_ROUTES, parts, |part| &part.routes);
        self.take_removals(TypeUrl::Route, |name| {
            owed.contains(name) || used.as_ref().is_some_and(|used| !used.contains(name))
        })
    }

    /// Clusters that no listener, route or extension of Envoy's uses any more.
    pub(super) fn unused_clusters(&mut self, parts: &XdsSnapshot) -> Vec<Arc<str>> {
        let todo = self.books[TypeUrl::Cluster as usize].todo.as_ref();
        if todo.is_none_or(|todo| todo.removals.is_empty()) || !self.users_known() {
            return Vec::new();
        }
        self.forget_unreachable(parts);
        let used = self.used_by(&SEND, parts, |part| &part.clusters);
        self.take_removals(TypeUrl::Cluster, |name| {
            used.as_ref().is_some_and(|used| !used.contains(name))
        })
    }

    /// A route configuration or extension that nothing can ask for any more is gone, whatever was in doubt about it.
    fn forget_unreachable(&mut self, parts: &XdsSnapshot) {
        if let Some(used) = self.possibly_asked(&ASK_FOR_ROUTES, |part| &part.routes) {
            let routes = &mut self.books[TypeUrl::Route as usize];
            routes.doubtful.retain(|name, _| used.contains(name));
        }
        if let Some(used) = self.possibly_asked(&ASK_FOR_EXTENSIONS, |part| &part.extensions) {
            let stays = |name: &Arc<str>| {
                used.contains(name) || parts.get(TypeUrl::ExtensionConfig, name).is_some()
            };
            let extensions = &mut self.books[TypeUrl::ExtensionConfig as usize];
            extensions.doubtful.retain(|name, _| stays(name));
            let held = &mut extensions.held;
            extensions.landed.retain(|name, _| {
                let stays = stays(name);
                if !stays {
                    // It is sent again should it come back: what Envoy has then is not known.
                    held.unset(name);
                }
                stays
            });
        }
    }

    /// Whatever Envoy's versions of these types, certain or not, ask for. None when one of them is not known.
    fn possibly_asked(
        &self,
        users: &[TypeUrl],
        names: impl Fn(&XdsResource) -> &[Arc<str>],
    ) -> Option<BTreeSet<Arc<str>>> {
        let mut used = BTreeSet::new();
        for of in users {
            for part in self.books[*of as usize].possible() {
                used.extend(names(part?).iter().cloned());
            }
        }
        Some(used)
    }

    /// Whether Envoy has said which listeners, routes and extensions it has. After a reconnect it names its clusters first:
    /// until it has named the rest, any of them may be in use.
    fn users_known(&self) -> bool {
        let known = |of: TypeUrl| {
            let copies = self.books[of as usize].landed.values();
            copies.filter_map(|copy| copy.part.as_ref())
        };
        let held = |of: TypeUrl| &self.books[of as usize].held;
        let scoped = self.has_scopes();
        let scopes = scoped.then(|| known(TypeUrl::ScopedRoute));
        let routes = known(TypeUrl::Listener).chain(scopes.into_iter().flatten());
        let extensions = ASK_FOR_EXTENSIONS.into_iter().flat_map(known);
        held(TypeUrl::Listener).asked()
            && (!scoped || held(TypeUrl::ScopedRoute).asked())
            && routes
                .flat_map(|part| &part.routes)
                .all(|name| held(TypeUrl::Route).wants(name))
            && extensions
                .flat_map(|part| &part.extensions)
                .all(|name| held(TypeUrl::ExtensionConfig).wants(name))
    }

    /// Names that are used by the versions that Envoy still has, and shall not have any more. None when one of them is not
    /// known.
    fn used_by(
        &self,
        users: &[TypeUrl],
        parts: &XdsSnapshot,
        names: impl Fn(&XdsResource) -> &[Arc<str>],
    ) -> Option<BTreeSet<Arc<str>>> {
        let mut used = BTreeSet::new();
        for of in users {
            for part in self.books[*of as usize].outgoing(*of, parts) {
                used.extend(names(part?).iter().cloned());
            }
        }
        Some(used)
    }
}
