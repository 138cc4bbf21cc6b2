//! Records in the store which proxies have connected, so that they are still expected after a
//! restart. Only the first connection of a proxy and the deletion of its resource cause a write.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;

use torii_index::ProxyId;
use torii_resource::Resource;
use torii_resource::kinds::Dataplane;
use torii_store::{Proposal, Store, View};

use crate::engine::EngineStatus;
use crate::storage::replica;

/// Pause after each update, so that proxies that connect together share an fsync.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
/// Keeps a proposal below the store's size limit.
const MAX_RECORDS_PER_PROPOSAL: usize = 5_000;

/// Keeps the records in sync with the engine's expected proxies, until the engine stops.
pub(crate) async fn run(store: Store, mut status: watch::Receiver<Arc<EngineStatus>>) {
    let mut saved = orphans(&store.view());
    loop {
        let current = status.borrow_and_update().sidecars.clone();
        let update = store.update("expected proxies", |view| {
            (proposals(view, &saved, &current), ())
        });
        let result = update.await;
        tokio::time::sleep(UPDATE_INTERVAL).await;
        if let Err(error) = result {
            tracing::warn!(%error, "failed to record expected proxies");
            continue;
        }
        saved = current;
        if status.changed().await.is_err() {
            return;
        }
    }
}

/// Returns whether a Dataplane cannot work as a plain endpoint. `has_mtls` refers to its mesh.
pub(crate) fn needs_sidecar(dataplane: &Resource, has_mtls: bool) -> bool {
    let spec = dataplane.decode::<Dataplane>().unwrap_or_default();
    let networking = spec.networking.unwrap_or_default();
    !networking.outbound.is_empty()
        || networking.transparent_proxying.is_some()
        || networking.inbound.iter().any(|inbound| {
            let address = if inbound.address.is_empty() {
                &networking.address
            } else {
                &inbound.address
            };
            has_mtls
                || ![0, inbound.port].contains(&inbound.service_port)
                || !["", address.as_str()].contains(&inbound.service_address.as_str())
        })
}

/// Returns the proxies that were deleted just before the zone stopped, and still have a record.
fn orphans(view: &View) -> BTreeSet<ProxyId> {
    // A zone that lost its store can have the records before it has the resources.
    if !replica::has_synced(view) {
        return BTreeSet::new();
    }
    replica::expected(view)
        .filter(|id| view.get(&id.key()).is_none())
        .collect()
}

fn proposals(view: &View, saved: &BTreeSet<ProxyId>, current: &BTreeSet<ProxyId>) -> Vec<Proposal> {
    let updates: Vec<_> = saved
        .symmetric_difference(current)
        .filter_map(|id| {
            let is_registered = view
                .metadata_value(&replica::registration_key(id))
                .is_some();
            let value = (current.contains(id) && !is_registered).then(|| Bytes::from_static(b"1"));
            let key = replica::expected_key(id);
            (view.metadata_value(&key) != value.as_ref()).then_some((key, value))
        })
        .collect();
    updates
        .chunks(MAX_RECORDS_PER_PROPOSAL)
        .map(|chunk| Proposal {
            metadata: chunk.iter().cloned().collect(),
            ..Proposal::default()
        })
        .collect()
}
