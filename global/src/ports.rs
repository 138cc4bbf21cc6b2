//! Binds and serves the ports of a node.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::Router;
use tokio::net::TcpListener;
use tonic::service::Routes;

use torii_auth::tls::{CertificateFiles, ReloadableCert, ReloadableTrustStore, TlsError};
use torii_cluster::members::Members;
use torii_cluster::port::{self, PeerPort};
use torii_cluster::{ClusterKind, peers};
use torii_runtime::{
    BindError, PlaintextListeners, ServeOptions, TaskRule, Tasks, bind, serve_tls, settings,
};
use torii_status_proto::status::v1::status_peer_server::StatusPeerServer;
use torii_status_proto::traffic::v1::traffic_peer_server::TrafficPeerServer;

use crate::config::{GlobalConfig, HTTP_PORT};
use crate::zone_query::ZoneQueryRouter;

/// The bound listeners of a node.
#[derive(Debug)]
pub(crate) struct GlobalPorts {
    /// `None` if a single-node cluster could not bind the peer port.
    peers: Option<TcpListener>,
    kds: TcpListener,
    api: TcpListener,
    plain: PlaintextListeners,
}

/// The router for each port.
pub(crate) struct GlobalRouters {
    pub(crate) peers: Router,
    pub(crate) kds: Router,
    pub(crate) api: Router,
    pub(crate) diagnostics: Router,
    pub(crate) http: Router,
}

/// Builds the router of the peer port, behind the membership check.
pub(crate) fn peer_router(members: &Members, queries: &ZoneQueryRouter) -> Router {
    let services = Routes::new(StatusPeerServer::new(queries.shared.clone()))
        .add_service(TrafficPeerServer::new(queries.shared.traffic.clone()))
        .add_service(queries.service());
    port::router(members, services, Router::new())
}

impl GlobalPorts {
    /// Binds all ports.
    ///
    /// # Errors
    /// Fails if a port cannot be bound. The peer port is optional unless `multi_node` is set.
    pub(crate) async fn bind(
        config: &GlobalConfig,
        address: IpAddr,
        multi_node: bool,
    ) -> Result<Self, BindError> {
        let with_port = |port| SocketAddr::new(address, port);
        let peers = match bind(
            with_port(ClusterKind::Global.peer_port()),
            "Raft and peer services",
            "--address",
        )
        .await
        {
            Err(error) if !multi_node => {
                tracing::warn!(%error, "failed to bind the peer port; other nodes cannot join");
                None
            }
            peers => Some(peers?),
        };
        let loopback = SocketAddr::new(settings::loopback(address), HTTP_PORT);
        let http = config.http.then_some(loopback);
        Ok(Self {
            peers,
            kds: bind(with_port(config.kds_port), "KDS", "--kds-port").await?,
            api: bind(with_port(config.api_port), "the REST API", "--api-port").await?,
            plain: PlaintextListeners::bind(config.diagnostics_socket_addr(address), http).await?,
        })
    }

    /// Spawns a server task for each port. TLS ports present `certificate`, and the REST port also `api_certificate`.
    /// All ports except the peer port stop on process shutdown.
    ///
    /// # Errors
    /// Fails if a TLS configuration cannot be built.
    pub(crate) fn serve(
        self,
        tasks: &Tasks,
        trust_store: &ReloadableTrustStore,
        certificate: &ReloadableCert,
        api_certificate: Option<&CertificateFiles>,
        routers: GlobalRouters,
    ) -> Result<PeerPort, TlsError> {
        let port = PeerPort::serve(
            self.peers,
            trust_store,
            certificate,
            routers.peers,
            tasks.shutdown(),
        )?;
        let stop = || tasks.shutdown().token();
        let public = peers::public_tls(certificate)?;
        let api =
            api_certificate.map_or_else(|| Arc::clone(&public), |files| files.add_to(&public));
        let kds = ServeOptions {
            // Every zone in its initial sync fills this buffer.
            max_send_buffer: 64 << 10,
            ..ServeOptions::new("kds")
        };
        let tls = [
            (kds, self.kds, public, routers.kds),
            (ServeOptions::new("api"), self.api, api, routers.api),
        ];
        for (options, listener, tls, router) in tls {
            let name = options.name;
            let serving = serve_tls(listener, tls, router, stop(), options);
            tasks.spawn(format!("port {name}"), TaskRule::ESSENTIAL, serving);
        }
        self.plain.serve(tasks, routers.diagnostics, routers.http);
        Ok(port)
    }
}
