//! The node's ports: each one with its listener, its TLS and what it serves. Decides nothing.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::middleware::from_fn_with_state;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use torii_auth::tls::{ReloadableCert, ReloadableTrustStore, TlsError};
use torii_proto::torii::status::v1::status_peer_server::StatusPeerServer;
use torii_runtime::{
    BindError, PlaintextListeners, ServeOptions, TaskRule, Tasks, bind, serve_tls, settings,
};
use torii_store::Store;

use crate::config::{GlobalConfig, HTTP_PORT, PEER_PORT};
use crate::members::{Members, peer_authz};
use crate::peers;
use crate::zone_query::ZoneQueryRouter;

/// Listeners of a node.
#[derive(Debug)]
pub(crate) struct GlobalPorts {
    /// A cluster of one can do without.
    peers: Option<TcpListener>,
    kds: TcpListener,
    api: TcpListener,
    plain: PlaintextListeners,
}

/// Routes that each port serves.
pub(crate) struct GlobalRouters {
    pub(crate) peers: Router,
    pub(crate) kds: Router,
    pub(crate) api: Router,
    pub(crate) diagnostics: Router,
    pub(crate) http: Router,
}

/// The port for peers while it is served. It closes after the others: what clients and zones have begun needs the peers
/// to end, and streams from the leader end with the store.
pub(crate) struct PeerPort {
    tasks: Tasks,
    stop: CancellationToken,
}

impl PeerPort {
    /// Closes it once the store has stopped, within `deadline`.
    pub(crate) async fn close(self, deadline: Duration) {
        self.stop.cancel();
        self.tasks.join(deadline).await;
    }
}

/// Builds the router of the port for peers, for those that the gate lets through.
pub(crate) fn for_peers(store: &Store, members: &Members, desk: &ZoneQueryRouter) -> Router {
    let services = Routes::new(store.peer_service())
        .add_service(members.service())
        .add_service(StatusPeerServer::new(desk.shared.clone()))
        .add_service(desk.service())
        .prepare()
        .into_axum_router();
    services.layer(from_fn_with_state(
        members.gate().clone(),
        peer_authz::guard,
    ))
}

impl GlobalPorts {
    /// Listens on all ports.
    ///
    /// # Errors
    /// When one is taken.
    pub(crate) async fn bind(
        config: &GlobalConfig,
        address: IpAddr,
        several: bool,
    ) -> Result<Self, BindError> {
        let at = |port| SocketAddr::new(address, port);
        let peers = match bind(at(PEER_PORT), "Raft and peer services", "--address").await {
            Err(error) if !several => {
                tracing::warn!(%error, "no node can join this one");
                None
            }
            peers => Some(peers?),
        };
        let loopback = SocketAddr::new(settings::loopback(address), HTTP_PORT);
        let http = config.http.then_some(loopback);
        Ok(Self {
            peers,
            kds: bind(at(config.kds_port), "KDS", "--kds-port").await?,
            api: bind(at(config.api_port), "the REST API", "--api-port").await?,
            plain: PlaintextListeners::bind(config.diagnostics(address), http).await?,
        })
    }

    /// Starts a task for each; those with TLS prove themselves by `shown`. All but the port for peers end with the process's shutdown.
    ///
    /// # Errors
    /// When there is no TLS.
    pub(crate) fn serve(
        self,
        tasks: &Tasks,
        trusted: &ReloadableTrustStore,
        shown: &ReloadableCert,
        routers: GlobalRouters,
    ) -> Result<PeerPort, TlsError> {
        let port = PeerPort {
            tasks: Tasks::new(tasks.shutdown().clone()),
            stop: CancellationToken::new(),
        };
        if let Some(listener) = self.peers {
            let (tls, options) = (
                peers::server_tls(trusted, shown)?,
                ServeOptions::for_peers("peers"),
            );
            let serving = serve_tls(listener, tls, routers.peers, port.stop.clone(), options);
            port.tasks.spawn("port peers", TaskRule::ESSENTIAL, serving);
        }
        let stop = || tasks.shutdown().token();
        let public = peers::public_tls(shown)?;
        let tls = [
            ("kds", self.kds, Arc::clone(&public), routers.kds),
            ("api", self.api, public, routers.api),
        ];
        for (name, listener, tls, router) in tls {
            let serving = serve_tls(listener, tls, router, stop(), ServeOptions::new(name));
            tasks.spawn(format!("port {name}"), TaskRule::ESSENTIAL, serving);
        }
        self.plain.serve(tasks, routers.diagnostics, routers.http);
        Ok(port)
    }
}
