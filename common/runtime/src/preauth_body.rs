//! Bodies of callers who have proved nothing when theirs is read: their proof is in it, or there is none to give. Few at a time,
//! short, and not for long, so that half-sent ones fill no memory.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::request::Parts;

use crate::preauth_limit::{EvictionReason, PreauthLimiter, PreauthPermit};
use crate::server::PeerInfo;

/// Time limit for a body to arrive.
const IN_TIME: Duration = Duration::from_secs(10);

/// Reads the bodies of such callers. Cheap to clone; clones count together.
#[derive(Clone, Debug)]
pub struct PreauthBodyReader {
    crowd: PreauthLimiter,
    longest: usize,
}

/// Why a body was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyReadError {
    /// No place: the bodies of others are being read.
    #[error("others are being read: try again")]
    Busy,
    /// Body that is too long, too slow, or has no end.
    #[error("the body is too long, or did not come in time")]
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
    /// At most `limit` at a time, of `longest` bytes each.
    pub fn new(limit: usize, longest: usize) -> Self {
        Self {
            crowd: PreauthLimiter::new(limit),
            longest,
        }
    }

    /// Reads the body of a request. The place is to be kept as long as the caller is a stranger and the body is needed.
    ///
    /// # Errors
    /// Why not.
    pub async fn read(
        &self,
        head: &Parts,
        body: Body,
    ) -> Result<(Bytes, PreauthPermit), BodyReadError> {
        let peer = head.extensions.get::<PeerInfo>();
        let address = peer.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |peer| peer.remote.ip());
        let place = self.crowd.enter(address).ok_or(BodyReadError::Busy)?;
        let read = tokio::select! {
            read = to_bytes(body, self.longest) => read.map_err(|_| BodyReadError::Malformed),
            over = place.over(IN_TIME) => Err(match over {
                EvictionReason::Late => BodyReadError::Malformed,
                EvictionReason::Replaced => BodyReadError::Busy,
            }),
        };
        read.map(|body| (body, place))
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

    /// A body that never ends.
    fn half_sent() -> Body {
        let begun = stream::iter([Ok::<_, std::io::Error>("half")]);
        Body::from_stream(begun.chain(stream::pending()))
    }

    #[tokio::test(start_paused = true)]
    async fn what_is_long_slow_or_one_too_many_is_not_read() {
        let bodies = PreauthBodyReader::new(2, 8);
        let unread = bodies.read(&head(), "123456789".into()).await;
        assert_eq!(unread.err(), Some(BodyReadError::Malformed));
        let (read, place) = bodies.read(&head(), "12345678".into()).await.unwrap();
        assert_eq!(read, "12345678");

        let begin = Instant::now();
        let slow = {
            let bodies = bodies.clone();
            tokio::spawn(async move { bodies.read(&head(), half_sent()).await.err() })
        };
        tokio::task::yield_now().await;
        let third = bodies.read(&head(), "1".into()).await;
        assert_eq!(third.err(), Some(BodyReadError::Busy));
        assert_eq!(slow.await.unwrap(), Some(BodyReadError::Malformed));
        assert_eq!(begin.elapsed(), IN_TIME);
        drop(place);
        assert!(bodies.read(&head(), "1".into()).await.is_ok());
    }
}
