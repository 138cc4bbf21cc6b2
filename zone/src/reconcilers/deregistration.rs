//! Deregisters disconnected proxies.
//!
//! After a graceful shutdown, a self-registered Dataplane is deleted, unless its proxy can start again
//! from disk. Then, and after a revocation, it is marked not ready. After a lost connection, it is put
//! behind the connected endpoints. It is reported as disconnected until the proxy reconnects or an
//! operator deletes it. Operator-created Dataplanes are left unchanged.
//!
//! If most proxies disconnect together, the control plane itself is probably partitioned, so their
//! grace period is extended (decision 009).

use std::cell::LazyCell;

use jiff::Timestamp;

use torii_ads::{DisconnectReason, ProxyStatus, ProxyStatusTable};
use torii_api::resources::system_change;
use torii_index::{ProxyConnection, ProxyId};
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_store::{Proposal, ResourceChange, View};

use crate::engine::EngineHandle;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::proxies::grace_period::DisconnectTracker;
use crate::{cross_zone::ingress, proxies::unready, storage::replica};

/// Deletes or disables the Dataplanes of proxies whose grace period has expired.
#[derive(Debug)]
pub(crate) struct DeregistrationReconciler {
    pub(crate) disconnects: DisconnectTracker,
    pub(crate) snapshots: SnapshotCache,
    pub(crate) status_table: ProxyStatusTable,
    pub(crate) engine: EngineHandle,
}

impl Reconciler for DeregistrationReconciler {
    const NAME: &'static str = "deregistration";

    /// Triggered by disconnects, not by resource changes.
    fn is_triggered_by(&self, _changed: &ResourceChange) -> bool {
        false
    }

    fn reconcile(&self, view: &View, now: Timestamp) -> ReconcilePlan {
        let is_connected = |id: &ProxyId| self.snapshots.is_connected(id);
        let expired = self.disconnects.take_expired(is_connected);
        let mut proposal = Proposal::default();
        // Computed lazily, only if a connection was lost.
        let counts =
            LazyCell::new(|| (self.disconnects.count(is_connected), self.snapshots.count()));
        for id in &expired.proxies {
            let status = self.status_table.get(id).unwrap_or_default();
            let stopped = status.disconnect_reason == Some(DisconnectReason::Stopped);
            if !stopped && self.disconnects.extend_grace_period(id, counts.0, counts.1) {
                continue;
            }
            if let Some(deregistration) = deregister(view, id, &status) {
                proposal.changes.extend(deregistration.changes);
                proposal.metadata.extend(deregistration.metadata);
                continue;
            }
            if view.get(&id.key()).is_none() {
                self.status_table.remove(id);
            } else {
                self.engine.sync_disconnected(id.clone());
            }
            self.disconnects.end(id);
        }
        let next = expired
            .next
            .into_iter()
            .chain(self.disconnects.next_expiry())
            .min();
        ReconcilePlan {
            proposal,
            requeue_at: next.map(|remaining| now + remaining),
            ..ReconcilePlan::default()
        }
    }

    fn on_postponed(&self) {
        self.disconnects.postpone();
    }
}

/// Returns the proposal that deregisters a disconnected proxy, or `None` if there is nothing left
/// to do.
fn deregister(view: &View, id: &ProxyId, status: &ProxyStatus) -> Option<Proposal> {
    let reason = status.disconnect_reason.as_ref();
    let stopped = reason == Some(&DisconnectReason::Stopped);
    let is_lost = !stopped && !matches!(reason, Some(DisconnectReason::Revoked(_)));
    let metadata_key = replica::registration_key(id);
    let stored = view.get(&id.key());
    if view.metadata_value(&metadata_key).is_none() {
        let overwritten = replica::overwritten_key(id);
        if stored.is_none() && view.metadata_value(&overwritten).is_some() {
            return Some(Proposal {
                metadata: [(overwritten, None)].into(),
                ..Proposal::default()
            });
        }
        if !id.is_ingress() {
            return None;
        }
        let stored = stored?;
        if is_lost {
            return unready::mark_lost(view, id);
        }
        // Keep an operator-created ingress, but clear its services so that other zones stop routing
        // to it.
        let clear_services =
            ingress::advertisement_change(stored, ProxyConnection::Closed, &[], None)?;
        return Some(Proposal {
            changes: vec![clear_services],
            ..Proposal::default()
        });
    }
    if is_lost && stored.is_some() {
        return unready::mark_lost(view, id);
    }
    // One that starts from disk while it is cut off serves an old configuration, and status must say so.
    if (!stopped || status.keeps_config) && stored.is_some() {
        return unready::mark_unready(view, id);
    }
    // Delete the Dataplane and its registration metadata atomically.
    Some(Proposal {
        changes: stored
            .iter()
            .map(|stored| system_change::remove(stored))
            .collect(),
        metadata: [(metadata_key, None)].into(),
        ..Proposal::default()
    })
}
