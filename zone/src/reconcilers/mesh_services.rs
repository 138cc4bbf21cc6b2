//! Generates the zone's MeshServices, and keeps the `state` and `identities` of all of them up to
//! date (targetref §5.1). Also creates the zone's default HostnameGenerators.

mod generate;
mod index;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use jiff::{SignedDuration, Timestamp};
use serde_json::{Map, Value};

use torii_api::resources::{default_generators, system_change};
use torii_reconcile::{BlockedReason, ReconcilePlan, Reconciler};
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::{Dataplane, KubernetesService, Mesh, MeshService};
use torii_resource::labels::{MANAGED_BY_GENERATOR, MANAGED_BY_KUBERNETES};
use torii_resource::meta::label;
use torii_resource::namespace::decode_mesh_service;
use torii_resource::{Kind as _, Mode, Resource, ResourceKey};
use torii_store::{Change, ResourceChange, View};

use crate::storage::replica;
use index::ServiceSources;

/// How long a MeshService outlives its last inbound, as in Kuma. Its name and policies stay in
/// place while all instances are replaced.
const GRACE_PERIOD: SignedDuration = SignedDuration::from_hours(1);
/// Minimum time between the last write and the deletion of the MeshService of a Kubernetes Service.
/// A zone that lost its disk gets its MeshServices back before `torii-kube` reports the Services.
const KUBERNETES_GRACE_PERIOD: SignedDuration = SignedDuration::from_mins(1);
/// Maximum number of changes per proposal.
const MAX_CHANGES: usize = 1_000;

/// Writes the MeshServices of the zone. The work is proportional to the Dataplanes of the services
/// that a change affects.
#[derive(Debug)]
pub(crate) struct MeshServiceReconciler {
    zone: String,
    state: Mutex<GeneratorState>,
}

#[derive(Debug, Default)]
struct GeneratorState {
    /// The view that `meshes` reflects.
    last_view: Option<View>,
    /// Only the meshes that generate or have MeshServices.
    meshes: BTreeMap<String, ServiceSources>,
    /// When each generated service without a source is deleted.
    expiries: BTreeMap<ResourceKey, Timestamp>,
    /// Why a service does not have the ports of all its Dataplanes.
    conflicts: BTreeMap<ResourceKey, String>,
}

impl MeshServiceReconciler {
    pub(crate) fn new(zone: &str) -> Self {
        Self {
            zone: zone.to_owned(),
            state: Mutex::default(),
        }
    }
}

impl Reconciler for MeshServiceReconciler {
    const NAME: &'static str = "mesh-services";

    fn is_triggered_by(&self, changed: &ResourceChange) -> bool {
        const KINDS: [&str; 4] = [
            Dataplane::DESCRIPTOR.name,
            KubernetesService::DESCRIPTOR.name,
            Mesh::DESCRIPTOR.name,
            MeshService::DESCRIPTOR.name,
        ];
        KINDS.contains(&changed.key.kind.as_str()) || default_generators::is_new_service(changed)
    }

    fn reconcile(&self, view: &View, now: Timestamp) -> ReconcilePlan {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.update(view);
        let mode = Mode::Zone(self.zone.clone());
        let mut proposal = default_generators::create(view, &mode).unwrap_or_default();
        proposal.changes.extend(state.plan(view, &self.zone, now));
        let blocked = state.conflicts.iter().map(|(key, reason)| BlockedReason {
            resource: Some(key.clone()),
            reason: reason.clone(),
        });
        ReconcilePlan {
            proposal,
            requeue_at: state.expiries.values().min().copied(),
            blocked: blocked.collect(),
        }
    }
}

impl GeneratorState {
    /// Applies the changes since the previous view.
    fn update(&mut self, view: &View) {
        let before = self.last_view.replace(view.clone());
        let changed = before
            .as_ref()
            .and_then(|before| view.changed_since(before));
        let Some((before, changed)) = before.as_ref().zip(changed) else {
            *self = Self::default();
            self.last_view = Some(view.clone());
            let meshes = view.list(Mesh::DESCRIPTOR.name).map(|mesh| &mesh.key.name);
            let services = view
                .list(MeshService::DESCRIPTOR.name)
                .filter(|service| !replica::is_from_global(service));
            for mesh in meshes
                .filter(|mesh| generates(view, mesh))
                .chain(services.map(|service| &service.key.mesh))
            {
                self.track(view, mesh);
            }
            return;
        };
        for key in changed {
            let [before, after] = [before, view].map(|view| view.get(key).map(|found| &**found));
            match key.kind.as_str() {
                kind if kind == KubernetesService::DESCRIPTOR.name => {
                    for sources in self.meshes.values_mut() {
                        sources.put_kubernetes_service(before, after);
                    }
                }
                kind if kind == Dataplane::DESCRIPTOR.name => {
                    if let Some(sources) = self.meshes.get_mut(&key.mesh) {
                        sources.put_dataplane(&key.name, after);
                    }
                }
                kind if kind == MeshService::DESCRIPTOR.name => {
                    let mut versions = before.iter().chain(&after);
                    if !versions.all(|service| replica::is_from_global(service)) {
                        self.track(view, &key.mesh).invalidate(&key.name);
                    }
                }
                kind if kind == Mesh::DESCRIPTOR.name => {
                    let was_tracked = self.meshes.remove(&key.name).is_some();
                    if was_tracked || generates(view, &key.name) {
                        self.expiries.retain(|service, _| service.mesh != key.name);
                        self.conflicts.retain(|service, _| service.mesh != key.name);
                        self.track(view, &key.name);
                    }
                }
                _ => {}
            }
        }
    }

    fn track(&mut self, view: &View, mesh: &str) -> &mut ServiceSources {
        let sources = self.meshes.entry(mesh.to_owned());
        sources.or_insert_with(|| ServiceSources::new(view, mesh, generates(view, mesh)))
    }

    /// Returns the changes to the stale services. A service stays stale until its change is
    /// committed.
    fn plan(&mut self, view: &View, zone: &str, now: Timestamp) -> Vec<Change> {
        for (key, _) in self.expiries.iter().filter(|(_, time)| **time <= now) {
            if let Some(sources) = self.meshes.get_mut(&key.mesh) {
                sources.invalidate(&key.name);
            }
        }
        let mut changes = Vec::new();
        for (mesh, sources) in &mut self.meshes {
            for name in sources.take_stale() {
                if changes.len() == MAX_CHANGES {
                    sources.invalidate(&name);
                    continue;
                }
                let key = ResourceKey::new(MeshService::DESCRIPTOR.name, mesh, &name);
                let stored = view.get(&key).map(|stored| &**stored);
                let planned = plan_service(sources, &key, stored, zone, now);
                self.expiries.remove(&key);
                self.expiries
                    .extend(planned.expiry.map(|time| (key.clone(), time)));
                self.conflicts.remove(&key);
                self.conflicts
                    .extend(planned.conflict.map(|reason| (key, reason)));
                if let Some(change) = planned.change {
                    sources.invalidate(&name);
                    changes.push(change);
                }
            }
        }
        changes
    }
}

/// Returns whether `meshServices.mode` enables generated MeshServices.
fn generates(view: &View, mesh: &str) -> bool {
    let mesh = view.get(&ResourceKey::of::<Mesh>("", mesh));
    mesh.is_some_and(|mesh| Mesh::generates_services(mesh))
}

#[derive(Default)]
struct ServicePlan {
    change: Option<Change>,
    expiry: Option<Timestamp>,
    conflict: Option<String>,
}

fn plan_service(
    sources: &mut ServiceSources,
    key: &ResourceKey,
    stored: Option<&Resource>,
    zone: &str,
    now: Timestamp,
) -> ServicePlan {
    let mut plan = ServicePlan::default();
    let grace_period = match stored.and_then(|stored| stored.label(label::MANAGED_BY)) {
        Some(MANAGED_BY_GENERATOR) => Some(GRACE_PERIOD),
        Some(MANAGED_BY_KUBERNETES) => Some(KUBERNETES_GRACE_PERIOD),
        _ => None,
    };
    sources.unwatch(&key.name);
    if stored.is_some_and(replica::is_from_global) {
        return plan;
    }
    // A service that a user wrote takes precedence over a generated one.
    let generated = (stored.is_none() || grace_period.is_some())
        .then(|| generate::service(sources, key, stored, zone, &mut plan.conflict))
        .flatten();
    let grace_period = if generated.is_none() {
        grace_period
    } else {
        None
    };
    let Some(mut desired) = generated.or_else(|| stored.cloned()) else {
        return plan;
    };
    // A service that was restored, or written by an older version, lacks the label.
    let name = desired.display_name().to_owned();
    desired.labels.insert(label::DISPLAY_NAME, name);
    let parse = |spec: &[u8]| serde_json::from_slice::<Map<String, Value>>(spec).ok();
    if let (Ok(spec), Some(mut fields)) = (decode_mesh_service(&desired), parse(&desired.spec)) {
        sources.watch(&key.name, &spec).write_to(&mut fields);
        sources
            .connection(&key.name, &spec)
            .write_to(&mut desired.labels);
        desired.spec = match stored {
            Some(stored) if parse(&stored.spec).as_ref() == Some(&fields) => stored.spec.clone(),
            _ => Value::Object(fields).to_string().into(),
        };
    }
    plan.change = system_change::copy(desired, stored);
    if let (Some(stored), Some(grace_period)) = (stored, grace_period) {
        // Losing the last inbound changes `identities`, and that write starts the grace period.
        let expiry = stored.modified.time + grace_period;
        if !sources.generates() || plan.change.is_none() && expiry <= now {
            plan.change = Some(system_change::remove(stored));
        } else if plan.change.is_none() {
            plan.expiry = Some(expiry);
        }
    }
    plan
}
