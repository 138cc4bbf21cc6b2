//! Listeners without TLS on every control plane: diagnostics and, optionally, the REST API on
//! loopback.

use std::net::SocketAddr;

use axum::Router;
use tokio::net::TcpListener;

use crate::bind::{BindError, bind};
use crate::server::{ServeOptions, serve_plain};
use crate::task::{TaskRule, Tasks};

/// The plaintext listeners of a control plane.
#[derive(Debug)]
pub struct PlaintextListeners {
    diagnostics: TcpListener,
    http: Option<TcpListener>,
}

impl PlaintextListeners {
    /// Binds the diagnostics port, and the REST port if `http` is set.
    ///
    /// # Errors
    /// Fails if either address cannot be bound.
    pub async fn bind(
        diagnostics: SocketAddr,
        http: Option<SocketAddr>,
    ) -> Result<Self, BindError> {
        Ok(Self {
            diagnostics: bind(diagnostics, "diagnostics", "--diagnostics-port").await?,
            http: match http {
                Some(address) => Some(bind(address, "the REST API over HTTP", "--http").await?),
                None => None,
            },
        })
    }

    /// Spawns a server task for each listener.
    pub fn serve(self, tasks: &Tasks, diagnostics: Router, http: Router) {
        let options = ServeOptions::for_unauthenticated("diagnostics");
        let mut servers = vec![(self.diagnostics, diagnostics, options)];
        servers.extend(
            self.http
                .map(|listener| (listener, http, ServeOptions::new("http"))),
        );
        for (listener, router, options) in servers {
            let name = format!("port {}", options.name);
            let serving = serve_plain(listener, router, tasks.shutdown().token(), options);
            tasks.spawn(name, TaskRule::ESSENTIAL, serving);
        }
    }
}
