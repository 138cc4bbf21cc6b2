//! Tracks the zones in which each mesh is placed. Only those zones receive the keys that sign the
//! mesh's workload certificates. Pure: no I/O, clock or randomness.
//!
//! A zone reports its own proxies, so an attacker with a stolen zone token could claim to have any.
//! A placement therefore needs independent evidence: a dataplane token that the global control
//! plane issued for a proxy in the zone ([`attest`]), or an ExternalService written on the global
//! control plane that is reached through the zone's egress, which acts as a proxy of the mesh. If
//! there is only one mesh, it can be placed in any zone. A `--trusted-zone` needs no evidence.
//!
//! Placements are persisted, so that a proxy stopped for an upgrade can return while the global
//! control plane is unreachable.

use std::collections::BTreeSet;

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};

use torii_api::resources::system_change::remove;
use torii_api_types::status::{ProblemCode, ReportedProblem, Severity};
use torii_resource::kinds::{Dataplane, ExternalService, Mesh, Zone};
use torii_resource::meta::label;
use torii_resource::{Kind as _, Resource, ResourceKey, ZoneSelection, tags};
use torii_store::{Change, KeyPrecondition, Op, ResourceChange, View};

/// Kind of the placement records, which are keyed by mesh and zone. It is not in the kind registry,
/// so the records appear in backups and the audit log but not in any API.
///
/// The spec is empty while the zone has proxies of the mesh. Afterward, it holds the time at which
/// the last one was removed.
const PLACEMENT_KIND: &str = "MeshInZone";

/// How long a placement is kept after the mesh's last proxy leaves the zone.
const PLACEMENT_TTL: SignedDuration = SignedDuration::from_hours(24);

fn placement_key(mesh: &str, zone: &str) -> ResourceKey {
    ResourceKey::new(PLACEMENT_KIND, mesh, zone)
}

/// Returns whether `mesh` is placed in `zone`.
pub(super) fn is_placed(view: &View, mesh: &str, zone: &str) -> bool {
    view.get(&placement_key(mesh, zone)).is_some() || egresses_through(view, mesh, zone)
}

/// Returns whether the mesh has ExternalServices that are reachable only through the egress of
/// `zone`.
fn egresses_through(view: &View, mesh: &str, zone: &str) -> bool {
    let resource = view.get(&ResourceKey::of::<Mesh>("", mesh));
    let has_egress = resource.is_some_and(|mesh| uses_zone_egress(mesh));
    let mut externals = view.list_in(ExternalService::DESCRIPTOR.name, mesh);
    has_egress
        && externals.any(|resource| egress_zone(resource).as_deref() == Some(zone))
        && is_in_scope(view, mesh, zone)
}

fn uses_zone_egress(mesh: &Resource) -> bool {
    let routing = mesh.decode::<Mesh>().ok().and_then(|mesh| mesh.routing);
    routing.is_some_and(|routing| routing.zone_egress)
}

/// Returns the zone that an ExternalService is restricted to. Ignores ExternalServices that
/// originate from a zone.
fn egress_zone(external: &Resource) -> Option<String> {
    if external.label(label::ORIGIN) == Some("zone") {
        return None;
    }
    let tags = external.decode::<ExternalService>().ok()?.tags;
    tags.get(tags::ZONE).cloned()
}

/// Returns the keys of all placement records. A restore preserves them, so that running proxies
/// keep their keys.
pub(crate) fn placement_keys(view: &View) -> impl Iterator<Item = ResourceKey> {
    view.list(PLACEMENT_KIND).map(|record| record.key.clone())
}

/// Returns the mesh whose placement in `zone` a change may affect.
pub(super) fn affected_mesh<'a>(changed: &'a ResourceChange, zone: &str) -> Option<&'a str> {
    let key = &changed.key;
    let versions = [changed.before.as_deref(), changed.after.as_deref()];
    if key.kind.as_str() == Mesh::DESCRIPTOR.name {
        let [before, after] = versions.map(|resource| resource.is_some_and(uses_zone_egress));
        return (before != after).then_some(key.name.as_str());
    }
    let is_affected = match key.kind.as_str() {
        kind if kind == ExternalService::DESCRIPTOR.name => {
            let [before, after] = versions.map(|resource| {
                resource
                    .and_then(egress_zone)
                    .is_some_and(|resource| resource == zone)
            });
            before != after
        }
        PLACEMENT_KIND => key.name == zone && changed.before.is_some() != changed.after.is_some(),
        _ => false,
    };
    is_affected.then_some(key.mesh.as_str())
}

fn has_proxies(view: &View, mesh: &str, zone: &str) -> bool {
    let mut proxies = view.list_in(Dataplane::DESCRIPTOR.name, mesh);
    proxies.any(|proxy| proxy.label(label::ZONE) == Some(zone))
}

fn is_in_scope(view: &View, mesh: &str, zone: &str) -> bool {
    let mesh = view.get(&ResourceKey::of::<Mesh>("", mesh));
    mesh.is_some_and(|mesh| ZoneSelection::from_labels(&mesh.labels).contains(zone))
}

/// Returns the placement records to write together with a zone's Dataplanes of `meshes`.
///
/// A mesh gets a record if the zone is trusted, or if the mesh is already placed in the zone, names
/// the zone in its label, or is the only mesh. The record keeps the placement if the label is later
/// removed.
pub(super) fn place_for_dataplanes(
    view: &View,
    meshes: BTreeSet<String>,
    zone: &str,
    is_trusted: bool,
) -> Vec<Change> {
    let is_only = view.list(Mesh::DESCRIPTOR.name).nth(1).is_none();
    let is_scoped = |mesh: &str| {
        let mesh = view.get(&ResourceKey::of::<Mesh>("", mesh));
        mesh.is_some_and(|mesh| mesh.label(label::ZONES).is_some()) // `place` checks that the label includes this zone.
    };
    let eligible = meshes
        .into_iter()
        .filter(|mesh| is_trusted || is_only || is_scoped(mesh) || is_placed(view, mesh, zone));
    eligible
        .filter_map(|mesh| place(view, &mesh, zone))
        .collect()
}

/// Returns the record to write, if any, after a valid attestation for `mesh` in `zone`.
///
/// # Errors
/// Fails if the zone is outside the mesh's scope.
pub(super) fn attest(view: &View, mesh: &str, zone: &str) -> Result<Option<Change>, String> {
    if is_in_scope(view, mesh, zone) {
        Ok(place(view, mesh, zone))
    } else {
        Err(format!("zone {zone} is outside the scope of mesh {mesh}"))
    }
}

fn place(view: &View, mesh: &str, zone: &str) -> Option<Change> {
    let key = placement_key(mesh, zone);
    let existing = view.get(&key);
    let is_new = existing.is_none_or(|existing| !existing.spec.is_empty());
    let should_write = is_new && is_in_scope(view, mesh, zone);
    should_write.then(|| put(key, existing.map(|existing| &**existing), Bytes::new()))
}

fn put(key: ResourceKey, existing: Option<&Resource>, spec: Bytes) -> Change {
    Change {
        key,
        expect: existing.map_or(KeyPrecondition::Absent, |existing| {
            KeyPrecondition::Modified(existing.modified.revision)
        }),
        op: Op::Put {
            labels: [].into(),
            spec,
            created: None,
        },
    }
}

/// Returns the `(mesh, zone)` pairs that have Dataplanes.
fn dataplane_locations(view: &View) -> BTreeSet<(&str, &str)> {
    let proxies = view.list(Dataplane::DESCRIPTOR.name);
    let locations = proxies.filter_map(|proxy| Some((&*proxy.key.mesh, proxy.label(label::ZONE)?)));
    locations.collect()
}

/// Returns the `(mesh, zone)` pairs that have Dataplanes and are in scope, but have no placement.
pub(super) fn unplaced(view: &View) -> BTreeSet<(&str, &str)> {
    let mut locations = dataplane_locations(view);
    locations.retain(|(mesh, zone)| is_in_scope(view, mesh, zone) && !is_placed(view, mesh, zone));
    locations
}

/// Returns the notice for a mesh whose private keys are withheld from a zone that reports proxies
/// of it.
pub(super) fn unattested_problem(mesh: &str, zone: &str) -> ReportedProblem {
    ReportedProblem {
        severity: Severity::Warning,
        code: ProblemCode::SecretWithheld,
        resource: Some(ResourceKey::of::<Mesh>("", mesh)),
        reason: format!(
            "zone {zone} reports proxies of this mesh, but the mesh's private keys are withheld from it. To send them, list this zone and all other zones of the mesh in the Mesh's torii.io/zones label (on Kubernetes, an annotation), or start one proxy there with a token from the global control plane. If you expect no proxies there, the zone token may be compromised: revoke it with `torii tokens revoke`"
        ),
        ..ReportedProblem::default()
    }
}

/// Returns whether a change may end a placement, which is the case when it deletes a Dataplane or a
/// Mesh.
pub(crate) fn may_end_placement(changed: &ResourceChange) -> bool {
    let kind = changed.key.kind.as_str();
    changed.after.is_none() && (kind == Dataplane::DESCRIPTOR.name || kind == Mesh::DESCRIPTOR.name)
}

/// Returns the changes that bring the placement records up to date, and the time at which the next
/// placement expires.
///
/// Records when a mesh's last proxy left a zone, and deletes the placements that have expired or
/// whose Mesh or Zone is gone.
pub(crate) fn reconcile_placements(
    view: &View,
    now: Timestamp,
) -> (Vec<Change>, Option<Timestamp>) {
    let mut changes = Vec::new();
    let mut next_expiry = None;
    for existing in view.list(PLACEMENT_KIND) {
        let mesh = &existing.key.mesh;
        let zone = &existing.key.name;
        let idle_since = std::str::from_utf8(&existing.spec).unwrap_or_default();
        let idle_since: Option<Timestamp> = idle_since.parse().ok();
        let owners = [
            ResourceKey::of::<Mesh>("", mesh),
            ResourceKey::of::<Zone>("", zone),
        ];
        let change = if owners.iter().any(|key| view.get(key).is_none()) {
            Some(remove(existing))
        } else if has_proxies(view, mesh, zone) {
            idle_since.map(|_| put(existing.key.clone(), Some(existing), Bytes::new()))
        } else if let Some(expires) =
            idle_since.map(|idle_since| idle_since.saturating_add(PLACEMENT_TTL).unwrap_or(now))
        {
            if expires > now {
                next_expiry = next_expiry.into_iter().chain([expires]).min();
            }
            (expires <= now).then(|| remove(existing))
        } else {
            let idle_since = now.to_string();
            Some(put(existing.key.clone(), Some(existing), idle_since.into()))
        };
        changes.extend(change);
    }
    (changes, next_expiry)
}

#[cfg(test)]
mod tests;
