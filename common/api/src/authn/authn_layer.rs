//! The one layer in front of every port: a caller proves who he is with the head of his request, before any of its body is
//! read. Whoever does not is answered at once, counted, and told nothing about what there is here.
//!
//! What a proof is, and the form of a refusal, are the port's: a [`Authenticator`].

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::response::Response;
use http::request::Parts;
use torii_runtime::{PeerInfo, RejectionLog};

/// A caller who is not let in.
#[derive(Debug)]
pub struct AuthnRejection {
    /// Why, in a few fixed words: refused calls are counted by them.
    pub word: &'static str,
    /// Why, for the operator's log.
    pub reason: String,
    /// Response to the caller.
    pub answer: Response,
}

/// Judges the callers of a port.
pub trait Authenticator: Clone + Send + Sync + 'static {
    /// Proof that handlers find in the request's extensions; only a verification makes one.
    type Proof: Clone + Send + Sync + 'static;

    /// Judges a caller by the head of his request.
    ///
    /// # Errors
    /// The refusal, in the form of the port's protocol.
    fn prove(&self, head: &Parts) -> Result<Self::Proof, Box<AuthnRejection>>;
}

#[derive(Clone)]
struct Door<D> {
    keeper: D,
    refusals: RejectionLog,
}

/// Puts the door in front of all that a router serves, unknown paths included. Refused callers go to `refusals`.
pub fn prove_first<D: Authenticator>(router: Router, keeper: D, refusals: RejectionLog) -> Router {
    let door = Door { keeper, refusals };
    let guarded = router.layer(middleware::from_fn_with_state(door, pass::<D>));
    Router::new().fallback_service(guarded)
}

async fn pass<D: Authenticator>(
    State(door): State<Door<D>>,
    request: Request,
    next: Next,
) -> Response {
    let (mut head, body) = request.into_parts();
    let peer = head.extensions.get::<PeerInfo>();
    match door.keeper.prove(&head) {
        Ok(proof) => {
            if let Some(peer) = peer {
                peer.proved();
            }
            head.extensions.insert(proof);
            next.run(Request::from_parts(head, body)).await
        }
        Err(refusal) => {
            let remote = peer.map(|peer| peer.remote);
            door.refusals.note(refusal.word, remote, &refusal.reason);
            refusal.answer
        }
    }
}
