//! Reads request bodies within a memory budget. A request that does not fit waits for its turn,
//! because the API server does not retry a failed webhook call.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Bytes, HttpBody as _, to_bytes};
use axum::extract::Request;
use axum::http::StatusCode;
use torii_runtime::shares::{FairSemaphore, ShareLimits, SharePermit};
use torii_runtime::{PeerInfo, blocking_pool};

/// Maximum request size in bytes. It fits the old and the new version of a 1.5 MiB object, with
/// JSON overhead. It is also the share of the budget that one source IP can hold.
pub(super) const MAX_BODY_BYTES: u32 = 8 << 20;
/// Requests up to this many bytes never wait and are handled inline. That covers the old and the
/// new version of a typical object. The connection limit bounds their memory.
pub(super) const MAX_SMALL_BYTES: u32 = 32 << 10;
/// Total size of the larger bodies of one webhook. The two webhooks together stay within the
/// blocking pool's queue.
const BUDGET_BYTES: usize = 32 << 20;
/// Timeout for waiting and reading. The API server has given up by then.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Memory budget for the request bodies of one webhook.
#[derive(Debug)]
pub(super) struct BodyQueue {
    /// Each source IP has a share, so that one that stalls its bodies delays only itself.
    budget: FairSemaphore,
}

/// A request body. Its bytes return to the budget when the last clone is dropped.
#[derive(Clone, Debug)]
pub(super) struct QueuedBody {
    bytes: Bytes,
    permits: Option<Arc<SharePermit>>,
}

impl BodyQueue {
    pub(super) fn new() -> Self {
        Self {
            budget: FairSemaphore::new(ShareLimits {
                total: BUDGET_BYTES,
                all_users: BUDGET_BYTES,
                per_user: MAX_BODY_BYTES as usize,
            }),
        }
    }

    /// Waits until the body fits in the budget, and reads it.
    ///
    /// # Errors
    /// Returns the response status for a body that is too large, truncated or too slow.
    pub(super) async fn read(&self, request: Request) -> Result<QueuedBody, StatusCode> {
        let peer = request.extensions().get::<PeerInfo>();
        let source = peer.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |peer| peer.remote.ip());
        // A body without a `Content-Length` counts as the largest possible one.
        let size = request.body().size_hint().upper();
        let size = u32::try_from(size.unwrap_or_else(|| MAX_BODY_BYTES.into()))
            .ok()
            .filter(|size| *size <= MAX_BODY_BYTES)
            .ok_or(StatusCode::PAYLOAD_TOO_LARGE)?;
        let read = async {
            let permits = self.reserve(source, size).await;
            let bytes = to_bytes(request.into_body(), size as usize)
                .await
                .map_err(|_| StatusCode::BAD_REQUEST)?;
            Ok(QueuedBody { bytes, permits })
        };
        let read = tokio::time::timeout(READ_TIMEOUT, read).await;
        read.unwrap_or(Err(StatusCode::REQUEST_TIMEOUT))
    }

    /// Waits for `size` bytes of the budget. A small body needs none.
    async fn reserve(&self, source: IpAddr, size: u32) -> Option<Arc<SharePermit>> {
        if size <= MAX_SMALL_BYTES {
            return None;
        }
        let permit = self.budget.acquire(Some(source.to_string()), size).await;
        Some(Arc::new(permit))
    }
}

impl QueuedBody {
    /// Runs `work` on the bytes, in the blocking pool if the body is large. `work` should drop what
    /// it parses, because that is many times larger than the body and not part of the budget.
    ///
    /// # Errors
    /// Returns the error of `work`, or 503 if the process is shutting down.
    pub(super) async fn process<T: Send + 'static>(
        self,
        work: impl FnOnce(&[u8]) -> Result<T, StatusCode> + Send + 'static,
    ) -> Result<T, StatusCode> {
        let Self { bytes, permits } = self;
        if permits.is_none() {
            return work(&bytes);
        }
        let result = blocking_pool::run(bytes.len(), move || {
            let _permits = permits;
            work(&bytes)
        });
        result.await.unwrap_or(Err(StatusCode::SERVICE_UNAVAILABLE))
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use axum::body::Body;
    use futures::{FutureExt as _, stream};

    use super::*;

    #[tokio::test]
    async fn large_bodies_wait_for_the_share_of_their_source_and_for_the_budget() {
        let queue = BodyQueue::new();
        let reserve = |source: u8, size| queue.reserve([10, 0, 0, source].into(), size);
        let large = MAX_SMALL_BYTES + 1;
        let first = reserve(1, MAX_BODY_BYTES).await;
        assert!(reserve(1, large).now_or_never().is_none());
        let _others =
            [2, 3, 4].map(|source| reserve(source, MAX_BODY_BYTES).now_or_never().unwrap());

        let mut waiting = pin!(reserve(5, large));
        assert!(waiting.as_mut().now_or_never().is_none());
        assert!(reserve(1, MAX_SMALL_BYTES).now_or_never().is_some());
        drop(first);
        assert!(waiting.now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn oversized_and_stalled_bodies_are_rejected() {
        let queue = BodyQueue::new();
        let error = async |body: Body| queue.read(Request::new(body)).await.err();
        let bytes = |size: u32| vec![b' '; size as usize];
        assert_eq!(
            error(bytes(MAX_BODY_BYTES + 1).into()).await,
            Some(StatusCode::PAYLOAD_TOO_LARGE)
        );
        let chunked = stream::iter([std::io::Result::Ok(bytes(MAX_BODY_BYTES + 1))]);
        assert_eq!(
            error(Body::from_stream(chunked)).await,
            Some(StatusCode::BAD_REQUEST)
        );
        let stalled = stream::pending::<std::io::Result<Bytes>>();
        assert_eq!(
            error(Body::from_stream(stalled)).await,
            Some(StatusCode::REQUEST_TIMEOUT)
        );
        assert_eq!(error(bytes(MAX_BODY_BYTES).into()).await, None);
    }
}
