//! For how long a proxy may have what lasts: its name is its own, and its token fits. One rule for ADS and the streams beside it.

use std::pin::Pin;
use std::time::Duration;

use tonic::Status;

use torii_api::ended;
use torii_mesh::ProxyId;

use super::{ProxyAdmission, refused, told};
use crate::engine::snapshot_cache::StreamAuthorization;
use crate::proxies::authn::AuthenticatedProxy;
use crate::proxies::instance_id::ProxyInstanceId;

/// Time that a proxy waits for the end of another process that has its name: within it a zone notices that the other end of a
/// connection is gone, as after a machine has lost its power.
pub(crate) const UNTIL_FREE: Duration = Duration::from_secs(25);

impl ProxyAdmission {
    /// Resolves when a proxy may not have a stream any more, whichever it is, to what it is told then.
    ///
    /// # Errors
    /// When it may not already.
    pub(crate) fn lasting(
        &self,
        proxy: &AuthenticatedProxy,
        mut entitlement: StreamAuthorization,
    ) -> Result<Pin<Box<dyn Future<Output = Status> + Send>>, Status> {
        // The Dataplane may have become another between the proof and the entitlement.
        if let Some(stored) = self.store.view().get(&proxy.id().key()) {
            let fits = proxy.fits(&stored.spec, &stored.labels);
            fits.map_err(|why| refused(proxy.id(), &why))?;
        }
        let token_ended = ended(proxy.proof().clone(), self.keys.clone());
        Ok(Box::pin(async move {
            tokio::select! {
                ended = token_ended => told(ended),
                why = entitlement.ended() => Status::unauthenticated(why.to_string()),
            }
        }))
    }

    /// Waits for the end of another process that has the proxy's name. One that lives stays, and status names both.
    pub(crate) async fn until_free(
        &self,
        proxy: &AuthenticatedProxy,
        process: &ProxyInstanceId,
    ) -> Result<(), Status> {
        let free = self.slots.until_free(proxy.id(), process);
        tokio::select! {
            ended = ended(proxy.proof().clone(), self.keys.clone()) => return Err(told(ended)),
            _ = tokio::time::timeout(self.patience, free) => {}
        }
        let rival = self.slots.rival(proxy.id(), process);
        rival.map_or(Ok(()), |why| Err(self.taken(proxy.id(), &why)))
    }

    /// Notes that another proxy has the name of this one. Returns the status that this one gets.
    pub(super) fn taken(&self, id: &ProxyId, why: &str) -> Status {
        self.rivals.note(id, why);
        Status::already_exists(format!("{}: {why}", id.key()))
    }
}
