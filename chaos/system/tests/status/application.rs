//! A backend that responds with the name of its service. TCP services speak HTTP too, which their
//! proxies do not know.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use http::{Request, Response, StatusCode, Uri};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

use crate::model::AppState;

/// Paths with this suffix get a 404.
pub(crate) const MISSING_PAGE: &str = "/wp-login.php";
/// The prefix of the paths that [`Extent::OneRoute`] does not affect.
pub(crate) const SIBLING_PREFIX: &str = "/sibling";

/// The requests that an [`AppState`] applies to. The others succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    All,
    /// Four of five. The number in the query decides, so that retries fail too.
    Most,
    /// Those of one of the two routes that share the backend.
    OneRoute,
    FirstFive,
}

pub(crate) struct Application {
    name: String,
    address: SocketAddr,
    /// Takes effect at the next restart.
    pub(crate) tls: Option<TlsAcceptor>,
    server: JoinSet<()>,
}

impl Application {
    pub(crate) async fn start(name: String, address: SocketAddr, tls: Option<TlsAcceptor>) -> Self {
        let mut application = Self {
            name,
            address,
            tls,
            server: JoinSet::new(),
        };
        application.restart(AppState::Healthy, Extent::All).await;
        application
    }

    /// Closes all connections and continues in the given state.
    pub(crate) async fn restart(&mut self, state: AppState, extent: Extent) {
        self.server.shutdown().await;
        if state != AppState::Dead {
            let listener = TcpListener::bind(self.address).await.unwrap();
            let responder = Responder {
                name: self.name.clone(),
                state,
                extent,
                requests: Arc::default(),
            };
            self.server
                .spawn(accept(listener, self.tls.clone(), responder));
        }
    }
}

#[derive(Clone)]
struct Responder {
    name: String,
    state: AppState,
    extent: Extent,
    requests: Arc<AtomicU64>,
}

impl Responder {
    async fn respond(self, uri: Uri) -> io::Result<Response<String>> {
        let is_affected = match self.extent {
            Extent::All => true,
            Extent::Most => !uri.query().unwrap_or_default().ends_with(['0', '5']),
            Extent::OneRoute => !uri.path().starts_with(SIBLING_PREFIX),
            Extent::FirstFive => self.requests.fetch_add(1, Ordering::Relaxed) < 5,
        };
        let status = match self.state {
            _ if uri.path().ends_with(MISSING_PAGE) => StatusCode::NOT_FOUND,
            _ if !is_affected => StatusCode::OK,
            AppState::Healthy => StatusCode::OK,
            AppState::Failing => StatusCode::INTERNAL_SERVER_ERROR,
            AppState::Overloaded => StatusCode::SERVICE_UNAVAILABLE,
            AppState::Closing => return Err(io::ErrorKind::ConnectionAborted.into()),
            AppState::Hanging | AppState::Dead => std::future::pending().await,
        };
        Ok(Response::builder().status(status).body(self.name).unwrap())
    }

    async fn serve(self, stream: impl AsyncRead + AsyncWrite + Unpin) {
        let service = service_fn(move |request: Request<Incoming>| {
            self.clone().respond(request.uri().clone())
        });
        let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
        // Faults end connections with an error.
        let _ = connection.await;
    }
}

async fn accept(listener: TcpListener, tls: Option<TlsAcceptor>, responder: Responder) {
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        let (tls, responder) = (tls.clone(), responder.clone());
        connections.spawn(async move {
            let Some(tls) = tls else {
                return responder.serve(stream).await;
            };
            if let Ok(stream) = tls.accept(stream).await {
                responder.serve(stream).await;
            }
        });
        while connections.try_join_next().is_some() {}
    }
}
