//! A test backend that counts requests and selects its response by path.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;

/// Length of the `/big` response body in bytes.
pub(super) const BIG_BODY_BYTES: usize = 192 * 1024;

/// A plaintext HTTP/1 and HTTP/2 server.
///
/// - `/status/N` returns status N.
/// - `/hold` responds when [`Backend::release`] is called.
/// - `/big` returns a large body.
/// - `/grpc` returns gRPC status 14 (unavailable).
/// - `/healthy` returns 200 or 503, as set by [`Backend::set_healthy`].
/// - Other paths return the status set by [`Backend::set_status`].
#[derive(Clone, Debug)]
pub(super) struct Backend {
    pub(super) address: SocketAddr,
    state: Arc<State>,
}

#[derive(Debug)]
struct State {
    /// Request counts by method and path.
    hits: Mutex<BTreeMap<String, usize>>,
    unhealthy: AtomicBool,
    /// Status for paths without special handling.
    status: AtomicU16,
    connections: AtomicUsize,
    /// Number of times that `/hold` requests were released.
    released: watch::Sender<usize>,
}

impl Backend {
    pub(super) async fn start(address: SocketAddr) -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind(address).unwrap();
        // One test opens 1,100 connections at once. Those that overflow the backlog stall for seconds.
        let listener = socket.listen(2048).unwrap();
        let backend = Self {
            address,
            state: Arc::new(State {
                hits: Mutex::default(),
                unhealthy: AtomicBool::new(false),
                status: AtomicU16::new(200),
                connections: AtomicUsize::new(0),
                released: watch::Sender::new(0),
            }),
        };
        tokio::spawn(backend.clone().serve(listener));
        backend
    }

    /// Returns the number of requests with this method and path, such as `GET /`.
    pub(super) fn hits(&self, request: &str) -> usize {
        let hits = self.state.hits.lock().unwrap();
        hits.get(request).copied().unwrap_or(0)
    }

    /// Returns the distinct requests received so far.
    pub(super) fn requests(&self) -> Vec<String> {
        self.state.hits.lock().unwrap().keys().cloned().collect()
    }

    /// Sets whether `/healthy` returns 200.
    pub(super) fn set_healthy(&self, healthy: bool) {
        self.state.unhealthy.store(!healthy, Ordering::SeqCst);
    }

    /// Sets the status for paths without special handling.
    pub(super) fn set_status(&self, status: u16) {
        self.state.status.store(status, Ordering::SeqCst);
    }

    /// Returns the number of open connections.
    pub(super) fn connections(&self) -> usize {
        self.state.connections.load(Ordering::SeqCst)
    }

    /// Completes all pending `/hold` requests.
    pub(super) fn release(&self) {
        self.state.released.send_modify(|count| *count += 1);
    }

    async fn serve(self, listener: TcpListener) {
        while let Ok((stream, _)) = listener.accept().await {
            let state = self.state.clone();
            state.connections.fetch_add(1, Ordering::SeqCst);
            let backend = self.clone();
            let service = service_fn(move |request| backend.clone().handle(request));
            tokio::spawn(async move {
                let _ = auto::Builder::new(TokioExecutor::new())
                    .serve_connection(TokioIo::new(stream), service)
                    .await;
                state.connections.fetch_sub(1, Ordering::SeqCst);
            });
        }
    }

    async fn handle(self, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, !> {
        let path = request.uri().path().to_owned();
        let mut released = self.state.released.subscribe();
        {
            let mut hits = self.state.hits.lock().unwrap();
            *hits
                .entry(format!("{} {path}", request.method()))
                .or_default() += 1;
        }
        // Read the whole body, because responding early would close the connection during an
        // upload.
        let _ = request.into_body().collect().await;
        let mut response = Response::new(Full::default());
        match path.trim_start_matches('/').split('/').collect::<Vec<_>>()[..] {
            ["status", status] => *response.status_mut() = status.parse().unwrap(),
            ["hold", ..] => {
                let _ = released.changed().await;
            }
            ["big"] => *response.body_mut() = Full::from(vec![b'b'; BIG_BODY_BYTES]),
            ["grpc"] => {
                let headers = response.headers_mut();
                let grpc = HeaderValue::from_static("application/grpc");
                headers.insert(http::header::CONTENT_TYPE, grpc);
                headers.insert("grpc-status", HeaderValue::from_static("14"));
            }
            ["healthy"] if self.state.unhealthy.load(Ordering::SeqCst) => {
                *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
            }
            ["healthy"] => {}
            _ => {
                let status = self.state.status.load(Ordering::SeqCst);
                *response.status_mut() = StatusCode::from_u16(status).unwrap();
            }
        }
        Ok(response)
    }
}
