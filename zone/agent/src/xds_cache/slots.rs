//! Keeps the saved [slots](torii_render::slot) and route tables consistent with what the zone sends.
//!
//! The zone orders its updates so that one Envoy never has a table without the filters that enforce it.
//! A file can also hold resources of an earlier Envoy, which that order does not cover. A saved resource
//! that may not fit a new one is therefore dropped. At a start from disk, a listener without its slot
//! answers 500, and one without its table 404.

use std::collections::BTreeMap;

use torii_proto::envoy::service::discovery::v3::Resource;
use torii_render::TypeUrl;
use torii_render::slot::{SlotFilters, is_slot};

use super::accepted::SavedResource;

type Saved = BTreeMap<String, SavedResource>;

/// Drops the saved slots that lack a filter which one of `tables` needs, and its saved version did not.
pub(super) fn drop_outdated_slots(tables: &[Resource], saved_tables: &Saved, slots: &mut Saved) {
    if slots.is_empty() {
        return;
    }
    let added = tables.iter().fold(SlotFilters::NONE, |all, table| {
        let saved = saved_tables.get(&table.name);
        all | (filters(TypeUrl::Route, table)
            - saved.map_or(SlotFilters::NONE, |saved| {
                filters(TypeUrl::Route, &saved.resource)
            }))
    });
    if !added.restricts() {
        return;
    }
    slots.retain(|name, slot| {
        !is_slot(name)
            || !((added & SlotFilters::of_slot(name))
                - filters(TypeUrl::ExtensionConfig, &slot.resource))
            .restricts()
    });
}

/// Drops the saved tables that need a filter which one of `slots` has lost since its saved version.
pub(super) fn drop_outdated_tables(slots: &[Resource], saved_slots: &Saved, tables: &mut Saved) {
    if tables.is_empty() {
        return;
    }
    let slots = slots.iter().filter(|slot| is_slot(&slot.name));
    let lost = slots.fold(SlotFilters::NONE, |all, slot| {
        // A slot that was dropped may have been filled.
        let saved = saved_slots.get(&slot.name);
        all | (saved.map_or_else(
            || SlotFilters::of_slot(&slot.name),
            |saved| filters(TypeUrl::ExtensionConfig, &saved.resource),
        ) - filters(TypeUrl::ExtensionConfig, slot))
    });
    if lost.restricts() {
        tables.retain(|_, table| !(filters(TypeUrl::Route, &table.resource) & lost).restricts());
    }
}

/// Returns the filters that a slot holds or a table configures. Decoding them works with any zone and
/// any saved file.
fn filters(type_url: TypeUrl, resource: &Resource) -> SlotFilters {
    let body = resource.resource.as_ref();
    body.map_or(SlotFilters::NONE, |any| {
        SlotFilters::decode(type_url, &any.value)
    })
}
