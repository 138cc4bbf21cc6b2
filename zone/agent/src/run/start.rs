//! Decides whether Envoy starts from the zone or from the saved configuration.

use std::time::Duration;

use tokio::time::Instant;
use tonic::Code;

use torii_auth::token::{self, TokenCipher};
use torii_runtime::rejection_log::untrusted_message;

use crate::state_dir::StateFile;
use crate::xds_cache::{SavedConfig, SavedResource, Source, read_config};
use crate::xds_proxy::token_renewal;
use crate::{
    BootstrapClient, DataplaneError, ProxyRequest, SocketPaths, StateDir, ZoneCredentials,
    fetch_bootstrap, patch_bootstrap,
};

/// Time to wait for the zone if there is a saved configuration.
const ZONE_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between two attempts to renew an expired token.
const RENEWAL_RETRY_DELAY: Duration = Duration::from_secs(2);

/// The inputs of a start.
pub(super) struct Start<'a> {
    pub(super) client: BootstrapClient<'a>,
    pub(super) request: &'a ProxyRequest,
    pub(super) max_age: Duration,
    /// Whether a saved configuration is used without asking the zone.
    pub(super) prefers_saved: bool,
    pub(super) state_dir: &'a StateDir,
    pub(super) sockets: SocketPaths<'a>,
}

impl Start<'_> {
    /// Returns the bootstrap with any saved resources, and where the bootstrap is from. Also gives
    /// `credentials` their saved successor.
    ///
    /// # Errors
    /// Fails if the token is revoked, or if the zone provides no bootstrap and nothing usable is saved.
    pub(super) async fn config(
        &self,
        credentials: &mut ZoneCredentials,
    ) -> Result<(SavedConfig, Vec<SavedResource>, Source), DataplaneError> {
        let cipher = credentials.cipher();
        if let Some(successor) = self.state_dir.read(StateFile::Token, &cipher) {
            credentials.set_successor(&String::from_utf8_lossy(&successor));
        }
        let Some((saved, resources)) = self.read_saved(&cipher) else {
            let mut config = SavedConfig::new(self.request);
            config.set_bootstrap(self.fetch(&self.client, credentials).await?, self.request);
            return Ok((config, Vec::new(), Source::Zone));
        };
        let saved_at = saved.saved_at().unwrap_or_default();
        // Only a start can replace the bootstrap, so the first one after an upgrade asks the zone.
        if self.prefers_saved && saved.has_bootstrap_for(self.request) {
            tracing::info!(%saved_at, "starting from the saved configuration");
            return Ok((saved, resources, Source::Disk));
        }
        let once = BootstrapClient {
            retry_timeout: Duration::ZERO,
            ..self.client
        };
        let reason = match tokio::time::timeout(ZONE_TIMEOUT, self.fetch(&once, credentials)).await
        {
            Ok(Ok(bootstrap)) => {
                let mut config = saved;
                config.set_bootstrap(bootstrap, self.request);
                return Ok((config, resources, Source::Zone));
            }
            // A proxy that the zone rejects after the timeout keeps serving too, and status lists it.
            Ok(Err(
                DataplaneError::BootstrapTimeout { reason, .. }
                | DataplaneError::Rejected {
                    reason,
                    is_revoked: false,
                    ..
                },
            )) => reason,
            Ok(Err(error)) => return Err(error),
            Err(_) => format!("no response within {ZONE_TIMEOUT:?}"),
        };
        tracing::warn!(reason, %saved_at, "the zone is not available; starting from the saved configuration");
        Ok((saved, resources, Source::Disk))
    }

    fn read_saved(&self, cipher: &TokenCipher) -> Option<(SavedConfig, Vec<SavedResource>)> {
        let (mut saved, mut resources) = read_config(self.state_dir, cipher)?;
        // The zone of `torii run` has the same disk, so it has stored no later change either.
        if !self.prefers_saved && !self.state_dir.is_writable() {
            let reason = "--state-dir is read-only, so the file may be out of date";
            tracing::warn!(reason, "ignoring the saved configuration");
            return None;
        }
        let loaded = saved.adapt(&mut resources, self.request).and_then(|()| {
            let age =
                torii_runtime::clock::now().duration_since(saved.saved_at().unwrap_or_default());
            if age.is_positive() && age.unsigned_abs() > self.max_age {
                return Err("it is older than --max-saved-age");
            }
            Ok((saved, resources))
        });
        loaded
            .inspect_err(|reason| tracing::warn!(reason, "ignoring the saved configuration"))
            .ok()
    }

    /// Renews a token that may have expired while the host was off. Returns whether the zone did.
    async fn renew(&self, client: &BootstrapClient<'_>, credentials: &mut ZoneCredentials) -> bool {
        let node = self.request.node();
        let is_expired = credentials
            .token()
            .and_then(|current| token::expiry(current.expose()))
            .is_some_and(|expiry| expiry <= torii_runtime::clock::now());
        let started = Instant::now();
        let headers = http::HeaderMap::new();
        let successor = loop {
            let status =
                match token_renewal::request_successor(client.zone, credentials, &node, &headers)
                    .await
                {
                    Ok(successor) => break successor,
                    Err(status) => status,
                };
            // A starting zone rejects an expired token before it is ready to renew it.
            let is_temporary = is_expired && status.code() == Code::Unavailable;
            if !is_temporary || started.elapsed() + RENEWAL_RETRY_DELAY > client.retry_timeout {
                return false;
            }
            let error = untrusted_message(status.message()).to_string();
            tracing::warn!(error, "failed to renew the expired token; retrying");
            tokio::time::sleep(RENEWAL_RETRY_DELAY).await;
        };
        credentials.set_successor(successor.expose());
        token_renewal::save(self.state_dir, credentials.cipher(), successor).await;
        true
    }

    /// Returns the zone's bootstrap, patched for this agent.
    async fn fetch(
        &self,
        client: &BootstrapClient<'_>,
        credentials: &mut ZoneCredentials,
    ) -> Result<String, DataplaneError> {
        let on_retry = |reason: &str| {
            if !client.retry_timeout.is_zero() {
                tracing::warn!(reason, "failed to fetch the Envoy bootstrap; retrying");
            }
        };
        let mut fetched =
            fetch_bootstrap(client, self.request.clone(), credentials, on_retry).await;
        let is_forbidden = matches!(
            fetched,
            Err(DataplaneError::Rejected {
                status: 403,
                is_revoked: false,
                ..
            })
        );
        if is_forbidden && Box::pin(self.renew(client, credentials)).await {
            fetched = fetch_bootstrap(client, self.request.clone(), credentials, on_retry).await;
        }
        if matches!(
            fetched,
            Err(DataplaneError::Rejected {
                is_revoked: true,
                ..
            })
        ) {
            self.state_dir.remove_after_revocation();
        }
        patch_bootstrap(&fetched?, self.sockets).map_err(|reason| DataplaneError::Rejected {
            address: client.zone.to_string(),
            status: 200,
            reason: format!("invalid bootstrap: {reason}"),
            is_revoked: false,
        })
    }
}
