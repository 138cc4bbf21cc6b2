//! Authorizes long-lived streams: the proxy must own its name and its token must stay valid.
//! Applies to ADS, LRS and HDS.

use std::pin::Pin;
use std::time::Duration;

use tonic::Status;

use torii_api::wait_until_invalid;
use torii_mesh::ProxyId;

use super::{ProxyAdmission, auth_error_status, reauth_status};
use crate::engine::snapshot_cache::StreamAuthorization;
use crate::proxies::authn::AuthenticatedProxy;
use crate::proxies::instance_id::ProxyInstanceId;

/// How long a proxy waits for another process to release its name. This is enough for the zone to
/// detect a dead connection, for example after a host loses power.
pub(crate) const NAME_RELEASE_TIMEOUT: Duration = Duration::from_secs(25);

impl ProxyAdmission {
    /// Returns a future that resolves to an error status when the proxy is no longer authorized to
    /// hold a stream.
    ///
    /// # Errors
    /// Fails if the proxy is already unauthorized.
    pub(crate) fn watch_authorization(
        &self,
        proxy: &AuthenticatedProxy,
        mut authorization: StreamAuthorization,
    ) -> Result<Pin<Box<dyn Future<Output = Status> + Send>>, Status> {
        // The Dataplane may have changed between authentication and the creation of
        // `authorization`.
        if let Some(stored) = self.store.view().get(&proxy.id().key()) {
            let result = proxy.reauthorize(&stored.spec, &stored.labels);
            result.map_err(|reason| auth_error_status(proxy.id(), &reason))?;
        }
        let token_invalidated = wait_until_invalid(proxy.principal().clone(), self.keys.clone());
        Ok(Box::pin(async move {
            tokio::select! {
                error = token_invalidated => reauth_status(error),
                reason = authorization.ended() => Status::unauthenticated(reason.to_string()),
            }
        }))
    }

    /// Waits for another process to release the proxy's name. If it stays connected, it keeps the
    /// name and the conflict is shown in status.
    pub(crate) async fn wait_for_name(
        &self,
        proxy: &AuthenticatedProxy,
        instance: &ProxyInstanceId,
    ) -> Result<(), Status> {
        let released = self.snapshots.wait_for_name(proxy.id(), instance);
        tokio::select! {
            error = wait_until_invalid(proxy.principal().clone(), self.keys.clone()) => return Err(reauth_status(error)),
            _ = tokio::time::timeout(self.name_release_timeout, released) => {}
        }
        let conflict = self.snapshots.conflict(proxy.id(), instance);
        conflict.map_or(Ok(()), |reason| {
            Err(self.reject_name_conflict(proxy.id(), &reason))
        })
    }

    /// Records a name conflict and returns the status for the rejected proxy.
    pub(super) fn reject_name_conflict(&self, id: &ProxyId, reason: &str) -> Status {
        self.name_conflicts.record(id, reason);
        Status::already_exists(format!("{}: {reason}", id.key()))
    }
}
