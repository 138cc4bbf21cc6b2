//! Plaintext HTTP/1.1 backends. They run until the test's runtime stops.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use http::request::Parts;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

/// A backend that responds to every request with 200 and its name, and records the request's head.
#[derive(Clone, Debug)]
pub struct EchoServer {
    /// The address that the server listens on.
    pub address: SocketAddr,
    requests: Arc<Mutex<Vec<Parts>>>,
}

impl EchoServer {
    /// Starts a server on `address`. Port 0 selects a free port.
    ///
    /// # Panics
    /// Panics if `address` cannot be bound.
    pub async fn start(address: impl Into<SocketAddr>, name: &'static str) -> Self {
        let requests = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&requests);
        let respond = move |request: Request<Incoming>| {
            recorded.lock().unwrap().push(request.into_parts().0);
            async move { Response::new(name.to_owned()) }
        };
        Self {
            address: serve_http(address, respond).await,
            requests,
        }
    }

    /// Returns the heads of the requests received so far, oldest first.
    pub fn requests(&self) -> Vec<Parts> {
        self.requests.lock().unwrap().clone()
    }

    /// Returns the `Host` header, path and query of each request, as in `example.com/cart?id=1`.
    pub fn urls(&self) -> Vec<String> {
        self.requests()
            .iter()
            .map(|head| format!("{}{}", head.headers["host"].to_str().unwrap(), head.uri))
            .collect()
    }
}

/// Starts a backend whose responses come from `respond`, and returns the address that it listens on.
///
/// # Panics
/// Panics if `address` cannot be bound.
pub async fn serve_http<F: Future<Output = Response<String>> + Send + 'static>(
    address: impl Into<SocketAddr>,
    respond: impl Fn(Request<Incoming>) -> F + Clone + Send + 'static,
) -> SocketAddr {
    let address: SocketAddr = address.into();
    let listener = TcpListener::bind(address).await.unwrap();
    let bound = listener.local_addr().unwrap();
    let service = service_fn(move |request| {
        let response = respond(request);
        async move { Ok::<_, !>(response.await) }
    });
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(
                http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone()),
            );
        }
    });
    bound
}
