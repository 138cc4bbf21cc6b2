//! The loop between the cluster's objects and the door.

use k8s_openapi::api::core::v1::Secret as CoreSecret;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use torii_resource::kinds::{GlobalSecret, Secret};
use torii_resource::{Descriptor, Kind as _, Mode};
use torii_runtime::clock;

use super::convert::ClusterOrigin;
use super::secret_type;
use super::state::SyncState;
use super::status_poll::PollSchedule;
use crate::api::{ClusterApi, Collection, WatchTarget, WatcherEvent, follow};
use crate::control_plane::{ChangeBatch, ControlPlaneClient, ControlPlaneStatus};
use crate::crds;
use crate::events::EventRecorder;

/// Connections and settings of the loop that [`keep`] runs.
#[derive(Clone, Debug)]
pub(crate) struct ResourceSyncContext {
    /// The cluster.
    pub(crate) api: ClusterApi,
    /// Control plane that takes what is written.
    pub(crate) plane: ControlPlaneClient,
    /// Kinds that it takes.
    pub(crate) kinds: Vec<&'static Descriptor>,
    /// Origin of the objects.
    pub(crate) home: ClusterOrigin,
    /// Recorder of what has happened to objects.
    pub(crate) events: EventRecorder,
}

/// Something is known, or has changed.
enum News {
    Objects(&'static Descriptor, WatcherEvent<Value>),
    Plane(ChangeBatch),
}

/// Writes objects through the door, and says on them what has become of them. Does not end.
pub(crate) async fn keep(documents: ResourceSyncContext) {
    let (tell, mut told) = mpsc::channel(256);
    let mut sources = JoinSet::new();
    for kind in documents.kinds.clone() {
        let followed = followed(kind, &documents.home.namespace);
        let tell = tell.clone();
        sources.spawn(follow(documents.api.clone(), followed, move |seen| {
            let tell = tell.clone();
            async move { tell.send(News::Objects(kind, seen)).await.is_ok() }
        }));
    }
    sources.spawn(documents.plane.clone().follow(&[], move |changes| {
        let tell = tell.clone();
        async move { tell.send(News::Plane(changes)).await.is_ok() }
    }));
    let mut desk = SyncState::new(documents.home.clone());
    let mut plane = ControlPlaneStatus::default();
    let mut asking = PollSchedule::new(Instant::now());
    loop {
        let ask = asking.due();
        let next = desk.next_try().map_or(ask, |next| next.min(ask));
        tokio::select! {
            news = told.recv() => {
                let Some(news) = news else { return };
                take(&mut desk, news);
                // What comes together is written together.
                while let Ok(news) = told.try_recv() {
                    take(&mut desk, news);
                }
            }
            // It ends only by a fault of ours: whoever watches over the loop begins again.
            _ = sources.join_next() => return,
            () = tokio::time::sleep_until(next) => {}
        }
        desk.sweep(&documents.plane, |_| false).await;
        desk.delete(&documents.plane).await;
        desk.compare(&documents.plane).await;
        if desk.write(&documents.plane).await {
            asking.begin(Instant::now());
        }
        if asking.due() <= Instant::now() {
            desk.settle();
            let status = documents.plane.status().await;
            let news = status.ok().filter(|status| *status != plane);
            asking.answered(Instant::now(), news.is_some());
            if let Some(status) = news {
                plane = status;
                desk.look_again();
            }
        }
        let cluster = (&documents.api, &documents.events);
        let moving = desk.say(cluster, &plane, clock::now()).await;
        asking.awaits(moving);
    }
}

fn take(desk: &mut SyncState, news: News) {
    match news {
        News::Objects(kind, seen) => desk.see(kind, seen),
        News::Plane(changes) => desk.hear(&changes),
    }
}

/// All kinds of ours, and the Secrets that are resources.
pub(crate) fn kinds() -> impl Iterator<Item = &'static Descriptor> {
    crds::kinds().chain([&Secret::DESCRIPTOR, &GlobalSecret::DESCRIPTOR])
}

/// Returns the mode of the plane that takes objects of a kind: of this one, unless only the zone beside it does.
pub(crate) fn taker<'a>(kind: &Descriptor, plane: &'a Mode, beside: Option<&'a Mode>) -> &'a Mode {
    let takes = |mode: &Mode| kind.sync.writable_in(mode);
    beside
        .filter(|zone| !takes(plane) && takes(zone))
        .unwrap_or(plane)
}

fn followed(kind: &Descriptor, namespace: &str) -> WatchTarget {
    let sort = if kind.name == Secret::DESCRIPTOR.name {
        secret_type::RESOURCE
    } else if kind.name == GlobalSecret::DESCRIPTOR.name {
        "system.kuma.io/global-secret"
    } else {
        return WatchTarget::all(Collection::ours(&crds::plural(kind), None));
    };
    WatchTarget {
        fields: format!("type={sort}"),
        ..WatchTarget::all(Collection::of::<CoreSecret>(Some(namespace)))
    }
}

#[cfg(test)]
mod tests {
    use torii_resource::kinds::{Dataplane, MeshGateway};

    use super::*;

    #[test]
    fn a_zone_beside_its_global_takes_what_that_one_does_not() {
        let (global, zone) = (Mode::Global, Mode::Zone("east".to_owned()));
        let (gateway, dataplane) = (&MeshGateway::DESCRIPTOR, &Dataplane::DESCRIPTOR);
        assert_eq!(taker(gateway, &global, Some(&zone)), &global);
        assert_eq!(taker(dataplane, &global, Some(&zone)), &zone);
        assert_eq!(taker(dataplane, &global, None), &global);
        assert_eq!(taker(gateway, &zone, None), &zone, "which says why not");
    }
}
