//! The zone-to-global stream: what the zone owns (Dataplanes, its own gateways) on its way up. The zone is the server of
//! the delta protocol here, though it dialled.

use std::sync::Arc;

use tokio::sync::mpsc;
use tonic::transport::Channel;

use torii_kds::Checkpoint;
use torii_kds::driver;
use torii_kds::kuma::MESSAGE_LIMIT;
use torii_kds::scope::SyncScope;
use torii_kds::sender::{self, FullSnapshot, InitialSyncMode, PeerChanges, Sender, SenderAction};
use torii_proto::kuma::mesh::v1alpha1::sync::client::KDSSyncServiceClient;
use torii_resource::KindName;
use torii_runtime::RetrySchedule;
use torii_runtime::rejection_log::words;
use torii_store::{Batch, StoreEvent, View};

use super::{KdsClient, connect};
use crate::failover::replication::GlobalReplicaProgress;

/// Events that wait for the sending machine.
const FEED_QUEUE: usize = 16;

/// Runs the stream until it ends; says why.
pub(super) async fn run(upstream: &KdsClient, channel: Channel) -> String {
    let (queue, responses) = mpsc::channel(driver::QUEUE);
    let responses = driver::responses(responses, upstream.config.name.clone());
    let request = match connect::request(upstream, responses).await {
        Ok(request) => request,
        Err(error) => return error.to_string(),
    };
    let mut client = KDSSyncServiceClient::new(channel)
        .accept_compressed(tonic::codec::CompressionEncoding::Gzip)
        .max_decoding_message_size(MESSAGE_LIMIT);
    let requests = match client.zone_to_global_sync(request).await {
        Ok(answer) => answer.into_inner(),
        Err(status) => return status.to_string(),
    };
    let (peer, requests) = match driver::introduce(requests).await {
        Ok(introduced) => introduced,
        Err(end) => return end.to_string(),
    };
    let scope = SyncScope::ToGlobal {
        zone: Arc::from(upstream.config.name.as_str()),
        variant: peer.variant(),
    };
    let (feed, events) = mpsc::channel(FEED_QUEUE);
    // No marks upwards: what the global follows are a zone's resources, not its revisions.
    let sender = Sender::new(sender::SenderConfig {
        first: if peer.parts {
            InitialSyncMode::Parts
        } else {
            InitialSyncMode::Whole
        },
        ..sender::SenderConfig::default()
    });
    // Whatever an earlier stream was refused is offered anew.
    upstream.set(|standing| {
        standing.refused.clear();
        standing.unoffered.clear();
    });
    let notes = Notes {
        retries: RetrySchedule::default(),
        at_global: upstream.second_copies.at_global(),
    };
    let pump = driver::send(sender, requests, queue, events, |action| {
        if let Some((type_name, refusal)) = notes.take(action) {
            upstream.set(|standing| standing.refuse(&type_name, refusal));
        }
    });
    tokio::select! {
        end = pump => end.to_string(),
        () = feed_sender(upstream, &scope, (feed, &notes.retries)) => "the zone's store has stopped".to_owned(),
    }
}

/// Words of the sending machine about the global.
#[derive(Debug)]
struct Notes {
    retries: RetrySchedule<KindName>,
    at_global: GlobalReplicaProgress,
}

impl Notes {
    /// Takes a word; the type that it is about, and why the global does not have all of that. None when that is not known.
    fn take(&self, action: SenderAction) -> Option<(KindName, Option<String>)> {
        match action {
            SenderAction::Rejected(rejected) => {
                let reason = words(&rejected.message).to_string();
                tracing::warn!(type_name = %rejected.type_name, reason, "the global refuses resources of this zone");
                self.retries.add(&rejected.type_name);
                Some((rejected.type_name, Some(reason)))
            }
            SenderAction::TooLarge(error) => {
                tracing::error!(%error, "a kind of this zone is not sent to the global");
                Some((error.type_name.clone(), Some(error.to_string())))
            }
            SenderAction::Acknowledged {
                type_name,
                mark,
                is_whole: true,
            } => {
                self.retries.forget(&type_name);
                self.at_global.has(&type_name, mark.revision);
                Some((type_name, None))
            }
            SenderAction::Send(_) | SenderAction::Acknowledged { .. } => None,
        }
    }
}

async fn feed_sender(
    upstream: &KdsClient,
    scope: &SyncScope,
    (feed, retries): (mpsc::Sender<sender::SenderEvent>, &RetrySchedule<KindName>),
) {
    let view = upstream.store.view();
    let mut watch = upstream.store.watch(view.revision());
    let mut next = Some(sender::SenderEvent::Loaded(loaded(upstream, scope, &view)));
    drop(view);
    loop {
        if let Some(event) = next.take()
            && feed.send(event).await.is_err()
        {
            return;
        }
        let event = tokio::select! {
            event = watch.next() => event,
            type_name = retries.due() => {
                next = Some(sender::SenderEvent::Retry { type_name });
                continue;
            }
        };
        next = match event {
            Some(StoreEvent::Batch(batch)) => {
                changed(upstream, scope, &batch).map(sender::SenderEvent::Changed)
            }
            Some(StoreEvent::Snapshot(view)) => {
                Some(sender::SenderEvent::Loaded(loaded(upstream, scope, &view)))
            }
            None => return,
        };
    }
}

fn loaded(upstream: &KdsClient, scope: &SyncScope, view: &View) -> FullSnapshot {
    FullSnapshot {
        mark: mark(upstream, view.epoch(), view.revision()),
        types: scope.sets(view.iter()),
        complete: None,
    }
}

/// Changes of a batch for the global; nothing for a batch that came from it.
fn changed(upstream: &KdsClient, scope: &SyncScope, batch: &Batch) -> Option<PeerChanges> {
    let changes = batch.changes.iter();
    let changed = PeerChanges {
        mark: mark(upstream, batch.epoch, batch.revision),
        types: scope
            .changes(changes.map(|change| (change.before.as_deref(), change.after.as_ref()))),
    };
    (!changed.types.is_empty()).then_some(changed)
}

fn mark(upstream: &KdsClient, epoch: u64, revision: torii_resource::Revision) -> Checkpoint {
    Checkpoint {
        cluster_id: upstream.config.name.clone(),
        epoch,
        revision,
    }
}

#[cfg(test)]
mod tests {
    use torii_kds::sender::Rejected;

    use super::*;
    use crate::failover::replication::ReplicationTracker;
    use crate::kds_client::KdsClientStatus;

    /// A Kuma global, say, whose database was away for a moment.
    #[tokio::test(start_paused = true)]
    async fn what_the_global_refuses_is_told_and_offered_again_until_it_is_taken() {
        let notes = Notes {
            retries: RetrySchedule::default(),
            at_global: ReplicationTracker::default().at_global(),
        };
        let mut standing = KdsClientStatus::default();
        let mut take = |action| {
            if let Some((type_name, refusal)) = notes.take(action) {
                standing.refuse(&type_name, refusal);
            }
            let problems = standing.problems("east");
            problems.map(|problem| problem.reason).collect::<Vec<_>>()
        };
        let dataplane = KindName::new("Dataplane");
        let told = take(SenderAction::Rejected(Rejected {
            type_name: dataplane.clone(),
            message: "no database".to_owned(),
            keys: Vec::new(),
        }));
        assert!(told[0].contains("no database"), "{told:?}");
        assert_eq!(notes.retries.due().await, dataplane);
        let taken = |is_whole| SenderAction::Acknowledged {
            type_name: dataplane.clone(),
            mark: "east/1/4".parse().unwrap(),
            is_whole,
        };
        assert_eq!(take(taken(false)).len(), 1, "others were taken");
        assert!(take(taken(true)).is_empty());
    }

    #[test]
    fn a_zone_that_follows_and_is_not_heard_says_so() {
        let mut standing = KdsClientStatus {
            unoffered: "only 100 streams".to_owned(),
            ..KdsClientStatus::default()
        };
        assert_eq!(standing.problems("east").count(), 0, "it says more itself");
        standing.connect("global:5685");
        let told = standing.problems("east").next().unwrap();
        assert!(told.reason.ends_with("only 100 streams"), "{told:?}");
    }
}
