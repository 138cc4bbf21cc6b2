//! Authorizes long-lived streams: the proxy must own its name and its token must stay valid.
//! Applies to ADS, LRS and HDS.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tonic::Status;

use torii_ads::AccessRevoked;
use torii_api::{ReauthError, wait_until_invalid};
use torii_api_types::status::ProblemCode;
use torii_auth::{ProxyToken, TokenError};
use torii_index::ProxyId;
use torii_store::View;

use super::{ProxyAdmission, auth_error_status, reauth_status};
use crate::engine::snapshot_cache::StreamAuthorization;
use crate::proxies::authn::AuthenticatedProxy;
use crate::proxies::aux_stream::shutdown_status;
use crate::proxies::instance_id::ProxyInstanceId;
use crate::storage::replica;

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
        let view = self.view();
        if let Some(stored) = view.get(&proxy.id().key()) {
            let result = proxy.reauthorize(stored, &view);
            result.map_err(|reason| auth_error_status(proxy.id(), &reason))?;
        }
        let token_invalidated = wait_until_invalid(proxy.principal().clone(), self.keys.clone());
        Ok(Box::pin(async move {
            tokio::select! {
                error = token_invalidated => match error {
                    ReauthError::Token(TokenError::Expired { .. }) | ReauthError::Stopped => reauth_status(error),
                    ReauthError::Token(_) => revocation(reauth_status(error)),
                },
                reason = authorization.ended() => revocation(Status::unauthenticated(reason.to_string())),
            }
        }))
    }

    /// Returns whether a token may replace a stored Dataplane that it does not match: the token
    /// names the proxy, and the Dataplane was left behind by an earlier process, such as one that
    /// was killed before its type or tags were changed.
    pub(super) fn supersedes_stored(&self, token: &ProxyToken, id: &ProxyId, view: &View) -> bool {
        matches!(token, ProxyToken::Dataplane(token) if token.claims().name == id.name)
            && view
                .metadata_value(&replica::registration_key(id))
                .is_some()
            && !self.snapshots.is_connected(id)
            && self.authorize_stored(token, id, view).is_err()
    }

    /// Waits until the engine has seen the state that a proxy was authorized against. Until then, it
    /// could send the proxy the keys of an earlier Dataplane with the same name.
    pub(super) async fn wait_for_engine(&self, id: &ProxyId) -> Result<(), Status> {
        if self.engine.overlay.is_unindexed(id) {
            self.engine
                .query(|_| ())
                .await
                .ok_or_else(shutdown_status)?;
        }
        let revision = self.view().revision();
        let mut progress = self.engine.progress();
        let reached = progress.wait_for(|progress| progress.local_revision >= revision);
        reached.await.map(drop).map_err(|_| shutdown_status())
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
        self.rejections
            .record(id, ProblemCode::DuplicateProxyName, reason);
        Status::already_exists(format!("{}: {reason}", id.key()))
    }
}

/// Marks the end of a stream as one after which the proxy must get no more traffic.
fn revocation(mut status: Status) -> Status {
    status.set_source(Arc::new(AccessRevoked));
    status
}

/// Explains that a token matches the submitted Dataplane, but not the one that it would replace.
pub(super) fn name_taken_status(mismatch: &Status) -> Status {
    let message = format!(
        "the zone already has a Dataplane with this name that the token cannot replace. Choose another name, or stop its proxy and delete it ({})",
        mismatch.message()
    );
    Status::new(mismatch.code(), message)
}
