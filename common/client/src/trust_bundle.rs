//! Keeps the trust bundle in the context file up to date during a CA rotation.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

use http::HeaderMap;
use torii_api_types::ca::{CaRotationRequest, CaStatus, TrustBundleAck};

use crate::context::{ContextFile, ContextOrigin};

use super::{ClientError, HttpRequest, RestClient};

/// Response header with the digest of the control plane's trust bundle. Absent until the
/// first CA rotation.
const DIGEST_HEADER: &str = "torii-trust-bundle";

/// Updates a context's trust bundle when the control plane reports a new one.
#[derive(Clone, Debug)]
pub(super) struct TrustBundleUpdater {
    origin: ContextOrigin,
    /// Digest of the bundle that is stored or being fetched.
    current_digest: Arc<Mutex<String>>,
}

impl TrustBundleUpdater {
    pub(super) fn new(origin: ContextOrigin) -> Self {
        let current_digest = Arc::new(Mutex::new(origin.bundle_digest.clone()));
        Self {
            origin,
            current_digest,
        }
    }

    /// Fetches the trust bundle if the response headers report a new digest. After a failure, the
    /// next command tries again.
    pub(super) async fn on_response(&self, client: &RestClient, headers: &HeaderMap) {
        let reported = headers
            .get(DIGEST_HEADER)
            .and_then(|digest| digest.to_str().ok());
        if let Some(digest) = reported
            && self.record_digest(digest)
            && let Err(error) = self.update(client).await
        {
            tracing::debug!(%error, "failed to update the trust bundle of the context");
        }
    }

    /// Records `digest` and returns whether it differs from the previous one.
    fn record_digest(&self, digest: &str) -> bool {
        let mut current_digest = self
            .current_digest
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let changed = *current_digest != digest;
        if changed {
            digest.clone_into(&mut current_digest);
        }
        changed
    }

    /// Fetches, stores and acknowledges the bundle. Boxed because it is recursive: every request
    /// checks for a new bundle.
    fn update<'a>(
        &'a self,
        client: &'a RestClient,
    ) -> Pin<Box<dyn Future<Output = Result<(), ClientError>> + Send + 'a>> {
        Box::pin(async move {
            let bundle = client.ca_status().await?.trust_bundle;
            let ContextOrigin { file, context, .. } = &self.origin;
            ContextFile::set_trust_bundle(file, context, &bundle)
                .map_err(|error| ClientError::Request(error.to_string()))?;
            client.ack_trust_bundle(bundle.digest()).await
        })
    }
}

impl RestClient {
    /// Checks that the control plane accepts the token. Returns the digest of its trust bundle, if
    /// its CA has been rotated.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn ping(&self) -> Result<Option<String>, ClientError> {
        let response = self.request(&HttpRequest::get("/")).await?;
        Ok(response.header(DIGEST_HEADER).map(str::to_owned))
    }

    /// Reports that this client trusts the bundle with `digest`. The control plane waits for
    /// this before it presents a certificate from a new CA.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn ack_trust_bundle(&self, digest: String) -> Result<(), ClientError> {
        let request = HttpRequest::idempotent_post("/torii/ca/ack");
        let request = request.json(&TrustBundleAck { digest })?;
        self.request(&request).await.map(drop)
    }

    /// Returns the control plane's CAs and the state of any rotation.
    ///
    /// # Errors
    /// Fails if no node is reachable.
    pub async fn ca_status(&self) -> Result<CaStatus, ClientError> {
        self.call(HttpRequest::get("/torii/ca")).await
    }

    /// Advances the CA rotation to its next phase if all participants are ready.
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn advance_ca_rotation(
        &self,
        rotation: CaRotationRequest,
    ) -> Result<CaStatus, ClientError> {
        self.call(HttpRequest::idempotent_post("/torii/ca").json(&rotation)?)
            .await
    }
}
