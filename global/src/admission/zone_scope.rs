//! A mesh, or a Secret, is not taken from zones where proxies need it, nor from those of which nobody can tell.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;

use torii_api::resources::system_change::{copy, remove};
use torii_api::{PlannedWrite, Problem, ProjectedState, title};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::kinds::{Dataplane, Mesh, Zone, ZoneIngress};
use torii_resource::meta::label;
use torii_resource::registry::KINDS;
use torii_resource::secret_refs::{SecretConsumers, is_of_tokens, named_by};
use torii_resource::{Kind as _, Resource, ResourceKey, Scope, Violations, ZoneSelection};
use torii_store::Change;

use crate::status::gossip::SharedStatus;

/// Judges for which zones a Mesh is.
///
/// # Errors
/// When a zone that had it may need it.
pub(super) fn of_mesh(write: &PlannedWrite<'_>, shared: &SharedStatus) -> Result<(), Problem> {
    let mesh = &write.resource.key.name;
    judge(write, shared, mesh, &[SecretConsumers::Everyone])
}

/// Takes back what zones offer of a mesh that is not for them: they may have told of it before there was the mesh, or its label.
pub(super) fn taken_back(write: &PlannedWrite<'_>) -> Vec<Change> {
    let mesh = &write.resource.key.name;
    let audience = ZoneSelection::of(&write.resource.labels);
    let outside = |key: &ResourceKey| {
        let stored = write.after.stored(key)?;
        let zone = stored.label(label::ZONE)?;
        (!audience.has(zone)).then_some(stored)
    };
    // Of several that are written at once each takes back all: there is one change of an ingress.
    let is_open = |other: &str, zone: &str| {
        if other == mesh {
            return audience.has(zone);
        }
        let labels = write.after.labels(&ResourceKey::of::<Mesh>("", other));
        labels.is_none_or(|labels| ZoneSelection::of(labels).has(zone))
    };
    let ingresses = write.after.list_in(ZoneIngress::DESCRIPTOR.name, "");
    let ingresses = ingresses.into_keys().filter_map(outside);
    let emptied = ingresses.filter_map(|stored| {
        let zone = stored.label(label::ZONE)?;
        let mut spec = stored.decode::<ZoneIngress>().ok()?;
        let offers = &mut spec.available_services;
        let before = offers.len();
        offers.retain(|it| is_open(&it.mesh, zone));
        if offers.len() == before {
            return None;
        }
        let spec = spec.encode_to_vec().into();
        let news = Resource {
            spec,
            ..stored.clone()
        };
        copy(news, Some(stored))
    });
    let kinds = KINDS.iter().map(|kind| &kind.descriptor);
    let forwarded = kinds.filter(|kind| kind.scope == Scope::Mesh && kind.sync.is_forwarded());
    let offers = forwarded.flat_map(|kind| write.after.list_in(kind.name, mesh).into_keys());
    emptied
        .chain(offers.filter_map(outside).map(remove))
        .collect()
}

/// The same of a Secret.
///
/// # Errors
/// When a zone that had it may need it, or when no proxy of its mesh can be without it.
pub(super) fn of_secret(write: &PlannedWrite<'_>, shared: &SharedStatus) -> Result<(), Problem> {
    if write.resource.label(label::ZONES).is_none() {
        return Ok(());
    }
    let ResourceKey { mesh, name, .. } = &write.resource.key;
    let users = users(write.after, mesh, name);
    if is_of_tokens(name) || users.contains(&SecretConsumers::Everyone) {
        return Err(refusal([format!(
            "every proxy of mesh {mesh} needs this Secret: label the Mesh instead"
        )]));
    }
    judge(write, shared, mesh, &users)
}

fn judge(
    write: &PlannedWrite<'_>,
    shared: &SharedStatus,
    mesh: &str,
    users: &[SecretConsumers],
) -> Result<(), Problem> {
    let Some(stored) = write.stored else {
        return Ok(());
    };
    let before = ZoneSelection::of(&stored.labels);
    let now = ZoneSelection::of(&write.resource.labels);
    if before == now || users.is_empty() {
        return Ok(());
    }
    let needing = needing(write.after, mesh, users);
    let known = write.after.list_in(Zone::DESCRIPTOR.name, "");
    let known = known.into_keys().map(|key| key.name.as_str());
    let zones: BTreeSet<&str> = known.chain(needing.keys().copied()).collect();
    let losing = zones
        .into_iter()
        .filter(|zone| before.has(zone) && !now.has(zone));
    let reasons: Vec<String> = losing
        .filter_map(|zone| match needing.get(zone).map(Vec::as_slice) {
            Some([first, others @ ..]) => Some(in_use(zone, first, others.len())),
            _ => (!is_connected(shared, zone)).then(|| unknown(zone)),
        })
        .collect();
    if reasons.is_empty() {
        Ok(())
    } else {
        Err(refusal(reasons))
    }
}

fn in_use(zone: &str, first: &str, others: usize) -> String {
    let others = match others {
        0 => String::new(),
        others => format!(" and {others} more"),
    };
    format!(
        "zone {zone} would lose it, and Dataplane {first}{others} there would fail: name the zone, or stop them first"
    )
}

fn unknown(zone: &str) -> String {
    format!(
        "zone {zone} would lose it and is not connected, so that nobody can tell who needs it there: name the zone, wait until it \
         is back, or delete Zone {zone} if it is gone for good"
    )
}

fn refusal(reasons: impl IntoIterator<Item = String>) -> Problem {
    let mut violations = Violations::new();
    for reason in reasons {
        violations.add(format!("labels[{:?}]", label::ZONES), reason);
    }
    Problem::invalid(title::PROCESS, violations)
}

fn is_connected(shared: &SharedStatus, zone: &str) -> bool {
    let told = shared.zones(std::iter::once(zone));
    let mut told = told.iter();
    told.any(|told| told.name == zone && told.connected == Some(true))
}

/// Proxies that need a Secret for the sake of what there will be.
fn users(after: &ProjectedState<'_>, mesh: &str, name: &str) -> Vec<SecretConsumers> {
    let own = ResourceKey::of::<Mesh>("", mesh);
    let own = after.get(&own).map(|spec| named_by(&own, spec));
    let kinds = KINDS.iter().map(|kind| &kind.descriptor);
    let others = kinds
        .filter(|kind| kind.scope == Scope::Mesh)
        .flat_map(|kind| after.list_in(kind.name, mesh))
        .map(|(key, spec)| named_by(key, spec));
    let named = own.into_iter().chain(others);
    named.filter_map(|mut named| named.remove(name)).collect()
}

/// The Dataplanes of the mesh that are among the users, by zone.
fn needing<'a>(
    after: &ProjectedState<'a>,
    mesh: &str,
    users: &[SecretConsumers],
) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut needing: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (key, spec) in after.list_in(Dataplane::DESCRIPTOR.name, mesh) {
        let zone = after
            .stored(key)
            .and_then(|stored| stored.label(label::ZONE));
        if let Some(zone) = zone.filter(|_| users.iter().any(|users| has(users, spec))) {
            needing.entry(zone).or_default().push(key.name.as_str());
        }
    }
    needing
}

fn has(users: &SecretConsumers, dataplane: &[u8]) -> bool {
    let SecretConsumers::Gateways(_) = users else {
        return true;
    };
    // One that cannot be read serves nothing.
    let dataplane = kuma::Dataplane::decode(dataplane).unwrap_or_default();
    let gateway = dataplane
        .networking
        .and_then(|networking| networking.gateway);
    gateway.is_some_and(|gateway| users.has_gateway(&gateway.tags))
}

#[cfg(test)]
mod tests;
