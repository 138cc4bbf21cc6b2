//! Plan of what goes now, and in which order: the comparison after every event.
//!
//! Runtime at once; secrets before what uses them; clusters, their endpoints; then extensions, scopes, listeners and
//! routes whose clusters are warm ([`super::gate`]); then what nothing uses any more ([`super::leave`]).

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

use crate::message::{DesiredConfig, SessionAction, SessionResponse, Timer};

use super::type_state::{InFlightResponse, TypeState};
use super::{Session, XdsVariant, is_whole};

/// CDS responses under way at most: Envoy holds their ACKs back while a cluster warms, and a slow one must not fill memory.
const MAX_CLUSTER_FLIGHTS: usize = 64;

type Blockers = BTreeSet<(Arc<str>, Arc<str>)>;

/// Parts of a type by how they may go: together, each alone, or later.
#[derive(Default)]
struct Share {
    together: Vec<Arc<XdsResource>>,
    alone: Vec<Arc<XdsResource>>,
    later: Vec<Arc<str>>,
}

impl Session {
    /// Sends whatever may go now.
    pub(super) fn flush(&mut self, out: &mut Vec<SessionAction>) {
        let Some(desired) = self.desired.clone() else {
            return;
        };
        let parts = &*desired.parts;
        let none = BTreeSet::new();
        for of in [
            TypeUrl::Runtime,
            TypeUrl::Secret,
            TypeUrl::Cluster,
            TypeUrl::Endpoint,
        ] {
            self.books[of as usize].refresh(of, parts);
            let removals = self.answers_only(of);
            self.push(of, &desired, &none, removals, out);
        }
        let mut blockers = Blockers::new();
        for of in [
            TypeUrl::ExtensionConfig,
            TypeUrl::ScopedRoute,
            TypeUrl::Listener,
            TypeUrl::Route,
        ] {
            self.books[of as usize].refresh(of, parts);
            let mut gated = self.gated(of, parts, &mut blockers);
            if of == TypeUrl::Route {
                self.gate_names(&mut gated);
            }
            let removals = match of {
                TypeUrl::ExtensionConfig => self.answers_only(of),
                TypeUrl::ScopedRoute => Vec::new(),
                // A listener that takes over an address comes in the same response in which the old one goes.
                TypeUrl::Listener if !gated.is_empty() => Vec::new(),
                TypeUrl::Listener => self.take_removals(of, |_| true),
                _ => self.unused_routes(parts),
            };
            self.push(of, &desired, &gated, removals, out);
        }
        let removals = self.unused_scopes(parts);
        if !removals.is_empty() {
            self.emit(TypeUrl::ScopedRoute, &desired, Vec::new(), removals, out);
        }
        let removals = self.unused_clusters(parts);
        self.push(TypeUrl::Cluster, &desired, &none, removals, out);
        self.answer_the_rest(&desired, out);
        if let Some(id) = self.warmth.wait_for(blockers) {
            out.push(SessionAction::SetTimer(Timer::Hold(id)));
        }
    }

    /// Sends the upserts of a type that may go, `removals`, and what Envoy is to have in the place of what it rejected.
    fn push(
        &mut self,
        of: TypeUrl,
        desired: &DesiredConfig,
        gated: &BTreeSet<Arc<str>>,
        removals: Vec<Arc<str>>,
        out: &mut Vec<SessionAction>,
    ) {
        let share = self.share(of, &desired.parts, gated);
        if let Some(todo) = &mut self.books[of as usize].todo {
            todo.upserts = share.later;
        }
        if !share.together.is_empty() || !removals.is_empty() {
            self.emit(of, desired, share.together, removals, out);
        }
        for part in share.alone {
            self.emit(of, desired, vec![part], Vec::new(), out);
        }
        for part in self.books[of as usize].substitutes(self.dialect) {
            self.emit(of, desired, vec![part], Vec::new(), out);
        }
    }

    fn share(&self, of: TypeUrl, parts: &XdsSnapshot, gated: &BTreeSet<Arc<str>>) -> Share {
        let book = &self.books[of as usize];
        let names = book
            .todo
            .as_ref()
            .map(|todo| todo.upserts.as_slice())
            .unwrap_or_default();
        let mut share = Share::default();
        if names.is_empty() {
            return share;
        }
        let flying = book.flying();
        let one_by_one = self.dialect == XdsVariant::Sotw && is_whole(of) && !book.alone.is_empty();
        let full = of == TypeUrl::Cluster && book.flights.len() >= MAX_CLUSTER_FLIGHTS;
        for name in names {
            let Some(part) = parts.get(of, name) else {
                continue;
            };
            let alone = book
                .alone
                .get(name)
                .is_some_and(|version| version.as_ref() == part.version.as_str());
            // One version of a name under way at a time, so that a busy zone sends the newest only. Not for clusters: their
            // ACK may be held back for long by another cluster.
            let busy =
                of != TypeUrl::Cluster && flying.contains(name.as_ref()) && !book.held.owes(name);
            let queued =
                one_by_one && (!alone || !book.flights.is_empty() || !share.alone.is_empty());
            if gated.contains(name) || busy || full || queued {
                share.later.push(Arc::clone(name));
            } else if alone {
                share.alone.push(Arc::clone(part));
            } else {
                share.together.push(Arc::clone(part));
            }
        }
        share
    }

    fn emit(
        &mut self,
        of: TypeUrl,
        desired: &DesiredConfig,
        upserts: Vec<Arc<XdsResource>>,
        removals: Vec<Arc<str>>,
        out: &mut Vec<SessionAction>,
    ) {
        let flight = InFlightResponse {
            nonce: self.nonce + 1,
            revision: desired.revision,
            size: upserts.len(),
            upserts,
            removals,
        };
        if of == TypeUrl::Cluster {
            self.on_clusters_sent(&flight);
        }
        let book = &mut self.books[of as usize];
        if self.dialect == XdsVariant::Sotw
            && !is_whole(of)
            && flight.upserts.is_empty()
            && !book.held.answer_due()
        {
            // This protocol has no word for it.
            book.land(of, &flight);
            for name in &flight.removals {
                book.held.unset(name);
            }
            return;
        }
        self.nonce = flight.nonce;
        book.send(flight.clone());
        out.push(SessionAction::Send(SessionResponse {
            of,
            nonce: flight.nonce,
            set: (self.dialect == XdsVariant::Sotw).then(|| book.set_ahead()),
            upserts: flight.upserts,
            removals: flight.removals,
        }));
    }

    /// A cluster that is changed waits for endpoints again, under a name that Envoy holds already and does not ask for
    /// again (control-plane-api §12.4): they are sent after it.
    fn on_clusters_sent(&mut self, flight: &InFlightResponse) {
        for name in &flight.removals {
            self.warmth.unset(name);
        }
        let endpoints = &mut self.books[TypeUrl::Endpoint as usize];
        for part in flight
            .upserts
            .iter()
            .filter(|part| endpoints.held.wants(&part.name))
            .collect::<Vec<_>>()
        {
            endpoints.held.forget(&part.name);
            endpoints.todo = None;
        }
    }

    /// Names of parts that have to wait for a cluster; the clusters are added to `blockers`.
    fn gated(
        &self,
        of: TypeUrl,
        parts: &XdsSnapshot,
        blockers: &mut Blockers,
    ) -> BTreeSet<Arc<str>> {
        let clusters = &self.books[TypeUrl::Cluster as usize];
        let book = &self.books[of as usize];
        // What takes nobody's place has nothing to keep up: it gets warm in Envoy while its clusters do. What an Envoy has that
        // comes back with the older protocol, it does not tell.
        let known = self.dialect == XdsVariant::Delta || !book.landed.is_empty();
        let adds_only = of == TypeUrl::Listener
            && known
            && (book.todo.as_ref()).is_none_or(|todo| todo.removals.is_empty());
        let mut gated = BTreeSet::new();
        for name in book.todo.iter().flat_map(|todo| &todo.upserts) {
            let Some(part) = parts.get(of, name) else {
                continue;
            };
            let waits_for = if adds_only && book.held.version(name).is_none() {
                part.clusters.iter().collect()
            } else {
                self.served_by(part, parts)
            };
            let is_first = self.dialect == XdsVariant::Delta
                && matches!(of, TypeUrl::Route | TypeUrl::ExtensionConfig)
                && self.lacks(of, name);
            for cluster in waits_for {
                if let Some(blocker) = self.warmth.blocker(cluster, clusters, parts)
                    && !(is_first && self.is_warming_ahead(cluster))
                {
                    blockers.insert(blocker);
                    gated.insert(Arc::clone(name));
                }
            }
            if part.scoped && self.comes_before_its_tables(part, parts) {
                gated.insert(Arc::clone(name));
            }
        }
        gated
    }

    /// Clusters that a part sends to, be it through what it brings along: a listener that replaces another one serves only when
    /// Envoy has its new route configuration too, and that needs its clusters.
    fn served_by<'p>(
        &self,
        part: &'p XdsResource,
        parts: &'p XdsSnapshot,
    ) -> BTreeSet<&'p Arc<str>> {
        let lacks = |of: TypeUrl, name: &str| self.books[of as usize].held.version(name).is_none();
        let scopes =
            (part.scoped && !self.has_scopes()).then(|| parts.of_type(TypeUrl::ScopedRoute));
        let tables = scopes.into_iter().flatten().flat_map(|scope| &scope.routes);
        let brought = tables
            .chain(&part.routes)
            .filter(|name| lacks(TypeUrl::Route, name))
            .filter_map(|name| parts.get(TypeUrl::Route, name));
        let mut clusters = BTreeSet::new();
        for user in brought.map(AsRef::as_ref).chain([part]) {
            clusters.extend(&user.clusters);
            let extensions = user
                .extensions
                .iter()
                .filter(|name| lacks(TypeUrl::ExtensionConfig, name))
                .filter_map(|name| parts.get(TypeUrl::ExtensionConfig, name));
            clusters.extend(extensions.flat_map(|extension| &extension.clusters));
        }
        clusters
    }

    /// Whether Envoy has a listener that finds its tables by scopes: only then does it keep any.
    pub(super) fn has_scopes(&self) -> bool {
        let listeners = self.books[TypeUrl::Listener as usize].landed.values();
        let mut listeners = listeners.filter_map(|copy| copy.part.as_ref());
        listeners.any(|listener| listener.scoped)
    }

    /// Whether Envoy would serve a new listener without all of its route configurations. It waits for those of the first
    /// listener with scopes; the next one finds the scopes there, and whatever has come of their tables.
    fn comes_before_its_tables(&self, listener: &XdsResource, parts: &XdsSnapshot) -> bool {
        let [listeners, scopes, tables] = [TypeUrl::Listener, TypeUrl::ScopedRoute, TypeUrl::Route]
            .map(|of| &self.books[of as usize]);
        let arrived = |book: &TypeState, part: &Arc<XdsResource>| {
            book.landed.contains_key(part.name.as_str())
                || book.is_quarantined(&part.name, Some(part))
        };
        self.has_scopes()
            && listeners.held.version(&listener.name).is_none()
            && !parts.of_type(TypeUrl::ScopedRoute).all(|scope| {
                let asked = scope.routes.iter().filter(|name| tables.held.wants(name));
                let mut asked = asked.filter_map(|name| parts.get(TypeUrl::Route, name));
                arrived(scopes, scope) && asked.all(|table| arrived(tables, table))
            })
    }

    /// Subscriptions to what Envoy holds already get an empty answer, because Envoy waits for one.
    fn answer_the_rest(&mut self, desired: &DesiredConfig, out: &mut Vec<SessionAction>) {
        for of in TypeUrl::ALL {
            let book = &self.books[of as usize];
            if book.held.answer_due() && book.todo.as_ref().is_none_or(|todo| todo.is_empty()) {
                self.emit(of, desired, Vec::new(), Vec::new(), out);
            }
        }
    }
}
