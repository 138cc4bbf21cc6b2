//! Listeners that take nobody's place: what lets them open sooner, and what waits until they have.
//!
//! Such a listener opens when it has its routes. The names that applications ask for lead to listeners, so the table of names goes
//! after those: an application that gets an address is not refused there, unless a cluster takes longer than a hold to get warm.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_render::{NAMES_TABLE, TypeUrl, XdsResource};

use super::{Session, warming};

/// Wait of a new table of names for listeners.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum DnsTableBarrier {
    /// No table waits.
    #[default]
    No,
    /// Until the hold of this number or a later one is over, however many listeners keep coming.
    Until(u64),
    /// The time is up.
    Over,
}

impl DnsTableBarrier {
    /// The hold of this number is over.
    pub(super) fn expire(&mut self, hold: u64) {
        if matches!(*self, Self::Until(first) if first <= hold) {
            *self = Self::Over;
        }
    }
}

impl Session {
    /// Adds the table of names to the routes that do not go now, if it has to wait.
    pub(super) fn gate_names(&mut self, gated: &mut BTreeSet<Arc<str>>) {
        let routes = &self.books[TypeUrl::Route as usize];
        let mut due = routes.todo.iter().flat_map(|todo| &todo.upserts);
        let waits = due.any(|name| &**name == NAMES_TABLE)
            // Envoy does not start without the first one.
            && !self.lacks(TypeUrl::Route, NAMES_TABLE)
            && self.has_listeners_to_open(gated);
        self.names = match self.names {
            _ if !waits => DnsTableBarrier::No,
            DnsTableBarrier::No => DnsTableBarrier::Until(self.warmth.next_timer()),
            known => known,
        };
        if matches!(self.names, DnsTableBarrier::Until(_)) {
            gated.insert(Arc::from(NAMES_TABLE));
        }
    }

    /// Whether Envoy has none of this name, as far as it has told: with the older protocol it does not tell what it brings along.
    pub(super) fn lacks(&self, of: TypeUrl, name: &str) -> bool {
        let book = &self.books[of as usize];
        !book.landed.contains_key(name) && !book.doubtful.contains_key(name)
    }

    /// Whether a cluster is warm by the time that Envoy reads what is sent now: its endpoints are ahead on the stream, and it waits
    /// for nothing else. Envoy's word for it would take a round trip.
    pub(super) fn is_warming_ahead(&self, cluster: &str) -> bool {
        let [clusters, endpoints, secrets] = [TypeUrl::Cluster, TypeUrl::Endpoint, TypeUrl::Secret]
            .map(|of| &self.books[of as usize]);
        let Some((filled, _)) = endpoints.arriving(cluster, |_| true) else {
            return false;
        };
        let needs_no_more = |part: &XdsResource| {
            let mut needed = part.secrets.iter();
            needed.all(|name| secrets.landed.contains_key(name)) && warming::is_plain_eds(part)
        };
        let arriving = clusters.arriving(cluster, needs_no_more);
        arriving.is_some_and(|(sent, _)| sent < filled)
    }

    /// Whether a listener has yet to open. `gated` are the routes that do not go now; extensions and listeners have had their turn.
    fn has_listeners_to_open(&self, gated: &BTreeSet<Arc<str>>) -> bool {
        let waiting = |of: TypeUrl| {
            let mut names = self.books[of as usize]
                .todo
                .iter()
                .flat_map(|todo| &todo.upserts);
            names.any(|name| self.lacks(of, name))
        };
        let unasked = |of: TypeUrl, names: &[Arc<str>]| {
            let held = &self.books[of as usize].held;
            names.iter().any(|name| !held.wants(name))
        };
        // Envoy asks for what a listener needs before it answers.
        let flights = self.books[TypeUrl::Listener as usize].flights.iter();
        let mut unanswered = flights.flat_map(|flight| &flight.upserts);
        unanswered.any(|part| {
            unasked(TypeUrl::Route, &part.routes)
                || unasked(TypeUrl::ExtensionConfig, &part.extensions)
        }) || waiting(TypeUrl::Listener)
            || waiting(TypeUrl::ExtensionConfig)
            || gated.iter().any(|name| self.lacks(TypeUrl::Route, name))
    }
}
