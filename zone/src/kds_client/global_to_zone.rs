//! The global-to-zone KDS stream. Drives the receiver state machine and writes its transactions to
//! the zone's store.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error as _;
use std::sync::{Arc, Mutex};

use futures::{Stream, StreamExt as _, TryStreamExt as _};
use tokio::sync::mpsc;
use tonic::codec::CompressionEncoding;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use torii_kds::digest::{DigestSeed, StoreCheck};
use torii_kds::driver::{self, CloseReason};
use torii_kds::fencing::{FenceState, GlobalFence, LocalBaseline, PendingApproval};
use torii_kds::kuma::{self, MAX_MESSAGE_BYTES, NodeInfo};
use torii_kds::receiver::{self, Receiver, ReceiverError, Transaction};
use torii_kds::scope::{self, SyncOrigin};
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_proto::kuma::mesh::v1alpha1::sync::client::KDSSyncServiceClient;
use torii_store::View;
use torii_store::sim::failpoint;

use super::digests::{GlobalResources, report_mismatch};
use super::{KdsClient, KdsClientStatus, connect, ingest};
use crate::config::GlobalAddress;
use crate::storage::replica;

/// Runs the stream and returns why it ended.
pub(super) async fn run(kds: &KdsClient, address: &GlobalAddress, channel: Channel) -> String {
    // Finish persisting what the previous stream received, because this one resumes from the stored
    // state.
    if let Err(error) = kds.flush().await {
        return error.to_string();
    }
    let view = kds.store.view();
    let fence = match replica::fence_state(&view) {
        Ok(fence) => fence,
        Err(error) => {
            kds.update_status(|status| status.fence_reason = error.to_string());
            return error.to_string();
        }
    };
    kds.update_status(|status| status.approval_pending = false);
    let (queue, requests) = mpsc::channel(driver::QUEUE_CAPACITY);
    let never_synced = !replica::has_synced(&view);
    let seed = DigestSeed::random();
    let node = node_info(kds, &fence, never_synced, seed);
    let requests = driver::encode_requests(requests, node).inspect(on_first_ack(kds, address));
    let receiver = new_receiver(view, fence, seed);
    let request = match connect::build_request(kds, requests).await {
        Ok(request) => request,
        Err(error) => return error.to_string(),
    };
    // An operator's approval takes effect on a new stream, not through this channel.
    let (control_tx, control_rx) = mpsc::channel(1);
    let responses = Box::pin(open_responses(channel, request));
    let check = Arc::new(Mutex::new(StoreCheck::new(seed)));
    let store = |mut transaction: Transaction| {
        transaction.skip_removal_if(|| failpoint::is_enabled(failpoint::SKIPPED_DELETION));
        // Spawn a task, so that the write completes even if the stream is dropped.
        let persist = ingest::persist(kds.clone(), transaction, Arc::clone(&check));
        let persist = kds.persist_tasks.spawn(persist);
        async move { persist.await.unwrap_or_else(|error| Err(error.to_string())) }
    };
    let receiving = driver::run_receiver(
        receiver,
        responses,
        queue,
        control_rx,
        store,
        |approval| {
            tracing::warn!(%approval, "initial sync from the global control plane is pending operator approval");
            kds.update_status(|status| set_pending_approval(status, address, &approval));
        },
    );
    let end = tokio::select! {
        end = receiving => end,
        () = retry_conflicts(kds, control_tx) => CloseReason::Stopped,
    };
    describe_close(kds, &end)
}

/// Creates the receiver of a stream. It resumes only if the fence admits nothing but the Torii
/// cluster that the zone has synced from.
fn new_receiver(view: View, state: FenceState, seed: DigestSeed) -> Receiver {
    let can_resume = state.announced_checkpoint().is_some();
    let mut config = receiver::ReceiverConfig {
        types: kuma::zone_types(),
        stored_keys: BTreeMap::new(),
        fence: if failpoint::is_enabled(failpoint::LAGGING_REPLICA) {
            GlobalFence::disabled()
        } else {
            GlobalFence::new(state)
        },
    };
    if can_resume {
        return Receiver::new(config).resuming(seed, GlobalResources(view).versions());
    }
    let resources = || view.iter().map(|resource| &**resource);
    let baseline = resources().filter(|resource| replica::is_from_global(resource));
    config.fence = config
        .fence
        .with_baseline(LocalBaseline::from_resources(baseline));
    config.stored_keys = scope::stored_keys(&SyncOrigin::Global, resources());
    Receiver::new(config).with_digests(seed)
}

/// Requests a resource again once the zone resource with the same name is deleted. Returns when the
/// store stops.
async fn retry_conflicts(kds: &KdsClient, control_tx: mpsc::Sender<receiver::ReceiverEvent>) {
    let mut status = kds.status.subscribe();
    let mut batches = kds.store.watch(kds.store.view().revision());
    let mut requested = BTreeSet::new();
    loop {
        let resolved =
            ingest::resolved_conflicts(&kds.store.view(), &status.borrow_and_update().conflicts);
        if !resolved.is_empty() && resolved != requested {
            // The channel closes only when the stream ends.
            let _ = control_tx
                .send(receiver::ReceiverEvent::RetryKeys(resolved.clone()))
                .await;
        }
        requested = resolved;
        tokio::select! {
            batch = batches.next() => if batch.is_none() {
                return;
            },
            Ok(()) = status.changed() => {}
        }
    }
}

/// Opens the stream lazily and returns its responses. Subscriptions must be queued first, because a
/// Kuma global sends headers only with its first response.
fn open_responses(
    channel: Channel,
    request: Request<impl Stream<Item = DeltaDiscoveryRequest> + Send + 'static>,
) -> impl Stream<Item = Result<DeltaDiscoveryResponse, Status>> {
    let mut client = KDSSyncServiceClient::new(channel)
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(MAX_MESSAGE_BYTES);
    let opening = async move {
        let response = client.global_to_zone_sync(request).await;
        response.map(Response::into_inner)
    };
    futures::stream::once(opening).try_flatten()
}

/// Returns the node info, which includes the latest checkpoint unless an operator has approved the
/// next global.
fn node_info(
    kds: &KdsClient,
    fence: &FenceState,
    never_synced: bool,
    seed: DigestSeed,
) -> NodeInfo {
    NodeInfo {
        id: kds.config.name.clone(),
        instance: kds.server_info.instance_id.clone(),
        version: kds.server_info.version.clone(),
        config: r#"{"store":{"type":"memory"}}"#.to_owned(),
        checkpoint: fence.announced_checkpoint().cloned(),
        needs_restore: never_synced,
        digest_seed: Some(seed),
    }
}

/// Returns a request observer that marks the zone connected on its first ACK, when the global's
/// response has been stored.
fn on_first_ack(
    kds: &KdsClient,
    address: &GlobalAddress,
) -> impl FnMut(&DeltaDiscoveryRequest) + Send + 'static {
    let kds = kds.clone();
    let address = address.to_string();
    let mut acked = false;
    move |request| {
        if acked || request.response_nonce.is_empty() {
            return;
        }
        acked = true;
        tracing::info!(global = %address, "connected to the global control plane");
        kds.update_status(|status| {
            status.set_connected(&address);
            if !status.approval_pending {
                status.fence_reason.clear();
            }
        });
    }
}

/// Records that the initial sync is pending approval, replacing any earlier fence reason.
fn set_pending_approval(
    status: &mut KdsClientStatus,
    address: &GlobalAddress,
    approval: &PendingApproval,
) {
    status.fence_reason = approval.to_string();
    status.approval_pending = true;
    status.set_connected(&address.to_string());
}

fn describe_close(kds: &KdsClient, end: &CloseReason) -> String {
    if let CloseReason::Receiver(ReceiverError::DigestMismatch(kind)) = end {
        report_mismatch(kind, &end.to_string());
    }
    if let CloseReason::Receiver(ReceiverError::Fenced(error)) = end {
        let reason = error.to_string();
        // The zone reconnects every few seconds, so log only changes.
        if kds.status.borrow().fence_reason != reason {
            tracing::warn!(%reason, "rejected the global control plane; serving cached configuration");
        }
        kds.update_status(|status| status.fence_reason = reason);
    }
    match end {
        CloseReason::Failed(status)
            if status.code() == Code::Unauthenticated && kds.config.token_file.is_none() =>
        {
            let zone = &kds.config.name;
            format!(
                "the zone has no token. Run `torii generate zone-token --zone {zone}` against the global control plane and pass the file with --token-file"
            )
        }
        // A transport error after a successful sync does not indicate a wrong port.
        CloseReason::Failed(status)
            if status.source().is_none() || kds.status.borrow().connected_to.is_empty() =>
        {
            connect::describe_failure(status)
        }
        other => other.to_string(),
    }
}
