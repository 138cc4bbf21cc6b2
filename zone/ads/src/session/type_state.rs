//! Bookkeeping for one type on one stream: subscriptions, what Envoy accepted, what is under way, what it rejected.
//!
//! Bookkeeping only; the order between types is not here.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use torii_kds::subscription::{Diff, SubscriptionState};
use torii_render::{TypeUrl, XdsResource, XdsResourceVersion, XdsSnapshot};
use torii_resource::Revision;

use crate::message::SessionRequest;

use super::XdsVariant;

/// Bytes of names that one stream may have the zone keep of a type: an Envoy asks for what its configuration names, and that is
/// a fraction of this with a hundred thousand hosts. Whoever has taken over one application must not fill the memory of all.
const MOST: usize = 64 << 20;
/// Bytes that a name takes beside its text, about.
const AROUND: usize = 64;

/// A version that Envoy has accepted.
#[derive(Clone, Debug)]
pub(super) struct AckedVersion {
    pub(super) version: Arc<str>,
    /// None when Envoy brought it along and the content is not known.
    pub(super) part: Option<Arc<XdsResource>>,
}

/// A response that has not been answered.
#[derive(Clone, Debug)]
pub(super) struct InFlightResponse {
    pub(super) nonce: u64,
    pub(super) revision: Revision,
    pub(super) upserts: Vec<Arc<XdsResource>>,
    pub(super) removals: Vec<Arc<str>>,
    /// Upserts when it was sent; Envoy may have let go of some since.
    pub(super) size: usize,
}

/// A version that Envoy rejected.
#[derive(Clone, Debug)]
pub(super) struct Quarantined {
    pub(super) version: Arc<str>,
    pub(super) message: String,
    pub(super) revision: Revision,
    /// Substitute that Envoy gets; none when there is nothing, or that was rejected too.
    pub(super) instead: Option<Arc<XdsResource>>,
}

/// The book of one type.
#[derive(Debug, Default)]
pub(super) struct TypeState {
    /// Subscriptions, and what Envoy holds once everything under way has arrived.
    pub(super) held: SubscriptionState,
    /// Versions that Envoy accepted, by name.
    pub(super) landed: BTreeMap<Arc<str>, AckedVersion>,
    /// Nonce of the newest response, of any type, when Envoy subscribed last.
    pub(super) asked_after: u64,
    /// Responses under way, in the order of sending.
    pub(super) flights: VecDeque<InFlightResponse>,
    /// Versions that Envoy rejected, as far as they are still desired.
    pub(super) quarantine: BTreeMap<Arc<str>, Quarantined>,
    /// Names and versions that were in a rejected batch: to be sent one by one, to find the guilty.
    pub(super) alone: BTreeMap<Arc<str>, Arc<str>>,
    /// Versions that Envoy rejected and is offered again. Until it has answered nobody may take them for served.
    pub(super) again: BTreeMap<Arc<str>, Quarantined>,
    /// Versions that Envoy may have, though it is not certain; none is one whose content is not known.
    pub(super) doubtful: BTreeMap<Arc<str>, Vec<Option<Arc<XdsResource>>>>,
    /// Difference that is still to be sent; none when it has to be worked out again.
    pub(super) todo: Option<Diff>,
    /// Bytes of names that have come since all were counted.
    come: usize,
}

impl TypeState {
    /// Takes the subscription part of a request in.
    pub(super) fn subscribe(&mut self, request: &SessionRequest) {
        self.held.request(
            &request.subscribe,
            &request.unsubscribe,
            request.initial.iter().cloned(),
        );
        for (name, version) in &request.initial {
            let copy = AckedVersion {
                version: Arc::from(version.as_str()),
                part: None,
            };
            self.landed.insert(Arc::from(name.as_str()), copy);
        }
        for name in &request.unsubscribe {
            if !self.held.wants(name) {
                self.drop_name(request.of, name);
            }
        }
        self.todo = None;
    }

    /// Whether the names that are kept are too many for one stream, with those of this request.
    pub(super) fn is_overfull(&mut self, request: &SessionRequest) -> bool {
        let size = |name: &str| name.len() + AROUND;
        let names = request.subscribe.iter().chain(&request.unsubscribe);
        let stated = request.initial.iter();
        let stated = stated.map(|(name, version)| size(name) + version.len());
        self.come += names.map(|name| size(name)).chain(stated).sum::<usize>();
        if self.come < MOST / 4 {
            return false;
        }
        // Most of them may be known, or let go of.
        self.come = 0;
        let landed = self.landed.iter();
        let landed = landed.map(|(name, copy)| size(name) + copy.version.len());
        let gone = self.flights.iter().flat_map(|flight| &flight.removals);
        let asked = self.held.names().chain(gone).map(|name| size(name));
        landed.chain(asked).sum::<usize>() > MOST
    }

    /// Envoy let go of it by itself. What it had, or gets because it was under way, is in doubt: it may have asked again.
    fn drop_name(&mut self, of: TypeUrl, name: &str) {
        self.alone.remove(name);
        self.again.remove(name);
        let mut doubtful: Vec<_> = self
            .landed
            .remove(name)
            .into_iter()
            .map(|copy| copy.part)
            .collect();
        for flight in &mut self.flights {
            let dropped = flight.upserts.extract_if(.., |part| part.name == name);
            doubtful.extend(dropped.map(Some));
            flight.removals.retain(|removed| removed.as_ref() != name);
        }
        // Of the other types that have names nothing depends on what they hold.
        if matches!(of, TypeUrl::Route | TypeUrl::ExtensionConfig) && !doubtful.is_empty() {
            self.doubtful
                .entry(Arc::from(name))
                .or_default()
                .extend(doubtful);
        }
    }

    /// Takes the desired parts of the type in.
    pub(super) fn on_desired(&mut self, of: TypeUrl, parts: &XdsSnapshot) {
        self.todo = None;
        self.forget_verdicts(of, parts);
        self.resolve(of, parts);
    }

    /// Verdicts on versions that are not desired (any more) mean nothing.
    pub(super) fn forget_verdicts(&mut self, of: TypeUrl, parts: &XdsSnapshot) {
        let current = |name: &str, version: &str| {
            let part = parts.get(of, name);
            part.is_some_and(|part| part.version.as_str() == version)
        };
        self.quarantine
            .retain(|name, entry| current(name, &entry.version));
        self.alone.retain(|name, version| current(name, version));
        self.again
            .retain(|name, entry| current(name, &entry.version));
    }

    /// Offers what Envoy rejected once more, each alone: the reason may have gone.
    pub(super) fn offer_again(&mut self) {
        for (name, entry) in std::mem::take(&mut self.quarantine) {
            self.alone.insert(name.clone(), entry.version.clone());
            self.again.insert(name, entry);
            self.todo = None;
        }
    }

    /// Everything of the type goes once more: Envoy may have dropped it and not say so.
    pub(super) fn send_again(&mut self) {
        let names: Vec<_> = self.held.versions().keys().cloned().collect();
        for name in names {
            self.held.forget(&name);
        }
        self.todo = None;
    }

    /// The version that Envoy is to have of a part: the part's own, or that of its substitute once it has rejected the part. None
    /// when it takes neither.
    pub(super) fn coming<'a>(&'a self, part: &'a XdsResource) -> Option<&'a XdsResourceVersion> {
        let name = part.name.as_str();
        let entries = [&self.quarantine, &self.again].map(|entries| entries.get(name));
        let mut entries = entries.into_iter().flatten();
        match entries.find(|entry| entry.version.as_ref() == part.version.as_str()) {
            Some(rejected) => Some(&rejected.instead.as_ref()?.version),
            None => Some(&part.version),
        }
    }

    /// Learns the content of versions that Envoy brought along.
    pub(super) fn resolve(&mut self, of: TypeUrl, parts: &XdsSnapshot) {
        for (name, copy) in self
            .landed
            .iter_mut()
            .filter(|(_, copy)| copy.part.is_none())
        {
            copy.part = parts
                .get(of, name)
                .filter(|part| part.version.as_str() == copy.version.as_ref())
                .cloned();
        }
    }

    /// Works out what is to be sent, if need be. Quarantined versions are not part of it.
    pub(super) fn refresh(&mut self, of: TypeUrl, parts: &XdsSnapshot) {
        if self.todo.is_some() {
            return;
        }
        let mut diff = if self.held.asked() {
            self.held.diff(
                parts
                    .of_type(of)
                    .map(|part| (part.name.as_str(), part.version.as_str())),
            )
        } else {
            Diff::default()
        };
        diff.upserts
            .retain(|name| !self.is_quarantined(name, parts.get(of, name)));
        self.todo = Some(diff);
    }

    /// Notes that Envoy rejected a version.
    pub(super) fn reject(&mut self, name: Arc<str>, rejected: Quarantined) {
        let before = self.quarantine.get_mut(&name);
        let substitute = before.filter(|before| {
            let instead = before.instead.as_ref();
            instead.is_some_and(|instead| instead.version.as_str() == &*rejected.version)
        });
        if let Some(before) = substitute {
            before.instead = None;
            return;
        }
        if let (Some(copy), Some(instead)) = (self.landed.get_mut(&name), &rejected.instead)
            && copy.version.as_ref() == instead.version.as_str()
        {
            // Envoy brought it along from another stream.
            copy.part = Some(Arc::clone(instead));
        }
        self.quarantine.insert(name, rejected);
    }

    /// Substitutes that Envoy is to have in the place of what it rejected, and has not. Where each response has everything in it,
    /// none while one has not been answered.
    pub(super) fn substitutes(&self, dialect: XdsVariant) -> Vec<Arc<XdsResource>> {
        if dialect == XdsVariant::Sotw && !self.flights.is_empty() {
            return Vec::new();
        }
        let instead = self.quarantine.values();
        instead
            .filter_map(|rejected| rejected.instead.as_ref())
            .filter(|part| {
                let held = self.held.version(&part.name);
                held.is_none_or(|held| held.as_ref() != part.version.as_str())
            })
            .cloned()
            .collect()
    }

    /// Whether Envoy has something in the place of what it rejected.
    pub(super) fn has_substitute(&self, name: &str) -> bool {
        let instead = self.quarantine.get(name).or_else(|| self.again.get(name));
        let instead = instead.and_then(|rejected| rejected.instead.as_ref());
        instead.is_some_and(|instead| {
            let copy = self.landed.get(name);
            copy.is_some_and(|copy| copy.version.as_ref() == instead.version.as_str())
        })
    }

    /// Whether Envoy rejected exactly this.
    pub(super) fn is_quarantined(&self, name: &str, part: Option<&Arc<XdsResource>>) -> bool {
        self.quarantine.get(name).is_some_and(|entry| {
            part.is_some_and(|part| part.version.as_str() == entry.version.as_ref())
        })
    }

    /// Names with a version under way.
    pub(super) fn flying(&self) -> BTreeSet<&str> {
        let upserts = self
            .flights
            .iter()
            .flat_map(|flight| flight.upserts.iter().map(|part| part.name.as_str()));
        upserts
            .chain(
                self.flights
                    .iter()
                    .flat_map(|flight| flight.removals.iter().map(AsRef::as_ref)),
            )
            .collect()
    }

    /// Notes that a response is under way.
    pub(super) fn send(&mut self, flight: InFlightResponse) {
        for part in &flight.upserts {
            self.held.set(part.shared_name(), part.version.shared());
        }
        for name in &flight.removals {
            self.held.unset(name);
        }
        self.held.answered();
        self.flights.push_back(flight);
    }

    /// Whether a removal of `name` is under way.
    pub(super) fn is_leaving(&self, name: &str) -> bool {
        let mut removals = self.flights.iter().flat_map(|flight| &flight.removals);
        removals.any(|removed| removed.as_ref() == name)
    }

    /// Takes the flight with this nonce out.
    pub(super) fn take(&mut self, nonce: u64) -> Option<InFlightResponse> {
        let at = self
            .flights
            .iter()
            .position(|flight| flight.nonce == nonce)?;
        let flight = self.flights.remove(at);
        if self.flights.is_empty() {
            // Nothing is kept for a stream on which nothing goes.
            self.flights = VecDeque::new();
        }
        flight
    }

    /// Envoy accepted a response.
    pub(super) fn land(&mut self, of: TypeUrl, flight: &InFlightResponse) {
        for name in &flight.removals {
            let copy = self.landed.remove(name);
            if of == TypeUrl::Route {
                // Envoy acknowledges these and does nothing: a listener that is still there goes on with what it has.
                let doubtful = self.doubtful.entry(Arc::clone(name)).or_default();
                doubtful.extend(copy.map(|copy| copy.part));
            } else {
                self.doubtful.remove(name);
            }
        }
        let mut landed = Vec::with_capacity(flight.upserts.len());
        for part in &flight.upserts {
            let name = part.shared_name();
            let version = part.version.shared();
            self.doubtful.remove(&name);
            if self.alone.get(&name) == Some(&version) {
                self.alone.remove(&name);
            }
            if let Some(entry) = self.again.get(&name)
                && entry.version == version
            {
                self.again.remove(&name);
            }
            let copy = AckedVersion {
                version,
                part: Some(Arc::clone(part)),
            };
            landed.push((name, copy));
        }
        if self.landed.is_empty() {
            // Built at once: a map that grows is half empty.
            self.landed = landed.into_iter().collect();
        } else {
            self.landed.extend(landed);
        }
    }

    /// Envoy rejected a response, already taken out of the flights. Of one with a single resource it took nothing, and
    /// holds what it held before; of a batch it may have taken any part, so each has to be sent again.
    pub(super) fn roll_back(&mut self, flight: &InFlightResponse, batch: bool) {
        for part in &flight.upserts {
            if batch {
                let doubtful = self
                    .doubtful
                    .entry(Arc::from(part.name.as_str()))
                    .or_default();
                doubtful.push(Some(Arc::clone(part)));
            }
            self.roll_back_name(&part.name);
        }
        for name in &flight.removals {
            self.roll_back_name(name);
        }
        self.todo = None;
    }

    fn roll_back_name(&mut self, name: &str) {
        match self.version_ahead(name) {
            Some(version) => self.held.set(name, version),
            None => self.held.unset(name),
        }
        if self.doubtful.contains_key(name) && !self.flying().contains(name) {
            self.held.forget(name);
        }
    }

    /// The version that Envoy holds once everything under way has arrived.
    fn version_ahead(&self, name: &str) -> Option<Arc<str>> {
        for flight in self.flights.iter().rev() {
            if let Some(part) = flight.upserts.iter().find(|part| part.name == name) {
                return Some(part.version.shared());
            }
            if flight
                .removals
                .iter()
                .any(|removed| removed.as_ref() == name)
            {
                return None;
            }
        }
        self.landed.get(name).map(|copy| Arc::clone(&copy.version))
    }

    /// Parts that Envoy holds once everything under way has arrived, by name, as far as their content is known.
    pub(super) fn set_ahead(&self) -> Vec<Arc<XdsResource>> {
        let mut set: BTreeMap<&str, &Arc<XdsResource>> = BTreeMap::new();
        for (name, copy) in &self.landed {
            if let Some(part) = &copy.part {
                set.insert(name, part);
            }
        }
        for flight in &self.flights {
            for name in &flight.removals {
                set.remove(name.as_ref());
            }
            for part in &flight.upserts {
                set.insert(&part.name, part);
            }
        }
        set.into_values().map(Arc::clone).collect()
    }

    /// Every version that Envoy has, or may have when it answers, and that is not the desired one. A part that is none
    /// is one whose content is not known.
    pub(super) fn outgoing<'a>(
        &'a self,
        of: TypeUrl,
        parts: &'a XdsSnapshot,
    ) -> impl Iterator<Item = Option<&'a Arc<XdsResource>>> {
        let differs = move |name: &str, version: &str| {
            parts
                .get(of, name)
                .is_none_or(|part| part.version.as_str() != version)
        };
        let landed = self
            .landed
            .iter()
            .filter(move |(name, copy)| differs(name, &copy.version))
            .map(|(_, copy)| copy.part.as_ref());
        let flying = self.flights.iter().flat_map(|flight| &flight.upserts);
        let flying = flying
            .map(Some)
            .chain(self.doubtful.values().flatten().map(Option::as_ref));
        landed.chain(
            flying.filter(move |part| {
                part.is_none_or(|part| differs(&part.name, part.version.as_str()))
            }),
        )
    }

    /// Every version that Envoy has or may have; none is one whose content is not known.
    pub(super) fn possible(&self) -> impl Iterator<Item = Option<&Arc<XdsResource>>> {
        let landed = self.landed.values().map(|copy| copy.part.as_ref());
        let flying = self.flights.iter().flat_map(|flight| &flight.upserts);
        let doubtful = self.doubtful.values().flatten().map(Option::as_ref);
        landed.chain(flying.map(Some)).chain(doubtful)
    }

    /// Nonce of the newest response under way that brings `name`, and what it brings. None when that cannot be told to be
    /// what Envoy has next: a removal is under way too (the newest may be rejected), or not every version that Envoy may
    /// have instead is `alike`.
    pub(super) fn arriving(
        &self,
        name: &str,
        alike: impl Fn(&XdsResource) -> bool,
    ) -> Option<(u64, &Arc<XdsResource>)> {
        let doubtful = self.doubtful.get(name).into_iter().flatten();
        let sure = |part: &Option<Arc<XdsResource>>| part.as_ref().is_some_and(|part| alike(part));
        if self.is_leaving(name) || !doubtful.into_iter().all(sure) {
            return None;
        }
        let mut newest = None;
        for flight in &self.flights {
            for part in flight.upserts.iter().filter(|part| part.name == name) {
                if !alike(part) {
                    return None;
                }
                newest = Some((flight.nonce, part));
            }
        }
        newest
    }
}
