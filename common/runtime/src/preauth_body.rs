//! Reads request bodies of unauthenticated clients, for endpoints that take credentials in the body
//! or need none.
//!
//! Concurrency, size and time are limited, so that partially sent bodies cannot exhaust memory.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::request::Parts;

use crate::preauth_limit::{EvictionReason, PreauthLimiter, PreauthPermit};
use crate::server::PeerInfo;

/// Timeout for reading a whole body.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads unauthenticated request bodies within limits. Clones are cheap and share the limit.
#[derive(Clone, Debug)]
pub struct PreauthBodyReader {
    limiter: PreauthLimiter,
    max_bytes: usize,
}

/// Why a body was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyReadError {
    /// Too many bodies are being read.
    #[error("too many concurrent requests; try again")]
    Busy,
    /// The body is too large, timed out or was truncated.
    #[error("request body is too large or timed out")]
    Malformed,
}

impl IntoResponse for BodyReadError {
    fn into_response(self) -> Response {
        match self {
            Self::Busy => StatusCode::SERVICE_UNAVAILABLE.into_response(),
            Self::Malformed => StatusCode::BAD_REQUEST.into_response(),
        }
    }
}

impl PreauthBodyReader {
    /// Creates a reader for at most `limit` concurrent bodies of at most `max_bytes` bytes each.
    pub fn new(limit: usize, max_bytes: usize) -> Self {
        Self {
            limiter: PreauthLimiter::new(limit),
            max_bytes,
        }
    }

    /// Reads a request body. Hold the returned permit for as long as the client is unauthenticated
    /// and the body is in memory.
    ///
    /// # Errors
    /// Fails if the concurrency, size or time limit is exceeded.
    pub async fn read(
        &self,
        head: &Parts,
        body: Body,
    ) -> Result<(Bytes, PreauthPermit), BodyReadError> {
        let peer = head.extensions.get::<PeerInfo>();
        let address = peer.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |peer| peer.remote.ip());
        let permit = self
            .limiter
            .try_acquire(address)
            .ok_or(BodyReadError::Busy)?;
        let read = tokio::select! {
            read = to_bytes(body, self.max_bytes) => read.map_err(|_| BodyReadError::Malformed),
            reason = permit.evicted(READ_TIMEOUT) => Err(match reason {
                EvictionReason::TimedOut => BodyReadError::Malformed,
                EvictionReason::Evicted => BodyReadError::Busy,
            }),
        };
        read.map(|body| (body, permit))
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt as _;
    use futures::stream;
    use tokio::time::Instant;

    use super::*;

    fn head() -> Parts {
        http::Request::new(()).into_parts().0
    }

    /// Returns a body that never completes.
    fn half_sent() -> Body {
        let first_chunk = stream::iter([Ok::<_, std::io::Error>("half")]);
        Body::from_stream(first_chunk.chain(stream::pending()))
    }

    #[tokio::test(start_paused = true)]
    async fn rejects_oversized_slow_and_excess_bodies() {
        let bodies = PreauthBodyReader::new(2, 8);
        let too_large = bodies.read(&head(), "123456789".into()).await;
        assert_eq!(too_large.err(), Some(BodyReadError::Malformed));
        let (read, permit) = bodies.read(&head(), "12345678".into()).await.unwrap();
        assert_eq!(read, "12345678");

        let start = Instant::now();
        let slow = {
            let bodies = bodies.clone();
            tokio::spawn(async move { bodies.read(&head(), half_sent()).await.err() })
        };
        tokio::task::yield_now().await;
        let third = bodies.read(&head(), "1".into()).await;
        assert_eq!(third.err(), Some(BodyReadError::Busy));
        assert_eq!(slow.await.unwrap(), Some(BodyReadError::Malformed));
        assert_eq!(start.elapsed(), READ_TIMEOUT);
        drop(permit);
        assert!(bodies.read(&head(), "1".into()).await.is_ok());
    }
}
