//! Rejects changes to the `torii.io/zones` label that remove a Mesh or Secret from a zone that
//! needs it or is disconnected.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;

use torii_api::resources::system_change::{copy, remove};
use torii_api::{PlannedWrite, Problem, ProjectedState, title};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::kinds::{Dataplane, Mesh, Zone, ZoneIngress};
use torii_resource::meta::label;
use torii_resource::namespace::is_producer_policy;
use torii_resource::registry::KINDS;
use torii_resource::secret_refs::{SecretConsumers, is_token_secret, referenced_by};
use torii_resource::{Kind as _, Resource, ResourceKey, Scope, Violations, ZoneSelection};
use torii_store::Change;

use crate::status::gossip::SharedStatus;

/// Validates a change to the zones of a Mesh.
///
/// # Errors
/// Fails if a zone that would lose the Mesh may still need it.
pub(super) fn validate_mesh(
    write: &PlannedWrite<'_>,
    shared: &SharedStatus,
) -> Result<(), Problem> {
    let mesh = &write.resource.key.name;
    validate_scope_change(write, shared, mesh, &[SecretConsumers::AllProxies])
}

/// Returns changes that withdraw the mesh's services advertised by zones outside its scope. A zone
/// may have advertised them before the Mesh or its label existed.
pub(super) fn withdraw_out_of_scope(write: &PlannedWrite<'_>) -> Vec<Change> {
    let mesh = &write.resource.key.name;
    let scope = ZoneSelection::from_labels(&write.resource.labels);
    let outside = |key: &ResourceKey| {
        let stored = write.after.stored(key)?;
        let zone = stored.label(label::ZONE)?;
        (!scope.contains(zone)).then_some(stored)
    };
    // A request can change an ingress only once, so each Mesh in a batch computes the same change,
    // covering all meshes.
    let is_in_scope = |other: &str, zone: &str| {
        if other == mesh {
            return scope.contains(zone);
        }
        let labels = write.after.labels(&ResourceKey::of::<Mesh>("", other));
        labels.is_none_or(|labels| ZoneSelection::from_labels(labels).contains(zone))
    };
    let ingresses = write
        .after
        .list_in(ZoneIngress::DESCRIPTOR.name, "")
        .into_keys()
        .filter_map(outside);
    let pruned = ingresses.filter_map(|stored| {
        let zone = stored.label(label::ZONE)?;
        let mut spec = stored.decode::<ZoneIngress>().ok()?;
        let services = &mut spec.available_services;
        let before = services.len();
        services.retain(|service| is_in_scope(&service.mesh, zone));
        if services.len() == before {
            return None;
        }
        let spec = spec.encode_to_vec().into();
        let updated = Resource {
            spec,
            ..stored.clone()
        };
        copy(updated, Some(stored))
    });
    let kinds = KINDS
        .iter()
        .map(|kind| &kind.descriptor)
        .filter(|kind| kind.scope == Scope::Mesh && kind.sync.consumed_by_zone);
    let forwarded = kinds.flat_map(|kind| {
        write
            .after
            .list_in(kind.name, mesh)
            .into_keys()
            .filter_map(outside)
            .filter(|stored| kind.sync.is_forwarded() || is_producer_policy(stored))
    });
    pruned.chain(forwarded.map(remove)).collect()
}

/// Validates a change to the zones of a Secret.
///
/// # Errors
/// Fails if a zone that would lose the Secret may still need it, or if every proxy in the mesh
/// needs it.
pub(super) fn validate_secret(
    write: &PlannedWrite<'_>,
    shared: &SharedStatus,
) -> Result<(), Problem> {
    if write.resource.label(label::ZONES).is_none() {
        return Ok(());
    }
    let ResourceKey { mesh, name, .. } = &write.resource.key;
    let consumers = secret_consumers(write.after, mesh, name);
    if is_token_secret(name) || consumers.contains(&SecretConsumers::AllProxies) {
        return Err(zones_label_problem([format!(
            "every proxy in mesh {mesh} needs this Secret. Label the Mesh instead"
        )]));
    }
    validate_scope_change(write, shared, mesh, &consumers)
}

fn validate_scope_change(
    write: &PlannedWrite<'_>,
    shared: &SharedStatus,
    mesh: &str,
    consumers: &[SecretConsumers],
) -> Result<(), Problem> {
    let Some(stored) = write.stored else {
        return Ok(());
    };
    let before = ZoneSelection::from_labels(&stored.labels);
    let requested = ZoneSelection::from_labels(&write.resource.labels);
    if before == requested || consumers.is_empty() {
        return Ok(());
    }
    let dependent_dataplanes = dependent_dataplanes(write.after, mesh, consumers);
    let registered = write
        .after
        .list_in(Zone::DESCRIPTOR.name, "")
        .into_keys()
        .map(|key| key.name.as_str());
    let zones: BTreeSet<&str> = registered
        .chain(dependent_dataplanes.keys().copied())
        .collect();
    let losing = zones
        .into_iter()
        .filter(|zone| before.contains(zone) && !requested.contains(zone));
    let reasons: Vec<String> = losing
        .filter_map(
            |zone| match dependent_dataplanes.get(zone).map(Vec::as_slice) {
                Some([first, others @ ..]) => Some(in_use_message(zone, first, others.len())),
                _ => (!is_connected(shared, zone)).then(|| disconnected_message(zone)),
            },
        )
        .collect();
    if reasons.is_empty() {
        Ok(())
    } else {
        Err(zones_label_problem(reasons))
    }
}

fn in_use_message(zone: &str, first: &str, others: usize) -> String {
    let others = match others {
        0 => String::new(),
        others => format!(" and {others} more"),
    };
    format!(
        "zone {zone} would lose this resource, which is needed there by Dataplane {first}{others}. Add the zone to the label, or stop the proxies first"
    )
}

fn disconnected_message(zone: &str) -> String {
    format!(
        "zone {zone} would lose this resource and is not connected, so its proxies cannot be checked. Add the zone to the label, wait for it to reconnect, or delete Zone {zone} if it is decommissioned"
    )
}

fn zones_label_problem(reasons: impl IntoIterator<Item = String>) -> Problem {
    let mut violations = Violations::new();
    for reason in reasons {
        violations.add(format!("labels[{:?}]", label::ZONES), reason);
    }
    Problem::invalid(title::PROCESS, violations)
}

fn is_connected(shared: &SharedStatus, zone: &str) -> bool {
    let reported = shared.zones(std::iter::once(zone));
    let mut reported = reported.iter();
    reported.any(|reported| reported.name == zone && reported.connected == Some(true))
}

/// Returns the groups of proxies that need the Secret in the projected state.
fn secret_consumers(after: &ProjectedState<'_>, mesh: &str, name: &str) -> Vec<SecretConsumers> {
    let from_mesh = ResourceKey::of::<Mesh>("", mesh);
    let from_mesh = after
        .get(&from_mesh)
        .map(|spec| referenced_by(&from_mesh, spec));
    let kinds = KINDS.iter().map(|kind| &kind.descriptor);
    let others = kinds
        .filter(|kind| kind.scope == Scope::Mesh)
        .flat_map(|kind| after.list_in(kind.name, mesh))
        .map(|(key, spec)| referenced_by(key, spec));
    let references = from_mesh.into_iter().chain(others);
    references
        .filter_map(|mut references| references.remove(name))
        .collect()
}

/// Returns the names of the mesh's Dataplanes that match `consumers`, by zone.
fn dependent_dataplanes<'a>(
    after: &ProjectedState<'a>,
    mesh: &str,
    consumers: &[SecretConsumers],
) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut dependent_dataplanes: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (key, spec) in after.list_in(Dataplane::DESCRIPTOR.name, mesh) {
        let zone = after
            .stored(key)
            .and_then(|stored| stored.label(label::ZONE));
        if let Some(zone) = zone
            && consumers
                .iter()
                .any(|consumers| is_consumer(consumers, spec))
        {
            dependent_dataplanes
                .entry(zone)
                .or_default()
                .push(key.name.as_str());
        }
    }
    dependent_dataplanes
}

fn is_consumer(consumers: &SecretConsumers, dataplane: &[u8]) -> bool {
    let SecretConsumers::Gateways(_) = consumers else {
        return true;
    };
    // A Dataplane that cannot be decoded serves no traffic.
    let dataplane = kuma::Dataplane::decode(dataplane).unwrap_or_default();
    let gateway = dataplane
        .networking
        .and_then(|networking| networking.gateway);
    gateway.is_some_and(|gateway| consumers.has_gateway(&gateway.tags))
}

#[cfg(test)]
mod tests;
