//! The zone-to-global stream of one zone: the receiving machine, which decides, into the store.

use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};
use tonic::{Status, Streaming};

use torii_kds::driver;
use torii_kds::fencing::GlobalFence;
use torii_kds::kuma::{self, NodeInfo};
use torii_kds::receiver::{self, Receiver, Transaction};
use torii_kds::scope::{self, SyncOrigin};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryResponse;

use super::authn::AuthenticatedZone;
use super::registry::StreamRegistration;
use super::session::{ensure_zone, until_ended};
use super::state::KdsServerState;
use super::{ingest, recovery, zone_type};

/// Serves a stream until it ends, and tells the client why.
pub(super) async fn serve(
    zones: KdsServerState,
    accepted: AuthenticatedZone,
    seat: StreamRegistration,
    responses: Streaming<DeltaDiscoveryResponse>,
    queue: mpsc::Sender<receiver::ReceiverRequest>,
    end: oneshot::Sender<Status>,
) {
    let streaming = receive(&zones, &accepted, responses, queue);
    let status = until_ended(&zones, &accepted, &seat, streaming).await;
    tracing::info!(zone = %accepted.zone, reason = status.message(), "zone-to-global stream ended");
    // The client may be gone already.
    let _ = end.send(status);
}

/// The global's own node on a zone-to-global stream: it bears the zone's name (kds §1.6).
pub(super) fn node(zones: &KdsServerState, zone: &str) -> NodeInfo {
    NodeInfo {
        id: zone.to_owned(),
        instance: zones.about.instance_id.clone(),
        version: zones.about.version.clone(),
        config: String::new(),
        mark: None,
        blank: false,
    }
}

async fn receive(
    zones: &KdsServerState,
    accepted: &AuthenticatedZone,
    responses: Streaming<DeltaDiscoveryResponse>,
    queue: mpsc::Sender<receiver::ReceiverRequest>,
) -> Status {
    if let Err(error) = ensure_zone(zones, &accepted.zone).await {
        return Status::unavailable(error.to_string());
    }
    if accepted.headers.process.is_none()
        && let Err(refused) = zone_type::admit_kuma(zones, accepted).await
    {
        return refused;
    }
    let origin = SyncOrigin::Zone {
        zone: Arc::from(accepted.zone.as_str()),
        prefix: !accepted.headers.hash_suffix,
    };
    let view = match zones.store.linearizable().await {
        Ok(view) => view,
        Err(error) => return Status::unavailable(error.to_string()),
    };
    let receiver = Receiver::new(receiver::ReceiverConfig {
        types: kuma::global_types(),
        held: scope::held(&origin, view.iter().map(|resource| &**resource)),
        guard: GlobalFence::off(),
    });
    drop(view);
    // Held open: nothing asks this machine for anything from outside.
    let (_control, controls) = mpsc::channel(1);
    let store = |transaction: Transaction| take_in(zones, accepted, &origin, transaction);
    let end = driver::receive(receiver, responses, queue, controls, store, |hold| {
        tracing::warn!(zone = %accepted.zone, %hold, "unexpected: nothing is held at the global");
    })
    .await;
    end.status()
}

async fn take_in(
    zones: &KdsServerState,
    accepted: &AuthenticatedZone,
    origin: &SyncOrigin,
    transaction: Transaction,
) -> Result<(), String> {
    if let Some(reason) = accepted.rival(&zones.shared) {
        return Err(reason);
    }
    let by = format!("zone {}", accepted.zone);
    let process = accepted.headers.process.as_ref();
    let stored = zones.store.update(&by, |view| {
        let remember = recovery::remember(view, &accepted.zone, process);
        let plan = ingest::plan(view, &accepted.zone, origin, &transaction, remember);
        (plan.proposals, plan.refused)
    });
    let (_, refused) = stored.await.map_err(|error| error.to_string())?;
    for reason in refused {
        tracing::warn!(zone = %accepted.zone, %reason, "a resource of the zone is not taken in");
    }
    Ok(())
}
