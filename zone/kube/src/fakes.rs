//! Fake API server and control plane for controller tests. Compatibility with a real API server is
//! covered by the Kubernetes system tests.

#![allow(clippy::unwrap_used, reason = "test helpers")]

mod api_server;
mod control_plane;
mod scenarios;

use std::net::SocketAddr;

use axum::Router;

pub(crate) use api_server::FakeApiServer;

use crate::http::{Bearer, HttpsClient, tls_config};

/// Serves `router` on loopback until the test ends, and returns a client for it.
pub(crate) async fn serve(router: Router) -> HttpsClient {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address: SocketAddr = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await });
    let base = format!("http://{address}").parse().unwrap();
    HttpsClient::new(base, tls_config(Vec::new(), None).unwrap(), Bearer::None)
}
