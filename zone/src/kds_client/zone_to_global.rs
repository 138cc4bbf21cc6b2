//! The zone-to-global KDS stream, which sends zone-owned resources such as Dataplanes and gateways.
//! The zone opens the connection but acts as the delta xDS server.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::OptionFuture;
use tokio::sync::mpsc;
use tonic::transport::Channel;

use torii_kds::Checkpoint;
use torii_kds::digest::DIGEST_INTERVAL;
use torii_kds::driver;
use torii_kds::kuma::MAX_MESSAGE_BYTES;
use torii_kds::scope::SyncScope;
use torii_kds::sender::{self, FullSnapshot, InitialSyncMode, PeerChanges, Sender, SenderAction};
use torii_proto::kuma::mesh::v1alpha1::sync::client::KDSSyncServiceClient;
use torii_resource::KindName;
use torii_runtime::RetrySchedule;
use torii_runtime::rejection_log::untrusted_message;
use torii_store::sim::failpoint;
use torii_store::{Batch, StoreEvent, View};

use super::insights::InsightFeed;
use super::{KdsClient, connect};

/// Capacity of the sender's event queue.
const EVENT_QUEUE_SIZE: usize = 16;

/// Runs the stream and returns why it ended.
pub(super) async fn run(kds: &KdsClient, channel: Channel) -> String {
    let (queue, responses) = mpsc::channel(driver::QUEUE_CAPACITY);
    let responses = driver::encode_responses(responses, kds.config.name.clone());
    let request = match connect::build_request(kds, responses).await {
        Ok(request) => request,
        Err(error) => return error.to_string(),
    };
    let mut client = KDSSyncServiceClient::new(channel)
        .accept_compressed(tonic::codec::CompressionEncoding::Gzip)
        .max_decoding_message_size(MAX_MESSAGE_BYTES);
    let requests = match client.zone_to_global_sync(request).await {
        Ok(response) => response.into_inner(),
        Err(status) => return status.to_string(),
    };
    let (peer, requests) = match driver::peek_peer(requests).await {
        Ok(peeked) => peeked,
        Err(end) => return end.to_string(),
    };
    let scope = SyncScope::ToGlobal {
        zone: Arc::from(kds.config.name.as_str()),
        variant: peer.variant(),
    };
    let (events_tx, events) = mpsc::channel(EVENT_QUEUE_SIZE);
    // No checkpoints in this direction, because the global tracks a zone's resources and not its
    // revisions.
    let sender = Sender::new(sender::SenderConfig {
        initial_sync: if peer.accepts_chunks {
            InitialSyncMode::Chunked
        } else {
            InitialSyncMode::SingleMessage
        },
        digests: peer.digest_seed.map(|seed| sender::DigestConfig {
            seed,
            interval: failpoint::digest_interval(DIGEST_INTERVAL),
        }),
        ..sender::SenderConfig::default()
    });
    // A new stream resends whatever the global lacks, including what was rejected before.
    kds.update_status(|status| {
        status.rejected.clear();
        status.upload_error.clear();
    });
    let acks = AckTracker {
        retries: RetrySchedule::default(),
    };
    let sending = driver::run_sender(sender, requests, queue, events, |action| {
        if let Some((type_name, rejection)) = acks.handle(action) {
            kds.update_status(|status| status.set_rejection(&type_name, rejection));
        }
    });
    tokio::select! {
        end = sending => end.to_string(),
        () = send_store_events(kds, &scope, peer.torii, events_tx, &acks.retries) => "the zone's store stopped".to_owned(),
    }
}

/// Handles the global's ACKs and NACKs.
#[derive(Debug)]
struct AckTracker {
    retries: RetrySchedule<KindName>,
}

impl AckTracker {
    /// Handles a sender action. Returns the resource type and its rejection reason, if any, or
    /// `None` if the action says nothing about the type as a whole.
    fn handle(&self, action: SenderAction) -> Option<(KindName, Option<String>)> {
        match action {
            SenderAction::Rejected(rejected) => {
                let reason = untrusted_message(&rejected.message).to_string();
                tracing::warn!(type_name = %rejected.type_name, reason, "global control plane rejected zone resources");
                self.retries.add(&rejected.type_name);
                Some((rejected.type_name, Some(reason)))
            }
            SenderAction::TooLarge(error) => {
                tracing::error!(%error, "resources are too large to send to the global control plane");
                Some((error.type_name.clone(), Some(error.to_string())))
            }
            SenderAction::Acknowledged {
                type_name,
                all_accepted: true,
                ..
            } => {
                self.retries.remove(&type_name);
                Some((type_name, None))
            }
            SenderAction::Send(_)
            | SenderAction::Acknowledged { .. }
            | SenderAction::Synced
            | SenderAction::Answered(..) => None,
        }
    }
}

async fn send_store_events(
    kds: &KdsClient,
    scope: &SyncScope,
    is_torii: bool,
    events_tx: mpsc::Sender<sender::SenderEvent>,
    retries: &RetrySchedule<KindName>,
) {
    let load = |view: &View| {
        let mut snapshot = full_snapshot(kds, scope, view);
        // A Torii global control plane has the status stream instead.
        let mut insights = (!is_torii).then(|| InsightFeed::new(kds, scope));
        for (kind, changes) in insights.iter_mut().flat_map(InsightFeed::changes) {
            let entries = changes.upserts.into_iter().collect();
            snapshot.types.insert(kind, entries);
        }
        let latest = snapshot.checkpoint.clone();
        (
            Some(sender::SenderEvent::Loaded(snapshot)),
            insights,
            latest,
        )
    };
    let view = kds.store.view();
    let mut watch = kds.store.watch(view.revision());
    let (mut next, mut insights, mut latest) = load(&view);
    drop(view);
    loop {
        if let Some(event) = next.take()
            && events_tx.send(event).await.is_err()
        {
            return;
        }
        let event = tokio::select! {
            event = watch.next() => event,
            type_name = retries.next_due() => {
                next = Some(sender::SenderEvent::Retry { type_name });
                continue;
            }
            Some(types) = OptionFuture::from(insights.as_mut().map(InsightFeed::next_changes)) => {
                let (checkpoint, shared) = (latest.clone(), BTreeMap::new());
                next = Some(sender::SenderEvent::Changed(PeerChanges { checkpoint, types, shared }));
                continue;
            }
        };
        match event {
            Some(StoreEvent::Batch(batch)) => {
                if let Some(changed) = peer_changes(kds, scope, &batch) {
                    latest = changed.checkpoint.clone();
                    next = Some(sender::SenderEvent::Changed(changed));
                }
            }
            Some(StoreEvent::Snapshot(view)) => (next, insights, latest) = load(&view),
            None => return,
        }
    }
}

fn full_snapshot(kds: &KdsClient, scope: &SyncScope, view: &View) -> FullSnapshot {
    FullSnapshot {
        checkpoint: checkpoint(kds, view.epoch(), view.revision()),
        types: scope.snapshot(view.iter()),
        complete: None,
    }
}

/// Returns the changes of a batch to send to the global, or `None` if there are none.
fn peer_changes(kds: &KdsClient, scope: &SyncScope, batch: &Batch) -> Option<PeerChanges> {
    let changes = batch.changes.iter();
    let changed = PeerChanges {
        checkpoint: checkpoint(kds, batch.epoch, batch.revision),
        types: scope
            .changes(changes.map(|change| (change.before.as_deref(), change.after.as_ref()))),
        shared: BTreeMap::new(),
    };
    (!changed.types.is_empty()).then_some(changed)
}

fn checkpoint(kds: &KdsClient, epoch: u64, revision: torii_resource::Revision) -> Checkpoint {
    Checkpoint {
        cluster_id: kds.config.name.clone(),
        epoch,
        revision,
    }
}

#[cfg(test)]
mod tests {
    use torii_kds::sender::RejectedResponse;

    use super::*;
    use crate::kds_client::KdsClientStatus;

    /// For example, a Kuma global whose database was briefly unavailable.
    #[tokio::test(start_paused = true)]
    async fn rejected_type_is_reported_and_retried_until_acked() {
        let acks = AckTracker {
            retries: RetrySchedule::default(),
        };
        let mut status = KdsClientStatus::default();
        let mut handle = |action| {
            if let Some((type_name, rejection)) = acks.handle(action) {
                status.set_rejection(&type_name, rejection);
            }
            let problems = status.problems("east");
            problems.map(|problem| problem.reason).collect::<Vec<_>>()
        };
        let dataplane = KindName::new("Dataplane");
        let reported = handle(SenderAction::Rejected(RejectedResponse {
            type_name: dataplane.clone(),
            message: "no database".to_owned(),
            keys: Vec::new(),
        }));
        assert!(reported[0].contains("no database"), "{reported:?}");
        assert_eq!(acks.retries.next_due().await, dataplane);
        let acked = |all_accepted| SenderAction::Acknowledged {
            type_name: dataplane.clone(),
            checkpoint: "east/1/4".parse().unwrap(),
            all_accepted,
        };
        assert_eq!(
            handle(acked(false)).len(),
            1,
            "a partial ACK does not clear the rejection"
        );
        assert!(handle(acked(true)).is_empty());
    }

    #[test]
    fn upload_error_is_reported_only_while_connected() {
        let mut status = KdsClientStatus {
            upload_error: "only 100 streams".to_owned(),
            ..KdsClientStatus::default()
        };
        assert_eq!(
            status.problems("east").count(),
            0,
            "not reported while disconnected"
        );
        status.set_connected("global:5685");
        let reported = status.problems("east").next().unwrap();
        assert!(
            reported.reason.ends_with("only 100 streams"),
            "{reported:?}"
        );
    }
}
