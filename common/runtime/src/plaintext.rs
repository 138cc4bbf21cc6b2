//! The ports without TLS that every plane has: diagnostics, and the REST API on loopback where it is asked for.

use std::net::SocketAddr;

use axum::Router;
use tokio::net::TcpListener;

use crate::bind::{BindError, bind};
use crate::server::{ServeOptions, serve_plain};
use crate::task::{TaskRule, Tasks};

/// Their listeners.
#[derive(Debug)]
pub struct PlaintextListeners {
    diagnostics: TcpListener,
    http: Option<TcpListener>,
}

impl PlaintextListeners {
    /// Listens for diagnostics, and for REST if there is an address for it.
    ///
    /// # Errors
    /// When one is taken.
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

    /// Starts a task for each.
    pub fn serve(self, tasks: &Tasks, diagnostics: Router, http: Router) {
        let options = ServeOptions::for_anybody("diagnostics");
        let mut all = vec![(self.diagnostics, diagnostics, options)];
        all.extend(
            self.http
                .map(|listener| (listener, http, ServeOptions::new("http"))),
        );
        for (listener, router, options) in all {
            let name = format!("port {}", options.name);
            let serving = serve_plain(listener, router, tasks.shutdown().token(), options);
            tasks.spawn(name, TaskRule::ESSENTIAL, serving);
        }
    }
}
