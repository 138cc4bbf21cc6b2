//! Serves the zone-to-global KDS stream of one zone by committing the receiver state machine's
//! transactions to the store.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use futures::{Stream, TryStreamExt as _, stream};
use tokio::sync::{Notify, mpsc, oneshot};
use tonic::{Status, Streaming};

use torii_kds::digest::{DigestSeed, StoreCheck};
use torii_kds::driver::{self, CloseReason};
use torii_kds::fencing::GlobalFence;
use torii_kds::kuma::{self, NodeInfo};
use torii_kds::receiver::{self, Receiver, ReceiverError, Transaction};
use torii_kds::scope::{self, SyncOrigin};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryResponse;
use torii_resource::kinds::Dataplane;
use torii_resource::{Kind as _, KindName};
use torii_runtime::rejection_log::untrusted_message;
use torii_store::sim::failpoint;

use super::authn::AuthenticatedZone;
use super::ingest::ZoneResources;
use super::kuma_proxies::KumaProxies;
use super::registry::StreamRegistration;
use super::session::{ensure_zone, run_until_closed};
use super::state::KdsServerState;
use super::sync_limit::SyncSlot;
use super::{hold, ingest, recovery, zone_type};
use crate::metrics;

/// Serves a stream until it ends, then sends the final status to the client.
pub(super) async fn serve(
    zones: KdsServerState,
    client: AuthenticatedZone,
    registration: StreamRegistration,
    seed: Option<DigestSeed>,
    responses: Streaming<DeltaDiscoveryResponse>,
    queue: mpsc::Sender<receiver::ReceiverRequest>,
    status_tx: oneshot::Sender<Status>,
) {
    let streaming = receive(&zones, &client, seed, responses, queue);
    let status = Box::pin(run_until_closed(&zones, &client, &registration, streaming)).await;
    tracing::info!(zone = %client.zone, reason = status.message(), "zone-to-global stream closed");
    // The client may have disconnected already.
    let _ = status_tx.send(status);
}

/// Returns the node info that the global control plane sends on a zone-to-global stream. Its ID is
/// the zone's name (kds §1.6).
pub(super) fn node_info(
    zones: &KdsServerState,
    zone: &str,
    digest_seed: Option<DigestSeed>,
) -> NodeInfo {
    NodeInfo {
        id: zone.to_owned(),
        instance: zones.server_info.instance_id.clone(),
        version: zones.server_info.version.clone(),
        config: String::new(),
        checkpoint: None,
        needs_restore: false,
        digest_seed,
    }
}

async fn receive(
    zones: &KdsServerState,
    client: &AuthenticatedZone,
    seed: Option<DigestSeed>,
    responses: Streaming<DeltaDiscoveryResponse>,
    queue: mpsc::Sender<receiver::ReceiverRequest>,
) -> Status {
    if let Err(error) = ensure_zone(zones, &client.zone).await {
        return Status::unavailable(error.to_string());
    }
    if client.headers.process.is_none()
        && let Err(status) = zone_type::admit_kuma(zones, client).await
    {
        return status;
    }
    let origin = SyncOrigin::Zone {
        zone: Arc::from(client.zone.as_str()),
        prefix_names: !client.headers.hash_suffix,
    };
    let slot = SyncSlot::new(&zones.sync_limits.from_zone);
    slot.acquire().await;
    // A zone does not mark the end of its initial sync, but its Dataplanes are most of it.
    let responses = responses.inspect_ok(|response| {
        if response.type_url == Dataplane::DESCRIPTOR.name && kuma::is_complete(response) {
            slot.release();
        }
    });
    let is_empty = Notify::new();
    let kuma_proxies = client
        .headers
        .process
        .is_none()
        .then(|| KumaProxies::new(zones, &client.zone, &origin, queue.clone(), &is_empty));
    let responses = Box::pin(without_insights(responses, kuma_proxies));
    let view = match zones.store.linearizable().await {
        Ok(view) => view,
        Err(error) => return Status::unavailable(error.to_string()),
    };
    let config = |stored_keys| receiver::ReceiverConfig {
        types: kuma::global_types(),
        stored_keys,
        fence: GlobalFence::disabled(),
    };
    let index = zones.indexes.get(view.clone());
    let owned = index.owned_by(&client.zone);
    let receiver = match seed {
        Some(seed) => {
            let stored = ZoneResources::new(&view, &client.zone, &origin);
            let is_trusted = zones.trusted_zones.contains(&client.zone);
            Receiver::new(config(BTreeMap::new()))
                .resuming(seed, stored.versions(owned, is_trusted))
        }
        None => Receiver::new(config(scope::stored_keys(&origin, owned))),
    };
    let check = seed.map(|seed| (view.epoch(), Mutex::new(StoreCheck::new(seed))));
    drop((view, index));
    // Keep the control channel open, although nothing is ever sent on it.
    let (_control, controls) = mpsc::channel(1);
    let store =
        |transaction| commit_transaction(zones, client, &origin, check.as_ref(), transaction);
    let receiving = driver::run_receiver(receiver, responses, queue, controls, store, |pending| {
        tracing::warn!(zone = %client.zone, %pending, "unexpected pending approval; fencing is disabled on the global control plane");
    });
    let releasing = async {
        is_empty.notified().await;
        hold::release_when_configured(&zones.store, &client.zone).await
    };
    tokio::select! {
        reason = receiving => {
            if let CloseReason::Receiver(ReceiverError::DigestMismatch(kind)) = &reason {
                report_mismatch(&client.zone, kind, &reason.to_string());
            }
            reason.status()
        }
        Err(error) = releasing => Status::unavailable(error.to_string()),
        never = slot.expire(&client.zone) => match never {},
    }
}

/// Passes the responses of a Kuma zone through `proxies`.
fn without_insights(
    responses: impl Stream<Item = Result<DeltaDiscoveryResponse, Status>> + Unpin,
    proxies: Option<KumaProxies<'_>>,
) -> impl Stream<Item = Result<DeltaDiscoveryResponse, Status>> {
    stream::try_unfold((responses, proxies), |(mut responses, mut proxies)| async {
        while let Some(response) = responses.try_next().await? {
            let response = match &mut proxies {
                Some(proxies) => proxies.intercept(response).await?,
                None => Some(response),
            };
            if let Some(response) = response {
                return Ok(Some((response, (responses, proxies))));
            }
        }
        Ok(None)
    })
}

/// `check` is set for a Torii zone, with the epoch in which its stream opened.
async fn commit_transaction(
    zones: &KdsServerState,
    client: &AuthenticatedZone,
    origin: &SyncOrigin,
    check: Option<&(u64, Mutex<StoreCheck>)>,
    mut transaction: Transaction,
) -> Result<(), String> {
    transaction.skip_removal_if(|| failpoint::is_enabled(failpoint::SKIPPED_DELETION));
    if let Some(reason) = client.name_conflict(&zones.shared) {
        return Err(reason);
    }
    let by = format!("zone {}", client.zone);
    let process = client.headers.process.as_ref();
    let stored = zones.store.update(&by, |view| {
        let metadata = recovery::sender_metadata(view, &client.zone, process);
        let is_trusted = zones.trusted_zones.contains(&client.zone);
        let plan = ingest::plan(
            view,
            &client.zone,
            is_trusted,
            origin,
            &transaction,
            metadata,
        );
        (plan.proposals, plan.rejected)
    });
    let (_, rejected) = stored.await.map_err(|error| error.to_string())?;
    for reason in rejected {
        tracing::warn!(zone = %client.zone, %reason, "rejected resource from zone");
    }
    if let Some((epoch, check)) = check
        && let view = zones.store.view()
        // A restore changes the zone's resources and then closes the stream.
        && view.epoch() == *epoch
    {
        let stored = ZoneResources::new(&view, &client.zone, origin);
        let mut check = check.lock().unwrap_or_else(PoisonError::into_inner);
        if let Err(mismatch) = check.check(&transaction, &stored) {
            report_mismatch(&client.zone, &mismatch.kind, &mismatch.to_string());
            return Err(mismatch.to_string());
        }
    }
    let proxies = transaction
        .types
        .get(&KindName::new(Dataplane::DESCRIPTOR.name));
    if process.is_none() && proxies.is_some_and(|proxies| !proxies.upserts.is_empty()) {
        let held = hold::record_proxies(&zones.store, &client.zone, true).await;
        held.map_err(|error| error.to_string())?;
    }
    Ok(())
}

fn report_mismatch(zone: &str, kind: &KindName, reason: &str) {
    metrics::record_digest_mismatch(kind.as_str());
    tracing::error!(zone, reason = %untrusted_message(reason), "the copy of a zone's resources is wrong; closing the stream to repair it");
}
