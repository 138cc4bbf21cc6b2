//! Serves the global-to-zone KDS stream of one zone by feeding store events to the sender state
//! machine.

use std::sync::Arc;

use futures::{Stream, StreamExt as _, stream};
use tokio::sync::{mpsc, oneshot};
use tonic::{Status, Streaming};

use torii_api_types::status::ZoneKind;
use torii_kds::digest::DIGEST_INTERVAL;
use torii_kds::driver::{self, CloseReason};
use torii_kds::kuma::KdsPeer;
use torii_kds::scope::Variant;
use torii_kds::sender::{self, InitialSyncMode, Sender, SenderAction, SenderEvent};
use torii_kds::{Checkpoint, PROGRESS};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use torii_resource::KindName;
use torii_runtime::rejection_log::untrusted_message;
use torii_runtime::{RetrySchedule, clock};
use torii_store::{StoreEvent, sim::failpoint};

use super::authn::AuthenticatedZone;
use super::checkpoint_throttle::CheckpointThrottle;
use super::hold::{self, HoldState};
use super::latency::SyncLatency;
use super::registry::StreamRegistration;
use super::rollout::ZoneRolloutView;
use super::session::{ensure_zone, is_new_zone, run_until_closed};
use super::state::KdsServerState;
use super::sync_limit::SyncSlot;
use super::zone_view::ZoneView;
use super::{encode, kuma_settings, kuma_support, recovery, rejection, zone_type};
use crate::cluster::cluster_id;
use crate::metrics;
use crate::status::aggregate::Connection;

/// Capacity of the sender's event queue. While it is full, the store watch is not read, and its
/// ring buffer bounds the backlog.
const EVENT_QUEUE_CAPACITY: usize = 16;

/// Serves a stream until it ends, then sends the final status to the client.
pub(super) async fn serve(
    zones: KdsServerState,
    client: AuthenticatedZone,
    registration: StreamRegistration,
    requests: Streaming<DeltaDiscoveryRequest>,
    queue: mpsc::Sender<sender::SenderResponse>,
    status_tx: oneshot::Sender<Status>,
) {
    let streaming = run_stream(&zones, &client, &registration, requests, queue);
    let status = Box::pin(run_until_closed(&zones, &client, &registration, streaming)).await;
    zones
        .shared
        .record_disconnect(&client.zone, registration.number(), status.message());
    tracing::info!(zone = %client.zone, reason = status.message(), "global-to-zone stream closed");
    // The client may have disconnected already.
    let _ = status_tx.send(status);
}

async fn run_stream(
    zones: &KdsServerState,
    client: &AuthenticatedZone,
    registration: &StreamRegistration,
    requests: Streaming<DeltaDiscoveryRequest>,
    queue: mpsc::Sender<sender::SenderResponse>,
) -> Status {
    let (peer, mut requests) = match driver::peek_peer(requests).await {
        Ok(handshake) => handshake,
        Err(reason) => return reason.status(),
    };
    if let Err(error) = ensure_zone(zones, &client.zone).await {
        return Status::unavailable(error.to_string());
    }
    if let Err(status) = zone_type::admit(zones, client, peer.variant()).await {
        return status;
    }
    if !peer.torii
        && let Err(error) = kuma_settings::record(&zones.store, &client.zone, &peer.config).await
    {
        return Status::unavailable(error.to_string());
    }
    let connection = describe_connection(client, registration, &peer);
    tracing::info!(zone = %client.zone, kind = connection.kind.as_str(), version = %peer.version, "zone connected");
    zones.shared.record_connect(&client.zone, connection);

    let mut subscriptions = Vec::new();
    let is_adopted = !peer.torii
        && tokio::select! {
            released = hold::wait_for_release(&zones.store, &client.zone) => match released {
                Ok(state) => state == HoldState::Adopted,
                Err(status) => return status,
            },
            reason = read_subscriptions(&mut requests, &mut subscriptions) => return reason.status(),
        };
    let requests = stream::iter(subscriptions).map(Ok).chain(requests);

    let (events_tx, events) = mpsc::channel(EVENT_QUEUE_CAPACITY);
    let sender = Sender::new(sender::SenderConfig {
        torii: peer.torii,
        mesh_first: true,
        // A Torii zone does its own fencing and reports the reason. For Kuma zones, the
        // linearizable read prevents sending stale state.
        min_checkpoint: None,
        limits: sender::MessageLimits {
            max_message_bytes: peer.message_limit(),
            ..sender::MessageLimits::default()
        },
        initial_sync: if peer.torii {
            InitialSyncMode::Chunked
        } else if !is_adopted && is_new_zone(zones, &client.zone) {
            InitialSyncMode::Deltas
        } else {
            InitialSyncMode::SingleMessage
        },
        digests: peer.digest_seed.map(|seed| sender::DigestConfig {
            seed,
            interval: failpoint::digest_interval(DIGEST_INTERVAL),
        }),
    });
    let observer = ActionObserver {
        slot: SyncSlot::new(&zones.sync_limits.to_zone),
        zones,
        client,
        zone: &client.zone,
        variant: peer.variant(),
        latency: SyncLatency::default(),
        retries: RetrySchedule::default(),
    };
    let stream_driver = driver::run_sender(sender, requests, queue, events, |action| {
        observer.on_action(action)
    });
    tokio::select! {
        reason = stream_driver => reason.status(),
        status = forward_store_events(&observer, &peer, is_adopted, events_tx) => status,
        never = observer.slot.expire(&client.zone) => match never {},
    }
}

/// Collects the subscriptions of a zone that is not served yet, until its stream ends.
async fn read_subscriptions(
    requests: &mut (impl Stream<Item = Result<DeltaDiscoveryRequest, Status>> + Unpin),
    subscriptions: &mut Vec<DeltaDiscoveryRequest>,
) -> CloseReason {
    loop {
        match requests.next().await {
            Some(Ok(_)) if subscriptions.len() >= sender::MAX_TYPES => {
                return sender::SenderError::TooManyTypes(sender::MAX_TYPES).into();
            }
            Some(Ok(request)) => subscriptions.push(DeltaDiscoveryRequest {
                type_url: request.type_url,
                ..DeltaDiscoveryRequest::default()
            }),
            Some(Err(status)) => return CloseReason::Failed(status),
            None => return CloseReason::Closed,
        }
    }
}

fn describe_connection(
    client: &AuthenticatedZone,
    registration: &StreamRegistration,
    peer: &KdsPeer,
) -> Connection {
    Connection {
        number: registration.number(),
        kind: if peer.torii {
            ZoneKind::Torii
        } else {
            ZoneKind::Kuma
        },
        version: peer.version.clone(),
        authenticated: client.has_token(),
        at_unix_ms: u64::try_from(clock::now().as_millisecond()).unwrap_or_default(),
        process: client.headers.process.clone(),
        token: client.principal.validity(),
    }
}

/// Waits for a sync slot. Then sends a linearizable snapshot to the sender, followed by every later
/// batch (kds §10.2 P1). Returns only on failure.
async fn forward_store_events(
    observer: &ActionObserver<'_>,
    peer: &KdsPeer,
    is_adopted: bool,
    events_tx: mpsc::Sender<SenderEvent>,
) -> Status {
    let ActionObserver { zones, .. } = observer;
    let variant = peer.variant();
    observer.slot.acquire().await;
    let newest = if failpoint::is_enabled(failpoint::LAGGING_REPLICA) {
        Ok(zones.store.view())
    } else {
        zones.store.linearizable().await
    };
    let cluster_id = match newest.map(|view| cluster_id(&view)) {
        Ok(Some(cluster_id)) => cluster_id,
        Ok(None) => {
            return Status::unavailable("cluster bootstrap has not completed; reconnect later");
        }
        Err(error) => return Status::unavailable(error.to_string()),
    };
    // The encoder's view is at least as new as the one that was just read.
    let load = || {
        let (view, mut snapshot) = zones.encoder.snapshot(variant, &cluster_id);
        let index = zones.indexes.get(view.clone());
        let mut zone_view = ZoneView::for_zone(observer.zone, variant, &index);
        zone_view.adapt_snapshot(&index, &mut snapshot);
        let rollout = peer
            .torii
            .then(|| ZoneRolloutView::for_zone(observer.zone, &view));
        if let Some(rollout) = &rollout {
            rollout.adapt_snapshot(&mut snapshot);
        }
        if is_adopted {
            // The operator accepted the replacement of all kinds. A kind that stayed back would be
            // deleted later and unnoticed, by the first resource of that kind.
            snapshot.complete = Some(Arc::new(encode::zone_kinds(|_| true)));
        }
        (view, zone_view, rollout, snapshot)
    };
    let (view, mut zone_view, mut rollout, mut snapshot) = load();
    let mut watch = zones.store.watch(view.revision());
    if peer.torii && peer.needs_restore {
        let recovered = recovery::recovery_sets(&view, observer.zone);
        for type_name in recovered.keys().cloned() {
            if events_tx
                .send(SenderEvent::Subscribe { type_name })
                .await
                .is_err()
            {
                return CloseReason::Stopped.status();
            }
        }
        snapshot.types.extend(recovered);
    }
    drop(view);
    let mut next = Some(SenderEvent::Loaded(snapshot));
    let mut throttle = CheckpointThrottle::default();
    loop {
        if let Some(next) = next.take()
            && events_tx.send(next).await.is_err()
        {
            return CloseReason::Stopped.status();
        }
        let event = tokio::select! {
            event = watch.next() => event,
            type_name = observer.retries.next_due() => {
                next = Some(SenderEvent::Retry { type_name });
                continue;
            }
            changed = throttle.next_due() => {
                next = Some(SenderEvent::Changed(changed));
                continue;
            }
        };
        if let Some(reason) = observer.client.name_conflict(&zones.shared) {
            return Status::unavailable(reason);
        }
        let Some(event) = event else {
            return Status::unavailable("the store of this global node stopped");
        };
        if let StoreEvent::Batch(batch) = &event {
            observer.latency.record_arrival(batch.revision);
            let latest = zones.store.view();
            let needs_snapshot = zone_view.apply_batch(batch, &latest);
            let rollout = rollout
                .as_mut()
                .filter(|rollout| rollout.depends_on(batch, zone_view.has_new_placement()));
            let has_view = rollout.is_none() || latest.revision() == batch.revision;
            if has_view && !needs_snapshot {
                let mut changed = zones.encoder.changes(variant, &cluster_id, batch);
                zone_view.adapt_changes(batch, &mut changed);
                if let Some(rollout) = rollout {
                    rollout.adapt_changes(&latest, &mut changed);
                }
                next = throttle.submit(changed).map(SenderEvent::Changed);
                continue;
            }
        }
        let (view, snapshot);
        (view, zone_view, rollout, snapshot) = load();
        watch = zones.store.watch(view.revision());
        throttle.record_sent();
        next = Some(SenderEvent::Loaded(snapshot));
    }
}

/// Records the sender's actions in the zone's status, metrics and retry schedule.
struct ActionObserver<'a> {
    zones: &'a KdsServerState,
    client: &'a AuthenticatedZone,
    zone: &'a str,
    variant: Variant,
    slot: SyncSlot<'a>,
    latency: SyncLatency,
    retries: RetrySchedule<KindName>,
}

impl ActionObserver<'_> {
    fn on_action(&self, action: SenderAction) {
        let Self { zones, zone, .. } = *self;
        match action {
            SenderAction::Send(_) => {}
            SenderAction::Synced => self.slot.release(),
            SenderAction::Answered(checkpoint, kinds) => {
                let support = kuma_support::new(self.variant, &kinds);
                zones
                    .shared
                    .record_kuma_progress(zone, &checkpoint, support);
            }
            SenderAction::Acknowledged {
                type_name,
                checkpoint,
                all_accepted,
            } => {
                if all_accepted {
                    self.retries.remove(&type_name);
                    zones.shared.record_ack(zone, type_name.as_str());
                }
                if type_name.as_str() == PROGRESS {
                    self.record_stored(&checkpoint);
                }
            }
            SenderAction::Rejected(rejected) => {
                let type_name = rejected.type_name.as_str();
                metrics::record_nack(type_name);
                tracing::warn!(zone, type_name, reason = %untrusted_message(&rejected.message), "zone rejected resources");
                let message = rejection::describe(&zones.store.view(), &rejected);
                zones.shared.record_nack(zone, type_name, &message);
                self.retries.add(&rejected.type_name);
            }
            SenderAction::TooLarge(too_large) => {
                tracing::error!(zone, error = %too_large, "resources are too large to send to the zone");
                let type_name = too_large.type_name.as_str();
                zones
                    .shared
                    .record_nack(zone, type_name, &too_large.to_string());
            }
        }
    }

    fn record_stored(&self, checkpoint: &Checkpoint) {
        for elapsed in self.latency.record_stored(checkpoint.revision) {
            metrics::record_sync_duration(elapsed);
        }
    }
}
