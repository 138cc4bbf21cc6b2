//! Authentication middleware for all server ports.
//!
//! A client authenticates with its request headers before any of the body is read. A client that
//! fails is rejected immediately and counted, and learns nothing about the available routes. Each
//! port defines its credentials and its rejection format by implementing [`Authenticator`].

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::response::Response;
use http::request::Parts;
use torii_audit::note;
use torii_runtime::{PeerInfo, RejectionLog};

/// A failed authentication attempt.
#[derive(Debug)]
pub struct AuthnRejection {
    /// Short constant reason, used as a metric label.
    pub label: &'static str,
    /// Detailed reason for the log.
    pub reason: String,
    /// Response to send to the client.
    pub response: Response,
}

/// Authenticates the requests on one port.
pub trait Authenticator: Clone + Send + Sync + 'static {
    /// The authenticated caller, which is added to the request extensions. Only successful
    /// verification may construct one.
    type Principal: Clone + Send + Sync + 'static;

    /// Authenticates a request by its headers.
    ///
    /// # Errors
    /// Returns a rejection in the format of the port's protocol.
    fn authenticate(&self, head: &Parts) -> Result<Self::Principal, Box<AuthnRejection>>;
}

#[derive(Clone)]
struct AuthnState<D> {
    authenticator: D,
    rejections: RejectionLog,
}

/// Requires authentication for every request to `router`, including unknown paths. Failures are
/// recorded in `rejections`.
pub fn require_authentication<D: Authenticator>(
    router: Router,
    authenticator: D,
    rejections: RejectionLog,
) -> Router {
    let state = AuthnState {
        authenticator,
        rejections,
    };
    let authenticated = router.layer(middleware::from_fn_with_state(state, authn_middleware::<D>));
    Router::new().fallback_service(authenticated)
}

async fn authn_middleware<D: Authenticator>(
    State(state): State<AuthnState<D>>,
    request: Request,
    next: Next,
) -> Response {
    let (mut head, body) = request.into_parts();
    let peer = head.extensions.get::<PeerInfo>();
    match state.authenticator.authenticate(&head) {
        Ok(principal) => {
            if let Some(peer) = peer {
                peer.mark_authenticated();
            }
            head.extensions.insert(principal);
            next.run(Request::from_parts(head, body)).await
        }
        Err(rejection) => {
            note::reason(&rejection.reason);
            let remote = peer.map(|peer| peer.remote);
            state
                .rejections
                .record(rejection.label, remote, &rejection.reason);
            rejection.response
        }
    }
}
