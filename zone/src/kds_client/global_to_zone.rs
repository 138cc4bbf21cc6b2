//! The global-to-zone stream: the receiving machine between the connection and the zone's own store.

use std::collections::BTreeSet;
use std::error::Error as _;

use futures::{Stream, StreamExt as _, TryStreamExt as _};
use tokio::sync::mpsc;
use tonic::codec::CompressionEncoding;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use torii_kds::driver::{self, CloseReason};
use torii_kds::fencing::{FenceState, GlobalFence, LocalBaseline, PendingApproval};
use torii_kds::kuma::{self, MESSAGE_LIMIT, NodeInfo, header};
use torii_kds::receiver::{self, Receiver, ReceiverError};
use torii_kds::scope::{self, SyncOrigin};
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_proto::kuma::mesh::v1alpha1::sync::client::KDSSyncServiceClient;
use torii_store::sim::failpoint;

use super::{KdsClient, KdsClientStatus, Parting, connect, ingest};
use crate::config::GlobalAddress;
use crate::storage::replica;

/// Runs the stream until it ends; says why.
pub(super) async fn run(
    upstream: &KdsClient,
    address: &GlobalAddress,
    channel: Channel,
) -> Parting {
    // What an earlier stream has left behind half-way: this one starts from what it has stored.
    if let Err(error) = upstream.come_to_rest().await {
        return error.to_string().into();
    }
    let view = upstream.store.view();
    let memory = match replica::memory(&view) {
        Ok(memory) => memory,
        Err(error) => {
            upstream.set(|standing| standing.guard = error.to_string());
            return error.to_string().into();
        }
    };
    upstream.set(|standing| standing.holds = false);
    let (queue, requests) = mpsc::channel(driver::QUEUE);
    let blank = !replica::followed(&view);
    let requests = driver::requests(requests, node(upstream, &memory, blank));
    let requests = requests.inspect(follows(upstream, address));
    let copies = view.iter().map(|resource| &**resource);
    let copies = LocalBaseline::of(copies.filter(|resource| replica::is_copy(resource)));
    let receiver = Receiver::new(receiver::ReceiverConfig {
        types: kuma::zone_types(),
        held: scope::held(&SyncOrigin::Global, view.iter().map(|resource| &**resource)),
        guard: if failpoint::has(failpoint::LAGGING_REPLICA) {
            GlobalFence::off()
        } else {
            GlobalFence::new(memory).with_copies(copies)
        },
    });
    drop(view);
    let request = match connect::request(upstream, requests).await {
        Ok(request) => request,
        Err(error) => return error.to_string().into(),
    };
    // What an operator accepts is told by a new stream.
    let (controls, control) = mpsc::channel(1);
    let responses = Box::pin(responses(channel, request));
    let store = |transaction| {
        // A task of its own: what has begun is stored whatever becomes of the stream.
        let storing = ingest::store(upstream.clone(), transaction);
        let storing = upstream.storing.spawn(storing);
        async move { storing.await.unwrap_or_else(|error| Err(error.to_string())) }
    };
    let following = driver::receive(receiver, responses, queue, control, store, |hold| {
        tracing::warn!(%hold, "the global's set is held");
        upstream.set(|standing| held(standing, address, &hold));
    });
    let end = tokio::select! {
        end = following => end,
        () = reclaim(upstream, controls) => CloseReason::Stopped,
    };
    Parting {
        reason: ended(upstream, &end),
        is_taken: matches!(&end, CloseReason::Failed(status) if status.metadata().contains_key(header::TAKEN)),
    }
}

/// Asks again for what a resource of the zone stood in the way of, as soon as that is gone. Returns when the store stops.
async fn reclaim(upstream: &KdsClient, controls: mpsc::Sender<receiver::ReceiverEvent>) {
    let mut standing = upstream.standing.subscribe();
    let mut batches = upstream.store.watch(upstream.store.view().revision());
    let mut asked = BTreeSet::new();
    loop {
        let free = ingest::free(
            &upstream.store.view(),
            &standing.borrow_and_update().conflicts,
        );
        if !free.is_empty() && free != asked {
            // Closed only together with the stream.
            let _ = controls
                .send(receiver::ReceiverEvent::Again(free.clone()))
                .await;
        }
        asked = free;
        tokio::select! {
            batch = batches.next() => if batch.is_none() {
                return;
            },
            Ok(()) = standing.changed() => {}
        }
    }
}

/// Responses of the global. The subscriptions wait in the request for the stream: a Kuma global sends its headers with the
/// first answer only.
fn responses(
    channel: Channel,
    request: Request<impl Stream<Item = DeltaDiscoveryRequest> + Send + 'static>,
) -> impl Stream<Item = Result<DeltaDiscoveryResponse, Status>> {
    let mut client = KDSSyncServiceClient::new(channel)
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(MESSAGE_LIMIT);
    let opening = async move {
        let answer = client.global_to_zone_sync(request).await;
        answer.map(Response::into_inner)
    };
    futures::stream::once(opening).try_flatten()
}

/// The zone's node: the newest mark that it has, unless an operator lets any global through.
fn node(upstream: &KdsClient, memory: &FenceState, blank: bool) -> NodeInfo {
    NodeInfo {
        id: upstream.config.name.clone(),
        instance: upstream.about.instance_id.clone(),
        version: upstream.about.version.clone(),
        config: r#"{"store":{"type":"memory"}}"#.to_owned(),
        mark: memory.announced().cloned(),
        blank,
    }
}

/// The zone follows from the first answer on that it acknowledges: then it has stored what the global sent.
fn follows(
    upstream: &KdsClient,
    address: &GlobalAddress,
) -> impl FnMut(&DeltaDiscoveryRequest) + Send + 'static {
    let upstream = upstream.clone();
    let address = address.to_string();
    let mut follows = false;
    move |request| {
        if follows || request.response_nonce.is_empty() {
            return;
        }
        follows = true;
        tracing::info!(global = %address, "following the global");
        upstream.set(|standing| {
            standing.connect(&address);
            if !standing.holds {
                standing.guard.clear();
            }
        });
    }
}

/// The first set of this stream is held; what an earlier stream was refused for is replaced.
fn held(standing: &mut KdsClientStatus, address: &GlobalAddress, hold: &PendingApproval) {
    standing.guard = hold.to_string();
    standing.holds = true;
    standing.connect(&address.to_string());
}

fn ended(upstream: &KdsClient, end: &CloseReason) -> String {
    if let CloseReason::Receiver(ReceiverError::Refused(refusal)) = end {
        let reason = refusal.to_string();
        // The global is asked again every few seconds.
        if upstream.standing.borrow().guard != reason {
            tracing::warn!(%reason, "the zone does not follow this global and keeps serving what it has");
        }
        upstream.set(|standing| standing.guard = reason);
    }
    match end {
        CloseReason::Failed(status)
            if status.code() == Code::Unauthenticated && upstream.config.token_file.is_none() =>
        {
            let zone = &upstream.config.name;
            format!(
                "the zone has no token: make one at the global with `torii generate zone-token --zone {zone}`, and give the zone \
                 its file with --token-file"
            )
        }
        // What has followed a global was at the right port.
        CloseReason::Failed(status)
            if status.source().is_none() || upstream.standing.borrow().connected_to.is_empty() =>
        {
            connect::failure(status)
        }
        other => other.to_string(),
    }
}
