//! Binds and serves the zone's listeners.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware::map_request;
use http_body_util::BodyExt as _;
use rustls::ServerConfig;
use tokio::net::TcpListener;

use torii_auth::tls::CertificateFiles;
use torii_runtime::{
    BindError, PlaintextListeners, ServeOptions, TaskRule, Tasks, bind, serve_tls, settings,
};

use crate::cluster::routing::{CurrentRouters, Port};
use crate::config::{HTTP_PORT, ZoneConfig};

/// The bound listeners of a zone.
#[derive(Debug)]
pub(crate) struct ZonePorts {
    dataplane: TcpListener,
    /// The data plane port on `::1`, which Envoy tries first for `localhost`.
    dataplane_v6: Option<TcpListener>,
    api: TcpListener,
}

/// The router for each listener.
pub(crate) struct ZoneRouters {
    pub(crate) dataplane: Router,
    pub(crate) api: Router,
    pub(crate) diagnostics: Router,
    pub(crate) http: Router,
    /// Whether they also answer the requests that other nodes forward. Those of a node without a quorum
    /// do, because Raft can have a leader that cannot commit, as when all disks are full.
    pub(crate) runs_engine: bool,
}

impl ZonePorts {
    /// Binds all listeners. Those without TLS can be served before the node has the zone's CA.
    ///
    /// # Errors
    /// Fails if a port cannot be bound.
    pub(crate) async fn bind(config: &ZoneConfig) -> Result<(Self, PlaintextListeners), BindError> {
        let socket_addr = |port| SocketAddr::new(config.address, port);
        let dataplane = socket_addr(config.dataplane_port);
        let loopback = SocketAddr::new(settings::loopback(config.address), HTTP_PORT);
        let http = config.http.then_some(loopback);
        let dataplane = bind(dataplane, "bootstrap and ADS", "--dataplane-port").await?;
        // Optional, because the host may have no IPv6.
        let dataplane_v6 = if config.address == Ipv4Addr::LOCALHOST {
            TcpListener::bind((Ipv6Addr::LOCALHOST, config.dataplane_port))
                .await
                .ok()
        } else {
            None
        };
        let ports = Self {
            dataplane,
            dataplane_v6,
            api: bind(socket_addr(config.api_port), "the REST API", "--api-port").await?,
        };
        Ok((
            ports,
            PlaintextListeners::bind(config.diagnostics, http).await?,
        ))
    }

    /// Spawns a server task for each listener. The REST port also presents `api_certificate`.
    pub(crate) fn serve(
        self,
        tasks: &Tasks,
        tls: &Arc<ServerConfig>,
        dataplane_tls: &Arc<ServerConfig>,
        api_certificate: Option<&CertificateFiles>,
        routers: &CurrentRouters,
    ) {
        let stop = || tasks.shutdown().token();
        let dataplane = routers
            .router(Port::Dataplane)
            .layer(map_request(require_end_of_stream));
        let v6 = self
            .dataplane_v6
            .map(|listener| ("dataplane", listener, dataplane_tls, dataplane.clone()));
        let api_tls = api_certificate.map_or_else(|| Arc::clone(tls), |files| files.add_to(tls));
        let secure = [
            ("dataplane", self.dataplane, dataplane_tls, dataplane),
            ("api", self.api, &api_tls, routers.router(Port::Api)),
        ];
        for (name, listener, tls, router) in secure.into_iter().chain(v6) {
            let mut options = ServeOptions::new(name);
            if name == "dataplane" {
                // Detect a hung Envoy quickly, even when there is nothing to send to it.
                options.keepalive_interval = Duration::from_secs(5);
            }
            let serving = serve_tls(listener, Arc::clone(tls), router, stop(), options);
            tasks.spawn(format!("port {name}"), TaskRule::ESSENTIAL, serving);
        }
    }
}

/// Makes a request body fail unless it ends with the END_STREAM flag, by which a proxy says that it stops.
pub(crate) async fn require_end_of_stream(request: Request) -> Request {
    request.map(|body| Body::new(body.map_err(|error| torii_ads::request_error(error.into()))))
}
