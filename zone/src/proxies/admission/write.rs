//! Writes a proxy's resource on its behalf. If the store cannot commit that now, it is served from the
//! [overlay](crate::engine::overlay) and committed later.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use torii_ads::DisconnectReason;
use torii_index::ProxyId;
use torii_store::{Error, Proposal, View};

use super::ProxyAdmission;
use crate::engine::overlay::{PendingWrite, ProxyWriteError};

/// How long a proxy waits for the store.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Only an attempt shows whether a quorum can write again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

impl ProxyAdmission {
    /// Returns the state against which proxies are authorized, including their pending writes.
    pub(crate) fn view(&self) -> View {
        self.engine.overlay.view()
    }

    /// Makes a proposal for a proxy's resource visible in [`Self::view`], within [`COMMIT_TIMEOUT`].
    /// `planned_from` is the view against which it was authorized.
    ///
    /// # Errors
    /// Fails if the resource has changed since that view, if the store has stopped or can never accept
    /// the proposal, or if too many writes are pending.
    pub(crate) async fn write(
        &self,
        id: &ProxyId,
        planned_from: &View,
        proposal: Proposal,
    ) -> Result<(), ProxyWriteError> {
        let has_leader = self.store.members().borrow().leader.is_some();
        if has_leader && self.engine.overlay.get(id).is_none() {
            if self.store.view().get(&id.key()) != planned_from.get(&id.key()) {
                return Err(ProxyWriteError::Conflict);
            }
            match timeout(COMMIT_TIMEOUT, self.store.propose(proposal.clone())).await {
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(Error::Conflict { .. })) => return Err(ProxyWriteError::Conflict),
                Ok(Err(Error::Retry { .. } | Error::Unknown(_))) | Err(_) => {}
                Ok(Err(error)) => return Err(ProxyWriteError::Store(error)),
            }
        }
        let write = self.engine.overlay.insert(id, planned_from, proposal)?;
        tracing::warn!(proxy = %id, "serving the proxy from memory until the store accepts writes");
        tokio::spawn(self.clone().commit_later(id.clone(), write));
        Ok(())
    }

    /// Retries a write until the store decides on it, or until it is replaced or discarded.
    async fn commit_later(self, id: ProxyId, write: Arc<PendingWrite>) {
        let overlay = &self.engine.overlay;
        let is_stored = loop {
            sleep(RETRY_DELAY).await;
            // Without a quorum, each proposal would stay in the leader's log.
            let read = self.store.linearizable().await;
            if overlay
                .get(&id)
                .is_none_or(|current| !Arc::ptr_eq(&current, &write))
            {
                return;
            }
            let result = match read {
                Ok(_) => self.store.propose(write.proposal.clone()).await,
                Err(error) => Err(error),
            };
            match result {
                Ok(_) => break true,
                Err(Error::Conflict { .. } | Error::Rejected(_)) => {
                    break write.is_in(&self.store.view());
                }
                Err(Error::Retry { .. } | Error::Unknown(_)) => {}
                Err(Error::Stopped(_) | Error::Outdated(_)) => return,
            }
        };
        if overlay.remove(&id, &write) && !is_stored {
            // The proxy registers again, and is checked against what the store has now.
            self.snapshots.evict(&id);
        }
        if id.is_ingress() {
            self.advertised_services.trigger_reconcile();
        }
        // An earlier grace period may have ended when there was nothing to deregister.
        if !self.snapshots.is_connected(&id) {
            self.disconnects.begin(id, self.grace_period);
        }
    }

    /// Discards the pending write of a proxy that has stopped or was revoked. One that has only lost its
    /// connection stays an endpoint (decision 009).
    pub(super) fn discard_write_if_gone(&self, id: &ProxyId) {
        let Some(write) = self.engine.overlay.get(id) else {
            return;
        };
        let reason = self
            .status_table
            .get(id)
            .and_then(|status| status.disconnect_reason);
        if matches!(
            reason,
            Some(DisconnectReason::Stopped | DisconnectReason::Revoked(_))
        ) {
            // If a successor has just registered, the engine closes its stream, and it registers again.
            self.engine.overlay.remove(id, &write);
        }
    }
}
