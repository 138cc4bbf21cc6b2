//! A cluster and a plane that are played: what the loops do with them. Whether a real API server plays along is for the
//! tests with a real cluster to say.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod api_server;
mod control_plane;
mod scenarios;

use std::net::SocketAddr;

use axum::Router;

pub(crate) use api_server::FakeApiServer;

use crate::http::{Bearer, HttpsClient, tls};

/// Serves until the test ends.
pub(crate) async fn open(router: Router) -> HttpsClient {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address: SocketAddr = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await });
    let base = format!("http://{address}").parse().unwrap();
    HttpsClient::new(base, tls(Vec::new(), None).unwrap(), Bearer::None)
}
