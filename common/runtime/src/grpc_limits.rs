//! Limits the gRPC streams of each client, and counts and logs the streams that a limit ends.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::response::Response;
use http::{Extensions, HeaderMap};
use http_body_util::BodyExt as _;
use tonic::{Code, Status};

use crate::{PeerInfo, RejectionLog};

/// Maximum number of streams of one proxy to one method. It needs one, but that of a dead
/// connection stays open until a ping times out, and a draining Envoy keeps its own.
pub const MAX_STREAMS: usize = 16;

/// Whom a stream counts for.
#[derive(Debug)]
pub struct StreamQuota {
    /// Names the client in logs and errors, such as `zone east`. Must not be a secret.
    pub client: String,
    /// Maximum number of its streams to one method, apart from those that were
    /// [assigned](StreamPermit::assign) to a proxy.
    pub max_streams: usize,
}

/// Limits the streams of `router`, and puts a [`StreamPermit`] into the extensions of each request.
/// `quota` reads what authentication has put there, and returns `None` for a client without a limit.
/// `server` names the port in logs and metrics.
///
/// A stream over the limit gets `UNAVAILABLE`, which every client retries.
pub fn limit_streams(
    router: Router,
    server: &'static str,
    quota: fn(&Extensions) -> Option<StreamQuota>,
) -> Router {
    let limiter = Arc::new(Limiter {
        quota,
        open: Mutex::default(),
        rejections: RejectionLog::with_counter(
            server,
            |server, reason| metrics::counter!("torii_server_limited_streams_total", "server" => server, "reason" => reason),
        ),
    });
    router.layer(middleware::from_fn_with_state(limiter, limit_stream))
}

async fn limit_stream(
    State(limiter): State<Arc<Limiter>>,
    mut request: Request,
    next: Next,
) -> Response {
    let quota = (limiter.quota)(request.extensions()).unwrap_or_else(|| StreamQuota {
        client: "peer".to_owned(),
        max_streams: usize::MAX,
    });
    let remote = request
        .extensions()
        .get::<PeerInfo>()
        .map(|peer| peer.remote);
    let key = StreamKey {
        client: quota.client,
        method: request.uri().path().to_owned(),
    };
    if let Err(status) = limiter.add(&key, quota.max_streams, remote) {
        return status.into_http();
    }
    let stream = Arc::new(OpenStream {
        limiter,
        key: Mutex::new(key),
        remote,
    });
    request
        .extensions_mut()
        .insert(StreamPermit(Arc::clone(&stream)));
    let (head, body) = next.run(request).await.into_parts();
    stream.record_status(&head.headers);
    let body = body.map_frame(move |frame| {
        if let Some(trailers) = frame.trailers_ref() {
            stream.record_status(trailers);
        }
        frame
    });
    Response::from_parts(head, Body::new(body))
}

/// A stream counts until its response has ended and every clone of its permit is dropped. A task
/// that can outlive the response must keep one.
#[derive(Clone, Debug)]
pub struct StreamPermit(Arc<OpenStream>);

impl StreamPermit {
    /// Counts the stream for a proxy that it was authorized as, so that any number of proxies can
    /// share a token. Call it once.
    ///
    /// # Errors
    /// Fails if the proxy already has [`MAX_STREAMS`] with this token.
    pub fn assign(&self, proxy: &str) -> Result<(), Status> {
        let stream = &self.0;
        let mut key = lock(&stream.key);
        let assigned = StreamKey {
            client: format!("{proxy} with {}", key.client),
            method: key.method.clone(),
        };
        stream.limiter.add(&assigned, MAX_STREAMS, stream.remote)?;
        stream.limiter.remove(&key);
        *key = assigned;
        Ok(())
    }
}

/// Each method has its own count, so that streams that wait for another cannot keep it out.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct StreamKey {
    client: String,
    method: String,
}

#[derive(Debug)]
struct Limiter {
    quota: fn(&Extensions) -> Option<StreamQuota>,
    open: Mutex<BTreeMap<StreamKey, usize>>,
    rejections: RejectionLog,
}

impl Limiter {
    fn add(&self, key: &StreamKey, limit: usize, remote: Option<SocketAddr>) -> Result<(), Status> {
        let mut open = lock(&self.open);
        let count = open.entry(key.clone()).or_default();
        if *count < limit {
            *count += 1;
            return Ok(());
        }
        drop(open);
        let reason = format!(
            "{} already has {limit} streams to {}: retry when one has ended",
            key.client, key.method
        );
        self.rejections.record("too many streams", remote, &reason);
        Err(Status::unavailable(reason))
    }

    fn remove(&self, key: &StreamKey) {
        let mut open = lock(&self.open);
        if let Some(count) = open.get_mut(key) {
            *count -= 1;
            if *count == 0 {
                open.remove(key);
            }
        }
    }
}

#[derive(Debug)]
struct OpenStream {
    limiter: Arc<Limiter>,
    key: Mutex<StreamKey>,
    remote: Option<SocketAddr>,
}

impl OpenStream {
    /// Records the end of the stream if a message was too large. Only the status shows that for all
    /// causes, because tonic refuses a message that is too long before the codec sees it.
    fn record_status(&self, headers: &HeaderMap) {
        if let Some(status) = Status::from_header_map(headers)
            && matches!(status.code(), Code::OutOfRange | Code::ResourceExhausted)
        {
            let reason = format!("{}: {}", lock(&self.key).client, status.message());
            self.limiter
                .rejections
                .record("message too large", self.remote, &reason);
        }
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.limiter.remove(&lock(&self.key));
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // The values are consistent after every statement, so poisoning can be ignored.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use tower::ServiceExt as _;

    use super::*;

    /// Assigns the stream to the proxy that the query names.
    async fn serve(request: Request) -> Response {
        let permit = request.extensions().get::<StreamPermit>().unwrap();
        match request.uri().query().map(|proxy| permit.assign(proxy)) {
            Some(Err(status)) => status.into_http(),
            _ => Response::default(),
        }
    }

    fn router() -> Router {
        limit_streams(Router::new().fallback(serve), "test", |extensions| {
            Some(StreamQuota {
                client: extensions.get::<String>()?.clone(),
                max_streams: 1,
            })
        })
    }

    /// Returns the open stream, or `None` if it was refused.
    async fn open(router: &Router, token: &str, uri: &str) -> Option<Response> {
        let request = http::Request::post(uri).extension(token.to_owned());
        let request = request.body(Body::empty()).unwrap();
        let response = router.clone().oneshot(request).await.unwrap();
        Status::from_header_map(response.headers())
            .is_none()
            .then_some(response)
    }

    #[tokio::test]
    async fn stream_counts_for_its_token_and_method_until_it_ends() {
        let router = router();
        let first = open(&router, "a", "/ads").await.unwrap();
        assert!(open(&router, "a", "/ads").await.is_none());
        assert!(open(&router, "a", "/lrs").await.is_some());
        assert!(open(&router, "b", "/ads").await.is_some());
        drop(first);
        assert!(open(&router, "a", "/ads").await.is_some());
    }

    #[tokio::test]
    async fn proxies_that_share_token_have_separate_limits() {
        let router = router();
        let mut streams = Vec::new();
        for replica in 0..100 {
            let uri = format!("/ads?{replica}");
            for _ in 0..MAX_STREAMS {
                streams.push(open(&router, "a", &uri).await.unwrap());
            }
            assert!(open(&router, "a", &uri).await.is_none());
        }
        drop(streams);
        assert!(open(&router, "a", "/ads?0").await.is_some());
    }
}
