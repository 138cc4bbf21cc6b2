//! Orders the updates of [slots](torii_render::slot) and route tables, so that no table is ever in force
//! without the filters that enforce its policies.
//!
//! - A table is held until Envoy has acknowledged the filters that it needs.
//! - A slot that is filled stays as it is for the life of the Envoy, because requests may be using it.
//! - While Envoy rejects a slot, the routes that need it answer 500.
//!
//! The last two change the desired configuration, so the rest of the session needs to know nothing of
//! them.

use std::collections::BTreeSet;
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
    /// Takes a configuration from the zone. Ignores an older revision, so that Envoy is
    /// never rolled back.
    pub(super) fn request(&mut self, next: Arc<DesiredConfig>) {
        if let Some(before) = &self.requested {
            if next.revision < before.revision {
                return;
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
        let mut rejected = SlotFilters::NONE;
        for name in slots
            .quarantine
            .keys()
            .chain(slots.retrying.keys())
            .filter(|name| slot::is_slot(name))
        {
            // No request can use what Envoy never had, and keeping it would repeat the rejection forever.
            let held = held_filters(slots, name);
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
                .is_some_and(|slot| slot.filters.is_empty())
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

/// Returns the filters that a slot in Envoy has for certain, whichever of the responses in flight it accepts.
fn held_filters(slots: &TypeState, name: &str) -> SlotFilters {
    let sent = slots
        .in_flight
        .versions(name)
        .iter()
        .filter_map(|(_, slot)| slot.as_ref());
    let in_flight = sent.fold(SlotFilters::ALL, |held, slot| held & slot.filters);
    let acked = slots
        .acked
        .get(name)
        .and_then(|entry| entry.resource.as_ref());
    let uncertain = slots.uncertain.get(name).into_iter().flatten();
    let versions = [acked].into_iter().chain(uncertain.map(Option::as_ref));
    versions.fold(in_flight, |held, slot| {
        held & slot.map_or(SlotFilters::NONE, |slot| slot.filters)
    })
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
            let unsent = slots
                .pending
                .iter()
                .flat_map(|pending| &pending.upserts)
                .map(|name| &**name);
            let changing = unsent
                .chain(slots.in_flight.names())
                .filter(|name| slot::is_slot(name));
            let needed = changing.filter_map(|name| {
                let needed = snapshot.get(SLOTS, name)?.filters;
                (!needed.is_empty()).then(|| needed - held_filters(slots, name))
            });
            needed.fold(SlotFilters::NONE, |all, filters| all | filters) - self.slots.rejected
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
