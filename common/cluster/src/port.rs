//! The peer port of a node.

use std::time::Duration;

use axum::Router;
use axum::middleware::from_fn_with_state;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use torii_auth::tls::{ReloadableCert, ReloadableTrustStore, TlsError};
use torii_runtime::grpc_limits::limit_streams;
use torii_runtime::{ServeOptions, Shutdown, TaskRule, Tasks, serve_tls};

use crate::members::{Members, peer_authz};
use crate::peers;

/// Handle of the running peer port. It closes last, because in-flight client and zone requests need
/// the peers to complete, and the leader's streams end only when the store stops.
#[derive(Debug)]
pub struct PeerPort {
    tasks: Tasks,
    stop: CancellationToken,
}

impl PeerPort {
    /// Serves `router`, if there is a listener. A failure of the server stops `shutdown`.
    ///
    /// # Errors
    /// Fails if the TLS configuration cannot be built.
    pub fn serve(
        listener: Option<TcpListener>,
        trust_store: &ReloadableTrustStore,
        certificate: &ReloadableCert,
        router: Router,
        shutdown: &Shutdown,
    ) -> Result<Self, TlsError> {
        let tasks = Tasks::new(shutdown.clone());
        let stop = CancellationToken::new();
        if let Some(listener) = listener {
            let tls = peers::server_tls(trust_store, certificate)?;
            let options = ServeOptions::for_peers("peers");
            let serving = serve_tls(listener, tls, router, stop.clone(), options);
            tasks.spawn("port peers", TaskRule::ESSENTIAL, serving);
        }
        Ok(Self { tasks, stop })
    }

    /// Closes the port and waits up to `deadline` for its tasks. Call this after the store has
    /// stopped.
    pub async fn close(self, deadline: Duration) {
        self.stop.cancel();
        self.tasks.join(deadline).await;
    }
}

/// Builds the router of the peer port, behind the membership check. It has Raft, the membership
/// service, further gRPC `services`, and the routes of `http`, which must have no fallback.
pub fn router(members: &Members, services: Routes, http: Router) -> Router {
    let services = services
        .add_service(members.store().peer_service())
        .add_service(members.service())
        .prepare()
        .into_axum_router();
    // A member forwards the requests of all its clients, so it has no quota.
    http.fallback_service(limit_streams(services, "peers", |_| None))
        .layer(from_fn_with_state(
            members.authorizer().clone(),
            peer_authz::authorize,
        ))
}
