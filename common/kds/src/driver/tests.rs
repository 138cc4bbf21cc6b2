//! Tests with two connected drivers, and with unresponsive peers. Timeouts use tokio's paused
//! clock.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use torii_resource::{KindName, Resource, ResourceKey, Stamp};

use super::*;
use crate::fencing::{FenceState, GlobalFence};
use crate::scope::{SyncScope, Variant};
use crate::sender::{FullSnapshot, PeerChanges};
use crate::version::PROGRESS;

fn scope() -> SyncScope {
    SyncScope::ToZone {
        variant: Variant::Torii,
        public_key: |_| None,
    }
}

fn mesh(name: &str) -> Resource {
    Resource {
        key: ResourceKey::new("Mesh", "", name),
        labels: [].into(),
        spec: bytes::Bytes::new(),
        created: Stamp::default(),
        modified: Stamp::default(),
    }
}

fn loaded(revision: u64, resources: &[Resource]) -> sender::SenderEvent {
    let resources: Vec<_> = resources.iter().cloned().map(Arc::new).collect();
    sender::SenderEvent::Loaded(FullSnapshot {
        checkpoint: format!("c/1/{revision}").parse().unwrap(),
        types: scope().snapshot(&resources),
        complete: None,
    })
}

fn node() -> NodeInfo {
    NodeInfo {
        id: "east".to_owned(),
        instance: "i".to_owned(),
        version: "2.13.9".to_owned(),
        config: String::new(),
        checkpoint: None,
        needs_restore: false,
        digest_seed: None,
    }
}

fn subscribe(type_name: &str) -> DeltaDiscoveryRequest {
    let request = receiver::ReceiverRequest {
        type_name: KindName::new(type_name),
        nonce: String::new(),
        subscribe: vec!["*".to_owned()],
        unsubscribe: Vec::new(),
        error: None,
        offer: None,
    };
    kuma::encode_request(request, &node())
}

fn sender(torii: bool, mesh_first: bool) -> Sender {
    Sender::new(sender::SenderConfig {
        torii,
        mesh_first,
        ..sender::SenderConfig::default()
    })
}

/// Sends updates through Kuma's messages to the receiver's store, and checks the ACKs.
#[tokio::test]
async fn change_is_stored_and_acknowledged() {
    let (responses_tx, responses_rx) = mpsc::channel(QUEUE_CAPACITY);
    let (requests_tx, requests_rx) = mpsc::channel(QUEUE_CAPACITY);
    let (updates, updates_rx) = mpsc::channel(8);
    let (_control, control_rx) = mpsc::channel(8);
    let (checkpoints_tx, mut checkpoints) = mpsc::unbounded_channel();
    let stored = Arc::new(Mutex::new(BTreeSet::new()));

    let requests = encode_requests(requests_rx, node()).map(Ok);
    let global = tokio::spawn(async move {
        let (peer, requests) = peek_peer(Box::pin(requests)).await?;
        let sender = sender(peer.torii, true);
        let notify = move |action| {
            if let sender::SenderAction::Acknowledged {
                type_name,
                checkpoint,
                ..
            } = action
                && type_name.as_str() == PROGRESS
            {
                checkpoints_tx.send(checkpoint.to_string()).unwrap();
            }
        };
        Err::<(), CloseReason>(run_sender(sender, requests, responses_tx, updates_rx, notify).await)
    });
    let receiver = Receiver::new(receiver::ReceiverConfig {
        types: kuma::zone_types(),
        stored_keys: BTreeMap::new(),
        fence: GlobalFence::new(FenceState::default()),
    });
    let shared = Arc::clone(&stored);
    let store = move |transaction: Transaction| {
        let shared = Arc::clone(&shared);
        async move {
            let mut shared = shared.lock().unwrap();
            for change in transaction.types.into_values() {
                shared.extend(change.upserts.keys().map(ToString::to_string));
                shared.retain(|key| {
                    !change
                        .removals
                        .iter()
                        .any(|removed| removed.to_string() == *key)
                });
            }
            Ok(())
        }
    };
    let responses = encode_responses(responses_rx, "global".to_owned()).map(Ok);
    let zone = tokio::spawn(run_receiver(
        receiver,
        Box::pin(responses),
        requests_tx,
        control_rx,
        store,
        |_| {},
    ));

    updates
        .send(loaded(1, &[mesh("a"), mesh("b")]))
        .await
        .unwrap();
    assert_eq!(checkpoints.recv().await.unwrap(), "c/1/1");
    assert_eq!(
        *stored.lock().unwrap(),
        BTreeSet::from(["a.".to_owned(), "b.".to_owned()])
    );

    let change = sender::SenderEvent::Changed(PeerChanges {
        shared: BTreeMap::new(),
        checkpoint: "c/1/2".parse().unwrap(),
        types: BTreeMap::from([(
            KindName::new("Mesh"),
            scope().change(Some(&mesh("a")), None),
        )]),
    });
    updates.send(change).await.unwrap();
    assert_eq!(checkpoints.recv().await.unwrap(), "c/1/2");
    assert_eq!(*stored.lock().unwrap(), BTreeSet::from(["b.".to_owned()]));

    drop(updates);
    assert!(matches!(global.await.unwrap(), Err(CloseReason::Stopped)));
    assert!(matches!(zone.await.unwrap(), CloseReason::Closed));
}

#[tokio::test(start_paused = true)]
async fn unacknowledged_response_times_out() {
    let (responses_tx, _responses) = mpsc::channel(QUEUE_CAPACITY);
    let (updates, updates_rx) = mpsc::channel(8);
    updates.send(loaded(1, &[])).await.unwrap();
    let requests = Box::pin(stream::iter([Ok(subscribe("Secret"))]).chain(stream::pending()));
    let start = Instant::now();
    let reason = run_sender(
        sender(false, false),
        requests,
        responses_tx,
        updates_rx,
        |_| {},
    )
    .await;
    assert_eq!(
        reason.status().message(),
        "timed out after 60s waiting for the peer to acknowledge Secret response 1"
    );
    assert_eq!(reason.status().code(), Code::Unavailable);
    assert!(start.elapsed() >= ACK_TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn other_types_stop_waiting_for_mesh_after_timeout() {
    let (responses_tx, mut responses) = mpsc::channel(QUEUE_CAPACITY);
    let (updates, updates_rx) = mpsc::channel(8);
    updates.send(loaded(1, &[])).await.unwrap();
    let requests = Box::pin(stream::iter([Ok(subscribe("Secret"))]).chain(stream::pending()));
    let start = Instant::now();
    let driver = tokio::spawn(run_sender(
        sender(false, true),
        requests,
        responses_tx,
        updates_rx,
        |_| {},
    ));
    assert_eq!(responses.recv().await.unwrap().type_name.as_str(), "Secret");
    assert_eq!(start.elapsed().as_secs(), MESH_SYNC_TIMEOUT.as_secs());
    drop(updates);
    assert!(matches!(driver.await.unwrap(), CloseReason::Stopped));
}

#[tokio::test]
async fn full_queue_closes_stream() {
    let (responses_tx, _responses) = mpsc::channel(1);
    let (updates, updates_rx) = mpsc::channel(8);
    updates.send(loaded(1, &[])).await.unwrap();
    let flood = Box::pin(
        stream::iter(["A", "B", "C"])
            .map(|name| Ok(subscribe(name)))
            .chain(stream::pending()),
    );
    let reason = run_sender(
        sender(false, false),
        flood,
        responses_tx,
        updates_rx,
        |_| {},
    )
    .await;
    assert!(matches!(reason, CloseReason::QueueFull), "{reason}");
}

#[tokio::test]
async fn server_stream_never_ends_with_ok() {
    for send_status in [true, false] {
        let (end, end_rx) = oneshot::channel();
        let mut items = Box::pin(with_close_status(stream::iter([1]), end_rx));
        if send_status {
            end.send(CloseReason::Closed.status()).unwrap();
        } else {
            drop(end);
        }
        assert_eq!(items.next().await.unwrap().unwrap(), 1);
        assert_eq!(
            items.next().await.unwrap().unwrap_err().code(),
            Code::Unavailable
        );
        assert!(items.next().await.is_none());
    }
}

#[tokio::test]
async fn store_failure_closes_stream() {
    let response = kuma::encode_response(
        &sender::SenderResponse {
            type_name: KindName::new("Mesh"),
            nonce: "1".to_owned(),
            entries: scope()
                .entry(&mesh("a"))
                .map(Arc::new)
                .into_iter()
                .collect(),
            removed: Vec::new(),
            checkpoint: None,
            full: true,
            comparison: None,
        },
        "global",
    );
    let receiver = Receiver::new(receiver::ReceiverConfig {
        types: kuma::zone_types(),
        stored_keys: BTreeMap::new(),
        fence: GlobalFence::disabled(),
    });
    let (requests_tx, mut requests) = mpsc::channel(QUEUE_CAPACITY);
    let (_control, control_rx) = mpsc::channel(8);
    let responses = Box::pin(stream::iter([Ok(response)]).chain(stream::pending()));
    let store = |_| async { Err("disk full".to_owned()) };
    let reason = run_receiver(receiver, responses, requests_tx, control_rx, store, |_| {}).await;
    assert_eq!(
        reason.to_string(),
        "failed to store resources from the peer: disk full"
    );
    requests.close();
    let mut sent = 0;
    while let Some(request) = requests.recv().await {
        assert_eq!(request.nonce, "", "no response should be acknowledged");
        sent += 1;
    }
    assert_eq!(sent, kuma::zone_types().len());
}

#[test]
fn transport_error_hides_library_details() {
    let source = std::io::Error::other("h2 protocol error");
    let transport_error = CloseReason::Failed(Status::from_error(Box::new(source)));
    assert_eq!(transport_error.to_string(), "connection lost");
    let rejected = CloseReason::Failed(Status::unauthenticated("token expired"));
    assert_eq!(rejected.to_string(), "stream failed: token expired");
}

#[tokio::test]
async fn timers_stay_bounded_while_one_ack_is_withheld() {
    let mut sender = sender(false, false);
    let mut timers = Timers::default();
    let subscriptions = ["Mesh"]
        .into_iter()
        .chain(["Secret"; 4 * sender::MAX_TYPES]);
    let events = subscriptions.map(|name| kuma::decode_request(subscribe(name)));
    for event in [loaded(1, &[mesh("a")])].into_iter().chain(events) {
        for action in sender.handle(event).unwrap() {
            if let sender::SenderAction::Send(response) = action {
                timers.record_sent(&response);
            }
        }
        timers.update(&sender);
        assert!(timers.sent.len() <= 2 * sender::MAX_TYPES);
    }
    assert!(timers.sent.len() > 1);
    assert_eq!(timers.sent[0].0.as_str(), "Mesh");
}
