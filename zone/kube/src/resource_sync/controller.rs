//! Controller loop that syncs Kubernetes objects to the control plane.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use kube::core::DynamicObject;
use kube::{Api, Client};
use tokio::sync::SetOnce;
use tokio::time::Instant;
use torii_api_types::status::{ResourceStatusEvent, has_status};
use torii_resource::kinds::{GlobalSecret, Mesh, Secret};
use torii_resource::{Descriptor, Kind as _, Mode};
use torii_runtime::clock;

use super::convert::ClusterOrigin;
use super::object_kind::{api_resource, core_secret_selector};
use super::state::{ObjectId, StoredResource, SyncState};
use crate::cluster::{
    BatchQueue, GuardedEvent, Leadership, Role, WatchReadiness, WatchScope, watch_config,
};
use crate::control_plane::ControlPlaneClient;
use crate::control_plane::mirror::{self, MirrorEvent};
use crate::events::EventRecorder;
use crate::gateway_api::KumaPolicyCheck;
use crate::{crds, telemetry};

/// Name of this controller in logs and metrics.
pub(crate) const CONTROLLER: &str = "resources";
/// Time between two looks at whether the first lists have ended. That of a missing CRD ends without an event.
const SETTLE_INTERVAL: Duration = Duration::from_millis(100);

/// Clients and settings of the resource sync controller.
#[derive(Clone)]
pub(crate) struct ResourceSyncContext {
    /// Kubernetes API client.
    pub(crate) client: Client,
    /// Whether the controller may write.
    pub(crate) leadership: Leadership,
    /// The namespaces whose objects are read.
    pub(crate) scope: WatchScope,
    /// Readiness of the process, which waits for the initial lists.
    pub(crate) readiness: WatchReadiness,
    /// Control plane that the objects are written to.
    pub(crate) control_plane: ControlPlaneClient,
    /// Kinds to sync.
    pub(crate) kinds: Vec<&'static Descriptor>,
    /// Whether the objects may be changed. If not, only a rejection is reported, as an Event.
    pub(crate) writes_status: bool,
    /// Cluster that the objects come from.
    pub(crate) origin: ClusterOrigin,
    /// Recorder of Kubernetes Events.
    pub(crate) events: EventRecorder,
    /// Set once only what the control plane rejects is left. It needs a `readiness` that nothing else uses.
    pub(crate) settled: Option<Arc<SetOnce<()>>>,
}

/// Event from the API server or the control plane.
enum SyncEvent {
    Objects(&'static Descriptor, Box<GuardedEvent<DynamicObject>>),
    ControlPlane(MirrorEvent<StoredResource>),
    States(ResourceStatusEvent),
}

/// Starts the watches and returns the loop that syncs objects to the control plane and updates
/// their status. The loop ends only if a watch task fails.
pub(crate) fn start(context: ResourceSyncContext) -> impl Future<Output = ()> + Send {
    let mut queue = BatchQueue::new(CONTROLLER, context.leadership.clone());
    for &kind in &context.kinds {
        let client = context.client.clone();
        let resource = api_resource(kind);
        let (api, config) = match core_secret_selector(kind) {
            Some(selector) => (
                Api::namespaced_with(client, &context.origin.namespace, &resource),
                watch_config().fields(selector),
            ),
            None => (Api::all_with(client, &resource), watch_config()),
        };
        let events = context.scope.watch_custom(api, config, &context.readiness);
        queue.add_stream(events.map(move |event| SyncEvent::Objects(kind, Box::new(event))));
    }
    let mut followed = context.kinds.clone();
    let cluster = context.origin.cluster.clone();
    // A colocated zone gets its Meshes from the global control plane, but objects wait for them.
    if !followed.contains(&&Mesh::DESCRIPTOR) {
        followed.push(&Mesh::DESCRIPTOR);
    }
    queue.spawn(mirror::follow(
        context.control_plane.clone(),
        followed,
        move |resource| StoredResource::new(resource, &cluster),
        queue.sink(SyncEvent::ControlPlane),
    ));
    let evaluated: Vec<_> = context
        .kinds
        .iter()
        .map(|kind| kind.name)
        .filter(|kind| has_status(kind))
        .collect();
    if !evaluated.is_empty() {
        let control_plane = context.control_plane.clone();
        queue
            .spawn(control_plane.watch_resource_statuses(evaluated, queue.sink(SyncEvent::States)));
    }
    run(context, queue)
}

async fn run(context: ResourceSyncContext, mut queue: BatchQueue<SyncEvent, ObjectId>) {
    let mut state = SyncState::new(context.origin.clone(), &context.kinds);
    state.writes_status = context.writes_status;
    let mut has_resources = false;
    loop {
        let mut deadline = state.next_deadline();
        if let Some(settled) = &context.settled
            && !settled.initialized()
        {
            if has_resources && context.readiness.process.is_ready() && state.is_settled() {
                let _ = settled.set(());
            }
            let soon = Instant::now() + SETTLE_INTERVAL;
            deadline = Some(deadline.map_or(soon, |deadline| deadline.min(soon)));
        }
        let Some(batch) = queue.next(deadline).await else {
            return;
        };
        let started = Instant::now();
        let mut had_work = !batch.events.is_empty() || !batch.writes.is_empty();
        for event in batch.events {
            match event {
                SyncEvent::Objects(kind, event) => state.on_object_event(kind, *event),
                SyncEvent::ControlPlane(event) => {
                    has_resources |= event.is_complete;
                    state.on_control_plane_event(event);
                }
                SyncEvent::States(event) => state.on_states(event, started),
            }
        }
        match batch.role {
            Role::Standby => continue,
            Role::ResumedLeader => state.cancel_forced_deletions(),
            Role::Leader => {}
        }
        let policies = KumaPolicyCheck::new(&context);
        let check = |key| policies.check(key);
        had_work |= state.flush(&context.control_plane, |_| false, check).await;
        let failed = state
            .update_statuses(batch.writes, &context.client, &context.events, clock::now())
            .await;
        let write_failed = state.take_write_failure();
        if had_work || write_failed {
            let succeeded = !write_failed && failed.is_empty();
            telemetry::record_reconcile(CONTROLLER, succeeded, started.elapsed());
        }
        for (id, error) in failed {
            queue.retry_write(id, &error);
        }
        for id in state.take_stale_statuses(Instant::now()) {
            queue.schedule_write(id);
        }
    }
}

/// Returns all custom resource kinds, plus the kinds that are backed by core Secrets.
pub(crate) fn kinds() -> impl Iterator<Item = &'static Descriptor> {
    crds::kinds().chain([&Secret::DESCRIPTOR, &GlobalSecret::DESCRIPTOR])
}

/// Returns whether this one of a cluster's two control planes gets a kind. The zone gets those that only it accepts.
pub(crate) fn belongs_to(kind: &Descriptor, mode: &Mode) -> bool {
    let is_for_zone =
        !kind.sync.writable_in(&Mode::Global) && kind.sync.writable_in(&Mode::Zone(String::new()));
    is_for_zone == matches!(mode, Mode::Zone(_))
}

#[cfg(test)]
mod tests {
    use torii_resource::kinds::{Dataplane, MeshGateway};

    use super::*;

    #[test]
    fn colocated_zone_receives_kinds_that_global_rejects() {
        let global = Mode::Global;
        let zone = Mode::Zone("east".to_owned());
        for (kind, is_for_zone) in [
            (&MeshGateway::DESCRIPTOR, false),
            (&Dataplane::DESCRIPTOR, true),
        ] {
            assert_eq!(belongs_to(kind, &zone), is_for_zone);
            assert_eq!(belongs_to(kind, &global), !is_for_zone);
        }
    }
}
