//! The web console, which each control plane serves at `/gui` (decision 026).
//!
//! The console is a client of the control plane's own REST router, which it calls in process with
//! the token of the session. It therefore has the same authentication, authorization, admission and
//! audit as the API, and no access to the store.
//!
//! Pages are rendered on the server. A page stays current through server-sent events at its own URL.

mod assets;
mod document;
mod fleet;
mod guard;
mod links;
mod live;
mod login;
mod page;
mod pages;
mod rest;
mod session;
mod stream_limit;
mod traffic;
mod view;

use std::fmt;
use std::sync::Arc;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::{get, post};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use torii_api_types::login::LoginProvider;
use torii_audit::{AuditLog, Via};
use torii_resource::Mode;
use tower_http::compression::CompressionLayer;

use session::SessionStore;
use stream_limit::StreamLimit;

/// Maximum size of the login form in bytes. It is read before the client is authenticated.
const MAX_LOGIN_BYTES: usize = 16 << 10;

type Subscribe = Arc<dyn Fn() -> BoxStream<'static, ()> + Send + Sync>;

/// The console of one control plane process. Clones share their sessions.
#[derive(Clone)]
pub struct WebConsole {
    mode: Arc<Mode>,
    sessions: Arc<SessionStore>,
    streams: Arc<StreamLimit>,
    status_changes: Vec<Subscribe>,
    audit_log: AuditLog,
    providers: Arc<[LoginProvider]>,
}

/// The console and the REST router of one port.
#[derive(Clone)]
struct Port {
    console: WebConsole,
    rest: Router,
}

impl WebConsole {
    /// Creates a console without sessions.
    pub fn new(mode: Mode) -> Self {
        Self {
            mode: Arc::new(mode),
            sessions: Arc::default(),
            streams: Arc::default(),
            status_changes: Vec::new(),
            audit_log: AuditLog::default(),
            providers: Arc::default(),
        }
    }

    /// Sets the log that receives logins and the requests that the console itself rejects.
    #[must_use]
    pub fn with_audit_log(mut self, audit_log: AuditLog) -> Self {
        self.audit_log = audit_log;
        self
    }

    /// Offers a login at each of these providers.
    #[must_use]
    pub fn with_providers(mut self, providers: Vec<LoginProvider>) -> Self {
        self.providers = providers.into();
        self
    }

    /// Also updates open pages when `changes` does. Writes to the store always update them.
    #[must_use]
    pub fn watching<T: Clone + Send + Sync + 'static>(
        mut self,
        changes: watch::Receiver<T>,
    ) -> Self {
        self.status_changes.push(Arc::new(move || {
            WatchStream::from_changes(changes.clone()).map(drop).boxed()
        }));
        self
    }

    /// Returns a router that serves the console at `/gui` and passes other requests to `rest`.
    pub fn serve_with(&self, rest: Router) -> Router {
        let port = Port {
            console: self.clone(),
            rest: rest.clone(),
        };
        let private = pages::routes()
            .route_layer(from_fn(live::serve_page))
            .route("/gui/logout", post(login::log_out))
            .route_layer(from_fn_with_state(port.clone(), guard::require_session));
        let public = Router::new()
            .route("/gui/login", get(login::form).post(login::log_in))
            .route("/gui/login/callback", get(login::form))
            .route("/gui/links", post(login::issue_link))
            .layer(DefaultBodyLimit::max(MAX_LOGIN_BYTES))
            .route(
                "/gui/assets/{name}",
                get(assets::serve).layer(CompressionLayer::new()),
            );
        let console = private
            .merge(public)
            .route_layer(from_fn(guard::same_origin))
            .with_state(port);
        self.audit_log
            .layer(console, Via::Console)
            .fallback_service(rest)
    }
}

impl fmt::Debug for WebConsole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WebConsole")
            .field("mode", &self.mode)
            .finish_non_exhaustive()
    }
}
