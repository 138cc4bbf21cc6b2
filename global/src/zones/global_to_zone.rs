//! The global-to-zone stream of one zone: the store's feed into the sending machine, which decides.

use tokio::sync::{mpsc, oneshot};
use tonic::{Status, Streaming};

use torii_kds::driver::{self, CloseReason};
use torii_kds::kuma::KdsPeer;
use torii_kds::sender::{self, InitialSyncMode, Sender, SenderAction, SenderEvent};
use torii_kds::{Checkpoint, PROGRESS};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use torii_resource::KindName;
use torii_runtime::rejection_log::words;
use torii_runtime::{RetrySchedule, clock};
use torii_store::{StoreEvent, View, sim::failpoint};

use super::authn::{AuthenticatedZone, taken};
use super::checkpoint_throttle::CheckpointThrottle;
use super::latency::SyncLatency;
use super::recovery;
use super::registry::StreamRegistration;
use super::session::{ensure_zone, is_new, until_ended};
use super::state::KdsServerState;
use super::zone_type;
use super::zone_view::ZoneView;
use crate::cluster::cluster_id;
use crate::metrics;
use crate::status::aggregate::Connection;

/// Events that wait for a sending machine; its source stops reading the feed meanwhile, and the ring bounds that.
const FEED_QUEUE: usize = 16;

/// Serves a stream until it ends, and tells the client why.
pub(super) async fn serve(
    zones: KdsServerState,
    accepted: AuthenticatedZone,
    seat: StreamRegistration,
    requests: Streaming<DeltaDiscoveryRequest>,
    queue: mpsc::Sender<sender::SenderResponse>,
    end: oneshot::Sender<Status>,
) {
    let streaming = send(&zones, &accepted, &seat, requests, queue);
    let status = Box::pin(until_ended(&zones, &accepted, &seat, streaming)).await;
    zones
        .shared
        .disconnected(&accepted.zone, seat.number(), status.message());
    tracing::info!(zone = %accepted.zone, reason = status.message(), "global-to-zone stream ended");
    // The client may be gone already.
    let _ = end.send(status);
}

async fn send(
    zones: &KdsServerState,
    accepted: &AuthenticatedZone,
    seat: &StreamRegistration,
    requests: Streaming<DeltaDiscoveryRequest>,
    queue: mpsc::Sender<sender::SenderResponse>,
) -> Status {
    let (peer, requests) = match driver::introduce(requests).await {
        Ok(introduced) => introduced,
        Err(end) => return end.status(),
    };
    if let Err(error) = ensure_zone(zones, &accepted.zone).await {
        return Status::unavailable(error.to_string());
    }
    if let Err(refused) = zone_type::admit(zones, accepted, peer.variant()).await {
        return refused;
    }
    let connection = connection(accepted, seat, &peer);
    tracing::info!(zone = %accepted.zone, kind = connection.kind, version = %peer.version, "zone follows");
    zones.shared.connected(&accepted.zone, connection);

    let (feed, events) = mpsc::channel(FEED_QUEUE);
    let sender = Sender::new(sender::SenderConfig {
        torii: peer.torii,
        mesh_first: true,
        // A Torii zone guards itself, and shows why; for others the linearizable read is the guard.
        at_least: None,
        limits: sender::MessageLimits {
            message: peer.message_limit(),
            ..sender::MessageLimits::default()
        },
        first: if peer.torii {
            InitialSyncMode::Parts
        } else if is_new(zones, &accepted.zone) {
            InitialSyncMode::Deltas
        } else {
            InitialSyncMode::Whole
        },
    });
    let notes = Notes {
        zones,
        accepted,
        zone: &accepted.zone,
        timing: SyncLatency::default(),
        retries: RetrySchedule::default(),
    };
    let pump = driver::send(sender, requests, queue, events, |action| notes.take(action));
    tokio::select! {
        end = pump => end.status(),
        status = follow(&notes, &peer, feed) => status,
    }
}

fn connection(
    accepted: &AuthenticatedZone,
    seat: &StreamRegistration,
    peer: &KdsPeer,
) -> Connection {
    Connection {
        number: seat.number(),
        kind: if peer.torii { "torii" } else { "kuma" },
        version: peer.version.clone(),
        authenticated: accepted.authenticated(),
        at_unix_ms: u64::try_from(clock::now().as_millisecond()).unwrap_or_default(),
        process: accepted.headers.process.clone(),
        token: accepted.proof.validity(),
    }
}

/// Reads the state newest on a majority, then every batch after it (kds §10.2 P1). Returns only when that fails.
async fn follow(notes: &Notes<'_>, peer: &KdsPeer, feed: mpsc::Sender<SenderEvent>) -> Status {
    let Notes { zones, .. } = notes;
    let variant = peer.variant();
    let newest = if failpoint::has(failpoint::LAGGING_REPLICA) {
        Ok(zones.store.view())
    } else {
        zones.store.linearizable().await
    };
    let view = match newest {
        Ok(view) => view,
        Err(error) => return Status::unavailable(error.to_string()),
    };
    let Some(cluster_id) = cluster_id(&view) else {
        return Status::unavailable("the global has not finished its first start; reconnect later");
    };
    let mut watch = zones.store.watch(view.revision());
    let load = |view: &View| {
        let portion = ZoneView::of(notes.zone, variant, view);
        let mut loaded = zones.encoder.loaded(variant, &cluster_id, view);
        portion.fit_sets(&mut loaded);
        (portion, SenderEvent::Loaded(loaded))
    };
    let (mut portion, mut next) = load(&view);
    if let (true, SenderEvent::Loaded(loaded)) = (peer.torii && peer.blank, &mut next) {
        let own = recovery::sets(&view, notes.zone);
        for type_name in own.keys().cloned() {
            if feed
                .send(SenderEvent::Subscribe { type_name })
                .await
                .is_err()
            {
                return CloseReason::Stopped.status();
            }
        }
        loaded.types.extend(own);
    }
    drop(view);
    let mut next = Some(next);
    let mut pace = CheckpointThrottle::default();
    loop {
        if let Some(next) = next.take()
            && feed.send(next).await.is_err()
        {
            return CloseReason::Stopped.status();
        }
        let event = tokio::select! {
            event = watch.next() => event,
            type_name = notes.retries.due() => {
                next = Some(SenderEvent::Retry { type_name });
                continue;
            }
            changed = pace.due() => {
                next = Some(SenderEvent::Changed(changed));
                continue;
            }
        };
        if let Some(reason) = notes.accepted.rival(&zones.shared) {
            return taken(reason);
        }
        next = match event {
            Some(StoreEvent::Batch(batch)) if portion.follow(&batch, &zones.store.view()) => {
                notes.timing.read(batch.revision);
                let view = zones.store.view();
                watch = zones.store.watch(view.revision());
                let loaded;
                (portion, loaded) = load(&view);
                pace.sent();
                Some(loaded)
            }
            Some(StoreEvent::Batch(batch)) => {
                notes.timing.read(batch.revision);
                let mut changed = zones.encoder.changed(variant, &cluster_id, &batch);
                portion.fit_changes(&batch, &mut changed);
                pace.pass(changed).map(SenderEvent::Changed)
            }
            Some(StoreEvent::Snapshot(view)) => {
                let loaded;
                (portion, loaded) = load(&view);
                pace.sent();
                Some(loaded)
            }
            None => return Status::unavailable("the store of this global node has stopped"),
        };
    }
}

/// Words of the sending machine about the zone.
struct Notes<'a> {
    zones: &'a KdsServerState,
    accepted: &'a AuthenticatedZone,
    zone: &'a str,
    timing: SyncLatency,
    retries: RetrySchedule<KindName>,
}

impl Notes<'_> {
    fn take(&self, action: SenderAction) {
        let Self { zones, zone, .. } = *self;
        match action {
            SenderAction::Send(_) => {}
            SenderAction::Acknowledged {
                type_name,
                mark,
                is_whole,
            } => {
                if is_whole {
                    self.retries.forget(&type_name);
                    zones.shared.taken(zone, type_name.as_str());
                }
                if type_name.as_str() == PROGRESS {
                    self.stored(&mark);
                }
            }
            SenderAction::Rejected(rejected) => {
                let type_name = rejected.type_name.as_str();
                metrics::rejected(type_name);
                tracing::warn!(zone, type_name, reason = %words(&rejected.message), "the zone refuses resources");
                zones.shared.refused(zone, type_name, &rejected.message);
                self.retries.add(&rejected.type_name);
            }
            SenderAction::TooLarge(too_large) => {
                tracing::error!(zone, error = %too_large, "a kind is not sent to the zone");
                let type_name = too_large.type_name.as_str();
                zones
                    .shared
                    .refused(zone, type_name, &too_large.to_string());
            }
        }
    }

    fn stored(&self, mark: &Checkpoint) {
        for took in self.timing.stored(mark.revision) {
            metrics::stored_in_zone(took);
        }
    }
}
