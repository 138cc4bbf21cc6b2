//! Orders the updates of [slots](torii_render::slot) and route tables, so that no table is ever in force
//! without the filters that enforce its policies.
//!
//! - A table is held until Envoy has acknowledged the filters that it needs.
//! - A slot that is filled stays as it is for the life of the Envoy, because requests may be using it.
//! - While Envoy rejects a slot, the routes that need it answer 500.
//!
//! The last two change the desired configuration, so the rest of the session needs to know nothing of
//! them.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_render::slot::{self, SlotFilters};
use torii_render::{TypeUrl, XdsSnapshot};

use super::Session;
use super::type_state::TypeState;
use crate::message::{DesiredConfig, SessionRequest};

const SLOTS: TypeUrl = TypeUrl::ExtensionConfig;

/// The difference between what the zone asks for and what the session works toward.
#[derive(Debug, Default)]
pub(super) struct SlotTransitions {
    /// What the zone asks for.
    requested: Option<Arc<DesiredConfig>>,
    /// The slots that stay filled, although the zone may no longer ask for that.
    retained: BTreeSet<Arc<str>>,
    /// The filters that Envoy lacks because it rejects a slot.
    rejected: SlotFilters,
    /// Whether the session's desired configuration is out of date.
    is_stale: bool,
}

impl SlotTransitions {
    /// Takes a configuration from the zone. Returns `false` for an older revision, so that Envoy is
    /// never rolled back.
    pub(super) fn request(&mut self, next: Arc<DesiredConfig>) -> bool {
        if let Some(before) = &self.requested {
            if next.revision < before.revision {
                return false;
            }
            for name in next
                .snapshot
                .changed_since(SLOTS, &before.snapshot)
                .filter(|name| slot::is_slot(name))
            {
                if before
                    .snapshot
                    .get(SLOTS, name)
                    .is_some_and(|slot| !slot.filters.is_empty())
                {
                    self.retained.insert(name.clone());
                }
            }
        }
        self.requested = Some(next);
        self.is_stale = true;
        true
    }

    /// Notes the filled slots that Envoy brings from an earlier stream. Call it with the first request for
    /// them. Only incremental xDS has their versions.
    pub(super) fn report(&mut self, request: &SessionRequest) {
        for (name, version) in request
            .initial_versions
            .iter()
            .filter(|(name, _)| slot::is_slot(name))
        {
            if slot::render(name, SlotFilters::NONE).version.as_str() != version {
                self.is_stale |= self.retained.insert(name.as_str().into());
            }
        }
    }

    /// Returns the configuration to work toward, if it has changed.
    fn update(&mut self, slots: &TypeState) -> Option<Arc<DesiredConfig>> {
        let requested = self.requested.clone()?;
        if self.is_stale {
            self.retained.retain(|name| {
                requested.snapshot.get(SLOTS, name).is_some()
                    || slots.subscription.is_subscribed(name)
            });
        }
        let (mut rejected, held) = (SlotFilters::NONE, HeldFilters::new(slots));
        for name in slots
            .quarantine
            .keys()
            .chain(slots.retrying.keys())
            .filter(|name| slot::is_slot(name))
        {
            // No request can use what Envoy never had, and keeping it would repeat the rejection forever.
            let held = held.of(name);
            self.is_stale |= held.is_empty() && self.retained.remove(name);
            let needed = requested.snapshot.get(SLOTS, name).map(|slot| slot.filters);
            rejected = rejected | (needed.unwrap_or_default() - held);
        }
        self.is_stale |= std::mem::replace(&mut self.rejected, rejected) != rejected;
        if !std::mem::take(&mut self.is_stale) {
            return None;
        }
        if self.retained.is_empty() && rejected.is_empty() {
            return Some(requested);
        }
        Some(Arc::new(DesiredConfig {
            snapshot: Arc::new(self.adjust(&requested.snapshot)),
            ..DesiredConfig::clone(&requested)
        }))
    }

    fn adjust(&self, requested: &XdsSnapshot) -> XdsSnapshot {
        let mut snapshot = requested.clone();
        for name in &self.retained {
            if requested
                .get(SLOTS, name)
                .is_some_and(|own| own.filters.is_empty())
            {
                snapshot.upsert(SLOTS, slot::render(name, SlotFilters::ALL));
            }
        }
        if self.rejected.restricts() {
            let tables = requested.of_type(TypeUrl::Route);
            for closed in
                tables.filter_map(|table| slot::close_protected_routes(table, self.rejected))
            {
                snapshot.insert(TypeUrl::Route, closed);
            }
        }
        snapshot
    }
}

/// The filters that the slots in Envoy have for certain, whichever of the responses in flight it accepts.
struct HeldFilters<'a> {
    slots: &'a TypeState,
    /// The filters that all versions in flight of a slot have. Built on first use.
    in_flight: OnceCell<BTreeMap<&'a str, SlotFilters>>,
}

impl<'a> HeldFilters<'a> {
    fn new(slots: &'a TypeState) -> Self {
        let in_flight = OnceCell::new();
        Self { slots, in_flight }
    }

    fn of(&self, name: &str) -> SlotFilters {
        let slots = self.slots;
        let in_flight = self.in_flight.get_or_init(|| {
            let mut all = BTreeMap::new();
            for slot in slots.in_flight.iter().flat_map(|sent| &sent.upserts) {
                let held = all.entry(&*slot.name).or_insert(SlotFilters::ALL);
                *held = *held & slot.filters;
            }
            all
        });
        let in_flight = in_flight.get(name).copied().unwrap_or(SlotFilters::ALL);
        let acked = slots.acked.get(name);
        let acked = acked.and_then(|entry| entry.resource.as_ref());
        let uncertain = slots.uncertain.get(name).into_iter().flatten();
        let versions = [acked].into_iter().chain(uncertain.map(Option::as_ref));
        versions.fold(in_flight, |held, slot| {
            held & slot.map_or(SlotFilters::NONE, |slot| slot.filters)
        })
    }
}

impl Session {
    /// Brings the desired configuration up to date with the slots' state.
    pub(super) fn update_slots(&mut self) {
        if let Some(desired) = self.slots.update(&self.types[SLOTS as usize]) {
            self.set_desired(desired);
        }
    }

    /// Adds the route tables that need a filter that a slot in Envoy still lacks to `blocked`. A slot
    /// that Envoy is not subscribed to needs no wait, because its listener serves nothing without it.
    pub(super) fn gate_protected_routes(
        &self,
        snapshot: &XdsSnapshot,
        blocked: &mut BTreeSet<Arc<str>>,
    ) {
        let pending = self.types[TypeUrl::Route as usize].pending.as_ref();
        // Envoy subscribes to each slot with a request of its own, so this runs thousands of times.
        let Some(pending) = pending.filter(|pending| !pending.upserts.is_empty()) else {
            return;
        };
        let slots = &self.types[SLOTS as usize];
        let missing = if slots.subscription.has_requested() {
            let held = HeldFilters::new(slots);
            let unsent = slots
                .pending
                .iter()
                .flat_map(|pending| &pending.upserts)
                .map(|name| &**name);
            let changing = unsent
                .chain(slots.in_flight_names())
                .filter(|name| slot::is_slot(name));
            let needed = changing.filter_map(|name| {
                let needed = snapshot.get(SLOTS, name)?.filters;
                (!needed.is_empty()).then(|| needed - held.of(name))
            });
            needed.fold(SlotFilters::NONE, |all, own| all | own) - self.slots.rejected
        } else {
            SlotFilters::ALL
        };
        if missing.is_empty() {
            return;
        }
        let waiting = pending.upserts.iter().filter(|name| {
            snapshot
                .get(TypeUrl::Route, name)
                .is_some_and(|table| !(table.filters & missing).is_empty())
        });
        blocked.extend(waiting.cloned());
    }
}
