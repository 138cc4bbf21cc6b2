//! Rotates the cluster CA in phases, so that no node, zone or user loses access.
//!
//! The current phase is part of the replicated state, so a rotation resumes after a crash. `plan`
//! computes the next phase, `routes` serves the operator's requests, and `node` applies each phase
//! on this node. Zones receive the new trust bundle over KDS. CLI contexts detect it from a
//! response header.

mod node;
mod plan;
mod routes;

use std::sync::Arc;
use torii_cluster::ca_state::{AppliedTrustBundle, CurrentTrust};

use axum::Router;
use axum::extract::{Request, State};
use axum::http::HeaderValue;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use tokio::sync::watch;

pub use torii_api_types::ca::{CaRotationRequest, CaStatus, TrustBundleAck};

pub(crate) use self::node::watch_ca_rotation;
pub(crate) use self::plan::ca_resource_keys;
pub(crate) use self::routes::routes;
pub use torii_cluster::ca_state::CaRotationPhase;

/// Response header with the digest of the trust bundle. A client fetches the bundle again when the
/// digest changes.
const DIGEST_HEADER: &str = "torii-trust-bundle";

/// Adds the trust bundle digest to every response, starting with the first rotation.
pub(crate) fn with_digest_header(router: Router, trust: &CurrentTrust) -> Router {
    router.layer(from_fn_with_state(trust.subscribe(), add_digest_header))
}

async fn add_digest_header(
    State(applied): State<watch::Receiver<Option<Arc<AppliedTrustBundle>>>>,
    request: Request,
    next: Next,
) -> Response {
    let mut response = next.run(request).await;
    let digest = applied
        .borrow()
        .as_ref()
        .and_then(|applied| HeaderValue::from_str(&applied.digest).ok());
    if let Some(digest) = digest {
        response.headers_mut().insert(DIGEST_HEADER, digest);
    }
    response
}
