//! Controller loop that syncs Kubernetes objects to the control plane.

use k8s_openapi::api::core::v1::Secret as CoreSecret;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use torii_api_types::status::Status;
use torii_api_types::watch::WatchEvent;
use torii_resource::kinds::{GlobalSecret, Secret};
use torii_resource::{Descriptor, Kind as _, Mode};
use torii_runtime::clock;

use super::convert::ClusterOrigin;
use super::secret_type;
use super::state::SyncState;
use super::status_poll::PollSchedule;
use crate::api::{ClusterApi, Collection, WatchTarget, WatcherEvent, watch_objects};
use crate::control_plane::ControlPlaneClient;
use crate::crds;
use crate::events::EventRecorder;

/// Clients and settings of the resource sync controller.
#[derive(Clone, Debug)]
pub(crate) struct ResourceSyncContext {
    /// Kubernetes API client.
    pub(crate) api: ClusterApi,
    /// Control plane that the objects are written to.
    pub(crate) control_plane: ControlPlaneClient,
    /// Kinds to sync.
    pub(crate) kinds: Vec<&'static Descriptor>,
    /// Cluster that the objects come from.
    pub(crate) origin: ClusterOrigin,
    /// Recorder of Kubernetes Events.
    pub(crate) events: EventRecorder,
}

/// Event from the API server or the control plane.
enum SyncEvent {
    Objects(&'static Descriptor, WatcherEvent<Value>),
    ControlPlane(WatchEvent),
}

/// Syncs objects to the control plane and updates their status. Returns only if a watch task fails.
pub(crate) async fn run(context: ResourceSyncContext) {
    let (tx, mut rx) = mpsc::channel(256);
    let mut sources = JoinSet::new();
    for kind in context.kinds.clone() {
        let target = watch_target(kind, &context.origin.namespace);
        let tx = tx.clone();
        sources.spawn(watch_objects(context.api.clone(), target, move |event| {
            let tx = tx.clone();
            async move { tx.send(SyncEvent::Objects(kind, event)).await.is_ok() }
        }));
    }
    sources.spawn(context.control_plane.clone().watch(&[], move |changes| {
        let tx = tx.clone();
        async move { tx.send(SyncEvent::ControlPlane(changes)).await.is_ok() }
    }));
    let mut state = SyncState::new(context.origin.clone());
    let mut cp_status = Status::default();
    let mut schedule = PollSchedule::new(Instant::now());
    loop {
        let next_poll = schedule.next_poll_at();
        let next = state
            .next_deadline()
            .map_or(next_poll, |next| next.min(next_poll));
        tokio::select! {
            event = rx.recv() => {
                let Some(event) = event else { return };
                handle_event(&mut state, event);
                // Drain queued events so that they are written in one batch.
                while let Ok(event) = rx.try_recv() {
                    handle_event(&mut state, event);
                }
            }
            // Watch tasks only exit because of a bug. Return so that the supervisor restarts the
            // controller.
            _ = sources.join_next() => return,
            () = tokio::time::sleep_until(next) => {}
        }
        state.find_orphans(&context.control_plane, |_| false).await;
        state.delete_pending(&context.control_plane).await;
        state.check_ingresses(&context.control_plane).await;
        if state.write_due(&context.control_plane).await {
            schedule.on_write(Instant::now());
        }
        if schedule.next_poll_at() <= Instant::now() {
            state.queue_new_results();
            let status = context.control_plane.status().await;
            let changed_status = status.ok().filter(|status| *status != cp_status);
            schedule.on_response(Instant::now(), changed_status.is_some());
            if let Some(status) = changed_status {
                cp_status = status;
                state.on_status_change();
            }
        }
        let cluster = (&context.api, &context.events);
        let pending = state
            .update_statuses(cluster, &cp_status, clock::now())
            .await;
        schedule.mark_pending(pending);
    }
}

fn handle_event(state: &mut SyncState, event: SyncEvent) {
    match event {
        SyncEvent::Objects(kind, event) => state.on_object_event(kind, event),
        SyncEvent::ControlPlane(changes) => state.on_control_plane_changes(&changes),
    }
}

/// Returns all custom resource kinds, plus the kinds that are backed by core Secrets.
pub(crate) fn kinds() -> impl Iterator<Item = &'static Descriptor> {
    crds::kinds().chain([&Secret::DESCRIPTOR, &GlobalSecret::DESCRIPTOR])
}

/// Returns the mode of the control plane that a kind is written to: `primary`, unless only the
/// colocated zone accepts the kind.
pub(crate) fn target_mode<'a>(
    kind: &Descriptor,
    primary: &'a Mode,
    colocated: Option<&'a Mode>,
) -> &'a Mode {
    let accepts = |mode: &Mode| kind.sync.writable_in(mode);
    colocated
        .filter(|zone| !accepts(primary) && accepts(zone))
        .unwrap_or(primary)
}

fn watch_target(kind: &Descriptor, namespace: &str) -> WatchTarget {
    let secret_kind = if kind.name == Secret::DESCRIPTOR.name {
        secret_type::MESH_SECRET_TYPE
    } else if kind.name == GlobalSecret::DESCRIPTOR.name {
        "system.kuma.io/global-secret"
    } else {
        return WatchTarget::all(Collection::custom(&crds::plural(kind), None));
    };
    WatchTarget {
        fields: format!("type={secret_kind}"),
        ..WatchTarget::all(Collection::builtin::<CoreSecret>(Some(namespace)))
    }
}

#[cfg(test)]
mod tests {
    use torii_resource::kinds::{Dataplane, MeshGateway};

    use super::*;

    #[test]
    fn colocated_zone_receives_kinds_that_global_rejects() {
        let (global, zone) = (Mode::Global, Mode::Zone("east".to_owned()));
        let (gateway, dataplane) = (&MeshGateway::DESCRIPTOR, &Dataplane::DESCRIPTOR);
        assert_eq!(target_mode(gateway, &global, Some(&zone)), &global);
        assert_eq!(target_mode(dataplane, &global, Some(&zone)), &zone);
        assert_eq!(target_mode(dataplane, &global, None), &global);
        assert_eq!(
            target_mode(gateway, &zone, None),
            &zone,
            "the zone should receive the object and report the rejection"
        );
    }
}
