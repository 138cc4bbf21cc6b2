//! Authorities that the CLI trusts as the global's: learnt from its answers, kept in the context file.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

use http::{HeaderMap, Method};
use torii_api_types::ca::{CaRotationRequest, CaStatus, TrustBundleAck};

use crate::context::{ContextFile, ContextOrigin};

use super::api::decode;
use super::members::post;
use super::{ClientError, HttpRequest, RestClient};

/// Header with the digest of the global's authorities, in answers once there is more than the first one.
const HEADER: &str = "torii-authorities";

/// Keeps a context up to what its control plane says.
#[derive(Clone, Debug)]
pub(super) struct TrustBundleUpdater {
    origin: ContextOrigin,
    /// Digest of what is known, or being learnt.
    known: Arc<Mutex<String>>,
}

impl TrustBundleUpdater {
    pub(super) fn new(origin: ContextOrigin) -> Self {
        let known = Arc::new(Mutex::new(origin.known.clone()));
        Self { origin, known }
    }

    /// Learns when an answer says that there is something new. What does not work now is tried with the next command.
    pub(super) async fn look_at(&self, client: &RestClient, headers: &HeaderMap) {
        let said = headers.get(HEADER).and_then(|digest| digest.to_str().ok());
        if let Some(digest) = said
            && self.is_news(digest)
            && let Err(error) = self.learn(client).await
        {
            tracing::debug!(%error, "the context does not know the control plane's new authority yet");
        }
    }

    fn is_news(&self, digest: &str) -> bool {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let news = *known != digest;
        if news {
            digest.clone_into(&mut known);
        }
        news
    }

    /// Boxed: learning calls, and each call looks whether there is something to learn.
    fn learn<'a>(
        &'a self,
        client: &'a RestClient,
    ) -> Pin<Box<dyn Future<Output = Result<(), ClientError>> + Send + 'a>> {
        Box::pin(async move {
            let authorities = client.authorities().await?.authorities;
            let ContextOrigin { file, context, .. } = &self.origin;
            ContextFile::learn(file, context, &authorities)
                .map_err(|error| ClientError::Request(error.to_string()))?;
            let learnt = TrustBundleAck {
                digest: authorities.digest(),
            };
            let call = post("/torii/authorities/learnt", &learnt)?;
            client.call(&call).await.map(drop)
        })
    }
}

impl RestClient {
    /// Authorities of the global, and whether they are being changed.
    ///
    /// # Errors
    /// When no node can be asked.
    pub async fn authorities(&self) -> Result<CaStatus, ClientError> {
        decode(
            &self
                .call(&HttpRequest::new(Method::GET, "/torii/authorities"))
                .await?,
        )
    }

    /// Makes the next step towards another authority, if everybody is ready for it.
    ///
    /// # Errors
    /// When it is refused.
    pub async fn advance_authorities(
        &self,
        advance: CaRotationRequest,
    ) -> Result<CaStatus, ClientError> {
        decode(&self.call(&post("/torii/authorities", &advance)?).await?)
    }
}
