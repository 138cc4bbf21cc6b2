//! A backend that responds with the name of its service. TCP services speak HTTP too, which their
//! proxies do not know.

use std::net::SocketAddr;

use http::{Response, StatusCode};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::model::{AppState, Service};

pub(crate) struct Application {
    service: Service,
    address: SocketAddr,
    server: JoinSet<()>,
}

impl Application {
    pub(crate) async fn start(service: Service, address: SocketAddr) -> Self {
        let mut application = Self {
            service,
            address,
            server: JoinSet::new(),
        };
        application.restart(AppState::Healthy).await;
        application
    }

    /// Closes all connections and continues in the given state.
    pub(crate) async fn restart(&mut self, state: AppState) {
        self.server.shutdown().await;
        if state != AppState::Dead {
            let listener = TcpListener::bind(self.address).await.unwrap();
            self.server.spawn(serve(listener, self.service, state));
        }
    }
}

async fn serve(listener: TcpListener, service: Service, state: AppState) {
    let respond = service_fn(move |_| async move {
        let status = match state {
            AppState::Healthy => StatusCode::OK,
            AppState::Failing => StatusCode::INTERNAL_SERVER_ERROR,
            AppState::Hanging | AppState::Dead => std::future::pending().await,
        };
        Response::builder().status(status).body(service.name())
    });
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        connections.spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), respond));
        while connections.try_join_next().is_some() {}
    }
}
