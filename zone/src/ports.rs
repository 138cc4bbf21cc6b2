//! The zone's ports: each one with its listener and what it serves. Decides nothing.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use rustls::ServerConfig;
use tokio::net::TcpListener;

use torii_runtime::{
    BindError, PlaintextListeners, ServeOptions, TaskRule, Tasks, bind, serve_tls, settings,
};

use crate::config::{HTTP_PORT, ZoneConfig};

/// Listeners of a zone.
#[derive(Debug)]
pub(crate) struct ZonePorts {
    dataplane: TcpListener,
    api: TcpListener,
    plain: PlaintextListeners,
}

/// Routers of the ports.
pub(crate) struct ZoneRouters {
    pub(crate) dataplane: Router,
    pub(crate) api: Router,
    pub(crate) diagnostics: Router,
    pub(crate) http: Router,
}

impl ZonePorts {
    /// Listens on all ports.
    ///
    /// # Errors
    /// When one is taken.
    pub(crate) async fn bind(config: &ZoneConfig) -> Result<Self, BindError> {
        let at = |port| SocketAddr::new(config.address, port);
        let dataplane = at(config.dataplane_port);
        let loopback = SocketAddr::new(settings::loopback(config.address), HTTP_PORT);
        let http = config.http.then_some(loopback);
        Ok(Self {
            dataplane: bind(dataplane, "bootstrap and ADS", "--dataplane-port").await?,
            api: bind(at(config.api_port), "the REST API", "--api-port").await?,
            plain: PlaintextListeners::bind(config.diagnostics, http).await?,
        })
    }

    /// Starts a task for each.
    pub(crate) fn serve(self, tasks: &Tasks, tls: &Arc<ServerConfig>, routers: ZoneRouters) {
        let stop = || tasks.shutdown().token();
        let secure = [
            ("dataplane", self.dataplane, routers.dataplane),
            ("api", self.api, routers.api),
        ];
        for (name, listener, router) in secure {
            let mut options = ServeOptions::new(name);
            if name == "dataplane" {
                // An Envoy that hangs is missed soon, also when nothing is sent to it.
                options.keepalive_interval = Duration::from_secs(5);
            }
            let serving = serve_tls(listener, Arc::clone(tls), router, stop(), options);
            tasks.spawn(format!("port {name}"), TaskRule::ESSENTIAL, serving);
        }
        self.plain.serve(tasks, routers.diagnostics, routers.http);
    }
}
