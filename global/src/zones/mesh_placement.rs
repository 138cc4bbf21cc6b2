//! In which zones a mesh is at home: where somebody who may say so wants proxies of it. Only these get the keys that sign for them.
//! PURE.
//!
//! A zone tells which proxies it has, and whoever has stolen its token can tell anything. So a mesh comes to a zone by the word of
//! somebody else: a token that the global has made for one of its proxies ([`vouched`]), or an ExternalService that is written here
//! and reached through the egress of that zone, which is a proxy of the mesh. Where there is one mesh alone, that is what every zone
//! is for.
//!
//! It is remembered: a proxy that is stopped for an upgrade must be able to come back while the global is away.

use std::collections::BTreeSet;

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};

use torii_api::resources::system_change::remove;
use torii_api_types::status::{ReportedProblem, Severity};
use torii_resource::kinds::{Dataplane, ExternalService, Mesh, Zone};
use torii_resource::meta::label;
use torii_resource::{Kind as _, Resource, ResourceKey, ZoneSelection, tags};
use torii_store::{Change, KeyPrecondition, Op, ResourceChange, View};

use crate::cluster::cluster_id;

/// Kind of the records, named by mesh and zone. The registry does not know it: they are in backups and in the audit like all
/// others, and no way out shows them. The spec of one is empty as long as there are proxies, and then says when the last one went.
const KIND: &str = "MeshInZone";

/// Kind of the one record that says that the others are complete. Before there is one, of a global of an earlier build, a mesh is at
/// home wherever it has proxies.
const COMPLETE: &str = "MeshesInZones";

/// Time for which a mesh stays at home in a zone without proxies of it.
const KEPT: SignedDuration = SignedDuration::from_hours(24);

fn record(mesh: &str, zone: &str) -> ResourceKey {
    ResourceKey::new(KIND, mesh, zone)
}

fn complete() -> ResourceKey {
    ResourceKey::new(COMPLETE, "", "complete")
}

/// Returns the record that a cluster begins with.
pub(crate) fn founded() -> Change {
    put(complete(), None, Bytes::new())
}

/// Whether a mesh is at home in a zone.
pub(super) fn is_home(view: &View, mesh: &str, zone: &str) -> bool {
    let is_earlier = || view.get(&complete()).is_none();
    view.get(&record(mesh, zone)).is_some()
        || is_earlier() && is_inhabited(view, mesh, zone)
        || leaves_through(view, mesh, zone)
}

/// Whether a mesh has ExternalServices that the egress of this zone alone leads to.
fn leaves_through(view: &View, mesh: &str, zone: &str) -> bool {
    let resource = view.get(&ResourceKey::of::<Mesh>("", mesh));
    let has_egress = resource.is_some_and(|mesh| wants_egress(mesh));
    let mut externals = view.list_in(ExternalService::DESCRIPTOR.name, mesh);
    has_egress
        && externals.any(|one| way_out(one).as_deref() == Some(zone))
        && is_for(view, mesh, zone)
}

fn wants_egress(mesh: &Resource) -> bool {
    let routing = mesh.decode::<Mesh>().ok().and_then(|mesh| mesh.routing);
    routing.is_some_and(|routing| routing.zone_egress)
}

/// The one zone that an ExternalService is reached from, by the word of somebody who writes here.
fn way_out(external: &Resource) -> Option<String> {
    if external.label(label::ORIGIN) == Some("zone") {
        return None;
    }
    let tags = external.decode::<ExternalService>().ok()?.tags;
    tags.get(tags::ZONE).cloned()
}

/// Returns the keys of all records: a backup of before must not take keys from proxies that run. Whether the records are
/// complete is for the backup to say: one of an earlier build has none, and its proxies need their keys as well.
pub(crate) fn at_home(view: &View) -> impl Iterator<Item = ResourceKey> {
    view.list(KIND).map(|record| record.key.clone())
}

/// Whether a change makes a mesh at home in a zone, or ends that; says which mesh.
pub(super) fn concerns<'a>(changed: &'a ResourceChange, zone: &str) -> Option<&'a str> {
    let key = &changed.key;
    let of_zone = |resource: &Resource| resource.label(label::ZONE) == Some(zone);
    let both = [changed.before.as_deref(), changed.after.as_deref()];
    if key.kind.as_str() == Mesh::DESCRIPTOR.name {
        let [before, after] = both.map(|one| one.is_some_and(wants_egress));
        return (before != after).then_some(key.name.as_str());
    }
    let concerns = match key.kind.as_str() {
        kind if kind == ExternalService::DESCRIPTOR.name => {
            let [before, after] =
                both.map(|one| one.and_then(way_out).is_some_and(|one| one == zone));
            before != after
        }
        KIND => key.name == zone && changed.before.is_some() != changed.after.is_some(),
        kind if kind == Dataplane::DESCRIPTOR.name => {
            changed.before.is_none() && changed.after.as_deref().is_some_and(of_zone)
        }
        _ => false,
    };
    concerns.then_some(key.mesh.as_str())
}

fn is_inhabited(view: &View, mesh: &str, zone: &str) -> bool {
    let mut proxies = view.list_in(Dataplane::DESCRIPTOR.name, mesh);
    proxies.any(|proxy| proxy.label(label::ZONE) == Some(zone))
}

fn is_for(view: &View, mesh: &str, zone: &str) -> bool {
    let mesh = view.get(&ResourceKey::of::<Mesh>("", mesh));
    mesh.is_some_and(|mesh| ZoneSelection::of(&mesh.labels).has(zone))
}

/// The records that are to be written with Dataplanes that a zone sends: those of their meshes that are at home there, name the
/// zone, or are the only one that there is. So a mesh stays when its label is taken off.
pub(super) fn settled(view: &View, meshes: BTreeSet<String>, zone: &str) -> Vec<Change> {
    let is_only = view.list(Mesh::DESCRIPTOR.name).nth(1).is_none();
    let is_named = |mesh: &str| {
        let mesh = view.get(&ResourceKey::of::<Mesh>("", mesh));
        mesh.is_some_and(|mesh| mesh.label(label::ZONES).is_some()) // `settle` asks whether it is for this one.
    };
    let meshes = meshes.into_iter();
    let open = meshes.filter(|mesh| is_only || is_named(mesh) || is_home(view, mesh, zone));
    open.filter_map(|mesh| settle(view, &mesh, zone)).collect()
}

/// The record that is to be written when somebody who may say so wants proxies of a mesh in a zone.
///
/// # Errors
/// When the mesh is for other zones.
pub(super) fn vouched(view: &View, mesh: &str, zone: &str) -> Result<Option<Change>, String> {
    if is_for(view, mesh, zone) {
        Ok(settle(view, mesh, zone))
    } else {
        Err(format!("mesh {mesh} is not for zone {zone}"))
    }
}

fn settle(view: &View, mesh: &str, zone: &str) -> Option<Change> {
    let key = record(mesh, zone);
    let known = view.get(&key);
    let is_new = known.is_none_or(|known| !known.spec.is_empty());
    let settles = is_new && is_for(view, mesh, zone);
    settles.then(|| put(key, known.map(|known| &**known), Bytes::new()))
}

fn put(key: ResourceKey, known: Option<&Resource>, spec: Bytes) -> Change {
    Change {
        key,
        expect: known.map_or(KeyPrecondition::Absent, |known| {
            KeyPrecondition::Modified(known.modified.revision)
        }),
        op: Op::Put {
            labels: [].into(),
            spec,
            created: None,
        },
    }
}

/// Meshes with their zones, as the Dataplanes say.
fn places(view: &View) -> BTreeSet<(&str, &str)> {
    let proxies = view.list(Dataplane::DESCRIPTOR.name);
    let places = proxies.filter_map(|proxy| Some((&*proxy.key.mesh, proxy.label(label::ZONE)?)));
    places.collect()
}

/// Meshes with proxies in zones where they are not at home, each with its zone.
pub(super) fn strangers(view: &View) -> BTreeSet<(&str, &str)> {
    let mut places = places(view);
    places.retain(|(mesh, zone)| is_for(view, mesh, zone) && !is_home(view, mesh, zone));
    places
}

/// Returns what an operator should know of such a mesh when it has private keys.
pub(super) fn unvouched(mesh: &str, zone: &str) -> ReportedProblem {
    ReportedProblem {
        severity: Severity::Notice,
        resource: ResourceKey::of::<Mesh>("", mesh).to_string(),
        reason: format!(
            "zone {zone} says that it has proxies of it, and gets its private keys when one of them connects with a token that was made \
             here: `torii generate dataplane-token`. If nobody wants proxies of it there, somebody may have the zone's token: `torii \
             tokens revoke`"
        ),
        ..ReportedProblem::default()
    }
}

/// Whether a change can be the end of a mesh in a zone, or the beginning of the records.
pub(crate) fn may_end_with(changed: &ResourceChange) -> bool {
    let kind = changed.key.kind.as_str();
    changed.after.is_none() && (kind == Dataplane::DESCRIPTOR.name || kind == Mesh::DESCRIPTOR.name)
}

/// Brings the records up to the state: notes where the last proxy of a mesh has gone, and forgets where that was long ago. Also
/// says when there is more to forget.
pub(crate) fn upkeep(view: &View, now: Timestamp) -> (Vec<Change>, Option<Timestamp>) {
    let (mut changes, mut again) = (completed(view), None);
    for known in view.list(KIND) {
        let (mesh, zone) = (&known.key.mesh, &known.key.name);
        let left = std::str::from_utf8(&known.spec).unwrap_or_default();
        let left: Option<Timestamp> = left.parse().ok();
        let both = [
            ResourceKey::of::<Mesh>("", mesh),
            ResourceKey::of::<Zone>("", zone),
        ];
        let change = if both.iter().any(|key| view.get(key).is_none()) {
            Some(remove(known))
        } else if is_inhabited(view, mesh, zone) {
            left.map(|_| put(known.key.clone(), Some(known), Bytes::new()))
        } else if let Some(end) = left.map(|left| left.saturating_add(KEPT).unwrap_or(now)) {
            if end > now {
                again = again.into_iter().chain([end]).min();
            }
            (end <= now).then(|| remove(known))
        } else {
            let left = now.to_string();
            Some(put(known.key.clone(), Some(known), left.into()))
        };
        changes.extend(change);
    }
    (changes, again)
}

/// The records of a global of an earlier build: what has been at home stays so.
fn completed(view: &View) -> Vec<Change> {
    // The first start brings the record.
    if view.get(&complete()).is_some() || cluster_id(view).is_none() {
        return Vec::new();
    }
    let unknown = places(view).into_iter();
    let unknown = unknown.filter(|(mesh, zone)| view.get(&record(mesh, zone)).is_none());
    let records = unknown.filter_map(|(mesh, zone)| settle(view, mesh, zone));
    records.chain([founded()]).collect()
}

#[cfg(test)]
mod tests;
