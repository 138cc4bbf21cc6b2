//! Authenticates the `kuma-dp` processes in the pods of a replaced Kuma zone, which present the token
//! of a Kubernetes service account.
//!
//! `torii-kube` has the API server review such a token, and answers with a token of Torii for the
//! proxy of the same pod. The zone verifies that one like any other, and never reveals it.

use std::collections::HashMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware::{self, Next};
use http::HeaderValue;
use http::header::AUTHORIZATION;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tonic::Status;

use torii_auth::{bearer_or_raw, token};
use torii_runtime::{PeerInfo, RejectionLog};

/// Limits the load that unauthenticated clients can put on the API server.
const MAX_CONCURRENT_REVIEWS: usize = 16;
const REVIEW_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a review is reused. A proxy can send a token with each request to the rate limit service.
const CACHE_PERIOD: Duration = Duration::from_mins(5);

/// Returns whether a token claims to be that of a Kubernetes service account.
pub(crate) fn is_service_account_token(token: &str) -> bool {
    let claims = token::raw_claims(token).unwrap_or_default();
    claims.keys().any(|name| name.starts_with("kubernetes.io"))
}

/// Why a service account token was not exchanged.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TokenExchangeError {
    /// The token is invalid, or is not that of a pod with a proxy.
    #[error("invalid service account token: {0}")]
    Rejected(String),
    /// A later attempt may succeed.
    #[error("torii-kube did not review the service account token: {0}")]
    Unavailable(#[from] io::Error),
}

/// The client of the socket of `torii-kube`.
pub(crate) struct TokenExchange {
    socket: PathBuf,
    reviews: Semaphore,
    /// When the map was last emptied, and Torii's token by that of the service account.
    cache: Mutex<(Instant, HashMap<String, String>)>,
}

impl std::fmt::Debug for TokenExchange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TokenExchange({})", self.socket.display())
    }
}

impl TokenExchange {
    pub(crate) fn new(socket: PathBuf) -> Arc<Self> {
        Arc::new(Self {
            socket,
            reviews: Semaphore::new(MAX_CONCURRENT_REVIEWS),
            cache: Mutex::new((Instant::now(), HashMap::new())),
        })
    }

    /// Returns the token to verify in place of `presented`, or `None` if that is not the token of a
    /// service account.
    pub(crate) async fn exchange(
        &self,
        presented: &str,
    ) -> Result<Option<String>, TokenExchangeError> {
        if !is_service_account_token(presented) {
            return Ok(None);
        }
        if let Some(token) = self.with_cache(|cache| cache.get(presented).cloned()) {
            return Ok(Some(token));
        }
        let review = tokio::time::timeout(REVIEW_TIMEOUT, self.review(presented))
            .await
            .map_err(io::Error::from)??;
        let token = review.map_err(TokenExchangeError::Rejected)?;
        self.with_cache(|cache| cache.insert(presented.to_owned(), token.clone()));
        Ok(Some(token))
    }

    fn with_cache<T>(&self, access: impl FnOnce(&mut HashMap<String, String>) -> T) -> T {
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if cache.0.elapsed() > CACHE_PERIOD {
            *cache = (Instant::now(), HashMap::new());
        }
        access(&mut cache.1)
    }

    /// Sends the token, and reads Torii's token or the reason for a rejection.
    async fn review(&self, presented: &str) -> io::Result<Result<String, String>> {
        let _permit = self.reviews.acquire().await.map_err(io::Error::other)?;
        let mut stream = UnixStream::connect(&self.socket).await?;
        stream.write_all(presented.as_bytes()).await?;
        stream.shutdown().await?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await?;
        serde_json::from_slice(&response).map_err(|_| io::Error::other("see its log"))
    }

    /// Replaces the service account token of each request to `streams`.
    pub(crate) fn layer(self: Arc<Self>, streams: Router, rejections: RejectionLog) -> Router {
        streams.layer(middleware::from_fn(
            move |mut request: Request, next: Next| {
                let this = Arc::clone(&self);
                let rejections = rejections.clone();
                async move {
                    let presented = request
                        .headers()
                        .get(AUTHORIZATION)
                        .and_then(|value| value.to_str().ok());
                    let presented = bearer_or_raw(presented.unwrap_or_default()).to_owned();
                    let error = match this.exchange(&presented).await {
                        Ok(token) => {
                            if let Some(Ok(token)) = token.map(HeaderValue::try_from) {
                                request.headers_mut().insert(AUTHORIZATION, token);
                            }
                            return next.run(request).await;
                        }
                        Err(error) => error,
                    };
                    let peer = request.extensions().get::<PeerInfo>();
                    let reason = error.to_string();
                    rejections.record("service_account", peer.map(|peer| peer.remote), &reason);
                    let status = match error {
                        TokenExchangeError::Rejected(_) => Status::unauthenticated(reason),
                        TokenExchangeError::Unavailable(_) => Status::unavailable(reason),
                    };
                    status.into_http::<Body>()
                }
            },
        ))
    }
}
