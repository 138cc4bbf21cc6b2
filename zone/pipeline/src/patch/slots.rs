//! Keeps the edge policies in force whatever the patches do, because Envoy silently ignores the route
//! configuration of a filter that is missing. It looks only at the result, so it covers every kind of
//! patch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_ir::{DiagnosticLocation, Diagnostics, Source};
use torii_proto::envoy::config::route::v3::RouteConfiguration;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use torii_render::filters::slot_filters;
use torii_render::slot::{self, SlotFilters};
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

use crate::patch::ResourceOrigins;
use crate::patch::edit::{PatchMatch, SnapshotEditor, decode, for_each_manager};
use crate::patch::effect::Effect;

/// Puts back the slots that the patches from `source` removed or changed, and closes the routes whose
/// policies they removed. An empty slot is put back too, without a report, because adding it with the
/// first policy would leave the open connections without it.
pub(super) fn keep_enforced(
    generated: &XdsSnapshot,
    patched: &mut XdsSnapshot,
    origins: &mut ResourceOrigins,
    source: &Source,
    report: &mut Diagnostics,
) {
    let slots: Vec<_> = generated
        .of_type(TypeUrl::ExtensionConfig)
        .filter(|slot| slot::is_slot(&slot.name))
        .collect();
    if slots.is_empty() {
        return;
    }
    let location = DiagnosticLocation {
        xds_name: "all resources",
        resource: &source.resource.key(),
    };
    let mut restored = BTreeSet::new();
    let listeners: Vec<_> = patched
        .changed_since(TypeUrl::Listener, generated)
        .cloned()
        .collect();
    let mut edit = SnapshotEditor::new(patched, origins);
    for name in &listeners {
        let changed = edit.changed_listeners(PatchMatch { origin: "", name }, |listener| {
            for_each_manager(listener, |manager| {
                let slots = restore_filters(manager, generated);
                let effect = Effect::from_changed(!slots.is_empty());
                restored.extend(slots);
                Ok(effect)
            })
        });
        if let Err(cause) = changed.and_then(|(_, bodies)| edit.replace(TypeUrl::Listener, bodies))
        {
            report.error(
                location,
                &*source.field,
                format!("the edge policies of listener {name} may not be enforced: {cause}"),
            );
        }
    }
    for slot in slots {
        let is_changed = patched
            .get(TypeUrl::ExtensionConfig, &slot.name)
            .is_none_or(|now| now.version != slot.version);
        let is_used = |listener: &Arc<XdsResource>| {
            listener.extensions.iter().any(|name| **name == *slot.name)
        };
        if is_changed && patched.of_type(TypeUrl::Listener).any(is_used) {
            patched.upsert(TypeUrl::ExtensionConfig, slot.clone());
            restored.insert(slot.name.clone());
        }
        if restored.contains(&slot.name) && !slot.filters.is_empty() {
            let reason = format!(
                "cannot remove or change the HTTP filter {}, which enforces the edge policies: delete those instead, or narrow the 'match'",
                slot.name
            );
            report.note(location, &*source.field, reason);
        }
    }
    for table in generated.of_type(TypeUrl::Route) {
        let now = patched.get(TypeUrl::Route, &table.name);
        if now.is_some_and(|now| now.version != table.version && drops_policies(table, now))
            && let Some(closed) = slot::close_protected_routes(table, SlotFilters::ALL)
        {
            let reason = format!(
                "removes edge policies from route table {}, so its protected routes answer 500: add to typedPerFilterConfig and metadata instead of replacing them",
                table.name
            );
            report.error(location, &*source.field, reason);
            patched.insert(TypeUrl::Route, closed);
        }
    }
}

/// Gives a manager that uses a generated route table its slots again, in their order. Returns their names
/// if any was missing, changed or moved.
fn restore_filters(manager: &mut HttpConnectionManager, generated: &XdsSnapshot) -> Vec<String> {
    let Some(RouteSpecifier::Rds(rds)) = &manager.route_specifier else {
        return Vec::new();
    };
    let mut slots = slot_filters(&rds.route_config_name);
    slots.retain(|slot| {
        generated
            .get(TypeUrl::ExtensionConfig, &slot.name)
            .is_some()
    });
    let names: Vec<_> = slots.iter().map(|slot| slot.name.clone()).collect();
    if manager
        .http_filters
        .iter()
        .filter(|slot| names.contains(&slot.name))
        .eq(&slots)
    {
        return Vec::new();
    }
    manager
        .http_filters
        .retain(|other| !names.contains(&other.name));
    manager.http_filters.splice(..0, slots);
    names
}

/// Returns whether a virtual host or route is still there, but without a filter of the slot.
fn drops_policies(before: &XdsResource, after: &XdsResource) -> bool {
    if !before.filters.restricts() {
        return false;
    }
    let before = configured_filters(before);
    let after = configured_filters(after);
    after.iter().any(|(place, versions)| {
        before.get(place).is_some_and(|generated| {
            versions
                .iter()
                .any(|now| !generated.iter().any(|had| had.is_subset(now)))
        })
    })
}

/// The name of a virtual host, and that of a route in it. Several routes can have the same name.
type Place = (String, Option<String>);

/// Returns the names of the slots' filters that each virtual host and route configures, and the markers
/// by which a route selects values of its host.
fn configured_filters(table: &XdsResource) -> BTreeMap<Place, Vec<BTreeSet<String>>> {
    let mut found: BTreeMap<Place, Vec<_>> = BTreeMap::new();
    for host in decode::<RouteConfiguration>(&table.body)
        .unwrap_or_default()
        .virtual_hosts
    {
        let routes = host.routes.into_iter().map(|route| {
            (
                Some(route.name),
                route.typed_per_filter_config,
                route.metadata,
            )
        });
        for (route, configs, metadata) in routes.chain([(None, host.typed_per_filter_config, None)])
        {
            let mut names: BTreeSet<_> = configs.into_keys().collect();
            for (filter, marker) in metadata.unwrap_or_default().filter_metadata {
                names.extend(marker.fields.keys().map(|key| format!("{filter}/{key}")));
            }
            names.retain(|name| slot::is_own_name(name));
            found
                .entry((host.name.clone(), route))
                .or_default()
                .push(names);
        }
    }
    found
}
